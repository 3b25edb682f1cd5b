# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A bare host with the site's pinning package or stream. tests/real/packages has the preferences and the locks."""

from __future__ import annotations

import pytest

from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, UNIT, bare, converge_driver
from tests.unit.fakes.driver_machine import DriverMachine, nvidia_debian

AUTO = {"branch": "auto", "repository": "vendor"}


def pinned(name):
    return DriverMachine("debian", nvidia_debian(NEW, NEWER, "595.71.05")).install(f"nvidia-driver-pinning-{name}=1")


def with_stream(name):
    host = bare("rocky9")
    host.programs["dkms"] = host.programs["modinfo"]
    host.streams[name] = "[e]"
    return host


@pytest.mark.parametrize(("pin", "version"), [("580", NEWER), (NEW, NEW)])
@pytest.mark.parametrize("branch", ["auto", "580"])
def test_the_pinning_package_stays(pin, version, branch):
    host = pinned(pin)
    assert promises.check_is_truthful(UNIT, lambda: host, {**AUTO, "branch": branch}).state == "converged"
    assert host.running == f"{version} open"
    assert [name for name in host.packages if "pinning" in name] == [f"nvidia-driver-pinning-{pin}"]


def test_a_pin_that_no_source_serves_is_named():
    message = converge_driver(pinned("570"), {"branch": "auto"}).failure.message
    assert "run `apt-get purge nvidia-driver-pinning-570`" in message


def test_the_stream_gives_the_branch_and_the_flavour():
    host = with_stream("550-dkms")
    outcome = promises.check_is_truthful(UNIT, lambda: host, AUTO)
    assert host.running == f"{OLD} proprietary"
    assert "this host limits it by the enabled stream nvidia-driver:550-dkms" in " ".join(outcome.warnings)
    assert not [call for call in host.calls if " module " in call or "yum.repos.d" in call]


@pytest.mark.parametrize(("stream", "settings"), [("580-dkms", {"open": True}), ("580", {})])
def test_auto_never_switches_a_stream(stream, settings):
    host = with_stream(stream)
    assert "dnf module reset nvidia-driver" in converge_driver(host, {"branch": "auto", **settings}).failure.message
    assert host.streams[stream] == "[e]"
    assert host.packages == {}
