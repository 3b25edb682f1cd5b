# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The molecule scenario `hardware`, as the owner of a GPU host runs it: through make, ssh and sudo.

sshd, apt, Docker and nvidia-smi are real. The driver below nvidia-smi is the mock, and NVIDIA's packages are stand-ins.
"""

from __future__ import annotations

import json
import re
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from extensions.molecule.hardware.project import Project
from extensions.molecule.hardware.refusals import APPLIED, Refused, check_host, confirmed_host
from tests.real import install
from tests.real.busybox import archive
from tests.real.container import CHECKOUT, ansible_environment, base_root, root_with, run_with_reboots
from tests.real.docker.test_gpu_server import CARD, IMAGE, LOAD_DRIVER, NOUVEAU, URL, bare_host, boot_id
from tests.real.nvidia.programs import nvidia_smi
from tests.real.packages.mirror import fingerprint, key
from tests.real.systemd.host_state import file_listing

NAME = "admin@spare.invalid"
CONFIRMED = {"BCD_HARDWARE_HOST": NAME, "BCD_HARDWARE_CONFIRM": NAME}
MAKE = ("make", "--assume-old=venv", "test-hardware")
MOLECULE = ("molecule", "test", "--scenario-name", "hardware")
SECRET = "hunter2-of-the-owner"
ADD_UNIT = f"""sed -i 's/"units": {{/&"k8s-join": {{}},/' {APPLIED}"""
RUN_SLURMD = "cp /usr/bin/sleep /opt/slurmd; systemd-run --unit=spare-job --service-type=exec /opt/slurmd 1d"
VFIO = "/sys/bus/pci/drivers/vfio-pci"
ACCOUNTS = """
getent passwd sshd || useradd --system sshd
useradd --create-home --password '*' admin
printf 'admin ALL=(ALL) NOPASSWD: ALL\\nDefaults !fqdn\\n' >/etc/sudoers.d/admin
"""
# A ProxyCommand starts sshd inside the container for each connection, so nothing listens and no name is resolved.
PROXY = """\
#!/bin/sh
exec {enter} root sh -c 'mkdir -p /run/sshd; exec /usr/sbin/sshd -i -f /dev/null -h /etc/key \
    -o AuthorizedKeysFile=/etc/key.pub -o "Subsystem sftp internal-sftp"'
"""
PROGRAM = """\
#!/usr/bin/python3 -B
import runpy, sys
sys.path.insert(0, "/opt/bcd")
sys.exit(runpy.run_path("/opt/bcd/tests/real/docker/hardware_gpus.py")["main"]())
"""
AFTER_DPKG = "for it in nvidia-smi nvidia-ctk; do [ ! -e /usr/bin/$it ] || cp /opt/program /usr/local/sbin/$it; done"
# It lists the device nodes that the container has got, under the mock's UUIDs.
IMAGE_SMI = b"""\
#!/bin/sh
for n in 0 1; do [ ! -c /dev/nvidia$n ] || echo "GPU: (UUID: GPU-0000000$n-0000-4000-8000-00000000000$n)"; done
"""


class Owner:
    """The owner's shell, with a file of variables that leads ssh to the container, and bcd to its mirror."""

    def __init__(self, folder, host):
        self.folder = folder
        self.host = host
        install.system_packages("openssh-client")
        install.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key")
        host.write("/etc/key", (folder / "key").read_text(), 0o600)
        host.write("/etc/key.pub", (folder / "key.pub").read_text())
        (folder / "proxy").write_text(PROXY.format(enter=host.enter))
        (folder / "proxy").chmod(0o755)
        options = f"-F /dev/null -o ProxyCommand={folder}/proxy -o UserKnownHostsFile={folder}/known_hosts"
        source = {"repository": {"url": URL, "key": key("mirror"), "fingerprint": fingerprint("mirror")}}
        variables = {
            "ansible_ssh_common_args": f"{options} -o StrictHostKeyChecking=accept-new",
            "ansible_private_key_file": str(folder / "key"),
            "ansible_control_path_dir": str(host.folder / "cp"),
            "registry_password": SECRET,
            "bcd_converge_overrides": {"nvidia-driver": source, "container-toolkit": source},
            "bcd_maintenance_verify_gpus": False,  # the stand-in driver has no libcuda
        }
        (folder / "vars.yml").write_text(json.dumps(variables))

    def run(self, command, **settings):
        files = {"BCD_HARDWARE_VARS": str(self.folder / "vars.yml"), "BCD_HARDWARE_IMAGE": IMAGE}
        return run_with_reboots(lambda: run(self.folder, command, **{**files, **CONFIRMED, **settings}), self.host)

    def results(self):
        """Return the newest run's folder, and the rows of its table."""
        folder = max((self.folder / "results").iterdir())
        return folder, dict(re.findall(r"^\| (.+?) +\| (.+) \|$", (folder / "results.md").read_text(), re.MULTILINE))


