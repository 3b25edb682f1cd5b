# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor finds what release 1.2.0 could leave on a host, and its advice ends that."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.unit.lived_in import toolkit
from tests.unit.lived_in.system_update import system_update, use_prebuilt_modules

pytestmark = pytest.mark.parametrize("host", ["docker"], indirect=True)


def warnings(check):
    found = [it for it in doctor_result()["findings"] if it["check"] == check and it["level"] != "ok"]
    return " ".join(finding["message"] for finding in found)


def driver(host, **settings):
    return {"nvidia-driver": {"branch": str(host.machine.branch), **settings}}


@pytest.mark.slow
def test_a_held_prebuilt_driver_with_a_free_kernel(host, admin):
    use_prebuilt_modules(host)
    admin.converge(driver(host, hold=True))
    host.play(("apt-mark", "unhold", *(name for name in host.apt.held if name.endswith("-generic"))))
    assert "would boot without a driver" in warnings("driver-locks")

    admin.converge(driver(host, hold=True))
    assert not warnings("driver-locks")
    system_update(host)
    host.boot()
    assert host.faults() == []


def test_a_site_may_manage_the_kernel_itself(host, admin):
    use_prebuilt_modules(host)
    admin.converge(driver(host, hold=True, holdKernel=False))
    assert not warnings("driver-locks")


@pytest.mark.parametrize("hold", [False, True])
def test_the_locks_of_a_rollback(host, admin, hold):
    """That release rolled back to an exact version, and the retry's section kept its locks."""
    admin.converge({"nvidia-driver": {"version": host.machine.library}})
    assert not warnings("driver-locks")
    admin.converge(driver(host))
    assert "with hold: false, or with hold: true" in warnings("driver-locks")

    admin.converge(driver(host, hold=hold))
    assert not warnings("driver-locks")
    assert bool(host.apt.held) is hold


def test_a_sites_cdi_service_before_the_next_boot(host, admin):
    units = {"container-toolkit": {"cdiOnly": False}}
    admin.converge(units)
    for paths in (host.files, host.links):
        for path in [path for path in paths if "bcd-cdi-watch" in path]:
            del paths[path]
    assert not warnings("vendor-cdi")
    toolkit.add_spec_writer(host)
    host.put("/etc/systemd/system/site-cdi.service", host.services.text("site-cdi.service"))
    del host.files["/etc/cdi/nvidia.yaml"]
    assert "site-cdi.service writes a second CDI specification" in warnings("vendor-cdi")

    admin.converge(units)
    assert not warnings("vendor-cdi")
