# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan and converge three simulated hosts, hold a GPU, and stop a bad driver at the canary.

usage: python -m tests.sim.demo

Each chapter runs a real playbook, prints a part of its output unchanged, and checks the outcome on the hosts. Exits
with 1 if an outcome is not as told, or a line other than a command is wider than 120 columns.
"""

from __future__ import annotations

import fcntl
import json
import os
import re
import shutil
import sys
from pathlib import Path

from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES
from tests.tools.paths import TOP

FOLDER = Path(".build/demo")
SCRATCH = TOP / FOLDER
LOG = "ansible.log"
COLUMNS = 120
NAMES = ("gpu-01", "gpu-02", "gpu-03")
CANARY, SPARED, HELD = NAMES
GOOD, BAD = "550.163.01", "580.105.08"
PACKAGES = (
    "nvidia-headless-550-server-open",
    "nvidia-compute-utils-550-server",
    "nvidia-utils-550-server",
    "nvidia-container-toolkit",
)
MACHINE = PROFILES["rtx"]._replace(gpus=("L40S",), packages=PACKAGES)
UNITS = """\
bcd_converge_units:
  nvidia-driver: {branch: "%s", open: true}
  gpu-settings: {powerLimitWatts: 300}
  container-toolkit: {}
"""
HOLDS = """\
bcd_devices_assignments:
  - {allocation_id: job_42, devices: [{count: 1}]}
"""
STAGE = re.compile(r"^\d\d:\d\d:\d\d .*\n(?:    .*\n)*", re.MULTILINE)  # a rollout's progress


class DemoFailed(Exception):
    """An outcome is not as the demo tells it."""


def expect(subject: str, observed: object, expected: object) -> None:
    if observed != expected:
        raise DemoFailed(f"{subject}: expected {expected!r}, but found {observed!r}.")


def show(text: str) -> None:
    """Print a paragraph. Raises DemoFailed if it is too wide."""
    print(text.rstrip(), end="\n\n", flush=True)
    prose = [line for line in text.splitlines() if not line.lstrip().startswith("ansible-playbook ")]
    expect(f"Lines over {COLUMNS} columns", [line for line in prose if len(line) > COLUMNS], [])


def heading(title: str) -> None:
    show(f"{title}\n{'=' * len(title)}")


def write_variables(name: str, text: str) -> None:
    path = SCRATCH / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(text, encoding="utf-8")
    show(f"# {name}\n{text}")


def play(name: str, *arguments: str, status: int = 0, pass_report: bool = True) -> str:
    """Run a playbook of the collection, check its exit status, and return its output."""
    words = (f"bettercompute.bcd.{name}", *arguments)
    show(f"$ ansible-playbook -i inventory.yml {' '.join(words)}")
    variables = {"ANSIBLE_CALLBACK_RESULT_FORMAT": "json"}  # as without an ansible.cfg
    if pass_report:
        variables["ANSIBLE_CALLBACKS_ENABLED"] = "bettercompute.bcd.pass_report"
    played = controller.playbook(str(SCRATCH), "inventory.yml", *words, variables=variables)
    with (SCRATCH / LOG).open("a", encoding="utf-8") as log:
        log.write(played.out + played.err)
    expect(f"The exit status of {name}", played.rc, status)
    return played.out


def below(banner: str, output: str) -> str:
    """Return the output between one of Ansible's banners and the next."""
    found = re.search(rf"^{re.escape(banner)} \*+\n(.+?)(?=^TASK |^PLAY |\Z)", output, re.MULTILINE | re.DOTALL)
    if found is None:
        raise DemoFailed(f"The playbook did not print {banner}.")
    return found[1]


def message_of(task: str, output: str) -> str:
    """Return the lines that a task printed before its result."""
    return below(f"TASK [{task}]", output).rpartition("ok: [")[0]


def host(name: str) -> SimulatedHost:
    return SimulatedHost(str(SCRATCH / "trees" / name))


def query_gpu(name: str, fields: str) -> str:
    return host(name).run("nvidia-smi", f"--query-gpu={fields}", "--format=csv,noheader").stdout.strip()


def has_installed_580(name: str) -> bool:
    return any("nvidia-headless-580" in str(change) for change in host(name).changes())


def expect_good_driver() -> None:
    for name in NAMES:
        expect(f"The GPU of {name}", query_gpu(name, "driver_version,power.limit"), f"{GOOD}, 300.00 W")


def reported(key: str) -> list:
    """Return a value of each host in the latest fleet report."""
    hosts = json.loads((SCRATCH / "bcd-report/fleet.json").read_text(encoding="utf-8"))["hosts"]
    return [hosts[name][key] for name in NAMES]


