# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`health` and `doctor` fail a host whose installed driver cannot compute, and pass the hosts that only look alike."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import failure_message
from tests.gpu.nodes import address
from tests.unit.fakes import sick_host
from tests.unit.fakes.tenants import start_process
from tests.unit.lived_in.administrator import doctor_result

on_docker = pytest.mark.parametrize("host", ["docker"], indirect=True)
on_nvswitches = pytest.mark.parametrize("host", ["slurm"], indirect=True)
pytestmark = pytest.mark.usefixtures("admin")


def failures():
    """Return why each of the two playbooks fails the host by default."""
    doctor = [finding["message"] for finding in doctor_result()["findings"] if finding["level"] == "failure"]
    return [failure_message(sick_host.check(), "reset"), " ".join(doctor)]


def assert_both_fail(*texts):
    for message in failures():
        for text in texts:
            assert text in message


def unload_driver(host):
    host.machine.loaded = None
    host.sync()


def stop_fabric_manager(host, state):
    host.play(("systemctl", "stop", "nvidia-fabricmanager.service"))
    host.switched = bool(state)  # the stand-in then sets no state, as GPUs before Hopper have none
    for card in host.machine.cards:
        card.fabric = state


def test_a_working_host_passes(host):
    assert failures() == ["", ""]


@on_docker
def test_a_mismatch_fails_until_the_reboot(host):
    host.upgrade_driver()
    assert_both_fail("does not match libnvidia-ml", "reboot the node")
    assert failure_message(sick_host.check(), "replace") == ""
    assert failure_message(sick_host.check(), "never") == ""
    host.boot()
    assert failures() == ["", ""]


@on_docker
def test_a_gpu_that_needs_a_reset_hides_no_mismatch(host):
    sick_host.xid(host, 0, 48)
    assert failure_message(sick_host.check(), "reboot") == ""

    host.upgrade_driver()

    assert "does not match libnvidia-ml" in failure_message(sick_host.check(), "reboot")
    assert "xid-48" in failure_message(sick_host.check(), "reset")


@on_docker
def test_an_unloaded_driver_fails_until_it_is_converged(host, admin):
    unload_driver(host)
    assert_both_fail("installed, but not loaded", "Converge nvidia-driver")
    admin.converge({"nvidia-driver": {"branch": "auto"}})
    assert failures() == ["", ""]


@on_docker
@pytest.mark.parametrize("case", ["no GPU", "only the library", "vfio-pci", "kept for vfio-pci"])
def test_a_host_that_needs_no_loaded_driver_passes(host, case):
    if case == "no GPU":
        host.machine.cards.clear()
    unload_driver(host)
    if case == "only the library":
        del host.programs["nvidia-smi"]
    for card in host.machine.cards:
        folder = f"/sys/bus/pci/devices/{address(card)}"
        if case == "vfio-pci":
            host.links[f"{folder}/driver"] = "../../../bus/pci/drivers/vfio-pci"
        if case == "kept for vfio-pci":
            host.put(f"{folder}/driver_override", "vfio-pci\n")
    assert failures() == ["", ""]


@on_nvswitches
@pytest.mark.parametrize(
    ("state", "problem"), [("In Progress", "error 802"), ("", "Fabric Manager is not running")], ids=["H100", "A100"]
)
def test_a_stopped_fabric_manager_fails_until_it_is_converged(host, admin, state, problem):
    stop_fabric_manager(host, state)
    assert_both_fail(problem, "Converge fabric-manager")
    host.switched = True
    admin.converge({"fabric-manager": {}})
    assert failures() == ["", ""]


@on_nvswitches
@pytest.mark.slow
def test_the_run_that_starts_fabric_manager_may_bind_a_hold(host, admin):
    host.drain()
    stop_fabric_manager(host, "In Progress")
    assert_both_fail("error 802")
    hold = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": host.machine.cards[1].uuid}]}
    admin.converge({"fabric-manager": {}})
    assert admin.module("cdi_holds", assignments=[hold])["bound"] == ["job"]


@on_nvswitches
def test_a_fabric_manager_in_a_container_passes(host):
    stop_fabric_manager(host, "")
    start_process(host, 77, "nv-fabricmanager")
    assert failures() == ["", ""]


@on_nvswitches
def test_gpus_in_mig_mode_need_no_fabric_manager(host):
    stop_fabric_manager(host, "")
    for card in host.machine.cards:
        card.mig = True
    assert failures() == ["", ""]
