# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The vfio unit, its neighbours and the decisions of the libvirt hook, on an in-memory host."""

from __future__ import annotations

import json
import subprocess
from contextlib import suppress

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose, propose
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import in_order
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.libvirt_hook import refusals
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.assessment import assess
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import EXIT_START_REFUSED
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.labels import discover_labels
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify.run import Options, verify
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT
from tests.unit.fakes import hold_host, promises
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.fakes.systemd import Systemd
from tests.unit.fakes.vfio_host import BUS, VfioHost
from tests.unit.fakes.whole_host import UNITS

FIRST, SECOND = "0000:17:00.0", "0000:28:00.0"
AUDIO = "0000:17:00.1"
UUID = "GPU-00000000-0000-4000-8000-000000000000"
STATE = "/var/lib/bcd-hostconfig"
SCRIPT, HOOK = "/etc/bcd-vfio.sh", "/etc/libvirt/hooks/qemu.d/bcd"
CLAIMS = {
    "hold": (f"{STATE}/holds/job.json", {"devices": [UUID]}, "allocation job holds"),
    "slot": (f"{STATE}/holds/job.json", {"devices": [f"{UUID}/s0"]}, "allocation job holds"),
    "release": (f"{STATE}/releasing.json", {"version": 1, "releases": {"job": {"devices": [UUID]}}}, "job holds"),
    "slurm": (f"{STATE}/slurm-gres.json", {"version": 1, "devices": [UUID]}, "Slurm has it"),
}


def selecting(**select):
    return {"gpus": [{"select": select}]}


ONE = selecting(pci=FIRST)


def drivers(host):
    return [host.driver(name) for name in (FIRST, AUDIO, SECOND)]


def shown(host):
    return (
        drivers(host),
        host.text(f"{BUS}/{FIRST}/driver_override"),
        host.text(SCRIPT),
        host.text(f"{STATE}/vfio.json"),
    )


def taken(**options):
    host = VfioHost(**options)
    assert converge_unit(UNIT, host, ONE).state == "converged"
    host.calls.clear()
    return host


def section(host, units):
    requests = [UnitRequest(name, units[name], leaves=False) for name in in_order(units)]
    outcomes = reconcile_units(requests, registry.unit, host, StateFiles(host), "gpu")
    assert {name: (it.failure, it.pending) for name, it in outcomes.items() if it.state != "converged"} == {}
    return [name for name, outcome in outcomes.items() if outcome.changed]


@pytest.mark.parametrize("select", [{"pci": "00000000:17:00.0"}, {"uuid": UUID}, {"index": 0}])
def test_a_gpu_moves_with_its_audio_and_stays_selected(select):
    host = VfioHost()
    assert converge_unit(UNIT, host, selecting(**select)).state == "converged"
    assert drivers(host) == ["vfio-pci", "vfio-pci", "nvidia"]
    assert host.driver("0000:00:0a.0") == "pcieport"
    assert f"bind {FIRST} vfio-pci || status=1\n    bind {AUDIO} vfio-pci" in host.text(SCRIPT)
    assert second_pass_is_quiet(UNIT, host, selecting(**select)).state == "converged"


@pytest.mark.parametrize("select", [{"pci": FIRST}, {"index": 0}, {"model": "*H100*"}])
def test_no_driver_is_needed(select):
    host = VfioHost(driver=False)
    assert converge_unit(UNIT, host, selecting(**select)).state == "converged"
    assert host.driver(FIRST) == "vfio-pci"
    assert converge_unit(UNIT, host, None).state == "converged"
    assert shown(host) == (["", "snd_hda_intel", ""], "(null)\n", None, None)


def test_a_uuid_waits_for_the_driver():
    assert [wait.reason for wait in converge_unit(UNIT, VfioHost(driver=False), selecting(uuid=UUID)).pending] == [
        "NotReady"
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("machine", "settings"), [(VfioHost, ONE), (taken, None), (taken, selecting(index=1))])
def test_check_mode_and_kills(machine, settings):
    planned = converge_unit(UNIT, machine(), settings, check=True)
    assert planned.changed is True
    assert planned.failure is None
    if settings == ONE:
        check_is_truthful(UNIT, machine, settings)
    a_kill_loses_nothing(UNIT, machine, settings, shown)


