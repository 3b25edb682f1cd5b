# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The vfio unit on hosts that already run virtual machines: shared groups, other owners, and changed hardware."""

from __future__ import annotations

import json
import struct
import subprocess

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose, propose
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.fakes.vfio_host import BUS, VfioHost

FIRST, AUDIO, SECOND, THIRD = "0000:17:00.0", "0000:17:00.1", "0000:28:00.0", "0000:39:00.0"
OTHER = "0000:18:00.0"
SCRIPT, RECORD = "/etc/bcd-vfio.sh", "/var/lib/bcd-hostconfig/vfio.json"
DOMAIN = """<domain type='kvm'>
  <devices>
    <hostdev mode='subsystem' type='pci' managed='{}'>
      <driver name='vfio'/>
      <source>
        <address domain='0x0000' bus='0x17' slot='0x00' function='0x0'/>
      </source>
      <address type='pci' domain='0x0000' bus='0x28' slot='0x00' function='0x0'/>
    </hostdev>
  </devices>
</domain>
"""


def gpus(*addresses):
    return {"gpus": [{"select": {"pci": address}} for address in addresses]}


def taken(*addresses, host=None):
    host = host or VfioHost()
    assert converge_unit(UNIT, host, gpus(*addresses)).state == "converged"
    host.calls.clear()
    return host


def drivers(host):
    return [host.driver(address) for address in (FIRST, SECOND, THIRD)]


def paired():
    """Return a host whose first two GPUs share a group."""
    host = VfioHost()
    host.add_device(SECOND, 10, "0x10de", "0x030200")
    host.add_device("0000:28:00.1", 10, "0x10de", "0x040300")
    return host


@pytest.mark.parametrize(
    ("kind", "driver", "kernel", "moves"),
    [
        ("0x060000", "", "6.8.0", True),  # AMD's dummy host bridge
        ("0x020000", "", "6.8.0", True),
        ("0x020000", "pci-stub", "6.8.0", True),
        ("0x020000", "vfio-pci", "6.8.0", True),
        ("0x020000", "mlx5_vfio_pci", "6.8.0", True),
        ("0x020000", "mlx5_core", "5.15.0", False),
        ("0x060400", "shpchp", "5.15.0", True),
        ("0x060400", "shpchp", "6.8.0", False),
    ],
)
def test_a_group_follows_the_kernels_rule_and_fails_alone(kind, driver, kernel, moves):
    host = VfioHost()
    host.put("/proc/sys/kernel/osrelease", f"{kernel}-88-generic\n")
    host.add_device(OTHER, 10, "0x1022", kind, driver)
    failure = converge_unit(UNIT, host, gpus(FIRST, SECOND)).failure
    assert drivers(host) == ["vfio-pci" if moves else "nvidia", "vfio-pci", "nvidia"]
    assert host.driver(OTHER) == driver
    assert (FIRST in host.text(SCRIPT)) == moves
    assert (failure is None) == moves
    assert moves or (f"{OTHER} ({driver})" in failure.message and not failure.retryable)
    second_pass_is_quiet(UNIT, host, gpus(FIRST, SECOND))


def test_a_member_of_another_bus_counts():
    host = VfioHost()
    host.links["/sys/kernel/iommu_groups/10/devices/AMDI0020:00/driver"] = "../../../bus/platform/drivers/dw-apb-uart"
    assert "AMDI0020:00 (dw-apb-uart)" in converge_unit(UNIT, host, gpus(FIRST)).failure.message


@pytest.mark.slow
def test_the_gpus_of_one_group_move_and_return_together():
    host = paired()
    assert f"{SECOND} (nvidia)" in converge_unit(UNIT, host, gpus(FIRST)).failure.message
    host.open_node(77, "app", "/dev/nvidia1")
    waits = converge_unit(UNIT, host, gpus(FIRST, SECOND, THIRD)).pending
    assert [wait.reason for wait in waits] == ["Busy"] * 2
    assert drivers(host) == ["nvidia", "nvidia", "vfio-pci"]
    del host.links["/proc/77/fd/3"]
    taken(FIRST, SECOND, THIRD, host=host)
    assert f"with the selected GPU {FIRST}" in converge_unit(UNIT, host, gpus(FIRST)).failure.message
    assert drivers(host) == ["vfio-pci", "vfio-pci", "nvidia"]
    check_is_truthful(UNIT, paired, gpus(FIRST, SECOND))
    a_kill_loses_nothing(UNIT, lambda: taken(FIRST, SECOND, host=paired()), None, drivers)


