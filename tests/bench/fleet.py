# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure the CPU time and memory of the controller and of many simulated hosts with all twelve units converged."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.text import counted
from tests.bench import replay
from tests.bench.cgroups import GROUPS, Groups
from tests.bench.measure import (
    ROLE,
    Figure,
    files_of_release,
    install_release,
    long_step,
    medians,
    progress,
    run_playbook,
    write_play,
)
from tests.kubelet.grpc_server import Server
from tests.sim import twelve_units
from tests.sim.machine import put

HERE = Path(__file__).resolve().parent
HOSTS = 50
IMPORT_TOLERANCE = 0.05  # the count has no noise
CHECKOUT, RELEASE = "collections", "release"  # the collection paths, in the scratch directory
PLAYBOOKS = {"converge": ROLE, "plan": "bettercompute.bcd.plan", "status": "bettercompute.bcd.status"}
FROM_SPEC = "converge from NodeSpec files"
HOLD = {"allocation_id": "job_1", "binding": "BINDING_HOLD", "devices": [{"id": "1"}]}
CONTROLLER_GOALS = {FROM_SPEC: 2.0, "plan": 2.5, "status": 2.0}
PYTHON = os.path.realpath(sys.executable)  # the hosts' Python, without the virtual environment's packages
CRI_SOCKET = "/run/containerd/containerd.sock"
JOIN_GROUPS = 'for file in $1; do echo $$ > "$file"; done; shift; exec "$@"'
TRIVIAL_MODULE = "from ansible.module_utils.basic import AnsibleModule\nAnsibleModule({}).exit_json(changed=False)\n"


def measure(rounds, hosts=HOSTS):
    """Return the processor time of a converged pass as a multiple of a module that does nothing."""
    with _fleet(hosts, _playbooks) as (scratch, run):
        (scratch / "library").mkdir()
        (scratch / "library" / "trivial.py").write_text(TRIVIAL_MODULE)
        plays = {
            "empty": write_play(scratch / "empty.yml", []),
            "trivial": write_play(scratch / "trivial.yml", [{"trivial": {}}]),
            **PLAYBOOKS,
            FROM_SPEC: ROLE,
        }

        def run_case(case, is_warm_up):
            return run(plays[case], hosts, 20, is_warm_up, from_spec=case == FROM_SPEC)

        cost = medians(f"{hosts} hosts beside a trivial module", plays, rounds, run_case)

    def over_empty(case, side):
        return cost[case][side] - cost["empty"][side]

    def ratio(side, case="converge"):
        return over_empty(case, side) / over_empty("trivial", side)

    figures = [
        Figure(f"twelve units, {hosts} hosts, × a trivial module: controller", ratio("controller"), at_most=2.0),
        Figure("the same: host", ratio("host"), at_most=1.0),
        Figure("the same in ms a host: controller", 1000 * over_empty("converge", "controller") / hosts),
        Figure("the same in ms a host: host", 1000 * over_empty("converge", "host") / hosts),
    ]
    for case, goal in CONTROLLER_GOALS.items():
        figures.append(Figure(f"{case}, × a trivial module: controller", ratio("controller", case), at_most=goal))
        figures.append(Figure("the same: host", ratio("host", case)))
    return figures


def measure_scale():
    """Yield the controller's memory and time for 1,000 hosts with 50 forks."""
    with _fleet(64, _playbooks, with_release=True) as (_scratch, run):
        with long_step("Warming up"):
            for version in (RELEASE, CHECKOUT):
                run(ROLE, 64, 50, True, version=version)
        with long_step("Converging 100 hosts, and then 1,000"):
            hundred, thousand = (run(ROLE, count, 50, False) for count in (100, 1000))
        growth = thousand["controller"] / 10 / hundred["controller"]
        yield Figure("controller memory at 1,000 hosts, GiB", thousand["peak"] / 2**30, at_most=0.4)
        yield Figure("controller time a host, 1,000 hosts over 100", growth)
        yield Figure("1,000 hosts by the clock, seconds", thousand["wall"])
        with long_step("Converging 1,000 hosts with the release"):
            released = run(ROLE, 1000, 50, False, version=RELEASE)
        yield Figure("controller memory", thousand["peak"] / released["peak"], of_release=True)
        yield Figure("controller CPU", thousand["controller"] / released["controller"], of_release=True)


def measure_against_release(rounds):
    """Yield the processor time and the imports of each job as multiples of the newest release's."""
    with _fleet(HOSTS, _write_jobs, with_release=True, holds=[HOLD]) as (scratch, run):
        plays = _write_jobs(scratch)
        empty = write_play(scratch / "empty.yml", [])

        def run_case(name, count, case, is_warm_up, **options):
            play, version = (empty, CHECKOUT) if case == "empty" else (plays[name], case)
            return run(play, count, 20, is_warm_up, from_spec=name == FROM_SPEC, version=version, **options)

        def over_empty(cost, *sides):
            empty, checkout, release = (sum(case[side] for side in sides) for case in cost.values())
            return checkout - empty, release - empty

        # One job after another: the first run with other input saves that, which would count against one side.
        cases = ("empty", CHECKOUT, RELEASE)
        for name in plays:
            for count in (1, HOSTS):
                label = f"{name} on {counted(count, 'host')}"
                checkout, release = over_empty(medians(label, cases, rounds, partial(run_case, name, count)), *GROUPS)
                yield Figure(f"{label}, {checkout:.2f} seconds", checkout / release, at_most=1.0, of_release=True)
            imports = {case: _count_imports(partial(run_case, name, 1, case, False)) for case in cases}
            for side in ("controller", "host"):
                checkout, release = over_empty(imports, side)
                if not release:  # it runs an ordinary module, whose imports on the host are not logged
                    continue
                label = f"{name}: {checkout} imported modules on the {side}"
                yield Figure(label, checkout / release, at_most=1.0, of_release=True, tolerance=IMPORT_TOLERANCE)