def test_services_are_stopped_for_the_move_and_started_again():
    host = VfioHost()
    section(host, {"nvidia-driver": {"branch": "550"}})
    host.bring("nvidia-compute-utils")
    section(host, {"nvidia-driver": {"branch": "550"}})
    assert host.machine.clients == ["nvidia-persistenced"]
    assert converge_unit(UNIT, host, ONE).state == "converged"
    assert host.driver(FIRST) == "vfio-pci"
    assert host.machine.clients == ["nvidia-persistenced"]


@pytest.mark.parametrize("claim", CLAIMS)
@pytest.mark.parametrize("driver", [True, False])
def test_a_claimed_gpu_stays_now_and_at_boot(claim, driver):
    host, (path, record, reason) = VfioHost(driver=driver), CLAIMS[claim]
    host.put(path, json.dumps(record))
    (wait,) = converge_unit(UNIT, host, ONE).pending
    assert wait.reason == "Busy"
    assert reason in wait.message
    assert host.driver(AUDIO) == "snd_hda_intel"
    assert host.text(SCRIPT) is None


@pytest.mark.parametrize("node", ["/dev/nvidia0", "/dev/dri/card1", "/dev/snd/pcmC2D3p"])
def test_an_open_gpu_stays_and_another_moves(node):
    host = VfioHost()
    host.put(f"{BUS}/{FIRST}/drm/card1/dev", "")
    host.put(f"{BUS}/{AUDIO}/sound/card2/id", "")
    host.open_node(77, "app", node)
    (wait,) = converge_unit(UNIT, host, selecting(model="*")).pending
    assert f"process 77 (app) has {node} open" in wait.message
    assert drivers(host) == ["nvidia", "snd_hda_intel", "vfio-pci"]


def test_a_gpu_with_vgpus_stays():
    host = VfioHost()
    host.put(f"{BUS}/{FIRST}/mdev_supported_types/nvidia-222/devices/{UUID[4:]}/remove", "")
    assert "vGPU" in converge_unit(UNIT, host, ONE).pending[0].message
    assert host.driver(FIRST) == "nvidia"
    assert host.text(SCRIPT) is None


@pytest.mark.parametrize("after", range(1, 5))
def test_a_gpu_that_is_held_after_a_killed_pass_stays_at_boot(after):
    host = VfioHost()
    host.kill_at = len(host.calls) + after
    with pytest.raises(Killed):
        converge_unit(UNIT, host, ONE)
    hold_host.describe(host)
    is_held = bool(hold_host.converge_holds(host, hold_host.assign("job", UUID)).extra_results["held"])
    converge_unit(UNIT, host, ONE)
    assert (FIRST in (host.text(SCRIPT) or "")) != is_held


@pytest.mark.slow
def test_the_boot_script_never_has_a_gpu_that_the_state_file_lacks():
    for after in range(1, 30):
        host = taken()
        host.kill_at = len(host.calls) + after
        with suppress(Killed):
            converge_unit(UNIT, host, selecting(pci=SECOND))
        for address in (FIRST, SECOND):
            assert address not in host.text(SCRIPT) or address in host.text(f"{STATE}/vfio.json")
    assert drivers(host) == ["nvidia", "snd_hda_intel", "vfio-pci"]


def with_console(release):
    host = VfioHost()
    host.put("/proc/sys/kernel/osrelease", f"{release}\n")
    host.put(f"{BUS}/{FIRST}/boot_vga", "1\n")
    host.put("/sys/class/vtconsole/vtcon1/name", "(M) frame buffer device\n")
    host.put("/sys/class/vtconsole/vtcon1/bind", "1\n")
    host.links["/sys/class/graphics/fb0/device"] = "../../../efi-framebuffer.0"
    return host


def test_a_gpu_with_the_console_moves_at_the_next_boot():
    host = with_console("6.8.0-45-generic")
    assert converge_unit(UNIT, host, ONE, max_disruption="service").pending[-1].reason == "HeldBack"
    assert host.text(SCRIPT) is None

    outcome = converge_unit(UNIT, host, ONE)
    (wait,) = outcome.pending
    assert wait.reason == "RebootRequired"
    assert "the host's console, which goes dark" in wait.message
    assert outcome.warnings == ()
    assert host.driver(FIRST) == "nvidia"
    assert f"bind {FIRST}" in host.text(SCRIPT)


