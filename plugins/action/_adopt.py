# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action of the playbook adopt."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleActionFail

from ..module_utils.errors import Refused
from ..plugin_utils.files import PUBLIC, write_atomically
from ..plugin_utils.fleet import adopted
from ..plugin_utils.layer_names import is_layer
from ..plugin_utils.play_hosts import included_hosts
from ..plugin_utils.transport.action import ProgramAction

OTHER_SOURCES = ("bcd_converge_units", "bcd_converge_wire_units", "bcd_converge_signed_spec")
OTHER_SOURCE_WARNING = (
    "The inventory already sets bcd_converge_units or another source of units for {hosts}, which can take precedence "
    "over {path}. Remove those variables before you converge."
)


class ActionModule(ProgramAction):
    """Gather a host's settings, or with `path` write those of all hosts as an inventory."""

    MODULE = "_gather"

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Any:
        if "path" in self._task.args:
            return self._write_inventory(str(self._task.args["path"]), task_vars or {})
        return super().run(tmp, task_vars)

    def _write_inventory(self, name: str, variables: Mapping[str, Any]) -> dict[str, Any]:
        """This needs no connection, so it also runs for an unreachable host."""
        sections = {}
        not_adopted = {}
        configured = []
        for host in included_hosts(variables):
            own = variables["hostvars"][host]
            try:
                sections[host] = adopted.section_of(host, own.get("bcd_gathered"))
            except Refused as error:
                not_adopted[host] = error.message
            else:
                configured += [host] if _has_other_source(own) else []
        path = Path(os.path.realpath(os.path.expanduser(name)))
        try:
            result = self._save(path, sections)
        except Refused as error:
            raise AnsibleActionFail(f"Cannot replace {path}: {error.message}") from None
        except OSError as error:
            raise AnsibleActionFail(f"Cannot write {path}: {error.strerror}. Choose a writable file.") from None
        if configured:
            result["warnings"] = [OTHER_SOURCE_WARNING.format(hosts=", ".join(configured), path=path)]
        return {**result, "path": str(path), "not_adopted": not_adopted}

    def _save(self, path: Path, sections: Mapping[str, Any]) -> dict[str, Any]:
        before = path.read_text(encoding="utf-8", errors="replace") if path.exists() else ""
        groups = adopted.group_hosts({**adopted.parse(before), **sections})
        after = adopted.render(groups) if groups else before
        if after != before and not self._task.check_mode:
            path.parent.mkdir(parents=True, exist_ok=True)
            write_atomically(path, after, path.stat().st_mode & 0o777 if before else PUBLIC)
        result = {"changed": after != before, "groups": {name: list(group["hosts"]) for name, group in groups.items()}}
        if self._task.diff:
            result["diff"] = {"before_header": str(path), "after_header": str(path), "before": before, "after": after}
        return result


def _has_other_source(variables: Mapping[str, Any]) -> bool:
    """Return whether the host has units that may not come from an earlier adoption."""
    is_adopted = any(group.startswith(adopted.GROUP_PREFIX) for group in variables["group_names"])
    return not is_adopted and any(name in OTHER_SOURCES or is_layer(name) for name in variables)
