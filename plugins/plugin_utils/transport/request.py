# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build a request for the program and turn its output into a task result (see module_utils/entry/program/request.py).

The controller does here what AnsibleModule does on the host: it validates the options, adds `invocation` to the result
and removes secrets from it.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from ...module_utils.entry.program.protocol import ANSWER, STARTED
from ...module_utils.formats.redaction import redact
from ...module_utils.installation import VERSION
from ..ansible_internals.values import to_json_types

ANSWER_START = f'{{"{ANSWER}": '
NO_RESULT = "The bcd program ended without a result. See module_stdout and module_stderr, then run the task again."
# Ansible acts on these keys in the result of an action. They are never accepted from a host.
CONTROLLER_KEYS = ("_", "add_host", "add_group", "results")
SIGNAL_STATUS = 128  # a shell adds this to the number of the signal that ended a command

redact("")  # compiles its patterns before Ansible forks, and not in each worker


class Request(NamedTuple):
    """A module's short name, its validated parameters, and whether it runs in check mode."""

    module: str
    params: Mapping[str, Any]
    check: bool


class Call(NamedTuple):
    """A call of a module: its short name, the task's arguments, and its argument spec and rules."""

    module: str
    args: Mapping[str, Any]
    options: Mapping[str, Any]
    rules: Mapping[str, Any]
    is_private: bool = False  # the module also accepts its PRIVATE_OPTIONS

    def params(self) -> dict[str, Any] | None:
        """Return the validated parameters, or None if the module has to report an error or a warning."""
        args = to_json_types(self.args)
        if args is None or _repeats_an_option(self.options, args):
            return None
        validation = ArgumentSpecValidator(self.options, **self.rules).validate(args)
        return None if validation.error_messages else dict(validation.validated_parameters)

    def request(self, check: bool) -> Request | None:
        """Return the request for the program, or None if only the module can take the call."""
        params = self.params()
        return None if params is None else Request(self.module, params, check)


def encode_request(request: Request, digest: str, then: Sequence[Request] = ()) -> bytes:
    """Return the program's input. It answers the requests in `then` after the first."""
    document = {"version": VERSION, "code": digest, **request._asdict()}
    if then:
        document["then"] = [later._asdict() for later in then]
    return json.dumps(document).encode("ascii")


def answer_lines(stdout: str) -> list[str]:
    """Return the line of each answer, in the order of the requests."""
    return [line for line in stdout.splitlines() if line.startswith(ANSWER_START)]


def may_have_started(output: Mapping[str, Any]) -> bool:
    """Return whether the program may have touched the host. If so, no other route may repeat the request."""
    return STARTED in output["stdout"] or ANSWER_START in output["stdout"] or not 0 <= output["rc"] < SIGNAL_STATUS


def task_result(output: Mapping[str, Any], options: Mapping[str, Any], params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the result that the module would have returned, given the output of the program's command."""
    result = _parse_answer(output["stdout"])
    if result is None:
        stdout = output["stdout"].replace(STARTED, "").strip()
        result = {"msg": NO_RESULT, "rc": output["rc"], "module_stdout": stdout, "module_stderr": output["stderr"]}
    if result.get("msg"):
        result["failed"] = True
    redacted: dict[str, Any] = redact({**result, "invocation": {"module_args": params}}, set(_secrets(options, params)))
    return redacted


def _parse_answer(stdout: str) -> dict[str, Any] | None:
    line = next(iter(answer_lines(stdout)), "")
    try:
        result = {key: value for key, value in json.loads(line)[ANSWER].items() if not key.startswith(CONTROLLER_KEYS)}
        if "ansible_facts" in result:
            facts = result["ansible_facts"]
            result["ansible_facts"] = {name: value for name, value in facts.items() if name.startswith("bcd")}
    except (AttributeError, ValueError):
        return None
    return result


def _secrets(options: Mapping[str, Any], params: Mapping[str, Any]) -> Iterator[str]:
    """Yield the values of the no_log options, including those of suboptions."""
    for name, spec in options.items():
        value = params.get(name)
        if spec.get("no_log"):
            yield from _scalars(value)
        for suboptions, item in _nested(spec, value):
            yield from _secrets(suboptions, item)


def _repeats_an_option(options: Mapping[str, Any], args: Mapping[str, Any]) -> bool:
    """Return whether an option is given under two of its names, which the module warns about."""
    return any(
        len(args.keys() & {name, *spec.get("aliases", ())}) > 1
        or any(_repeats_an_option(*nested) for nested in _nested(spec, args.get(name)))
        for name, spec in options.items()
    )


def _nested(spec: Mapping[str, Any], value: Any) -> list[tuple[Mapping[str, Any], Mapping[str, Any]]]:
    """Return the suboptions of an option, paired with each dictionary in its value."""
    items = value if isinstance(value, list) else [value]
    return [(spec["options"], item) for item in items if spec.get("options") and isinstance(item, dict)]


def _scalars(value: Any) -> Iterator[str]:
    if isinstance(value, (dict, list)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _scalars(item)
    elif value is not None and not isinstance(value, bool):
        yield str(value)
