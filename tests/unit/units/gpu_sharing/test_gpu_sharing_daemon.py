# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The recorded replies of the MPS daemon of two driver branches, and the simulated daemon."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mps import Limits, Share
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing import daemon
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing import probe as mps
from tests.captures import Command, session
from tests.gpu import tools
from tests.gpu.model import Machine
from tests.unit.fakes.fake_host import FakeHost

SESSIONS = ("mps_control_535", "mps_control_550")
ECHO = re.compile(r"echo '(.*)' \| nvidia-cuda-mps-control")


def sent_command(command: Command) -> str:
    """Return the command sent to the daemon, or "" for the call that started it."""
    found = ECHO.fullmatch(command.line)
    return found.group(1) if found else ""


def answers_of(name: str, question: str) -> list[Answer]:
    return [command.answer for command in session(name) if sent_command(command) == question]


def host_of(*answers: Answer) -> FakeHost:
    """A host whose daemon gives these answers, one after the other."""
    left = list(answers)
    return FakeHost({}, {"env": lambda _host, _argv: left.pop(0)})


@pytest.mark.parametrize("name", SESSIONS)
def test_a_missing_daemon_is_detected_on_either_stream(name: str) -> None:
    stopped = next(answer for answer in answers_of(name, "quit") if answer.rc)
    assert mps.query_daemon(host_of(stopped), 2) == (None, "Cannot find MPS control daemon process")


@pytest.mark.parametrize(
    ("name", "percentages"), [("mps_control_535", (100.0, 12.0)), ("mps_control_550", (100.0, 25.0))]
)
def test_the_active_thread_percentage_is_read(name: str, percentages: tuple[float, float]) -> None:
    answers = [answer for answer in answers_of(name, "get_default_active_thread_percentage") if not answer.rc]
    read = []
    for answer in answers:
        limits, said = mps.query_daemon(host_of(answer), 0)
        assert limits is not None
        assert limits.memory == ()
        assert said == ""
        read.append(float(limits.percentage))
    assert tuple(read) == percentages


def test_the_active_memory_limit_is_read_by_gpu_number() -> None:
    share = answers_of("mps_control_550", "get_default_active_thread_percentage")[1]
    memory = answers_of("mps_control_550", "get_default_device_pinned_mem_limit 0")[0]
    none = answers_of("mps_control_535", "get_default_device_pinned_mem_limit 0")[0]
    assert mps.query_daemon(host_of(share, memory, none), 2) == (Limits("25.0", ("2G", "")), "")
    host = host_of(share, memory)
    mps.query_daemon(host, 1)
    assert host.asked == [("env", "CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps", "nvidia-cuda-mps-control")] * 2
    assert host.stdin == "get_default_device_pinned_mem_limit 0\n"


def test_an_unknown_command_exits_0_and_is_not_a_limit() -> None:
    share = answers_of("mps_control_535", "get_default_active_thread_percentage")[1]
    bogus = answers_of("mps_control_535", "bogus")[0]
    assert bogus.rc == 0
    limits, _said = mps.query_daemon(host_of(share, bogus), 1)
    assert limits is not None
    assert limits.memory[0].startswith(daemon.UNKNOWN)
    assert not daemon.memory_matches(limits.memory[0], 2048)


def test_sizes_are_compared_as_the_daemon_prints_them() -> None:
    """Compares each recorded "set" with the following "get". From 1024 MiB on, sizes are whole GiB."""
    commands = session("mps_control_535")
    pairs = []
    for first, second in zip(commands, commands[1:]):
        found = re.fullmatch(r"set_default_device_pinned_mem_limit (\d) (\d+)M", sent_command(first))
        if found and sent_command(second) == f"get_default_device_pinned_mem_limit {found.group(1)}":
            pairs.append((int(found.group(2)), second.text.strip()))
    assert pairs == [(5758, "5G"), (320, "320M"), (1023, "1023M"), (1024, "1G"), (2047, "1G")]
    for memory, text in pairs:
        assert daemon.memory_matches(text, memory)
        assert not daemon.memory_matches(text, memory * 2)
    assert daemon.memory_matches("5758M", 5758)
    assert not daemon.memory_matches("", 5758)
    assert not daemon.memory_matches("4G", 5758)


def test_a_uuid_in_place_of_a_gpu_number_removes_the_limit() -> None:
    """In the recording, a UUID gives exit status 0 and removes the limit of device 0, so bcd uses numbers."""
    lines = [sent_command(command) for command in session("mps_control_535")]
    at = next(number for number, line in enumerate(lines) if " GPU-" in line)
    after = session("mps_control_535")[at + 1 : at + 3]
    assert [(sent_command(one), one.text.strip(), one.rc) for one in after] == [
        ("get_default_device_pinned_mem_limit 1", "2G", 0),
        ("get_default_device_pinned_mem_limit 0", "", 0),
    ]
    shares = (Share("GPU-00000000-0000-4000-8000-000000000000", 5758), Share("GPU-1", 320))
    assert daemon.limit_commands(shares, 12)[1:] == (
        "set_default_device_pinned_mem_limit 0 5758M",
        "set_default_device_pinned_mem_limit 1 320M",
    )


def test_a_hung_daemon_counts_as_unresponsive() -> None:
    def hang(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        raise StepFailed(f"{argv[-1]} did not end within 10 seconds: see what it waits for")

    limits, said = mps.query_daemon(FakeHost({}, {"env": hang}), 1)
    assert limits is None
    assert said.startswith("nvidia-cuda-mps-control did not end within 10 seconds")


@pytest.mark.parametrize("name", SESSIONS)
def test_the_simulated_daemon_matches_the_recording(name: str) -> None:
    machine = Machine.from_products(["H100-80GB", "H100-80GB"])
    for command in session(name):
        if sent_command(command) == "quit -t 5":
            break  # there a server had failed, for want of a GPU
        words = () if sent_command(command) else command.argv[1:]
        rc, out, err = tools.mps(machine, words, sent_command(command), {"CUDA_MPS_PIPE_DIRECTORY": "/run/nvidia-mps"})
        assert rc == command.rc, command.line
        assert out + err == command.text + command.err, command.line
