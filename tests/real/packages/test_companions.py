# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver's companions, their source and the toolkit's locks with real package managers.

Sources of the test packages:

* Ubuntu's nvidia-fabricmanager-N depends on one exact driver: packages.ubuntu.com. That its nvidia-imex-N does too is
  assumed, not confirmed.
* nvlsm has dates as versions, depends on no driver, and is only in NVIDIA's repository, which also has higher versions
  of Ubuntu's names without "-server": published output of apt-cache for that repository on Ubuntu 24.04.
* On rpm systems nvidia-imex-N became nvidia-imex in branch 580: the build scripts of Amazon's EKS image. That the two
  declare no conflict is assumed, as the harder case.
* The toolkit's four packages depend on each other's exact version: NVIDIA's installation guide names all four.
"""

from __future__ import annotations

import hashlib
import http.server
import re
import shutil
import tempfile
import threading
from functools import partial
from pathlib import Path

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.repository import Repository
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT as TOOLKIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import source
from tests.real import install
from tests.real.packages.hosts import DRIVER, GpuHost, administer, attach, converge
from tests.real.packages.managers import Manager, driver_versions, on
from tests.real.packages.mirror import GPG
from tests.real.packages.repositories import NEW, NEWER, OLD, Deb, RpmBuilder, repositories, write_debs
from tests.real.packages.tools import Chroot, stable_tools
from tests.tools.paths import TOP
from tests.unit.fakes import nvswitch_host, promises
from tests.unit.fakes.fake_host import FakeHost

FABRIC, IMEX = "nvidia-fabricmanager", "nvidia-imex"
NVLSM = ("2025.03.1-1", "2025.10.12-1")
BUILD, UPDATE = "0ubuntu0.24.04.1", "0ubuntu0.24.04.2"
TOOLKITS = ("1.18.0-1", "1.18.1-1")
TOOLKIT_NEEDS = {
    "nvidia-container-toolkit": ("nvidia-container-toolkit-base", "libnvidia-container-tools"),
    "nvidia-container-toolkit-base": (),
    "libnvidia-container-tools": ("libnvidia-container1",),
    "libnvidia-container1": (),
}
SHARED = (
    "sources.list.d/bcd-nvidia-driver.list",
    "keyrings/bcd-nvidia-driver.asc",
    "preferences.d/bcd-nvidia-driver.pref",
)


def ubuntu_driver(driver, series):
    """Return each package of a series, such as "-server", with those that it needs at its own version."""
    branch = driver[:3]
    dkms, common = f"nvidia-dkms-{branch}{series}-open", f"nvidia-kernel-common-{branch}{series}"
    tools = dict.fromkeys((f"nvidia-utils-{branch}{series}", f"nvidia-compute-utils-{branch}{series}"), (common,))
    companions = dict.fromkeys((f"{FABRIC}-{branch}", f"{IMEX}-{branch}") if series else (), (common,))
    return {f"nvidia-headless-{branch}{series}-open": (dkms,), dkms: (common,), common: (), **tools, **companions}


def add_debs(folder, version, packages):
    """Add packages to a flat repository. Those whose names differ only in the branch exclude each other."""
    for name, needs in packages.items():
        depends = ", ".join(f"{other} (= {version})" for other in needs)
        write_debs(folder, [Deb(name, version, depends, re.sub(r"-5\d\d", "", name) + "-any")])


def build_apt(chroot):
    out = chroot.path("/out")
    for driver, series in ((OLD, "-server"), (NEW, "-server"), (NEW, "")):
        add_debs(out / "archive", f"{driver}-{BUILD}", ubuntu_driver(driver, series))
    add_debs(out / "archive", "50.0-2", {"infiniband-diags": ()})
    add_debs(out / "updates", f"{NEW}-{UPDATE}", ubuntu_driver(NEW, ""))
    add_debs(out / "nvidia", f"{NEWER}-0ubuntu1", {**ubuntu_driver(NEWER, ""), FABRIC: ()})
    add_debs(out / "nvidia", f"{NEW}-1", {FABRIC: ()})
    add_debs(out / "nvidia", NVLSM[1], {"nvlsm": ()})
    for version in TOOLKITS:
        add_debs(out / "archive", version, TOOLKIT_NEEDS)
    index = (out / "nvidia/Packages").read_bytes()
    release = (
        f"Date: Thu, 01 Jan 2026 00:00:00 UTC\nSHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} Packages\n"
    )
    chroot.write("/out/nvidia/Release", release)
    gpg = " ".join(GPG)
    script = f"""trap 'gpgconf --kill all' EXIT
        cd /out/nvidia
        {gpg} --quick-generate-key cuda@example.com rsa2048 sign never
        {gpg} --armor --export > key.asc
        {gpg} --with-colons --fingerprint > key.txt
        {gpg} --clearsign -o InRelease Release"""
    chroot.check("sh", "-ec", script)


def build_rpm(chroot):
    builder = RpmBuilder(chroot)
    for driver, name in ((OLD, f"{IMEX}-570"), (NEW, IMEX), (NEWER, IMEX)):
        builder.build("extra", f"{driver}-1", {name: []}, {"/opt/nvidia-imex": driver})
    for version in NVLSM:
        builder.build("extra", version, {"nvlsm": []})
    for version in TOOLKITS:
        tags = {name: [f"Requires: {it} = {version}" for it in needs] for name, needs in TOOLKIT_NEEDS.items()}
        builder.build("extra", version, tags)
    chroot.check("createrepo_c", "/out/extra")


def companion_repositories():
    """Return the cached folder with these repositories beside the usual ones."""
    usual = repositories()

    def build(folder):
        with tempfile.TemporaryDirectory() as scratch:
            chroot = Chroot(Path(scratch), stable_tools(), usual)
            build_apt(chroot)
            build_rpm(chroot)
            for part in (usual, chroot.path("/out")):
                shutil.copytree(part, folder, dirs_exist_ok=True)

    return install.cached("companion-repositories", (usual.name, Path(__file__).read_text()), build)


class SiteManager(Manager):
    """A package manager with these repositories, which sees bcd's source and pin, and reaches loopback."""

    namespaces = ("--mount",)

    def __init__(self, root, distribution):
        super().__init__(root, distribution)
        self.repositories = companion_repositories()
        if self.name == "apt":
            self.write("/etc/apt/sources.list", "deb [trusted=yes] file:/repositories/archive ./\n")
        else:
            folder = "/etc/zypp/repos.d" if self.name == "zypper" else "/etc/yum.repos.d"
            self.write(f"{folder}/extra.repo", "[extra]\nname=-\nbaseurl=file:///repositories/extra\ngpgcheck=0\n")

    def run_for(self, argv, read, write):
        for path in (f"/etc/apt/{name}" for name in SHARED):
            self.path(path).unlink(missing_ok=True)
            if read(path) is not None:
                self.write(path, read(path))
        return super().run_for(argv, read, write)


