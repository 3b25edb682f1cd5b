# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize an inventory among a project's files. Ansible's own parsers would run scripts and query clouds."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable

import yaml

from .sources import EXTENSIONS, SNIFFED_BYTES, has_fleet_name

USUAL_NAMES = ("hosts", "inventory")
NOT_IN_USE = (".example", ".sample", ".dist", ".template", ".bak", ".old", ".orig", "~")
GROUP_KEYS = {"hosts", "children", "vars"}
INI_SECTION = re.compile(r"\[[^:\]\s]+(:children|:vars)?\]\s*([#;].*)?")
INI_HOST = re.compile(r"[\w.:\[\]-]*[\w\]](\s+(\w+=|#).*)?")


def find_other_inventory(folder: str, sources: Iterable[str]) -> str:
    """Return the name of an inventory file in the folder that is none of the run's sources, or ""."""
    used = set(map(os.path.realpath, sources))
    for name in sorted(os.listdir(folder)):
        path = os.path.join(folder, name)
        if not name.startswith(".") and os.path.realpath(path) not in used and _is_inventory(path):
            return name
    return ""


def _is_inventory(path: str) -> bool:
    if path.endswith(NOT_IN_USE) or not os.path.isfile(path):
        return False
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            text = file.read(SNIFFED_BYTES)
    except OSError:
        return False
    name = os.path.basename(path)
    stem, extension = os.path.splitext(name)
    if has_fleet_name(name) or name in USUAL_NAMES:
        return True
    if text.startswith("#!") and os.access(path, os.X_OK):
        return bool(re.search(r"--list(?![\w-])", text))
    if text.startswith("$ANSIBLE_VAULT"):
        return stem in USUAL_NAMES
    if extension in ("", *EXTENSIONS) and _is_yaml_inventory(text):
        return True
    return (extension in ("", ".ini") or stem in USUAL_NAMES) and _is_ini_inventory(text)


def _is_yaml_inventory(text: str) -> bool:
    """Return whether the text has groups, or configures an inventory plugin."""
    try:
        document = yaml.load(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))  # noqa: S506  # only makes strings
    except yaml.YAMLError:
        return False
    if not isinstance(document, dict):
        return False
    groups = [group for group in document.values() if isinstance(group, dict) and group.keys() <= GROUP_KEYS]
    return "plugin" in document or any(group.keys() - {"vars"} for group in groups)


def _is_ini_inventory(text: str) -> bool:
    """Return whether the text lists hosts. A single word is rather a version or a password."""
    hosts = 0
    is_in_vars = False
    for line in map(str.strip, text.splitlines()):
        if section := INI_SECTION.fullmatch(line):
            is_in_vars = section[1] == ":vars"
        elif line and not line.startswith(("#", ";")) and not is_in_vars:
            if not INI_HOST.fullmatch(line):
                return False
            hosts += 1
    return hosts > 0 and len(text.split()) > 1
