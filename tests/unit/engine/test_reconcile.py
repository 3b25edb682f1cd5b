# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reconcile loop: step groups, barriers, follow-ups, tries, queries, the read-back check and killed passes."""

from __future__ import annotations

from typing import Any, Callable, NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Failure, Outcome, Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost, deferred
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.settings import Field
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import STATE
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, remove, run, set_value, write
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady, Refused, StepFailed
from tests.unit.fakes.fake_host import FakeHost, Killed

A, B, DONE = "/etc/a", "/etc/b", "/var/done"


class State(NamedTuple):
    host: Any


def unit(plan: Callable[[Any, History], Plan], absent: Callable[[Any, History], Plan] | None = None) -> Unit:
    """A unit whose planner may read the host as it likes."""
    return Unit(
        name="sample",
        fields=(Field("want", "want", (str,)),),
        check=lambda given: given,
        probe=lambda host, _settings, _history: State(host),
        plan=lambda _settings, now, history: plan(now.host, history),
        absent=lambda now, history: (absent or plan)(now.host, history),
    )


def converge_unit(host: Any, made: Unit, *, max_disruption: str = "gpu", records: StateFiles | None = None) -> Outcome:
    return converge(Goal(made, {"want": "it"}), host, records or StateFiles(host), max_disruption)


def actions(outcome: Outcome) -> list[tuple[str, bool]]:
    return [(line.action, line.done) for line in outcome.steps]


def keeps_files(*paths: str) -> Unit:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        for path in paths:
            if host.read(path) != "ours\n":
                todo.add(write(path, "ours\n", f"write {path}", group=path))
        return todo.plan()

    return unit(plan)


def test_a_pass_converges_and_the_next_one_changes_nothing() -> None:
    host = FakeHost({A: "edited\n"})
    first = converge_unit(host, keeps_files(A, B))
    assert first.state == "converged"
    assert first.changed is True
    assert actions(first) == [(f"write {A}", True), (f"write {B}", True)]
    assert first.diff[0] == {"before_header": A, "after_header": A, "before": "edited\n", "after": "ours\n"}
    second = converge_unit(host, keeps_files(A, B))
    assert second.state == "converged"
    assert second.changed is False
    assert second.steps == ()
    assert second.diff == ()


def test_check_mode_plans_the_same_steps_and_touches_nothing() -> None:
    host = FakeHost({A: "edited\n"})
    before = dict(host.files)
    planned = converge_unit(PredictedHost(host), keeps_files(A, B))
    assert planned.state == "progressing"
    assert planned.changed is True
    assert host.files == before
    assert host.calls == []
    taken = converge_unit(host, keeps_files(A, B))
    assert [line.action for line in planned.steps] == [line.action for line in taken.steps]
    assert planned.diff == taken.diff


def test_a_changed_mode_appears_in_the_diff() -> None:
    def plan(host: Any, _history: History) -> Plan:
        seen = host.file(A)
        return Plan() if seen.mode == 0o600 else Plan((write(A, seen.text, f"write {A}", mode=0o600),))

    outcome = converge_unit(FakeHost({A: "x\n"}), unit(plan))
    assert outcome.changed
    assert outcome.diff[0]["before_header"] == f"{A} (mode 0644)"
    assert outcome.diff[0]["after_header"] == f"{A} (mode 0600)"


def test_a_failed_step_ends_only_its_own_group() -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        if host.read(A) is None:
            todo.add(run(("false",), "break", group="a"), write(A, "ours\n", f"write {A}", group="a"))
        if host.read(B) is None:
            todo.add(write(B, "ours\n", f"write {B}", group="b"))
        return todo.plan()

    host = FakeHost(programs={"false": lambda _host, _argv: Answer(1, "", "it is broken")})
    outcome = converge_unit(host, unit(plan))
    assert actions(outcome) == [("break", False), (f"write {B}", True)]
    assert host.text(A) is None
    assert host.text(B) == "ours\n"
    assert outcome.failure is not None
    assert outcome.failure.reason == "StepFailed"
    assert outcome.failure.retryable is True
    assert outcome.state == "progressing"
    assert outcome.failure.message == "Cannot break: false exited with 1: it is broken."
    assert outcome.changed


def test_a_failed_step_without_a_group_stops_all_later_steps() -> None:
    def plan(host: Any, _history: History) -> Plan:
        return (
            Plan((run(("false",), "break"), write(B, "x", f"write {B}", group="b"))) if host.read(B) is None else Plan()
        )

    host = FakeHost(programs={"false": lambda _host, _argv: Answer(1, "", "no")})
    outcome = converge_unit(host, unit(plan))
    assert host.text(B) is None
    assert actions(outcome) == [("break", False)]


