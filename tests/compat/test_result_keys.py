# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A release and the working tree run the same cases, and every key of the release's results must still be there.

CI compares with the newest release, and the matrix with all. The documentation does not list every nested key, and
cannot show in which situations a key appears.
"""

from __future__ import annotations

import json
from functools import cache

import pytest
import yaml
from packaging.version import Version as Number

from tests.compat.result_cases import CORRECTED, PROFILES, SLOW_TASKS, SPECS, TASKS, prepare
from tests.compat.result_keys import key_paths, lost_keys, without_ansibles_keys
from tests.compat.versions import CHECKOUT, simulated

ALL_TASKS = {**TASKS, **SLOW_TASKS}
HOSTS = [*TASKS, *(pytest.param(host, marks=pytest.mark.matrix) for host in SLOW_TASKS)]
# Their documented keys do not depend on the situation, and test_interface.py compares those.
WITHOUT_CASES = {"host_intent", "save_inventory", "save_report", "sign_spec"}


def is_before(version, number):
    """Return whether a version is a release older than the one with this number."""
    own = yaml.safe_load((version.source / "galaxy.yml").read_text())["version"]
    return version.commit is not None and Number(own) < Number(number)


def cases_for(version, cases):
    """Return the cases whose modules and options a version has."""
    return {name: case for name, case in cases.items() if not is_before(version, case.since)}


def build(version, folder, hosts):
    trees = version.build_fleet(folder, **{host: PROFILES[host] for host in hosts})
    for tree in trees.iterdir():
        prepare(tree)
    return trees


@cache
def run_tasks(version, host):
    """Return what each case registers, by its name."""
    cases = cases_for(version, ALL_TASKS[host])
    trees = build(version, version.scratch / f"results-of-{host}", [host])
    tasks = [
        {
            f"bettercompute.bcd.{case.module}": case.options,
            "check_mode": case.check_mode,
            "diff": True,
            "ignore_errors": True,
            "register": f"case_{number}",
        }
        for number, case in enumerate(cases.values())
    ]
    show = {"ansible.builtin.debug": {"msg": [f"{{{{ {task['register']} }}}}" for task in tasks]}}
    run = version.play([*tasks, show], simulated(trees, {f"{host}-01": {}}))
    return dict(zip(cases, map(without_ansibles_keys, run.tasks[-1]["result"]["msg"])))


@cache
def run_specs(version):
    """Return the NodeStatus of each case, by its name."""
    folder = version.scratch / "node-statuses"
    trees = build(version, folder, TASKS)
    statuses = {}
    for number, (playbook, given) in enumerate(SPECS):
        cases = cases_for(version, given)
        if not cases:
            continue
        replies = folder / f"replies-{number}"
        variables = {"bcd_node_spec_dir": str(folder), "bcd_node_status_dir": str(replies)}
        for case in cases.values():
            (folder / f"{case.host}-01.json").write_text(json.dumps(case.spec))
        inventory = simulated(trees, {f"{case.host}-01": variables for case in cases.values()})
        version.play(playbook, inventory, check=False)
        for name, case in cases.items():
            statuses[name] = json.loads((replies / f"{case.host}-01.json").read_text())
    return statuses


def assert_no_key_is_lost(release, released, working):
    corrected = tuple(start for start, number in CORRECTED.items() if is_before(release, number))
    missing = [f"{name}: {path}" for name, result in released.items() for path in lost_keys(result, working[name])]
    lost = [line for line in missing if not line.startswith(corrected)]
    assert not lost, "\n".join(["Lost keys:", *lost])


@pytest.mark.parametrize("host", HOSTS)
def test_no_result_of_a_module_has_lost_a_key(release, current, host):
    assert_no_key_is_lost(release, run_tasks(release, host), run_tasks(current, host))


def test_no_node_status_has_lost_a_key(release, current):
    assert_no_key_is_lost(release, run_specs(release), run_specs(current))


@pytest.mark.parametrize("host", HOSTS)
def test_each_task_is_the_intended_case(current, host):
    for name, result in run_tasks(current, host).items():
        assert ALL_TASKS[host][name].shows in set(key_paths(result)), (name, result)


def test_each_spec_is_the_intended_case(current):
    for _playbook, cases in SPECS:
        for name, case in cases.items():
            status = run_specs(current)[name]
            assert case.shows in set(key_paths(status)), (name, status)


def test_every_module_has_a_case():
    public = {path.stem for path in (CHECKOUT / "plugins/modules").glob("[a-z]*.py")}
    assert {case.module for cases in ALL_TASKS.values() for case in cases.values()} == public - WITHOUT_CASES


RELEASED = {"units": [{"unit": "cpu", "advice": ["a"]}, {"unit": "sysctl", "advice": ["b"]}], "node": {"name": "a"}}


@pytest.mark.parametrize(
    ("change", "lost"),
    [
        ({"units": [{"unit": "cpu"}, {"unit": "sysctl", "advice": ["b"]}]}, [".units[cpu].advice"]),
        ({"node": None}, [".node.name"]),
        ({"node": {"name": None, "added": 1}, "added": 1}, []),
    ],
)
def test_the_comparison_tells_a_lost_key_from_a_new_key_or_value(change, lost):
    assert lost_keys(RELEASED, {**RELEASED, **change}) == lost
