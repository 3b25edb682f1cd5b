# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the tests of `verify` and of maintenance have found. Each finding lasts until its test passes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from ..engine.host import Host
from ..errors import BcdError
from .record import TEST, Finding
from .verdicts import CANNOT_COMPUTE, DCGM_FAILED, LINKS_DOWN, TEST_FAILED, TEST_HUNG, WRONG_RESULTS

CUDA_CODES = (CANNOT_COMPUTE, TEST_FAILED, TEST_HUNG, WRONG_RESULTS)
TESTS = {"cuda": CUDA_CODES, "nvlink": (LINKS_DOWN,), "dcgm": (DCGM_FAILED,)}  # with the codes of their findings
START_TIMEOUT = 60


class Tested(NamedTuple):
    """The result of one of TESTS on one GPU. `code` is "" if it passed, and `level` is DCGM's."""

    test: str
    pci: str
    uuid: str
    code: str = ""
    message: str = ""
    level: int = 0


def with_results(findings: Iterable[Finding], results: Sequence[Tested], boot_id: str) -> list[Finding]:
    """Replace the earlier results of the same tests. A lower level of DCGM says nothing about a higher one."""

    def is_replaced(finding: Finding, result: Tested) -> bool:
        return finding.pci == result.pci and finding.code in TESTS[result.test] and finding.level <= result.level

    kept = [finding for finding in findings if not any(is_replaced(finding, result) for result in results)]
    open_codes = {(finding.pci, finding.code) for finding in kept}
    return kept + [
        Finding(it.code, it.pci, it.uuid, it.message, TEST, boot_id, level=it.level)
        for it in results
        if it.code and (it.pci, it.code) not in open_codes
    ]


def still_failing(host: Host, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings, except those of a test that is harmless on a busy GPU and passes now."""
    for finding in findings:
        with suppress(BcdError):
            if finding.code == LINKS_DOWN and _has_needed_links(host, finding):
                continue
            if finding.code == CANNOT_COMPUTE and _can_start_cuda(host, finding):
                continue
        yield finding


def _has_needed_links(host: Host, finding: Finding) -> bool:
    """MIG mode disables a GPU's links, and needs none."""
    from ..nvidia.nvlink import read_links
    from ..nvidia.smi.client import MODES, query_shared

    if any((row["uuid"], row["mig.mode.current"]) == (finding.uuid, "Enabled") for row in query_shared(host, MODES)):
        return True
    links = read_links(host).get(finding.uuid)
    return bool(links and links.active and not links.inactive)


def _can_start_cuda(host: Host, finding: Finding) -> bool:
    """A MIG device may have gone with its layout, so any device of the GPU will do."""
    from ..nvidia.cuda.program import START
    from ..nvidia.cuda.run import exercise_device
    from ..nvidia.smi.client import listed_gpus

    devices = [device.uuid for gpu in listed_gpus(host) if gpu.uuid == finding.uuid for device in gpu.devices]
    return not exercise_device(host, next(iter(devices), finding.uuid), START_TIMEOUT, depth=START).problem
