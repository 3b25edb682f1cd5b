# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An inventory, a FleetConfig, a NodeSpec and tasks on one host: each run changes only what it names."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import scope
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.merging import Merge
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.desired import accepted_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.policy import Policy
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.result import failed_outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome, Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.request import record_rollout
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.reset.run import RESTORE_LATER
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import describe_progress
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.passes import status_of
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import describe_for_task
from tests.cluster.control_plane import TOKEN
from tests.pki import ControlPlane
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.converge.test_shared_settings import assert_quiet, play, role, task
from tests.unit.entry.helper.helped import CONFIG, SECTION, UNIT, ask, stand_in
from tests.unit.fakes.asked import edit_asked
from tests.unit.fakes.hold_host import uuids
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import UNITS, WholeHost

SYSCTL = {"sysctl": {"vm.swappiness": 10}}
VFIO = {"vfio": {"gpus": [{"select": {"index": 0}}]}}


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, VfioHost(gpus=1))


def fleet(units, check=False, **options):
    return role(units, check, writer="fleet", **options)


def spec(units, **options):
    return play(units, node_spec="given", **options)


def pass_through(**options):
    return task("vfio", **{**VFIO["vfio"], **options})


def is_passed_through(host):
    return host.driver(next(iter(host.cards))) == "vfio-pci"


def accepted(host):
    return accepted_config(host).host.units


def join(monkeypatch, cluster, writer):
    host = stand_in(monkeypatch, KubeHost(cluster))
    host.put("/proc/sys/vm/swappiness", "60\n")
    settings = host.settings()
    assert "msg" not in writer({"k8s-join": settings}, secrets={settings["joinTokenRef"]: TOKEN})
    return host


def is_in_cluster(host, cluster):
    is_cordoned = any(node["spec"].get("unschedulable") for node in cluster.nodes.values())
    return host.exists("/etc/kubernetes/kubelet.conf") and not is_cordoned


@pytest.mark.safeguard
@pytest.mark.parametrize("first", [role, play, fleet])
@pytest.mark.parametrize("second", [role, play, fleet])
def test_a_worker_leaves_its_cluster_only_by_name(monkeypatch, cluster, first, second):
    host = join(monkeypatch, cluster, first)

    result = second(SYSCTL)
    run_agent(host)

    assert is_in_cluster(host, cluster)
    if first is second is fleet:
        assert "k8s-join: absent" in result["msg"]
    else:
        assert "msg" not in result
        assert result["unlisted"] == ["k8s-join"]
    assert second({**SYSCTL, "k8s-join": "absent"})["removed"] == ["k8s-join"]
    assert not host.exists("/etc/kubernetes/kubelet.conf")
    assert_quiet(host, lambda: second({**SYSCTL, "k8s-join": "absent"}))


def test_a_fleet_removes_the_harmless_units_that_it_brought(host):
    fleet({**SYSCTL, "cpu": UNITS["cpu"]})
    task("hugepages", pages_2m=[64])

    result = fleet(SYSCTL)

    assert result["removed"] == ["cpu"]
    assert result["unlisted"] == ["hugepages"]


def test_a_disturbing_removal_waits_on_every_route(host):
    fleet({"iommu": {}, **VFIO})
    skipping_cpu = fleet(SYSCTL, only=["sysctl", "iommu", "vfio"])
    through_helper = ask(SECTION, units=SYSCTL, writer="fleet")
    for result in (skipping_cpu, fleet(SYSCTL, check=True), fleet(SYSCTL), through_helper):
        assert result["removing"] == ["iommu", "vfio"]
        assert result["section"]["state"] == "PROGRESSING"
        assert result["todo"] == []
        assert describe_progress(result["units"]) == "progressing (removal needs consent)"
        assert "vfio: absent in bcd_converge_overrides" in describe_for_task(result, "one")[-1]
    run_agent(host)
    assert is_passed_through(host)
    assert [unit["absent"] for unit in status_result()["units"]] == [False, False, False]


