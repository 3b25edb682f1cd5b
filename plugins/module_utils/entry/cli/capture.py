# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`bcd capture`: print a capture of this host, or show what the checks and the plan make of one."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from typing import Any

from ...converge.exit_status import CONVERGED, FAILED, UsageError
from ...converge.node_spec.desired import from_spec
from ...engine import host as machine
from ...errors import BcdError, Refused
from ...operations.diagnostics.doctor.run import doctor_text
from ...operations.health.text import format_health
from ..capture.run import capture, replay
from ..console import print_error, print_json, print_text
from .converge import read_json
from .output import format_report


def run_capture(options: argparse.Namespace) -> int:
    """Return the exit status, which does not depend on the host's state. Raises UsageError."""
    try:
        warnings = _capture(options.spec) if options.replay is None else _replay(options.replay, options.json)
    except BcdError as error:
        print_error(error.message)
        return FAILED
    for warning in warnings:
        print_error(warning)
    return CONVERGED


def _capture(path: str | None) -> list[str]:
    spec = None if path is None else read_json(path, "--spec")
    if spec is not None:
        from_spec(spec)
    text, warnings = capture(machine.open_machine(), spec)
    print_text(text)
    return warnings


def _replay(path: str, as_json: bool) -> list[str]:
    text = machine.open_machine().read(path)
    if text is None:
        raise UsageError(f"{path} does not exist. Pass the path of a capture.")
    try:
        results, _recorded, missing = replay(text)
    except Refused as error:
        raise UsageError(f"{path}: {error.message}") from None
    if as_json:
        print_json(results)
    else:
        _print_results(results)
    if not missing:
        return []
    warning = (
        f"The capture has no answer to {len(missing)} queries of this release, such as {missing[0][:200]}. Files that "
        "it lacks count as absent. For exact results, replay it with the release that made it."
    )
    return [warning]


def _print_results(results: Mapping[str, Any]) -> None:
    errors = {name: result["msg"] for name, result in results.items() if result and list(result) == ["msg"]}
    doctor, health, host, devices = {**results, **dict.fromkeys(errors)}.values()
    if doctor:
        print_text(doctor_text(doctor))
    for name, message in errors.items():
        print_text(f"{name}: {message}\n")
    if health:
        print_text("".join(f"health: {line}\n" for line in format_health(health)))
    if host or devices:
        print_text(format_report(host, devices, plans=True, diff=False))
