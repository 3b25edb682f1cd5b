# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A loaded driver is replaced if it is free and left alone if it is in use."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, bare, converge_driver, reasons, running, shown
from tests.unit.fakes.driver_machine import DriverMachine
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.promises import lines

TO_580 = {"branch": "580", "open": True}


def unloaded(done: Any) -> list[str]:
    return [line.rpartition(" ")[2] for line in lines(done) if line.startswith("Unload ")]


@pytest.mark.slow
def test_a_free_driver_is_swapped_in_one_pass() -> None:
    done = promises.check_is_truthful(UNIT, running, TO_580)
    assert done.state == "converged"
    assert done.changed is True
    assert done.pending == ()
    assert done.failure is None
    steps = {step.action: step.disruption for step in done.steps}
    assert [action for action, disruption in steps.items() if disruption == "gpu"] == [
        next(action for action in steps if action.startswith("Install nvidia-headless-580-server-open")),
        f"Stop nvidia-persistenced to unload driver {OLD}",
        "Unload kernel module nvidia_uvm",
        "Unload kernel module nvidia",
        "Remove /dev/nvidia-uvm (its device number may change)",
        "Remove /dev/nvidia-uvm-tools (its device number may change)",
        "Load kernel module nvidia",
        "Load kernel module nvidia_uvm",
    ]
    host = running()
    converge_driver(host, TO_580)
    assert host.running == f"{NEWER} open"
    assert host.active == {"nvidia-persistenced"}
    promises.second_pass_is_quiet(UNIT, host, TO_580)


def test_unified_memory_nodes_get_the_new_major_number() -> None:
    host = running()
    assert host.text("/dev/nvidia-uvm") == "511"
    converge_driver(host, TO_580)
    assert "510 nvidia-uvm\n" in (host.text("/proc/devices") or "")
    assert host.text("/dev/nvidia-uvm") == "510"
    assert host.text("/dev/nvidia-uvm-tools") == "510"


def test_a_flavour_is_swapped_too() -> None:
    host = running(NEWER)
    done = converge_driver(host, {"branch": "580", "open": True})
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"
    done = converge_driver(host, {"branch": "580", "open": False})
    assert done.state == "converged"
    assert host.running == f"{NEWER} proprietary"


def test_the_same_version_is_kept_when_only_the_flavour_differs() -> None:
    host = running(NEW)
    done = converge_driver(host, {"branch": "580", "open": True})
    assert done.state == "converged"
    assert host.running == f"{NEW} open"


def test_modules_are_unloaded_leaf_first_and_then_reloaded() -> None:
    host = running().load("nvidia_drm", "nvidia_peermem")
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    order = unloaded(done)
    assert order[0] == "nvidia_peermem"
    assert order[-1] == "nvidia"
    assert order.index("nvidia_drm") < order.index("nvidia_modeset")
    assert set(host.loaded) == {"nvidia", "nvidia_uvm", "nvidia_modeset", "nvidia_drm", "nvidia_peermem"}
    promises.second_pass_is_quiet(UNIT, host, TO_580)


def test_a_reload_names_the_boot_script_whose_settings_it_loses():
    host = running()
    host.put("/etc/rc.local", "nvidia-smi -pl 300\n")
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert "/etc/rc.local" in " ".join(done.warnings)


def test_a_module_that_does_not_fit_the_new_driver_is_reported() -> None:
    host = running()
    host.put(f"/lib/modules/{host.release}/gdrdrv.ko", "")
    host.load("gdrdrv")
    del host.files[f"/lib/modules/{host.release}/gdrdrv.ko"]
    done = converge_driver(host, TO_580)
    assert done.failure is None
    assert done.pending == ()
    assert host.running == f"{NEWER} open"
    assert "nvidia-persistenced" in host.active
    again = promises.second_pass_is_quiet(UNIT, host, TO_580)
    assert again.state == "converged"
    for outcome in (done, again):
        assert any(
            "gdrdrv was loaded with the previous driver" in note and "not found" in note for note in outcome.notes
        )


