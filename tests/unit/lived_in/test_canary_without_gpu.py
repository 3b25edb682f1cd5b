# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host without a working GPU passes its patch or rollout, but is no canary."""

from __future__ import annotations

from functools import partial

import pytest

from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.system_update import DRIVER_UPDATES, publish_updates
from tests.unit.lived_in.workloads import line
from tests.unit.lived_in.workstation import Workstation

pytestmark = pytest.mark.slow
NEW = DRIVER_UPDATES[580]


@pytest.fixture
def hosts():
    hosts = {name: Workstation() for name in "abc"}
    for host in hosts.values():
        publish_updates(host)
    return hosts


@pytest.fixture
def pool(hosts, monkeypatch, tmp_path):
    pool = Pool("desks", hosts, monkeypatch, tmp_path)
    pool.clock.now = hosts["a"].unix
    return pool


@pytest.fixture
def patch(pool):
    return partial(pool.run, "patch", max_unavailable=3)


def fail_cuda(host, error):
    for card in host.machine.cards:
        card.cuda = error


@pytest.mark.parametrize("works", [True, False])
def test_only_a_canary_with_a_working_gpu_is_soaked(hosts, patch, works):
    fail_cuda(hosts["a"], "" if works else "46")
    timer = partial(patch, unattended=True, soak=86400)
    timer(limit=["a"])

    timer()

    assert [name for name, host in hosts.items() if host.machine.loaded == NEW] == (["a"] if works else ["a", "b"])


def test_a_good_driver_reaches_all_and_the_summary_names_the_gpu(hosts, patch):
    fail_cuda(hosts["a"], "46")

    run = patch()

    assert list(run.stats["failed"]) == ["a"]
    assert [host.machine.loaded for host in hosts.values()] == [NEW] * 3
    assert line(run, "GPU test still fails").startswith("GPU test still fails (1): a: ")
    assert "46" in line(run, "GPU test still fails")
    assert line(run, "Patched and verified") == "Patched and verified (2): b, c"
    assert line(run, "Patched, but not verified") == "Patched, but not verified (1): a"
    assert run.stats["proved"] == ["b", "c"]


@pytest.mark.parametrize("works", [True, False])
def test_a_rollouts_second_wave_follows_a_working_gpu(hosts, pool, works):
    fail_cuda(hosts["a"], "" if works else "46")

    run = pool.run("rollout", section={"sysctl": {"vm.swappiness": 7}}, max_unavailable=3)

    assert run.stats["changed"] == ["a", "b", "c"]
    done = 1 if works else 2
    assert any(f"Wave 2 of pool desks: {done} of 3 hosts done" in said for said in run.said)


def test_a_rollouts_canary_is_a_host_with_a_gpu(hosts, pool):
    hosts["a"].machine.cards.clear()
    hosts["a"].sync()

    run = pool.run("rollout", section={"sysctl": {"vm.swappiness": 7}}, max_unavailable=3)

    assert run.stats["waves"] == [["b"], ["c", "a"]]
