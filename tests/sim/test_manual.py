# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's commands work on simulated hosts, in the order in which a reader meets them."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
import yaml

from tests.cluster.control_plane import Cluster
from tests.manual import FILES, commands, readme_command, texts
from tests.shown_output import assert_shown, excerpt
from tests.sim import controller, fleet
from tests.sim.few_hosts import build
from tests.sim.host import SimulatedHost
from tests.sim.kube_site import Site
from tests.sim.marks import in_namespace, with_accounts
from tests.sim.tree import PROFILES, machine

pytestmark = pytest.mark.newest_core  # other tests run the same playbooks on the oldest release
# The sandbox of fleets.md: two nodes with 64 CPUs each, and memory for their pages when it has just booted.
LARGE = machine("debian", cpus=128, nodes=2, memory_mb=262144, runtime_1g=40, boot_1g=80)
FIRST_HOST = "configuration: Configure a host from the inventory"
CONTAINER = "workloads: Give a GPU to a container"
SIMULATED = {
    "inventory.yml": "sim-sandbox/inventory.yml",
    "gpus.yml": "sim-gpu/inventory.yml",
    "fleet.yml": "sim-fleet/inventory.yml",
    "nodes.yml": "sim-nodes/inventory.yml",
    "workers.yml": "sim-workers.yml",
}


class Reader:
    """A directory in which someone saves the manual's files and runs its commands."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        [(_export, setting)] = [words for words in commands(FIRST_HOST, "export") if "CALLBACKS" in words[1]]
        self.variables = dict([setting.split("=")])

    def save(self, *names: str) -> None:
        for name in names:
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(FILES[name], encoding="utf-8")

    def simulate(self, kind: str) -> SimulatedHost:
        """Create a host with the command in getting-started.md."""
        [(out, *options)] = [words[3:] for words in commands("getting-started", "python") if f"sim-{kind}" in words]
        fleet.main([str(self.folder / out), *options])
        return SimulatedHost(str(self.folder / out / "trees" / f"{kind}-01"))

    def play(self, words: list[str], *more: str, rc: int = 0) -> str:
        """Run an ansible-playbook command with the simulator's inventory added, and return its output."""
        _program, _option, inventory, *rest = words
        played = controller.playbook(
            str(self.folder), inventory, *rest, *more, "-i", SIMULATED[inventory], variables=self.variables
        )
        assert played.rc == rc, f"{words}\n{played.out}{played.err}"
        return played.out

    def play_all(self, place: str) -> list[str]:
        return [self.play(words) for words in commands(place, "ansible-playbook")]

    def run(self, words: list[str]) -> str:
        """Run another of Ansible's programs."""
        done = subprocess.run(
            [str(Path(sys.executable).with_name(words[0])), *words[1:], "-i", SIMULATED[words[2]]],
            cwd=self.folder,
            check=True,
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            env=controller.environment(str(self.folder)),
        )
        return done.stdout


@pytest.fixture
def reader(tmp_path: Path) -> Reader:
    return Reader(tmp_path)


def row(output: str, host: str) -> str:
    """Return the host's line in the pass report, with single spaces."""
    [line, *_more] = re.findall(rf"^{host} +(.*)$", output.partition("PASS REPORT")[2], re.MULTILINE)
    return " ".join(line.split())


def pass_report(output: str, until: str = "^$") -> str:
    """Return the pass report, without the simulator's inventory in its commands."""
    return re.sub(r" -i sim-\S+", "", excerpt(output, "^host +state", until))


def test_a_first_host_prints_what_the_manual_shows(reader: Reader) -> None:
    host = reader.simulate("sandbox")
    reader.save("inventory.yml")
    plan, converge, _reboot, _confirm = commands(FIRST_HOST, "ansible-playbook")
    assert_shown("first-plan", excerpt(reader.play(plan), " would:$", r"\d\. hugepages"))
    assert_shown("first-converge", pass_report(reader.play(converge)))

    host.reboot()
    inventory = yaml.safe_load(FILES["inventory.yml"])
    inventory["all"]["vars"]["bcd_converge_units"]["sysctl"] = "absent"
    (reader.folder / "inventory.yml").write_text(yaml.safe_dump(inventory), encoding="utf-8")
    assert_shown("removal-plan", excerpt(reader.play(plan), ": would be removed"))


