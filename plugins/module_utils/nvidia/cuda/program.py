# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The source of the process that tests one device. Its signatures and numbers are those of cuda.h.

The process reads it from standard input, because a module's files are not on the host's disk. It prints its report as
a line of JSON before the first use of each function, so the last line names the call that crashed.
"""

from __future__ import annotations

from .kernels import FROM_AMPERE, FROM_MAXWELL

DEPTH = "BCD_CUDA_TEST"  # the variable that has one of these:
START = "start"  # only initialize CUDA, which takes nothing from a GPU's users
SHARED = "shared"  # leave most of the memory to others
WHOLE = "whole"

CONSTANTS = f"""
DEPTH, START, SHARED = {DEPTH!r}, {START!r}, {SHARED!r}
FROM_MAXWELL, FROM_AMPERE = {FROM_MAXWELL!r}, {FROM_AMPERE!r}
"""
SOURCE = """
import collections, ctypes, json, os, resource, struct
from ctypes import byref, c_char_p, c_float, c_int, c_size_t, c_uint, c_ulonglong, c_void_p

MIB = 1 << 20
COPIED, SMALLEST, LARGEST, SPARE, SHARE = 4 * MIB, 16 * MIB, 1024 * MIB, 64 * MIB, 4096 * MIB
THREADS, BLOCKS_PER_SM, ROUNDS, LAUNCHES = 256, 8, 4096, 12
SM_COUNT, HAS_WATCHDOG, IS_INTEGRATED, MAJOR = 16, 17, 18, 75
OUT_OF_MEMORY, CANNOT_COMPILE = 2, (209, 218, 221, 222, 223)
progress = {}

def report(**news):
    if not news.items() <= progress.items():
        progress.update(news)
        print("\\n" + json.dumps(progress), flush=True)

def error_name(status):
    text = c_char_p()
    cuda.cuGetErrorName(c_int(status), byref(text))
    return (text.value or b"unknown error").decode("ascii", "replace")

def call(name, *arguments, accepted=()):
    report(call=name)
    status = getattr(cuda, name)(*arguments)
    if status and status not in accepted:
        report(error=status, error_name=error_name(status))
        os._exit(1)
    return status

def get(kind, name, *arguments):
    value = kind()
    call(name, byref(value), *arguments)
    return value

def attribute(number):
    return get(c_int, "cuDeviceGetAttribute", number, device).value

def read(size):
    data = ctypes.create_string_buffer(size)
    call("cuMemcpyDtoH_v2", data, results, c_size_t(size))
    return data.raw

def write(data):
    call("cuMemcpyHtoD_v2", results, data, c_size_t(len(data)))

def load(text, *names):
    module = c_void_p()
    status = call("cuModuleLoadData", byref(module), text.encode(), accepted=CANNOT_COMPILE)
    if status:
        report(not_compiled=error_name(status))
        return {}
    return {name: get(c_void_p, "cuModuleGetFunction", module, name.encode()) for name in names}

def launch(kernel, *argument_lists):
    start, end = (get(c_void_p, "cuEventCreate", 0) for _ in range(2))
    call("cuEventRecord", start, None)
    for arguments in argument_lists:
        pointers = (c_void_p * len(arguments))(*map(ctypes.addressof, arguments))
        call("cuLaunchKernel", kernel, blocks, 1, 1, THREADS, 1, 1, 0, None, pointers, None)
    call("cuEventRecord", end, None)
    call("cuEventSynchronize", end)
    return max(get(c_float, "cuEventElapsedTime", start, end).value, 0.001) / 1000

def test_arithmetic(kernel):
    seconds, sums = [], []
    for _ in range(LAUNCHES):
        write(bytes(8 * blocks))
        seconds.append(launch(kernel, (results, c_uint(ROUNDS))))
        sums += struct.iter_unpack("II", read(8 * blocks))
    usual = collections.Counter(total for _, total in sums).most_common(1)[0][0]
    wrong = {sm for sm, total in sums if total != usual or not total}
    return {"sum": usual, "wrong": sorted(wrong), "sms": len(dict(sums)), "seconds": min(seconds)}

def allocate(is_shared):
    free = get(c_size_t, "cuMemGetInfo_v2", byref(c_size_t())).value
    left = min(free // 4, SHARE) if is_shared else free - SPARE
    size, chunks = LARGEST, []
    while size >= SMALLEST:
        start = c_ulonglong()
        if size > left or call("cuMemAlloc_v2", byref(start), c_size_t(size), accepted=(OUT_OF_MEMORY,)):
            size //= 2
        else:
            chunks.append((start, c_ulonglong(size)))
            left -= size
    return chunks

def test_memory(fill, check, is_shared):
    chunks, seconds = allocate(is_shared), []
    write(bytes(8))
    seed = int.from_bytes(os.urandom(8), "little")
    for mask in (c_ulonglong(seed), c_ulonglong(~seed)):  # so that every bit is 0 once, and 1 once
        launch(fill, *((*chunk, mask) for chunk in chunks))
        seconds.append(launch(check, *((*chunk, mask, results) for chunk in chunks)))
    for start, _ in chunks:
        call("cuMemFree_v2", start)
    size = sum(size.value for _, size in chunks)
    return {"size": size, "wrong": struct.unpack("Q", read(8))[0], "seconds": min(seconds), "is_shared": is_shared}

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
report(call="dlopen")
try:
    cuda = ctypes.CDLL("libcuda.so.1")
except OSError as error:
    report(load_error=str(error))
    os._exit(1)
call("cuInit", 0)
report(devices=get(c_int, "cuDeviceGetCount").value)
device = get(c_int, "cuDeviceGet", 0)
if os.environ[DEPTH] != START:
    call("cuCtxSetCurrent", get(c_void_p, "cuDevicePrimaryCtxRetain", device))
    results, written = get(c_ulonglong, "cuMemAlloc_v2", c_size_t(COPIED)), os.urandom(COPIED)
    write(written)
    report(intact=read(COPIED) == written)
    blocks = attribute(SM_COUNT) * BLOCKS_PER_SM
    kernels = load(FROM_MAXWELL, "fill", "check", "scalar")
    if kernels:
        report(scalar=test_arithmetic(kernels["scalar"]))
        if attribute(MAJOR) >= 8:
            for kernel in load(FROM_AMPERE, "tensor").values():
                report(tensor=test_arithmetic(kernel))
        is_shared = bool(os.environ[DEPTH] == SHARED or attribute(HAS_WATCHDOG) or attribute(IS_INTEGRATED))
        report(memory=test_memory(kernels["fill"], kernels["check"], is_shared))
    call("cuMemFree_v2", results)
    call("cuDevicePrimaryCtxRelease_v2", device)
report(is_finished=True)
"""
PROGRAM = CONSTANTS + SOURCE
