# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When the action of a section applies the MIG gate, and what it does if the GPUs cannot be probed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.section_report import SectionRun, report
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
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
DECLINED = {"declined": True}
KEPT = Outcome("mig-layout", changed=False, state="converged")
CONVERGED = report(SectionRun((KEPT,), None, "CONVERGED", "gpu-01", 7), None)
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


def probed(gpus, *tenants):
    return {"ansible_facts": {"bcd": {"gpus": gpus, "tenants": [tenant.facts() for tenant in tenants]}}}


def test_a_host_that_declines_is_probed_and_keeps_its_layout_while_a_gpu_is_busy():
    task = Section(DECLINED, probed([BUSY, IDLE]), CONVERGED)
    result = task.run(None, VARIABLES)
    assert task.calls == [
        ("host_section", {"units": OF_POOL, "if_converged": "mig-layout"}),
        ("host_info", {"availability": True}),
        ("host_section", {"units": {"mig-layout": {"layout": "3g.40gb:2"}}}),
    ]
    assert "7g.80gb is waiting for GPU 0 (process 7 (train))" in result["msg"]
    assert result["failed"] is True
    assert result["state"] == "progressing"
    assert result["unconverged"] == ["mig-layout"]
    assert [wait["reason"] for wait in result["units"][0]["pending"]] == ["Busy"]


@pytest.mark.parametrize(
    ("options", "check_mode", "fails"),
    [
        ({}, True, False),
        ({"fail_on": "failed"}, False, False),
        ({"fail_on": "progressing"}, True, True),
        ({"complete": True, "generation": 7}, False, False),
        ({"node_spec": "given"}, False, False),
        ({"only": ["sysctl"]}, False, False),
        ({"only": ["mig_layout"]}, False, True),
    ],
)
def test_a_closed_gate_fails_a_task_as_any_wait_does(options, check_mode, fails):
    task = Section(DECLINED, probed([BUSY, IDLE]), CONVERGED, **options)
    task.OPTIONS = {**host_section.OPTIONS, **host_section.PRIVATE_OPTIONS}  # as in the role
    task._task.check_mode = check_mode
    result = task.run(None, VARIABLES)
    assert result.get("failed", False) is fails
    assert result["section"]["state"] == "PROGRESSING"
    assert result["section"]["observed_generation"] is None
    if not fails:
        assert result["ansible_facts"]["bcd_converge_status"]["state"] == "progressing"
        assert "is waiting for GPU 0" in result["ansible_facts"]["bcd_layout_waits"]


@pytest.mark.parametrize(("other", "fails"), [(Kind.POD, False), (Kind.PROCESS, True)])
def test_a_kubernetes_release_in_progress_fails_no_task(other, fails):
    tenants = [Tenant(kind, "a1", ("GPU-0",), "") for kind in (Kind.RELEASE, other)]
    result = Section(DECLINED, probed([BUSY, IDLE], *tenants), CONVERGED).run(None, VARIABLES)
    assert result.get("failed", False) is fails
    assert result["state"] == "progressing"


def test_the_layout_of_the_last_layer_waits_at_the_gate():
    whole = {"mig-layout": {"layout": "off"}}
    layers = {"bcd_converge_overrides_a": {"mig-layout": {"layout": "1g.10gb:7"}}, "bcd_converge_overrides_b": whole}
    task = Section(DECLINED, probed([BUSY, IDLE]), CONVERGED, units=whole)

    result = task.run(None, {**VARIABLES, **layers})

    assert task.calls[-1] == ("host_section", {"units": {"mig-layout": {"layout": "3g.40gb:2"}}})
    assert "The layout in bcd_converge_overrides is waiting for GPU 0" in result["msg"]


def test_a_rollout_is_the_remedy_for_a_pod():
    pod = Tenant(Kind.POD, "default/train", ("GPU-0",), "")
    result = Section(DECLINED, probed([BUSY, IDLE], pod), CONVERGED).run(None, VARIABLES)
    assert result["units"][0]["pending"][0]["drainable"] is True


def test_an_asynchronous_job_that_could_not_report_the_wait_is_not_started():
    task = Section(probed([BUSY, IDLE]))
    task._task.async_val = 600
    assert "was not started" in task.run(None, VARIABLES)["msg"]
    assert [module for module, _options in task.calls] == ["host_info"]


@pytest.mark.parametrize(
    ("facts", "others"),
    [
        ({"busy": ["allocation a1 holds GPU-0"]}, False),
        ({"busy": ["allocation a1 holds GPU-0", "pod default/train has it"]}, True),
        ({"busy": None}, False),  # the tenants are unreadable
        ({"processes": None}, True),
        ({"processes": BUSY["processes"]}, True),
    ],
)
def test_a_postponed_layout_says_whether_only_holds_block_it(facts, others):
    task = Section(DECLINED, probed([{**BUSY, "allocations": ["a1"], "processes": [], **facts}, IDLE]), CONVERGED)
    assert task.run(None, VARIABLES)["blocked_by"] == {"holds": ["a1"], "others": others}


def test_a_busy_gpu_with_unreadable_instances_blocks_changes_to_the_others():
    task = Section(DECLINED, probed([{**BUSY, "layout": None, "mig_mode": "enabled"}, IDLE]), CONVERGED)
    waits = task.run(None, VARIABLES)["msg"]
    assert "GPU 0 (process 7 (train)), whose instances nvidia-smi does not report. The host keeps each" in waits
    kept = {"gpus": [{"select": {"uuid": "GPU-1"}, "layout": "3g.40gb:2"}]}
    assert task.calls[-1] == ("host_section", {"units": {"mig-layout": kept}})


@pytest.mark.parametrize(
    "options",
    [{"units": {"mig-layout": {"layout": "off"}}}, {"units": {}}],
    ids=["another layout", "no layout"],
)
def test_other_tasks_are_not_gated(options):
    task = Section(DECLINED, **options)
    assert task.run(None, VARIABLES) == DECLINED
    assert task.calls == [("host_section", options)]


def test_the_gate_stays_closed_if_the_probe_fails():
    task = Section(DECLINED, {"failed": True, "msg": "MemoryError"})
    result = task.run(None, VARIABLES)
    assert result["failed"] is True
    assert task.calls[-1] == ("host_info", {"availability": True})
    assert "host_info could not report which GPUs are in use" in result["msg"]


@pytest.mark.parametrize("result", [probed("x"), {}])
def test_the_gate_stays_closed_if_the_probe_returns_a_malformed_result(result):
    task = Section(DECLINED, result)
    with pytest.raises(AnsibleActionFail, match="host_info could not report which GPUs are in use"):
        task.run(None, VARIABLES)
    assert task.calls[-1] == ("host_info", {"availability": True})
