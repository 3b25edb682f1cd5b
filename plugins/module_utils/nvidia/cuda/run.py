# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Test one GPU or MIG device through the CUDA driver API, and translate CUDA's errors into causes.

The test runs in a child process, because a broken driver crashes or blocks its caller, and because a process can use
only one MIG device. It needs the driver's libcuda and no CUDA toolkit.
"""

from __future__ import annotations

import json
import signal
import sys
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.observations import Answer
from ...errors import Hung
from ...formats.text import join_first
from .program import DEPTH, PROGRAM, START, WHOLE

SCALAR_OPERATIONS = (
    8 * 256 * 4096 * 256
)  # of a multiprocessor in one launch: blocks, threads, rounds, and those of a round
OUT_OF_MEMORY = 2
DEVICE_UNAVAILABLE = 46
MPS_ERRORS = (805, 806, 807)
CHECK_LOG = "Check the kernel log for NVRM and Xid errors."
NOT_FOUND = (
    f"CUDA does not find the device. Check that its device nodes exist and that no cgroup blocks them. {CHECK_LOG}"
)
MPS_FAILED = "The MPS daemon does not serve clients. Check its logs, and restart bcd-mps.service."
CAUSES = {
    OUT_OF_MEMORY: "The device has no free memory. Stop the processes that use it, or reset the GPU.",
    3: f"The driver failed to initialize. {CHECK_LOG}",
    34: "The libcuda.so.1 in use is the CUDA toolkit's stub. Remove the stubs directory from the linker's path.",
    DEVICE_UNAVAILABLE: f"The device is busy or needs a reset. {CHECK_LOG}",
    100: NOT_FOUND,
    101: NOT_FOUND,
    214: "The GPU's memory has an uncorrectable ECC error. Reset the GPU, and replace it if the error returns.",
    802: (
        "The NVLink fabric is not ready. Fabric Manager must be running, with the same version as the driver: converge "
        "the fabric-manager unit."
    ),
    803: (
        "libcuda and the loaded kernel module have different versions. After a driver upgrade, reboot the node. "
        "Otherwise remove the other libcuda, such as that of a cuda-compat package, from the linker's path."
    ),
    804: "This GPU does not support the libcuda of a cuda-compat package. Remove it from the linker's path.",
    **dict.fromkeys(MPS_ERRORS, MPS_FAILED),
    999: f"Check that the nvidia_uvm module loads and that /dev/nvidia-uvm exists. {CHECK_LOG}",
}


class CudaResult(NamedTuple):
    """A test's result. `problem` is "" if it passed, and `done` then says what was tested."""

    problem: str = ""
    found: bool = False  # CUDA listed the device
    error: int | None = None  # the CUresult of the call that failed
    timed_out: bool = False
    is_wrong: bool = False  # the device returned wrong data
    done: str = ""
    speeds: Mapping[str, int] = {}  # `memory` in GB/s and `arithmetic` in GFLOPS


def exercise_device(host: Host, uuid: str, timeout: float, mps_pipe: str = "", depth: str = WHOLE) -> CudaResult:
    """Check a device's memory and arithmetic, or with the depth START only that CUDA finds it.

    `mps_pipe` is the pipe directory of the MPS daemon that serves the device. The child gets the fixed environment
    of `Host`, and nothing of this process's.
    """
    variables = [f"CUDA_VISIBLE_DEVICES={uuid}", "CUDA_CACHE_DISABLE=1", f"{DEPTH}={depth}"]
    variables += [f"CUDA_MPS_PIPE_DIRECTORY={mps_pipe}"] if mps_pipe else []
    try:
        answer = host.ask(("env", *variables, sys.executable, "-I", "-S", "-"), timeout, PROGRAM)
    except Hung:
        problem = (
            f"The CUDA test did not finish within {timeout:g} seconds. {CHECK_LOG} If the GPU hangs, reboot the node."
        )
        return CudaResult(problem, timed_out=True)
    report = _last_report(answer.out)
    found = bool(report.get("devices"))
    if wrong := _describe_wrong_results(report):
        return CudaResult(f"{wrong}, so it is unsafe until it passes this test. {CHECK_LOG}", found, is_wrong=True)
    if problem := _describe_problem(answer, report):
        return CudaResult(problem, found, report.get("error"))
    return CudaResult(found=found, done="" if depth == START else _describe_tests(report), speeds=_speeds(report))


def _last_report(output: str) -> dict[str, Any]:
    """Return the child's last line of JSON. The library may print lines of its own."""
    for line in reversed(output.splitlines()):
        try:
            report = json.loads(line)
        except ValueError:
            continue
        if isinstance(report, dict) and "call" in report:
            return report
    return {}


def _describe_problem(answer: Answer, progress: dict[str, Any]) -> str:
    if "load_error" in progress:
        return f"Cannot load the CUDA library ({progress['load_error']}). Install the driver's package of libcuda.so.1."
    if "error" in progress:
        error = progress["error"]
        return (
            f"{progress['call']} failed with error {error} ({progress['error_name']}). {CAUSES.get(error, CHECK_LOG)}"
        )
    if answer.rc < 0:
        reason = signal.strsignal(-answer.rc)
        return f"The CUDA test crashed in {progress.get('call', 'Python')} (signal {-answer.rc}, {reason}). {CHECK_LOG}"
    if answer.rc or "is_finished" not in progress:
        last_line = answer.err.strip().rpartition("\n")[2][:300] or "no error output"
        return (
            f"The CUDA test ended early with exit status {answer.rc} ({last_line}). It needs Python's ctypes module "
            "and the libcuda of driver 450 or newer."
        )
    return ""


def _describe_wrong_results(report: dict[str, Any]) -> str:
    if report.get("intact") is False:
        return "The data read back from the device differs from the data written"
    if words := report.get("memory", {}).get("wrong"):
        return f"The device's memory returned {words} wrong word(s)"
    for kind in ("scalar", "tensor"):
        if sms := report.get(kind, {}).get("wrong"):
            return f"The device's {kind} arithmetic is wrong on multiprocessor {join_first([*map(str, sms)], 5)}"
    return ""


def _describe_tests(report: dict[str, Any]) -> str:
    if "memory" not in report:
        return f"CUDA copied data to it and back. The driver cannot compile the full test ({report['not_compiled']})."
    memory = report["memory"]
    rest = " It is shared, so the other memory was left alone." if memory["is_shared"] else ""
    return f"{memory['size'] / 2**30:.1f} GiB of memory and {report['scalar']['sms']} multiprocessors work.{rest}"


def _speeds(report: dict[str, Any]) -> dict[str, int]:
    if "memory" not in report:
        return {}
    scalar, memory = report["scalar"], report["memory"]
    speeds = {"arithmetic": round(scalar["sms"] * SCALAR_OPERATIONS / scalar["seconds"] / 1e9)}
    if memory["size"] >= 2**30:  # much less would fit into the cache
        speeds["memory"] = round(memory["size"] / memory["seconds"] / 1e9)
    return speeds
