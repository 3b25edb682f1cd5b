# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site's playbook with its own tags and module_defaults, on each release and on the working tree."""

from __future__ import annotations

import json

import pytest

from tests.compat.versions import RELEASES, simulated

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


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("options", "by_release", "now"),
    [
        pytest.param(["--tags", "sysctl"], ([], ["sysctl"], []), [], id="the site's own tag"),
        pytest.param(
            ["--skip-tags", "cpu"],
            (["sysctl", "cpu"], ["sysctl"]),
            ["sysctl"],
            id="skipping it",
        ),
    ],
)
def test_a_tag_changes_no_more_than_in_any_release(release, current, tmp_path, options, by_release, now):
    expected = by_release[: RELEASES.index(release.commit) + 1][-1]  # the last also holds for later releases
    assert changed(plan(release, release.build_fleet(tmp_path, one="debian"), *options)) == expected
    run = plan(current, tmp_path / "trees", *options)
    assert changed(run) == now
    assert (TAG_WARNING in run.stderr) == ("--tags" in options)
    assert ("--skip-tags skips the unit cpu" in json.dumps(run.tasks)) == ("--skip-tags" in options)


def test_a_prefixed_tag_selects_a_unit_and_module_defaults_still_apply(current, tmp_path):
    trees = current.build_fleet(tmp_path, one="debian")
    run = plan(current, trees, "--tags", "bcd_cpu,sysctl")
    assert changed(run) == ["cpu"]
    assert TAG_WARNING in run.stderr
    [_audit, result] = current.play(SITE, simulated(trees, {HOST: {}})).results(HOST)
    assert result["section"]["observed_generation"] == 7