def _playbooks(_scratch):
    return {**PLAYBOOKS, FROM_SPEC: ROLE}


def _write_jobs(scratch):
    """Return the play of each job. The NodeSpec is last, because it takes over what the others have set."""
    folder = scratch / "jobs"  # Ansible would prefer a folder `collections` beside a play to the release
    folder.mkdir(exist_ok=True)

    def role(name, **variables):
        return {"ansible.builtin.import_role": {"name": f"bettercompute.bcd.{name}"}, "vars": variables}

    def play(name, task):
        return write_play(folder / f"{name}.yml", [task])

    return {
        **PLAYBOOKS,
        "doctor": "bettercompute.bcd.doctor",
        "the role bcd_converge": play("role", role("bcd_converge")),
        "the module sysctl": play("sysctl", {"bettercompute.bcd.sysctl": {"values": twelve_units.UNITS["sysctl"]}}),
        "the module cdi_holds": play("holds", {"bettercompute.bcd.cdi_holds": {"assignments": [HOLD]}}),
        "the role bcd_devices": play("devices", role("bcd_devices", bcd_devices_assignments=[HOLD])),
        FROM_SPEC: ROLE,
    }


def _count_imports(run):
    """Return how many modules a run imports on each side. Each process counts by itself."""
    with tempfile.NamedTemporaryFile("r") as log:
        run(PYTHONPATH=str(HERE / "import_log"), BENCH_IMPORT_LOG=log.name)
        return Counter(line.split()[0] for line in log)


@contextmanager
def _fleet(tree_count, jobs, with_release=False, holds=()):
    """Yield a scratch directory and `run(play, hosts, forks, is_warm_up)`. Hosts beyond `tree_count` share trees.

    The hosts' programs answer what the plays of `jobs(scratch)` ask.
    """
    progress(f"Setting up {tree_count} simulated hosts")
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bcd-bench-", dir="/dev/shm")))
        groups = Groups(scratch.name)
        stack.callback(groups.remove)
        names = [f"node-{at:03}" for at in range(tree_count)]
        hosts = stack.enter_context(twelve_units.build(scratch, names, holds=holds))
        trees = list(hosts.trees.values())
        for tree in trees:
            put(tree, "/proc/self/fd/0", "")  # without this directory, subprocess closes descriptors one by one
            Path(tree + CRI_SOCKET).parent.mkdir(parents=True, exist_ok=True)
            stack.callback(Server(Path(tree + CRI_SOCKET), lambda _method, _request: b"").close)
        pids = stack.enter_context(_held_namespaces(trees, groups))
        spec = scratch / "node-spec.json"
        section = [{"unit": unit, "settings": json.dumps(settings)} for unit, settings in hosts.units.items()]
        spec.write_text(json.dumps({"generation": 1, "host": section}))

        def run(play, count, forks, is_warm_up, from_spec=False, version=CHECKOUT, **environment):
            inventory = {
                f"host-{at:04}": {"held_tree": trees[at % tree_count], "held_pid": pids[at % tree_count]}
                for at in range(count)
            }
            variables = {
                "ansible_connection": "held",
                "ansible_python_interpreter": PYTHON,
                "held_groups": " ".join(groups.member_files("host")),
            }
            if from_spec:
                variables["bcd_node_spec_file"] = str(spec)
            else:
                variables["bcd_converge_units"] = hosts.units
            (scratch / "held.json").write_text(json.dumps({"all": {"hosts": inventory, "vars": variables}}))
            settings = {
                "ANSIBLE_COLLECTIONS_PATH": str(scratch / version),
                "ANSIBLE_CONNECTION_PLUGINS": str(HERE / "connection_plugins"),
                "ANSIBLE_PIPELINING": "true",
                **environment,
            }
            arguments = [play, "--inventory", "held.json", "--forks", str(forks)]
            prefix = ["sh", "-c", JOIN_GROUPS, "sh", " ".join(groups.member_files("controller"))]
            groups.reset_peak("controller")
            before = {group: groups.cpu(group) for group in GROUPS}
            with files_of_release(trees if version == RELEASE else ()):
                seconds = run_playbook(scratch, arguments, settings, is_warm_up, prefix)
            for tree in trees:
                replay.check(tree)
            cpu = {group: groups.cpu(group) - before[group] for group in GROUPS}
            return {**cpu, "wall": seconds, "peak": groups.peak("controller")}

        replay.record(trees[0])
        if with_release:
            install_release(scratch / RELEASE)
        for name, play in jobs(scratch).items():
            for version in (CHECKOUT, RELEASE) if with_release else (CHECKOUT,):
                run(play, 1, 1, True, from_spec=name == FROM_SPEC, version=version)
        answers = replay.recorded(trees[0])
        for name, tree in hosts.trees.items():
            replay.install(tree, json.loads(json.dumps(answers).replace("node-000", name)))
        yield scratch, run


@contextmanager
def _held_namespaces(trees, groups):
    """Yield, for each tree, the id of a process that stays in its namespace."""
    command = [sys.executable, "-IS", str(HERE / "hold_namespaces.py"), PYTHON, groups.member_files("tools")[0], *trees]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        yield [int(holder.stdout.readline()) for _tree in trees]
