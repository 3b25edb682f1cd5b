# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Configure CRI-O for the nvidia runtime and CDI."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER, file_matches
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.step import remove, write
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import Refused
from ...formats import toml
from ...formats.toml import render
from ...system.container_runtime import (
    NVIDIA,
    NVIDIA_RUNTIME_BINARY,
    refuse_link,
    restart,
    restart_follow_up,
    with_cdi_spec_dir,
)
from ...system.containerd.merge import PLAIN_BINARIES, Table, table_at
from ...system.containerd.validation import describe_differences

CRIO_CONFIG = "/etc/crio/crio.conf"
CRIO_DROP_IN_DIRECTORY = "/etc/crio/crio.conf.d"
CRIO_DROP_IN = f"{CRIO_DROP_IN_DIRECTORY}/99-zz-bcd-nvidia.conf"
CRIO_SERVICE = "crio"
MONITOR_KEYS = ("monitor_path", "monitor_cgroup", "monitor_exec_cgroup")


class CrioConfig(NamedTuple):
    """The (path, text) of CRI-O's other configuration files in reading order, and bcd's drop-in."""

    files: tuple[tuple[str, str], ...]
    drop_in: File | None


def plan_crio(builder: PlanBuilder, observed: CrioConfig, cdi: bool, history: History) -> None:
    """Plan the drop-in and the restart if the other files lack the nvidia runtime or the CDI spec directory.

    CRI-O always has CDI enabled.
    """
    text = render_drop_in(observed, cdi)
    keys = changed_keys(observed, text)
    schedules = (restart_follow_up(CRIO_SERVICE),) if keys else ()
    why = f" (changes {', '.join(keys)})" if keys else ""
    if text and not file_matches(observed.drop_in, text):
        refuse_link(CRIO_DROP_IN, observed.drop_in)
        builder.add(write(CRIO_DROP_IN, text, f"Write {CRIO_DROP_IN}{why}", schedules=schedules))
    elif not text and observed.drop_in is not None:
        builder.add(remove(CRIO_DROP_IN, f"Remove {CRIO_DROP_IN}{why}", schedules=schedules))
    restart(builder, CRIO_SERVICE, bool(keys), history)


def render_drop_in(observed: CrioConfig, cdi: bool) -> str:
    """Return the drop-in, or "" if none is needed. Raises Refused if a later file would override it."""
    missing = _missing_keys(_effective_config(observed, ""), cdi)
    if not missing:
        return ""
    text = HEADER + render({"crio": {"runtime": missing}})
    if _missing_keys(_effective_config(observed, text), cdi):
        raise Refused(
            f"{UNIT}: {observed.files[-1][0]} is read after {CRIO_DROP_IN} and overrides it. Remove the {NVIDIA} "
            "runtime and cdi_spec_dirs from that file."
        )
    return text


def changed_keys(observed: CrioConfig, text: str) -> list[str]:
    """Name the keys of [crio.runtime] that change if this text replaces the drop-in."""
    after = _effective_config(observed, text)
    try:
        before = _effective_config(observed, observed.drop_in.text if observed.drop_in else "")
    except Refused:  # the drop-in is damaged, so CRI-O loads nothing
        before = {}
    return describe_differences(before, after)


def _missing_keys(config: Table, cdi: bool) -> Table:
    missing: Table = {}
    if cdi and "cdi_spec_dirs" in config and (folders := with_cdi_spec_dir(config["cdi_spec_dirs"])):
        missing["cdi_spec_dirs"] = folders
    nvidia = table_at(config, "runtimes", NVIDIA) or {}
    if str(nvidia.get("runtime_path", "")).rpartition("/")[2] in PLAIN_BINARIES:
        runtime = {**_monitor_keys(config), **nvidia, "runtime_path": NVIDIA_RUNTIME_BINARY, "runtime_type": "oci"}
        missing["runtimes"] = {NVIDIA: runtime}
    return missing


def _monitor_keys(config: Table) -> Table:
    """Return the default runtime's settings for conmon.

    CRI-O's own packages keep conmon outside PATH, and CRI-O then does not start if a runtime lacks monitor_path.
    """
    for name in (str(config.get("default_runtime")), "crun", "runc"):
        runtime = table_at(config, "runtimes", name)
        if runtime and runtime.get("runtime_type", "") in ("", "oci"):
            return {key: value for key, value in runtime.items() if key in MONITOR_KEYS and value}
    return {}


def _effective_config(observed: CrioConfig, drop_in: str) -> Table:
    """Return [crio.runtime] with this text as the drop-in. A later file replaces a key, or a whole runtime."""
    config: Table = {}
    runtimes: Table = {}
    for path, text in sorted((*observed.files, (CRIO_DROP_IN, drop_in))):
        table = table_at(toml.parse(text, path), "crio", "runtime") or {}
        config.update(table)
        runtimes.update(table_at(table, "runtimes") or {})
    return {**config, "runtimes": runtimes}
