# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A slow step is visible to other processes while it runs, and at no other time."""

from __future__ import annotations

import errno
import os
import threading
import time

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import rootfs, running_step, slow_step
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run


@pytest.fixture(autouse=True)
def path(tmp_path, monkeypatch):
    monkeypatch.setattr(running_step, "PATH", str(tmp_path / "step"))
    monkeypatch.setattr(rootfs, "open_directory", lambda folder, **_options: os.open(folder, os.O_RDONLY))
    return tmp_path / "step"


@pytest.mark.parametrize(
    ("command", "builds"),
    [
        ("apt-get -y install nvidia-headless-580-server-open=580.95.05-1", True),
        ("dnf -y install kmod-nvidia-open-dkms", True),
        ("dkms autoinstall", True),
        ("apt-get -y install nvidia-container-toolkit", False),
    ],
)
def test_the_line_says_that_a_build_takes_minutes(command, builds):
    line = slow_step.describe_running(run(tuple(command.split()), "Install"))
    assert ("takes minutes" in line) is builds


def test_a_slow_command_is_shown_before_it_ends(path, tmp_path, monkeypatch):
    monkeypatch.setattr(slow_step, "SLOW_SECONDS", 0)
    shown = tmp_path / "shown"
    step = run(("sh", "-c", 'until [ -s "$0" ]; do sleep 0.01; done', str(shown)), "Build the driver", timeout=30)
    with running_step.following(running_step.read_running_step, shown.write_text, 0.05):
        Host().apply(step)
    assert shown.read_text() == "In progress: Build the driver"
    assert not path.exists()


def test_a_quick_step_is_neither_published_nor_queried(path):
    queries = []
    with running_step.following(lambda: queries.append(1), print, 5), slow_step.publishing("Load tun"):
        time.sleep(0.01)
        assert not path.exists()
    assert queries == []


def test_the_file_of_a_killed_pass_is_ignored(path):
    path.write_text("Build the driver")
    assert running_step.read_running_step() == ""


@pytest.mark.filterwarnings("error")
def test_a_full_disk_does_not_disturb_the_step(monkeypatch):
    tried = threading.Event()

    def write(*_arguments):
        tried.set()
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(slow_step, "SLOW_SECONDS", 0)
    monkeypatch.setattr(rootfs, "write", write)
    with slow_step.publishing("Build the driver"):
        assert tried.wait(30)


def test_each_step_is_shown_once_until_the_reader_gives_up():
    answers, shown = ["", "Install", "Install", "", "Build", None, "Load"], []
    with running_step.following(lambda: answers.pop(0), shown.append, 0):
        while None in answers:
            time.sleep(0.01)
    assert shown == ["In progress: Install", "In progress: Build"]
