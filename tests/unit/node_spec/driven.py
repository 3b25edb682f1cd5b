# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory host behind the two tasks of `converge`. Only Ansible's transport is left out."""

from __future__ import annotations

import json
from contextlib import suppress
from types import SimpleNamespace

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from ansible_collections.bettercompute.bcd.plugins.action import _converge, _devices
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import info
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec import source
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.action import ProgramAction
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call
from tests.output_schemas import NODE_STATUS
from tests.unit.converge.guarded import GuardedHost
from tests.unit.fakes.hold_host import uuids

read_inventory = info.inventory
ACTIONS = {"host": (_converge, "host_section"), "devices": (_devices, "cdi_holds")}


def wire(**texts):
    """Return the host section in which each unit has its text."""
    return [{"unit": unit.replace("_", "-"), "settings": f'{{"text":"{text}"}}'} for unit, text in texts.items()]


class DrivenHost(GuardedHost):
    """`requests` has the module of each request that reached the host."""

    def __init__(self, monkeypatch, folder):
        super().__init__(monkeypatch)
        monkeypatch.setattr(info, "inventory", read_inventory)
        self.folder, self.requests = folder, []
        monkeypatch.setattr(ProgramAction, "_run_task", lambda action, call, _variables: self._answer(action, call))
        monkeypatch.setattr(_devices.ActionModule, "_execute", lambda action, call, _vars: self._answer(action, call))

    def _answer(self, action, call):
        self.requests.append(call.module)
        validated = ArgumentSpecValidator(call.options).validate(call.args)
        assert not validated.error_messages
        result = result_of(call.module, validated.validated_parameters, action._task.check_mode)
        return {**result, "failed": True} if "msg" in result else result

    def hold(self, name, gpu=None, **more):
        """Return the assignment of GPU 0 to a0, or of GPU 1 to a1."""
        device = uuids(self.machine)[int(name[1]) if gpu is None else gpu]
        return {"allocation_id": name, "binding": "BINDING_HOLD", "devices": [{"id": device}], **more}

    def role(self, part, check=False, **variables):
        """Run the task for "host" or "devices" with these variables, and return its result."""
        plugin, module = ACTIONS[part]
        action = object.__new__(plugin.ActionModule)
        action._task = SimpleNamespace(check_mode=check, tags=[], module_defaults=None, args={}, delegate_to=None)
        action._templar = None
        call = Call(module, {}, action.OPTIONS, action.RULES)
        hostvars = SimpleNamespace(raw_get={"node-1": variables}.get)
        return action._run_task(call, {"inventory_hostname": "node-1", "hostvars": hostvars, **variables})

    def task(self, part, spec, run="run", check=False, complete=True, **variables):
        """Run the task for "host" or "devices", and return the status. Each `run` has its own files."""
        folder = self.folder / run
        folder.mkdir(exist_ok=True)
        (folder / "node-1.json").write_bytes(spec if isinstance(spec, bytes) else json.dumps(spec).encode())
        source._load.cache_clear()
        variables.update(bcd_node_spec_complete=complete)
        variables.update(bcd_node_spec_dir=str(folder), bcd_node_status_dir=str(folder / "status"))
        with suppress(source.InvalidSpec):
            self.role(part, check, **variables)
        status = json.loads((folder / "status/node-1.json").read_bytes())
        NODE_STATUS.validate(status)
        return status

    def send(self, spec, **options):
        """Run both tasks, and return the status."""
        self.task("host", spec, **options)
        return self.task("devices", spec, **options)
