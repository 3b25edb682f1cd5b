# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Planning service commands and managed unit files."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, Ask, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Step
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import (
    DAEMON_RELOAD,
    SYSTEMD_RUN_DIR,
    Service,
    Systemd,
    UnitFile,
    active_query,
    enabled_query,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.probe import (
    has_unit,
    is_active,
    probe_service,
    probe_systemd,
    probe_unit_file,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.steps import (
    control,
    ensure_unit,
    plan_daemon_reload,
    remove_unit,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.swap.probe import is_masked
from tests.unit.fakes.fake_host import FakeHost

NAME, TARGET, TEXT = "bcd-x.service", "multi-user.target", "# Managed by bettercompute.bcd\n[Unit]\n"
PATH = "/etc/systemd/system/bcd-x.service"
LINK = "/etc/systemd/system/multi-user.target.wants/bcd-x.service"
NEW = UnitFile(NAME, TARGET)
KEPT = UnitFile(NAME, TARGET, File(TEXT), enabled=True)


def planned(seen: UnitFile, *, wanted: bool = True, history: History | None = None, holds: bool = False) -> list[Step]:
    todo = PlanBuilder()
    due = ensure_unit(todo, seen, TEXT) if wanted else remove_unit(todo, seen)
    plan_daemon_reload(todo, Systemd(True, holds), (seen,), due, history or History())
    return list(todo.plan().steps)


def told(steps: list[Step]) -> list[str]:
    return [" ".join(step.argv) or f"{step.kind} {step.path}" for step in steps]


def test_a_new_unit_is_written_enabled_and_loaded_with_one_reload() -> None:
    steps = planned(NEW)
    assert told(steps) == [f"write {PATH}", f"systemctl enable --root=/ {NAME}", "systemctl daemon-reload"]
    assert steps[0].schedules == (DAEMON_RELOAD,)
    assert steps[2].completes == (DAEMON_RELOAD,)


def test_a_converged_unit_needs_no_step() -> None:
    assert planned(KEPT) == []


def test_a_missing_link_needs_no_reload() -> None:
    assert told(planned(KEPT._replace(enabled=False))) == [f"systemctl enable --root=/ {NAME}"]


@pytest.mark.parametrize("seen", [KEPT._replace(behind=True), KEPT])
def test_a_reload_follows_a_killed_pass_or_need_daemon_reload(seen: UnitFile) -> None:
    history = History() if seen.behind else History(follow_ups=frozenset((DAEMON_RELOAD,)))
    assert told(planned(seen, history=history)) == ["systemctl daemon-reload"]


@pytest.mark.parametrize(("holds", "disruption"), [(False, "none"), (True, "service")])
def test_a_reload_is_disruptive_while_holds_exist(holds: bool, disruption: str) -> None:
    steps = planned(NEW, holds=holds)
    assert [step.disruption for step in steps] == ["none", "none", disruption]


def test_removal_deletes_the_link_before_the_file() -> None:
    steps = planned(KEPT, wanted=False)
    assert told(steps) == [f"remove {LINK}", f"remove {PATH}", "systemctl daemon-reload"]
    assert [step.schedules for step in steps] == [(DAEMON_RELOAD,), (DAEMON_RELOAD,), ()]
    assert told(planned(KEPT._replace(file=None), wanted=False)) == [f"remove {LINK}", "systemctl daemon-reload"]
    assert planned(NEW, wanted=False) == []


def test_stopping_is_disruptive_and_starting_is_not() -> None:
    steps = [control(verb, NAME) for verb in ("start", "stop", "restart", "enable")]
    assert told(steps) == [
        f"systemctl start {NAME}",
        f"systemctl stop {NAME}",
        f"systemctl restart {NAME}",
        f"systemctl enable --no-reload {NAME}",
    ]
    assert [step.disruption for step in steps] == ["none", "service", "service", "none"]
    assert control("stop", NAME, "stop it", disruption="gpu").action == "stop it"
    assert control("stop", NAME, disruption="gpu").disruption == "gpu"


@pytest.mark.parametrize(
    ("verbs", "runs", "enabled"),
    [
        (("start",), True, "disabled"),
        (("enable", "restart"), True, "enabled"),
        (("start", "stop"), False, "disabled"),
    ],
)
def test_check_mode_probes_see_predicted_service_states(verbs: tuple[str, ...], runs: bool, enabled: str) -> None:
    name = "x.service"
    shown = Answer(0, "ActiveState=inactive\nNeedDaemonReload=no\n")
    stopped = {"show": shown, "is-active": Answer(3, "inactive\n"), "is-enabled": Answer(1, "disabled\n")}
    files = {f"/usr/lib/systemd/system/{name}": "", f"{SYSTEMD_RUN_DIR}/seats": ""}
    host = FakeHost(files, {"systemctl": lambda _host, argv: stopped[argv[1]]})
    predicted = PredictedHost(host)
    assert probe_service(predicted, name) == Service("loaded", "inactive", "disabled")
    for verb in verbs:
        predicted.apply(control(verb, name))
    assert probe_service(predicted, name) == Service("loaded", "active" if runs else "inactive", enabled)
    assert is_active(predicted, name) is runs
    assert predicted.answer(Ask(active_query(name))).rc == (0 if runs else 1)


@pytest.mark.parametrize("folder", ["/etc", "/usr/local/lib", "/usr/lib", "/lib"])
def test_only_an_installed_service_is_queried(folder: str) -> None:
    host = FakeHost(
        {f"{folder}/systemd/system/x.service": ""}, {"systemctl": lambda _host, _argv: Answer(1, "masked\n")}
    )
    assert has_unit(host, "x.service")
    assert probe_service(host, "x.service").is_masked
    host.asked.clear()
    assert probe_service(host, "y.service") == Service("not-found", "inactive", "")
    assert host.asked == []


@pytest.mark.parametrize(
    ("files", "seen"),
    [
        ({}, Systemd(False, False)),
        ({"/run/systemd/system/x": ""}, Systemd(True, False)),
        ({"/run/systemd/system/x": "", "/etc/cdi/nvidia.json": ""}, Systemd(True, False)),
        ({"/run/systemd/system/x": "", "/etc/cdi/bcd-a1.json": ""}, Systemd(True, True)),
        ({"/etc/cdi/bcd-a1.json.bak": ""}, Systemd(False, False)),
    ],
)
def test_systemd_and_holds_are_probed(files: dict[str, str], seen: Systemd) -> None:
    assert probe_systemd(FakeHost(files)) == seen


@pytest.mark.parametrize(("said", "behind"), [("yes", True), ("no", False)])
def test_need_daemon_reload_is_queried_only_on_request(said: str, behind: bool) -> None:
    shown = Answer(0, f"ActiveState=active\nNeedDaemonReload={said}\n")
    host = FakeHost({PATH: TEXT, LINK: ""}, {"systemctl": lambda _host, _argv: shown})
    assert probe_unit_file(host, NAME, TARGET) == KEPT
    assert host.asked == []
    assert probe_unit_file(host, NAME, TARGET, ask=True) == KEPT._replace(behind=behind)
    assert host.asked == [("systemctl", "show", "--property=ActiveState,NeedDaemonReload", "--", NAME)]


@pytest.mark.parametrize("verb", ["enable", "disable", "mask", "unmask"])
def test_unit_file_verbs_do_not_reload(verb: str) -> None:
    step = control(verb, NAME)
    assert step.argv == ("systemctl", verb, "--no-reload", NAME)
    assert step.disruption == "none"


def test_mask_disable_and_enable_are_predicted() -> None:
    real = FakeHost({f"/usr/lib/systemd/system/{NAME}": TEXT}, {"systemctl": lambda _h, _a: Answer(0, "?\n")})
    host = PredictedHost(real)
    assert not is_masked(host, NAME)
    host.apply(control("disable", NAME))
    assert host.ask(enabled_query(NAME)) == Answer(1, "disabled\n")
    host.apply(control("mask", NAME))
    assert is_masked(host, NAME)
    assert host.ask(enabled_query(NAME)) == Answer(1, "masked\n")
    host.apply(control("unmask", NAME))
    assert not is_masked(host, NAME)
    with pytest.raises(NotKnownYet) as unknown:
        host.ask(enabled_query(NAME))
    assert unknown.value.after == f"{NAME} is unmasked"
    host.apply(control("enable", NAME))
    assert host.ask(enabled_query(NAME)) == Answer(0, "enabled\n")


@pytest.mark.parametrize(
    ("links", "files", "masked"),
    [
        ({PATH: "/dev/null"}, {}, True),
        ({PATH: "/usr/lib/systemd/system/other.service"}, {}, False),
        ({}, {PATH: ""}, True),  # systemd takes a unit file with nothing in it for a mask
        ({}, {PATH: TEXT}, False),
        ({}, {}, False),
    ],
)
def test_masked_states_are_recognized(links: dict[str, str], files: dict[str, str], masked: bool) -> None:
    assert is_masked(FakeHost(files, links=links), NAME) is masked
