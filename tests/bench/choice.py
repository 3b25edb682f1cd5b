# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure a task that chooses one of 56 MIG devices, on the host of over_ssh.py, beside ping.

usage: PYTHONPATH=.build python -m tests.bench.choice

A shell script prints what the simulated nvidia-smi has answered. Exits with 1 if the goal is missed.
"""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices.all_holds import converge_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from tests.bench import over_ssh
from tests.bench.measure import Figure, medians, report, run_playbook, write_play
from tests.unit.fakes.hold_host import H100, VENDOR, hold_host, part

ROUNDS = 15
JOB = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"count": 1, "profile": "1g.10gb"}]}


def add_gpus(root):
    """Give the host eight GPUs with seven MIG devices each."""
    host = hold_host(*[H100] * 8)
    for gpu in range(8):
        part(host, gpu, *["1g.10gb"] * 7)
    copied = (VENDOR, "/dev/nvidia", "/proc/driver/")
    files = {path: file.text for path, file in host.files.items() if path.startswith(copied)}
    answers = {}
    ask = host.ask

    def record(argv, *arguments):
        answer = ask(argv, *arguments)
        if argv[0] == "nvidia-smi":
            answers[" ".join(argv[1:])] = answer.out
        return answer

    host.ask = record
    converge_holds(HoldsOptions(assignments=[JOB]), host, StateFiles(host))
    cases = (f"{shlex.quote(query)}) printf %s {shlex.quote(text)} ;;\n" for query, text in answers.items())
    files["/usr/bin/nvidia-smi"] = f'#!/bin/sh\ncase "$*" in\n{"".join(cases)}*) exit 2 ;;\nesac\n'
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", root / "proc/driver"], check=True)
    for path, text in files.items():
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (root / path[1:]).write_text(text)
    (root / "usr/bin/nvidia-smi").chmod(0o755)


def measure_inside(root, scratch):
    settings = over_ssh.start_host(root, scratch)
    add_gpus(scratch / "root")
    tasks = {
        "ping": {"ansible.builtin.ping": {}},
        "bind": {"bettercompute.bcd.cdi_holds": {"assignments": [{**JOB, "expires": "10m"}]}},
        "release": {"bettercompute.bcd.cdi_holds": {"assignments": [JOB], "state": "absent"}},
    }
    plays = {case: [write_play(scratch / f"{case}.yml", [task])] for case, task in tasks.items()}

    def run(case, _is_warm_up):
        seconds = run_playbook(scratch, plays[case], settings, may_change=True)
        assert (scratch / "root/etc/cdi/bcd.name.job.json").exists() == (case == "bind")
        return {"wall": seconds}

    cost = medians("Choosing over ssh", plays, ROUNDS, run)
    ratio = cost["bind"]["wall"] / cost["ping"]["wall"]
    yield Figure("choosing among 56 MIG devices over ssh, × ping", ratio, at_most=1.2)
    yield Figure("ping, seconds", cost["ping"]["wall"])


if __name__ == "__main__":
    if sys.argv[1:]:
        for figure in measure_inside(sys.argv[1], Path(sys.argv[2])):
            print(json.dumps(figure), flush=True)
    else:
        figures = list(over_ssh.measure_in_namespaces("tests.bench.choice"))
        report(figures)
        sys.exit(int(any(figure.is_missed for figure in figures)))
