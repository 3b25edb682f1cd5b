# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answer a request that the action plugin sends on standard input instead of running a module.

A request is a JSON object: the collection's `version`, the digest of its program as `code`, the `module` name, the
validated `params`, and `check`. The program prints the line STARTED before it touches the host, so the controller knows
that it may try another route if the line is missing. The last line is a JSON object with the result as `bcd_answer`.

`then` may list further requests, with `module`, `params` and `check`. Each gets such a line, unless the controller
still has to finish the pass before it.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Mapping
from importlib import import_module
from typing import Any

from ...converge.exit_status import CONVERGED, USAGE
from ...converge.result import as_valid_utf8
from ...engine.unit_names import ORDER
from ...installation import DIGEST_FILE, EXIT_WRONG_VERSION, VERSION
from ...units import registry
from .protocol import ANSWER, STARTED

INVALID_REQUEST = (
    "bcd: The request subcommand is for Ansible and expects a JSON object on standard input. See bcd --help.\n"
)


# By module: the file that answers it, and the call of that file with the parameters and the check mode.
# Like a unit, a file is imported only for its own request.
HANDLERS: dict[str, tuple[str, Callable[..., dict[str, Any]]]] = {
    "host_section": ("operations.passes.section", lambda file, params, check: file.section_result(params, check)),
    "host_plan": (
        "operations.passes.section",
        lambda file, params, check: file.section_result(params, check, plans=True),
    ),
    "cdi_holds": ("operations.passes.holds", lambda file, params, check: file.holds_result(params, check)),
    "host_info": (
        "operations.diagnostics.info",
        lambda file, params, _: file.info_result(params["availability"], params["labels"]),
    ),
    "host_status": ("operations.passes.status", lambda file, _params, _check: file.status_result()),
    "host_doctor": ("entry.doctor_task", lambda file, params, _check: file.task_result(params, sys.executable)),
    "gpu_verify": ("operations.diagnostics.verify.run", lambda file, params, check: file.verify_result(params, check)),
    "_gather": ("converge.gather_section", lambda file, _params, _check: file.gathered_section_result()),
    "rollout_state": ("maintenance.rollout_state", lambda file, params, check: file.state_result(params, check)),
    "kube_node": ("maintenance.kube_node", lambda file, params, check: file.node_result(params, check)),
    "slurm_node": ("maintenance.slurm_node", lambda file, params, check: file.slurm_result(params, check)),
    "gpu_reset": ("operations.reset.run", lambda file, params, check: file.reset_result(params, check)),
    "_maintenance": ("maintenance.request", lambda file, params, check: file.maintenance_result(params, check)),
    **{
        name.replace("-", "_"): (
            "operations.passes.unit_module",
            lambda file, params, check, name=name: file.module_result(name, registry.unit, params, check),
        )
        for name in ORDER
    },
}


def run(digest: str = "") -> int:
    """Answer the request and return the exit status. `digest` identifies a program that is not installed."""
    try:
        request = json.loads(sys.stdin.buffer.read().decode())
        is_same_code = (request["version"], request["code"]) == (VERSION, digest or installed_digest())
        calls = [(it["module"], {**it["params"]}, it["check"]) for it in (request, *request.get("then", ()))]
        is_known = all(module in HANDLERS for module, _params, _check in calls)
    except (AttributeError, ValueError, KeyError, TypeError, RecursionError):
        sys.stderr.write(INVALID_REQUEST)
        return USAGE
    if not (is_same_code and is_known):
        return EXIT_WRONG_VERSION
    _send(STARTED)
    for module, params, check in calls:
        result = result_of(module, params, check)
        _send(json.dumps({ANSWER: as_valid_utf8(result)}))
        if result.get("declined") or result.get("secrets_needed"):
            break
    return CONVERGED


def result_of(module: str, params: Mapping[str, Any], check: bool) -> dict[str, Any]:
    """Return the result that the module of this name would return."""
    file, call = HANDLERS[module]
    return call(import_module(f"...{file}", __package__), params, check)


def installed_digest() -> str:
    """Return the digest of the zip that this code was installed from, or "" if it was not installed."""
    path = os.path.normpath(os.path.join(os.path.dirname(__file__), "../../..", DIGEST_FILE))
    try:
        with open(path, encoding="ascii") as file:
            return file.read().strip()
    except (OSError, ValueError):
        return ""


def _send(line: str) -> None:
    sys.stdout.write(f"\n{line}\n")  # a login script may have left a line unfinished
    sys.stdout.flush()