def test_services_are_stopped_and_started_again() -> None:
    host = running().serve("nvidia-dcgm", "nvidia-fabricmanager")
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert host.active == {"nvidia-persistenced", "nvidia-dcgm", "nvidia-fabricmanager"}
    assert [line for line in lines(done) if line.startswith("Start ")] == [
        "Start nvidia-dcgm",
        "Start nvidia-fabricmanager",
        "Start nvidia-persistenced",
    ]


@pytest.mark.parametrize("unit", ["", "gpu-sharing"])
def test_the_mps_daemon_does_not_block_and_is_restarted_by_its_owner(unit: str) -> None:
    host = running().serve("bcd-mps")
    if unit:
        StateFiles(host).apply(unit, {"mode": "mps"})
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"
    assert done.pending == ()
    assert ("bcd-mps" in host.active) == (not unit)


def test_fabric_manager_is_left_to_its_own_unit() -> None:
    host = running().serve("nvidia-fabricmanager")
    StateFiles(host).apply("fabric-manager", {})
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"
    assert "nvidia-fabricmanager" not in host.active


def test_nothing_is_installed_for_a_disallowed_swap() -> None:
    host = running()
    done = converge_driver(host, TO_580, max_disruption="service")
    assert reasons(done) == ["HeldBack"]
    assert done.state == "progressing"
    assert host.running == f"{OLD} proprietary"
    assert "nvidia-headless-580-server-open" not in host.packages


# -- in use


def with_client() -> DriverMachine:
    host = running()
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    return host


def busy_proprietary_580():
    host = running(NEW)
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    return host


def test_an_unset_flavour_keeps_a_busy_driver_and_locks_it():
    host = busy_proprietary_580()
    packages = dict(host.packages)

    assert converge_driver(host, {"branch": "580", "hold": True}).state == "converged"

    assert host.held
    assert host.packages == packages


def test_the_flavour_changes_on_request():
    assert reasons(converge_driver(busy_proprietary_580(), {"branch": "580", "open": True})) == ["RebootRequired"]


@pytest.mark.slow
def test_where_a_process_uses_the_driver_the_packages_are_installed_and_a_reboot_is_due() -> None:
    done = promises.check_is_truthful(UNIT, with_client, TO_580)
    assert done.state == "progressing"
    assert reasons(done) == ["RebootRequired"]
    assert done.failure is None
    host = with_client()
    first = converge_driver(host, TO_580)
    (wait,) = first.pending
    assert f"driver {OLD} is in use; reboot the node to load branch 580" in wait.message
    assert "process 4242 (python3)" in wait.message
    assert "nvidia-persistenced" not in wait.message
    (exact,) = converge_driver(with_client(), {"version": NEWER}).pending
    assert f"driver {OLD} is in use; reboot the node to load version {NEWER}. Loaded: " in exact.message
    assert "branch" not in exact.message
    assert host.packages["nvidia-headless-580-server-open"].startswith(NEWER)
    assert host.running == f"{OLD} proprietary"
    assert "nvidia-persistenced" in host.active
    again = promises.second_pass_is_quiet(UNIT, host, TO_580)
    assert reasons(again) == ["RebootRequired"]
    assert NEWER in again.pending[0].message
    host.boot()
    after = converge_driver(host, TO_580)
    assert after.state == "converged"
    assert after.pending == ()
    assert host.running == f"{NEWER} open"
    promises.second_pass_is_quiet(UNIT, host, TO_580)


def test_once_the_process_ends_the_driver_is_swapped_without_a_reboot() -> None:
    host = with_client()
    converge_driver(host, TO_580)
    host.end(4242)
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"


def test_check_mode_predicts_the_reboot() -> None:
    planned = converge_driver(with_client(), TO_580, check=True)
    assert reasons(planned) == ["RebootRequired"]
    assert f"driver {OLD} is in use; reboot the node to load branch 580" in planned.pending[0].message
    assert "process 4242 (python3)" in planned.pending[0].message
    assert not [line for line in lines(planned) if line.startswith(("Unload", "Load", "Reload", "Stop"))]


