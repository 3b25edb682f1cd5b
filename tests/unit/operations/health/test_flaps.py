# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""RDMA links that go down, in health checks and the metrics."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.health.assessment import assess
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.families import exposition
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.history import History
from tests.unit.entry.helper import helped
from tests.unit.fakes.hold_host import hold_host
from tests.unit.fakes.rdma_host import BUS, DEVICES, add_port
from tests.unit.fakes.sick_host import KMSG, check, configure, reboot, verdicts

NIC, ADAPTER = "0000:e1:00.0", "00000000:E1:00.0"


@pytest.fixture
def host(monkeypatch):
    machine = helped.stand_in(monkeypatch, hold_host())
    machine.put(KMSG, "")
    add_port(machine, "mlx5_0", NIC, downs=1)
    assert check()["findings"] == []
    return machine


def flaps(*clear):
    return [(it["pci"], it["count"]) for it in check(*clear)["findings"]]


def test_a_rise_is_a_finding_that_cordons_nothing_and_fails_no_rollout(host):
    configure(host, "[health]\ncordon = true\n")
    add_port(host, "mlx5_0", NIC, downs=3)
    result = check()
    assert verdicts(result) == {"rdma-flap": "ignore"}
    assert result["healthy"] is True
    assert result["cordon_reasons"] == []
    assert f"RDMA device {ADAPTER} (rdma-flap, 2 times)" in result["report"][1]
    assert "check its cable" in result["report"][1]
    assert assess(host).fatal == ()  # what a rollout, a hold and the device plugin heed


def test_the_count_follows_the_address_and_ends_with_a_clear_or_a_reboot(host):
    add_port(host, "mlx5_0", NIC, downs=2)
    assert flaps() == flaps() == [(ADAPTER, 1)]
    host.files = {path: file for path, file in host.files.items() if "mlx5_0" not in path}
    add_port(host, "ibp225s0", NIC, downs=3)
    assert flaps() == [(ADAPTER, 2)]
    assert flaps(NIC) == flaps() == []
    add_port(host, "ibp225s0", NIC, downs=0)  # someone has reset the counter
    assert flaps() == []
    add_port(host, "ibp225s0", NIC, downs=1)
    assert flaps() == [(ADAPTER, 1)]
    reboot(host)
    add_port(host, "ibp225s0", NIC, downs=5)
    assert flaps() == []


def test_a_port_that_manages_nvlink_switches_has_no_flaps(host):
    host.put(f"{BUS}/{NIC}/vpd", "SMDL=SW_MNG")
    add_port(host, "mlx5_0", NIC, downs=2)
    assert flaps() == []


def test_root_can_make_a_flap_count(host):
    host.unreadable.add(f"{DEVICES}/mlx5_0/ports/1/state")
    assert check()["unreadable"] == []
    configure(host, '[health.verdicts]\nrdma-flap = "reboot"\n')
    assert len(check()["unreadable"]) == 1
    host.unreadable.clear()
    add_port(host, "mlx5_0", NIC, downs=2)
    assert check()["verdict"] == "reboot"
    configure(host, '[health.verdicts]\nrdma-flap = "reset"\n')
    assert "use reboot" in check()["msg"]


def test_the_metrics_have_each_port_and_the_counter_that_its_link_has(host):
    def series():
        return [line for line in exposition(History(), host).splitlines() if line.startswith("bcd_rdma")]

    labels = f'{{adapter="{ADAPTER}",port="1"}}'
    assert series() == [f"bcd_rdma_port_active{labels} 1", f"bcd_rdma_link_downs_total{labels} 1"]
    host.unreadable.add(f"{DEVICES}/mlx5_0/ports/1/counters/link_downed")
    assert series() == [f"bcd_rdma_port_active{labels} 1"]
    host.put(f"{DEVICES}/mlx5_0/ports/1/link_layer", "Ethernet\n")
    host.put(f"{DEVICES}/mlx5_0/device/net/eth2/dev_port", "0\n")
    host.put(f"{DEVICES}/mlx5_0/device/net/eth2/carrier_down_count", "7\n")
    assert series()[1] == f"bcd_rdma_link_downs_total{labels} 7"