def test_a_desktop_on_the_console_keeps_its_gpu_at_boot_too():
    host = with_console("6.8.0-45-generic")
    host.open_node(77, "Xorg", "/dev/nvidia0")
    assert [wait.reason for wait in converge_unit(UNIT, host, ONE).pending] == ["Busy"]
    assert host.text(SCRIPT) is None


def test_the_firmwares_console_fails_a_node_spec_unless_the_next_boot_removes_it():
    host = with_console("5.15.0-122-generic")
    assert converge_unit(UNIT, host, ONE).pending[0].in_spec == "failed"
    StateFiles(host).apply("kernel-arguments", {"arguments": ["initcall_blacklist=sysfb_init"]})
    assert converge_unit(UNIT, host, ONE).pending[0].in_spec == "progressing"


def test_an_old_kernel_waits_until_the_firmwares_console_is_gone():
    host = with_console("5.15.0-122-generic")
    assert "initcall_blacklist=sysfb_init" in converge_unit(UNIT, host, ONE).pending[0].message
    host.bound.update({FIRST: "vfio-pci", AUDIO: "vfio-pci"})  # the boot
    host.sync()
    assert "initcall_blacklist=sysfb_init" in converge_unit(UNIT, host, ONE).pending[0].message
    del host.links["/sys/class/graphics/fb0/device"]
    assert converge_unit(UNIT, host, ONE).state == "converged"


def test_a_service_that_cannot_be_stopped_leaves_the_move_to_the_boot():
    host = VfioHost()
    host.open_node(77, "nv-fabricmanager", "/dev/nvidia0")
    assert [wait.reason for wait in converge_unit(UNIT, host, ONE).pending] == ["RebootRequired"]
    assert host.driver(FIRST) == "nvidia"
    assert f"bind {FIRST}" in host.text(SCRIPT)


def test_a_lower_max_disruption_changes_neither_the_driver_nor_the_boot():
    host = VfioHost()
    assert converge_unit(UNIT, host, ONE, max_disruption="service").pending[0].reason == "HeldBack"
    assert shown(host) == shown(VfioHost())


@pytest.mark.parametrize("node", ["/dev/vfio/10", "/dev/vfio/devices/vfio0"])
@pytest.mark.parametrize("settings", [None, {}])
def test_a_running_machine_keeps_its_gpu(node, settings):
    host = taken()
    before = shown(host)
    host.put(f"{BUS}/{FIRST}/vfio-dev/vfio0/dev", "")
    host.links["/sys/class/vfio-dev/vfio0/device"] = f"../../../{FIRST}"
    host.open_node(77, "cloud-hypervisor", node)
    assert converge_unit(UNIT, host, settings).pending[0].reason == "Busy"
    assert shown(host) == before
    del host.links["/proc/77/fd/3"]
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert shown(host) == shown(VfioHost())


def test_a_shared_group_and_an_unknown_gpu_are_refused():
    host = VfioHost()
    host.add_device("0000:18:00.0", 10, "0x144d", "0x010802", "nvme")
    for settings, text in ((ONE, "shares IOMMU group 10 with 0000:18:00.0"), (selecting(index=3), "indexes 0, 1, 2")):
        failure = converge_unit(UNIT, host, settings).failure
        assert failure.reason == "Refused"
        assert text in failure.message
        assert host.calls == []


def test_without_an_iommu_it_is_refused_unless_that_unit_waits():
    host = VfioHost()
    host.links = {path: target for path, target in host.links.items() if "iommu_group" not in path}
    del host.files["/sys/kernel/iommu_groups/0/type"]
    assert converge_unit(UNIT, host, ONE).failure.reason == "Refused"
    assert converge_unit(registry.unit("iommu"), host, {}).pending[0].reason == "RebootRequired"
    assert [wait.reason for wait in converge_unit(UNIT, host, ONE).pending] == ["RebootRequired"]


