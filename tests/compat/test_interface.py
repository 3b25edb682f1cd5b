# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The working tree keeps the interface that the newest release's manual shows, or the porting guide has the step."""

from __future__ import annotations

import copy

import pytest

from tests.compat.manuals import mentions, porting_guide, read_manual
from tests.compat.marks import newest_in_ci, newest_release
from tests.compat.removed import REDIRECTED, REMOVED
from tests.compat.surface import PLUGIN_TYPES, find_breaks, read_options, read_surface, subject_of
from tests.compat.versions import SINCE_1_7, extract_release
from tests.source.variable_names import documented_names, warnings_about


@pytest.fixture(scope="module")
def released(release):
    return read_surface(release)


@pytest.fixture(scope="session")
def working(current):
    return read_surface(current)


@newest_release
def test_the_porting_guide_names_each_break_of_the_manual(release, released, working):
    manual = read_manual(release.source)
    guide = porting_guide(release.source)
    shown = [line for line in find_breaks(released, working) if mentions(manual, subject_of(line))]
    assert [line for line in shown if not mentions(guide, subject_of(line))] == []


@pytest.mark.parametrize("release", newest_in_ci(SINCE_1_7), indirect=True)
def test_the_list_of_removed_plugins_is_complete(released, working):
    gone = {(kind, name) for kind in (*PLUGIN_TYPES, "role") for name in released[kind] if name not in working[kind]}
    listed = {(kind, name) for kind, names in REMOVED.items() for name in names if name in released[kind]}
    assert gone - REDIRECTED == listed


@newest_release
def test_every_part_of_the_interface_is_read(released):
    assert [part for part, content in released.items() if not content] == ["filter"]  # every filter is private
    assert released["module"]["cdi_holds"]["options"]["assignments"]["options"]["allocation_id"]["required"]
    assert released["module"]["sysctl"]["returns"]["reboot_required"]["type"] == "bool"
    assert released["role"]["bcd_program"]["defaults"]["bcd_program_python"] == '"/usr/bin/python3"'
    assert "bcd_converge_units" in released["role"]["bcd_converge"]["entry_points"]["main"]["options"]
    assert ".hosts" in released["schema"]["fleet-report.schema.json"]
    assert set(released["program"]["exit_status"]) >= {"0", "1", "2", "64"}
    assert "--json" in released["program"]["subcommands"]["status"]


@newest_release
def test_every_variable_that_the_release_documented_is_known(release):
    names = documented_names(release.source)
    assert "bcd_converge_units" in names
    assert warnings_about(names) == []


STATE = {"choices": ["present", "absent"], "default": "present"}


@pytest.mark.parametrize(
    ("name", "option", "expected"),
    [
        ("state", None, "state: removed"),
        ("state", {**STATE, "default": "absent"}, 'state/default: changed from "present" to "absent"'),
        ("state", {**STATE, "choices": ["present"]}, "state/choices: absent removed"),
        ("state", {**STATE, "type": "list"}, "state/type: changed from str to list"),
        ("state", {**STATE, "required": True}, "state/required: changed from False to True"),
        ("added", {"required": True}, "added: new and required"),
        ("added", {"suboptions": {"inner": {"required": True}}}, None),
        ("state", {**STATE, "choices": ["present", "absent", "gathered"], "aliases": ["mode"]}, None),
        ("state", {"default": "present"}, None),
    ],
)
def test_the_comparison_tells_a_break_from_an_addition(name, option, expected):
    released = {"module": {"sysctl": {"options": read_options({"state": STATE})}}}
    edited = copy.deepcopy(released)
    options = edited["module"]["sysctl"]["options"]
    if option is None:
        del options[name]
    else:
        options.update(read_options({name: option}))
    assert list(find_breaks(released, edited)) == ([f"module/sysctl/options/{expected}"] if expected else [])


@pytest.mark.parametrize(
    ("line", "subject"),
    [
        ("module/sysctl/options/exclusive/default: changed from true to null", "exclusive"),
        ("module/sysctl/options/state/choices: absent removed", "absent"),
        ("module/host_intent: removed", "host_intent"),
        ("lookup/program: removed", "bettercompute.bcd.program"),
        ("playbook: adopt removed", "adopt"),
        ("schema/fleet-report.schema.json/.hosts/*/.name/types: string removed", "name"),
    ],
)
def test_a_break_is_looked_up_by_the_name_that_a_program_uses(line, subject):
    assert subject_of(line) == subject


def test_a_release_missing_from_the_history_is_explained(tmp_path):
    with pytest.raises(pytest.skip.Exception, match=r"git fetch --unshallow|use a git clone"):
        extract_release("0" * 40, tmp_path / "source")