@pytest.mark.parametrize(
    ("advice", "stays"),
    [
        (lambda: fleet({**SYSCTL, "vfio": "absent"}), False),
        (lambda: fleet({**SYSCTL, "vfio": "overridden"}), False),
        (lambda: fleet(SYSCTL, known=["vfio"]), False),
        (lambda: fleet(SYSCTL, only=["vfio"]), False),
        (lambda: task("vfio", state="absent"), False),
        (pass_through, True),
    ],
)
def test_each_advice_ends_the_wait(host, advice, stays):
    fleet(VFIO)
    assert "msg" in fleet(SYSCTL)
    advice()
    assert fleet(SYSCTL)["section"]["state"] == "CONVERGED"
    assert is_passed_through(host) is stays


@pytest.mark.parametrize("consent", [{"known": ["cpu"]}, {"force_leave": True}], ids=str)
def test_consent_for_another_unit_does_not_count(host, consent):
    fleet(VFIO)
    assert fleet(SYSCTL, **consent)["removing"] == ["vfio"]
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
    fleet({"cpu": UNITS["cpu"]})
    predicted = Outcome("cpu", changed=False, state="progressing", **prediction)
    monkeypatch.setattr(scope, "reconcile_unit", lambda *_args: predicted)
    assert fleet(SYSCTL)["removing"] == ["cpu"]


def test_keep_units_false_removes_what_the_section_lacks_and_waits_for_a_tasks_disturbing_unit(host):
    role({"cpu": UNITS["cpu"]})
    task("hugepages", pages_2m=[64])
    task("kernel_arguments", arguments=["numa_balancing=disable"], exclusive=False)
    pass_through()

    result = role(SYSCTL, keep_units=False)

    assert result["removed"] == ["hugepages", "cpu"]
    assert result["removing"] == ["vfio"]
    assert result["unlisted"] == ["kernel-arguments"]


def test_selecting_a_unit_that_the_inventory_has_dropped_is_refused(host):
    role(VFIO)
    assert "vfio: absent" in role(SYSCTL, only=["vfio"])["msg"]
    assert is_passed_through(host)


@pytest.mark.parametrize(
    ("units", "state"),
    [(SYSCTL, "converged"), ({"sysctl": {"net.no.such_key": 1}}, "progressing"), ({"tpu-driver": {}}, "failed")],
)
def test_a_section_has_the_state_of_a_module(host, units, state):
    result = role(units, fail_on="never")
    assert result["state"] == state
    assert status_of(result)["state"] == state


def test_a_section_does_not_lift_the_limit_of_a_task(host):
    role(SYSCTL, max_disruption="none")
    pass_through(max_disruption="none")
    role(SYSCTL)
    run_agent(host)
    assert not is_passed_through(host)
    task("vfio", state="absent")
    assert accepted_config(host).host.max_disruption == "gpu"


def test_a_rollback_keeps_the_unit_that_a_task_added_meanwhile(host):
    role(SYSCTL)
    record_rollout(host, "applying", {})
    pass_through()
    assert record_rollout(host, "rolling_back", {"remove_units": True})["units"]
    assert is_passed_through(host)


# -- absent and unmanaged


@pytest.mark.parametrize("run", [role, play])
def test_absent_is_refused_for_a_unit_that_would_stay_in_effect(host, run):
    run({"hugepages": {"pages2m": 64}})

    for result in (run({"hugepages": "absent"}), task("hugepages", state="absent")):
        assert "Use unmanaged" in result["msg"]
        assert "count to 0" in result["msg"]
    assert "hugepages" in accepted(host)
    assert run({"hugepages": "unmanaged"})["removed"] == ["hugepages"]


def test_unmanaged_is_refused_for_a_unit_whose_removal_undoes_it(host):
    pass_through()
    for result in (role({"vfio": "unmanaged"}), task("vfio", state="unmanaged")):
        assert "Use absent" in result["msg"]
    assert is_passed_through(host)


def test_a_null_override_is_nothing_on_a_host_without_the_unit(host):
    result = role({**SYSCTL, "k8s-join": "overridden", "hugepages": "overridden"})
    assert [unit["unit"] for unit in result["units"]] == ["sysctl"]


# -- NodeSpecs


def sign(host, units):
    plane = ControlPlane()
    host.put(CONFIG, plane.config())
    return play(None, signed_spec=plane.desired_state(generation=1, host=units))


@pytest.mark.parametrize("send", [lambda host, units: spec(units), sign], ids=["unsigned", "signed"])
def test_a_spec_removes_at_once_whatever_it_lacks(host, send):
    role({"cpu": UNITS["cpu"]})
    pass_through()

    assert send(host, SYSCTL)["removed"] == ["cpu", "vfio"]
    assert not is_passed_through(host)


