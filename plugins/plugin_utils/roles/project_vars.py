# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the variables that a project's group_vars and host_vars give to its own plays, but not to bcd's playbooks.

Ansible reads those folders beside the inventory, and beside the file of the current play. For an imported playbook,
that file is in the collection.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from functools import cached_property
from typing import Any

from ansible.errors import AnsibleError
from ansible.inventory.manager import InventoryManager
from ansible.utils.vars import load_extra_vars
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager

from ...module_utils.formats.text import join_first
from ..fleet.launch import FOLDERS, inventory_folders
from .names import COLLECTION, TRUE

OVERRIDE = "bcd_ignore_project_vars"
MAX_NAMES = 5


class Project:
    """The folder of a site's playbooks, as seen from one of bcd's plays.

    `play` are the play's variables, and `shared` those that AWX has synced for the group all. No value is rendered.
    """

    def __init__(self, folder: str, loader: Any, play: Mapping[str, Any], shared: Mapping[str, Any]) -> None:
        self.folder = folder
        self.loader = loader
        self.play = play
        self.shared = shared

    def describe_ignored(self, hosts: Sequence[str]) -> str:
        """Return which bcd_ variables of these hosts the play lacks and how to fix that, or ""."""
        if _is_overridden(self.play):
            return ""
        ignored: dict[str, set[str]] = {}
        for host, paths in self._declared_variables(hosts).items():
            for name in self._ignored_names(host, list(paths)):
                ignored.setdefault(paths[name], set()).add(name)
        if not ignored:
            return ""
        files = [f"{path} ({join_first(sorted(names), MAX_NAMES)})" for path, names in sorted(ignored.items())]
        return (
            f"bcd's playbooks do not get the variables in {join_first(files, MAX_NAMES)}, because Ansible reads those "
            f"folders of {self.folder} only for your own plays. {self._describe_move(list(ignored))} "
            f"To run without these variables, add -e {OVERRIDE}=true."
        )

    def _describe_move(self, paths: list[str]) -> str:
        folders = " and ".join(name for name in FOLDERS if any(path.startswith(name) for path in paths))
        if "awx_job_id" in self.play:
            return f"Put {folders} beside the project's inventory file, and sync the inventory."
        if targets := inventory_folders(self.play):
            return f"Move or merge {folders} into {targets[0]}, beside the inventory."
        return f"List the hosts in an inventory file beside {folders}."

    def _declared_variables(self, hosts: Sequence[str]) -> dict[str, dict[str, str]]:
        """Return the names that the project sets for each host, each with one of its files."""
        declared: dict[str, dict[str, str]] = {}
        selected = set(hosts)
        groups = self.play["groups"]
        owners = [("group_vars", group, selected.intersection(groups[group])) for group in groups]
        owners += [("host_vars", host, {host}) for host in hosts]
        for folder, owner, members in owners:
            if members and (paths := dict(self._read_names(folder, owner))):
                for host in members:
                    declared.setdefault(host, {}).update(paths)
        return declared

    def _read_names(self, folder: str, owner: str) -> Iterator[tuple[str, str]]:
        """Yield each bcd_ variable of a group or host that the play does not override, and its file."""
        if os.path.isabs(owner):  # a chroot, for which Ansible reads no file either
            return
        for path in self.loader.find_vars_files(os.path.join(self.folder, folder), owner):
            for name in map(str, self._read(path)):
                if name.startswith("bcd_") and name not in self._set_by_play:
                    yield name, os.path.relpath(path, self.folder)

    def _read(self, path: str) -> Mapping[str, Any]:
        """Return a file's variables, or none for a vault whose password the run lacks."""
        try:
            # Since ansible-core 2.19, a later play would not render the templates of a copy that was cached here.
            variables = self.loader.load_from_file(path, cache="none")
        except AnsibleError:
            return {}
        return variables if isinstance(variables, Mapping) else {}

    @cached_property
    def _set_by_play(self) -> set[str]:
        """The extra variables and the import's. The play's also include the roles' defaults, which override nothing."""
        names = set(self.play)
        for path in COLLECTION.glob("roles/*/defaults/main.yml"):
            names -= {name for name, default in self._read(str(path)).items() if self.play.get(name) == default}
        return names | set(load_extra_vars(self.loader))

    def _ignored_names(self, host: str, names: list[str]) -> list[str]:
        """Return those that the host lacks, or that have another value in the project's own plays."""
        actual = self._hostvars.raw_get(host)
        if _is_overridden(actual):
            return []
        intended = self._variables_in_own_play(host) or actual
        return [name for name in names if name not in actual or self._differs(name, intended, actual)]

    def _differs(self, name: str, intended: Mapping[str, Any], actual: Mapping[str, Any]) -> bool:
        value = _comparable(intended.get(name))
        is_synced = name in self.shared and _comparable(self.shared[name]) == value  # which lowers its precedence
        return not is_synced and _comparable(actual[name]) != value

    def _variables_in_own_play(self, host: str) -> Any:
        """Have Ansible apply its own precedence. Return None if it cannot read one of the files."""
        before = self.loader.get_basedir()
        self.loader.set_basedir(self.folder)
        try:
            return self._hostvars.raw_get(host)
        except AnsibleError:
            return None
        finally:
            self.loader.set_basedir(before)

    @cached_property
    def _hostvars(self) -> Any:
        """Ansible has none before the run's first play, so the inventory is then read again."""
        if "hostvars" in self.play:
            return self.play["hostvars"]
        inventory = InventoryManager(self.loader, list(self.play.get("ansible_inventory_sources") or ()))
        return HostVars(inventory, VariableManager(self.loader, inventory), self.loader)


def _is_overridden(variables: Mapping[str, Any]) -> bool:
    return str(variables.get(OVERRIDE)).lower() in TRUE


def _comparable(value: Any) -> Any:
    """Return a value as it is after AWX has stored it as JSON. Encrypted strings are not opened, and count as equal."""
    return json.loads(json.dumps(value, skipkeys=True, default=_date_as_text))


def _date_as_text(value: Any) -> str | None:
    return value.isoformat() if isinstance(value, date) else None
