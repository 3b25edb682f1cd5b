# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A section and the tasks of the units' modules on one host."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.reset.run import RESTORE_LATER
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.run import ownership
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.run.desired import accepted_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.run.result import failed_outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome, Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.modules import rollout_state
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import describe_progress
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.passes import status_of
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import Caller, describe_for_task
from tests.cluster.control_plane import TOKEN
from tests.pki import ControlPlane
from tests.unit.app.helper.helped import CONFIG, SECTION, UNIT, ask, stand_in
from tests.unit.app.run.test_root_lists import run_agent
from tests.unit.app.run.test_shared_settings import STATE, assert_quiet, role, task
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import UNITS, WholeHost

SYSCTL = {"sysctl": {"vm.swappiness": 10}}
VFIO = {"vfio": {"gpus": [{"select": {"index": 0}}]}}


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, VfioHost(gpus=1))


def pass_through(**options):
    return task("vfio", **{**VFIO["vfio"], "exclusive": True, **options})


def is_passed_through(host):
    return host.driver(next(iter(host.cards))) == "vfio-pci"


def forget_owners(host):
    """Leave the state file as the releases up to 1.1.0 wrote it."""
    asked = json.loads(host.text(f"{STATE}/asked.json"))
    del asked["owners"]
    host.put(f"{STATE}/asked.json", json.dumps(asked))


@pytest.mark.slow
@pytest.mark.quick
def test_a_worker_that_a_task_joined_leaves_only_by_name(monkeypatch, cluster):
    host = stand_in(monkeypatch, KubeHost(cluster))
    host.put("/proc/sys/vm/swappiness", "60\n")
    host.put(f"{STATE}/k8s/bootstrap-token", TOKEN)
    assert ask(UNIT, unit="k8s-join", settings=host.settings())["state"] == "converged"
    assert role(SYSCTL)["removing"] == ["k8s-join"]
    run_agent(host)
    assert host.exists("/etc/kubernetes/kubelet.conf")
    assert not any(node["spec"].get("unschedulable") for node in cluster.nodes.values())
    assert role(SYSCTL, known=["k8s-join"])["removed"] == ["k8s-join"]
    assert not host.exists("/etc/kubernetes/kubelet.conf")


def test_a_disturbing_removal_waits_on_every_route(host):
    task("iommu", exclusive=True)
    pass_through()
    skipping_cpu = role(SYSCTL, only=["sysctl", "iommu", "vfio"])
    for result in (skipping_cpu, role(SYSCTL, check=True), role(SYSCTL), ask(SECTION, units={})):
        assert result["removing"] == ["iommu", "vfio"]
        assert result["section"]["state"] == "PROGRESSING"
        assert result["todo"] == []
        assert describe_progress(result["units"]) == "progressing (removal needs consent)"
        assert "bcd_converge_known" in describe_for_task(result, "one")[-1]
    run_agent(host)
    assert is_passed_through(host)
    assert [unit["absent"] for unit in status_result()["units"]] == [False, False]


@pytest.mark.parametrize(
    ("advice", "stays"),
    [
        (lambda: role(SYSCTL, known=["vfio"]), False),
        (lambda: role(SYSCTL, only=["vfio"]), False),
        (lambda: pass_through(state="absent", exclusive=False), False),
        (lambda: pass_through(exclusive=False), True),
    ],
)
def test_each_advice_ends_the_wait(host, advice, stays):
    pass_through()
    role(SYSCTL)
    advice()
    assert role(SYSCTL)["section"]["state"] == "CONVERGED"
    assert is_passed_through(host) is stays


def test_a_section_takes_over_a_unit_by_listing_it(host):
    pass_through()
    role(VFIO)
    assert pass_through(gpus=[{"select": {"index": 7}}])["reason"] == "Refused"
    result = role(SYSCTL)
    [warning] = describe_for_task(result, "one")
    assert warning.startswith("one: Removed vfio, which the section does not list.")
    assert "warnings" not in result


def test_the_warning_of_a_removal_lets_two_includes_share_the_host(host):
    role(SYSCTL)
    removal = role({"cpu": UNITS["cpu"]})
    assert "set bcd_converge_keep_units: true for each" in describe_for_task(removal, "one")[0]
    assert "set keep_units: true for each" in describe_for_task(removal, "one", Caller(is_role=False))[0]

    assert_quiet(host, lambda: role(SYSCTL, keep_units=True), lambda: role({"cpu": UNITS["cpu"]}, keep_units=True))
    assert set(StateFiles(host).applied()) == {"sysctl", "cpu"}


@pytest.mark.parametrize(
    ("units", "state"),
    [(SYSCTL, "converged"), ({"sysctl": {"net.no.such_key": 1}}, "progressing"), ({"tpu-driver": {}}, "failed")],
)
def test_a_section_has_the_state_of_a_module(host, units, state):
    result = role(units, fail_on="never")
    assert result["state"] == state
    assert status_of(result)["state"] == state


@pytest.mark.parametrize(
    ("had_section", "units", "stays"), [(False, {}, True), (True, SYSCTL, True), (True, {}, False)]
)
def test_a_unit_of_an_earlier_release_may_be_a_tasks(host, had_section, units, stays):
    if had_section:
        role(SYSCTL)
    pass_through()
    forget_owners(host)
    run_agent(host)
    role(units)
    role(units)
    assert is_passed_through(host) is stays


