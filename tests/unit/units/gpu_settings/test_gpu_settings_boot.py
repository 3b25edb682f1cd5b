# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Power limits last while a GPU is idle, and return at boot without a pass."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.unit import UNIT
from tests.gpu import persistenced
from tests.gpu.fake import gpu_host
from tests.gpu.model import Fault, Machine
from tests.sim.units import sections
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet

SERVICE = "/etc/systemd/system/bcd-power-limits.service"
LIMITS = {"powerLimitWatts": 500, "gpus": [{"select": {"index": 2}, "powerLimitWatts": 300}]}


def booted(daemon=None):
    """Return a host with three H100s and no persistence mode. `daemon` is the unit file of nvidia-persistenced."""
    host = gpu_host(Machine.from_products(["H100-80GB"] * 3))
    if daemon:
        host.services.add("nvidia-persistenced.service", daemon, active=True)
    host.boot()
    host.sync()
    return host


def watts(host):
    return [card.power for card in host.machine.cards]


def files(host):
    return sorted(path for path in (*host.files, *host.links) if "bcd-power-limits" in path)


@pytest.mark.parametrize("daemon", [None, persistenced.UBUNTU, persistenced.DEBIAN], ids=["none", "ubuntu", "debian"])
def test_the_limits_last_without_the_driver_unit(daemon):
    assert check_is_truthful(UNIT, lambda: booted(daemon), LIMITS).state == "converged"
    host = booted(daemon)
    assert converge_unit(UNIT, host, LIMITS, max_disruption="none").state == "converged"
    assert watts(host) == [500, 500, 300]
    host.boot()
    assert watts(host) == [500, 500, 300]
    second_pass_is_quiet(UNIT, host, LIMITS)


def test_only_gpus_with_a_limit_get_persistence_mode():
    host = booted()
    converge_unit(UNIT, host, {"gpus": LIMITS["gpus"]})
    host.boot()
    assert [(card.persistence, card.power) for card in host.machine.cards] == [(False, 700), (False, 700), (True, 300)]


def test_a_persistence_mode_that_does_not_take_effect_fails():
    host = booted()
    host.machine.occupy(0)
    host.machine.faults.append(Fault(f"-pm 1 -i {host.machine.cards[0].uuid}", do="lie"))
    outcome = converge_unit(UNIT, host, LIMITS)
    assert "'Enable persistence mode on GPU 0' succeeded but had no effect" in outcome.failure.message
    assert watts(host) == [500, 500, 300]


def remove(cards):
    del cards[0]


def replace(cards):
    cards[0].uuid = "GPU-aaaaaaaa-0000-4000-8000-000000000000"


def move(cards):
    cards[0].pci = "00000000:05:00.0"


def replace_with_t4(cards):
    cards[0].product = "T4"


def lose(cards):
    cards[0].dead = "fields"


@pytest.mark.parametrize(
    ("change", "first"), [(remove, []), (replace, [500]), (move, [500]), (replace_with_t4, [70]), (lose, [700])]
)
def test_one_changed_gpu_does_not_cost_the_others_their_limit(change, first):
    host = booted()
    converge_unit(UNIT, host, LIMITS)
    change(host.machine.cards)
    host.boot()
    assert watts(host) == [*first, 500, 300]
    assert host.services.state["bcd-power-limits.service"] == "active"


def test_a_gpu_that_is_lost_during_the_pass_gets_its_limit_at_boot():
    host = booted()
    host.machine.cards[2].dead = "handle"
    converge_unit(UNIT, host, {"powerLimitWatts": 500})
    host.boot()
    assert watts(host) == [500, 500, 500]


def test_the_service_follows_mig_and_precedes_every_scheduler():
    host = booted()
    converge_unit(UNIT, host, LIMITS)
    order = sections(host.text(SERVICE))["Unit"]
    assert {"nvidia-persistenced.service", "bcd-mig.service"} <= set(order["After"][0].split())
    kubelets = ("kubelet", "k3s", "k3s-agent", "rke2-agent", "rke2-server", "k0sworker", "k0scontroller")
    others = ("snap.microk8s.daemon-kubelite", "slurmd", "containerd")
    assert {f"{name}.service" for name in (*kubelets, *others)} <= set(order["Before"][0].split())


@pytest.mark.parametrize("settings", [None, {}, {"ecc": True}], ids=str)
def test_the_service_goes_with_the_last_limit(settings):
    def limited():
        host = booted()
        converge_unit(UNIT, host, LIMITS)
        host.calls.clear()
        return host

    host = limited()
    assert len(files(host)) == 2
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert files(host) == []
    assert watts(host) == [500, 500, 300]
    a_kill_loses_nothing(UNIT, limited, settings, files)


def test_a_killed_pass_is_finished():
    a_kill_loses_nothing(UNIT, booted, LIMITS, lambda host: (watts(host), files(host), host.text(SERVICE)))
