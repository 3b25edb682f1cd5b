# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The base of the actions that run host_section or host_plan with the variables of the role bcd_converge."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ...module_utils.formats.option_names import rename_options
from ...modules import host_section
from ..node_spec.source import option_names
from ..roles.options import MODULE_ONLY, module_defaults, read_section_options, read_target
from ..roles.section_writer import section_writer
from ..roles.tags import Selection, describe_skipped, selection
from ..roles.units import (
    lacks_pool_config,
    leaves_units_alone,
    manages_units,
    missing_section_error,
    named_units,
    section_source,
)
from ..terminal.plans import without_state_files
from ..variables import UNSET, Variables
from .action import add_warnings, skipped
from .request import Call
from .section_action import SectionAction

OPTIONS = {**host_section.OPTIONS, **host_section.PRIVATE_OPTIONS}
RULES = host_section.RULES
NO_UNITS = "The spec manages no units."
VARIABLES = {name: f"bcd_converge_{name}" for name in OPTIONS.keys() - set(MODULE_ONLY)}


class RoleSectionAction(SectionAction):
    """Read the options from a host's variables, and run a pass or a plan with them."""

    OPTIONS = OPTIONS
    RULES = RULES
    _supports_async = False

    def _is_summarized(self) -> bool:
        return True

    def _run_with(self, arguments: Mapping[str, Any], task_vars: dict[str, Any]) -> Any:
        """Return the result of a pass or a `plan`. Arguments replace variables; those in `without` are not read."""
        given = dict(arguments)
        module = "host_plan" if given.pop("plan", False) else "host_section"
        without = given.pop("without", ())
        host = Variables(task_vars, self._templar, self._task)
        tags = selection({} if "only" in without else task_vars, self._task.tags)
        if tags.skip_reason:
            return skipped(tags.skip_reason)
        if "units" not in given and leaves_units_alone(host):
            return skipped(NO_UNITS)
        # Not OPTIONS.keys(): ansible-test's pylint plugin would follow `OPTIONS = OPTIONS` forever.
        options = {**self._read_options(host, set(OPTIONS) - given.keys() - set(without), tags), **given}
        if not manages_units(options):
            return skipped(NO_UNITS)
        result = without_state_files(self._run_section(module, options, host))
        return add_warnings(result, describe_skipped(tags, lambda: named_units(options)))

    def _read_options(self, host: Variables, names: Collection[str], tags: Selection) -> dict[str, Any]:
        options = read_section_options(host, names, tags)
        if "target" in names and (target := read_target(self._task.module_defaults, host)) is not UNSET:
            options["target"] = target
        source = section_source(host)
        needs_section = options.get("target") == "image" or (lacks_pool_config(host) and not source)
        if needs_section and options.get("units", UNSET) is None:
            raise missing_section_error(host)
        options.update({name: value for name, value in source.items() if name in names})
        options.update(section_writer(host, is_shipped=not self.IS_ROLE, with_removals="units" in names))
        only_verifies = "units" not in names or "generation" not in names  # as the plan after a reboot does
        if only_verifies and (options.pop("complete", None) or "units" not in names):
            options["node_spec"] = "given"
        return options

    def _run_section(self, module: str, options: dict[str, Any], host: Variables) -> dict[str, Any]:
        """Run a module as a task of its own would: with its module_defaults and behind the MIG gate."""
        args = {**module_defaults(self._task.module_defaults, f"bettercompute.bcd.{module}", host), **options}
        result = super()._run_task(Call(module, args, OPTIONS, RULES, is_private=True), dict(host.values))
        if result.get("declined") and options.get("units", UNSET) is None:
            raise missing_section_error(host)
        return dict(rename_options(result, option_names(host, VARIABLES)))
