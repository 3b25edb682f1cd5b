# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect a FleetConfig that is an inventory source but did not reach a host.

Ansible only warns about a source that it cannot parse. A host of another source would then be converged to whatever
bcd_converge_units a group gives as a fallback, and lose the units of its pool. Without another source, the run
would succeed and change no host.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any

import yaml
from ansible import constants
from ansible.module_utils.common.yaml import yaml_load

ENDINGS = ("fleet.yml", "fleet.yaml", "fleet.json")
EXTENSIONS = (".yml", ".yaml", ".json")
READ = "bcd_fleet_sources"  # a variable of the group all: the files that the inventory plugin has read
read_paths: set[str] = set()  # the same files, for a play's `hosts`, which sees no variable of the inventory
# A variable of the group all in an exported inventory: the names of all hosts and of that group's variables.
EXPORT = "bcd_fleet_export"
SNIFFED_BYTES = 1 << 20
# An ordinary inventory may have such a name too, so the text must look like a FleetConfig.
MARKS = (rb"""\bversion["']?\s*:\s*["']?1\b""", rb"""\b(?:pools|profiles)["']?\s*:(?:\s|#[^\n]*\n)*[-\[]""")
PLUGIN_MARK = rb"""(?m)^plugin:\s*["']?bettercompute\.bcd\.fleet\b"""
RENAME = "Rename the file so that its name ends in fleet.yml, fleet.yaml or fleet.json."
ENABLE = "Put bettercompute.bcd.fleet first in enable_plugins, under [inventory] in ansible.cfg."


def has_fleet_name(path: str) -> bool:
    """Return whether a file is named as a FleetConfig."""
    return path.lower().endswith(ENDINGS)


def group_word(name: str) -> str:
    """Return a name as it appears in a group's name."""
    return re.sub(r"[^A-Za-z0-9_]", "_", name)


def missed_fleet(variables: Mapping[str, Any]) -> str:
    """Return why the host with these variables may lack its pool's units, or "" if it does not."""
    if "bcd_pool_config" in variables:
        return ""
    pool = variables.get("bcd_pool")
    if READ in variables and isinstance(pool, str) and f"bcd_pool_{group_word(pool)}" in variables.get("groups", ()):
        return (
            f"The host has bcd_pool {pool}, but the FleetConfig was read before that was set, so the host lacks the "
            "pool's units. Set bcd_pool in an earlier inventory source (-i hosts.yml -i fleet.yml)."
        )
    return unread_fleet(variables.get("ansible_inventory_sources") or (), variables.get(READ, ()), _is_plainly_fleet)


def _is_plainly_fleet(path: str) -> bool:
    """A cheaper test than `is_fleet`, because it runs for each host."""
    return has_fleet_name(path) and looks_like_fleet(path)


def unread_fleet(sources: Iterable[str], read: Collection[str], test: Callable[[str], bool]) -> str:
    """Return which FleetConfig among the inventory sources is not in `read` and why, or "" if there is none."""
    for path in (path for source in sources for path in source_files(str(source))):
        if os.path.realpath(path) not in read and test(path):
            return f"The FleetConfig {path} is an inventory source but was not read. {_why_unread(path)}"
    return ""


def is_fleet(path: str) -> bool:
    """Return whether a file is meant as a FleetConfig, whatever its name. One that has the name may be broken."""
    try:
        text = _read(path, SNIFFED_BYTES) if os.path.isfile(path) or has_fleet_name(path) else b""
        if not (has_fleet_name(path) or _has_marks(text)):
            return False
        document = yaml_load(text.replace(b"\t", b" ") if text.lstrip().startswith(b"{") else text)
    except (OSError, RecursionError, ValueError, yaml.YAMLError):  # also for a tag such as !vault, or a long file
        return looks_like_fleet(path) or (has_fleet_name(path) and _why_unread(path) != ENABLE)
    return isinstance(document, dict) and any(isinstance(document.get(key), list) for key in ("pools", "profiles"))


def looks_like_fleet(path: str) -> bool:
    """Return whether a JSON or YAML file has the keys of a FleetConfig, even if it cannot be parsed."""
    try:
        # Ansible's yaml plugin also claims a file without an extension, unless that is an inventory script.
        is_bare = not (os.path.splitext(path)[1] or os.access(path, os.X_OK))
        start = _read(path, SNIFFED_BYTES) if is_bare or path.lower().endswith(EXTENSIONS) else b""
    except OSError:
        return False
    return _has_marks(start)


def _has_marks(text: bytes) -> bool:
    return bool(re.search(PLUGIN_MARK, text)) or all(re.search(mark, text) for mark in MARKS)


def _why_unread(path: str) -> str:
    from .document import MAX_BYTES, decode, text_errors
    from .errors import InvalidInput

    if not has_fleet_name(path):
        return RENAME
    try:
        errors = text_errors(decode(_read(path, MAX_BYTES)))
    except InvalidInput as error:
        errors = list(error.errors)
    except OSError as error:
        return f"{error.strerror}."
    return next((error.text for error in errors if error.path == "$"), ENABLE)


def source_files(source: str) -> Iterator[str]:
    """Yield an inventory source, or the files in it if it is a directory."""
    if not os.path.isdir(source):
        yield source
    ignored = re.compile("|".join([r"^\.", "^host_vars$", "^group_vars$", *constants.INVENTORY_IGNORE_PATTERNS]))
    for folder, folders, names in os.walk(source):
        folders[:] = [name for name in folders if not ignored.search(name)]
        yield from (os.path.join(folder, name) for name in names if not ignored.search(name))


def _read(path: str, size: int) -> bytes:
    with open(path, "rb") as file:
        return file.read(size)
