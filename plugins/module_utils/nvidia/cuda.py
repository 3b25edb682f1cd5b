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
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.observations import Answer
from ..errors import Hung

# The child reads this from standard input, because a module's files are not on the host's disk. It prints a line of
# JSON before each call, so the last line names the call that crashed. The signatures are those of cuda.h.
PROGRAM = """
import ctypes, json, os, resource
from ctypes import byref, c_char_p, c_int, c_size_t, c_uint, c_ulonglong, c_void_p

SIZE = 4 << 20
progress = {}

def report(**news):
    progress.update(news)
    print("\\n" + json.dumps(progress), flush=True)

def call(name, *arguments):
    report(call=name)
    status = getattr(cuda, name)(*arguments)
    if status:
        text = c_char_p()
        cuda.cuGetErrorName(c_int(status), byref(text))
        report(error=status, error_name=(text.value or b"unknown error").decode("ascii", "replace"))
        os._exit(1)

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
report(call="dlopen")
try:
    cuda = ctypes.CDLL("libcuda.so.1")
except OSError as error:
    report(load_error=str(error))
    os._exit(1)
count, device, context, memory = c_int(), c_int(), c_void_p(), c_ulonglong()
call("cuInit", c_uint(0))
call("cuDeviceGetCount", byref(count))
report(devices=count.value)
call("cuDeviceGet", byref(device), c_int(0))
call("cuDevicePrimaryCtxRetain", byref(context), device)
call("cuCtxSetCurrent", context)
call("cuMemAlloc_v2", byref(memory), c_size_t(SIZE))
written, read = os.urandom(SIZE), ctypes.create_string_buffer(SIZE)
call("cuMemcpyHtoD_v2", memory, written, c_size_t(SIZE))
call("cuMemcpyDtoH_v2", read, memory, c_size_t(SIZE))
call("cuMemFree_v2", memory)
call("cuDevicePrimaryCtxRelease_v2", device)
report(intact=read.raw == written)
"""

OUT_OF_MEMORY = 2
DEVICE_UNAVAILABLE = 46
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
    **dict.fromkeys((805, 806, 807), MPS_FAILED),
    999: f"Check that the nvidia_uvm module loads and that /dev/nvidia-uvm exists. {CHECK_LOG}",
}


class CudaResult(NamedTuple):
    """A test's result. `problem` is "" if it passed. `found` means that CUDA listed the device.

    `error` is the CUresult of the call that failed, if one did.
    """

    problem: str = ""
    found: bool = False
    error: int | None = None
    timed_out: bool = False


def exercise_device(host: Host, uuid: str, timeout: float, mps_pipe: str = "") -> CudaResult:
    """Initialize CUDA on a device, then allocate, write and read back memory.

    `mps_pipe` is the pipe directory of the MPS daemon that serves the device. The child gets the fixed environment
    of `Host`, and nothing of this process's.
    """
    variables = [f"CUDA_VISIBLE_DEVICES={uuid}", "CUDA_CACHE_DISABLE=1"]
    variables += [f"CUDA_MPS_PIPE_DIRECTORY={mps_pipe}"] if mps_pipe else []
    try:
        return _parse_result(host.ask(("env", *variables, sys.executable, "-I", "-S", "-"), timeout, PROGRAM))
    except Hung:
        problem = (
            f"The CUDA test did not finish within {timeout:g} seconds. {CHECK_LOG} If the GPU hangs, reboot the node."
        )
        return CudaResult(problem, timed_out=True)


def _parse_result(answer: Answer) -> CudaResult:
    progress = _last_report(answer.out)
    return CudaResult(_describe_problem(answer, progress), bool(progress.get("devices")), progress.get("error"))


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
    if answer.rc or "intact" not in progress:
        last_line = answer.err.strip().rpartition("\n")[2][:300] or "no error output"
        return (
            f"The CUDA test ended early with exit status {answer.rc} ({last_line}). It needs Python's ctypes module "
            "and the libcuda of driver 450 or newer."
        )
    if not progress["intact"]:
        return (
            "The data read back from the device differs from the data written, so it is unsafe until it passes this "
            f"test. {CHECK_LOG}"
        )
    return ""
