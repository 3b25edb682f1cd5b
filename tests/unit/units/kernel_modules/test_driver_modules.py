# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Modules that the NVIDIA driver brings, in a run that has both units."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT
from tests.unit.fakes.driver_hosts import NEW, bare, reasons, running
from tests.unit.fakes.driver_machine import modprobe
from tests.unit.fakes.promises import converge_unit, lines, second_pass_is_quiet

PEERMEM = "nvidia_peermem"
LOAD = f"Load kernel module {PEERMEM}"
EINVAL = Answer(1, "", f"modprobe: ERROR: could not insert '{PEERMEM}': Invalid argument\n")


def with_kmod(host):
    """Make modprobe answer a look-up as kmod 34 does, without loading anything."""

    def program(_host, argv):
        if "--resolve-alias" not in argv:
            return modprobe(host, argv)
        if host.release in host.module_files:
            return Answer(0, f"{argv[-1]}\n")
        return Answer(1, "", f"modprobe: FATAL: Module {argv[-1]} not found in directory /lib/modules/{host.release}\n")

    host.programs["modprobe"] = program
    return host


def run(host, load=(PEERMEM,), check=False):
    units = {"kernel-modules": {"load": list(load)}, "nvidia-driver": {"branch": "580"}}
    seen = PredictedHost(host) if check else host
    requests = [UnitRequest(name, settings, leaves=False) for name, settings in units.items()]
    return reconcile_units(requests, registry.unit, seen, StateFiles(seen), "gpu")["kernel-modules"]


@pytest.mark.parametrize("load", [(PEERMEM,), ("nvidia", "nvidia_uvm", "nvidia_drm", PEERMEM)])
def test_the_first_run_loads_them_after_the_driver(load):
    host = with_kmod(bare())
    planned = run(host, load, check=True)
    assert planned.failure is None
    assert planned.pending == ()
    assert host.calls == []
    assert any("known after the driver is installed and loaded" in line.action for line in planned.steps)
    done = run(host, load)
    assert done.state == "converged"
    assert done.pending == ()
    assert set(load) <= set(host.loaded)
    assert set(lines(planned)) <= set(lines(done))
    assert LOAD in lines(done)
    assert not run(host, load).changed


@pytest.mark.parametrize("check", [True, False])
def test_they_wait_with_a_driver_that_needs_a_reboot(check):
    host = with_kmod(bare())
    host.put("/sys/module/nouveau/refcnt", "2\n")
    done = run(host, check=check)
    assert done.failure is None
    assert LOAD not in lines(done)
    assert done.steps[-1].action.endswith("the node is rebooted") if check else reasons(done) == ["NotReady"]


def test_one_that_fails_with_the_old_driver_is_tried_with_the_new_one():
    host = with_kmod(running())
    kmod = host.programs["modprobe"]
    host.programs["modprobe"] = lambda _host, argv: (
        EINVAL if argv[1:] == ("--", PEERMEM) and host.running.startswith("550") else kmod(host, argv)
    )
    assert run(host).state == "converged"
    assert PEERMEM in host.loaded


def test_peermem_says_why_it_is_an_invalid_argument():
    host = with_kmod(bare())
    host.fails[f"modprobe -- {PEERMEM}"] = EINVAL
    message = run(host).failure.message
    assert "Invalid argument" in message
    assert "built against an RDMA stack" in message


@pytest.mark.parametrize("check", [True, False])
def test_a_module_without_its_driver_says_so(check):
    assert (
        "Add the nvidia-driver unit"
        in converge_unit(UNIT, with_kmod(bare()), {"load": [PEERMEM]}, check=check).failure.message
    )
    without_gpu = with_kmod(bare(gpus=()))
    assert "has no GPU" in converge_unit(UNIT, without_gpu, {"load": [PEERMEM]}, check=check).failure.message
    assert run(without_gpu, check=check).state == "converged"  # skipped with the driver's unit


@pytest.mark.parametrize(("reported", "waits"), [("0", []), ("1", ["RebootRequired"])])
def test_the_profiling_option_is_read_under_the_name_that_the_driver_reports(reported, waits):
    host, settings = with_kmod(running(NEW)), {"options": {"nvidia": "NVreg_RestrictProfilingToAdminUsers=0"}}
    host.put("/proc/driver/nvidia/params", f"NvLinkDisable: 0\nRmProfilingAdminOnly: {reported}\n")
    assert reasons(converge_unit(UNIT, host, settings)) == waits
    host.reboot()  # the driver may come from an initramfs without the option
    assert reasons(converge_unit(UNIT, host, settings)) == waits
    second_pass_is_quiet(UNIT, host, settings)


@pytest.mark.slow
def test_before_linux_6_1_a_module_to_load_does_not_hide_the_plan_of_the_driver():
    def planned_steps(host):
        units = {"kernel-modules": {"load": ["br_netfilter"]}, "nvidia-driver": {"branch": "570"}}
        requests = [UnitRequest(name, settings, leaves=False) for name, settings in units.items()]
        seen = PredictedHost(host)
        outcomes = reconcile_units(requests, registry.unit, seen, StateFiles(seen), "gpu")
        return [step.action for step in outcomes["nvidia-driver"].steps]

    old = with_kmod(running())
    old.files.pop("/proc/sys/kernel/arch")
    old.programs["uname"] = lambda _host, _argv: Answer(0, "x86_64\n")
    steps = planned_steps(old)
    assert any("570" in step for step in steps), steps
    assert steps == planned_steps(with_kmod(running()))
