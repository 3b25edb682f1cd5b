# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Convert role variables to module options."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from ansible.module_utils.parsing.convert_bool import boolean

from ...module_utils.converge.options import DECLARATIONS
from ...module_utils.engine.unit_names import ORDER
from ...module_utils.formats.coercion import to_list
from ...module_utils.formats.text import join_words
from ...module_utils.units.normalize import normalize_unit_name
from ..variables import UNSET, InvalidVariable, Variables, empty_error, is_empty
from .section_writer import OPTIONS as WRITER_OPTIONS
from .tags import Selection, selection
from .units import named_units, read_section

PREFIX = "bcd_converge_"
KNOWN = "bcd_converge_known"
ONLY = "bcd_converge_only"
SECTION = ("units", "wire_units", "signed_spec")
MODULE_ONLY = (
    "fail_on_secrets",
    "if_converged",
    "complete",
    "node_spec",
    "planned_releases",
    "finds_work",
    *DECLARATIONS,
    *WRITER_OPTIONS,
)


def read_section_options(variables: Variables, names: Collection[str], tags: Selection) -> dict[str, Any]:
    """Return these options of host_section, each from its variable. Raises InvalidVariable.

    Without a section, `units` is null. Only a host that a control plane owns accepts that.
    """
    section = read_section(variables) if "units" in names else {}
    readers = {
        "known": lambda: read_known_units(variables),
        "label": lambda: _read_label(variables),
        "only": lambda: _apply_tags(_read_only(variables), tags, section),
    }
    options = {"label": variables.values["inventory_hostname"]}  # the role's default
    for name in sorted(set(names) - {*SECTION, *MODULE_ONLY}):
        value = readers[name]() if name in readers else variables.get(PREFIX + name)
        if value is not UNSET and value is not None:
            options[name] = value
    if "units" in names and not section:
        return {**options, "units": None, "node_spec": "expected"}
    if "only" in options:
        options["only"] = without_kept(options["only"], {**options, **section})
    return {**options, **{name: value for name, value in section.items() if value is not None}}


def _read_label(variables: Variables) -> Any:
    """Return bcd_converge_label, or UNSET for the role's default, which is usually the only template to compile."""
    name = f"{PREFIX}label"
    return UNSET if variables.values.get(name) == "{{ inventory_hostname }}" else variables.get(name)


def without_kept(units: Iterable[str], options: Mapping[str, Any]) -> list[str]:
    """Return the units that `only` may name. The host would remove an unlisted one in spite of keep_units."""
    if not boolean(options.get("keep_units"), strict=False):
        return list(units)
    listed = named_units(options)
    return [unit for unit in units if unit in listed or unit not in ORDER]


def read_choice(variables: Variables, name: str, choices: Sequence[str], default: str) -> str:
    """Return a variable that has one of a few values. Raises InvalidVariable."""
    value = variables.get(name)
    if value is not UNSET and value not in choices:
        raise InvalidVariable(f"Invalid {name} {value}: use {join_words(choices, 'or')}.")
    return default if value is UNSET else str(value)


def module_defaults(levels: Iterable[Mapping[str, Any]] | None, module: str, variables: Variables) -> dict[str, Any]:
    """Return the module_defaults of a task for a module that its action runs. Ansible applies only the action's own."""
    defaults = {name: values for level in levels or () for name, values in level.items()}
    group = f"group/{module.rpartition('.')[0]}.all"
    given = [variables.render(defaults[name]) for name in (group, module) if name in defaults]
    return {name: value for values in given if isinstance(values, Mapping) for name, value in values.items()}


def read_target(levels: Iterable[Mapping[str, Any]] | None, variables: Variables) -> Any:
    """Return the roles' `target`, or UNSET. A play that prepares an image with the units' modules means them too."""
    target = variables.get(f"{PREFIX}target")
    for source in ("bettercompute.bcd.host_section", "group/bettercompute.bcd.units"):
        if target is UNSET:
            target = module_defaults(levels, source, variables).get("target", UNSET)
    return target


def read_selected_units(variables: Variables) -> Any:
    """Return the units that bcd_converge_only and the run's tags select, or UNSET for all. Raises InvalidVariable."""
    tags = selection(variables.values)
    only = _read_only(variables)
    if not any(tags):
        return only
    return _apply_tags(only, tags, read_section(variables))


def read_known_units(variables: Variables) -> Any:
    """Return the units in bcd_converge_known, or UNSET. Raises InvalidVariable."""
    return _read_unit_names(variables, KNOWN)


def _read_unit_names(variables: Variables, name: str) -> Any:
    value = variables.get_parsed(name)
    names = value if value is UNSET else to_list(value)
    return [normalize_unit_name(each) for each in names] if isinstance(names, list) else names


def _read_only(variables: Variables) -> Any:
    """Return the units in bcd_converge_only, or UNSET for all."""
    only = _read_unit_names(variables, ONLY)
    expected = "a list of unit names, [] for no units, or omit for all units"
    # From ansible-core 2.19 on, an `{% if %}` that renders nothing is null too, and must not select every unit.
    if only is UNSET or (only is None and "{%" not in str(variables.values[ONLY])):
        return UNSET
    if is_empty(only):
        raise empty_error(ONLY, only, expected)
    if not isinstance(only, list):
        raise InvalidVariable(f"Invalid {ONLY} {only!r}: use {expected}.")
    return only


def _apply_tags(only: Any, tags: Selection, options: Mapping[str, Any]) -> Any:
    """Return the units of `only` that --tags and --skip-tags select, or UNSET for all.

    A unit tag never removes a unit that the section lacks: it skips the user's other tasks, which may add it.
    """
    tagged = tags.tagged
    skipped = tags.skipped
    if not tagged and not skipped:
        return only
    section = named_units(options)
    selected = [unit for unit in tagged if unit in section] if tagged else ORDER
    excluded = [unit for unit in ORDER if unit in skipped or unit not in selected]
    if only is UNSET:
        if not excluded:
            return UNSET
        # A misspelled unit still fails the run.
        only = list(dict.fromkeys([*ORDER, *section]))
    return [unit for unit in only if unit not in excluded]