def test_a_wait_fails_no_spec(host):
    result = spec({"sysctl": {"net.no.such_key": 1}})
    assert result["section"]["state"] == "PROGRESSING"
    assert "msg" not in result


@pytest.mark.parametrize(
    "run",
    [
        lambda: role({"vfio": "absent"}),
        lambda: role(SYSCTL, keep_units=False),
        lambda: fleet(SYSCTL, known=["vfio"]),
        lambda: task("vfio", state="absent"),
        lambda: task("vfio", state="absent", exclusive=True),
        lambda: pass_through(state="absent"),
    ],
)
def test_no_other_writer_removes_what_a_spec_brought(host, run):
    spec(VFIO, generation=1)
    run()
    run_agent(host)
    assert is_passed_through(host)


def test_a_late_spec_changes_nothing_without_complete(host):
    spec(VFIO, generation=1)
    spec(SYSCTL, generation=2)

    assert spec(VFIO, generation=1)["section"]["reason"] == "StaleGeneration"
    assert not is_passed_through(host)


# -- all units merge


@pytest.mark.slow
def test_a_section_leaves_every_unit_of_a_task_alone(monkeypatch):
    host = stand_in(monkeypatch, WholeHost())
    for unit, settings in UNITS.items():
        assert "msg" not in ask(UNIT, unit=unit, settings=settings)

    result = role({})

    assert not result["changed"]
    assert result["unlisted"] == list(UNITS)
    assert accepted(host).keys() == UNITS.keys()


@pytest.mark.slow
def test_the_units_of_a_task_follow_a_new_layout_as_the_preview_says(monkeypatch):
    stand_in(monkeypatch, WholeHost())
    play(UNITS)
    layout = {"mig-layout": {**UNITS["mig-layout"], "gpus": [{"select": {"index": 0}, "layout": "7g.80gb"}]}}

    for result in (role(layout, check=True), role(layout)):
        step = result["units"][0]["steps"][-1]
        assert step["action"] == "Apply the host's settings of gpu-sharing, container-toolkit again"
        assert "warnings" not in result
    assert not any(unit["steps"] for unit in status_result()["units"])


def gpu(index, **settings):
    return {"select": {"index": index}, **settings}


@pytest.mark.parametrize(
    ("unit", "first", "second", "merged"),
    [
        ("sysctl", {"vm.a": 1}, {"vm.b": 2}, {"vm.a": "1", "vm.b": "2"}),
        ("kernel-modules", {"load": ["tun"]}, {"load": ["kvm"]}, {"load": ["kvm", "tun"]}),
        ("kernel-arguments", {"arguments": ["a=1", "b"]}, {"arguments": ["a=2"]}, {"arguments": ["a=2", "b"]}),
        ("hugepages", {"pages2m": 8}, {"pages1g": 2}, {"pages2m": 8, "pages1g": 2, "perNuma": False}),
        ("hugepages", {"pages2m": 8, "perNuma": True}, {"pages2m": [2, 4]}, {"pages2m": [2, 4]}),
        ("cpu", {"governor": "performance"}, {"isolate": "2-3"}, {"governor": "performance", "isolate": "2-3"}),
        ("iommu", {"passthrough": False}, {}, {"passthrough": False}),
        ("vfio", {"gpus": [gpu(0)]}, {"gpus": [gpu(1)]}, {"gpus": [gpu(1), gpu(0)]}),
        ("nvidia-driver", {"branch": "580", "open": True}, {"version": "590.1"}, {"version": "590.1", "open": True}),
        ("nvidia-driver", {"version": "590.1"}, {"branch": "580"}, {"branch": "580"}),
        ("fabric-manager", {"holdKernel": True}, {}, {"holdKernel": True}),
        ("gpu-settings", {"powerLimitWatts": 400}, {"ecc": True}, {"powerLimitWatts": 400, "ecc": True}),
        (
            "gpu-settings",
            {"gpus": [gpu(0, powerLimitWatts=400), gpu(1, ecc=False)]},
            {"gpus": [gpu(0, ecc=True)]},
            {"gpus": [gpu(0, powerLimitWatts=400, ecc=True), gpu(1, ecc=False)]},
        ),
        (
            "mig-layout",
            {"layout": "off"},
            {"gpus": [gpu(1, layout="7g.80gb")]},
            {"layout": "off", "gpus": [gpu(1, layout="7g.80gb")]},
        ),
        ("gpu-sharing", {"mode": "mps", "replicas": 2}, {"replicas": 4}, {"mode": "mps", "replicas": 4}),
        ("container-toolkit", {"cdiOnly": True, "hold": True}, {"cdi": False}, {"hold": True, "cdi": False}),
        ("k8s-join", {"labels": {"a": "1"}}, {"labels": {"b": "2"}}, {"labels": {"a": "1", "b": "2"}}),
    ],
)
def test_a_second_task_adds_to_the_first(host, unit, first, second, merged):
    edit_asked(host, units={unit: first}, writers={"units": {unit: {"task": []}}})

    assert Merge(Policy(), registry.unit, host, StateFiles(host)).set(unit, second) == merged


