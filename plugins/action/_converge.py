# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action of the role bcd_converge. It does all of the role's work, because each task costs a fork."""

from __future__ import annotations

from functools import partial
from typing import Any

from ..plugin_utils.ansible_internals.actions import load_action, without_traces
from ..plugin_utils.node_spec.reply import with_reply
from ..plugin_utils.node_spec.source import read_node_spec
from ..plugin_utils.roles import join, releases
from ..plugin_utils.roles.failure import fold_failure, wants_brief_failure
from ..plugin_utils.roles.passes import UNSAVED_FACTS, failed, merge_passes, with_converge_again
from ..plugin_utils.roles.tags import describe_skipped, selection
from ..plugin_utils.roles.units import leaves_units_alone, manages_units, named_units
from ..plugin_utils.templates import as_data
from ..plugin_utils.terminal.plans import without_state_files
from ..plugin_utils.transport.action import add_warnings, skipped
from ..plugin_utils.transport.batch import Batch
from ..plugin_utils.transport.request import Call
from ..plugin_utils.transport.role_section import NO_UNITS, RoleSectionAction
from ..plugin_utils.variables import InvalidVariable, Variables
from . import _devices

BEFORE_DEVICES = "bcd_converge_before_devices"  # set by the shipped playbooks


class ActionModule(RoleSectionAction):
    """Discover the labels that the section needs, converge the host, and join its cluster if that is due."""

    IS_ROLE = True

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Any:
        """Run the task, and leave the text of an error to the role's rescue."""
        if self._task.ignore_errors or not wants_brief_failure():  # an ignored error is not rescued
            return super().run(tmp, task_vars)
        try:
            result = super().run(tmp, task_vars)
        except InvalidVariable as error:
            return fold_failure(failed({"changed": False}, error.message))
        if result.get("failed") and "section" in result:  # a module that broke down needs its whole output
            return fold_failure(result)
        return result

    def _is_summarized(self) -> bool:
        return False

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        host = Variables(task_vars, self._templar, self._task)
        if reason := selection(task_vars, self._task.tags).skip_reason:
            return skipped(reason)
        run = partial(self._discover_and_converge, host, task_vars)
        return with_reply(host, "host", run, is_plan=self._task.check_mode, is_first=True)

    def _discover_and_converge(self, host: Variables, task_vars: dict[str, Any]) -> Any:
        if leaves_units_alone(host):
            return skipped(NO_UNITS)
        if "bcd_pool" not in task_vars or "bcd_profile_config" not in task_vars:
            return self._converge(host)

        # Only a fleet needs this, and a fleet's code is loaded before the workers fork.
        from ..plugin_utils.fleet.discovery import as_role_discovery, needs_discovery

        if not needs_discovery(host):
            return self._converge(host)
        info = self._host_info(task_vars, labels=True)
        if info.get("failed"):
            return info
        facts = as_data(as_role_discovery(info["ansible_facts"]))
        known = {**task_vars.get("ansible_facts", {}), **facts}
        result = self._converge(host.extended({**facts, "ansible_facts": known}))
        if result.get("failed"):
            return {**result, UNSAVED_FACTS: facts}
        return {**result, "ansible_facts": {**facts, **result.get("ansible_facts", {})}}

    def _converge(self, host: Variables) -> dict[str, Any]:
        is_check = bool(self._task.check_mode)
        tags = selection(host.values, self._task.tags)
        options = self._read_options(host, self.OPTIONS.keys(), tags)
        if not manages_units(options):
            return skipped(NO_UNITS)
        if _takes_holds_along(host):
            self.batch = Batch([_devices.first_request(self._task, host)])
            result = self._run_section("host_section", options, host)
            self.batch.save(host.values["inventory_hostname"])
        else:
            result = self._run_section("host_section", options, host)
        if _precedes_holds(host) and (released := self._release_holds(result, options, host)):
            if is_check:
                result = self._run_section("host_section", {**options, "planned_releases": released}, host)
            else:
                result = merge_passes(result, self._run_section("host_section", options, host))
        if not is_check and join.is_due(result):
            result = self._join(result, options, host)
        result = with_converge_again(result, is_check=is_check)
        return add_warnings(without_state_files(result), describe_skipped(tags, lambda: named_units(options)))

    def _release_holds(self, result: dict[str, Any], options: dict[str, Any], host: Variables) -> list[str]:
        """Release the dropped and the moving holds if a unit may wait for them, and return their allocations."""
        if not releases.may_wait_for_release(result, host):
            return []

        def run_holds(**arguments: Any) -> Any:
            return load_action(self, "bettercompute.bcd._devices", arguments).run(task_vars=dict(host.values))

        try:
            dropped = run_holds(predict=[]).get("released", [])
            moving = releases.moving_holds(
                result,
                dropped,
                lambda changes: run_holds(predict=changes),
                lambda names: self._predict_units({**options, "planned_releases": names}, host),
            )
            holds = run_holds(release=[*dropped, *moving]) if dropped or moving else {}
        except InvalidVariable:  # the holds' task reports it
            return []
        if holds.get("released") and not self._task.check_mode:
            batch = Batch()
            batch.answers = releases.to_answers(holds)
            batch.save(host.values["inventory_hostname"])
        return list(holds.get("released", ()))

    def _predict_units(self, options: dict[str, Any], host: Variables) -> dict[str, Any]:
        was_check = self._task.check_mode
        self._task.check_mode = True
        try:
            return self._run_section("host_section", options, host)
        finally:
            self._task.check_mode = was_check

    def _join(self, first: dict[str, Any], options: dict[str, Any], host: Variables) -> dict[str, Any]:
        """Run a second pass with the join token, which is looked up here and nowhere else."""
        try:
            reference, token = join.look_up_token(host, first["secrets_needed"])
        except InvalidVariable as error:
            return failed(first, error.message)
        others = options.get("secrets")
        secrets = {**(others if isinstance(others, dict) else {}), reference: token}
        with without_traces(self):
            second = self._run_section("host_section", {**options, "secrets": secrets}, host)
        return merge_passes(first, join.without_token(second, token))


def _precedes_holds(host: Variables) -> bool:
    """Return whether the role bcd_devices follows."""
    values = host.values
    is_whole = set(values.get("ansible_run_tags", ())) <= {"all"} and not values.get("ansible_skip_tags")
    return bool(values.get(BEFORE_DEVICES)) and is_whole


def _takes_holds_along(host: Variables) -> bool:
    """Return whether the role bcd_devices follows with the same NodeSpec. Variables could depend on this result."""
    return _precedes_holds(host) and read_node_spec(host) is not None
