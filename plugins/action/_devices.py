# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action of the role bcd_devices. It does all of the role's work, because each task costs a fork."""

from __future__ import annotations

from typing import Any

from ..module_utils.engine.codes import CONDITION_CHANGED
from ..module_utils.errors import Refused
from ..module_utils.formats.option_names import rename_options
from ..module_utils.holds.planned import planned_changes
from ..modules import host_info
from ..modules.cdi_holds import PRIVATE_OPTIONS
from ..plugin_utils.node_spec.reply import with_reply
from ..plugin_utils.node_spec.source import option_names, read_node_spec
from ..plugin_utils.roles import devices, releases
from ..plugin_utils.roles.options import module_defaults, read_target
from ..plugin_utils.transport.action import add_warnings, skipped
from ..plugin_utils.transport.batch import Batch
from ..plugin_utils.transport.request import Call, Request
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables
from . import cdi_holds

VARIABLES = {
    name: f"bcd_devices_{name}"
    for name in cdi_holds.ActionModule.OPTIONS.keys() - set(devices.MODULE_ONLY) | {"fail_on"}
}
ROLE_OPTIONS = {**cdi_holds.ActionModule.OPTIONS, **PRIVATE_OPTIONS}
JOURNAL_FAILED = "Cannot read or update the event journal. To find the cause, run the doctor playbook."
NOT_MANAGED = "No variable or spec defines holds for this host."
NOT_IN_IMAGE = "Holds need the running host, so target: image leaves them alone."
NO_HOLDS = dict.fromkeys(("assignments", "signed_spec", "passthrough", "instances"))  # whatever module_defaults say


class ActionModule(cdi_holds.ActionModule):
    """Hold the host's devices and deliver the events. With `plan`, a failed assignment does not fail the task.

    Ahead of the role's own task, `predict` only predicts the pass after a list of planned changes, and `release` only
    releases a list of allocations.
    """

    OPTIONS = ROLE_OPTIONS
    IS_ROLE = True

    _supports_async = False

    def _is_summarized(self) -> bool:
        return bool(self._task.args.get("plan") or self._task.args.get("release") or "predict" in self._task.args)

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        host = Variables(task_vars, self._templar, self._task)
        self.batch = self.batch or Batch.load(task_vars["inventory_hostname"])
        return with_reply(
            host,
            "devices",
            lambda: self._hold(call, host),
            is_plan=self._task.check_mode,
            describe=lambda with_units: self._describe(host, with_units),
            read_facts=lambda: self._execute(Call("host_info", {}, host_info.OPTIONS, {}), task_vars),
        )

    def _describe(self, host: Variables, with_units: bool) -> dict[str, Any]:
        """Return a result with the node's holds, conditions and events. In check mode, this needs no lock."""
        if _is_image(self._task, host):
            return {}
        return self._predict(_describing(devices.journal_options(host, []), with_units), host)

    def _hold(self, call: Call, host: Variables) -> dict[str, Any]:
        options = devices.read_holds_options(host, self.OPTIONS, bool(self._task.check_mode))
        if _is_image(self._task, host):
            return {**skipped(NOT_IN_IMAGE), "deferred": ["Apply the holds"] if options else []}
        acknowledgement = {} if self._task.check_mode else devices.read_acknowledgement(host)
        if options is None and acknowledgement:
            return _acknowledged(self._run_holds(_describing(acknowledgement), host))
        if options is None:
            devices.refuse_lone_passthrough(host)
            if not self._task.check_mode and devices.delivers_conditions(host):
                return self._deliver_conditions(host)
            return skipped(NOT_MANAGED)
        if "predict" in call.args:
            return self._predict({**options, "fail_on": "never", "planned_changes": call.args["predict"] or None}, host)
        if call.args.get("release"):
            return self._release(call.args["release"], options, host)
        if call.args.get("plan"):
            return self._run_after_units(options, host, "bcd_plan")
        return self._converge({**options, **acknowledgement}, host)

    def _converge(self, options: dict[str, Any], host: Variables) -> dict[str, Any]:
        """Run the pass, and deliver its events before the task fails."""
        fail_on = devices.read_fail_on(host)
        url = devices.read_events_url(host)
        result = self._run_after_units(devices.with_all_events(options, url), host, "bcd_converge_status")
        if "section" not in result:
            return _acknowledged(result)
        if self.batch:
            result = releases.with_earlier_releases(result, self.batch.answers)
        if result.get("reason") == "Refused":
            return result
        if not self._task.check_mode and url is not UNSET and result["events"]:
            result = self._deliver(result, url, host)
        message = result.get("msg") or devices.failure_of(result, fail_on)
        return {**result, "failed": True, "msg": message} if message else result

    def _run_after_units(self, options: dict[str, Any], host: Variables, registered: str) -> dict[str, Any]:
        """Run the pass. In check mode, allow for the changes in the units' result, which is a `registered` variable."""
        has_holds = options.get("assignments") or options.get("signed_spec")
        if self._task.check_mode and has_holds:
            units = host.values.get(registered, {}).get("units") or ()
            if changes := planned_changes(units):
                options = {**options, "planned_changes": changes}
        return self._run_holds(options, host)

    def _release(self, allocations: list[str], options: dict[str, Any], host: Variables) -> dict[str, Any]:
        leaving = [{"allocation_id": name} for name in allocations]
        absent = {"assignments": leaving, "state": "absent", "fail_on": "never"}
        return self._run_holds({**options, **NO_HOLDS, **absent}, host)

    def _predict(self, options: dict[str, Any], host: Variables) -> dict[str, Any]:
        was_check = self._task.check_mode
        self._task.check_mode = True
        try:
            return self._run_holds(options, host)
        finally:
            self._task.check_mode = was_check

    def _run_holds(self, options: dict[str, Any], host: Variables) -> dict[str, Any]:
        result = super()._run_task(_holds_call(self._task, options, host), dict(host.values))
        return dict(rename_options(result, option_names(host, VARIABLES)))

    def _deliver_conditions(self, host: Variables) -> dict[str, Any]:
        """Leave any events of holds to whoever manages those."""
        result = self._run_holds({**NO_HOLDS, "acknowledge": []}, host)
        events = [event for event in result.get("events", ()) if event["type"] == CONDITION_CHANGED]
        if events and not result.get("failed"):
            result = self._deliver({**result, "events": events}, devices.read_events_url(host), host)
        return {**result, "failed": True} if result.get("msg") else result

    def _deliver(self, result: dict[str, Any], url: str, host: Variables) -> dict[str, Any]:
        """An unreachable endpoint does not fail the host, because the next pass sends unacknowledged events again."""
        from ..plugin_utils.roles.events import post_events  # loads TLS, which most runs do not need

        environment: dict[str, Any] = {}
        self._compute_environment_string(environment)
        defaults = module_defaults(self._task.module_defaults, "ansible.builtin.uri", host)
        accepted, warnings = post_events(result["events"], url, host, defaults, environment)
        if accepted:
            acknowledged = self._run_holds({**NO_HOLDS, "acknowledge": accepted}, host)
            result = {**result, "changed": result["changed"] or acknowledged.get("changed", False)}
            if acknowledged.get("failed"):
                result["msg"] = f"Cannot acknowledge the delivered events: {acknowledged.get('msg')}"
        return add_warnings(result, warnings)


