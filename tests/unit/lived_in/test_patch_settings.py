# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook patch follows settings that the site has made after the fact."""

from __future__ import annotations

import time

import pytest

from tests.gpu.fake import RELEASE
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.steering import ONLY_DRIVER
from tests.unit.lived_in.system_update import (
    DRIVER_UPDATES,
    NEW_KERNEL,
    publish_updates,
    system_update,
    use_prebuilt_modules,
)
from tests.unit.lived_in.test_rollback_advice import fail_patch, follow
from tests.unit.lived_in.workstation import Workstation


@pytest.fixture
def host():
    host = Workstation()
    host.apt.offer([Deb("openssl", "1")])
    host.apt.set_up([["openssl"]])
    host.apt.offer([Deb("openssl", "2")])
    return host


@pytest.mark.slow
def test_a_version_stays_although_no_run_has_applied_it(host, admin, site):
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    publish_updates(host)
    units = {"nvidia-driver": {"version": "580.105.08"}}
    before = snapshot(host)

    refused = site.run("patch", bcd_converge_units=units)

    assert snapshot(host) == before
    assert "run ansible-playbook bettercompute.bcd.rollout" in refused.summary
    assert not site.run("rollout", section=units).has_failed
    assert_done(site.run("patch", bcd_converge_units=units))
    assert host.machine.loaded == "580.105.08"


@pytest.mark.safeguard
@pytest.mark.parametrize("pattern", ["openssl", "open*"])
def test_an_excluded_package_stays_while_the_rest_is_updated(host, site, pattern):
    publish_updates(host, driver=False)

    assert_done(site.run("patch", bcd_patch_exclude=[pattern]))

    assert host.apt.versions()["openssl"] == "1"
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
def test_an_excluded_kernel_stays_back_whole(host, site):
    publish_updates(host, driver=False)
    before = host.apt.versions()

    assert_done(site.run("patch", bcd_patch_exclude=[f"linux-image-{NEW_KERNEL}"]))

    assert host.apt.versions() == {**before, "openssl": "2"}
    assert host.kernels.running == RELEASE


@pytest.mark.slow
@pytest.mark.parametrize("also", ["patch_tasks", "update_system", "if_needed"])
def test_an_excluded_kernel_is_not_blamed_on_its_prebuilt_module(host, admin, site, also):
    use_prebuilt_modules(host)
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    publish_updates(host)
    given = {also: site.task_file("patch.yml", lambda: None) if also == "patch_tasks" else True}

    run = site.run("patch", request="2027-01", bcd_patch_exclude=["linux-image-*"], **ONLY_DRIVER | given)

    assert "Kept back by bcd_patch_exclude" in run.summary
    assert "prebuilt module" not in run.summary
    assert host.kernels.running == RELEASE


@pytest.mark.slow
def test_an_excluded_driver_is_not_blamed_on_its_lock(host, admin, site):
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    publish_updates(host)

    run = site.run("patch", request="2027-01", **ONLY_DRIVER, bcd_patch_exclude=["nvidia-utils*"])

    assert "Kept back by bcd_patch_exclude" in run.summary
    assert "a unit's lock" not in run.summary


@pytest.mark.slow
def test_a_kernel_that_is_locked_with_the_driver_follows_with_the_advised_option(host, admin, site):
    use_prebuilt_modules(host)
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    publish_updates(host)

    [message] = site.run("patch", bcd_patch_update_driver=False).stats["not_patched"].values()

    assert "Set bcd_patch_update_driver: true." in message
    assert_done(site.run("patch", bcd_patch_update_driver=True))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
@pytest.mark.parametrize("pattern", [f"linux-image-{NEW_KERNEL}*", "^invalid.*$"])
def test_a_reboot_ignores_the_exclusion(host, site, pattern):
    system_update(host, driver=False)
    assert_done(site.run("reboot", request="2027-01", bcd_patch_exclude=[pattern]))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
@pytest.mark.parametrize("given", [{}, {"request": "2027-01", **ONLY_DRIVER}], ids=str)
def test_the_driver_stays_back_if_it_needs_an_excluded_package(host, admin, site, given):
    """The package is no part of the driver, so only the driver's transaction shows that it would move."""
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    before = host.apt.versions()
    packages = host.driver_packages(DRIVER_UPDATES[580])
    [tools] = [package for package in packages if package.name == "nvidia-utils-580"]
    packages.remove(tools)
    host.apt.offer([*packages, tools._replace(depends=f"{tools.depends}, openssl (>= 2)")])

    assert not site.run("patch", bcd_patch_exclude=["openssl"], **given).has_failed

    assert host.apt.versions() == before
    assert not site.run("patch", **{**given, "request": "2027-02"}).has_failed
    assert host.machine.loaded == DRIVER_UPDATES[580]


def test_an_excluded_kernel_does_not_boot_although_it_is_installed(host, site):
    system_update(host, driver=False)
    host.apt.offer([Deb("openssl", "3")])
    exclusion = {"bcd_patch_exclude": [f"linux-image-{NEW_KERNEL}*"]}

    [message] = site.run("patch", **exclusion).stats["failed"].values()
    follow(host, message)
    run = site.run("patch", **exclusion)

    assert_done(run)
    assert run.stats["not_patched"] == {}
    assert host.kernels.running == RELEASE
    assert host.apt.versions()["openssl"] == "3"


@pytest.mark.slow
def test_a_late_verification_does_not_count_for_an_urgent_fix(host, site):
    site.clock.now = host.unix
    site.epoch = 0
    fail_patch(site)
    site.clock.sleep(5 * 86400)
    host.apt.offer([Deb("openssl", "3")])
    since = time.strftime("%Y-%m-%dT%H:%MZ", time.gmtime(site.clock.now))

    verified = site.run("patch", bcd_patch_since=since)

    assert verified.summary.endswith("run ansible-playbook bettercompute.bcd.patch")
    assert_done(site.run("patch", bcd_patch_since=since))
    assert host.apt.versions()["openssl"] == "3"
