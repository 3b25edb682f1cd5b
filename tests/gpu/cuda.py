# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stand-ins for the collection's CUDA test process and for dcgmi, over a simulated machine.

`Card.cuda` makes the test of a GPU fail: with an error number such as "802", or with "hang", "crash", "corrupt",
"memory" or "scalar". "slow" passes at a third of the speed.
"802@550.163.01" fails only under that driver.
tests/real/nvidia/test_cuda.py compares these answers with those of the real process over a compiled libcuda.
"""

from __future__ import annotations

import json

from .model import Hang

ERROR_NAMES = {
    2: "CUDA_ERROR_OUT_OF_MEMORY",
    46: "CUDA_ERROR_DEVICE_UNAVAILABLE",
    100: "CUDA_ERROR_NO_DEVICE",
    802: "CUDA_ERROR_SYSTEM_NOT_READY",
    803: "CUDA_ERROR_SYSTEM_DRIVER_MISMATCH",
}
FAILING_CALLS = {2: "cuMemAlloc_v2", 46: "cuDevicePrimaryCtxRetain"}  # any other error is cuInit's


def is_cuda_test(argv):
    return argv[0] == "env" and argv[-1] == "-" and argv[1].startswith("CUDA_VISIBLE_DEVICES=")


def run_test(machine, argv):
    """Return the exit status and output of the test process. Raises Hang."""
    variables = dict(word.split("=", 1) for word in argv if "=" in word)
    outcome, depth = _outcome(machine, variables), variables.get("BCD_CUDA_TEST")
    if depth == "start" and not (outcome == "hang" or (outcome.isdecimal() and int(outcome) not in FAILING_CALLS)):
        return 0, json.dumps({"call": "cuDeviceGet", "devices": 1, "is_finished": True})
    if outcome == "hang":
        raise Hang("cuInit")
    if outcome == "crash":
        return -11, json.dumps({"call": "cuMemcpyHtoD_v2", "devices": 1})
    if outcome.isdecimal():
        call = FAILING_CALLS.get(int(outcome), "cuInit")
        report = {"call": call, "error": int(outcome), "error_name": ERROR_NAMES[int(outcome)]}
        return 1, json.dumps({**report, "devices": int(call != "cuInit")})
    pace = 3 if outcome == "slow" else 1
    size = 4 << 30 if depth == "shared" else 79 << 30
    report = {
        "intact": outcome != "corrupt",
        "scalar": {"wrong": [5] if outcome == "scalar" else [], "sms": 132, "seconds": 0.0044 * pace},
        "memory": {
            "size": size,
            "wrong": 2 * (outcome == "memory"),
            "seconds": size / 4e12,
            "is_shared": depth == "shared",
        },
    }
    return 0, json.dumps({"call": "cuDevicePrimaryCtxRelease_v2", "devices": 1, **report, "is_finished": True})


def _outcome(machine, variables):
    if machine.loaded != machine.library:
        return "803"
    for card in machine.cards:
        uuids = [card.device_uuid(gi, ci, machine.branch) for gi, ci in card.devices()] if card.mig else [card.uuid]
        if variables["CUDA_VISIBLE_DEVICES"] in uuids and not card.dead:
            if card.fabric not in ("", "Completed") and not card.mig:
                return "802"
            bypasses_mps = machine.mps and variables.get("CUDA_MPS_PIPE_DIRECTORY") not in machine.mps
            failure, _at, driver = card.cuda.partition("@")
            if card.compute_mode != "DEFAULT" and bypasses_mps:
                return "46"
            return failure if driver in ("", machine.loaded) else ""
    return "100"


def dcgmi(machine, level=1):
    """Return the exit status and report of DCGM 4's `dcgmi diag --json`. A GPU fails if its CUDA test does."""
    results = [
        {"entity_group": "GPU", "entity_group_id": 1, "entity_id": index, "status": "Fail" if card.cuda else "Pass"}
        for index, card in enumerate(machine.cards)
    ]
    category, name = ("Hardware", "memory") if level > 1 else ("Deployment", "software")
    categories = [{"category": category, "tests": [{"name": name, "results": results}]}]
    status = 226 if any(card.cuda for card in machine.cards) else 0
    return status, json.dumps({"DCGM Diagnostic": {"test_categories": categories}}, indent="\t")
