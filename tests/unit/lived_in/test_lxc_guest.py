# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An LXC guest whose GPU works with the hypervisor's module."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.system_update import publish_updates
from tests.unit.lived_in.workstation import Workstation

UNITS = {"nvidia-driver": {"branch": "auto", "repository": "vendor", "hold": True}, "fabric-manager": {}}


class LxcGuest(Workstation):
    def boot(self, *arguments, **options):
        super().boot(*arguments, **options)
        self.put("/run/systemd/container", "lxc\n")


@pytest.fixture
def host():
    guest = LxcGuest()
    guest.boot()
    return guest


def driver_packages(host):
    return {name: package.version for name, package in host.apt.installed.items() if "nvidia" in name}


@pytest.mark.slow
def test_maintenance_leaves_the_libraries_at_the_hypervisors_version(host, admin, site):
    before = driver_packages(host)
    result = admin.converge(UNITS)
    assert result["section"]["state"] == "CONVERGED", printed(result)
    publish_updates(host)

    patch = site.run("patch")
    assert_done(patch)
    assert "The driver is not updated. This is an LXC guest" in patch.printed

    rollout = site.run("rollout", section={"nvidia-driver": {"branch": "595"}})
    assert rollout.has_failed
    assert "whose kernel module is the hypervisor's" in rollout.printed
    assert "Pause" not in rollout.printed

    assert driver_packages(host) == before
    assert [finding for finding in doctor_result()["findings"] if finding["level"] == "failure"] == []
    admin.inspect()
