# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Adopting a host whose own boot service makes its MIG devices."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.sections import SITE_UNIT, add_site_service, on
from tests.unit.lived_in.slurm_node import MIG_MANAGER

pytestmark = [pytest.mark.slow, on("slurm")]
BCD_LINK = "/etc/systemd/system/multi-user.target.wants/bcd-mig.service"


@pytest.fixture(params=["mig-manager", "own service"])
def follow_note(request, host):
    """Give GPU 1 two instances and a boot service. Return a function that does what the notes say about it."""
    host.drain()
    host.put("/etc/slurm/gres.conf", "AutoDetect=nvml\n")
    host.machine.set_mode(host.machine.cards[1], True)
    host.machine.smi(("mig", "-i", "1", "-cgi", "3g.40gb,2g.20gb", "-C"))
    if request.param == "own service":
        host.play(("systemctl", "disable", MIG_MANAGER))
        add_site_service(host, "/usr/bin/nvidia-smi mig -i 1 -cgi 3g.40gb,2g.20gb -C")

    def follow(notes):
        if request.param == "own service":
            assert f"{SITE_UNIT} applies its own MIG layout" in notes
            host.put(SITE_UNIT, host.text(SITE_UNIT).replace("/usr/bin/nvidia-smi mig", "/bin/true"))
        else:
            assert f"systemctl disable {MIG_MANAGER}" in notes
            host.play(("systemctl", "disable", MIG_MANAGER))

    return follow


def adopt(admin):
    gathered = admin.module("_gather")
    return {"mig-layout": gathered["units"]["mig-layout"]}, str(gathered["notes"])


def test_following_the_notes_keeps_the_devices_after_a_boot(host, admin, follow_note):
    units, notes = adopt(admin)
    follow_note(notes)
    assert admin.converge(units)["state"] == "converged"
    host.boot()
    assert len(host.machine.instances(1)) == 2


def test_the_boot_stays_the_sites_until_its_service_is_gone(host, admin, follow_note):
    units, _notes = adopt(admin)
    result = admin.converge(units)
    assert result["state"] == "converged"
    assert not host.exists(BCD_LINK)
    assert not admin.converge(units)["changed"]

    follow_note(printed(result))
    admin.converge(units)
    host.boot()
    assert len(host.machine.instances(1)) == 2


def test_a_gpu_that_the_applied_settings_lack_is_added(host, admin, follow_note):
    admin.converge({"mig-layout": {"gpus": [{"select": {"index": 0}, "layout": "off"}]}})
    units, notes = adopt(admin)
    follow_note(notes)
    admin.converge(units)
    host.boot()
    assert len(host.machine.instances(1)) == 2
