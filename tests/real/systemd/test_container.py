# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The test container itself, on whichever cgroup version this machine has."""

from __future__ import annotations

import pytest

from tests.real.container import Container


@pytest.fixture(scope="module")
def host():
    with Container() as container:
        yield container


# Major 60 is reserved for local use. No driver has any of these numbers, so an open that is allowed fails too.
@pytest.mark.parametrize(
    ("device", "error"),
    [
        ("c 195 200", "No such device"),
        ("b 195 200", "Operation not permitted"),
        ("c 60 3", "Operation not permitted"),
        ("c 1 200", "Operation not permitted"),
    ],
)
def test_commands_and_services_can_open_only_the_listed_devices(host, device, error):
    host.run(f"rm -f /dev/probe; mknod /dev/probe {device}")
    assert error in host.run("head -c0 /dev/probe", check=False).stderr
    assert error in host.run("systemd-run --pipe head -c0 /dev/probe", check=False).stderr


def test_the_limit_of_a_service_is_in_force(host):
    fork = "systemd-run --pipe --property=TasksMax={} sh -c 'true & wait'"
    assert host.run(fork.format(2), check=False).returncode == 0
    assert "Cannot fork" in host.run(fork.format(1), check=False).stderr