def test_a_gpu_without_a_group_is_advised_the_iommu_unit_only_if_the_host_lacks_it():
    host = VfioHost()
    host.links = {path: target for path, target in host.links.items() if "iommu_group" not in path}
    assert "Add the iommu unit, and enable VT-d" in converge_unit(UNIT, host, ONE).failure.message
    converge_unit(registry.unit("iommu"), host, {})
    message = converge_unit(UNIT, host, ONE).failure.message
    assert message.endswith("has no IOMMU group. Enable VT-d or AMD-Vi in the firmware.")


def test_a_variant_driver_is_preferred():
    host = VfioHost()
    host.put(f"{BUS}/{FIRST}/modalias", "pci:v000010DEd00002342sv000010DEsd000016EBbc03sc02i00\n")
    host.put(
        "/lib/modules/6.8.0-88-generic/modules.alias",
        "alias vfio_pci:v*d*sv*sd*bc*sc*i* vfio_pci\n"
        "alias vfio_pci:v000010DEd00002342sv*sd*bc*sc*i* nvgrace_gpu_vfio_pci\n",
    )
    assert converge_unit(UNIT, host, ONE).state == "converged"
    assert drivers(host) == ["nvgrace_gpu_vfio_pci", "vfio-pci", "nvidia"]


@pytest.mark.slow
@pytest.mark.parametrize("select", [{"index": 0}, {"index": 2}, {"model": "*"}])
def test_the_other_units_stay_converged_and_keep_their_gpus(select):
    host = VfioHost(driver=False)
    host.put("/sys/kernel/iommu_groups/0/type", "identity\n")
    units = {**UNITS, "mig-layout": {"layout": "off", "gpus": [{"select": {"index": 1}, "layout": "3g.40gb"}]}}
    section(host, units)
    labels = discover_labels(host)
    units["vfio"] = selecting(**select)
    assert "vfio" in section(host, units)
    assert [card.mig for card in host.cards.values()] == [False, True, False]
    assert section(host, units) == []
    assert discover_labels(host) == labels
    assert assess(host).fatal == ()
    assert verify(host, Options(expected_gpus=3), False)["state"] in ("partial", "untested")
    if not host.machine.cards:  # the driver does not load at a boot without GPUs
        host.machine.unload()
        assert section(host, units) == []
        assert assess(host).fatal == ()
        assert assess(host).errors == ()
        assert verify(host, Options(expected_gpus=3), False)["state"] in ("partial", "untested")
    units["vfio"] = {}
    section(host, units)
    assert drivers(host) == ["nvidia", "snd_hda_intel", "nvidia"]
    assert section(host, units) == []


@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("gpu-settings", {"powerLimitWatts": 400}),
        ("mig-layout", {"layout": "all-1g.10gb"}),
        ("gpu-sharing", {"mode": "mps", "replicas": 2}),
        ("gpu-sharing", {"mode": "timeslice", "replicas": 2}),
        ("kernel-modules", {"options": {"nvidia": "NVreg_EnableMSI=1"}}),
    ],
)
def test_a_unit_that_is_left_without_a_gpu_says_so(name, settings):
    host = taken()
    assert "vfio" not in str(converge_unit(registry.unit(name), host, settings, check=True).warnings)
    converge_unit(UNIT, host, selecting(model="*"))
    host.machine.unload()
    for _run in range(2):
        outcome = converge_unit(registry.unit(name), host, settings)
        assert outcome.state == "converged"
        (warning,) = outcome.warnings
        assert "no effect, because the vfio unit" in warning


@pytest.mark.parametrize("switched", [True, False])
def test_fabric_manager_says_that_it_is_skipped_only_beside_nvswitches(switched):
    host = VfioHost(switched=switched)
    converge_unit(UNIT, host, selecting(model="*"))
    warnings = converge_unit(registry.unit("fabric-manager"), host, {}).warnings
    assert ("Skipped Fabric Manager, because the vfio unit" in str(warnings)) == switched