class Server(GpuHost):
    """A host on which the companions' packages bring their services, which start only with a matching driver."""

    def _show_packages(self, installed):
        super()._show_packages([(name, version) for name, version in installed if "imex" not in name])
        self.packages = dict(installed)
        for name in self.packages:
            self.put(f"/var/lib/dpkg/info/{name}.list", "")
            service = re.sub(r"-\d+$", "", name).replace("fabric-", "fabric")
            if service in (FABRIC, IMEX):
                self.add_service(service, "disabled")

    def companions(self):
        return {name: version for name, version in self.real.installed() if re.search("fabric|imex|nvlsm", name)}


@pytest.fixture
def manager(tmp_path, distribution):
    return SiteManager(tmp_path / "manager", distribution)


@pytest.fixture
def host(manager):
    return Server(manager)


@on("ubuntu")
def test_apt_moves_a_sites_companions_with_the_driver_and_across_a_reboot(host, manager):
    converge(host, {"branch": "570"})
    administer(host, f"apt-get -y install {FABRIC}-570 {IMEX}-570")
    host.serve(FABRIC, IMEX).load("nvidia_drm").open_nodes(1, "kernel console", "/dev/dri/card0")

    administer(host, f"apt-mark hold {IMEX}-570")
    assert f"apt-mark unhold {IMEX}-570" in promises.converge_unit(DRIVER, host, {"branch": "580"}).failure.message
    administer(host, f"apt-mark unhold {IMEX}-570")

    assert [wait.reason for wait in promises.converge_unit(DRIVER, host, {"branch": "580"}).pending] == [
        "RebootRequired"
    ]
    assert host.companions() == dict.fromkeys((f"{FABRIC}-580", f"{IMEX}-580"), f"{NEW}-{BUILD}")
    host.boot()
    assert host.running == f"{NEW} open"
    assert {FABRIC, IMEX} <= host.active
    converge(host, {"branch": "580"})


@on(matrix=["el9", "fedora", "sles"])
def test_rpms_follow_the_driver_across_their_renames(host, manager):
    promises.converge_unit(DRIVER, host, {"branch": "570"})
    command = "zypper --non-interactive install" if manager.name == "zypper" else "dnf -y install"
    administer(host, f"{command} nvidia-fabric-manager {IMEX}-570 nvlsm-{NVLSM[0]}")
    host.serve(FABRIC, IMEX).open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    before = manager.installed()
    assert [wait.reason for wait in promises.converge_unit(DRIVER, host, {"version": NEW}).pending] == ["Busy"]
    assert manager.installed() == before

    host.end(4242)
    for version in (NEW, NEWER):
        assert promises.converge_unit(DRIVER, host, {"version": version}).state == "converged"
        assert host.companions() == {FABRIC: f"{version}-1", IMEX: f"{version}-1", "nvlsm": NVLSM[1]}
        assert host.running == f"{version} open"
        assert {FABRIC, IMEX} <= host.active
        assert {FABRIC, IMEX} <= manager.locked()
    promises.second_pass_is_quiet(DRIVER, host, {"version": NEWER})


