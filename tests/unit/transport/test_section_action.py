# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When the action of a section applies the MIG gate, and what it does if the GPUs cannot be probed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ansible_collections.bettercompute.bcd.plugins.modules import host_section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_variables import TEMPLATES
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.section_action import SectionAction

VARIABLES = {
    **TEMPLATES,
    "group_names": ["bcd_mig_gate"],
    "bcd_pool_config": {"name": "a", "site": "fra", "class": "gpu-host", "policy": {"migLayout": "7g.80gb"}},
    "bcd_profile_config": {"name": "p", "hostConfig": {"mig-layout": {"from": "pool"}}},
}
OF_POOL = {"mig-layout": {"layout": "7g.80gb"}}
DECLINED, CONVERGED = {"declined": True}, {"changed": False}
IDLE = {"uuid": "GPU-1", "index": 1, "layout": "3g.40gb:2", "allocations": [], "processes": []}
BUSY = {**IDLE, "uuid": "GPU-0", "index": 0, "processes": [{"pid": 7, "name": "train"}]}


class Section(SectionAction):
    """A host_section task on a host that returns the listed results. `calls` records what it was asked."""

    MODULE, OPTIONS, RULES = "host_section", host_section.OPTIONS, host_section.RULES

    def __init__(self, *results, units=OF_POOL, **options):
        self._connection = SimpleNamespace(transport="ssh")
        self._task = SimpleNamespace(
            check_mode=False,
            args={"units": units, **options},
            async_val=0,
            delegate_to=None,
            tags=[],
            get_path=lambda: "",
        )
        self._templar = SimpleNamespace(copy_with_new_env=lambda **_options: None)
        self.results, self.calls = list(results), []

    def _execute(self, call, _task_vars, wrap_async=False):
        self.calls.append((call.module, call.args))
        return self.results.pop(0)


@pytest.fixture(autouse=True)
def no_connection(monkeypatch):
    monkeypatch.setattr(ActionBase, "run", lambda *_arguments: {})


def probed(gpus):
    return {"ansible_facts": {"bcd": {"gpus": gpus}}}


def test_a_host_that_declines_is_probed_and_keeps_its_layout_while_a_gpu_is_busy():
    task = Section(DECLINED, probed([BUSY, IDLE]), CONVERGED)
    result = task.run(None, VARIABLES)
    assert task.calls == [
        ("host_section", {"units": OF_POOL, "if_converged": "mig-layout"}),
        ("host_info", {}),
        ("host_section", {"units": {"mig-layout": {"layout": "3g.40gb:2"}}}),
    ]
    assert "7g.80gb is waiting for GPU 0 (process 7 (train))" in result["ansible_facts"]["bcd_layout_waits"]


@pytest.mark.parametrize(
    ("facts", "others"),
    [
        ({"busy": ["allocation a1 holds GPU-0"]}, False),
        ({"busy": ["allocation a1 holds GPU-0", "pod default/train has it"]}, True),
        ({}, False),  # from an older helper
        ({"processes": None}, True),
        ({"processes": BUSY["processes"]}, True),
    ],
)
def test_a_postponed_layout_says_whether_only_holds_block_it(facts, others):
    task = Section(DECLINED, probed([{**BUSY, "allocations": ["a1"], "processes": [], **facts}, IDLE]), CONVERGED)
    assert task.run(None, VARIABLES)["blocked_by"] == {"holds": ["a1"], "others": others}


def test_a_busy_gpu_with_unreadable_instances_blocks_changes_to_the_others():
    task = Section(DECLINED, probed([{**BUSY, "layout": None, "mig_mode": "enabled"}, IDLE]), CONVERGED)
    waits = task.run(None, VARIABLES)["ansible_facts"]["bcd_layout_waits"]
    assert "GPU 0 (process 7 (train)), whose instances nvidia-smi does not report. The host keeps each" in waits
    kept = {"gpus": [{"select": {"uuid": "GPU-1"}, "layout": "3g.40gb:2"}]}
    assert task.calls[-1] == ("host_section", {"units": {"mig-layout": kept}})


@pytest.mark.parametrize(
    "options",
    [{"units": {"mig-layout": {"layout": "off"}}}, {"units": {}}, {"units": OF_POOL, "if_converged": "mig-layout"}],
    ids=["another layout", "no layout", "own precondition"],
)
def test_other_tasks_are_not_gated(options):
    task = Section(DECLINED, **options)
    assert task.run(None, VARIABLES) == DECLINED
    assert task.calls == [("host_section", options)]


def test_the_gate_stays_closed_if_the_probe_fails():
    task = Section(DECLINED, {"failed": True, "msg": "MemoryError"})
    result = task.run(None, VARIABLES)
    assert result["failed"] is True
    assert task.calls[-1] == ("host_info", {})
    assert "host_info could not report which GPUs are in use" in result["msg"]


@pytest.mark.parametrize("result", [probed("x"), {}])
def test_the_gate_stays_closed_if_the_probe_returns_a_malformed_result(result):
    task = Section(DECLINED, result)
    with pytest.raises(AnsibleActionFail, match="host_info could not report which GPUs are in use"):
        task.run(None, VARIABLES)
    assert task.calls[-1] == ("host_info", {})
