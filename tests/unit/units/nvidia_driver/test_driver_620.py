# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Driver 620, whose Fabric Manager and IMEX have versions of their own. tests/real/packages repeats these with apt."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import (
    require_source,
    require_target,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import upgrades
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.preview import interrupted_services
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.unattended import Upgrader
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.gather import gather
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.unit import UNIT as FABRIC_UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.deb_apt import Apt
from tests.unit.fakes.driver_620 import (
    DAEMONS,
    FABRIC,
    IMEX,
    R620,
    R620_UPDATE,
    SERVICES,
    SwitchedHost,
    nvidia_debs,
    ubuntu_debs,
)
from tests.unit.fakes.driver_archives import DGX_OS_7, R580
from tests.unit.fakes.driver_hosts import converge_driver, reasons
from tests.unit.fakes.fake_host import Killed
from tests.unit.maintenance.host.test_downloads import downloads, prepare
from tests.unit.units.nvidia_driver.test_successors import converge, refusal
from tests.updates import update_driver

pytestmark = pytest.mark.slow

DAEMON, LIBRARY = f"{FABRIC}-direct", "libnvidia-fmdrv1"
AT_580 = (("nvidia-driver-pinning-580",), ("nvidia-dkms-580-open", "libnvidia-compute-580", *SERVICES))
AT_620 = (
    (f"nvidia-driver-pinning-{R620}",),
    ("nvidia-dkms-open", "libnvidia-compute", LIBRARY, "libnvidia-imex1"),
    tuple(f"{service}-direct={DAEMONS[R620]}" for service in SERVICES),
)
WITH_CUDA = (("nvidia-driver-pinning-580",), ("cuda",))


@pytest.fixture(params=["minimum", "exact"])
def variant(request):
    return request.param


@pytest.fixture
def site():
    """Return a function that sets up a host, and then drops the packages that match `without` from its sources."""

    def make(commands, variant="minimum", without="^$"):
        host = SwitchedHost().add_switches()
        packages = list(nvidia_debs(variant))
        packages += [it for it in ubuntu_debs() if "nvidia" not in it.name]
        host.apt = apt = Apt(host, packages, host.show_packages)
        host.programs.update(apt.programs)
        host.set_up(commands)
        apt.index.clear()
        apt.offer(it for it in packages if not re.search(without, f"{it.name}={it.version}"))
        return host

    return make


def converge_fabric(host):
    outcome = promises.converge_unit(FABRIC_UNIT, host, {})
    assert outcome.state == "converged", outcome.failure or outcome.pending
    promises.second_pass_is_quiet(FABRIC_UNIT, host, {})
    assert FABRIC in host.active


def assert_serves(host, version, services=SERVICES):
    """Check that the services run with the driver, now and after a boot."""
    for _boot in range(2):
        assert host.running == f"{version} open"
        assert host.active >= set(services)
        host.boot()


def companions(host):
    return {name: version for name, version in host.packages.items() if re.search("fabric|imex|fmdrv", name)}


def test_a_new_host_gets_the_daemon_that_fits_its_driver(site, variant):
    host = site((), variant)
    converge(host, {"version": R620})
    converge_fabric(host)
    assert_serves(host, R620, [FABRIC])
    assert set(companions(host)) == {DAEMON, LIBRARY}

    converge(host, {"branch": "620", "hold": False})
    assert host.locked() == {DAEMON, LIBRARY}


def test_the_services_move_from_580_and_back(site, variant):
    host = site(AT_580, variant)
    before = companions(host)
    converge_fabric(host)
    for version in (R620, R620_UPDATE, R620, R580):
        converge(host, {"version": version})
        assert_serves(host, version)
        assert all(
            "fabric-manager." in step.action for step in promises.converge_unit(FABRIC_UNIT, host, {}).steps
        )  # the repair
    assert companions(host) == before


def test_dgx_os_keeps_its_metapackage(site):
    host = site(DGX_OS_7)
    before = dict(host.packages)
    assert promises.check_is_truthful(UNIT, lambda: host, {"branch": "620"}).state == "converged"
    assert_serves(host, R620_UPDATE)
    assert host.packages["nvlink5"] == f"{R620_UPDATE}-1"
    converge(host, {"branch": "580"})
    assert host.packages == before


def test_a_sites_daemons_are_held_and_stay_within_the_branch(site):
    host = site(AT_620)
    before = dict(host.packages)
    converge(host, {"branch": "620", "hold": True})
    assert host.locked() >= set(companions(host))
    converge_fabric(host)
    assert host.packages == before

    converge(host, {"version": R620_UPDATE})
    assert_serves(host, R620_UPDATE)
    assert host.packages[DAEMON] == DAEMONS[R620]

    converge(host, {"branch": "620", "hold": False})
    assert host.locked() == {DAEMON, LIBRARY}


def test_patch_day_moves_the_held_services_within_the_branch(site, variant):
    host = site((*AT_620, ["nvidia-driver-pinning-620"]), variant)
    settings = {"branch": "620", "hold": True}
    converge(host, settings)
    converge_fabric(host)
    update_driver(host, only_checks=False)
    assert host.locked() >= set(companions(host))
    host.boot()
    assert_serves(host, R620_UPDATE)
    converge(host, settings)


def test_a_rollout_downloads_each_daemon_that_the_new_pin_may_select(site):
    host = site(AT_580)
    converge(host, {"branch": "580"})
    prepare(host, {"branch": "620"})
    assert set(re.findall(rf"{DAEMON}=(\S+)", downloads(host))) == {DAEMONS[R620], DAEMONS[R620_UPDATE]}