def test_one_run_after_an_upgrade_records_the_sections_units(host):
    role(VFIO)
    forget_owners(host)
    assert not role(VFIO)["changed"]
    assert role(SYSCTL)["removed"] == ["vfio"]


def test_the_first_signed_spec_and_its_replay_wait_too(host):
    pass_through(exclusive=False)
    task("cpu", governor="performance")
    plane = ControlPlane()
    host.put(CONFIG, plane.config())
    spec = plane.desired_state(generation=1, host=SYSCTL)
    assert role(None, signed_spec=spec)["removed"] == ["cpu"]
    run_agent(host)
    assert is_passed_through(host)
    assert role(None, signed_spec=spec, known=["vfio"])["removed"] == ["vfio"]


def test_a_section_does_not_lift_the_limit_of_a_task(host):
    role(SYSCTL, max_disruption="none")
    pass_through(exclusive=False, max_disruption="none")
    role(SYSCTL)
    run_agent(host)
    assert not is_passed_through(host)
    pass_through(state="absent")
    assert accepted_config(host).host.max_disruption == "gpu"


def test_a_section_that_names_a_kept_unit_warns_and_does_not_take_it_over(host):
    task("cpu", governor="performance")
    assert "replaces the settings" in role({"cpu": {"governor": "powersave"}}, generation=2)["warnings"][0]
    assert "state: absent" in role({}, known=["cpu"], generation=1)["warnings"][0]
    assert "cpu" in StateFiles(host).accepted_units()


@pytest.mark.slow
@pytest.mark.parametrize("advice", ["exclusive", "keep_units"])
def test_the_printed_advice_makes_a_mixed_role_idempotent(host, advice):
    def runs(exclusive, keep_units):
        return (
            lambda: task("sysctl", values=SYSCTL["sysctl"], exclusive=exclusive),
            lambda: task("hugepages", pages_2m=[64], exclusive=exclusive),
            lambda: task("kernel_arguments", arguments=["numa_balancing=disable"], exclusive=exclusive),
            lambda: role({"cpu": UNITS["cpu"]}, keep_units=keep_units),
        )

    *_tasks, section = (run() for run in runs(True, False))
    assert section["removed"] == ["sysctl", "hugepages", "kernel-arguments"]
    advised = [text.partition(":")[0] for text in section["warnings"] if "exclusive: false" in text]
    assert sorted(advised) == sorted(section["removed"])
    keeps = advice == "keep_units"
    assert_quiet(host, *runs(keeps, keeps))
    assert runs(keeps, keeps)[-1]()["removing"] == []
    assert len(accepted_config(host).host.units) == 4


@pytest.mark.slow
@pytest.mark.parametrize("exclusive", [True, False])
def test_every_unit_of_a_task(monkeypatch, exclusive):
    host = stand_in(monkeypatch, WholeHost())
    for unit, settings in UNITS.items():
        assert "msg" not in ask(UNIT, unit=unit, settings=settings, exclusive=exclusive)
    result = role({})
    if exclusive:
        assert result["removing"] == ["gpu-sharing"]
        assert set(result["removed"]) == UNITS.keys() - {"gpu-sharing"}
    else:
        assert not result["changed"]
        assert accepted_config(host).host.units.keys() == UNITS.keys()
        layout = {**UNITS["mig-layout"], "gpus": [{"select": {"index": 0}, "layout": "7g.80gb"}]}
        assert "container-toolkit: The section changed mig-layout" in str(role({"mig-layout": layout})["warnings"])


def test_a_rollback_keeps_the_unit_that_a_task_added_meanwhile(host):
    params = {name: option.get("default") for name, option in rollout_state.OPTIONS.items()}
    role(SYSCTL)
    task("rollout_state", **{**params, "state": "applying"})
    pass_through()
    assert task("rollout_state", **{**params, "state": "rolling_back", "remove_units": True})["units"]
    assert is_passed_through(host)


@pytest.mark.parametrize("consent", [{"known": ["cpu"]}, {"force_leave": True}], ids=str)
def test_consent_for_another_unit_does_not_count(host, consent):
    pass_through()
    assert role(SYSCTL, **consent)["removing"] == ["vfio"]
    assert is_passed_through(host)


@pytest.mark.parametrize(
    "prediction",
    [
        {"failure": failed_outcome("cpu", StepFailed("Cannot read the governor.")).failure},
        {"pending": (Pending("Busy", "A job runs."),)},
        {"steps": (RESTORE_LATER._replace(disruption="none"),)},
    ],
    ids=["fails", "waits", "has later steps"],
)
def test_a_removal_whose_steps_are_not_all_known_needs_consent(host, monkeypatch, prediction):
    task("cpu", governor="performance", exclusive=True)
    predicted = Outcome("cpu", changed=False, state="progressing", **prediction)
    monkeypatch.setattr(ownership, "reconcile_unit", lambda *_args: predicted)
    assert role(SYSCTL)["removing"] == ["cpu"]
