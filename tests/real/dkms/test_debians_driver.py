# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install Debian's driver, fail a build, recover and change the flavour. The tests depend on each other, in order."""

from __future__ import annotations

import re
import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.probe import probe_packages
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as KERNEL_MODULES
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.pinning import plan_pin
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT as DRIVER
from tests.real.dkms.debian import DKMS_NAMES, MISSING_HEADER, Debian
from tests.real.dkms.host import DebianHost, RealCommands
from tests.unit.fakes import promises
from tests.unit.fakes.driver_machine import red_hat

PIN = "nvidia-driver-pinning-550"


@pytest.fixture(scope="module")
def debian(tmp_path_factory):
    folder = tmp_path_factory.mktemp("dkms")
    yield Debian(folder)
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def host(debian):
    return DebianHost(debian)


def settings(host, flavour):
    return {"version": host.debian.driver, "open": flavour == "open"}


def held(debian):
    return set(debian.check("apt-mark showhold").split())


def assert_converged(host, outcome, flavour):
    """Assert that this flavour alone is built, and that it is selected, loaded and held."""
    assert outcome.state == "converged", outcome.failure or outcome.pending
    debian, name = host.debian, DKMS_NAMES[flavour]
    assert host.running == f"{debian.driver} {flavour}"
    assert f"/{name}-uvm.ko" in host.inserted["nvidia_uvm"]
    assert debian.check("dkms status") == f"{name}/{debian.driver}, {debian.kernel}, x86_64: installed\n"
    assert debian.check("dpkg --audit") == ""
    assert {"libcuda1", "nvidia-open-kernel-dkms" if flavour == "open" else "nvidia-kernel-dkms"} <= held(debian)
    promises.second_pass_is_quiet(DRIVER, host, settings(host, flavour))


def assert_names_the_cause(outcome, debian, flavour):
    log = f"/var/lib/dkms/{DKMS_NAMES[flavour]}/{debian.driver}/build/make.log"
    assert f"{log}: <command-line>: fatal error: {MISSING_HEADER}: No such file" in outcome.failure.message


def test_the_open_flavour_is_installed(host):
    assert_converged(host, promises.check_is_truthful(DRIVER, lambda: host, settings(host, "open")), "open")


def test_module_options_reach_the_renamed_file(host):
    wanted = {"load": ["nvidia_peermem", "nvidia-current-open"], "options": {"nvidia_peermem": "peerdirect_support=1"}}
    assert promises.converge_unit(KERNEL_MODULES, host, wanted).state == "converged"
    assert re.search(r"/nvidia-current-open-peermem\.ko\S* peerdirect_support=1$", host.inserted["nvidia_peermem"])
    assert promises.converge_unit(KERNEL_MODULES, host, None).state == "converged"


@pytest.mark.matrix
def test_a_failed_download_changes_nothing_and_leaves_the_locks_in_place(host, debian):
    before = held(debian)
    debian.check("mv /srv/debs /srv/away")
    outcome = promises.converge_unit(DRIVER, host, settings(host, "proprietary"))
    debian.check("mv /srv/away /srv/debs")
    assert "Failed to fetch" in outcome.failure.message
    assert any(line.startswith("Unlock") for line in promises.lines(outcome))
    assert held(debian) == before
    assert not promises.converge_unit(DRIVER, host, settings(host, "open")).changed


@pytest.mark.matrix
def test_a_failed_build_is_reported_with_its_cause(host, debian):
    debian.set_build("proprietary", fails=True)
    outcome = promises.converge_unit(DRIVER, host, settings(host, "proprietary"))
    assert_names_the_cause(outcome, debian, "proprietary")
    assert "error processing package nvidia-kernel-dkms" in outcome.failure.message
    assert outcome.changed
    assert any("nvidia-open-kernel-dkms" in note and "no longer locked" in note for note in outcome.notes)
    assert host.running == f"{debian.driver} open"

    again = promises.converge_unit(DRIVER, host, settings(host, "proprietary"))
    assert_names_the_cause(again, debian, "proprietary")
    assert not again.changed


@pytest.mark.matrix
def test_a_branch_is_pinned_in_spite_of_the_failed_build(host, debian):
    """With NVIDIA's repository, a transaction for the pin comes before the one that replaces the driver."""

    def plan(_settings, observed, history):
        builder = PlanBuilder()
        plan_pin(builder, observed, history, PIN)
        return builder.plan()

    def probe(host, _settings, _history):
        return probe_packages(host, ("nvidia-*",), "pin")

    debian.offer_empty_package(PIN)
    outcome = promises.converge_unit(Unit("pin", (), dict, probe, plan, lambda *_: Plan()), host, {})
    assert outcome.state == "converged", outcome.failure
    assert debian.check(f"dpkg-query -W -f '${{db:Status-Status}}' {PIN}") == "installed"


@pytest.mark.matrix
def test_on_rpm_systems_the_build_is_repeated_to_get_its_cause(debian):
    """There the package's script ignores a failed build, so the transaction succeeds. Only DKMS is real here."""
    host = RealCommands("rocky9", red_hat(debian.driver), debian, ("dkms",), ("/var/lib/dkms/",))
    host.breaks_dkms, branch = True, debian.driver.partition(".")[0]
    host.streams[f"{branch}-dkms"] = ""
    outcome = promises.converge_unit(DRIVER, host, {"branch": branch, "open": False})
    assert_names_the_cause(outcome, debian, "proprietary")
    assert outcome.changed


@pytest.mark.matrix
def test_the_former_driver_returns_even_after_dpkg_was_killed_in_the_build(host, debian):
    debian.kill_dpkg_in_build("proprietary")
    assert debian.check("ls /var/lib/dpkg/updates")
    debian.set_build("proprietary", fails=True)
    outcome = promises.converge_unit(DRIVER, host, settings(host, "open"))
    assert_converged(host, outcome, "open")
    assert not any(line.startswith("Unload") for line in promises.lines(outcome))


@pytest.mark.matrix
def test_another_driver_is_installed_after_the_build_failed_in_a_kernels_script(host, debian):
    debian.set_build("open", fails=True)
    debian.set_build("proprietary", fails=False)
    debian.check(f"dkms unbuild {DKMS_NAMES['open']}/{debian.driver} -k {debian.kernel}")
    assert debian.run("sh", "-c", f"dpkg --install /srv/debs/linux-headers-{debian.kernel}_*").returncode
    assert_converged(host, promises.converge_unit(DRIVER, host, settings(host, "proprietary")), "proprietary")
    assert "/nvidia-current-peermem.ko" in host.inserted["nvidia_peermem"]


@pytest.mark.matrix
def test_with_both_flavours_installed_the_alternative_decides(host, debian):
    debian.set_build("open", fails=False)
    debian.check("apt-get --yes --no-install-recommends install nvidia-open-kernel-dkms")
    debian.check("update-alternatives --set nvidia /usr/lib/nvidia/current-open")
    planned = promises.lines(promises.converge_unit(DRIVER, host, settings(host, "open"), check=True))
    assert "Unload kernel module nvidia" in planned
    assert not any(line.startswith("Install") for line in planned)

    debian.check("update-alternatives --auto nvidia")
    assert_converged(host, promises.check_is_truthful(DRIVER, lambda: host, settings(host, "open")), "open")
