# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver change on hosts that were set up without bcd. tests/real/packages repeats these cases with real apt.

The expected packages are those that apt installs on a second host, from the vendor's command for the new version.
"""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import (
    require_source,
    require_target,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.driver import forecast_driver
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import Scope
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.deb_apt import Apt
from tests.unit.fakes.driver_archives import (
    DGX_OS_7,
    R580,
    R580_UPDATE,
    R595,
    UBUNTU_FULL,
    nvidia_repository,
    site_packages,
    ubuntu_archive,
)
from tests.unit.fakes.driver_hosts import converge_driver, reasons
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.packaged_host import PackagedHost

HEADLESS = (("nvidia-headless-580-server-open", "nvidia-utils-580-server"),)
SIGNED = (("linux-modules-nvidia-580-open-generic", "nvidia-driver-580-open"),)
DGX_595 = (("nvidia-driver-pinning-595",), ("nvidia-driver-open", "nvlink5"))
NVIDIAS = r"-[01]ubuntu1$"


@pytest.fixture
def site():
    """Return a function that sets up a host. Its sources lack the packages whose "name=version" matches `without`."""

    def make(commands, without="^$"):
        host = PackagedHost()
        packages = [*ubuntu_archive(), *nvidia_repository(), *site_packages()]
        offered = [it for it in packages if not re.search(without, f"{it.name}={it.version}")]
        host.apt = Apt(host, offered, host.show_packages)
        host.programs.update(host.apt.programs)
        return host.set_up(commands)

    return make


def at_branch(commands, branch):
    return [[spec.replace("580", branch) for spec in specs] for specs in commands]


def converge(host, settings):
    outcome = converge_driver(host, settings)
    assert outcome.state == "converged", outcome.failure or outcome.pending
    promises.second_pass_is_quiet(UNIT, host, settings)
    assert not StateFiles(host).history(UNIT.name).follow_ups
    return outcome


def refusal(host, settings):
    before = dict(host.packages)
    message = converge_driver(host, settings).failure.message
    assert host.packages == before
    return message


def pins(host):
    return [name for name in host.packages if "pinning" in name]


@pytest.mark.slow
def test_ubuntus_full_driver_moves_whole_and_back(site):
    host = site(UBUNTU_FULL, NVIDIAS)
    before = host.driver_packages()
    converge(host, {"branch": "580", "hold": True, "repository": "vendor"})
    assert host.driver_packages() == before

    converge(host, {"branch": "595", "hold": True})
    assert host.driver_packages() == site(at_branch(UBUNTU_FULL, "595")).driver_packages()
    assert "libnvidia-encode-595" in host.locked()
    assert not [name for name in host.locked() if "580" in name]

    for version in (R580_UPDATE, R580):  # as a rollback asks for it
        converge(host, {"version": version, "open": True})
        assert host.driver_packages() == {name: it.replace(R580_UPDATE, version) for name, it in before.items()}
        assert host.running == f"{version} open"


@pytest.mark.slow
def test_dgx_os_keeps_nvidias_packages_and_moves_its_pin(site):
    host = site(DGX_OS_7)
    before = dict(host.packages)
    converge(host, {"branch": "580", "hold": True, "repository": "vendor"})
    assert host.packages == before

    outcome = promises.check_is_truthful(UNIT, lambda: host, {"branch": "595", "hold": True})
    assert outcome.state == "converged", outcome.failure
    assert host.packages == site(DGX_595).packages
    assert "nvidia-fabricmanager" in host.active

    converge(host, {"version": R580, "open": True})
    assert host.packages == site(((f"nvidia-driver-pinning-{R580}",), DGX_OS_7[1])).packages


@pytest.mark.slow
@pytest.mark.parametrize(
    "commands",
    [
        ((*HEADLESS[0], "libnvidia-encode-580-server", "libnvidia-nscq-580"),),
        (("nvidia-driver-580-server-open", "nvidia-fabricmanager-580"),),
        SIGNED,
    ],
    ids=["headless-video", "server", "signed"],
)
def test_the_series_and_kind_of_module_stay(site, commands):
    host = site(commands, NVIDIAS)
    converge(host, {"branch": "595"})
    assert host.driver_packages() == site(at_branch(commands, "595")).driver_packages()


@pytest.mark.slow
def test_nvidias_builds_of_the_same_names_do_not_replace_ubuntus(site):
    host = site(at_branch(UBUNTU_FULL, "595"))
    converge(host, {"branch": "580"})
    assert host.driver_packages() == site(UBUNTU_FULL, NVIDIAS).driver_packages()


def test_a_library_that_a_program_brought_does_not_decide_the_series(site):
    host = site((("libnvidia-compute-570",),), NVIDIAS)
    converge(host, {"branch": "580"})
    assert host.driver_packages() == site(HEADLESS).driver_packages()


def test_a_job_on_dgx_os_postpones_the_pin_too(site):
    host = site(DGX_OS_7)
    StateFiles(host).apply("fabric-manager", {})
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    before = dict(host.packages)
    assert reasons(converge_driver(host, {"branch": "595"})) == ["Busy"]
    assert host.packages == before


@pytest.mark.slow
def test_packages_that_nvidia_split_or_merged_are_no_loss(site):
    host = site(DGX_OS_7)
    before = dict(host.packages)
    converge(host, {"branch": "570"})
    assert {"nvidia-utils-570", "nvlink5-570", "nvidia-imex-570"} <= host.packages.keys()
    converge(host, {"branch": "580"})
    assert host.packages == before


@pytest.mark.slow
def test_the_flavour_stays_until_open_changes_it(site):
    host = site((("nvidia-driver-580",),), NVIDIAS)
    assert not converge(host, {"branch": "595"}).warnings
    assert host.driver_packages() == site((("nvidia-driver-595",),)).driver_packages()
    assert not converge(host, {"branch": "595", "open": True}).warnings
    assert host.driver_packages() == site((("nvidia-driver-595-open",),)).driver_packages()


@pytest.mark.slow
def test_the_wait_for_a_reboot_says_that_new_programs_fail(site):
    host = site(HEADLESS)
    host.open_nodes(4242, "python3", "/dev/nvidia0")
    for check in (True, False):
        [wait] = converge_driver(host, {"branch": "595"}, check=check).pending
        assert wait.message.endswith("Until the reboot, nvidia-smi and new GPU programs fail.")


@pytest.mark.slow
def test_a_flavour_change_takes_the_other_metapackage(site):
    host = site((("nvidia-open",),))
    converge(host, {"branch": "595", "open": False})
    assert host.packages == site((("nvidia-driver-pinning-595",), ("cuda-drivers",))).packages


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("commands", "missing", "lost"),
    [
        (UBUNTU_FULL, "^$", "libnvidia-ifr1-580"),
        (HEADLESS, "libnvidia-encode-595", "libnvidia-encode-580-server"),
    ],
    ids=["discontinued", "not-mirrored"],
)
def test_a_component_without_a_successor_is_refused_and_the_advice_works(site, commands, missing, lost):
    host = site((*commands, (lost,)), f"{NVIDIAS}|{missing}")
    with pytest.raises(StepFailed, match=lost):
        require_target({"branch": "595"}, host, StateFiles(host))
    advice = refusal(host, {"branch": "595"}).partition("run: ")[2]
    assert advice == f"apt-get remove {lost}"
    host.shell(advice.replace(" remove", " -y remove"))
    converge(host, {"branch": "595"})


@pytest.mark.slow
def test_future_kernels_do_not_lose_their_signed_module(site):
    host = site(SIGNED, f"{NVIDIAS}|595-open-generic")
    assert "linux-modules-nvidia-580-open-generic. Update the kernel" in refusal(host, {"branch": "595"})


@pytest.mark.slow
def test_the_pin_stays_while_the_driver_cannot_change(site):
    host = site(DGX_OS_7)
    assert reasons(converge_driver(host, {"branch": "595"}, max_disruption="service")) == ["HeldBack"]
    for name in ("xserver-xorg-video-nvidia-580", "nvidia-driver-pinning-580"):
        host.shell(f"apt-mark hold {name}")
        assert f"apt-mark unhold {name}" in refusal(host, {"branch": "595"})
        host.shell(f"apt-mark unhold {name}")
    host.shell("apt-get -y install site-transcoder")
    assert "would remove site-transcoder" in refusal(host, {"branch": "595"})
    assert pins(host) == ["nvidia-driver-pinning-580"]


@pytest.mark.slow
def test_leaving_nvidias_packages_needs_a_version(site):
    host = site((DGX_OS_7[0], ("nvidia-open-580",)), "1ubuntu1$|pinning-595")
    assert f"set version to {R595}" in refusal(host, {"branch": "595"})
    assert "It changes to Ubuntu's server packages" in converge(host, {"version": R595}).warnings[0]
    assert {"libnvidia-encode-595-server", "xserver-xorg-video-nvidia-595-server"} <= host.packages.keys()
    assert pins(host) == []


@pytest.mark.slow
def test_a_server_that_changes_to_nvidias_packages_stays_headless(site):
    host = site(HEADLESS, f"={R580}.*24.04")
    converge(host, {"version": R580})
    assert "xserver-xorg-core" not in host.packages
    assert [name for name in host.packages if "firmware" in name] == ["nvidia-firmware-580"]


@pytest.mark.slow
def test_a_driver_that_only_nvidia_has_keeps_the_components(site):
    host = site(UBUNTU_FULL, "-0ubuntu1$|=595.*24.04")
    assert "It changes to NVIDIA's packages" in converge(host, {"branch": "595"}).warnings[0]
    assert {"nvidia-driver-open", "libnvidia-gl:i386"} <= host.packages.keys()


@pytest.mark.slow
@pytest.mark.parametrize("without", ["24.04", "24.04|pinning"], ids=["pinned", "mirror-without-pins"])
def test_an_exact_version_from_nvidia_includes_its_tools(site, without):
    host = site((), without)
    converge(host, {"version": R580})
    assert {it.partition("-")[0] for name, it in host.packages.items() if "nvidia" in name} == {R580}
    assert {"nvidia-modprobe", "nvidia-persistenced"} <= host.packages.keys()


@pytest.mark.slow
def test_components_come_with_a_new_driver_and_are_added_under_a_job(site):
    host = site(())
    converge(host, {"version": R580, "components": ["video"]})
    assert "libnvidia-encode-580-server" in host.packages
    assert "libnvidia-gl-580-server" not in host.packages

    host.open_nodes(4242, "python3", "/dev/nvidia0")
    settings = {"branch": "580", "hold": True, "components": ["display"]}
    assert converge_driver(host, settings, check=True).changed
    assert {step.disruption for step in converge(host, settings).steps} == {"none"}
    for name in ("libnvidia-encode", "libnvidia-gl", "xserver-xorg-video-nvidia"):
        assert host.packages[f"{name}-580-server"].startswith(R580)
    assert "libnvidia-gl-580-server" in host.locked()


@pytest.mark.slow
def test_a_component_that_the_archive_has_dropped_comes_with_the_next_version(site):
    host = site((), f"code.*={R580}")
    converge(host, {"version": R580})
    assert "Instead of branch, set version" in refusal(host, {"branch": "580", "components": ["video"]})
    assert "Unknown component 'nvenc'" in refusal(host, {"branch": "580", "components": ["nvenc"]})
    converge(host, {"version": R580_UPDATE, "components": ["video"]})


def test_a_rollback_is_promised_only_if_the_components_are_still_offered(site):
    host, driver = site(UBUNTU_FULL, NVIDIAS), {"version": R580_UPDATE, "flavour": "open"}
    require_source(driver, host, StateFiles(host))
    del host.apt.index["libnvidia-gl-580:i386"]
    with pytest.raises(StepFailed, match="libnvidia-gl-580:i386"):
        require_source(driver, host, StateFiles(host))


@pytest.mark.slow
@pytest.mark.parametrize("branch", ["595", "580"], ids=["resumed", "abandoned"])
@pytest.mark.parametrize("commands", [UBUNTU_FULL, SIGNED], ids=["full", "signed"])
def test_packages_that_a_killed_transaction_removed_come_back(site, commands, branch):
    host = site(commands, NVIDIAS)
    host.apt.dies = True
    with pytest.raises(Killed):
        converge_driver(host, {"branch": "595"})
    assert "libnvidia-gl-580" not in host.packages
    converge(host, {"branch": branch})
    assert host.driver_packages() == site(at_branch(commands, branch), NVIDIAS).driver_packages()


@pytest.mark.slow
def test_a_failed_download_leaves_the_pin(site):
    host = site(DGX_OS_7)
    apt_get = host.programs["apt-get"]

    def without_downloads(host, argv):
        if "-s" not in argv and "nvidia-dkms" in " ".join(argv):
            return Answer(100, "", "E: Unable to fetch some archives\n")
        return apt_get(host, argv)

    host.programs["apt-get"] = without_downloads
    assert "Unable to fetch" in refusal(host, {"branch": "595"})


@pytest.mark.slow
def test_an_abandoned_change_takes_its_pin_back(site):
    host = site(DGX_OS_7)
    before, apt_get = dict(host.packages), host.programs["apt-get"]

    def locked_by_another(host, argv):
        if not {"-s", "--download-only"} & {*argv} and "nvidia-dkms" in " ".join(argv):
            return Answer(100, "", "E: Could not get lock /var/lib/dpkg/lock-frontend\n")
        return apt_get(host, argv)

    host.programs["apt-get"] = locked_by_another
    assert converge_driver(host, {"branch": "595"}).failure
    converge(host, {"branch": "580"})
    assert host.packages == before


@pytest.mark.matrix
@pytest.mark.slow
def test_a_kill_at_any_step_loses_nothing_on_dgx_os(site):
    def shown(host):
        return host.packages, host.locked(), host.running, host.active

    promises.a_kill_loses_nothing(UNIT, lambda: site(DGX_OS_7), {"version": R595}, shown)


def test_a_newer_nvidia_modprobe_stays_where_no_pin_would_keep_an_older_one(site):
    host = site((("nvidia-driver-570-open",),), "pinning")
    before = dict(host.packages)
    assert before["nvidia-modprobe"].startswith(R595)
    converge(host, {"branch": "570", "hold": True})
    update = forecast_driver(host, StateFiles(host), Scope(), refreshes=True)
    assert update.is_possible
    assert not update.transaction.incoming
    assert host.packages == before
