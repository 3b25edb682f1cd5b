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
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date
from functools import cached_property
from typing import Any, NamedTuple

from ansible.errors import AnsibleError
from ansible.inventory.manager import InventoryManager
from ansible.utils.vars import load_extra_vars
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager

from ...module_utils.formats.text import join_first
from ..fleet.inventory_files import find_other_inventory
from ..fleet.launch import FOLDERS, inventory_folders
from ..layer_names import documented_name
from ..site_playbooks import READ_ONLY, Route
from ..templates import as_template
from ..variables import Variables
from .names import COLLECTION, TRUE
from .playbook_inputs import HOLDS, decides_changes, is_dry_run, variables_read
from .tags import selects_only_units

OVERRIDE = "bcd_ignore_project_vars"
MAX_NAMES = 5


class Missed(NamedTuple):
    """Which variables a play lacks and how to fix that, and whether a real run would change hosts without them."""

    message: str = ""
    is_harmful: bool = False


class Project:
    """The folder of a site's playbooks, as seen from one of bcd's plays.

    `play` are the play's variables, and `shared` those that AWX has synced for the group all. Only the `when` of an
    import is rendered.
    """

    def __init__(self, folder: str, loader: Any, play: Variables, shared: Mapping[str, Any]) -> None:
        self.folder = folder
        self.loader = loader
        self.play = play.values
        self.templar = play.templar
        self.shared = shared

    def find_missed(self, playbook: str, route: Route, hosts: Sequence[str]) -> Missed:
        """Return the variables of these hosts that the playbook would read, but does not get."""
        if _is_overridden(self.play):
            return Missed()
        missed: dict[str, set[str]] = {}
        is_harmful = False
        lacks_window = False
        for host, paths in self._declared_variables(hosts).items():
            actual = self._hostvars.raw_get(host)
            values = {**actual, **{name: self.play[name] for name in self._set_by_play if name in self.play}}
            wanted = self._wanted_names(playbook, route, list(paths), values)
            for name in self._ignored_names(host, wanted, actual):
                missed.setdefault(paths[name], set()).add(name)
                if _would_harm(playbook, name, values):
                    is_harmful = True
                    lacks_window = lacks_window or (name.endswith("_window") and name not in actual)
        if not missed:
            return Missed()

        files = [f"{path} ({join_first(sorted(names), MAX_NAMES)})" for path, names in sorted(missed.items())]
        problem = (
            f"The {playbook} playbook does not get the variables in {join_first(files, MAX_NAMES)}, because Ansible "
            f"reads those folders of {self.folder} only for your own plays."
        )
        other = find_other_inventory(self.folder, self.play.get("ansible_inventory_sources") or ())
        if not other:
            override = f"To run without these variables, add the extra variable {OVERRIDE}=true."
            return Missed(f"{problem} {self._describe_copy(list(missed))} {override}", is_harmful)
        if not (route.folders and is_harmful):
            return Missed()
        # Ansible gives the other inventory's variables to the importing playbook too, and the site may rely on that.
        # Only a reboot without any window is too harmful to risk.
        return Missed(
            f"{problem} They may be only for the inventory {other}. If this run needs them, set them in its own "
            f"inventory files. Otherwise set {OVERRIDE}: true there.",
            is_harmful=lacks_window,
        )

    def _describe_copy(self, paths: list[str]) -> str:
        """Never advise a move: the plays of the site's other inventories would lose the variables."""
        folders = " and ".join(name for name in FOLDERS if any(path.startswith(name) for path in paths))
        if "awx_job_id" in self.play:
            return f"Copy or link {folders} beside the project's inventory file, and sync the inventory."
        if targets := inventory_folders(self.play):
            return f"Copy or link {folders} into {targets[0]}, beside the inventory, or add them to the files there."
        return f"List the hosts in an inventory file beside {folders}."

    def _wanted_names(self, playbook: str, route: Route, names: list[str], values: Mapping[str, Any]) -> list[str]:
        """Return those that the playbook would read on a host with these values, also through a template."""
        read = variables_read(playbook, values)
        if selects_only_units(playbook, route.tags, self.play):
            read -= HOLDS
        given = _comparable([values[name] for name in read if name in values])
        in_templates = re.findall(r"bcd_\w+", str(given))
        wanted = [name for name in names if documented_name(name) in read or name in in_templates]
        return wanted if wanted and not self._is_skipped(route.conditions, values) else []

    def _is_skipped(self, conditions: Sequence[str], values: Mapping[str, Any]) -> bool:
        """Return whether the `when` of an import is false for a host. One that cannot be evaluated is not."""
        for condition in conditions:
            host = Variables(values, self.templar.copy_with_new_env(available_variables=values))
            with suppress(Exception):  # ansible-core 2.16 lets a filter's own exceptions through
                if host.render(as_template(f"{{{{ 'run' if ({condition}) else 'skip' }}}}")) == "skip":
                    return True
        return False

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

    def _ignored_names(self, host: str, names: list[str], actual: Mapping[str, Any]) -> list[str]:
        """Return those that the host lacks, or that have another value in the project's own plays."""
        if not names or _is_overridden(actual):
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


def _would_harm(playbook: str, name: str, values: Mapping[str, Any]) -> bool:
    return playbook not in READ_ONLY and decides_changes(playbook, name) and not is_dry_run(playbook, values)


def _is_overridden(variables: Mapping[str, Any]) -> bool:
    return str(variables.get(OVERRIDE)).lower() in TRUE


def _comparable(value: Any) -> Any:
    """Return a value as it is after AWX has stored it as JSON. Encrypted strings are not opened, and count as equal."""
    return json.loads(json.dumps(value, skipkeys=True, default=_date_as_text))


def _date_as_text(value: Any) -> str | None:
    return value.isoformat() if isinstance(value, date) else None
