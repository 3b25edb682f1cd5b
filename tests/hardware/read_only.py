# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check bcd on this machine's GPUs without changing them: `make check-gpu`, which CONTRIBUTING.md describes."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cuda import program
from tests.hardware.comparisons import FIELDS, compare, lowest_power_limits

HERE = Path(__file__).resolve().parent
MODULES = (
    *("host_info", "host_status", "gpu_health", "gpu_verify", "nvidia_driver", "fabric_manager", "container_toolkit"),
    *("gpu_settings", "mig_layout", "gpu_sharing", "vfio"),
)
PLAYBOOKS = ("plan", "status", "doctor", "health", "verify", "adopt")
CRASHES = ("Traceback (most recent call last)", "MODULE FAILURE", "Module failed: Unexpected")
# The test's own process, which goes on computing until its input closes.
LAST_CALL = '    call("cuMemFree_v2", results)\n'
KEEP_COMPUTING = """
    import select
    print("\\ncomputing", flush=True)
    while not select.select([0], [], [], 0)[0]:
        launch(kernels["scalar"], (results, c_uint(ROUNDS)))
"""


class Machine:
    """This machine."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def play(self, playbook: str, *arguments: str) -> tuple[int, str]:
        """Return the status and the output of a run."""
        local = ("-i", "localhost,", "--connection", "local")
        command = (sys.executable, "-m", "ansible", "playbook", *local, playbook, *arguments)
        done = subprocess.run(
            command, cwd=self.folder, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        return done.returncode, done.stdout + done.stderr

    def smi(self, *arguments: str) -> str:
        """Return nvidia-smi's output."""
        return subprocess.check_output(("nvidia-smi", *arguments), text=True)

    @contextmanager
    def computing(self, uuid: str) -> Iterator[int]:
        """Keep a process computing on the GPU, and yield its PID."""
        source = program.PROGRAM.replace(LAST_CALL, KEEP_COMPUTING + LAST_CALL)
        variables = {**os.environ, "CUDA_VISIBLE_DEVICES": uuid, program.DEPTH: program.SHARED}
        command = (sys.executable, "-I", "-S", "-c", source)
        with subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            if b"computing\n" not in (process.stdout or ()):
                sys.exit(f"No process can compute on {uuid}. The results without one are in {self.folder}.")
            yield process.pid
            process.communicate()


def query(machine: Machine, option: str) -> list[list[str]]:
    """Return the rows of one of nvidia-smi's queries."""
    return [line.split(", ") for line in machine.smi(option, "--format=csv,noheader,nounits").splitlines()]


def read_gpus(machine: Machine) -> list[dict[str, str]]:
    """Return the fields of each GPU."""
    return [dict(zip(FIELDS, row)) for row in query(machine, f"--query-gpu={','.join(FIELDS)}")]


def run_all(machine: Machine, moment: str) -> Iterator[tuple[str, str]]:
    """Yield each step with its result. A refusal is an answer, and only a crash or a wrong answer is FAILED."""
    folder = machine.folder / moment
    folder.mkdir()
    gpus = read_gpus(machine)
    limits = [{"select": {"uuid": uuid}, "power_limit_watts": it} for uuid, it in lowest_power_limits(gpus).items()]
    variables = {
        "modules": MODULES,
        "power_limits": limits,
        "results_file": str(folder / "modules.json"),
        "bcd_converge_units": {"gpu-settings": {"gpus": limits}},
        "bcd_report_dir": str(folder / "report"),
        "bcd_doctor_capture_dir": str(folder),
    }
    for name in (str(HERE / "modules.yml"), *(f"bettercompute.bcd.{name}" for name in PLAYBOOKS)):
        label = Path(name).name.removeprefix("bettercompute.bcd.")
        # doctor only reads, and in check mode it would save no capture.
        status, output = machine.play(name, *(() if label == "doctor" else ("--check",)), "-e", json.dumps(variables))
        (folder / f"{label}.log").write_text(output, encoding="utf-8")
        has_crashed = status not in (0, 2) or any(sign in output for sign in CRASHES)
        yield f"{moment}: {label}", "FAILED" if has_crashed else "refused" if status else "ok"
    results: dict[str, Any] = json.loads((folder / "modules.json").read_text(encoding="utf-8"))
    for name in MODULES:
        yield f"{moment}: {name}", f"refused: {results[name]['msg']}" if results[name].get("failed") else "ok"
    for subject, ours, theirs in compare(results, gpus, query(machine, "--query-compute-apps=gpu_uuid,pid")):
        yield f"{moment}: {subject}", "agrees" if ours == theirs else f"FAILED: bcd says {ours}, nvidia-smi {theirs}"
    yield f"{moment}: the capture", "ok" if any(folder.glob("*.capture.json")) else "FAILED"


def run_twice(machine: Machine) -> Iterator[tuple[str, str]]:
    """Yield the steps on the machine as it is, and then those beside a process on a free GPU."""
    before = read_gpus(machine)
    yield from run_all(machine, "idle")
    busy = {row[0] for row in query(machine, "--query-compute-apps=gpu_uuid,pid")}
    free = [gpu["uuid"] for gpu in before if gpu["uuid"] not in busy and gpu["mig.mode.current"] != "Enabled"]
    if free:
        with machine.computing(free[0]):
            yield from run_all(machine, "busy")
    else:
        yield "busy", "not run: no whole GPU is free"
    yield "the GPUs' settings", "unchanged" if read_gpus(machine) == before else "FAILED: they have changed"


def check(machine: Machine) -> bool:
    """Print and save the results, and return whether all steps have passed."""
    has_passed = True
    with (machine.folder / "results.txt").open("w", encoding="utf-8") as saved:
        for step, result in run_twice(machine):
            for stream in (saved, sys.stdout):
                print(f"{step:<60} {result}", file=stream, flush=True)
            has_passed = has_passed and not result.startswith("FAILED")
    return has_passed


def main() -> int:
    """Check this machine, and return the exit status."""
    if os.geteuid() != 0:
        sys.exit("Run this as root, who alone can see which GPUs are in use.")
    folder = Path(".build/check-gpu", time.strftime("%Y%m%d-%H%M%S")).resolve()
    folder.mkdir(parents=True)
    try:
        has_passed = check(Machine(folder))
    except (FileNotFoundError, subprocess.CalledProcessError) as error:
        sys.exit(f"This needs a working NVIDIA driver with nvidia-smi: {error}")
    print(f"The logs and captures are in {folder}.")
    return int(not has_passed)


if __name__ == "__main__":
    sys.exit(main())
