# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host compiles the program that is carried to it once in a boot."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sim.test_role_converge import Site

pytestmark = pytest.mark.newest_core
UNITS = {"sysctl": {"vm.swappiness": 10}}


def test_passes_take_what_earlier_ones_compiled_and_a_check_leaves_nothing(tmp_path: Path) -> None:
    one = Site(tmp_path)
    folder = Path(one.host.tree, "run/bcd-hostconfig/bytecode")
    assert one.section("--check", units=UNITS).status["changed"]
    assert not folder.exists()
    assert one.play([{"bettercompute.bcd.host_section": {"units": UNITS}}] * 3).rc == 0
    [file] = folder.iterdir()
    written = file.stat().st_mtime_ns
    assert one.section(units=UNITS).status["section"]["state"] == "CONVERGED"
    assert file.stat().st_mtime_ns == written  # it had nothing to compile
    file.write_bytes(file.read_bytes()[:1000])
    assert one.section(units=UNITS).status["section"]["state"] == "CONVERGED"
    assert file.stat().st_size > 1000
