# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Configure CRI-O for the nvidia runtime and CDI."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.file_steps import HEADER, ensure_file
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import Refused
from ...formats import toml
from ...formats.toml import render
from ...system.container_runtime import (
    NVIDIA,
    NVIDIA_RUNTIME_BINARY,
    is_nvidia_runtime,
    refuse_link,
    restart,
    restart_follow_up,
    with_cdi_spec_dir,
)

CRIO_CONFIG = "/etc/crio/crio.conf"
CRIO_DROP_IN_DIRECTORY = "/etc/crio/crio.conf.d"
CRIO_DROP_IN = f"{CRIO_DROP_IN_DIRECTORY}/99-zz-bcd-nvidia.conf"
CRIO_SERVICE = "crio"


class CrioConfig(NamedTuple):
    """The (path, text) of CRI-O's other configuration files in reading order, and bcd's drop-in."""

    files: tuple[tuple[str, str], ...]
    drop_in: File | None


def plan_crio(builder: PlanBuilder, observed: CrioConfig, cdi: bool, history: History) -> None:
    """Plan the drop-in and the restart if the other files lack the nvidia runtime or the CDI spec directory.

    CRI-O merges its files key by key, and a later file wins. It always has CDI enabled.
    """
    runtime, folders = _effective_crio_config(observed.files)
    wanted: dict[str, Any] = {}
    missing = with_cdi_spec_dir(folders) if cdi and folders is not None else None
    if missing:
        wanted["cdi_spec_dirs"] = missing
    if observed.drop_in is None and is_nvidia_runtime(runtime.get("runtime_path")) and not wanted:
        restart(builder, CRIO_SERVICE, False, history)
        return
    wanted["runtimes"] = {NVIDIA: {"runtime_path": NVIDIA_RUNTIME_BINARY, "runtime_type": "oci"}}
    text = HEADER + render({"crio": {"runtime": wanted}})
    _refuse_overridden(observed.files)
    refuse_link(CRIO_DROP_IN, observed.drop_in)
    changed = observed.drop_in is None or observed.drop_in.text != text
    ensure_file(
        builder, CRIO_DROP_IN, text, observed.drop_in, schedules=(restart_follow_up(CRIO_SERVICE),) if changed else ()
    )
    restart(builder, CRIO_SERVICE, changed, history)


def _effective_crio_config(files: tuple[tuple[str, str], ...]) -> tuple[dict[str, Any], Any]:
    """Return the nvidia runtime ({} if there is none) and cdi_spec_dirs (None for CRI-O's default)."""
    runtime: dict[str, Any] = {}
    folders = None
    for path, text in files:
        table = _crio_runtime_table(path, text)
        folders = table.get("cdi_spec_dirs", folders)
        runtimes = table.get("runtimes", {})
        nvidia = runtimes.get(NVIDIA) if isinstance(runtimes, dict) else None
        runtime = nvidia if isinstance(nvidia, dict) else runtime
    return runtime, folders


def _crio_runtime_table(path: str, text: str) -> dict[str, Any]:
    crio = toml.parse(text, path).get("crio", {})
    table = crio.get("runtime", {}) if isinstance(crio, dict) else {}
    return table if isinstance(table, dict) else {}


def _refuse_overridden(files: tuple[tuple[str, str], ...]) -> None:
    """Raise Refused if a file that CRI-O reads after the drop-in overrides it."""
    later = tuple(
        (path, text) for path, text in files if path > CRIO_DROP_IN and path.startswith(CRIO_DROP_IN_DIRECTORY)
    )
    runtime, folders = _effective_crio_config(later)
    if ("runtime_path" in runtime and not is_nvidia_runtime(runtime["runtime_path"])) or (
        folders is not None and with_cdi_spec_dir(folders)
    ):
        raise Refused(
            f"{UNIT}: {later[-1][0]} is read after {CRIO_DROP_IN} and overrides it. Remove the {NVIDIA} runtime and "
            "cdi_spec_dirs from that file."
        )