def test_a_sites_fabric_manager_is_adopted(site):
    host = site(AT_620)
    settings, notes = choose(FABRIC_UNIT, host, gather(host, None), None)
    assert settings == {}, notes


def test_the_doctor_finds_a_daemon_that_an_upgrade_may_replace(site, monkeypatch):
    monkeypatch.setattr(upgrades, "find_upgrader", lambda _host: Upgrader("unattended-upgrades", lambda _name: True))
    host = site(AT_620)
    assert DAEMON in upgrades.probe_upgrades(host).exposed
    converge(host, {"branch": "620", "hold": True})
    assert not upgrades.probe_upgrades(host).exposed


@pytest.mark.parametrize(("commands", "version"), [(AT_580, R620), (AT_620, R580)])
def test_a_transaction_that_is_killed_after_its_removals_loses_no_service(site, commands, version):
    host = site(commands, "exact")
    host.set_up([[f"nvidia-driver-pinning-{version}"]])
    host.apt.left.clear()
    host.apt.dies = True
    with pytest.raises(Killed):
        converge_driver(host, {"version": version})
    converge(host, {"version": version})
    assert_serves(host, version)


def test_libraries_that_an_update_left_behind_catch_up(site):
    host = site(AT_620)
    converge_fabric(host)
    host.set_up([[f"nvidia-driver-pinning-{R620_UPDATE}"], ["nvidia-dkms-open", "libnvidia-compute"]])
    assert not host.active & set(SERVICES)
    converge(host, {"branch": "620"})
    converge_fabric(host)
    host.boot()
    assert_serves(host, R620_UPDATE)


def test_a_library_alone_brings_no_daemon_and_is_no_loss(site):
    host = site(AT_620[:2])
    converge(host, {"version": R620_UPDATE})
    assert set(companions(host).values()) == {f"{R620_UPDATE}-1ubuntu1"}
    converge(host, {"branch": "580"})
    assert not companions(host)


@pytest.mark.parametrize("version", [R580, R620_UPDATE])
def test_a_job_keeps_its_daemons(site, version):
    host = site(AT_620)
    before = dict(host.packages)
    host.start_job()
    assert reasons(converge_driver(host, {"version": version})) == ["Busy"]
    assert host.packages == before


def test_under_a_job_fabric_manager_follows_after_the_reboot(site, variant):
    host = site((*AT_580, [f"{IMEX}-"]), variant)
    converge_fabric(host)
    host.start_job()
    assert reasons(converge_driver(host, {"version": R620})) == ["RebootRequired"]
    assert companions(host) == {FABRIC: f"{R580}-1"}
    host.boot()
    converge(host, {"version": R620})
    assert promises.check_is_truthful(FABRIC_UNIT, lambda: host, {}).state == "converged"
    assert_serves(host, R620, [FABRIC])


def test_the_daemons_packages_interrupt_their_services():
    assert interrupted_services([DAEMON, f"{IMEX}-direct"]) == (f"{FABRIC}.service", f"{IMEX}.service")


@pytest.mark.parametrize("missing", [DAEMON, LIBRARY])
def test_a_mirror_needs_both_packages(site, missing):
    host = site(AT_580, without=missing)
    assert missing in refusal(host, {"branch": "620"})
    with pytest.raises(StepFailed, match=missing):
        require_target({"branch": "620"}, host, StateFiles(host))

    host = site(AT_620, without=missing)
    with pytest.raises(StepFailed, match=f"{missing} .* could not roll back"):
        require_source({"version": R620, "flavour": "open"}, host, StateFiles(host))


def test_the_proprietary_module_is_refused_before_any_change(site):
    host = site(WITH_CUDA)
    settings = {"branch": "620", "open": False}
    outcome = converge_driver(host, settings)
    assert not outcome.changed
    assert "has no proprietary kernel modules" in outcome.failure.message
    with pytest.raises(StepFailed, match="has no proprietary kernel modules"):
        require_target(settings, host, StateFiles(host))

    assert "open: false" not in repr(converge(host, {"branch": "620"}))
    assert "cuda" in host.packages
    converge(host, {"version": R580, "open": False})
    assert "cuda" in host.packages


def test_a_cuda_metapackage_gets_two_ways_that_keep_cuda(site):
    host = site(WITH_CUDA)
    message = refusal(host, {"branch": "580", "open": True})
    assert "set open: false" in message
    converge(host, {"branch": "580", "open": False})
    converge(host, {"branch": "580"})

    for command in message.rpartition("run: ")[2].split(" && "):
        host.shell(command.replace("apt-get", "apt-get -y"))
    converge(host, {"branch": "580", "open": True})
    assert {"cuda-toolkit-12-4", "cuda-libraries-12-4"} <= set(host.packages)


def test_a_dkms_that_is_too_old_and_cannot_move_is_named(site):
    old_dkms = [["dkms=3.0.11-1"]]
    assert "needs dkms 3.1.8 or later" in refusal(site(old_dkms, without=r"^dkms=.*3\.4"), {"branch": "620"})

    host = site(old_dkms)
    host.shell("apt-mark hold dkms")
    assert "apt-mark unhold dkms" in refusal(host, {"branch": "620"})
    host.shell("apt-mark unhold dkms")
    converge(host, {"branch": "620", "hold": True})
    assert "dkms" not in host.locked()