@pytest.mark.slow
@pytest.mark.parametrize("check", [True, False])
def test_no_reboot_is_requested_if_nothing_was_installed(check: bool) -> None:
    host = with_client()
    assert reasons(converge_driver(host, TO_580, max_disruption="service", check=check)) == ["HeldBack"]
    host.fails["apt-get -y"] = Answer(100, "", "E: Unable to fetch some archives\n")
    if not check:
        done = converge_driver(host, TO_580)
        assert done.pending == ()
        assert done.state == "progressing"
        assert done.failure is not None
        assert "Unable to fetch some archives" in done.failure.message


def test_a_module_with_an_unknown_user_is_reported() -> None:
    host = running().load("nvidia_drm")
    host.open_nodes(1, "kernel console", "/dev/dri/card0")
    done = converge_driver(host, TO_580)
    assert reasons(done) == ["RebootRequired"]
    assert "kernel module nvidia_drm (refcnt 1)" in done.pending[0].message
    assert host.running == f"{OLD} proprietary"
    assert {"nvidia", "nvidia_uvm", "nvidia_drm", "nvidia_modeset"} == set(host.loaded)


def test_the_driver_stays_when_open_files_cannot_be_read():
    host = running()
    host.open_nodes(900, "python3", "/dev/nvidia0")
    names, calls = host.names, list(host.calls)

    def denied(path):
        if path == "/proc/900/fd":
            raise Unreadable(f"cannot read {path}: Permission denied", denied=True)
        return names(path)

    host.names = denied
    [wait] = converge_driver(host, TO_580).pending
    assert wait.reason == "Busy"
    assert "/proc/900/fd" in wait.message
    assert not [call for call in host.calls[len(calls) :] if call.startswith(("rmmod", "systemctl stop", "apt-get -y"))]


def test_imex_that_systemd_does_not_run_blocks_the_reload() -> None:
    host = running()
    host.open_nodes(900, "nvidia-imex", "/dev/nvidia0")
    done = converge_driver(host, TO_580)
    assert "process 900 (nvidia-imex)" in done.pending[0].message


@pytest.mark.parametrize(
    ("path", "text", "expected"),
    [
        (
            "/etc/cdi/bcd-alloc_1.json",
            json.dumps(
                {"kind": "bcd.dev/gpu", "devices": [{"name": "GPU-1", "annotations": {"bcd.dev/device-id": "GPU-1"}}]}
            ),
            "allocation alloc_1 holds GPU-1",
        ),
        (
            "/var/lib/bcd-hostconfig/releasing.json",
            json.dumps({"version": 1, "releases": {"alloc_2": {"devices": ["GPU-1/s3"]}}}),
            "allocation alloc_2 holds GPU-1/s3",
        ),
        (
            "/etc/cdi/bcd-alloc_3.json",
            "{",
            "/etc/cdi/bcd-alloc_3.json is not valid JSON, so every GPU is treated as held",
        ),
    ],
)
def test_under_a_live_hold_or_a_pending_release_nothing_is_installed(path: str, text: str, expected: str) -> None:
    host = running()
    host.put(path, text)
    calls = len(host.calls)
    done = converge_driver(host, TO_580)
    assert done.state == "progressing"
    assert reasons(done) == ["Busy"]
    assert done.changed is False
    assert expected in done.pending[0].message
    assert not [call for call in host.calls[calls:] if not call.startswith("write /var/lib/bcd-hostconfig")]
    assert "nvidia-headless-580-server-open" not in host.packages
    del host.files[path]
    assert converge_driver(host, TO_580).state == "converged"


def test_an_external_upgrade_within_the_branch_is_a_mismatch() -> None:
    """Within one branch, the loaded module and the installed library can still differ in version."""
    host = running(NEW, "-open")
    host.open_nodes(4242, "python3", "/dev/nvidia0")
    for name in ("nvidia-headless-580-server-open", "nvidia-utils-580-server", "nvidia-compute-utils-580-server"):
        host.unpack(name, f"{NEWER}-0ubuntu0.24.04.1")
    done = converge_driver(host, TO_580)
    assert reasons(done) == ["RebootRequired"]
    assert NEW in done.pending[0].message
    assert NEWER in done.pending[0].message
    host.put("/etc/cdi/bcd-a.json", "{")
    assert reasons(converge_driver(host, TO_580)) == ["RebootRequired"]  # nothing is to be installed here
    del host.files["/etc/cdi/bcd-a.json"]
    host.end(4242)
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"


