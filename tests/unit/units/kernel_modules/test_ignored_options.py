# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Module options that are written and have no effect."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT
from tests.unit.fakes.driver_hosts import NEW, bare, running
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.whole_host import WholeHost

NO_FIRMWARE = {"options": {"nvidia": "NVreg_EnableGpuFirmware=0"}}
ADVICE = "set open: false in nvidia-driver"
V100, B200, GH200 = "1db4", "2901", "2342"


def with_driver(host, check=False, **driver):
    units = {"kernel-modules": NO_FIRMWARE, "nvidia-driver": {"branch": "580", **driver}}
    seen = PredictedHost(host) if check else host
    requests = [UnitRequest(name, settings, leaves=False) for name, settings in units.items()]
    outcome = reconcile_units(requests, registry.unit, seen, StateFiles(seen), "gpu")["kernel-modules"]
    return (*outcome.warnings, *site_waits(outcome))


def site_waits(outcome):
    return [wait.message for wait in outcome.pending if wait.by_site]


def test_the_open_module_waits_in_every_run():
    host = running(NEW, "-open")
    for check in (True, False, False):
        (message,) = site_waits(converge_unit(UNIT, host, NO_FIRMWARE, check=check))
        assert message.startswith(
            "kernel-modules: NVreg_EnableGpuFirmware=0 has no effect, because the open kernel modules"
        )
        assert ADVICE in message


def test_the_run_that_follows_the_advice_is_quiet():
    host = running(NEW, "-open")
    assert with_driver(host) != ()
    assert with_driver(host, check=True, open=False) == ()
    assert with_driver(host, open=False) == ()


@pytest.mark.parametrize("check", [False, True])
def test_a_driver_that_comes_in_the_same_run_counts(check):
    (warning,) = with_driver(bare(), check)
    assert ADVICE in warning
    assert with_driver(bare(), check, open=False) == ()
    assert with_driver(bare(gpus=(V100,)), check) == ()
    assert with_driver(bare(gpus=()), check, open=True) == ()


@pytest.mark.parametrize("device", [B200, GH200])
def test_a_gpu_without_a_proprietary_module_is_not_advised_one(device):
    (message,) = site_waits(converge_unit(UNIT, running(NEW, "-open", ("2330", device)), NO_FIRMWARE))
    assert message.endswith(f"device {device}) runs only with those, so remove the option.")


def test_a_branch_without_a_proprietary_module_is_named():
    host = WholeHost()
    host.machine.loaded = "620.10.01"
    host.sync()
    host.put("/proc/driver/nvidia/version", "NVRM version: NVIDIA UNIX Open Kernel Module for x86_64  620.10.01\n")
    (message,) = site_waits(converge_unit(UNIT, host, NO_FIRMWARE, check=True))
    assert "open: false and branch 610 or earlier" in message


@pytest.mark.parametrize(("flavour", "value"), [("", "0"), ("-open", "1"), ("-open", "18")])
def test_an_option_that_works_is_quiet(flavour, value):
    settings = {"options": {"nvidia": f"NVreg_EnableGpuFirmware={value}"}}
    assert converge_unit(UNIT, running(NEW, flavour), settings).warnings == ()


def test_the_option_as_a_kernel_argument_is_named_too():
    settings = {"arguments": ["nvidia.NVreg_EnableGpuFirmware=0"]}
    (message,) = site_waits(converge_unit(registry.unit("kernel-arguments"), running(NEW, "-open"), settings))
    assert ADVICE in message


def test_options_of_a_blacklisted_module_are_named_unless_they_disable_it_too():
    settings = {"blacklist": ["nouveau", "kvm_intel"], "options": {"nouveau": "modeset=0", "kvm_intel": "nested=1"}}
    (warning,) = converge_unit(UNIT, bare(), settings).warnings
    assert warning.startswith("The options of kvm_intel have no effect, because it is blacklisted.")
