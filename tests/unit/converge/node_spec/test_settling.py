# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Under a NodeSpec, a wait that no retry can end settles as CONVERGED or FAILED. Other input keeps waiting."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec import status as node_status
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec.document import NodeSpec
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from tests.gpu.fake import RELEASE
from tests.pki import ControlPlane
from tests.unit.entry.helper.helped import CONFIG, SECTION, UNIT, ask, stand_in
from tests.unit.fakes.params import SECTION_OPTIONS
from tests.unit.fakes.whole_host import WholeHost
from tests.unit.units.cpu.test_cpu import without_cpufreq
from tests.unit.units.gpu_sharing.test_gpu_sharing import TIMESLICE, two
from tests.unit.units.kernel_modules.test_kernel_modules import debian

GOVERNOR = {"cpu": {"governor": "performance"}}
SHARING = {"gpu-sharing": TIMESLICE}
EXCLUSIVE = "GPU(s) 1 are in EXCLUSIVE_PROCESS mode"


def converge(units, check=False, **options):
    return result_of("host_section", {**SECTION_OPTIONS, "units": units, **options}, check)


def send(units, check=False, **options):
    return converge(units, check, node_spec="given", generation=7, **options)


@pytest.fixture
def server(monkeypatch):
    """Bare metal whose firmware keeps the CPUs' frequency to itself."""
    return stand_in(monkeypatch, without_cpufreq("fpu vme"))


@pytest.fixture
def exclusive(monkeypatch):
    host = stand_in(monkeypatch, two())
    host.machine.cards[1].compute_mode = "EXCLUSIVE_PROCESS"
    return host


@pytest.mark.parametrize("check", [False, True])
def test_a_server_without_cpufreq_has_nothing_to_set(server, check):
    result = send(GOVERNOR, check)

    assert result["section"]["state"] == "CONVERGED"
    assert result["units"][0]["pending"] == []
    [warning] = result["warnings"]
    assert "The governor performance is not set" in warning


def test_the_agent_and_status_agree_with_the_spec_that_has_converged(server):
    assert send(GOVERNOR)["section"]["observed_generation"] == 7

    assert agent.run(print) == 0
    assert result_of("host_status", {}, False)["state"] == "converged"


@pytest.mark.parametrize("check", [False, True])
def test_time_slicing_of_an_exclusive_gpu_fails(exclusive, check):
    result = send(SHARING, check)

    assert result["section"]["state"] == "FAILED"
    assert result["msg"].count(EXCLUSIVE) == 1
    [unit] = result["units"]
    assert unit["reason"] == "StepFailed"
    assert unit["retryable"] is False
    assert unit["pending"] == []


def test_the_node_status_and_the_report_show_the_failure(exclusive):
    result = send(SHARING)
    status = node_status.new_status("node-1", "converge", "run", NodeSpec({"units": SHARING}, {}))
    node_status.add_result(status, "host", {**result, "failed": True})
    status = node_status.summarize(status)

    assert status["state"] == "FAILED"
    assert status["observed_generation"] == 7
    assert EXCLUSIVE in status["message"]
    report = fleet_document({"node-1": result_of("host_status", {}, False)}, source="status")
    assert report["hosts"]["node-1"]["failing"] == ["gpu-sharing"]


def test_the_agent_fails_without_an_early_retry_until_the_site_has_acted(exclusive):
    send(SHARING)
    assert agent.run(print) == 1

    exclusive.ask(("nvidia-smi", "-i", "1", "-c", "DEFAULT"))
    assert agent.run(print) == 0
    assert send(SHARING)["section"]["state"] == "CONVERGED"


def test_the_helper_settles_a_section_and_a_signed_unit(exclusive):
    assert ask(SECTION, units=SHARING, node_spec="given")["section"]["state"] == "FAILED"

    plane = ControlPlane()
    exclusive.put(CONFIG, plane.config())
    result = ask(UNIT, unit="gpu-sharing", settings=TIMESLICE, signed_spec=plane.desired_state(host=SHARING))
    assert result["state"] == "failed"
    assert EXCLUSIVE in result["msg"]


def test_an_unknown_module_option_fails_once_the_rest_is_applied(monkeypatch):
    host = stand_in(monkeypatch, debian())
    host.put("/proc/sys/kernel/hostname", "node-1\n")
    host.programs["modinfo"] = lambda _host, _argv: Answer(0, "soft_noboot:Softdog action (int)\n")
    units = {"kernel-modules": {"load": ["softdog"], "options": {"softdog": "soft_nobot=1"}}}

    assert send(units, check=True)["section"]["state"] == "PROGRESSING"  # a plan with steps left
    result = send(units)

    assert result["section"]["state"] == "FAILED"
    assert "softdog has no parameter soft_nobot" in result["msg"]
    assert host.exists("/sys/module/softdog")


def test_a_later_unit_of_the_same_spec_ends_the_wait_instead(monkeypatch):
    host = stand_in(monkeypatch, WholeHost())
    host.put(f"/lib/modules/{RELEASE}/modules.builtin", "kernel/fs/ext4/ext4.ko\n")
    host.put("/sys/module/ext4/uevent", "")
    units = {"kernel-modules": {"options": {"ext4": "unseen=1"}}}
    assert "built into this kernel" in send(units)["msg"]

    result = converge({**units, "kernel-arguments": {"arguments": ["ext4.unseen=1"]}}, node_spec="given", generation=8)

    assert [unit["state"] for unit in result["units"]] == ["progressing", "progressing"]
    assert result["reboot_required"]


def test_a_missing_sysctl_keeps_the_section_progressing_beside_a_failure(exclusive):
    result = send({**SHARING, "sysctl": {"net.bridge.bridge-nf-call-iptables": 0}})

    assert [unit["state"] for unit in result["units"]] == ["progressing", "failed"]
    assert result["section"]["state"] == "PROGRESSING"
    assert result["section"]["observed_generation"] is None


def test_maintenance_still_sees_the_wait_for_which_it_skips_a_host(exclusive):
    [unit] = send(SHARING, check=True, ignore_rollout=True, fail_on="never")["units"]

    assert "reason" not in unit
    assert [wait["by_site"] for wait in unit["pending"]] == [True]


@pytest.mark.parametrize(("host", "units"), [("server", GOVERNOR), ("exclusive", SHARING)])
def test_an_inventory_waits_and_fails_its_task(request, host, units):
    request.getfixturevalue(host)
    result = converge(units, writer="inventory")

    assert result["section"]["state"] == "PROGRESSING"
    assert result["msg"]
    assert agent.run(print) == 2