def test_a_step_without_effect_fails_the_read_back_check() -> None:
    def plan(host: Any, _history: History) -> Plan:
        return Plan() if host.read(DONE) else Plan((run(("liar",), "do it"),))

    outcome = converge_unit(FakeHost(programs={"liar": lambda _host, _argv: Answer(0, "All done.")}), unit(plan))
    assert outcome.failure is not None
    assert outcome.failure.message.startswith("Step 'do it' succeeded but had no effect: the host did not change.")
    assert outcome.state == "progressing"


@pytest.mark.parametrize("check", [False, True])
def test_a_file_that_was_written_in_between_is_removed_again(check: bool) -> None:
    def plan(host: Any, _history: History) -> Plan:
        if host.read(A) == "damaged":
            return Plan((remove(A, "remove what is damaged"),))
        if host.read(B) is None:
            return Plan((write(A, "pending", "note what is pending"), write(B, "done", "do it")))
        return Plan((remove(A, "nothing is pending"),)) if host.read(A) else Plan()

    host = FakeHost({A: "damaged"})
    outcome = converge_unit(PredictedHost(host) if check else host, unit(plan))
    assert outcome.failure is None
    assert [line.action for line in outcome.steps] == [
        "remove what is damaged",
        "note what is pending",
        "do it",
        "nothing is pending",
    ]


@pytest.mark.parametrize("check", [False, True])
def test_steps_that_keep_undoing_each_other_are_reported(check: bool) -> None:
    def plan(host: Any, _history: History) -> Plan:
        return Plan((write(A, "x", "write it"),)) if host.read(A) is None else Plan((remove(A, "remove it"),))

    host = FakeHost()
    outcome = converge_unit(PredictedHost(host) if check else host, unit(plan))
    assert outcome.state == "progressing"
    assert len(outcome.steps) < 10
    assert check or (outcome.failure is not None and "succeeded but had no effect" in outcome.failure.message)


def test_a_value_that_the_kernel_ignores_is_reported_with_the_current_value() -> None:
    def plan(host: Any, _history: History) -> Plan:
        return Plan() if host.read(A) == "4100\n" else Plan((set_value(A, "4100", "set it to 4100"),))

    host = FakeHost({A: "0\n"}, kernel={A: lambda _host, _path, _value: "4096\n"})
    outcome = converge_unit(host, unit(plan))
    assert outcome.failure is not None
    assert outcome.failure.message == (
        "Step 'set it to 4100' succeeded but had no effect: the kernel kept 4096. Use a value that the kernel accepts."
    )


def test_a_planner_sees_the_failed_groups_and_plans_again() -> None:
    def plan(host: Any, history: History) -> Plan:
        todo = PlanBuilder()
        if "a" not in history.failed:
            todo.add(run(("false",), "break", group="a"))
        elif host.read(B) is None:
            todo.add(write(B, "without a", f"write {B}", group="b"))
        return todo.plan()

    host = FakeHost(programs={"false": lambda _host, _argv: Answer(1, "", "it is broken")})
    outcome = converge_unit(host, unit(plan))
    assert actions(outcome) == [("break", False), (f"write {B}", True)]
    assert host.text(B) == "without a"
    assert outcome.failure is not None


def test_a_refusal_writes_nothing_and_is_final() -> None:
    def plan(_host: Any, _history: History) -> Plan:
        raise Refused("sample: no")

    host = FakeHost()
    outcome = converge_unit(host, unit(plan))
    assert outcome.state == "failed"
    assert outcome.failure == Failure("Refused", "sample: no", False)
    assert host.calls == []


def test_a_refusal_after_a_step_is_a_failure_that_is_not_retryable() -> None:
    def plan(host: Any, _history: History) -> Plan:
        if host.read(A):
            raise Refused("sample: no")
        return Plan((write(A, "x", f"write {A}"),))

    outcome = converge_unit(FakeHost(), unit(plan))
    assert outcome.state == "failed"
    assert outcome.failure == Failure("StepFailed", "sample: no", False)
    assert outcome.changed


def test_a_probe_that_is_not_ready_makes_the_unit_wait() -> None:
    def plan(_host: Any, _history: History) -> Plan:
        raise NotReady("sample: the driver does not answer")

    outcome = converge_unit(FakeHost(), unit(plan))
    assert outcome.state == "progressing"
    assert outcome.failure is None
    assert outcome.pending[0][:2] == ("NotReady", "sample: the driver does not answer")