def build_fleet() -> None:
    show(
        "Three simulated Ubuntu hosts have an L40S and driver 550 each. The playbooks and their output are real.\n"
        f"The hosts are directories in {FOLDER}, where {LOG} has the complete output."
    )
    shutil.rmtree(SCRATCH, ignore_errors=True)
    fleet.make(str(SCRATCH), [fleet.Hosts("gpu", MACHINE, len(NAMES))])
    for name in NAMES:
        with host(name).gpus() as gpus:
            gpus.cards[0].cuda = f"corrupt@{BAD}"


def plan() -> None:
    heading("1. Plan: see the steps before anything changes")
    write_variables("group_vars/gpu.yml", UNITS % 550)
    show(below("PASS REPORT", play("plan")))
    expect("The states", reported("state"), ["progressing"] * len(NAMES))
    for name in NAMES:
        expect(f"Changes on {name}", host(name).changes(), [])


def converge() -> None:
    heading("2. Converge: one run applies the plan")
    table = below("PASS REPORT", play("converge"))
    show(table)
    expect("The converged hosts", re.findall(r"^(\S+) +converged ", table, re.MULTILINE), list(NAMES))
    expect_good_driver()


def hold() -> None:
    heading(f"3. Hold: reserve the GPU of {HELD} for a job")
    uuid = query_gpu(HELD, "uuid")
    write_variables(f"host_vars/{HELD}.yml", HOLDS)
    table = below("PASS REPORT", play("converge", "--limit", HELD))
    show(table)
    expect(f"The row of {HELD}", table.splitlines()[1].split(), [HELD, "converged", "devices", "-", "-"])
    text = host(HELD).read("/etc/cdi/bcd.name.job_42.json") or "{}"
    spec = json.loads(text)
    devices = [f"{spec['kind']}={device['name']}" for device in spec.get("devices", ())]
    expect("The CDI name of job_42", devices, ["bcd.dev/gpu=job_42"])
    expect("The GPU behind that name", uuid in text, True)
    show(f"No unit changed this time. The job starts with:\n  podman run --device {devices[0]} ...")


def roll_out() -> None:
    heading("4. Roll out: a bad driver stops at the canary, which is rolled back")
    show("In this simulation, driver 580 installs and loads, but corrupts GPU memory. This is the longest run.")
    write_variables("group_vars/gpu.yml", UNITS % 580)
    output = play("rollout", "-e", "bcd_rollout_rollback=true", status=2, pass_report=False)
    show(message_of("Show the waves", output))
    show("".join(STAGE.findall(output)))
    summary = message_of("Report the results", output.partition("TASK [Fail the hosts that had errors]")[2])
    show(summary)
    outcomes = dict(re.findall(r"(?:Failed|Skipped) \(\d\): ([\w-]+(?:, [\w-]+)*):?\s+(\S+ \w+ \w+)", summary))
    expected = {CANARY: "GPU verification failed", f"{SPARED}, {HELD}": f"{CANARY} stopped the"}
    expect("The start of each host's reason", outcomes, expected)
    expect("The hosts that installed driver 580", [name for name in NAMES if has_installed_580(name)], [CANARY])
    expect_good_driver()


def report() -> None:
    heading("5. Report: the canary's failure is on record, and the other hosts wait for a retry")
    states = message_of(
        "Show the hosts' states and plans, the report path, and the GPUs", play("status", pass_report=False)
    )
    show(re.sub(r"(?m)^.*/fleet\.html$", "", states.rstrip()))  # an absolute path has any width
    expect("The drivers", reported("driver"), [GOOD] * len(NAMES))
    expect("The states", reported("state"), ["failed", "progressing", "progressing"])
    expect("The GPUs' allocations", [gpu["allocations"] for [gpu] in reported("gpus")], [[], [], ["job_42"]])
    page = FOLDER / "bcd-report/fleet.html"
    expect("The rollback on the page", "rollout rolled back" in (TOP / page).read_text(encoding="utf-8"), True)
    show(f"Every host runs driver {GOOD}, and job_42 still has its GPU.")
    show(f"Open {page} for each host's units, GPUs and next command.")


def main(argv: list[str]) -> int:
    if argv:
        print(__doc__, file=sys.stderr)
        return 64
    os.umask(0o022)  # with Ubuntu's 002, bcd would refuse the hosts' group-writable directories
    SCRATCH.parent.mkdir(exist_ok=True)
    with (SCRATCH.parent / "demo.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            print(f"Another demo is running in {FOLDER}. Wait until it ends.", file=sys.stderr)
            return 1
        try:
            for chapter in (build_fleet, plan, converge, hold, roll_out, report):
                chapter()
        except DemoFailed as error:
            if (SCRATCH / LOG).exists():  # CI keeps no files
                print((SCRATCH / LOG).read_text(encoding="utf-8"), file=sys.stderr)
            print(f"The demo failed. {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
