# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read which of a site's playbooks import the collection's. Ansible tells a play nothing of its importers."""

from __future__ import annotations

import os
from collections.abc import Sequence

import yaml
from ansible.module_utils.common.yaml import SafeLoader

from .command_line import PREFIX

IMPORT = "import_playbook"


def shipped_playbook(playbooks: Sequence[str]) -> str:
    """Return the name of the collection's playbook if a run consists of only that, or "".

    A file that does nothing but import it counts too, because AWX needs one.
    """
    if len(playbooks) != 1:
        return ""
    name = playbooks[0]
    plays = _read_plays(name)
    if len(plays) == 1 and plays[0].keys() - {"name"} == {IMPORT}:
        name = plays[0][IMPORT]
    return name.removeprefix(PREFIX).removesuffix(".yml") if name.startswith(PREFIX) else ""


def importing_folders(path: str, playbook: str) -> set[str]:
    """Return the folders of the files through which `path` imports one of the collection's playbooks."""
    folder = os.path.dirname(os.path.abspath(path))
    folders = set()
    for imported in (play[IMPORT] for play in _read_plays(path) if IMPORT in play):
        nested = importing_folders(os.path.join(folder, imported), playbook)
        if nested or imported.removesuffix(".yml") == PREFIX + playbook:
            folders |= {folder, *nested}
    return folders


def _read_plays(path: str) -> list[dict[str, str]]:
    """Return each play's keywords with their scalar values. No value is constructed, so tags such as !vault pass."""
    if not os.path.isfile(path):
        return []
    try:
        with open(path, "rb") as file:
            document = yaml.compose(file, SafeLoader)
    except (OSError, yaml.YAMLError):
        return []
    if not isinstance(document, yaml.SequenceNode):
        return []
    plays = (node.value for node in document.value if isinstance(node, yaml.MappingNode))
    return [{_scalar(key).removeprefix("ansible.builtin."): _scalar(value) for key, value in play} for play in plays]


def _scalar(node: yaml.Node) -> str:
    return str(node.value) if isinstance(node, yaml.ScalarNode) else ""
