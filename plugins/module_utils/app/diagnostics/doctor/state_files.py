# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check every state file with its own parser, so that the doctor finds damage before a pass needs the file."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from ....engine.host import Host
from ....engine.state_format import STATE, StateFile
from ....errors import StepFailed
from ....health import record as health_record
from ....holds import kubernetes_releases, record
from ....nvidia.claims import RECORD, RECORDS
from ....system import patch_record, paused, rollout_plan, rollout_record, unverified
from ....system.boot import arguments
from ....system.containerd import restart
from ....system.kubernetes import cordon
from ....system.packages import locks
from ....tenants import guests
from ....trust import accepted_spec
from ....units import registry
from ...metrics import history
from ...reset import record as reset_record
from ...run import conditions, holds, journal, repairs, shared_settings
from ...slurm_gres import record as gres_record

# A unit declares its own files. probe.py already parses the events and the files of engine.state_files.
PARSERS = (  # the last two columns serve the modules that declare no StateFile yet
    (repairs, "agent.json", "parse_record"),
    (kubernetes_releases, "releasing.json", "parse_record"),
    (gres_record, "slurm-gres.json", "parse_record"),
    (restart, "containerd-before.json", "parse_record"),
    (conditions, "conditions.json", "parse_record"),
    (history, "metrics.json", "parse_history"),
    (holds, "devices.json", "parse_observed"),
    (journal, "events-dropped.json", "parse_dropped"),
    (cordon, "kube-node.json", "parse_record"),
    (cordon, "kube-node-health.json", "parse_record"),
    (health_record, "health.json", "parse_record"),
    (reset_record, "gpu-reset.json", "parse_record"),
    (accepted_spec, "helper-intent.json", "parse"),
    (locks, "package-locks.json", "parse_record"),
    (guests, "passthrough.json", "parse_record"),
    (paused, "paused.json", "parse_record"),
    (unverified, "unverified.json", "parse_record"),
    (patch_record, "patch.json", "parse_record"),
    (rollout_record, "rollout.json", "parse_record"),
    (rollout_plan, "rollout-plan.json", "parse_mark"),
    (shared_settings, "shared.json", "parse_owners"),
    (record, "holds", "parse"),
    (arguments, "bootargs", "parse_record"),
)


def state_errors(host: Host) -> Iterator[str]:
    """Yield a message for each state file that is damaged, unreadable or from a newer release."""
    checks: dict[str, Callable[[str, str], object]] = {}
    folders: dict[str, Callable[[str, str], object]] = {}
    declared: list[StateFile[Any]] = []
    for module, name, parser in PARSERS:
        path = f"{STATE}/{name}"
        found = [file for file in vars(module).values() if isinstance(file, StateFile) and file.path == path]
        declared += found
        if not found and hasattr(module, parser):
            (checks if "." in name else folders)[path] = partial(_call, getattr(module, parser))
    for unit in map(registry.unit, registry.SHIPPED):
        own: Any = unit.state_files
        if isinstance(own, tuple):
            declared += own
        else:
            checks.update(own)
        folders.update(getattr(unit, "state_folders", {}))
    for kind in declared:
        checks.update({file.path: partial(_call, file.parse) for file in kind.files(host)})
    for folder, check in folders.items():
        for name in host.names(folder):
            if RECORD.fullmatch(name) if folder == RECORDS else not name.startswith("."):
                checks[f"{folder}/{name}"] = check
    for path, check in checks.items():
        try:
            if (text := host.read(path)) is not None:
                check(path, text)
        except StepFailed as error:
            yield error.message


def _call(parse: Callable[..., object], path: str, text: str) -> object:
    if "path" in parse.__code__.co_varnames[: parse.__code__.co_argcount]:
        return parse(path=path, text=text)
    return parse(text)