@pytest.mark.slow
def test_missing_files_are_installed_beside_the_loaded_driver() -> None:
    def machine() -> DriverMachine:
        host = running(NEW, "-open")
        host.open_nodes(4242, "python3", "/dev/nvidia0")
        host.erase("nvidia-utils-580-server")
        del host.links["/usr/lib/x86_64-linux-gnu/libnvidia-ml.so.1"]
        return host

    done = promises.check_is_truthful(UNIT, machine, TO_580)
    assert done.state == "converged"
    assert done.pending == ()
    assert {step.disruption for step in done.steps} == {"none"}
    assert converge_driver(machine(), TO_580, check=True).pending == ()
    host = machine()
    converge_driver(host, TO_580)
    assert host.running == f"{NEW} open"
    assert host.packages["nvidia-utils-580-server"] == f"{NEW}-0ubuntu0.24.04.1"


def test_a_failed_unload_asks_for_a_reboot_and_is_not_repeated() -> None:
    host = running()
    host.fails = {"rmmod nvidia_uvm": Answer(1, "", "rmmod: ERROR: Module nvidia_uvm is in use\n")}
    done = converge_driver(host, TO_580)
    assert reasons(done) == ["RebootRequired"]
    assert "nvidia_uvm is in use" in done.pending[0].message
    assert f"driver {OLD} is in use; reboot the node to load branch 580" in done.pending[0].message
    again = converge_driver(host, TO_580)
    assert not [line for line in lines(again) if line.startswith(("Unload", "Stop"))]
    host.fails.clear()
    host.boot()
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"


def test_an_unchanged_driver_after_a_reload_asks_for_a_reboot() -> None:
    host = running()
    host.loads_instead = f"{OLD} proprietary"  # from the initramfs, say
    done = converge_driver(host, TO_580)
    assert reasons(done) == ["RebootRequired"]
    assert f"driver {OLD} (proprietary) was loaded again" in done.pending[0].message
    host.loads_instead = ""
    host.boot()
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"


# -- killed passes


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize(
    "machine",
    [
        running,
        with_client,
        lambda: running().load("nvidia_drm", "nvidia_peermem").serve("nvidia-dcgm"),
        bare,
        lambda: bare("rocky9"),
        lambda: bare("sles"),
    ],
    ids=["swap", "in use", "swap of all", "bare", "streams", "suse"],
)
def test_a_pass_killed_anywhere_is_finished_by_the_next(machine: Any) -> None:
    assert promises.a_kill_loses_nothing(UNIT, machine, TO_580, shown) > 2


@pytest.mark.slow
def test_a_pass_killed_anywhere_is_finished_after_a_reboot() -> None:
    def machine() -> DriverMachine:
        return running().load("nvidia_drm").serve("nvidia-dcgm")

    def end(host: FakeHost) -> object:
        assert isinstance(host, DriverMachine)
        return host.running, sorted(host.packages), sorted(host.active), host.text("/initramfs")

    def boot(host: FakeHost) -> None:
        assert isinstance(host, DriverMachine)
        host.boot()

    assert promises.a_kill_loses_nothing(UNIT, machine, TO_580, end, boot) > 5


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2, 3])
@pytest.mark.parametrize("machine", [bare, running, with_client], ids=["bare", "swap", "in use"])
def test_a_pass_killed_inside_the_package_manager_is_finished_by_the_next(machine: Any, count: int) -> None:
    whole = machine()
    end = converge_driver(whole, TO_580)
    host = machine()
    host.killed_after = count
    with pytest.raises(Killed):
        converge_driver(host, TO_580)
    after = converge_driver(host, TO_580)
    assert after.state == end.state
    assert reasons(after) == reasons(end)
    assert shown(host) == shown(whole)
    assert host.broken == set()
    promises.second_pass_is_quiet(UNIT, host, TO_580)
