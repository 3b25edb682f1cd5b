# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`bcd plan` and `bcd converge`: read the desired state from a spec or the state files, and run each section."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...converge import join_token
from ...converge.exit_status import CONVERGED, FAILED, PROGRESSING, UsageError, status_of
from ...converge.finished import HOST, Pass
from ...converge.node_spec.desired import Sections, accepted_config, from_signed_spec, from_spec
from ...converge.options import SectionOptions
from ...engine import host as machine
from ...errors import BcdError, StepFailed
from ...formats.option_names import rename_options
from ...formats.spec_file import MAX_SPEC_BYTES, TOO_LARGE, parse_spec_file
from ...operations.metrics.export import export_metrics
from ...operations.passes.holds import run_holds
from ...operations.passes.section import run_section
from ...system.maintenance.rollout_status import state_with_rollout

FLAGS = {
    name: f"--{name.replace('_', '-')}" for name in ("max_disruption", "signed_spec", "force_leave", "ignore_rollout")
}


class Results(NamedTuple):
    """The module result of each section, or None if it was skipped. `why` names the source of the options."""

    host: Mapping[str, Any] | None
    devices: Mapping[str, Any] | None
    why: str = ""

    def results(self) -> dict[str, Any]:
        """Return the output of --json."""
        return {"host": self.host, "devices": self.devices}

    def status(self) -> int:
        """Return the worse exit status of the two sections."""
        statuses = {_status(result) for result in (self.host, self.devices) if result is not None}
        return next((status for status in (FAILED, PROGRESSING) if status in statuses), CONVERGED)


def _status(result: Mapping[str, Any]) -> int:
    state = result.get("section", result)["state"].lower()
    return status_of({**result, "state": state_with_rollout(state, result.get("rollout"))})


def run_sections(options: argparse.Namespace) -> Results:
    """Plan or converge the host section, then the devices even if it failed. Raises UsageError and BcdError."""
    try:
        desired = _apply_flags(desired_sections(options), options)
    except BcdError as error:
        if not options.plans:
            export_metrics(Pass(HOST, error=error))
        raise
    host = devices = None
    if desired.host is not None:
        host = _run_host(desired.host, options.plans)
    if desired.devices is not None:
        devices = run_holds(desired.devices, options.plans)
    return Results(rename_options(host, FLAGS), rename_options(devices, FLAGS), desired.why)


def _run_host(options: SectionOptions, plans: bool) -> Mapping[str, Any]:
    """Run the host section. A pending join uses the staged token."""

    host = machine.open_machine()
    if plans or host.uid() != 0:
        return run_section(options, plans, plans)

    result = run_section(join_token.with_token(host, options), False)
    join_token.delete_if_unneeded(host, result["units"])
    return result


def _apply_flags(desired: Sections, options: argparse.Namespace) -> Sections:
    host = desired.host
    devices = desired.devices
    why = desired.why
    host = host and host._replace(force_leave=options.force_leave, ignore_rollout=options.ignore_rollout)
    devices = devices and devices._replace(ignore_rollout=options.ignore_rollout)
    if options.max_disruption is not None:
        host = host and host._replace(max_disruption=options.max_disruption)
    if options.only is None:
        return Sections(host, devices, why)
    if host is None:
        raise UsageError("--only selects units, but there is no host section. Omit --only.")
    units = [name for words in options.only for name in words.split(",") if name]
    if not units:  # a pass takes an empty list to mean all units
        raise UsageError("--only is empty. Name a unit, or omit --only to select all units.")
    return Sections(host._replace(only=units), None, why)


# -- the desired state


def desired_sections(options: argparse.Namespace) -> Sections:
    """Return the sections of the given spec, or else the last accepted ones. Raises UsageError and BcdError."""
    if options.spec is not None:
        return from_spec(read_json(options.spec, "--spec"))
    if options.signed_spec is not None:
        return from_signed_spec(read_json(options.signed_spec, "--signed-spec"))
    return _from_state_files()


def _from_state_files() -> Sections:

    host = machine.open_machine()
    if host.uid() != 0:
        raise StepFailed(
            "Only root can read the last accepted configuration. Run bcd with sudo, pass --spec or --signed-spec, or "
            "run bcd status, which uses the helper."
        )
    return accepted_config(host)


def read_json(path: str, option: str) -> dict[str, Any]:
    """Parse a file as one strict JSON object. Raises UsageError."""

    try:
        return parse_spec_file(_read_bytes(path))
    except (BcdError, OSError) as error:
        raise UsageError(f"{option} {path}: {getattr(error, 'message', error)}") from None
    except ValueError as error:
        raise UsageError(f"{option} {path}: {error}") from None


def _read_bytes(path: str) -> bytes:
    """Read a spec from a file or, for "-", from standard input. Raises UsageError if it is missing or too large."""
    if path == "-":
        if sys.stdin is None:
            raise UsageError("Cannot read the spec from standard input, which is closed. Pass a file instead of -.")
        data = sys.stdin.buffer.read(MAX_SPEC_BYTES + 1)
    else:
        host = machine.open_machine()
        if not host.exists(path):
            raise UsageError(f"{path} does not exist. Pass the path of a spec, or - for standard input.")
        data = host.read_at(path, 0, MAX_SPEC_BYTES + 1)
    if len(data) > MAX_SPEC_BYTES:
        raise UsageError(f"{'Standard input' if path == '-' else path} {TOO_LARGE}")
    return data