def test_per_numa_of_one_task_never_rescales_the_pages_of_another(host):
    task("hugepages", pages_2m=[64], per_numa=True)

    assert "Set the same value for both" in task("hugepages", pages_1g=[0])["msg"]
    assert "msg" not in task("hugepages", transparent="never")
    assert "msg" not in task("hugepages", pages_1g=[0], per_numa=True)
    assert accepted(host)["hugepages"] == {"pages2m": 64, "pages1g": 0, "perNuma": True, "transparent": "never"}


@pytest.mark.slow
def test_tasks_may_name_one_gpu_in_different_ways_and_in_any_order(server):
    def limit(select, watts):
        return task("gpu_settings", gpus=[{"select": select, "power_limit_watts": watts}])

    limit({"index": 0}, 300)
    for is_first in (True, False):
        assert limit({"uuid": uuids(server)[0]}, 350)["changed"] is is_first
        outranked = limit({"model": "*"}, 400)
        assert outranked["changed"] is is_first
        assert "powerLimitWatts does not apply to uuid" in outranked["warnings"][0]
    assert query(server, "power.limit") == ["350.00", "400.00"]


@pytest.fixture
def server(monkeypatch):
    server = stand_in(monkeypatch, WholeHost())
    role({"nvidia-driver": UNITS["nvidia-driver"]})
    return server


def query(server, field):
    argv = ("nvidia-smi", f"--query-gpu={field}", "--format=csv,noheader,nounits")
    return server.programs["nvidia-smi"](server, argv).out.split()


@pytest.mark.slow
def test_a_host_wide_value_wins_over_entries_that_would_leave_it_no_gpu(server):
    role({"gpu-settings": {"gpus": [{"select": {"model": "*"}, "powerLimitWatts": 500}]}})
    task("gpu_settings", power_limit_watts=400)
    assert query(server, "power.limit") == ["400.00", "400.00"]


@pytest.mark.slow
def test_a_host_wide_value_names_the_gpu_that_another_task_has_set_apart(server):
    task("gpu_settings", gpus=[{"select": {"index": 0}, "power_limit_watts": 300}])
    [advice] = task("gpu_settings", power_limit_watts=400)["advice"]
    assert "powerLimitWatts does not apply to index 0" in advice
    assert query(server, "power.limit") == ["300.00", "400.00"]

    task("gpu_settings", power_limit_watts=400, exclusive=True)
    assert query(server, "power.limit") == ["400.00", "400.00"]


def as_task(layout):
    return task("mig_layout", **layout)


def as_reverted_inventory(layout):
    result = role({"mig-layout": layout})
    assert "msg" not in role(SYSCTL)
    return result


@pytest.mark.safeguard
@pytest.mark.parametrize("give_up", [as_task, as_reverted_inventory])
@pytest.mark.parametrize("busy", [[0], [0, 1]])
def test_the_agent_does_not_carry_out_a_change_that_was_given_up(server, give_up, busy):
    for index in busy:
        server.machine.occupy(index, pid=4242 + index)
    server.sync()
    assert "msg" in give_up({"layout": "7g.80gb"})
    modes = query(server, "mig.mode.current")
    assert modes[0] == "Disabled"

    for card in server.machine.cards:
        card.processes.clear()
    server.sync()
    run_agent(server)
    assert query(server, "mig.mode.current") == modes

    assert "msg" not in task("mig_layout", layout="7g.80gb")
    assert query(server, "mig.mode.current") == ["Enabled", "Enabled"]
