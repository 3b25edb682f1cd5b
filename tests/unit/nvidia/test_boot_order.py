# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""bcd's boot services follow a site's order of NVIDIA's services. tests/real/systemd has the same on real systemd."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.boot_service import early_services
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.boot_order import (
    check_boot_order,
)
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.guide.hosts import NewServer
from tests.unit.lived_in.administrator import Administrator

ETC = "/etc/systemd/system"
DAEMON, REFRESH, DCGM = "nvidia-persistenced.service", "nvidia-cdi-refresh.service", "nvidia-dcgm.service"
FABRIC_MANAGER = "nvidia-fabricmanager.service"


def host_with(orders):
    files = {f"{ETC}/{name}.d/order.conf": f"[Unit]\n{line}\n" for name, line in orders.items()}
    return FakeHost({f"/usr/lib/systemd/system/{DAEMON}": "[Service]\n", **files})


@pytest.mark.parametrize(
    ("orders", "early"),
    [
        ({REFRESH: f"Before=docker.service {DAEMON}"}, {REFRESH}),
        ({DAEMON: f"After={REFRESH}"}, {REFRESH}),
        ({REFRESH: f"Before={DCGM}", DCGM: f"Before={DAEMON}"}, {REFRESH, DCGM}),
        ({REFRESH: f"After={DAEMON}"}, set()),
        ({REFRESH: f"# Before={DAEMON}"}, set()),
        ({REFRESH: f"Before={FABRIC_MANAGER}"}, set()),  # which is not installed
    ],
)
def test_a_service_is_early_if_an_installed_daemon_follows_it(orders, early):
    assert early_services(host_with(orders)) == early


def test_a_masked_daemon_orders_nothing():
    host = host_with({REFRESH: f"Before={DAEMON}"})
    host.links[f"{ETC}/{DAEMON}"] = "/dev/null"
    assert early_services(host) == set()


def before_refresh(host):
    texts = {name: host.text(f"{ETC}/{name}") for name in host.names(ETC) if name.startswith("bcd-")}
    return {name for name, text in texts.items() if REFRESH in (text or "")}


@pytest.mark.slow
def test_every_boot_service_gives_way_for_as_long_as_the_site_has_its_order(monkeypatch):
    host = NewServer("H100-80GB")
    admin = Administrator(host, monkeypatch)
    units = {
        "nvidia-driver": {"branch": "580"},
        "gpu-settings": {"powerLimitWatts": 500},
        "mig-layout": {"layout": "all-1g.10gb"},
        "container-toolkit": {},
    }
    admin.finish(units, admin.converge(units))
    usual = {"bcd-mig.service", "bcd-power-limits.service", "bcd-cdi.service", "bcd-cdi-watch.service"}
    assert before_refresh(host) == usual

    order = f"{ETC}/{REFRESH}.d/order.conf"
    host.put(order, f"[Unit]\nBefore={DAEMON}\n")
    assert admin.converge(units, check=True)["changed"]
    assert admin.converge(units, max_disruption="none")["section"]["state"] == "CONVERGED"
    assert before_refresh(host) == set()
    assert not admin.converge(units)["changed"]
    admin.inspect()
    host.boot()
    assert host.machine.cards[0].persistence

    del host.files[order]
    admin.converge(units)
    assert before_refresh(host) == usual


# In the words of systemd 257, and of 260.
CYCLES = [
    "Found ordering cycle on {0}/start\nFound dependency on {1}/start\n",
    "Found ordering cycle: {0}/start after {1}/start - after {0}\n",
]


@pytest.mark.parametrize("cycle", CYCLES)
def test_the_doctor_names_only_a_cycle_with_a_service_of_bcd(cycle):
    host = FakeHost({"/run/systemd/system/any": ""})
    output = cycle.format("a.service", "b.mount")
    host.programs["sh"] = host.programs["systemd-analyze"] = lambda _host, _argv: Answer(0, output)
    assert check_boot_order(host) == ()

    output += cycle.format(DAEMON, "bcd-mig.service")
    [finding] = check_boot_order(host)
    assert finding.message.startswith(f"bcd-mig.service, {DAEMON} are ordered in a cycle")
