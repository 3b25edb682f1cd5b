# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the collection's command lines through each stand-in and through the real package manager it replaces."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages import apt, dnf
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages import model as packages_apt
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.backends import (
    backend_for,
    parse_installed,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.index import offers_query
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Package, Wanted, upstream
from tests.real.packages.hosts import attach
from tests.real.packages.managers import DISTRIBUTIONS, Manager
from tests.real.packages.repositories import KMODS, LOCK_PLUGIN, NEW, NEWER
from tests.sim import standins
from tests.sim.host import SimulatedHost
from tests.unit.fakes import package_machine
from tests.unit.fakes.fake_host import FakeHost

# A package, a dependency that must have the same version, and the form of that version.
PACKAGES = {
    "el9": ("nvidia-driver-cuda", "nvidia-driver-cuda-libs", "3:{}-1.el9"),
    "fedora": ("nvidia-driver-cuda", "nvidia-driver-cuda-libs", "3:{}-1.el9"),
    "sles": ("nvidia-compute-utils-G06", "nvidia-compute-G06", "{}-1"),
    "ubuntu": ("nvidia-utils-580-server", "libnvidia-compute-580-server", "{}-1"),
}
FABRIC, TOOLKIT = "nvidia-fabricmanager", "nvidia-container-toolkit-base"
SIM_PROFILES = {"el9": "h100-el9", "ubuntu": "h100-bare"}


def unit_stand_in(distribution):
    package, dependency, form = PACKAGES[distribution]
    versions = [form.format(NEW), form.format(NEWER)]
    carried = dict.fromkeys((package, dependency, *KMODS.values()), versions)
    shelf = package_machine.Shelf({**carried, FABRIC: [f"{NEW}-1"], TOOLKIT: ["1.17.8-1"], LOCK_PLUGIN: ["4.3.0-1"]})
    shelf.exact[package] = (dependency,)
    shelf.conflicts[KMODS["dkms"]] = (KMODS["open"],)
    if distribution == "el9":
        shelf.streams = {"580-open": "", "580-dkms": ""}
    if distribution == "ubuntu":
        return package_machine.apt_host(shelf)
    if distribution == "sles":
        return package_machine.zypper_host(shelf)
    return package_machine.dnf_host(shelf, "rocky9" if distribution == "el9" else "fedora")


class Subject:
    """A package manager, real or not, driven by the collection's commands and read by its parsers."""

    def __init__(self, kind, distribution, folder):
        self.manager = DISTRIBUTIONS[distribution].manager
        self.tool = backend_for(self.manager)
        self.package, self.dependency, self.form = PACKAGES[distribution]
        if kind == "sim":
            host = SimulatedHost.of(str(folder), SIM_PROFILES[distribution])
            self.read = host.read
            self.ask = lambda argv: Answer(*standins.play(str(folder), argv[0], list(argv[1:])))
            self.form = "{}-0ubuntu0.24.04.1" if distribution == "ubuntu" else self.form
        else:
            host = attach(FakeHost(), Manager(folder, distribution)) if kind == "real" else unit_stand_in(distribution)
            self.read, self.ask = host.text, host.ask
        self.check(self.tool.refresh)
        if distribution == "el9":
            self.check(("dnf", "-y", "module", "enable", "nvidia-driver:580-open"))

    def check(self, argv):
        answer = self.ask(argv)
        assert answer.rc in self.tool.installed_ok, answer
        return answer.out

    def at(self, name, version):
        return Wanted(name, self.form.format(version))

    def install(self, version):
        """Return the command that installs the package. Only apt has to be told the dependency's version."""
        names = (self.package, self.dependency) if self.manager == "apt" else (self.package,)
        return self.tool.install(tuple(self.at(name, version) for name in names), ())

    def installed(self, *names):
        names = names or (self.package, self.dependency)
        locks = (self.read(self.tool.lock_file) or "") if self.tool.lock_file else ""
        found = parse_installed(self.manager, self.ask(self.tool.question(names)).out, locks)
        return {name: (upstream(package.version), package.held) for name, package in found.items()}

    def offered(self, name):
        answer = self.ask(offers_query(self.manager, (name,)))
        assert answer.rc in self.tool.nothing, answer
        versions = {upstream(offer.version) for offer in self.tool.read_offers(answer.out)}
        return {version for version in versions if version.startswith("580")}


@pytest.fixture
def subject(request, tmp_path):
    return Subject(*request.param, tmp_path / "host")


def subjects(*distributions):
    pairs = [(kind, name) for name in distributions for kind in ("real", "unit")]
    pairs += [("sim", name) for name in distributions if name in SIM_PROFILES]
    dnf5 = ("real", "fedora")
    if dnf5 in pairs:
        pairs[pairs.index(dnf5)] = pytest.param(dnf5, marks=pytest.mark.matrix)
    return pytest.mark.parametrize("subject", pairs, indirect=True, ids="-".join)


@subjects(*PACKAGES)
def test_install_downgrade_lock_and_unlock(subject):
    package, dependency, tool = subject.package, subject.dependency, subject.tool
    assert subject.installed() == {}
    assert subject.offered("no-such-package") == set()
    assert subject.ask(subject.install("580.1.1")).rc not in tool.installed_ok
    subject.check(subject.install(NEWER))
    subject.check(subject.install(NEW))
    assert subject.installed() == {package: (NEW, False), dependency: (NEW, False)}

    hold = tool.hold(tuple(Package(*subject.at(name, NEW)) for name in (package, dependency)))
    if tool.locker:
        assert subject.ask(hold).rc == 1
        subject.check(tool.install((Wanted(tool.locker),), ()))
    subject.check(hold)
    assert subject.installed() == {package: (NEW, True), dependency: (NEW, True)}
    assert subject.offered(package) == {NEW, NEWER}
    if tool.lock_file:
        assert {lock.name for lock in tool.read_locks(subject.read(tool.lock_file))} == {package, dependency}

    subject.check(tool.unhold((package,)))
    assert subject.ask(subject.install(NEWER)).rc == {"apt": 100, "zypper": 4}.get(subject.manager, 1)
    assert subject.installed() == {package: (NEW, False), dependency: (NEW, True)}
    subject.check(tool.unhold((dependency,)))
    subject.check(subject.install(NEWER))
    assert subject.installed() == {package: (NEWER, False), dependency: (NEWER, False)}


@pytest.mark.matrix
@subjects("el9")
def test_stream_switch_needs_a_reset_and_flavour_change_needs_erasing(subject):
    def enabled():
        listing = subject.check(dnf.streams_query("nvidia-driver"))
        return [stream.name for stream in dnf.parse_streams("nvidia-driver", listing) if stream.enabled]

    subject.check(subject.tool.install((subject.at(KMODS["open"], NEW),), ()))
    switch = ("dnf", "-y", "module", "enable", "nvidia-driver:580-dkms")
    assert subject.ask(switch).rc == 1
    assert enabled() == ["580-open"]
    subject.check(("dnf", "-y", "module", "reset", "nvidia-driver"))
    subject.check(switch)
    assert enabled() == ["580-dkms"]
    proprietary = (subject.at(KMODS["dkms"], NEW),)
    assert subject.ask(subject.tool.install(proprietary, ())).rc == 1
    subject.check(subject.tool.install(proprietary, (KMODS["open"],)))
    assert list(subject.installed(*KMODS.values())) == [KMODS["dkms"]]


@pytest.mark.matrix
@subjects("el9", "fedora")
def test_swap_and_query_by_capability(subject):
    subject.check(subject.tool.install((Wanted(TOOLKIT),), ()))
    subject.check(dnf.swap(Wanted(FABRIC, f"{NEW}-1"), TOOLKIT))
    assert subject.installed(TOOLKIT, FABRIC) == {FABRIC: (NEW, False)}
    query = offers_query(subject.manager, ("--whatprovides=kernel-devel-uname-r = 1.0",), every=False, lift="unknown")
    assert subject.tool.read_offers(subject.check(query)) == []


@subjects("fedora")
@pytest.mark.parametrize("option", ["--showduplicates", "--disableexcludes=base"])
def test_dnf5_rejects_options_of_dnf4(subject, option):
    assert subject.ask(offers_query("dnf5", (option, subject.package))).rc == 2


@subjects("sles")
def test_zypper_downgrades_dependencies_only_on_request_and_removes_by_version(subject):
    subject.check(subject.install(NEWER))
    assert subject.ask(tuple(word for word in subject.install(NEW) if word != "--allow-downgrade")).rc == 4
    subject.check(subject.tool.install((Wanted(TOOLKIT),), (f"{subject.package}={NEWER}-1",)))
    assert list(subject.installed(subject.package, TOOLKIT)) == [TOOLKIT]


@subjects("ubuntu")
def test_apt_simulation_changes_nothing(subject):
    wanted = subject.at(subject.package, NEWER)
    simulation = apt.parse_simulation(subject.ask(apt.simulation_query((wanted,), (), ignore_holds=True)))
    assert {package[:2] for package in simulation.installed} == {wanted, subject.at(subject.dependency, NEWER)}
    assert apt.parse_exact_depends(subject.check(apt.depends_query((wanted,)))) == (
        subject.at(subject.dependency, NEWER),
    )
    subject.check(apt.CONFIGURE)
    assert packages_apt.parse_dpkg(subject.check(apt.QUERY_ALL)) == []


@pytest.mark.matrix
@pytest.mark.parametrize("subject", [("real", "ubuntu"), ("sim", "ubuntu")], indirect=True, ids="-".join)
def test_the_queries_of_testinfra_for_dpkg(subject):
    query = ("dpkg-query", "-f", "${Status} ${Version}", "-W", subject.package)
    assert subject.ask(query)[:2] == (1, "")
    subject.check(subject.install(NEW))
    assert subject.check(query) == f"install ok installed {subject.form.format(NEW)}"
    subject.check(("apt-mark", "hold", subject.package))
    assert subject.check(query) == f"hold ok installed {subject.form.format(NEW)}"


@pytest.mark.matrix
@pytest.mark.parametrize("subject", [("real", "el9"), ("sim", "el9")], indirect=True, ids="-".join)
def test_the_queries_of_testinfra_for_rpm(subject):
    name = subject.package
    assert subject.ask(("rpm", "-q", "--quiet", name))[:3] == (1, "", "")
    assert subject.ask(("rpm", "-q", "--queryformat=%{VERSION}", name))[:2] == (1, f"package {name} is not installed\n")
    subject.check(subject.install(NEW))
    assert subject.ask(("rpm", "-q", "--quiet", name))[:3] == (0, "", "")
    assert subject.check(("rpm", "-q", "--queryformat=%{VERSION}", name)) == NEW
    assert subject.check(("rpm", "-q", "--queryformat=%{RELEASE}", name)) == "1.el9"
    assert subject.ask(("rpm", "-q", "--quiet", f"{name}*")).rc == 1