def test_the_simulator_lists_the_gpus_of_a_new_host(tmp_path: Path) -> None:
    for _python, script, *arguments in commands("testing-roles", "python"):
        command = [sys.executable, script.replace("$BCD_CLONE", controller.CHECKOUT), *arguments]
        done = subprocess.run(command, cwd=tmp_path, check=True, capture_output=True, text=True)
    assert_shown("simulated-gpus", done.stdout)


@pytest.mark.matrix
def test_a_first_host_waits_reboots_and_takes_an_override(reader: Reader) -> None:
    host = reader.simulate("sandbox")
    reader.save("inventory.yml")
    plan, converge, reboot, confirm = commands(FIRST_HOST, "ansible-playbook")
    reader.play(plan)
    assert host.changes() == []
    assert json.loads((reader.folder / "bcd-report/fleet.json").read_text("utf-8"))["summary"]["drifted"] == 1
    reader.play(converge)

    status, _doctor, _capture = reader.play_all("troubleshooting")
    assert len(list((reader.folder / "captures").glob("*.capture.json"))) == 1
    assert "RebootRequired: cpu, iommu" in status

    reader.play(reboot)
    assert row(reader.play(confirm), "sandbox-01") == "converged - - -"
    assert host.read("/sys/devices/system/cpu/isolated") == "2-3,6-7\n"

    reader.save("host_vars/sandbox-01.yml")
    [overridden] = reader.play_all("configuration: Override one key on one host")
    assert_shown("override-converge", pass_report(overridden))
    assert host.read("/proc/sys/vm/swappiness") == "1\n"
    assert "bridge-nf-call-iptables" in host.read("/etc/sysctl.d/90-bcd.conf")


def test_units_work_as_modules(reader: Reader) -> None:
    host = reader.simulate("sandbox")
    reader.save("inventory.yml", "modules.yml")
    [output] = reader.play_all("configuration: Use the role or a module")
    assert host.read("/proc/sys/vm/swappiness") == "10\n"
    assert "parameters.pending: []" in output


def test_a_bare_gpu_host_gets_a_driver_a_hold_and_a_new_layout(reader: Reader) -> None:
    host = reader.simulate("gpu")
    reader.save("gpus.yml", "holds.yml")
    plan, converge = map(readme_command, ("plan", "converge"))
    planned = reader.play(plan)
    assert "known after" in " ".join(planned.split())
    default = controller.playbook(str(reader.folder), *converge[2:], "-i", SIMULATED["gpus.yml"])
    assert default.rc == 0, default.out
    assert "waits" not in default.err
    assert_shown("readme-converge", excerpt(default.out + default.err, "^gpu-01 changed", until="^"))

    [held] = reader.play_all(CONTAINER)
    assert row(held, "gpu-01") == "converged devices - -"
    spec = json.loads(host.read("/etc/cdi/bcd.name.llm.json"))
    assert f"[{spec['kind']}={spec['devices'][0]['name']}]" in FILES["compose.yml"]
    [status] = reader.play_all("workloads: Find out who has a GPU")
    table = textwrap.dedent(excerpt(status, "^ *host +GPU ", r"^$|^ok: "))
    assert_shown("gpu-owners", re.sub(r"20\d\d-\d\d-\d\d \d\d:\d\d", "2027-01-15 08:00", table))

    [limit] = texts("gpus: Set power limits and ECC", "yaml")
    limited = reader.play(plan, "-e", json.dumps(yaml.safe_load(limit)))
    assert "Set the power limit of GPU 1 to 500 W" in limited

    reader.save("host_vars/gpu-01.yml")
    _plan, converge = commands("gpus: Change the MIG layout", "ansible-playbook")
    changed = reader.play(converge, rc=2)
    assert "Busy: mig-layout" in row(changed, "gpu-01")
    assert "Blocked by: allocation llm holds GPU-00000000" in pass_report(changed)
    assert "will no longer exist: nvidia.com/gpu=1." in " ".join(pass_report(changed).split())
    assert json.loads(host.read("/etc/cdi/bcd.name.llm.json")) == spec  # this run defined no assignments
    _before, held_gpu, free_gpu = host.run("nvidia-smi", "-L").stdout.split("GPU ")
    assert re.findall(r"MIG (\S+)", held_gpu) == []
    assert sorted(re.findall(r"MIG (\S+)", free_gpu)) == ["1g.10gb", "1g.10gb", "2g.20gb", "3g.40gb"]
    devices = {device["name"] for device in json.loads(host.read("/etc/cdi/nvidia.json"))["devices"]}
    uuids = re.findall(r"UUID: (GPU-[^)]+)", held_gpu) + re.findall(r"UUID: (MIG-[^)]+)", free_gpu)
    assert devices == {"all", "0", "1:0", "1:1", "1:2", "1:3", *uuids}


