# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The MIG layout gate runs inside the section's own task, however the task is written and reaches the host."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.gpu.model import Fault, Process
from tests.real.container import wait_until
from tests.sim import controller
from tests.sim.test_fleet import MIG, Fleet, Ran, gpu_fleet, instances
from tests.sim.tree import PROFILES

NAME = "{{ 6 * 7 }}"  # of a tenant's process
WAITS = (
    f"The pool's layout 3g.40gb:2 is waiting for GPU 0 (process 4242 ({NAME})). The host keeps off until the first run "
    "after those GPUs are free."
)
ROLE = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}}
SAY = {"ansible.builtin.debug": {"msg": "{{ ansible_facts.bcd_layout_waits }}"}}
OWN = "{{ hostvars[inventory_hostname].bcd_converge_units | combine({'sysctl': {'vm.swappiness': 10}}) }}"
WIRED = "{{ hostvars[inventory_hostname].bcd_converge_units | bettercompute.bcd.to_host_section }}"
WAYS: dict[str, dict[str, Any]] = {
    "one task": {},
    "unit by unit": {"bcd_converge_mode": "tasks"},
    "as a module": {"bcd_program_pass": False},
    "templates of one's own": {"bcd_converge_units": OWN, "bcd_labels": {"rack": "r{{ 1 }}"}},
    "in wire form": {"bcd_converge_wire_units": WIRED},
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


def occupy(site: Fleet) -> None:
    with site.host(MIG).gpus() as gpus:
        gpus.cards[0].processes.append(Process(4242, NAME))


def play(site: Fleet, *tasks: Any, **variables: Any) -> Ran:
    book = site.write("own.yml", [{"hosts": "all", "gather_facts": False, "vars": variables, "tasks": tasks}])
    played = site.play(str(book), as_json=True)
    assert played.rc == 0, played.out
    return Ran(played)


@pytest.mark.quick
def test_a_host_that_has_the_layout_is_not_probed(site: Fleet) -> None:
    host = site.host(MIG)
    site.converge()
    for words in (("--check",), (), ("--extra-vars", "ansible_pipelining=false")):
        host.forget_calls()
        ran = site.converge(*words)
        [facts] = [task["result"]["ansible_facts"] for task in ran.events["tasks"] if task["status"] != "skipped"]
        assert (facts["bcd_converge_status"]["changed"], "bcd" in facts, facts["bcd_layout_waits"]) == (
            False,
            False,
            "",
        )
        asked = [" ".join(call) for call in host.calls("nvidia-smi")]
        assert len(set(asked)) == len(asked) <= 4, asked


@pytest.mark.newest_core
def test_a_host_is_probed_again_after_its_layout_drifts(site: Fleet) -> None:
    host = site.host(MIG)
    for _pass in ("divides", "finds nothing to do"):
        site.converge()
    for words in ("mig -dci", "mig -dgi", "-mig 0"):
        assert host.run("nvidia-smi", *words.split()).returncode == 0
    occupy(site)
    ran = play(site, ROLE, SAY)
    assert (ran.events["tasks"][-1]["result"]["msg"], instances(host)) == (WAITS, [[], []])


@pytest.mark.parametrize("variables", WAYS.values(), ids=list(WAYS))
def test_the_role_also_leaves_the_idle_gpu_unchanged(site: Fleet, variables: dict[str, Any]) -> None:
    occupy(site)
    ran = play(site, ROLE, SAY, **variables)
    assert (ran.events["tasks"][-1]["result"]["msg"], instances(site.host(MIG))) == (WAITS, [[], []])


def test_a_layout_from_overrides_waits_too(site):
    occupy(site)
    ran = play(site, ROLE, SAY, bcd_converge_overrides={"mig_layout": {"layout": "7g.80gb"}})
    message = ran.events["tasks"][-1]["result"]["msg"]
    assert message.startswith("The layout in bcd_converge_overrides is waiting for GPU 0 (process 4242")
    assert instances(site.host(MIG)) == [[], []]


@pytest.mark.newest_core
def test_a_busy_gpu_with_unreadable_instances_blocks_changes_to_the_others(site: Fleet) -> None:
    site.converge()
    site.write("fleet.json", gpu_fleet("7g.80gb"))
    occupy(site)
    with site.host(MIG).gpus() as gpus:
        gpus.faults.append(Fault("-lgi", rc=255, text="Unknown Error", times=2))
    ran = play(site, ROLE, SAY, bcd_program_pass=False)
    message = ran.events["tasks"][-1]["result"]["msg"]
    assert f"GPU 0 (process 4242 ({NAME})), whose instances nvidia-smi does not report. The host keeps each" in message
    assert instances(site.host(MIG)) == DIVIDED


@pytest.mark.oldest_core
def test_a_delegated_task_is_gated_for_the_target_host_with_the_labels_of_the_run(site: Fleet) -> None:
    document = gpu_fleet("3g.40gb:2")
    document["profiles"][0]["hostConfig"]["mig-layout"]["when"] = "rack == r1"
    site.write("fleet.json", document)
    occupy(site)
    units = f"{{{{ hostvars['{MIG}'].bcd_converge_units }}}}"
    task = {"bettercompute.bcd.host_section": {"units": units}, "delegate_to": MIG}
    book = site.write("own.yml", [{"hosts": "localhost", "gather_facts": False, "tasks": [task, SAY]}])
    ran = Ran(site.play(str(book), extra=("-e", '{"bcd_labels": {"rack": "r{{ 1 }}"}}'), as_json=True))
    assert (ran.events["tasks"][-1]["result"]["msg"], instances(site.host(MIG))) == (WAITS, [[], []])


def test_facts_from_an_earlier_probe_are_ignored(site: Fleet) -> None:
    gpus = [{"uuid": "GPU-1", "index": 0, "layout": "off", "allocations": ["a1"]}]
    play(site, {"ansible.builtin.set_fact": {"bcd": {"gpus": gpus}, "cacheable": True}}, ROLE)
    assert instances(site.host(MIG)) == DIVIDED


@pytest.mark.newest_core
def test_a_task_outside_the_role_is_gated_only_for_the_layout_of_the_pool(site: Fleet) -> None:
    occupy(site)
    sections: Any = ("{{ bcd_converge_units }}", {"mig-layout": {"layout": "7g.80gb"}}, {})
    ran = play(site, *({"bettercompute.bcd.host_plan": {"units": units}} for units in sections))
    planned = [task["result"] for task in ran.events["tasks"]]
    assert [(one["todo"], one["ansible_facts"].get("bcd_layout_waits")) for one in planned] == [
        ([], WAITS),
        (["mig-layout"], None),
        ([], None),
    ]


@pytest.mark.newest_core
def test_a_task_with_its_own_precondition_is_declined_and_not_gated(site: Fleet) -> None:
    occupy(site)
    options = {"units": "{{ bcd_converge_units }}", "if_converged": "mig-layout", "fail_on": "never"}
    [task] = play(site, {"bettercompute.bcd.host_section": options}).events["tasks"]
    assert (task["result"]["declined"], site.host(MIG).calls("nvidia-smi")) == (True, [])


@pytest.mark.newest_core
@pytest.mark.parametrize("answer", ["raise MemoryError", "return {'ansible_facts': {'bcd': {'gpus': 'x'}}}"])
def test_the_gate_stays_closed_if_the_probe_fails(site: Fleet, answer: str) -> None:
    controller.freeze(str(site.scratch))
    info = (
        site.scratch / "collections/ansible_collections/bettercompute/bcd/plugins/module_utils/app/diagnostics/info.py"
    )
    assert info.resolve().is_relative_to(site.scratch.resolve())
    info.write_text(f"{info.read_text('utf-8')}\n\ndef info_result(*options):\n    {answer}\n", "utf-8")
    ran = site.converge()
    assert (ran.played.rc, instances(site.host(MIG))) == (2, [[], []])
    failures = [task["result"]["msg"] for task in ran.events["tasks"] if task["status"] == "failed"]
    assert "host_info could not report which GPUs are in use" in failures[-1]


def test_an_asynchronous_task_passes_the_gate_and_leaves_no_module_behind(site):
    occupy(site)
    task = {"bettercompute.bcd.host_section": {"units": "{{ bcd_converge_units }}"}}
    ran = play(site, {**task, "async": 600, "poll": 1}, task, ansible_pipelining=False)
    first, second = (event["result"] for event in ran.events["tasks"])
    assert first["finished"]
    assert (second["ansible_facts"]["bcd_layout_waits"], instances(site.host(MIG))) == (WAITS, [[], []])
    # Ansible's async wrapper removes the files, up to five seconds after the job has ended.
    temporary = Path(site.host(MIG).tree, "root/.ansible/tmp")
    wait_until(lambda: not any(temporary.iterdir()), "the modules to be removed")
