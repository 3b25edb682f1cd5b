# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Several tasks and the host's section share the kernel's command line."""

from __future__ import annotations

import pytest

from tests.unit.converge.test_shared_settings import STATE, assert_quiet, role, task
from tests.unit.entry.helper.helped import CONFIG, UNIT, ask, stand_in
from tests.unit.fakes.boot_machines import machine, next_line

NAME = "kernel-arguments"


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, machine("grub"))


def add(line, **options):
    return task("kernel_arguments", arguments=line, **options)


@pytest.mark.slow
def test_two_tasks_and_the_section_keep_their_arguments(host):
    lines = ("pci=realloc=off console=tty5 a=1", "pci=noaer console=ttyS5 b", "rd.lvm.lv=vg/a")
    assert_quiet(host, lambda: add(lines[0]), lambda: add(lines[1]), lambda: role({NAME: {"arguments": lines[2]}}))
    assert set(" ".join(lines).split()) <= set(next_line(host).split())
    role({NAME: {}})
    add("a=2")
    add("pci console=tty5", state="absent")
    assert '" a=2 console=ttyS5 b console=tty1' in next_line(host)


def test_an_exclusive_task_replaces_the_arguments(host):
    add("a=1")
    add("b=1", exclusive=True)
    assert "b=1" in next_line(host)
    assert "a=1" not in next_line(host)


def test_a_task_reorders_its_consoles(host):
    add("console=tty5 console=ttyS5")
    assert_quiet(host, lambda: add("console=ttyS5 console=tty5"), lambda: role({}))
    assert "console=ttyS5 console=tty5" in next_line(host)


def test_the_drop_in_is_kept_if_the_state_files_are_lost(host):
    add("a=1")
    host.files = {path: file for path, file in host.files.items() if not path.startswith(STATE)}
    add("b=1")
    assert "a=1 b=1" in next_line(host)


def test_the_helper_refuses_an_unlisted_value_that_the_section_hides(host):
    host.put(CONFIG, '[kernel]\nallowed_arguments = ["mitigations=auto"]\n')
    role({NAME: {"arguments": ["mitigations=auto"]}})
    assert ask(UNIT, unit=NAME, settings={"arguments": ["mitigations=off"]}, exclusive=False)["refused_by_config"]
    role({NAME: {}})
    assert "mitigations" not in next_line(host)