def test_a_gpu_is_shared_through_mps(tmp_path: Path) -> None:
    section = {"gpu-sharing": {"mode": "mps", "replicas": 8}}
    hosts = build(tmp_path, {"gpu": section}, {"gpu": PROFILES["h100"]})
    played = hosts.play("converge")
    assert played.rc == 0, played.out
    assert hosts.host("gpu").run("systemctl", "is-active", "bcd-mps.service").stdout == "active\n"


@pytest.mark.matrix
def test_a_cluster_converges_and_reboots_only_its_gpu_node(reader: Reader) -> None:
    """The simulator lacks NVIDIA's repository. tests/real/docker/test_cluster.py runs the play itself."""
    kinds = [fleet.Hosts("gpu", PROFILES["h100"]), *(fleet.Hosts(it, PROFILES["debian"]) for it in ("cpu", "login"))]
    fleet.make(str(reader.folder / "sim-nodes"), kinds)
    reader.save("nodes.yml")
    set_up, reboot = commands("gpus: Set up a cluster", "ansible-playbook")

    without_driver = ["-e", "bcd_converge_only=sysctl,cpu,kernel-arguments"]
    output = reader.play([*set_up[:-1], "bettercompute.bcd.converge"], *without_driver)

    assert "RebootRequired: kernel-arguments" in row(output, "gpu-01")
    assert [row(output, name).split()[0] for name in ("cpu-01", "login-01")] == ["converged"] * 2
    assert "Rebooted and verified (1): gpu-01" in reader.play(reboot)
    assert "numa_balancing=disable" in SimulatedHost(str(reader.folder / "sim-nodes/trees/gpu-01")).read(
        "/proc/cmdline"
    )


def test_a_fleet_converges_and_previews_its_reboots(reader: Reader) -> None:
    """The other tests install a driver and run the reboot itself, so this one does neither."""
    kinds = [fleet.Hosts("sandbox", LARGE), fleet.Hosts("gpu", PROFILES["h100"])]
    fleet.make(str(reader.folder / "sim-fleet"), kinds)
    sandbox = SimulatedHost(str(reader.folder / "sim-fleet/trees/sandbox-01"))
    reader.save("fleet.yml")
    [graph] = commands("fleets", "ansible-inventory")
    groups = set(re.findall(r"@(\w+):", reader.run(graph)))
    assert groups >= {"bcd_pool_sandbox_fra", "bcd_site_fra", "bcd_class_vps_host"}
    [converged] = reader.play_all("fleets")
    assert row(converged, "sandbox-01").endswith("RebootRequired: hugepages, cpu -")
    assert row(converged, "gpu-01").startswith("converged ")
    assert "mig-layout" in row(converged, "gpu-01")

    preview, reboot = (
        [word.replace("gpus.yml", "fleet.yml") for word in words]
        for words in commands("maintenance: Reboot hosts", "ansible-playbook")
    )
    assert preview == [*reboot, "--check"]
    assert "sandbox-fra" in reader.play(preview)
    assert sandbox.read("/sys/devices/system/cpu/isolated").strip() == ""
    sandbox.reboot()
    assert sandbox.read("/sys/devices/system/cpu/isolated") == "4-63,68-127\n"
    for node in (0, 1):
        pages = f"/sys/devices/system/node/node{node}/hugepages/hugepages-1048576kB/nr_hugepages"
        assert sandbox.read(pages) == "64\n"


