# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The host lock: a second pass waits for a bounded time and then names the holder."""

from __future__ import annotations

from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.lock import host_lock
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.unit.fakes.jail import in_jail


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    root = tmp_path / "root"
    (root / "var/lib").mkdir(parents=True)
    for folder in (root, root / "var", root / "var/lib"):
        folder.chmod(0o755)
    return root


def second_while_first_holds() -> None:
    with host_lock(Host(), "host_section"), host_lock(Host(), "sysctl", wait=0.3):
        pass


def first_then_second() -> str:
    with host_lock(Host(), "host_section"):
        pass
    with host_lock(Host(), "sysctl", wait=0):
        return Path("/var/lib/bcd-hostconfig/lock").read_text()


@pytest.mark.slow
def test_the_second_pass_waits_and_then_names_the_first(tree: Path) -> None:
    with pytest.raises(StepFailed) as busy:
        in_jail(tree, second_while_first_holds)
    assert busy.value.message.startswith("Another pass (host_section, process ")
    assert "still holds /var/lib/bcd-hostconfig/lock" in busy.value.message
    assert busy.value.retryable


def test_the_lock_names_its_holder_and_is_released_with_the_pass(tree: Path) -> None:
    assert in_jail(tree, first_then_second).startswith("sysctl, process ")
