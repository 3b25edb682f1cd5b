# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When a rollout downloads packages, and who may rely on them. tests/real/packages takes a real mirror away."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.downloads import download
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import require_target
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollout_state import set_state
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.downloads import PATH
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, bare, converge_driver, running, shown
from tests.unit.fakes.driver_machine import STAMP

TARGET = {"version": NEW}


def take_lease(host, run="first"):
    host.put(lease.PATH, render(lease.Lease(run, "a rollout", host.time())._asdict()))


def set_phase(host, state, **options):
    return set_state({"state": state, **options}, host, StateFiles(host))


def prepare(host, settings, rollback=True, run="first"):
    """Ask of a host what a rollout asks before the drain."""
    take_lease(host, run)
    require_target(settings, host, StateFiles(host))
    set_phase(host, "draining", check_source=rollback)


def downloads(host):
    return " ".join(call for call in host.calls if "--download-only" in call)


@pytest.fixture
def host():
    return running(OLD, "")


@pytest.fixture
def drained(host):
    """A host whose index has grown old during the drain."""
    prepare(host, TARGET)
    set_phase(host, "applying", drained=True)
    del host.files[STAMP]
    return host


@pytest.mark.parametrize("rollback", [False, True])
def test_a_busy_host_downloads_and_changes_nothing_else(host, rollback):
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    before = shown(host)
    prepare(host, TARGET, rollback)
    assert shown(host) == before
    assert NEW in downloads(host)
    assert (OLD in downloads(host)) is rollback


def test_the_headers_of_the_next_kernel_are_downloaded_for_a_held_driver(host):
    host.packages["nvidia-dkms-550-server"] = f"{OLD}-1"
    host.put("/lib/modules/9.9.0-1-generic/modules.order", "")
    host.repo["linux-headers-9.9.0-1-generic"] = ("9.9.0-1.1",)
    prepare(host, {**TARGET, "hold": True}, rollback=False)
    assert "linux-headers-9.9.0-1-generic" in downloads(host)


def test_check_mode_downloads_nothing(host):
    take_lease(host)
    host.calls.clear()
    predicted = PredictedHost(host)
    require_target(TARGET, predicted, StateFiles(predicted))
    set_phase(predicted, "draining", check_source=True)
    assert not host.calls


def test_the_run_does_not_refresh_the_index_after_the_drain(drained):
    assert converge_driver(drained, TARGET).state == "converged"
    assert STAMP not in drained.files


@pytest.mark.slow
def test_a_converge_after_a_killed_run_refreshes_the_index(drained):
    drained.unix += lease.SECONDS
    assert converge_driver(drained, TARGET).state == "converged"
    assert STAMP in drained.files


@pytest.mark.parametrize(
    ("phase", "version", "refreshes"), [("applying", NEW, False), ("applying", NEWER, True), ("failed", NEW, True)]
)
def test_only_a_run_that_resumes_the_same_change_keeps_the_index(drained, phase, version, refreshes):
    set_phase(drained, phase)
    take_lease(drained, "second")
    require_target({"version": version}, drained, StateFiles(drained))
    assert (STAMP in drained.files) is refreshes


@pytest.mark.slow
def test_a_later_run_rolls_back_from_the_downloads_even_after_a_failed_retry(drained):
    converge_driver(drained, TARGET)
    set_phase(drained, "failed")
    apt_get = drained.programs["apt-get"]
    drained.programs["apt-get"] = lambda host, argv: (
        Answer(100, "") if "--download-only" in argv else apt_get(host, argv)
    )
    with pytest.raises(StepFailed, match=f"Cannot download driver {NEWER}: apt-get exited with 100"):
        prepare(drained, {"version": NEWER}, run="second")
    del drained.files[STAMP]

    take_lease(drained, "third")
    set_phase(drained, "rolling_back")
    assert drained.running.startswith(OLD)
    assert STAMP not in drained.files


@pytest.mark.parametrize("state", ["done", "rolled_back", "postponed", "absent"])
def test_the_end_of_a_rollout_deletes_the_downloads(host, state):
    prepare(host, TARGET)
    set_phase(host, state)
    assert PATH not in host.files
    assert any(call.endswith(" clean") for call in host.calls)


@pytest.mark.slow
def test_a_damaged_record_only_costs_a_download(drained):
    drained.put(PATH, "{")
    assert converge_driver(drained, TARGET).state == "converged"


def test_a_package_that_zypper_silently_leaves_out_fails_the_download():
    host = bare("sles")
    left_out = Answer(0, f"Not downloading package 'nvidia-compute-G06-{NEW}-1.x86_64 (cuda)'\n")
    host.programs["zypper"] = lambda _host, argv: left_out if "--dry-run" in argv else Answer(0, "")

    with pytest.raises(StepFailed, match="zypper did not get nvidia-compute-G06"):
        download(host, "first", [("zypper", "download", "nvidia-compute-G06")], "the driver")
