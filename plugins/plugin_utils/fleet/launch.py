# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the mistakes that Ansible answers with a warning and a successful run that leaves out hosts.

`play` are a play's variables: the extra variables and `groups`, but no variable of the inventory. `shared` are the
variables of an AWX job's inventory, which it gives to the group all.
"""

from __future__ import annotations

import fnmatch
import json
import os
import re
import subprocess
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

from ansible.inventory.manager import split_host_pattern

from ...module_utils.formats.text import join_first
from .gate_names import GROUP as GATE_GROUP
from .sources import EXPORT, is_fleet, read_paths, source_files, unread_fleet

PATTERN = "bcd_hosts"
AWX_INVENTORY = "hosts"  # the file name of a job's inventory script
ALWAYS_VALID = ("localhost", "127.0.0.1", "::1", GATE_GROUP)  # the group exists only while it has hosts
GROUP_PREFIX = "bcd_"  # of a FleetConfig's groups, which exist even if they are empty
FOLDERS = ("group_vars", "host_vars")
SUBSCRIPT = re.compile(r"(?<=.)\[(-?\d+|\d+[:-]\d*)\]$")


def unread_fleet_error(play: Mapping[str, Any]) -> str:
    """Return which FleetConfig was given as an inventory source and not read, or ""."""
    return unread_fleet(play.get("ansible_inventory_sources") or (), read_paths, is_fleet)


def inventory_folders(play: Mapping[str, Any]) -> list[str]:
    """Return the folders whose group_vars and host_vars belong to the inventory."""
    sources = filter(os.path.exists, map(str, play.get("ansible_inventory_sources") or ()))
    return [source if os.path.isdir(source) else os.path.dirname(source) for source in sources]


def has_own_vars(project: str, play: Mapping[str, Any]) -> bool:
    """Return whether a folder has group_vars or host_vars that are not the inventory's."""
    read = {os.path.realpath(os.path.join(folder, name)) for folder in inventory_folders(play) for name in FOLDERS}
    own = {os.path.realpath(os.path.join(project, name)) for name in FOLDERS}
    return any(map(os.path.isdir, own - read))


def awx_variables(play: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables of an AWX job's inventory, which is a script that prints constant JSON; {} elsewhere."""
    if "awx_job_id" not in play:
        return {}
    for source in play.get("ansible_inventory_sources", ()):
        for path in source_files(str(source)):
            if os.path.basename(path) == AWX_INVENTORY:
                with suppress(OSError, subprocess.CalledProcessError, ValueError, KeyError, TypeError):
                    return dict(json.loads(subprocess.check_output([os.path.abspath(path), "--list"]))["all"]["vars"])
    return {}


def pattern_error(pattern: Any, play: Mapping[str, Any], shared: Mapping[str, Any]) -> str:
    """Return why a play must not start with this value of bcd_hosts, or ""."""
    if not isinstance(pattern, (str, list)) or pattern == "all":
        return ""
    if isinstance(pattern, str) and not pattern.strip():
        return f"{PATTERN} is an empty string: use a host pattern, such as all."
    unknown = _mistyped_terms(split_host_pattern(pattern), play, shared.get(EXPORT) or {})
    if not unknown:
        return ""
    names = ", ".join(repr(term.lstrip("!&")) for term in unknown)
    groups = join_first(sorted(play["groups"]), 30, rest=", ...")
    return f"Invalid {PATTERN}: the inventory has no group or host {names}. Its groups are {groups}."


def may_select_other_slices(limit: str, play: Mapping[str, Any], shared: Mapping[str, Any]) -> bool:
    """Return whether the job is a slice, and the whole inventory has every name that its limit selects."""
    exported = _exported_hosts(shared.get(EXPORT) or {})
    if "awx_workflow_job_id" not in play or exported <= set(play["groups"]["all"]):
        return False
    names = {*play["groups"], *exported}
    selected = [term.lstrip("&") for term in split_host_pattern(limit) if not term.startswith("!")]
    return all(_matches(term, names) for term in selected)


def _exported_hosts(export: Mapping[str, Any]) -> set[str]:
    return set(export.get("hosts", "").split(",")) - {""}


def _mistyped_terms(terms: list[str], play: Mapping[str, Any], export: Mapping[str, Any]) -> list[str]:
    exported = _exported_hosts(export)
    present = set(play["groups"]["all"])
    # An AWX slice has every group, but only some of the hosts. It runs as a node of a workflow job.
    may_hide_hosts = "awx_workflow_job_id" in play and not (exported and present <= exported)
    names = {*play["groups"], *present, *exported, *ALWAYS_VALID}
    unknown = [term for term in terms if not _matches(term.lstrip("!&"), names)]
    if "awx_job_id" not in play:
        return _emptying_terms(terms, unknown)
    unknown = [term for term in unknown if not (term.startswith("!") and term.endswith("*"))]
    return [term for term in unknown if not may_hide_hosts or term.lstrip("!&").startswith(GROUP_PREFIX)]


def _emptying_terms(terms: list[str], unknown: list[str]) -> list[str]:
    """Return the unknown terms that leave the pattern without any host.

    On a command line, Ansible's warning about one of several terms is seen, and scripts rely on going on.
    """
    added = [term for term in terms if not term.startswith(("!", "&"))]
    intersected = [term for term in unknown if term.startswith("&")]
    if all(term in unknown for term in added):
        return added + intersected
    return intersected


def _matches(term: str, names: Collection[str]) -> bool:
    if term in names:
        return True
    try:
        expression = re.compile(term[1:] if term.startswith("~") else fnmatch.translate(SUBSCRIPT.sub("", term)))
    except re.error:
        return False
    return any(map(expression.match, names))


def stale_variables_warning(shared: Mapping[str, Any]) -> str:
    """Return a warning about the inventory's variables that the last sync did not export, or ""."""
    stale = sorted(set(shared) - {*shared[EXPORT]["variables"], EXPORT}) if EXPORT in shared else []
    if not stale:
        return ""
    return (
        f"The AWX inventory sets {', '.join(stale)} for all hosts, but the project does not. AWX keeps a variable that "
        "was deleted from group_vars/all. Delete it under Variables in the AWX inventory, or add it to the project."
    )