@pytest.mark.matrix
@in_namespace
def test_a_worker_joins_the_cluster_that_root_allows(reader: Reader) -> None:
    """The test's cluster replaces the example's, and a file replaces the vault."""
    pin = re.search(r"caCertSha256: (\w+)", FILES["workers.yml"])[1]
    with Cluster(version="1.36.2") as cluster:
        site = Site(reader.folder / "workers", cluster, "worker-bare")
        config, inventory = (
            FILES[name].replace("https://10.0.0.1:6443", cluster.url).replace(pin, cluster.pin)
            for name in ("/etc/bcd/config.toml", "workers.yml")
        )
        site.host.write("/etc/bcd/config.toml", config, 0o640)
        lookup = f"{{{{ lookup('ansible.builtin.file', '{reader.folder}/token') }}}}"
        for name, text in (
            ("token", site.token),
            ("workers.yml", re.sub(r"\{\{ lookup\('community.*\}\}", lambda _found: lookup, inventory)),
            (SIMULATED["workers.yml"], Path(site.inventory).read_text("utf-8")),
        ):
            (reader.folder / name).write_text(text, encoding="utf-8")
        planned, converged = reader.play_all("kubernetes: Join a cluster")
        assert cluster.url in planned
        assert row(converged, "worker-01") == "converged k8s-join - -"
        assert cluster.taints("worker-01") == ["nvidia.com/gpu=present:NoSchedule"]


@pytest.mark.matrix
@with_accounts
def test_an_enrolled_host_converges_without_sudo(reader: Reader) -> None:
    controller.freeze(str(reader.folder))  # the helper and the controller must run the same code
    host = reader.simulate("sandbox")
    reader.save("inventory.yml", "enroll-vars.yml")
    enroll, converge, _signed = commands("SECURITY", "ansible-playbook")
    with host.helper():
        reader.play(enroll, "-e", "bcd_program_python=/.sim/venv/bin/python")
        reader.play(converge, "-e", "sim_account=bcd")
    assert host.read("/var/lib/bcd/.ssh/authorized_keys").strip() in FILES["enroll-vars.yml"]
    assert host.read("/proc/sys/vm/swappiness") == "10\n"


@pytest.mark.matrix
def test_a_pinned_host_accepts_only_signed_specs(reader: Reader) -> None:
    host = reader.simulate("sandbox")
    reader.save("inventory.yml", "signed.yml", "host_vars/sandbox-01.yml")
    printed = [
        subprocess.run(words, cwd=reader.folder, check=True, capture_output=True, text=True).stdout
        for words in commands("SECURITY", "openssl")
    ]
    host.write("/etc/bcd/config.toml", f'command_root_sha256 = "{printed[-1].split()[0]}"\n', 0o640)
    signed = commands("SECURITY", "ansible-playbook")[-1]
    reader.play(signed)
    assert host.read("/proc/sys/vm/swappiness") == "1\n"
    host.forget_calls()
    assert "command_root_sha256" in reader.play(commands(FIRST_HOST, "ansible-playbook")[1], rc=2)
    assert host.changes() == []
