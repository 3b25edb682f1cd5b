# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The route that a task takes, given its options, its connection and the host's response."""

from __future__ import annotations

import importlib
import json
from types import SimpleNamespace

import pytest
from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.protocol import STARTED
from ansible_collections.bettercompute.bcd.plugins.modules import host_section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.action import ProgramAction, allows_program
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.commands import CAN_RECEIVE

PLUGINS = "ansible_collections.bettercompute.bcd.plugins"
ACTIONS = [
    *(unit.replace("-", "_") for unit in ORDER),
    "host_section",
    "host_plan",
    "host_info",
    "host_status",
    "cdi_holds",
    "gpu_verify",
]
UNITS = {"units": {}}
ANSWERED = (0, f'{STARTED}\n{{"bcd_answer": {{"changed": true}}}}\n')
MISSING = (1, f"{CAN_RECEIVE}\n")
FAILED_EARLY = (1, "")


class Section(ProgramAction):
    """A host_section task on a host that gives the listed answers. `routes` records what it tried."""

    MODULE, OPTIONS, RULES = "host_section", host_section.OPTIONS, host_section.RULES

    def __init__(self, args=None, answers=(ANSWERED,), become=None, connection=None, **task):
        defaults = {"async_val": 0, "environment": "", "delegate_to": None, "check_mode": False, "tags": []}
        self._task = SimpleNamespace(
            get_path=lambda: "",
            become=False,
            no_log=False,
            args=UNITS if args is None else args,
            **{**defaults, **task},
        )
        options = {"has_pipelining": True, "shell": "sh", **(connection or {})}
        self._connection = SimpleNamespace(
            has_pipelining=options["has_pipelining"],
            _shell=SimpleNamespace(SHELL_FAMILY=options["shell"]),
            become=become and SimpleNamespace(name=become),
            get_option=options.__getitem__,
        )
        self._templar = SimpleNamespace(template=lambda value: value)
        self.answers, self.routes, self.inputs = list(answers), [], []

    def _compute_environment_string(self):
        return self._task.environment

    def _low_level_execute_command(self, cmd, in_data):
        self.routes.append("sent" if "run_and_store" in cmd else "kept")
        self.inputs.append(in_data)
        rc, stdout = self.answers.pop(0)
        return {"rc": rc, "stdout": stdout, "stderr": ""}

    def play(self, **variables):
        self.result = self.run(None, {"ansible_python_interpreter": "/usr/bin/python3", **variables})
        return self.routes


@pytest.fixture(autouse=True)
def no_host(tmp_path, monkeypatch):
    def execute_module(action, _name, args, **_options):
        action.routes.append("module")
        return {"args": args}

    monkeypatch.setattr(constants, "DEFAULT_LOCAL_TMP", str(tmp_path))
    monkeypatch.setattr(ActionBase, "run", lambda *_arguments: {})
    monkeypatch.setattr(ActionBase, "_execute_module", execute_module)


def test_a_host_that_keeps_the_program_is_sent_only_the_request():
    task = Section(check_mode=True)
    assert task.play() == ["kept"]
    assert task.result["changed"] is True
    request = json.loads(task.inputs[0])
    assert request["check"] is True
    assert request["params"]["max_disruption"] == "gpu"


@pytest.mark.parametrize(
    ("answers", "routes"),
    [
        ([MISSING, ANSWERED], ["kept", "sent"]),
        ([MISSING, FAILED_EARLY], ["kept", "sent", "module"]),  # old Python, full disk
        ([FAILED_EARLY], ["kept", "module"]),  # not root, requiretty
        ([(0, "")], ["kept", "module"]),
    ],
)
def test_the_next_route_is_tried_if_nothing_has_started(answers, routes):
    assert Section(answers=answers).play() == routes


@pytest.mark.parametrize("ending", [(1, f"{STARTED}\n{CAN_RECEIVE}\n"), (137, ""), (-9, "")])
@pytest.mark.parametrize("before", [[], [MISSING]])
def test_a_request_that_may_have_started_is_never_repeated(before, ending):
    task = Section(answers=[*before, ending])
    assert task.play() == ["kept", "sent"][: len(before) + 1]
    assert task.result["failed"] is True
    assert task.result["rc"] == ending[0]


@pytest.mark.parametrize(
    "task",
    [
        {"async_val": 30},
        {"environment": "LANG=C"},
        {"become": "su", "connection": {"pipelining": True}},
        {"become": "community.general.doas"},
        {"connection": {"has_pipelining": False}},
        {"connection": {"shell": "powershell"}},
        {"connection": {"ssh_args": "-C -tt"}},
        {"connection": {"ssh_extra_args": "-o RequestTTY=force"}},
        {"args": {}},
        {"args": {"units": {}, "unknown": 1}},
        {"args": {"units": {"sysctl": {"vm.swappiness": object()}}}},
    ],
)
def test_the_module_runs_where_the_program_cannot(task):
    assert Section(**task).play() == ["module"]


@pytest.mark.parametrize(
    "task",
    [
        {"become": "ansible.builtin.sudo"},
        {"become": "community.general.doas", "connection": {"pipelining": True}},
        {"connection": {"ssh_args": "-C -o ControlMaster=auto -o ControlPersist=60s -oPort=22"}},
    ],
)
def test_the_program_runs_where_a_command_takes_input(task):
    assert Section(**task).play() == ["kept"]


@pytest.mark.slow
def test_the_program_is_sent_even_if_the_controller_cannot_write(monkeypatch):
    monkeypatch.setattr(constants, "DEFAULT_LOCAL_TMP", "/dev/null/x")
    assert Section(answers=[MISSING, ANSWERED]).play() == ["kept", "sent"]


def test_a_delegated_task_uses_the_variable_of_its_delegate():
    variables = {"bcd_program_pass": False, "ansible_delegated_vars": {"two": {"bcd_program_pass": "auto"}}}
    assert Section(delegate_to="two").play(**variables) == ["kept"]
    assert Section().play(**variables) == ["module"]


def test_program_pass_is_auto_or_a_boolean():
    assert all(map(allows_program, ("auto", " Auto", True, "yes", "true", 1)))
    assert not any(map(allows_program, (False, "no")))


@pytest.mark.parametrize("value", ["maybe", "", None, 7, {}])
def test_other_values_of_program_pass_are_refused(value):
    with pytest.raises(AnsibleActionFail, match=r"Invalid bcd_program_pass .*: use auto, true or false"):
        allows_program(value)


@pytest.mark.parametrize("name", ACTIONS)
def test_each_action_has_the_options_of_its_module(name):
    action = importlib.import_module(f"{PLUGINS}.action.{name}").ActionModule
    module = importlib.import_module(f"{PLUGINS}.modules.{name}")
    assert issubclass(action, ProgramAction)
    assert action.OPTIONS is module.OPTIONS
    assert [name, getattr(module, "RULES", {})] == [action.MODULE, action.RULES]


@pytest.mark.parametrize("unit", ORDER)
def test_each_module_loads_the_unit_that_it_names(unit, monkeypatch):
    loaded = []
    adapter = importlib.import_module(f"{PLUGINS}.module_utils.entry.ansible_module")
    monkeypatch.setattr(adapter, "run_unit", lambda definition, _options: loaded.append(definition.name))
    importlib.import_module(f"{PLUGINS}.modules.{unit.replace('-', '_')}").main()
    assert loaded == [unit]
