# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The GPUs that compute decide the driver. The device IDs are from pci.ids."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.abilities import read_abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import probe_gpus
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify.checks import read_bus
from tests.unit.fakes import promises
from tests.unit.fakes.branch_dates import lasting_595  # noqa: F401
from tests.unit.fakes.driver_hosts import NEW, UNIT, converge_driver
from tests.unit.units.nvidia_driver.test_auto_branch import AUTO, B200, GT710, H100, R595, V100, notes, offering

R470 = "470.256.02"
A100, GT1030, P4000, GTX680, GTX1080TI, RTX4090 = "20b0", "1d01", "1bb1", "1180", "1b06", "2684"
WITH_OUTPUTS = (GT710, GT1030, P4000, GTX680, GTX1080TI, RTX4090)
SECOND = "0000:02:00.0"


def plug(host, address, device):
    host.put(f"/sys/bus/pci/devices/{address}/vendor", "0x10de\n")
    host.put(f"/sys/bus/pci/devices/{address}/device", f"0x{device}\n")
    host.put(f"/sys/bus/pci/devices/{address}/class", "0x030000\n" if device in WITH_OUTPUTS else "0x030200\n")


def bare(*gpus):
    host = offering(R470, NEW, R595, gpus=gpus)
    for number, device in enumerate(gpus, 1):
        plug(host, f"0000:{number:02x}:00.0", device)
    return host


def in_service(gpu, branch, added):
    host = bare(gpu)
    converge_driver(host, {"branch": branch})
    plug(host, SECOND, added)
    return host


@pytest.mark.parametrize(
    ("gpus", "branch", "driver"),
    [
        ((A100, GT710), "auto", f"{R595} open"),
        ((A100, GT1030), "auto", f"{R595} open"),
        ((A100, GTX680), "auto", f"{R595} open"),
        ((V100, GT710), "auto", f"{NEW} proprietary"),
        ((B200, P4000), "auto", f"{R595} open"),
        ((H100, GT710), "580", f"{NEW} open"),
        ((H100, P4000), "595", f"{R595} open"),
    ],
)
def test_a_bare_host_leaves_the_consoles_card_without_a_driver(gpus, branch, driver):
    host = bare(*gpus)
    outcome = promises.check_is_truthful(UNIT, lambda: host, {"branch": branch})
    assert outcome.state == "converged"
    assert host.running == driver
    assert f"does not support GPU {SECOND}" in " ".join(outcome.advice)
    assert converge_driver(host, {"branch": branch}).advice == []


@pytest.mark.parametrize(
    ("gpus", "driver"), [((GT710,), R470), ((GT1030,), NEW), ((A100, V100), NEW), ((RTX4090, GTX1080TI), NEW)]
)
def test_an_old_card_that_is_alone_or_may_compute_gets_its_driver(gpus, driver):
    host = bare(*gpus)
    assert "does not support" not in notes(converge_driver(host, AUTO))
    assert host.running == f"{driver} proprietary"


@pytest.mark.parametrize(
    ("settings", "driver"), [(AUTO, NEW), ({"branch": "580"}, NEW), ({"branch": "595", "open": True}, R595)]
)
@pytest.mark.parametrize(("gpu", "console"), [(B200, P4000), (H100, P4000), (H100, GT710)])
def test_a_card_without_a_driver_blocks_no_branch(gpu, console, settings, driver):
    host = in_service(gpu, "580", added=console)
    outcome = converge_driver(host, settings)
    assert outcome.state == "converged"
    assert host.running == f"{driver} open"
    assert "That older display card stays without a driver." in notes(outcome)


@pytest.mark.parametrize("gpus", [(A100, V100), (RTX4090, GTX1080TI)])
def test_a_gpu_that_may_compute_does_not_lose_its_driver(gpus):
    host = bare(*gpus)
    converge_driver(host, AUTO)
    assert "needs branch 580 or earlier" in converge_driver(host, {"branch": "595"}).failure.message
    assert host.running == f"{NEW} proprietary"


def test_a_host_that_got_470_for_its_console_can_move_on():
    host = bare(A100, GT710)
    converge_driver(host, {"branch": "470"})
    assert read_abilities(host).gpus == 1  # the number that a rollout expects back
    assert converge_driver(host, {"branch": "595", "open": True}).state == "converged"
    assert host.running == f"{R595} open"


def test_doctor_names_an_added_compute_card_and_its_advice_works():
    host = in_service(H100, "595", added=V100)
    [warning] = [error for error in probe_gpus(host).errors if "does not support" in error]
    assert f"GPU {SECOND} (Volta, device 1db4), which needs branch 580 or earlier with open: false" in warning
    assert len(read_bus(host).available) == 2

    assert converge_driver(host, {"branch": "580", "open": False}).state == "converged"
    assert not [error for error in probe_gpus(host).errors if "does not support" in error]


def test_neither_doctor_nor_verify_misses_the_consoles_card():
    host = in_service(H100, "595", added=GT710)
    gpus = probe_gpus(host)
    assert not [error for error in gpus.errors if "does not support" in error]
    assert SECOND in gpus.console[0]
    assert [gpu.address for gpu in read_bus(host).available] == ["0000:01:00.0"]


@pytest.mark.parametrize(
    ("gpus", "settings"),
    [
        ((GT710,), {"branch": "580", "hold": True}),
        ((GT710,), {"version": NEW}),
        ((GT1030,), {"branch": "580", "open": True}),
        ((GT710, GT1030), {"branch": "595"}),
    ],
)
def test_a_host_with_only_cards_for_the_console_is_skipped(gpus, settings):
    host = bare(*gpus)
    outcome = promises.check_is_truthful(UNIT, lambda: host, settings)
    assert outcome.state == "converged"
    assert not outcome.changed
    assert "does not support the console's card 0000:01:00.0" in notes(outcome)

    assert converge_driver(host, AUTO).state == "converged"  # as the note advises
    assert host.running


@pytest.mark.parametrize("gpus", [(V100,), (GTX1080TI,), (V100, GT710)])
def test_an_old_gpu_that_may_compute_is_not_skipped(gpus):
    assert "needs branch 580 or earlier" in converge_driver(bare(*gpus), {"branch": "595"}).failure.message


def test_a_consoles_card_with_a_driver_is_not_skipped():
    host = bare(GT710)
    converge_driver(host, {"branch": "470"})
    assert "needs branch 470 or earlier" in converge_driver(host, {"branch": "580"}).failure.message
    assert host.running == f"{R470} proprietary"


def test_a_gpu_that_has_left_the_bus_is_not_skipped_but_one_that_the_vfio_unit_took_is():
    host = in_service(A100, "580", added=GT710)
    host.links["/sys/bus/pci/devices/0000:01:00.0/driver"] = "../../../bus/pci/drivers/vfio-pci"
    host.put("/etc/bcd-vfio.sh", "")
    assert "Skipped the driver" in notes(converge_driver(host, {"branch": "580"}))
    assert not probe_gpus(host).errors

    del host.files["/etc/bcd-vfio.sh"], host.files["/sys/bus/pci/devices/0000:01:00.0/device"]
    assert converge_driver(host, {"branch": "580"}).failure
