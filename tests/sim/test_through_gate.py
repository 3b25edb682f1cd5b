# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The gate of MIG layouts is part of the role's own tasks, in whatever way they come to the host."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.gpu.model import Process
from tests.sim.test_fleet import MIG, Fleet, Ran, gpu_fleet, instances
from tests.sim.tree import PROFILES

NAME = "{{ 6 * 7 }}"  # of a tenant's process
WAITS = (
    f"the pool's layout 3g.40gb:2 waits for GPU 0 (process 4242 ({NAME})): the host keeps off until they are free, "
    "and the next run then changes it"
)
ROLE = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}}
SAY = {"ansible.builtin.debug": {"msg": "{{ ansible_facts.bcd_layout_waits }}"}}
OWN = "{{ bcd_pool_config | bettercompute.bcd.host_units(bcd_profile_config, gpus=ansible_facts.bcd.gpus | d([])) }}"
DIVIDED = [["3g.40gb"] * 2] * 2


@pytest.fixture
def site(tmp_path: Path) -> Fleet:
    """A host with two whole GPUs, in a pool that has them divided."""
    made = Fleet(tmp_path)
    made.simulate(gpu=PROFILES["h100"])
    made.write("fleet.json", gpu_fleet("3g.40gb:2"))
    made.sources.append("fleet.json")
    return made


def occupy(site: Fleet) -> None:
    with site.host(MIG).gpus() as gpus:
        gpus.cards[0].processes.append(Process(4242, NAME))


def play(site: Fleet, *tasks: Any, **variables: Any) -> Ran:
    book = site.write("own.yml", [{"hosts": "all", "gather_facts": False, "vars": variables, "tasks": tasks}])
    played = site.play(str(book), as_json=True)
    assert played.rc == 0, played.out
    return Ran(played)


def test_a_host_that_has_the_layout_costs_one_task_and_no_look(site: Fleet) -> None:
    host = site.host(MIG)
    for _pass in ("divides", "finds nothing to do"):
        site.converge()
    for words in ((), ("--check",)):
        host.forget_calls()
        ran = site.converge(*words)
        [facts] = [task["result"]["ansible_facts"] for task in ran.events["tasks"]]
        assert (ran.recap(MIG), "bcd" in facts, facts["bcd_layout_waits"]) == ({"ok": 1}, False, "")
        asked = [" ".join(call) for call in host.calls("nvidia-smi")]
        assert len(set(asked)) == len(asked) <= 4, asked


@pytest.mark.newest_core
def test_a_host_that_had_the_layout_is_looked_at_once_it_shows_another(site: Fleet) -> None:
    host = site.host(MIG)
    for _pass in ("divides", "finds nothing to do"):
        site.converge()
    for words in ("mig -dci", "mig -dgi", "-mig 0"):
        assert host.run("nvidia-smi", *words.split()).returncode == 0
    occupy(site)
    ran = play(site, ROLE, SAY)
    assert (ran.events["tasks"][-1]["result"]["msg"], instances(host)) == (WAITS, [[], []])


@pytest.mark.parametrize(
    "variables",
    [{}, {"bcd_converge_mode": "tasks"}, {"bcd_program_pass": False}, {"bcd_converge_units": OWN}],
    ids=["one task", "unit by unit", "as a module", "a template of one's own"],
)
def test_the_role_keeps_the_free_gpu_as_it_is_too(site: Fleet, variables: dict[str, Any]) -> None:
    occupy(site)
    ran = play(site, ROLE, SAY, **variables)
    assert (ran.events["tasks"][-1]["result"]["msg"], instances(site.host(MIG))) == (WAITS, [[], []])


def test_what_an_earlier_look_has_seen_does_not_count(site: Fleet) -> None:
    gpus = [{"uuid": "GPU-1", "index": 0, "layout": "off", "allocations": ["a1"]}]
    play(site, {"ansible.builtin.set_fact": {"bcd": {"gpus": gpus}, "cacheable": True}}, ROLE)
    assert instances(site.host(MIG)) == DIVIDED


@pytest.mark.newest_core
def test_a_task_beside_the_role_has_the_units_that_it_is_given(site: Fleet) -> None:
    occupy(site)
    ran = play(site, ROLE, {"bettercompute.bcd.host_plan": {"units": {"sysctl": {"vm.swappiness": 10}}}})
    planned = ran.events["tasks"][-1]["result"]
    assert ("sysctl" in planned["todo"], "bcd_layout_waits" in json.dumps(planned)) == (True, False)