@pytest.mark.parametrize(
    ("path", "text", "owner"),
    [
        ("/proc/cmdline", "ro vfio-pci.ids=8086:10fb,10DE:2330 quiet", "vfio-pci.ids= on the kernel command line"),
        ("/proc/cmdline", 'vfio_pci.ids="10de:ffffffff:ffffffff:ffffffff:030000:ff0000"', "on the kernel command line"),
        ("/etc/modprobe.d/vfio.conf", "options vfio-pci disable_vga=1 ids=10de:2330", "/etc/modprobe.d/vfio.conf"),
        ("/etc/modprobe.d/bcd.conf", "options vfio_pci ids=0x10de:0x2330", "/etc/modprobe.d/bcd.conf"),
        (f"/etc/driverctl.d/pci-{FIRST}", "vfio-pci\n", f"driverctl unset-override {FIRST}"),
    ],
)
def test_a_gpu_of_another_owner_is_left_alone_and_the_owner_is_named(path, text, owner):
    host = taken(FIRST)
    host.put(path, text)
    failure = converge_unit(UNIT, host, None).failure
    assert owner in failure.message
    assert failure.retryable is False
    assert host.calls == []
    record = host.files.pop(RECORD)
    assert owner in str(choose(UNIT, host, propose(UNIT, host, None), None)[1])
    host.files[RECORD] = record
    host.put(path, "")
    assert converge_unit(UNIT, host, None).state == "converged"
    assert host.driver(FIRST) == "nvidia"


def test_an_owner_of_one_gpu_does_not_keep_the_others():
    host = taken(FIRST, SECOND)
    host.put(f"/etc/driverctl.d/pci-{AUDIO}", "vfio-pci\n")
    host.put("/proc/cmdline", "vfio-pci.ids=10de:20b0,10de:2330:1028,junk,10de -- vfio-pci.ids=10de:2330")
    assert AUDIO in converge_unit(UNIT, host, gpus(THIRD)).failure.message
    assert drivers(host) == ["vfio-pci", "nvidia", "vfio-pci"]


def test_an_id_that_only_the_loaded_driver_remembers_is_named():
    host = taken(FIRST)
    host.dynamic_ids.add(FIRST)
    [wait] = converge_unit(UNIT, host, None).pending
    assert wait.reason == "NotReady"
    assert "remove_id" in wait.message
    assert FIRST in host.text(RECORD)
    host.dynamic_ids.clear()
    assert converge_unit(UNIT, host, None).state == "converged"
    assert host.driver(FIRST) == "nvidia"


def test_a_gpu_that_driverctl_gives_another_driver_is_not_taken():
    host = VfioHost()
    host.put(f"/etc/driverctl.d/pci-{FIRST}", "nvidia\n")
    assert "driverctl unset-override" in converge_unit(UNIT, host, gpus(FIRST, SECOND)).failure.message
    assert drivers(host) == ["nvidia", "vfio-pci", "nvidia"]


@pytest.mark.parametrize("managed", ["yes", "no"])
def test_libvirts_guests_that_are_shut_off_are_named(managed):
    host = VfioHost()
    host.put("/etc/libvirt/qemu/train.xml", DOMAIN.format(managed))
    moved = converge_unit(UNIT, host, gpus(FIRST, SECOND))
    assert ["train" in note and FIRST in note for note in moved.notes] == [True] * (managed == "yes")
    returned = converge_unit(UNIT, host, None)
    assert returned.state == "converged"
    assert ["train" in note and FIRST in note for note in returned.notes] == [True]


def test_a_guest_that_starts_after_the_probe_loses_nothing(monkeypatch):
    host = taken(FIRST, SECOND)
    apply = host.apply
    monkeypatch.setattr(host, "apply", lambda step: (host.open_node(77, "firecracker", "/dev/vfio/10"), apply(step)))
    outcome = converge_unit(UNIT, host, None)
    assert outcome.failure is None
    assert [wait.reason for wait in outcome.pending] == ["Busy"]
    assert drivers(host) == ["vfio-pci", "nvidia", "nvidia"]
    assert host.driver(AUDIO) == "vfio-pci"
    assert host.text(f"{BUS}/{FIRST}/driver_override") == "vfio-pci\n"
    assert FIRST in host.text(SCRIPT)