@pytest.mark.parametrize(("ceiling", "runs"), [("none", False), ("service", True), ("gpu", True)])
def test_a_step_above_max_disruption_is_held_back(ceiling: str, runs: bool) -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        if host.read(DONE) is None:
            todo.add(run(("restart",), "restart it", group="a", disruption="service"))
        if host.read(B) is None:
            todo.add(write(B, "ours\n", f"write {B}", group="b"))
        return todo.plan()

    def restart(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        host.put(DONE, "yes\n")
        return Answer(0, "")

    host = FakeHost(programs={"restart": restart})
    outcome = converge_unit(host, unit(plan), max_disruption=ceiling)
    assert actions(outcome) == [("restart it", runs), (f"write {B}", True)]
    assert outcome.state == ("converged" if runs else "progressing")
    assert [wait.reason for wait in outcome.pending] == ([] if runs else ["HeldBack"])
    if not runs:
        assert "max_disruption: service" in outcome.pending[0].message


def test_a_barrier_waits_until_it_has_taken_effect() -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        if host.read(A) is None:
            effects = (Effect("file", A, "up\n"),)
            todo.add(run(("start",), "start it", group="a", barrier=True, settle=30, effects=effects))
        elif host.now < 3 and not host.predicted:
            with todo.group("a"):
                todo.wait("NotReady", "sample: it does not answer yet")
        if host.read(B) is None and (host.read(A) is None or host.predicted or host.now >= 3):
            todo.add(write(B, "after\n", f"write {B}", group="a"))
        return todo.plan()

    def start(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        host.put(A, "up\n")
        return Answer(0, "")

    host = FakeHost(programs={"start": start})
    outcome = converge_unit(host, unit(plan))
    assert actions(outcome) == [("start it", True), (f"write {B}", True)]
    assert host.now >= 3
    assert outcome.state == "converged"


def test_a_barrier_also_waits_while_the_probe_is_not_ready() -> None:
    def plan(host: Any, _history: History) -> Plan:
        if host.read(A) is None:
            return Plan((run(("start",), "start it", barrier=True, settle=30, effects=(Effect("file", A, "up"),)),))
        if host.now < 3:
            raise NotReady("sample: no answer yet")
        return Plan() if host.read(B) else Plan((write(B, "x", f"write {B}"),))

    def start(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        host.put(A, "up\n")
        return Answer(0, "")

    host = FakeHost(programs={"start": start})
    outcome = converge_unit(host, unit(plan))
    assert outcome.state == "converged"
    assert host.text(B) == "x"
    assert 3 <= host.now < 30


def test_a_final_not_ready_does_not_hide_held_back_steps() -> None:
    def plan(host: Any, _history: History) -> Plan:
        if host.read(A):
            raise NotReady("sample: no answer yet")
        return Plan(
            (run(("x",), "restart it", group="b", disruption="service"), write(A, "x", f"write {A}", group="a"))
        )

    outcome = converge_unit(FakeHost(), unit(plan), max_disruption="none")
    assert [wait.reason for wait in outcome.pending] == ["NotReady", "HeldBack"]


def makes(path: str) -> Callable[[FakeHost, tuple[str, ...]], Answer]:
    def program(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        host.put(path, "made")
        return Answer(0, "")

    return program


def test_a_step_without_a_group_waits_for_groups_paused_at_a_barrier() -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        with todo.group("gpu0"):
            if host.read("/mode") is None:
                todo.add(run(("mode",), "set the mode", barrier=True, effects=(Effect("file", "/mode"),)))
            if host.read("/instance") is None:
                todo.add(run(("create",), "create the instance", effects=(Effect("file", "/instance"),)))
        if host.read("/clients") is None:
            todo.add(write("/clients", "x", "start the clients again"))
        return todo.plan()

    host = FakeHost(programs={"mode": makes("/mode"), "create": makes("/instance")})
    order = ["set the mode", "create the instance", "start the clients again"]
    assert [line.action for line in converge_unit(PredictedHost(host), unit(plan)).steps] == order
    assert [line.action for line in converge_unit(host, unit(plan)).steps] == order


def test_a_run_with_tries_is_attempted_once_per_boot_and_then_waits() -> None:
    def plan(host: Any, history: History) -> Plan:
        todo = PlanBuilder()
        with todo.group("gpu0"):
            result = history.tried.get("reset gpu0")
            if host.boot_id() != "first-boot":
                return Plan()
            if result is None:
                todo.add(run(("reset",), "reset gpu0", tries="reset gpu0"))
            else:
                todo.wait("RebootRequired", f"sample: gpu0 waits for a reset ({result}): reboot the node")
        return todo.plan()

    calls = []

    def reset(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        calls.append(argv)
        return Answer(255, "not supported")

    host = FakeHost(programs={"reset": reset})
    for _again in range(2):
        outcome = converge_unit(host, unit(plan))
        assert outcome.failure is None
        assert outcome.state == "progressing"
        assert outcome.changed is False
        assert "not supported" in outcome.pending[0].message
    assert len(calls) == 1
    host.reboot()
    assert converge_unit(host, unit(plan)).state == "converged"


def test_one_dead_device_ends_only_its_own_group() -> None:
    def probe(host: Any, _settings: Any, _history: Any) -> Any:
        def device(number: str) -> str:
            result = host.ask(("tool", number))
            if result.rc:
                raise StepFailed(f"sample: device {number} is lost: replace it", retryable=False)
            return str(result.out)

        return {number: deferred(device, number) for number in "01"}

    def plan(_settings: Any, now: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        for number in "01":
            with todo.group(f"device {number}"):
                todo.note(f"device {number} says {now[number]}")
        return todo.plan()

    made = unit(lambda _host, _history: Plan())._replace(probe=probe, plan=plan)
    host = FakeHost(programs={"tool": lambda _host, argv: Answer(15 if argv[1] == "0" else 0, "well")})
    outcome = converge_unit(host, made)
    assert outcome.notes == ("device 1 says well",)
    assert outcome.failure == Failure("StepFailed", "sample: device 0 is lost: replace it", False)


def test_a_bug_fails_the_unit_and_names_its_location() -> None:
    outcome = converge_unit(FakeHost({A: "[N/A]"}), unit(lambda host, _history: Plan(notes=(str(int(host.read(A))),))))
    assert outcome.failure is not None
    assert outcome.failure.retryable is False
    assert outcome.state == "failed"
    assert "[N/A]" in outcome.failure.message
    assert "test_reconcile.py line " in outcome.failure.message


def test_a_step_without_effect_is_not_a_change() -> None:
    host = FakeHost(programs={"liar": lambda _host, _argv: Answer(0, "All done.")})
    made = unit(lambda _host, _history: Plan((run(("liar",), "do it"),)))
    assert converge_unit(host, made).changed is False


def owing() -> Unit:
    """Two files, each of which a tool has to compile; the tool's result is not readable."""

    def plan(host: Any, history: History) -> Plan:
        todo = PlanBuilder()
        for path in (A, B):
            if host.read(path) != "ours\n":
                todo.add(write(path, "ours\n", f"write {path}", schedules=("compile",)))
        if todo.plan().steps or "compile" in history.follow_ups:
            todo.add(run(("compile",), "compile", completes=("compile",)))
        return todo.plan()

    return unit(plan)


def compiled(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
    host.put(DONE, (host.text(A) or "") + (host.text(B) or ""))
    return Answer(0, "")


@pytest.mark.parametrize("at", range(1, 12))
def test_no_follow_up_is_lost_wherever_the_pass_is_killed(at: int) -> None:
    host = FakeHost(programs={"compile": compiled})
    host.kill_at = at
    try:
        converge_unit(host, owing())
    except Killed:
        host.kill_at = 0
    after = converge_unit(host, owing())
    assert after.state == "converged"
    assert host.text(DONE) == "ours\nours\n"
    assert converge_unit(host, owing()).changed is False


def test_a_follow_up_that_is_no_longer_planned_is_dropped() -> None:
    host = FakeHost({A: "ours\n", f"{STATE}/owed.json": '{"units": {"sample": ["load x"]}, "version": 1}'})
    assert converge_unit(host, keeps_files(A)).state == "converged"
    assert StateFiles(host).history("sample").follow_ups == frozenset()


def test_a_failed_follow_up_stays_pending_until_it_succeeds() -> None:
    host = FakeHost(programs={"compile": lambda _host, _argv: Answer(1, "", "full")})
    assert converge_unit(host, owing()).state == "progressing"
    host.programs["compile"] = compiled
    mended = converge_unit(host, owing())
    assert actions(mended) == [("compile", True)]
    assert mended.state == "converged"


def resetting() -> Unit:
    """A unit that stops a service to reset two devices, the second once the first has been tried, and starts it."""

    def plan(host: Any, history: History) -> Plan:
        todo = PlanBuilder()
        due = [name for name in ("a", "b") if host.read(f"/dev/{name}") != "reset\n" and name not in history.failed]
        if due:
            todo.add(run(("stop",), "stop the service", schedules=("start",), group="service"))
            todo.add(run(("reset", due[0]), f"reset {due[0]}", group=due[0]))
        if due or "start" in history.follow_ups:
            todo.add(run(("start",), "start the service", completes=("start",), group="started"))
        return todo.plan()

    return unit(plan)


def resets(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    if argv[1] == "a" or host.text("/service") != "stopped\n":
        return Answer(1, "", "in use")
    host.put(f"/dev/{argv[1]}", "reset\n")
    return Answer(0, "")


def serves(state: str) -> Callable[[FakeHost, tuple[str, ...]], Answer]:
    def program(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        host.put("/service", f"{state}\n")
        return Answer(0, "")

    return program


def test_a_restarted_service_may_be_stopped_once_more() -> None:
    host = FakeHost(programs={"reset": resets, "stop": serves("stopped"), "start": serves("running")})
    outcome = converge_unit(host, resetting())
    assert actions(outcome) == [
        ("stop the service", True),
        ("reset a", False),
        ("start the service", True),
        ("stop the service", True),
        ("reset b", True),
        ("start the service", True),
    ]
    assert host.text("/dev/b") == "reset\n"
    assert host.text("/service") == "running\n"


def test_a_failed_probe_while_a_service_is_stopped_does_not_prevent_another_stop() -> None:
    """If the devices cannot be probed, the service is not stopped, and is started if it already was."""
    probes = 0

    def plan(host: Any, history: History) -> Plan:
        nonlocal probes
        probes += 1
        todo = PlanBuilder()
        due = [] if probes == 2 else [name for name in ("b", "c") if host.read(f"/dev/{name}") != "reset\n"]
        if due:
            todo.add(run(("stop",), "stop the service", schedules=("start",), group="service"))
            todo.add(run(("reset", due[0]), f"reset {due[0]}", group=due[0]))
        if len(due) < 2 and (due or "start" in history.follow_ups):  # else it stays stopped for the next one
            todo.add(run(("start",), "start the service", completes=("start",), group="started"))
        return todo.plan()

    host = FakeHost(programs={"reset": resets, "stop": serves("stopped"), "start": serves("running")})
    outcome = converge_unit(host, unit(plan))
    assert outcome.failure is None
    stops = ["stop the service", "reset b", "start the service", "stop the service", "reset c", "start the service"]
    assert [line for line, _done in actions(outcome)] == stops
    assert host.text("/dev/c") == "reset\n"
    assert host.text("/service") == "running\n"


def test_the_read_back_check_fails_a_step_even_if_its_follow_up_runs_each_time() -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        todo.add(
            run(("enable",), "enable it", schedules=("reload",)), run(("reload",), "reload", completes=("reload",))
        )
        return todo.plan()

    nothing = {name: (lambda _host, _argv: Answer(0, "")) for name in ("enable", "reload")}
    host = FakeHost(programs=nothing)
    outcome = converge_unit(host, unit(plan))
    assert outcome.failure is not None
    assert "Step 'enable it' succeeded but had no effect" in outcome.failure.message
    assert host.calls.count("reload") <= 2


def test_a_held_back_step_has_no_follow_up() -> None:
    """A service that is not stopped, because of max_disruption, is not started again either."""

    def plan(host: Any, history: History) -> Plan:
        todo = PlanBuilder()
        todo.add(run(("stop",), "stop it", schedules=("start",), group="service", disruption="gpu"))
        todo.add(run(("start",), "start it", completes=("start",), group="started"))
        return todo.plan()

    host = FakeHost(programs={"stop": serves("stopped"), "start": serves("running")})
    outcome = converge_unit(host, unit(plan), max_disruption="none")
    assert outcome.failure is None
    assert host.text("/service") is None
    assert [wait.reason for wait in outcome.pending] == ["HeldBack"]
    assert actions(outcome) == [("stop it", False)]


def short_pool(host: FakeHost, path: str, value: str) -> str:
    """A kernel that finds 40 pages at most."""
    return f"{min(int(value), int(host.text('/memory') or 0))}\n"


def pool() -> Unit:
    path = "/sys/pool"

    def plan(host: Any, history: History) -> Plan:
        now = host.read(path).strip()
        todo = PlanBuilder()
        if now != "64":
            again = f"{path}=64" in history.tried
            todo.add(set_value(path, "64", f"set {path} to 64", tries=True, retry=again))
            if again:
                todo.wait("NotReady", f"sample: 64 pages asked for, {now} there")
        return todo.plan()

    return unit(plan)


def test_a_retry_without_effect_in_one_boot_is_no_change() -> None:
    host = FakeHost({"/sys/pool": "0\n", "/memory": "40"}, kernel={"/sys/pool": short_pool})
    first = converge_unit(host, pool())
    assert first.changed is True
    assert first.state == "progressing"
    assert first.failure is None
    for _again in range(2):
        again = converge_unit(host, pool())
        assert again.changed is False
        assert again.state == "progressing"
        assert converge_unit(PredictedHost(host), pool()).changed is False
    host.put("/memory", "64")
    healed = converge_unit(host, pool())
    assert healed.changed is True
    assert healed.state == "converged"
    assert host.text("/sys/pool") == "64\n"
    assert "64" not in (host.text(f"{STATE}/tried.json") or "")


def test_tries_from_another_boot_are_ignored() -> None:
    host = FakeHost({"/sys/pool": "0\n", "/memory": "40"}, kernel={"/sys/pool": short_pool})
    converge_unit(host, pool())
    host.reboot()
    assert StateFiles(host).history("sample").tried == {}


def test_a_query_is_run_on_private_files_and_the_planner_is_called_again() -> None:
    def plan(host: Any, history: History) -> Plan:
        result = history.ask(("judge", "{candidate}"), (("candidate", "text"),))
        return Plan((write(A, result.out, f"write {A}"),)) if host.read(A) is None else Plan()

    outcome = converge_unit(FakeHost(programs={"judge": lambda _host, _argv: Answer(0, "good\n")}), unit(plan))
    assert outcome.state == "converged"


def test_an_answer_is_kept_until_a_step_is_applied_and_needs_no_new_probe() -> None:
    probes = []

    def plan(host: Any, history: History) -> Plan:
        result = [history.ask(("policy", package)).out for package in "ab"]
        return Plan(notes=tuple(result)) if host.read(A) else Plan((run(("update",), "update"),))

    made = unit(plan)

    def probe(host: Any, settings: Any, history: Any) -> Any:
        probes.append(1)
        return made.probe(host, settings, history)

    counted = made._replace(probe=probe)

    def policy(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        return Answer(0, "new" if host.text(A) else "old")

    host = FakeHost(programs={"update": makes(A), "policy": policy})
    assert converge_unit(host, counted).notes == ("new", "new")
    assert len(probes) == 2


def test_a_query_of_a_program_not_yet_installed_ends_its_group_as_unknown() -> None:
    def plan(host: Any, history: History) -> Plan:
        todo = PlanBuilder()
        if host.read(A) is None:
            effects = (Effect("file", A), Effect("program", "apt-cache", "the lists are fetched"))
            todo.add(run(("addrepo",), "add the repository", effects=effects))
            return todo.plan()
        with todo.group("package"):
            todo.note(history.ask(("apt-cache", "policy")).out)
        return todo.plan()

    outcome = converge_unit(
        PredictedHost(FakeHost(programs={"apt-cache": lambda _h, _a: Answer(0, "stale")})), unit(plan)
    )
    assert [line.action for line in outcome.steps] == [
        "add the repository",
        "package: known after the lists are fetched",
    ]
    assert outcome.notes == ()


def test_a_prediction_keeps_its_plan_when_its_steps_make_the_probe_unknown() -> None:
    def probe(host: Any, _settings: Any, _history: Any) -> Any:
        return (host, host.ask(("tool", "-L")).out)

    def plan(_settings: Any, _now: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        with todo.group("gpu1"):
            todo.wait("Busy", "sample: GPU 1 is busy")
        todo.note("Secure Boot is on")
        with todo.group("gpu0"):
            todo.add(run(("tool", "mig"), "create", effects=(Effect("program", "tool", "the layout is made"),)))
        return todo.plan()

    made = unit(lambda _host, _history: Plan())._replace(probe=probe, plan=plan)
    outcome = converge_unit(PredictedHost(FakeHost(programs={"tool": lambda _h, _a: Answer(0, "")})), made)
    assert [line.action for line in outcome.steps] == ["create"]
    assert [wait.reason for wait in outcome.pending] == ["Busy"]
    assert outcome.notes == ("Secure Boot is on",)


def test_a_reboot_reason_is_saved_with_the_boot_id_and_expires_with_it() -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        if host.boot_id() == "first-boot":
            todo.wait("RebootRequired", "sample: it is there from the next boot: reboot the node")
        return todo.plan()

    host = FakeHost()
    converge_unit(host, unit(plan))
    assert StateFiles(host).reboot_reasons() == {"sample": "sample: it is there from the next boot: reboot the node"}
    written = host.files[f"{STATE}/reboot.json"]
    converge_unit(host, unit(plan))
    assert host.files[f"{STATE}/reboot.json"] is written
    host.reboot()
    assert StateFiles(host).reboot_reasons() == {}
    converge_unit(host, unit(plan))
    assert StateFiles(host).reboot_reasons() == {}


def test_settings_are_saved_before_the_first_step_and_dropped_on_removal() -> None:
    host = FakeHost()
    host.kill_at = 2  # 1: applied.json, 2: the write
    with pytest.raises(Killed):
        converge_unit(host, keeps_files(A))
    host.kill_at = 0
    assert StateFiles(host).applied() == {"sample": {"want": "it"}}

    def absent(seen: Any, _history: History) -> Plan:
        return Plan((remove(A, f"remove {A}"),)) if seen.read(A) is not None else Plan()

    made = unit(lambda _host, _history: Plan(), absent)
    assert converge(Goal(made, None), host, StateFiles(host)).state == "converged"
    assert StateFiles(host).applied() == {}


def test_check_mode_reports_unknown_values_per_group() -> None:
    def plan(host: Any, _history: History) -> Plan:
        todo = PlanBuilder()
        if host.read("/sys/module/tun/refcnt") is None:
            effects = (
                Effect("file", "/sys/module/tun/refcnt", "0"),
                Effect("appears", "/proc/sys/net", "the module tun is loaded"),
                Effect("appears", "/proc/sys", "the module br is loaded"),
            )
            todo.add(run(("modprobe", "tun"), "load the module tun", effects=effects))
        for key in ("net/x", "vm/y"):
            with todo.group(key):
                now = host.read(f"/proc/sys/{key}")
                if now is None:
                    todo.wait("NotReady", f"no {key}")
        return todo.plan()

    outcome = converge_unit(PredictedHost(FakeHost(programs={"modprobe": lambda _h, _a: Answer(0, "")})), unit(plan))
    assert [line.action for line in outcome.steps] == [
        "load the module tun",
        "net/x: known after the module tun is loaded and the module br is loaded",
        "vm/y: known after the module br is loaded",
    ]
    assert outcome.changed is True
    assert outcome.state == "progressing"
    assert outcome.failure is None


def test_a_removal_that_failed_is_not_forgotten() -> None:
    def absent(host: Any, _history: History) -> Plan:
        return Plan((run(("drop",), "drop it", group="a"),)) if host.read(A) else Plan()

    made = unit(lambda _host, _history: Plan(), absent)
    host = FakeHost({A: "ours"}, programs={"drop": lambda _h, _a: Answer(1, "", "busy")})
    converge_unit(host, made)
    assert converge(Goal(made, None), host, StateFiles(host)).state == "progressing"
    assert StateFiles(host).applied() == {"sample": {"want": "it"}}
    del host.files[A]
    assert converge(Goal(made, None), host, StateFiles(host)).state == "converged"
    assert StateFiles(host).applied() == {}


@pytest.mark.parametrize(("reason", "kept"), [("Busy", True), ("NotReady", True), ("RebootRequired", False)])
def test_a_waiting_removal_is_retried_unless_it_waits_only_for_a_reboot(reason: str, kept: bool) -> None:
    made = unit(
        lambda _host, _history: Plan(), lambda _host, _history: Plan(pending=(Pending(reason, "reboot the node"),))
    )
    host = FakeHost()
    converge_unit(host, made)
    assert converge(Goal(made, None), host, StateFiles(host)).state == "progressing"
    assert bool(StateFiles(host).applied()) is kept


def test_a_value_that_is_readable_only_after_a_write_is_set() -> None:
    def plan(host: Any, _history: History) -> Plan:
        return Plan() if host.text("/secret") == "s\n" else Plan((set_value("/secret", "s", "set it"),))

    host = FakeHost({"/secret": ""})
    host.unreadable.add("/secret")

    def show(seen: FakeHost, path: str, value: str) -> str:
        seen.unreadable.discard(path)
        return value + "\n"

    host.kernel["/secret"] = show
    assert converge_unit(host, unit(plan)).state == "converged"


@pytest.mark.parametrize(
    "text",
    ['{"version": 1, "units": null}', '{"version": 1, "units": []}', '{"version": 1, "units": {"a": 1}}', "[" * 100000],
)
@pytest.mark.parametrize("name", ["owed", "applied"])
def test_a_damaged_state_file_is_named(name: str, text: str) -> None:
    host = FakeHost({f"{STATE}/{name}.json": text})
    outcome = converge_unit(host, keeps_files(A))
    assert outcome.failure is not None
    assert outcome.failure.message.startswith(f"{STATE}/{name}.json is not a valid state file of version 1")


def test_an_unwritable_state_file_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost()

    def full(*_given: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(host, "write", full)
    outcome = converge_unit(host, keeps_files(A))
    assert outcome.failure is not None
    assert (
        outcome.failure.message == f"Cannot write {STATE}/applied.json: No space left on device (free some disk space)."
    )
    assert outcome.failure.retryable is True
    assert host.calls == []


@pytest.mark.parametrize("text", ['{"version": 1, "units": []}', "garbage"])
def test_a_damaged_optional_state_file_only_adds_a_note(text: str) -> None:
    host = FakeHost({f"{STATE}/tried.json": text})
    outcome = converge_unit(host, keeps_files(A))
    assert outcome.state == "converged"
    assert host.text(A) is not None
    (note,) = outcome.notes
    assert note.startswith(f"{STATE}/tried.json is not a valid state file of version 1. Inspect it, then move it away")


def test_a_damaged_tried_file_is_not_overwritten() -> None:
    host = FakeHost({f"{STATE}/tried.json": "garbage"})
    records = StateFiles(host)
    records.record_try("hugepages", "pool", "3")
    assert records.history("hugepages").tried == {"pool": "3"}
    assert host.text(f"{STATE}/tried.json") == "garbage"


def test_all_damaged_state_files_are_named_at_once() -> None:
    names = ("applied", "owed", "tried", "reboot")
    outcome = converge_unit(FakeHost({f"{STATE}/{name}.json": "garbage" for name in names}), keeps_files(A))
    assert outcome.failure is not None
    assert outcome.failure.retryable is False
    for name in names:
        assert (
            f"{STATE}/{name}.json is not a valid state file of version 1. Inspect it, then move it away ("
            in outcome.failure.message
        )
    assert "unless you list it in `known`, or in bcd_converge_known for playbooks" in outcome.failure.message


def test_a_foreign_state_file_stops_the_unit_and_is_named() -> None:
    host = FakeHost({f"{STATE}/owed.json": '{"version": 2}'})
    outcome = converge_unit(host, keeps_files(A))
    assert outcome.failure is not None
    assert outcome.failure.message.startswith(f"{STATE}/owed.json was written by a newer release")
    assert outcome.state == "failed"
    assert host.text(A) is None


def test_a_unit_that_never_settles_is_stopped() -> None:
    def plan(host: Any, _history: History) -> Plan:
        return Plan((write(A, (host.read(A) or "") + "x", f"write {A}"),))

    outcome = converge_unit(FakeHost(), unit(plan))
    assert outcome.failure is not None
    assert "did not converge after 20 rounds" in outcome.failure.message


def test_a_full_disk_fails_the_step_with_a_fix() -> None:
    class Full(FakeHost):
        def write(self, path: str, text: str, mode: int) -> None:
            if path == A:
                raise OSError(28, "No space left on device", path)
            super().write(path, text, mode)

    outcome = converge_unit(Full(), keeps_files(A))
    assert outcome.failure is not None
    assert outcome.failure.message == f"Cannot write {A}: No space left on device (free some disk space)."
    assert outcome.failure.retryable


def test_a_denied_read_is_unknown_in_unprivileged_check_mode() -> None:
    host = FakeHost({A: "x"})
    host.unreadable.add(A)
    host.user = 1000
    outcome = converge_unit(PredictedHost(host), keeps_files(A))
    assert [line.action for line in outcome.steps] == ["sample: known after it is read as root"]


def test_a_file_that_root_cannot_read_fails_in_check_mode_too() -> None:
    host = FakeHost({A: "x"})
    host.unreadable.add(A)
    outcome = converge_unit(PredictedHost(host), keeps_files(A))
    assert outcome.failure is not None
    assert outcome.failure.message == f"Cannot read {A}: Permission denied."