def test_a_hold_gets_no_gpu_that_has_moved_or_moves_at_the_boot():
    waiting = VfioHost()
    waiting.open_node(77, "nv-fabricmanager", "/dev/nvidia0")
    converge_unit(UNIT, waiting, ONE)
    for host, reason in ((taken(), "device-missing"), (waiting, "overlap")):
        hold_host.describe(host)
        assert hold_host.reasons(hold_host.converge_holds(host, hold_host.assign("job", UUID)))["job"][0] == reason


def test_gathering_returns_the_units_gpus():
    host = taken()
    assert choose(UNIT, host, propose(UNIT, host, None), None) == (ONE, ())
    host = VfioHost()
    assert choose(UNIT, host, propose(UNIT, host, None), None) == (None, ())


def test_the_hook_waits_for_the_program_and_leaves_other_hooks():
    host, other = VfioHost(), "/etc/libvirt/hooks/qemu.d/own"
    host.put(other, "mine")
    assert "bcd_program" in converge_unit(UNIT, host, {"libvirtHook": True}).pending[0].message
    host.put("/usr/local/sbin/bcd", "")
    assert converge_unit(UNIT, host, {"libvirtHook": True}).state == "converged"
    assert host.files[HOOK].mode == 0o755
    converge_unit(UNIT, host, None)
    assert host.text(HOOK) is None
    assert host.text(other) == "mine"


def test_a_running_libvirt_is_reloaded_for_a_new_hook():
    def hypervisor():
        host = FakeHost({"/usr/local/sbin/bcd": "", "/run/systemd/system/x": ""})
        Systemd(host).add("virtqemud.service", active=True)
        return host

    def is_reloaded(host):
        return "systemctl reload virtqemud.service" in host.calls

    host = hypervisor()
    assert converge_unit(UNIT, host, {"libvirtHook": True}).state == "converged"
    assert is_reloaded(host)
    promises.second_pass_is_quiet(UNIT, host, {"libvirtHook": True})
    promises.check_is_truthful(UNIT, hypervisor, {"libvirtHook": True})
    promises.a_kill_loses_nothing(UNIT, hypervisor, {"libvirtHook": True}, is_reloaded)


@pytest.mark.parametrize(
    ("program", "is_allowed"),
    [
        *((program, True) for program in (None, "exit 0", "exit 1", "exit 2", "kill -KILL $$")),
        (f"exit {EXIT_START_REFUSED}", False),
    ],
)
def test_the_hook_allows_a_guest_if_the_program_is_missing_or_fails(tmp_path, program, is_allowed):
    host, launcher = VfioHost(), tmp_path / "bcd"
    host.put("/usr/local/sbin/bcd", "")
    converge_unit(UNIT, host, {"libvirtHook": True})
    if program:
        launcher.write_text(f"#!/bin/sh\n{program}\n")
        launcher.chmod(0o755)
    script = host.text(HOOK).replace("/usr/local/sbin/bcd", str(launcher))
    done = subprocess.run(["sh", "-c", script, "hook", "web", "prepare"], capture_output=True, check=False)
    assert (done.returncode == 0) is is_allowed, done.stderr


def domain(bus, function=0):
    address = f"<address domain='0x0000' bus='{bus}' slot='0x00' function='{function:#x}'/>"
    guest = "<address type='pci' domain='0x0000' bus='0x17' slot='0x00' function='0x0'/>"
    return (
        f"<domain><devices><hostdev type='pci'><source>{address}</source>{guest}</hostdev></devices></domain>".encode()
    )


@pytest.mark.parametrize("claim", CLAIMS)
def test_the_hook_refuses_only_the_claimed_gpu(claim):
    host, (path, record, reason) = VfioHost(), CLAIMS[claim]
    assert refusals(host, domain("0x17")) == []
    host.put(path, json.dumps(record))
    assert reason in refusals(host, domain("0x17"))[0]
    assert reason in refusals(host, domain("0x17", 1))[0]
    assert refusals(host, domain("0x28")) == refusals(host, domain("0x99")) == []


def test_an_unreadable_hold_blocks_gpus_but_no_other_device():
    host = VfioHost()
    host.put(f"{STATE}/holds/job.json", "{")
    assert "not valid JSON" in refusals(host, domain("0x28"))[0]
    assert refusals(host, domain("0x99")) == []