@pytest.fixture
def vendor(monkeypatch):
    """Serve NVIDIA's repository on loopback, so that apt can tell its origin from the archive's."""
    folder = companion_repositories() / "nvidia"
    handler = partial(http.server.SimpleHTTPRequestHandler, directory=folder)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        fingerprint = re.search(r"^fpr:+(\w+):", (folder / "key.txt").read_text(), re.MULTILINE)[1]
        found = Repository(
            f"http://127.0.0.1:{server.server_address[1]}/", (folder / "key.asc").read_text(), fingerprint
        )
        monkeypatch.setattr(source, "driver_repository", lambda _distribution: found)
        yield
        server.shutdown()


def make_b200(host):
    nvswitch_host.adapter(host, "0000:f0:00.4", "V2SMDL=SW_MNG")
    host.put("/sys/module/ib_umad/refcnt", "0\n")
    other, board = host.programs.get("nvidia-smi"), nvswitch_host.Board()
    host.programs["nvidia-smi"] = lambda _host, argv: (
        nvswitch_host.nvidia_smi(board, argv) if "fabric.state" in argv[1] or not other else other(host, argv)
    )


def run(host, driver, fabric=True, check=False):
    """Run a section that must converge, and return the units that changed."""
    units = {"nvidia-driver": driver, **({"fabric-manager": {}} if fabric else {})}
    seen = PredictedHost(host) if check else host
    requests = [UnitRequest(name, settings, leaves=False) for name, settings in units.items()]
    outcomes = reconcile_units(requests, registry.unit, seen, StateFiles(seen), "gpu")
    assert [(it.failure, () if check else it.pending) for it in outcomes.values()] == [(None, ())] * len(units)
    return [name for name, outcome in outcomes.items() if outcome.changed]


def apt_files(host):
    return [name for name in SHARED if host.exists(f"/etc/apt/{name}")]


@on(matrix=["ubuntu"])
def test_a_stock_b200_gets_nvlsm_in_the_first_run_and_the_rest_from_ubuntu(host, manager, vendor):
    make_b200(host)
    settings = {"branch": "580", "repository": "vendor"}
    assert "nvidia-driver" in run(host, settings, check=True)
    assert run(host, settings) == ["nvidia-driver", "fabric-manager"]
    assert host.companions() == {f"{FABRIC}-580": f"{NEW}-{BUILD}", "nvlsm": NVLSM[1]}
    host.asked.clear()
    assert run(host, settings) == []
    assert not [argv for argv in host.asked if argv[0] == "apt-cache"]
    converge(host, None)
    assert not apt_files(host)


@on(matrix=["ubuntu"])
@pytest.mark.parametrize("servers", ["two", "one"])
def test_the_source_for_nvlsm_does_not_replace_ubuntus_driver(host, manager, vendor, monkeypatch, servers):
    if servers == "one":  # as with a site's mirror: apt takes all files for one server
        found = source.driver_repository(None)._replace(url="file:///repositories/nvidia/")
        monkeypatch.setattr(source, "driver_repository", lambda _distribution: found)
    make_b200(host)
    administer(host, "apt-get update")
    administer(host, "apt-get -y install nvidia-headless-580-open nvidia-utils-580 nvidia-compute-utils-580")
    settings = {"branch": "580", "repository": "vendor"}
    run(host, settings, fabric=False)
    assert not apt_files(host), "no unit needs the source"
    run(host, settings)
    assert host.companions() == {FABRIC: f"{NEW}-1", "nvlsm": NVLSM[1]}

    manager.write("/etc/apt/sources.list.d/updates.list", "deb [trusted=yes] file:/repositories/updates ./\n")
    for command in ("update", "-y dist-upgrade"):
        administer(host, f"apt-get {command}")
    assert {version for name, version in manager.installed() if "-580" in name} == {f"{NEW}-{UPDATE}"}

    run(host, {"version": NEWER, "repository": "vendor"})  # only NVIDIA has it
    assert driver_versions(manager.installed()) == {NEWER}
    assert host.companions()[FABRIC] == f"{NEWER}-0ubuntu1"
    assert apt_files(host) == list(SHARED[:2])