def with_serial(host, serial):
    host.put(f"{BUS}/{FIRST}/config", "\0" * 4096)
    host.serials[FIRST] = serial
    return host


def config_space(serial):
    """Return PCI Express configuration space with an error-reporting capability, and then a serial number."""
    space = bytearray(4096)
    struct.pack_into("<I", space, 0x100, 0x2F8 << 20 | 2 << 16 | 0x0001)
    struct.pack_into("<IQ", space, 0x2F8, 1 << 16 | 0x0003, serial)
    return bytes(space)


@pytest.mark.parametrize(
    ("recorded", "device", "config", "is_bound"),
    [
        ("-48b02d0000000001", "0x2330", config_space(0x48B02D0000000001), True),
        ("-48b02d0000000001", "0x2330", config_space(0x48B02D0000000002), False),
        ("-48b02d0000000001", "0x2330", b"\xff" * 4096, False),
        ("", "0x2330", bytes(4096), True),
        ("", "0x2330", bytes(256), True),
        ("", "0x20b0", bytes(256), False),
    ],
    ids=["same", "same-model", "lost", "no-serial", "conventional-pci", "other-model"],
)
def test_the_boot_script_binds_only_the_recorded_gpu(tmp_path, recorded, device, config, is_bound):
    script = taken(FIRST, SECOND, host=with_serial(VfioHost(), recorded)).text(SCRIPT)
    (tmp_path / "drivers/vfio-pci").mkdir(parents=True)
    for address in (FIRST, AUDIO, SECOND, "0000:28:00.1"):
        (folder := tmp_path / "devices" / address).mkdir(parents=True)
        (folder / "vendor").write_text("0x10de\n")
        (folder / "device").write_text(f"{device if address == FIRST else '0x2330'}\n")
        (folder / "config").write_bytes(config if address == FIRST else bytes(256))
    script = "modprobe() { :; }\n" + script.replace("/sys/bus/pci", str(tmp_path))
    done = subprocess.run(["/bin/sh"], input=script, capture_output=True, text=True, check=False)
    reserved = [(tmp_path / "devices" / address / "driver_override").exists() for address in (FIRST, AUDIO, SECOND)]
    assert reserved == [is_bound, is_bound, True]
    assert done.returncode == (not is_bound)
    assert (FIRST in done.stderr) == (not is_bound)


def test_another_gpu_at_the_address_does_not_inherit_the_uuid():
    host = taken(FIRST, host=with_serial(VfioHost(), "-01"))
    by_uuid = {"gpus": [{"select": {"uuid": host.cards[FIRST].uuid}}]}
    host.serials[FIRST], host.bound[FIRST], host.bound[AUDIO] = "-02", "", ""
    for address in (FIRST, AUDIO):  # as the boot script leaves them
        host.put(f"{BUS}/{address}/driver_override", "(null)\n")
    host.sync()
    assert [wait.reason for wait in converge_unit(UNIT, host, by_uuid).pending] == ["NotReady"]
    assert host.driver(FIRST) == ""
    assert "0x2330-02" in taken(FIRST, host=host).text(SCRIPT)


def test_the_files_of_release_1_0_0_are_upgraded_beside_a_guest():
    host = taken(FIRST, SECOND, host=with_serial(VfioHost(), "-01"))
    current, record = host.text(SCRIPT), json.loads(host.text(RECORD))
    for entry in record["gpus"].values():
        del entry["identity"]
    host.put(RECORD, json.dumps(record))
    host.put(SCRIPT, f"bind {FIRST} vfio-pci || status=1\n")
    host.open_node(77, "firecracker", "/dev/vfio/10")
    assert converge_unit(UNIT, host, gpus(FIRST, SECOND), max_disruption="none").state == "converged"
    assert host.calls == [f"write {RECORD}", f"write {SCRIPT}"]
    assert host.text(SCRIPT) == current
    host.asked.clear()
    second_pass_is_quiet(UNIT, host, gpus(FIRST, SECOND))
    assert "sh" not in [argv[0] for argv in host.asked]