def run(folder, command, **settings):
    """Return the exit status, and the output on one line."""
    inherited = {name: value for name, value in ansible_environment().items() if not name.startswith("BCD_HARDWARE")}
    folders = {"BCD_HARDWARE_RESULTS": f"{folder}/results", "MOLECULE_EPHEMERAL_DIRECTORY": f"{folder}/molecule"}
    environment = {**inherited, **folders, "MAKEFLAGS": "", "NO_COLOR": "1", **settings}
    done = subprocess.run(command, cwd=CHECKOUT, env=environment, input="", capture_output=True, text=True, check=False)
    print(done.stdout, done.stderr)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@contextmanager
def spare_host(folder, *products, branch=550):
    """Yield the owner of a host with one or two GPUs and a mirror, but no driver or Docker."""
    binds = {"/opt/bcd/tests": CHECKOUT / "tests", "/opt/nvidia-smi": nvidia_smi(branch)}
    (folder / "mirror").mkdir()
    with bare_host(folder / "mirror", binds=binds, root=root_with("ssh", "openssh-server")) as host:
        host.run(ACCOUNTS)
        host.write("/opt/products", " ".join(products))
        host.write("/opt/program", PROGRAM, 0o755)
        host.write("/etc/apt/apt.conf.d/90gpus", f'DPkg::Post-Invoke {{"{AFTER_DPKG}";}};\n')
        if len(products) == 2:
            second_card = f"cp -r {CARD} {CARD.replace(':17:', ':28:')}\n"
            host.run(second_card)
            host.write("/opt/gpus.sh", host.read("/opt/gpus.sh") + second_card + "nvidia-modprobe -c 1\n")
        shell = (base_root() / "usr/bin/busybox").read_bytes()
        host.write("/opt/image.tar", archive({"bin/sh": shell, "usr/local/bin/nvidia-smi": IMAGE_SMI}))
        host.run("dpkg --install /srv/mirror/debian13/x86_64/cuda-keyring_1.1-1_all.deb; apt-get update")
        yield Owner(folder, host)


def install_docker(host):
    host.write("/etc/docker/daemon.json", json.dumps({"labels": [f"token={SECRET}"]}))
    host.run("apt-get install --yes docker.io docker-cli")


@pytest.fixture(scope="module")
def owner(tmp_path_factory):
    """The tests with this host depend on each other, in order."""
    with spare_host(tmp_path_factory.mktemp("owner"), "H100-80GB", "H100-80GB") as it:
        yield it


def leftovers(host):
    """Return the files of the hold and of the MIG layout."""
    names = host.run("ls /etc/cdi /etc/systemd/system").stdout.split()
    return [name for name in names if name.startswith(("bcd-hardware", "bcd-holds", "bcd-mig"))]


def assert_refused(owner, message, command=MOLECULE, **settings):
    before = file_listing(owner.host, "/etc", "/var/lib/dpkg")
    status, output = owner.run(command, **settings)
    assert status != 0
    assert f"Nothing was changed. {message}" in output
    assert file_listing(owner.host, "/etc", "/var/lib/dpkg") == before
    assert not (owner.folder / "results").exists()


def test_it_refuses_without_a_host_or_its_confirmation(owner):
    all_scenarios = ("molecule", "test", "--all", "--exclude", "bcd_*")
    assert_refused(owner, "No host is named", all_scenarios, BCD_HARDWARE_HOST="", BCD_HARDWARE_CONFIRM="")
    assert_refused(owner, "This test installs a driver", BCD_HARDWARE_CONFIRM="yes")


@pytest.mark.parametrize("name", ["-oProxyCommand=x", "gpu-01,gpu-02", "gpu-*", "spare:22"])
def test_it_refuses_a_name_that_is_not_one_host(name):
    with pytest.raises(Refused, match="Invalid BCD_HARDWARE_HOST"):
        confirmed_host(dict.fromkeys(CONFIRMED, name))


def test_it_refuses_the_controller(owner):
    path = "/proc/sys/kernel/random/boot_id"  # an ordinary file in the container
    own = boot_id(owner.host)
    owner.host.write(path, Path(path).read_text(encoding="utf-8"))
    try:
        assert_refused(owner, "The host is the machine that runs this test")
    finally:
        owner.host.write(path, own)


