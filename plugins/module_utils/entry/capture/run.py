# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Capture what the doctor, the health check and a plan read on a host, and run them again on a capture."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ...converge import all_units
from ...converge.devices import all_holds
from ...converge.node_spec.desired import Sections, accepted_config, from_spec
from ...converge.result import with_warnings
from ...converge.section_report import report
from ...engine import host as machine
from ...engine.host import Host, read_source_files
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...engine.state_format import has_shape
from ...errors import BcdError, Refused, StepFailed
from ...formats.package_sources import mask_ids
from ...installation import VERSION
from ...operations.diagnostics.doctor.run import diagnose
from ...operations.health.check import check_host
from ...operations.passes.section import converge_section
from .redact import redact
from .tape import TapeHost

FORMAT = "bcd capture"
FORMAT_VERSION = 1
SHAPE = {"spec": (dict, None), "answers": dict, "results": dict}
NEEDS_ROOT = "Only root can capture a host; the helper cannot. Run bcd with sudo, or set become: true."


class Replay(NamedTuple):
    """The results now, those that the capture has, and the queries that it could not answer."""

    results: dict[str, Any]
    recorded: dict[str, Any]
    missing: list[str]


def capture(real: Host, spec: Mapping[str, Any] | None = None) -> tuple[str, list[str]]:
    """Return the capture, and warnings. The plan is that of the spec, or else of the last accepted input.

    The stored queries and results come from the redacted answers, so they have no secret either. Raises BcdError.
    """
    if real.uid() != 0:
        raise StepFailed(NEEDS_ROOT, retryable=False)
    recorder = TapeHost({}, real)
    original = _examine(recorder, spec)
    # The id of a dnf source is in file names, commands and their output, and may contain a password.
    tape = json.loads(mask_ids(json.dumps(recorder.tape), read_source_files(real, "dnf").values()))
    answers, spec = redact(tape, spec, recorder.credentials)
    copy = TapeHost({}, TapeHost(answers))
    results = _examine(copy, spec)
    differing = [part for part in results if _without_diffs(results[part]) != _without_diffs(original[part])]
    fields = {"format": FORMAT, "version": FORMAT_VERSION, "program": VERSION, "spec": spec, "results": results}
    warnings = [f"Without its secrets, the capture gives another result for: {', '.join(differing)}."]
    return json.dumps({**fields, "answers": copy.tape}, indent=1) + "\n", warnings if differing else []


def with_capture(result: dict[str, Any]) -> dict[str, Any]:
    """Add this host's capture to a module's result, or the error as `msg`."""
    try:
        text, warnings = capture(machine.open_machine())
    except BcdError as error:
        return {**result, "msg": error.message}
    return with_warnings({**result, "capture": text}, warnings)


def replay(text: str) -> Replay:
    """Run the same checks and plan on a capture, which touches no machine. Raises Refused."""
    try:
        fields = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise Refused(f"The capture is truncated or damaged ({error}). Copy it again, or capture anew.") from None
    if not (isinstance(fields, dict) and fields.get("format") == FORMAT):
        raise Refused("This file is no capture. Make one with bcd capture.")
    if fields.get("version") != FORMAT_VERSION or not has_shape(fields, SHAPE):
        raise Refused(f"bcd {VERSION} cannot read this capture. Replay it with bcd {fields.get('program')}.")
    host = TapeHost(fields["answers"])
    return Replay(_examine(host, fields["spec"]), fields["results"], list(dict.fromkeys(host.missing)))


def _examine(host: Host, spec: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return each part's result as plain JSON values. A part that fails has only `msg`, and stops no other."""

    def wanted() -> Sections:
        return accepted_config(host) if spec is None else from_spec(spec)

    def plan_units(seen: Host) -> Any:
        options = (given := wanted().host) and all_units.normalized(given)
        return options and report(converge_section(options, seen, StateFiles(seen)), "never")

    def plan_holds(seen: Host) -> Any:
        options = (given := wanted().devices) and all_holds.with_signed_options(all_holds.normalized(given), seen)
        return options and all_holds.report(all_holds.converge_holds(options, seen, StateFiles(seen), True))

    parts: dict[str, Callable[[Host], Any]]
    parts = {"doctor": diagnose, "health": check_host, "host": plan_units, "devices": plan_holds}
    results = {}
    for name, part in parts.items():
        try:
            result = part(PredictedHost(host))
        except BcdError as error:
            result = {"msg": error.message}
        results[name] = result and {key: value for key, value in result.items() if not key.startswith("ansible_")}
    plain: dict[str, Any] = json.loads(json.dumps(results))
    return plain


def _without_diffs(result: Any) -> Any:
    """A diff may have placeholders."""
    return json.loads(json.dumps(result), object_hook=lambda fields: {**fields, "diff": None})