def first_request(task: Any, host: Variables) -> Request | None:
    """Return the request with which this action would begin, for an earlier one to send along, or None."""
    try:
        if _is_image(task, host):
            return None
        check = bool(task.check_mode)
        options = devices.read_holds_options(host, ActionModule.OPTIONS, check)
        acknowledgement = {} if check else devices.read_acknowledgement(host)
        if options is not None:
            options = devices.with_all_events({**options, **acknowledgement}, devices.read_events_url(host))
        elif acknowledgement:
            options = _describing(acknowledgement)
        elif (node := read_node_spec(host)) and (check or not devices.delivers_conditions(host)):
            options = _describing(devices.journal_options(host, []), with_units=not node.host)
            check = True
        else:
            return None
        return cdi_holds.normalized(_holds_call(task, options, host)).request(check)
    except (InvalidVariable, Refused):  # the action reports that
        return None


def _acknowledged(result: dict[str, Any]) -> dict[str, Any]:
    """Return the task's result for an acknowledgement, which has no section to report a failed step."""
    if "reason" in result and not result.get("failed"):
        return {**result, "failed": True, "msg": JOURNAL_FAILED}
    return result


def _is_image(task: Any, host: Variables) -> bool:
    return read_target(task.module_defaults, host) not in (UNSET, None, "host")


def _describing(options: dict[str, Any], with_units: bool = True) -> dict[str, Any]:
    return {**NO_HOLDS, **options, "describe_node": True, "describe_units": with_units}


def _holds_call(task: Any, options: dict[str, Any], host: Variables) -> Call:
    defaults = module_defaults(task.module_defaults, "bettercompute.bcd.cdi_holds", host)
    return Call("cdi_holds", {**defaults, **options}, ActionModule.OPTIONS, ActionModule.RULES, is_private=True)
