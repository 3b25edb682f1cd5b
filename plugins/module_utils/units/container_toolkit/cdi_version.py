# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the CDI spec readable for old runtimes, which ignore a spec whose version is newer than they know."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Any

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...formats.version import Release, release_in
from ...nvidia.cdi.spec import RECENT_VERSIONS, highest_cdi_version, supports_cdi_version
from ...system.container_runtime import PROGRAMS, edit
from .config import ENVIRONMENT, FEATURE_FLAGS, ConfigFile, list_variable, with_variables

# From toolkit 1.19 on, the spec gives containers the groups of /dev/dri's nodes, which needs CDI 0.7.0.
NO_GROUPS = "no-additional-gids-for-device-nodes"


def plan_older_version(
    builder: PlanBuilder, spec: Any, runtimes: Iterable[str], environment: ConfigFile, history: History
) -> bool:
    """Make nvidia-ctk omit the groups if a runtime cannot read them. Return whether the spec has to wait for that."""
    layers = [spec.get("containerEdits") or {}, *(device["containerEdits"] for device in spec["devices"])]
    flags = list_variable(environment.text, FEATURE_FLAGS)
    if NO_GROUPS in flags or not any(layer.get("additionalGids") for layer in layers):
        return False
    names = [
        name for name, release in _outdated(spec["cdiVersion"], runtimes, history) if highest_cdi_version(name, release)
    ]
    if not names:
        return False
    # Another edit of the file goes first: this one starts from the text that the next round reads.
    if all(step.path != ENVIRONMENT for step in builder.plan().steps):
        text = with_variables(environment.text, {FEATURE_FLAGS: ",".join((*flags, NO_GROUPS))})
        action = f"Set {NO_GROUPS} in {ENVIRONMENT}, so that {' and '.join(names)} can read the CDI spec"
        edit(builder, ENVIRONMENT, text, environment.file, action)
    return True


def report_outdated(
    builder: PlanBuilder, path: str, version: str, runtimes: Iterable[str], named: Collection[str], history: History
) -> None:
    """Report each of the runtimes that is too old for the spec's version. Wait for those that the settings name."""
    for name, release in _outdated(version, runtimes, history):
        highest = highest_cdi_version(name, release)
        support = f"supports only up to {highest}" if highest else "does not support CDI"
        problem = (
            f"{path} uses CDI {version}, but {name} {'.'.join(map(str, release))} {support}, so it finds no "
            "devices there."
        )
        if name in named:
            builder.wait_for_site(f"{UNIT}: {problem}\nUpgrade {name}, or remove it from runtimes.")
        else:
            builder.advise(f"{problem} Upgrade {name}.")


def _outdated(version: str, runtimes: Iterable[str], history: History) -> Iterator[tuple[str, Release]]:
    if version not in RECENT_VERSIONS:
        return
    for name in runtimes:
        release = release_in(history.ask((PROGRAMS[name], "--version")).out)
        if release and not supports_cdi_version(name, release, version):
            yield name, release
