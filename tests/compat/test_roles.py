# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site's playbook with its own tags and module_defaults."""

from __future__ import annotations

from tests.compat.versions import simulated

UNITS = {"sysctl": {"vm.swappiness": 10}, "cpu": {"governor": "performance"}}
ROLE = {
    "ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False},
    "vars": {"bcd_converge_units": UNITS},
}
AUDIT = {"ansible.builtin.debug": {"msg": "audit"}, "tags": ["sysctl", "cpu"]}
SITE = [AUDIT, {**ROLE, "tags": ["bcd"], "module_defaults": {"bettercompute.bcd.host_section": {"generation": 7}}}]
TAG_WARNING = "[WARNING]: --tags sysctl does not select"
HOST = "one-01"


def plan(version, trees, *options):
    return version.play(SITE, simulated(trees, {HOST: {}}), "--check", *options)


def changed(run):
    return [unit["unit"] for result in run.results(HOST) for unit in result.get("units", ()) if unit["changed"]]


def test_a_prefixed_tag_selects_a_unit_and_module_defaults_still_apply(current, tmp_path):
    trees = current.build_fleet(tmp_path, one="debian")
    run = plan(current, trees, "--tags", "bcd_cpu,sysctl")
    assert changed(run) == ["cpu"]
    assert TAG_WARNING in run.stderr
    [_audit, result] = current.play(SITE, simulated(trees, {HOST: {}})).results(HOST)
    assert result["section"]["observed_generation"] == 7
