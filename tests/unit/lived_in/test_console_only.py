# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A cluster's inventory on a host whose only usable card is a GT 710, which branch 550 does not support."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify.checks import read_bus
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import failure_message
from tests.unit.fakes import boot_machines, sick_host
from tests.unit.fakes.whole_host import WholeHost
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.playbooks import Site
from tests.unit.units.nvidia_driver.test_console_cards import A100, GT710, SECOND, plug

UNITS = {
    "kernel-modules": {"load": ["nvidia_peermem"]},
    "nvidia-driver": {"branch": "550", "hold": True},
    "fabric-manager": {},
    "gpu-settings": {"ecc": True},
    "mig-layout": {"layout": "all-1g.10gb"},
    "gpu-sharing": {"mode": "mps", "replicas": 2},
    "container-toolkit": {},
}


@pytest.fixture(params=["alone", "beside a guest's GPU"])
def site(request, tmp_path, monkeypatch):
    host = WholeHost(switched=False, gpus=0)
    host.settle = lambda: None
    host.put("/proc/sys/kernel/osrelease", f"{boot_machines.SECOND}\n")  # the default of its boot menu
    plug(host, SECOND, GT710)
    if request.param != "alone":
        plug(host, "0000:01:00.0", A100)
        host.links["/sys/bus/pci/devices/0000:01:00.0/driver"] = "../../../bus/pci/drivers/vfio-pci"
    return Site(host, Administrator(host, monkeypatch), tmp_path)


@pytest.mark.parametrize("options", [{}, {"only": ["kernel-modules", "container-toolkit"]}], ids=["section", "only"])
def test_every_gpu_unit_skips_it(site, options):
    for check in (True, False, False):
        result = site.admin.converge(UNITS, check, **options)
        assert result["section"]["state"] == "CONVERGED", result.get("msg")
        assert not result["changed"]
        assert [unit["unit"] for unit in result["units"] if "Skipped" not in str(unit["notes"])] == []


def test_the_checks_and_playbooks_pass(site):
    site.admin.converge(UNITS)

    findings = doctor_result()["findings"]
    assert [it for it in findings if it["level"] == "failure" or "no driver yet" in it["message"]] == []
    health = sick_host.check()
    assert failure_message(health, "reset") == ""
    assert "no driver yet" not in str(health)
    assert not read_bus(site.host).available
    for playbook in ("patch", "rollout"):
        run = site.run(playbook, section=UNITS)
        assert not run.has_failed, run.summary
