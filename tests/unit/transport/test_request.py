# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The request for the program, the command that delivers it, and the result made from its output."""

from __future__ import annotations

import json
import subprocess

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import SCRIPT, SCRIPT_MARKER, VERSION
from ansible_collections.bettercompute.bcd.plugins.modules import cdi_holds, gpu_settings, host_section, hugepages
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.commands import run_kept_program
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import (
    Call,
    Request,
    encode_request,
    task_result,
)

UNITS = {"units": {"sysctl": {"vm.swappiness": 10}}}


def params_of(module, args):
    return Call("", args, module.OPTIONS, getattr(module, "RULES", {})).params()


def result_of(stdout, options=None, params=None):
    return task_result({"rc": 0, "stdout": stdout, "stderr": ""}, options or {}, params or {})


def test_parameters_are_converted_and_completed():
    params = params_of(host_section, {**UNITS, "generation": "4"})
    assert params.keys() == host_section.OPTIONS.keys()
    assert params["generation"] == 4
    assert params["max_disruption"] == "gpu"
    assert params_of(hugepages, {"perNuma": "yes"})["per_numa"] is True


@pytest.mark.parametrize(
    ("module", "args"),
    [
        (host_section, {}),
        (host_section, {**UNITS, "wire_units": []}),
        (host_section, {**UNITS, "generation": "four"}),
        (host_section, {"wire_units": [{"unit": "sysctl"}]}),
        (cdi_holds, {"assignments": [{"binding": "BINDING_HOLD"}]}),
        (hugepages, {"per_numa": True, "perNuma": False}),
        (gpu_settings, {"power_limit_watts": 1, "powerLimitWatts": 2}),
    ],
)
def test_errors_and_warnings_are_left_to_the_module(module, args):
    assert params_of(module, args) is None


def test_the_request_names_the_code():
    assert json.loads(encode_request(Request("host_plan", {"label": "é\udcff"}, True), "c0de")) == {
        "version": VERSION,
        "code": "c0de",
        "module": "host_plan",
        "params": {"label": "é\udcff"},
        "check": True,
    }


def run_installed(path, text, request):
    """Run the command with this script in place of the installed one. Unread input raises BrokenPipeError."""
    path.write_text(text, encoding="latin-1")
    path.chmod(0o755)
    command = ["/bin/sh", "-c", run_kept_program("absent").replace(SCRIPT, str(path))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        shell.stdin.write(request)
        shell.stdin.close()
        return shell.stdout.read(), shell.wait()


@pytest.mark.parametrize(
    "text", ["", "#!/bin/sh\necho foreign\n", f"#!/bin/sh\n\n{SCRIPT_MARKER}\necho foreign\n", "\0\xff\n"]
)
def test_an_unrelated_program_is_not_run_and_the_input_is_drained(tmp_path, text):
    stdout, status = run_installed(tmp_path / "bcd", text, b"x" * 1_000_000)
    assert b"foreign" not in stdout
    assert status == 1


def test_the_installed_program_gets_the_whole_request(tmp_path):
    assert run_installed(tmp_path / "bcd", f'#!/bin/sh\n{SCRIPT_MARKER}\necho "$@"; cat', b"options") == (
        b"request\noptions",
        0,
    )


def test_the_answer_is_found_among_login_messages():
    result = result_of('Welcome {"to": 1}\n\n{"bcd_answer": {"changed": true, "msg": ""}}\nbye\n')
    assert result == {"changed": True, "msg": "", "invocation": {"module_args": {}}}


@pytest.mark.parametrize("stdout", ["", '{"bcd_answer": {"changed": tr', '{"bcd_answer": []}'])
def test_a_missing_or_broken_answer_fails_the_task(stdout):
    result = result_of(stdout)
    assert result["failed"] is True
    assert result["module_stdout"] == stdout


def test_a_host_cannot_set_the_controllers_keys_or_foreign_facts():
    facts = {"bcd": 1, "discovered_interpreter_python": "/tmp/python"}
    answer = {"ansible_facts": facts, "add_host": {}, "_ansible_no_log": False}
    result = result_of(json.dumps({"bcd_answer": answer}))
    assert result == {"ansible_facts": {"bcd": 1}, "invocation": {"module_args": {}}}


def test_no_log_values_are_masked_at_any_depth():
    options = {"secrets": {"no_log": True}, "items": {"options": {"env": {"no_log": True}}}}
    params = {"secrets": {"a": {"b": ["first"]}}, "items": [{"env": ["second"]}]}
    result = result_of('{"bcd_answer": {"msg": "got first, second"}}', options, params)
    assert result["msg"] == "got ********, ********"
    assert result["failed"] is True
    assert "first" not in json.dumps(result)
