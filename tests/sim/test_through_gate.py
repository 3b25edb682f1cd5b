# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The MIG layout gate runs inside the section's own task, however the task is written and reaches the host.

tests/unit/transport/test_section_action.py has the decisions of the action plugin.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.gpu.model import Process
from tests.real.container import wait_until
from tests.sim.test_fleet import MIG, Fleet, Ran, gpu_fleet, instances
from tests.sim.tree import PROFILES

NAME = "{{ 6 * 7 }}"  # of a tenant's process
WAITS = (
    f"The pool's layout 3g.40gb:2 is waiting for GPU 0 (process 4242 ({NAME})). The host keeps off until the first run "
    "after those GPUs are free."
)
ROLE = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}}
SAY = {"ansible.builtin.debug": {"msg": "{{ ansible_facts.bcd_layout_waits }}"}}
WIRED = [{"unit": "container-toolkit", "settings": "{}"}, {"unit": "mig-layout", "settings": '{"layout":"3g.40gb:2"}'}]
WAYS: dict[str, dict[str, Any]] = {
    "plain": {},
    "module": {"bcd_program_pass": False, "bcd_converge_wire_units": WIRED},
    "overrides": {"bcd_converge_overrides": {"mig_layout": {"layout": "7g.80gb"}}},
}
DIVIDED = [["3g.40gb"] * 2] * 2


@pytest.fixture
def site(tmp_path: Path) -> Fleet:
    """A host with two whole GPUs, in a pool that has them divided."""
    made = Fleet(tmp_path)
    made.simulate(gpu=PROFILES["h100"])
    made.write("fleet.json", gpu_fleet("3g.40gb:2"))
    made.sources.append("fleet.json")
    return made


def occupy(site: Fleet, host: str = MIG) -> None:
    with site.host(host).gpus() as gpus:
        gpus.cards[0].processes.append(Process(4242, NAME))


def play(site: Fleet, *tasks: Any, **variables: Any) -> Ran:
    book = site.write("own.yml", [{"hosts": "all", "gather_facts": False, "vars": variables, "tasks": tasks}])
    played = site.play(str(book), as_json=True)
    assert played.rc == 0, played.out
    return Ran(played)


@pytest.mark.matrix
def test_a_free_host_gets_the_layout_and_is_not_probed_again(site: Fleet) -> None:
    host = site.host(MIG)
    site.converge()
    assert instances(host) == DIVIDED
    host.forget_calls()
    ran = site.converge()
    [facts] = [task["result"]["ansible_facts"] for task in ran.events["tasks"] if task["status"] != "skipped"]
    assert facts["bcd_converge_status"]["changed"] is False
    assert "bcd" not in facts
    assert facts["bcd_layout_waits"] == ""
    queries = [" ".join(call) for call in host.calls("nvidia-smi")]
    assert len(set(queries)) == len(queries) <= 4, queries


def test_a_busy_gpu_fails_the_run_until_it_is_free(site: Fleet) -> None:
    occupy(site)
    ran = Ran(site.play("bettercompute.bcd.converge", as_json=True))
    assert ran.played.rc == 2, ran.played.out
    [failure] = [task["result"] for task in ran.events["tasks"] if task["action"].endswith("fail")]
    assert WAITS in failure["msg"]
    assert instances(site.host(MIG)) == [[], []]

    with site.host(MIG).gpus() as gpus:
        gpus.cards[0].processes.clear()
    assert site.converge().played.rc == 0
    assert instances(site.host(MIG)) == DIVIDED


@pytest.mark.matrix
def test_the_role_also_leaves_the_idle_gpu_unchanged(tmp_path: Path) -> None:
    """Each host runs the role in another way, after an earlier probe has left the fact that its GPUs are free."""
    site = Fleet(tmp_path)
    site.simulate(**dict.fromkeys(WAYS, PROFILES["h100"]))
    document = gpu_fleet("3g.40gb:2")
    document["pools"][0]["hosts"] = {f"{way}-01": {} for way in WAYS}
    site.sources.append(str(site.write("fleet.json", document)))
    stale = {"gpus": [{"uuid": "GPU-1", "index": 0, "layout": "off", "allocations": [], "processes": []}]}
    tasks = [{"ansible.builtin.set_fact": {"bcd": stale, "cacheable": True}}, ROLE, SAY]
    for way in WAYS:
        occupy(site, f"{way}-01")
    plays = [
        {"hosts": way, "gather_facts": False, "vars": {**own, "bcd_converge_fail_on": "failed"}, "tasks": tasks}
        for way, own in WAYS.items()
    ]

    ran = Ran(site.play(str(site.write("own.yml", plays)), as_json=True))

    assert ran.played.rc == 0, ran.played.out
    assert {way: instances(site.host(f"{way}-01")) for way in WAYS} == {way: [[], []] for way in WAYS}
    waits = {task["host"]: task["result"]["msg"] for task in ran.events["tasks"] if task["action"] in SAY}
    assert waits.pop("overrides-01").startswith("The layout in bcd_converge_overrides is waiting for GPU 0 (process 42")
    assert waits == dict.fromkeys(("plain-01", "module-01"), WAITS)


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_a_delegated_task_is_gated_for_the_target_host_with_the_labels_of_the_run(site: Fleet) -> None:
    document = gpu_fleet("3g.40gb:2")
    document["profiles"][0]["hostConfig"]["mig-layout"]["when"] = "rack == r1"
    site.write("fleet.json", document)
    occupy(site)
    units = f"{{{{ hostvars['{MIG}'].bcd_converge_units }}}}"
    task = {"bettercompute.bcd.host_section": {"units": units, "fail_on": "failed"}, "delegate_to": MIG}
    book = site.write("own.yml", [{"hosts": "localhost", "gather_facts": False, "tasks": [task, SAY]}])
    ran = Ran(site.play(str(book), extra=("-e", '{"bcd_labels": {"rack": "r{{ 1 }}"}}'), as_json=True))
    assert ran.events["tasks"][-1]["result"]["msg"] == WAITS
    assert instances(site.host(MIG)) == [[], []]


@pytest.mark.matrix
def test_an_asynchronous_task_passes_the_gate_and_leaves_no_module_behind(site):
    occupy(site)
    task = {"bettercompute.bcd.host_section": {"units": "{{ bcd_converge_units }}", "fail_on": "failed"}}
    [event] = play(site, {**task, "async": 600, "poll": 1}, ansible_pipelining=False).events["tasks"]
    assert event["result"]["finished"]
    assert instances(site.host(MIG)) == [[], []]
    # Ansible's async wrapper removes the files, up to five seconds after the job has ended.
    temporary = Path(site.host(MIG).tree, "root/.ansible/tmp")
    wait_until(lambda: not any(temporary.iterdir()), "the modules to be removed")