def add_cuda_keyring(host, manager):
    """Write the package's source and its pin. The test's repository has no label, so pins select it by its server."""
    repository = source.driver_repository(None)
    manager.write("/etc/apt/cuda.asc", repository.key)
    for write in (host.put, manager.write):
        write("/etc/apt/sources.list.d/cuda.list", f"deb [signed-by=/etc/apt/cuda.asc] {repository.url} /\n")
    pin = "Package: *\nPin: origin 127.0.0.1\nPin-Priority: 600\n"
    manager.write("/etc/apt/preferences.d/cuda-repository-pin-600", pin)
    administer(host, "apt-get update")


def assert_upgrade_keeps_ubuntus_driver(host, manager):
    administer(host, "apt-get -y dist-upgrade")
    assert {version for name, version in manager.installed() if "-580" in name} == {f"{NEW}-{BUILD}"}


@on(matrix=["ubuntu"])
def test_the_pin_stays_when_cuda_keyring_takes_the_source_over(host, manager, vendor):
    make_b200(host)
    administer(host, "apt-get update")
    administer(host, "apt-get -y install nvidia-headless-580-open nvidia-utils-580 nvidia-compute-utils-580")
    settings = {"branch": "580", "repository": "vendor"}
    run(host, settings)
    add_cuda_keyring(host, manager)
    run(host, settings)
    assert apt_files(host) == ["preferences.d/bcd-nvidia-driver.pref"]
    assert run(host, settings) == []
    assert_upgrade_keeps_ubuntus_driver(host, manager)


@on(matrix=["ubuntu"])
def test_the_example_server_gets_ubuntus_driver_beside_cuda_keyring(host, manager, vendor):
    tasks = yaml.safe_load((TOP / "docs/examples/gpu_server.yml").read_text())[0]["tasks"]
    [pin] = [task["ansible.builtin.copy"] for task in tasks if "ansible.builtin.copy" in task]
    manager.write(pin["dest"], pin["content"].replace("release l=NVIDIA CUDA", "origin 127.0.0.1"))
    add_cuda_keyring(host, manager)
    assert f"Candidate: {NEW}-{BUILD}" in manager.check("apt-cache", "policy", "nvidia-utils-580")
    run(host, {"branch": "580", "repository": "vendor", "hold": True})
    assert_upgrade_keeps_ubuntus_driver(host, manager)


def toolkit_of(manager):
    return {version for name, version in manager.installed() if name in TOOLKIT_NEEDS}


def show_toolkit(host, installed):
    if "nvidia-container-toolkit" in dict(installed):
        host.put("/usr/bin/nvidia-ctk", "")


@on("ubuntu", matrix=["el9", "fedora", "sles"])
def test_hold_locks_the_toolkit_until_it_is_false(manager):
    host = FakeHost()
    attach(host, manager, partial(show_toolkit, host))
    settings = {"cdi": False}
    converge(host, {**settings, "hold": True}, TOOLKIT)
    assert manager.locked() == set(TOOLKIT_NEEDS)
    converge(host, settings, TOOLKIT)
    assert manager.locked() == set(TOOLKIT_NEEDS)
    assert promises.check_is_truthful(TOOLKIT, lambda: host, {**settings, "hold": False}).state == "converged"
    assert manager.locked() == set()


@on(matrix=["ubuntu"])
def test_a_held_toolkit_survives_an_upgrade_and_keeps_an_administrators_lock(manager):
    host = FakeHost()
    attach(host, manager, partial(show_toolkit, host))
    administer(host, "apt-get update")
    administer(host, f"apt-get -y install {' '.join(f'{name}={TOOLKITS[0]}' for name in TOOLKIT_NEEDS)}")
    administer(host, "apt-mark hold libnvidia-container1")
    assert promises.check_is_truthful(TOOLKIT, lambda: host, {"cdi": False, "hold": True}).state == "converged"
    manager.upgrade_everything()
    assert toolkit_of(manager) == {TOOLKITS[0]}
    converge(host, {"cdi": False, "hold": False}, TOOLKIT)
    assert manager.locked() == {"libnvidia-container1"}


@on(matrix=["sles"])
def test_a_driver_change_leaves_the_toolkits_locks_alone(host, manager):
    promises.converge_unit(DRIVER, host, {"branch": "570"})
    administer(host, "zypper --non-interactive install nvidia-container-toolkit")
    show_toolkit(host, manager.installed())
    promises.converge_unit(TOOLKIT, host, {"cdi": False, "hold": True})  # this host has no ln for the unit's other work
    steps = promises.lines(promises.converge_unit(DRIVER, host, {"branch": "580"}))
    assert host.running == f"{NEWER} open"
    assert [step for step in steps if "container" in step] == []
    assert set(TOOLKIT_NEEDS) <= manager.locked()
    promises.converge_unit(TOOLKIT, host, {"cdi": False, "hold": False})
    assert {"G06" in name for name in manager.locked()} == {True}, "only the driver's locks remain"