def test_it_refuses_a_host_without_docker(owner):
    assert_refused(owner, "The test needs Docker 25 or newer, and the host runs none")


@pytest.mark.matrix
def test_it_passes_on_a_bare_host_with_nouveau_and_mig(owner):
    host = owner.host
    install_docker(host)
    host.run(NOUVEAU)
    status, output = owner.run((*MAKE, *(f"{name}={value}" for name, value in CONFIRMED.items())))
    assert status == 0
    assert re.search(r": Reboot, unless that would end running work\] \*+ changed", output)
    assert "Patched and verified (1)" in output

    folder, rows = owner.results()
    assert f"This table and the captures are in {folder}" in output
    assert list(rows.values()).count("passed") == 10
    assert rows["GPUs"] == "2 NVIDIA H100 80GB HBM3"
    assert rows["Driver"].endswith("595.58.03")
    assert sorted(path.name for path in folder.iterdir()) == ["after.capture.json", "before.capture.json", "results.md"]
    for path in folder.iterdir():
        assert SECRET not in path.read_text()
    assert "H100" in json.dumps(json.loads((folder / "after.capture.json").read_text())["answers"])
    assert leftovers(host) == []


@pytest.mark.matrix
def test_a_failed_step_leaves_its_row_and_a_capture_but_no_hold(owner):
    status, _output = owner.run(MOLECULE, BCD_HARDWARE_IMAGE="localhost/Invalid", PYTEST_ADDOPTS="-k 'hold or patch'")
    assert status != 0
    folder, rows = owner.results()
    assert rows["Run a container with a hold, and release it"] == "failed"
    assert rows["Patch and reboot"] == "not run"
    assert "hardware_test" in (folder / "failure.capture.json").read_text()
    assert leftovers(owner.host) == []


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("change", "undo", "message"),
    [
        ("mv /etc/key.pub /etc/away", "mv /etc/away /etc/key.pub", "Cannot log in with ssh.*Permission denied"),
        ("mv /etc/sudoers.d/admin /etc/away", "mv /etc/away /etc/sudoers.d/admin", "Allow sudo without a password"),
        (f"docker run -d --name=shop --network=none {IMAGE} sh -c 'sleep 1d'", "docker rm -f shop", "containers: shop"),
        (f"docker create --name=shop --restart=always {IMAGE} sh", "docker rm shop", "--restart=no shop"),
        (f"cp {APPLIED} /etc/away; {ADD_UNIT}", f"mv /etc/away {APPLIED}", "bcd manages k8s-join on the host"),
        (RUN_SLURMD, "systemctl stop spare-job", "The host runs slurmd"),
        (f"mkdir -p {VFIO}; ln -s {CARD} {VFIO}/", f"rm -r {VFIO}", "bound to vfio-pci"),
        ("touch /etc/cdi/bcd-job.json", "rm /etc/cdi/bcd-job.json", "has holds.*bcd-job.json"),
        ("nvidia-smi -i 1 -mig 1", "nvidia-smi -i 1 -mig 0", "A GPU is in MIG mode"),
    ],
    ids=["ssh", "sudo", "container", "restart policy", "unit", "slurm", "vfio", "hold", "mig"],
)
def test_it_refuses_a_host_that_is_closed_or_in_use(owner, tmp_path, monkeypatch, change, undo, message):
    monkeypatch.setenv("PATH", ansible_environment()["PATH"])
    host = Project(tmp_path, NAME, owner.folder / "vars.yml").connect()
    owner.host.run(change)
    try:
        with pytest.raises(Refused, match=message):
            check_host(host)
    finally:
        owner.host.run(undo)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("product", "branch", "mig"), [("T4", 550, "not applicable: no GPU has MIG"), ("A100-40GB", 535, "passed")]
)
def test_it_passes_on_a_host_with_one_gpu_and_a_driver(tmp_path, product, branch, mig):
    with spare_host(tmp_path, product, branch=branch) as owner:
        owner.host.run(f"apt-get install --yes nvidia-open; {LOAD_DRIVER}")
        install_docker(owner.host)
        status, output = owner.run(MOLECULE)
        assert status == 0
        assert not re.search(r": Reboot, unless that would end running work\] \*+ changed", output)
        assert owner.results()[1]["Set a MIG layout, and remove it"] == mig
        assert leftovers(owner.host) == []
