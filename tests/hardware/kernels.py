# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the CUDA test's kernels on a real, free GPU, plain and with planted faults, and print the record of that run.

`make check-kernels` saves it. It only computes on the first GPU, and takes its memory for a moment.
"""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import time
from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cuda import kernels, program
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cuda.run import exercise_device

FILL = "        launch(fill, *((*chunk, mask) for chunk in chunks))\n"
FLIP_BIT = """
        place, byte = c_ulonglong(chunks[-1][0].value + 12345), ctypes.create_string_buffer(1)
        call("cuMemcpyDtoH_v2", byte, place, c_size_t(1))
        call("cuMemcpyHtoD_v2", place, bytes([byte.raw[0] ^ 4]), c_size_t(1))
"""
# Multiprocessor 5 starts one of its sums with another lowest bit.
ON_ONE_SM = "mov.b32 %bits, %f1; setp.eq.u32 %p, %sm, 5; @%p xor.b32 %bits, %bits, {}; mov.b32 %f1, %bits; round:"
# The edits of the program for each run.
RUNS: dict[str, tuple[tuple[str, str], ...]] = {
    "plain": (),
    "memory": ((FILL, FILL + FLIP_BIT),),
    "scalar": (("load(FROM_MAXWELL,", f"load(FROM_MAXWELL.replace('round:', {ON_ONE_SM.format(1)!r}),"),),
    "tensor": (("load(FROM_AMPERE,", f"load(FROM_AMPERE.replace('round:', {ON_ONE_SM.format(1 << 22)!r}),"),),
    "no compiler": (('report(call="dlopen")', 'os.environ["CUDA_DISABLE_PTX_JIT"] = "1"'),),
}


class EditingHost(Host):
    """Edits the program on its way to the process, and keeps the last line of the output."""

    def __init__(self, edits: tuple[tuple[str, str], ...]) -> None:
        self.edits = edits
        self.report = ""

    def ask(self, argv: tuple[str, ...], timeout: float = 60, stdin: str = "") -> Answer:
        for old, new in self.edits:
            if stdin.count(old) != 1:
                sys.exit(f"The program no longer has {old!r} once.")
            stdin = stdin.replace(old, new)
        answer = super().ask(argv, timeout, stdin)
        self.report = answer.out.splitlines()[-1]
        return answer


def digest() -> str:
    """Return the digest of the kernels."""
    return hashlib.sha256((kernels.FROM_MAXWELL + kernels.FROM_AMPERE).encode()).hexdigest()


def run(uuid: str, edits: tuple[tuple[str, str], ...] = (), depth: str = program.WHOLE) -> dict[str, Any]:
    """Return the process's report, what bcd makes of it, and its time."""
    host = EditingHost(edits)
    started = time.monotonic()
    result = exercise_device(host, uuid, 60, depth=depth)
    seconds = round(time.monotonic() - started, 2)
    print(f"{seconds} s: {result.problem or result.done} {result.speeds}", file=sys.stderr)
    return {"seconds": seconds, "report": json.loads(host.report)}


def main() -> None:
    """Print the record."""
    query = ("nvidia-smi", "-i", "0", "--query-gpu=uuid,name,driver_version", "--format=csv,noheader")
    uuid, name, driver = subprocess.check_output(query, text=True).strip().split(", ")
    runs = {label: run(uuid, edits) for label, edits in RUNS.items()}
    runs.update({depth: run(uuid, depth=depth) for depth in (program.START, program.SHARED)})
    repeats = [run(uuid) for _ in range(10)]
    record = {"gpu": name, "driver": driver, "kernels": digest(), "runs": runs}
    print(json.dumps({**record, "seconds": sorted(it["seconds"] for it in repeats)}, indent=1))


if __name__ == "__main__":
    main()
