# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nvidia-driver unit installs and loads a driver on fake machines."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import BLACKLIST, NEW, NEWER, OLD, bare, converge_driver, running
from tests.unit.fakes.driver_machine import DriverMachine
from tests.unit.fakes.promises import lines

# -- a first installation


@pytest.mark.parametrize(
    ("distribution", "branch", "expected", "packages"),
    [
        (
            "ubuntu",
            "580",
            f"{NEWER} open",
            {"nvidia-headless-580-server-open", "nvidia-utils-580-server", "nvidia-compute-utils-580-server"},
        ),
        (
            "ubuntu",
            "550",
            f"{OLD} proprietary",
            {"nvidia-headless-550-server", "nvidia-utils-550-server", "nvidia-compute-utils-550-server"},
        ),
        ("debian", "550", f"{OLD} proprietary", {"nvidia-kernel-dkms", "nvidia-smi", "libnvidia-ml1"}),
        ("rocky9", "580", f"{NEWER} open", {"nvidia-driver-cuda", "kmod-nvidia-open-dkms", "nvidia-persistenced"}),
        ("rocky10", "580", f"{NEWER} open", {"nvidia-driver-cuda", "kmod-nvidia-open-dkms", "nvidia-persistenced"}),
        ("sles", "580", f"{NEWER} open", {"nvidia-open-driver-G06-signed-kmp-default", "nvidia-compute-utils-G06"}),
    ],
)
def test_a_bare_host_gets_the_driver_of_the_branch(
    distribution: str, branch: str, expected: str, packages: set[str]
) -> None:
    host = bare(distribution)
    done = converge_driver(host, {"branch": branch})
    assert done.state == "converged"
    assert done.changed is True
    assert done.failure is None
    assert done.pending == ()
    assert host.running == expected
    assert packages <= set(host.packages)
    assert {"nvidia", "nvidia_uvm"} <= set(host.loaded)
    assert "nvidia-persistenced" in host.active
    assert "blacklist nouveau\n" in (host.text("/initramfs") or "")
    assert {step.disruption for step in done.steps} == {"none"}
    promises.second_pass_is_quiet(UNIT, host, {"branch": branch})


@pytest.mark.parametrize("distribution", ["ubuntu", "rocky9", "rocky10", "sles"])
def test_check_mode_predicts_the_installation(distribution: str) -> None:
    host = bare(distribution)
    planned = converge_driver(host, {"branch": "580"}, check=True)
    assert planned.failure is None
    said = [line.action for line in planned.steps]
    assert f"Write {BLACKLIST}" in said
    assert "Load kernel module nvidia" in said
    assert said[-1] == ("device nodes and nvidia-persistenced: known after the driver is installed and loaded"), said
    promises.check_is_truthful(UNIT, lambda: bare(distribution), {"branch": "580"})


def test_a_stale_index_is_refreshed_first() -> None:
    def stale() -> DriverMachine:
        host = bare()
        del host.files["/var/lib/bcd-hostconfig/package-index"]
        return host

    done = promises.check_is_truthful(UNIT, stale, {"branch": "580"})
    assert done.state == "converged"
    assert any("Refresh the package index" in line for line in lines(done))


def test_an_exact_version_is_installed_and_held() -> None:
    host = bare()
    done = converge_driver(host, {"version": NEW})
    assert done.state == "converged"
    assert host.running == f"{NEW} open"
    assert {"nvidia-headless-580-server-open", "nvidia-utils-580-server"} <= host.held
    promises.second_pass_is_quiet(UNIT, host, {"version": NEW})
    host.held.clear()
    again = converge_driver(host, {"version": NEW})
    assert again.changed is True
    assert {"nvidia-headless-580-server-open", "nvidia-utils-580-server"} <= host.held


def test_a_newer_driver_of_the_branch_causes_no_upgrade() -> None:
    host = running(NEW, "-open")
    assert converge_driver(host, {"branch": "580"}).changed is True  # nouveau's file
    assert host.running == f"{NEW} open"
    promises.second_pass_is_quiet(UNIT, host, {"branch": "580"})


def test_hosts_without_a_gpu_have_nothing_to_do() -> None:
    host = bare(gpus=())
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert done.changed is False
    assert done.steps == ()
    assert done.notes == (
        "Skipped the driver: this host has no NVIDIA GPU on its PCI bus. For an image, set target: image.",
    )
    host = bare()
    host.links["/sys/bus/pci/devices/0000:01:00.0/driver"] = "../../../bus/pci/drivers/vfio-pci"
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert done.changed is False
    assert "vfio-pci" in done.notes[0]


@pytest.mark.parametrize(
    ("settings", "gpus", "said"),
    [
        ({}, ("2330",), "Either branch or version is required"),
        ({"branch": "five"}, ("2330",), "Invalid branch 'five'"),
        ({"branch": "0580"}, ("2330",), "Invalid branch '0580'"),
        ({"branch": "580", "version": "550.54.14"}, ("2330",), "550.54.14 is not in branch 580"),
        ({"version": "580"}, ("2330",), "Invalid version '580'"),
        ({"version": "0580.95.05"}, ("2330",), "Invalid version '0580.95.05'"),
        ({"version": "\u0665\u0668\u0660.95.05"}, ("2330",), "Invalid version"),  # digits of another script
        ({"branch": "580", "dkms": True}, ("2330",), "Unknown key 'dkms'"),
        ({"branch": 580}, ("2330",), 'branch must be a string, not an integer (580). Quote it: "580"'),
        ({"branch": "470"}, ("2330",), "(Hopper, device 2330) needs branch 520 or later, but branch is 470"),
        ({"version": "470.256.02"}, ("2330",), "(Hopper, device 2330) needs branch 520 or later"),
        ({"branch": "580", "open": False}, ("2901",), "Blackwell"),
        ({"branch": "580", "open": True}, ("1db1",), "Volta"),
        ({"branch": "590"}, ("1db1",), "needs branch 580 or earlier"),
        ({"branch": "580"}, ("1db1", "2901"), "a host can load only one kind"),
    ],
)
def test_impossible_settings_are_refused_before_any_change(
    settings: dict[str, Any], gpus: tuple[str, ...], said: str
) -> None:
    host = bare(gpus=gpus)
    done = converge_driver(host, settings)
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert done.failure.retryable is False
    assert done.state == "failed"
    assert said in done.failure.message
    assert host.calls == []


def test_a_distribution_without_a_known_manager_is_refused() -> None:
    host = DriverMachine("arch", {})
    done = converge_driver(host, {"branch": "580"})
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert "'arch'" in done.failure.message
    assert host.calls == []


def test_an_unavailable_driver_is_reported_and_retried() -> None:
    host = bare()
    done = converge_driver(host, {"branch": "555"})
    assert done.failure is not None
    assert done.failure.reason == "StepFailed"
    assert done.failure.retryable is True
    assert done.state == "progressing"
    assert "555" in done.failure.message
    assert host.packages == {}
    assert host.loaded == {}
