# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run DCGM's diagnostic and read its JSON report, in the format of DCGM 3 or 4."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.observations import Answer
from ..engine.slow_step import publishing
from ..errors import StepFailed, sentence

TIMEOUTS = {1: 300, 2: 1200, 3: 5400, 4: 14400}  # seconds, by level
REPORT_KEYS = ("DCGM Diagnostic", "DCGM GPU Diagnostic")  # versions 4 and 3
# dcgmi prints a warning as "Fail". These error ids are warnings about the setup, not about the GPU: a graphics process,
# a CUDA variable in the environment, and persistence mode being off.
SETUP_WARNINGS = (25, 28, 29)
MIG_REFUSAL = re.compile(r"MIG configuration is incompatible|Cannot run diagnostic: .*\bMIG\b")
FIX = "Check that nvidia-dcgm.service is running and supports the driver."


class MigUnsupported(StepFailed):
    """DCGM tests no GPU that is split, nor a mix of GPUs with and without MIG."""


class DiagResult(NamedTuple):
    """The result of one test on one GPU. `status` is pass, warn, fail or skip."""

    status: str
    description: str
    gpu: int | None = None  # its index, unless the test is one of the host's setup


def run_diagnostic(host: Host, level: int, timeout: int | None = None) -> tuple[DiagResult, ...]:
    """Run the diagnostic on all GPUs. Raise StepFailed if it cannot run or does not finish."""
    with publishing(f"Run DCGM's diagnostic at level {level}"):
        answer = host.ask(("dcgmi", "diag", "--run", str(level), "--json"), timeout or TIMEOUTS[level])
    if answer.rc == 127:
        raise StepFailed(
            "dcgmi is not installed. Install NVIDIA's datacenter-gpu-manager package, or set dcgm_level to 0."
        )
    return parse_report(answer)


def parse_report(answer: Answer) -> tuple[DiagResult, ...]:
    """Parse dcgmi's output. Raise StepFailed if it has no results, or if dcgmi failed although no test did."""
    error = " ".join(f"{answer.out} {answer.err}".split())[:400] or "no output"
    try:
        # A connection error may precede the report.
        document = json.JSONDecoder().raw_decode(answer.out, answer.out.index("{"))[0]
        report = next(document[key] for key in REPORT_KEYS if key in document)
        error = str(report.get("runtime_error") or error)
        results = tuple(_results(report))
    except (ValueError, LookupError, TypeError, AttributeError, StopIteration):
        results = ()
    if not results and MIG_REFUSAL.search(error):
        raise MigUnsupported(f"dcgmi diag does not support this MIG layout: {sentence(error)}")
    if not results or (answer.rc and all(result.status not in ("fail", "warn") for result in results)):
        raise StepFailed(f"dcgmi diag did not complete (exit status {answer.rc}): {sentence(error)} {FIX}")
    return results


def _results(report: Any) -> Iterator[DiagResult]:
    for category in report.get("test_categories", ()):
        for test in category["tests"]:
            summary = test.get("test_summary", {})
            results = list(test.get("results", ()))
            if summary.get("warnings"):  # the errors that belong to no single GPU
                results.append(summary)
            for result in results:
                entity = result.get("entity_id", result.get("gpu_id", result.get("gpu_ids")))
                where = "" if entity is None else f" on {result.get('entity_group', 'GPU')} {entity}"
                text = f"{test['name']}{where}: {_warnings(result) or result['status']}"
                gpu = None if category.get("category") == "Deployment" else _gpu_index(result, entity)
                yield DiagResult(_status(result), sentence(text), gpu)


def _gpu_index(result: Any, entity: object) -> int | None:
    return int(str(entity)) if result.get("entity_group", "GPU") == "GPU" and str(entity).isdecimal() else None


def _status(result: Any) -> str:
    warnings = result.get("warnings")
    status: str = result["status"].lower()
    if status == "fail" and isinstance(warnings, list) and warnings and all(map(_is_setup_warning, warnings)):
        return "warn"
    return status


def _is_setup_warning(warning: Any) -> bool:
    return isinstance(warning, dict) and warning.get("error_id") in SETUP_WARNINGS


def _warnings(result: Any) -> str:
    warnings = result.get("warnings") or ()
    if isinstance(warnings, str):
        return warnings
    return " ".join(map(_warning_text, warnings))


def _warning_text(warning: Any) -> Any:
    if isinstance(warning, str):
        return warning
    # From 3.3.5 to 3.3.9, a level 1 test has the key "warnings".
    return warning.get("warning") or warning["warnings"]
