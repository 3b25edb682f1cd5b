# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The iommu unit: its kernel arguments, and when it asks for a reboot."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu import plan as iommu
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.plan import iommu_arguments
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.probe import read_cpu_vendor
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.settings import Settings, check
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.unit import UNIT
from tests.unit.entry.helper.helped import SECTION, ask, stand_in
from tests.unit.fakes.boot_machines import LOADERS, machine, next_line, reboot
from tests.unit.fakes.fake_host import FakeHost

DROP_IN = "/etc/default/grub.d/90-bcd-iommu.cfg"
WAIT = (
    "iommu: the IOMMU is on from the next boot (amd_iommu=on iommu=pt): reboot the node; "
    "check the firmware enables VT-d or AMD-Vi"
)


def converge_iommu(host: FakeHost, settings: dict[str, Any] | None) -> Outcome:
    return converge(Goal(UNIT, settings), host, StateFiles(host))


def turn_on(host: FakeHost) -> None:
    host.put("/sys/class/iommu/ivhd0/uevent", "")
    host.put("/sys/kernel/iommu_groups/0/type", "DMA\n")


@pytest.mark.parametrize(
    ("name", "passthrough", "expected"),
    [
        ("GenuineIntel", True, ("intel_iommu=on", "iommu=pt")),
        ("GenuineIntel", False, ("intel_iommu=on",)),
        ("AuthenticAMD", True, ("amd_iommu=on", "iommu=pt")),
        ("HygonGenuine", True, ("amd_iommu=on", "iommu=pt")),
        ("HygonGenuine", False, ("amd_iommu=on",)),
        ("", True, ("iommu.passthrough=1",)),
        ("", False, ()),
    ],
)
def test_the_arguments_depend_on_the_vendor(name: str, passthrough: bool, expected: tuple[str, ...]) -> None:
    assert iommu_arguments(Settings(passthrough), name) == expected


def test_an_unknown_vendor_is_refused() -> None:
    host = machine("grub")
    host.put("/proc/cpuinfo", "processor\t: 0\nvendor_id\t: CentaurHauls\n")
    outcome = converge_iommu(host, {})
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    assert "CentaurHauls" in outcome.failure.message
    assert host.text(DROP_IN) is None


def test_the_vendor_is_read_from_cpuinfo() -> None:
    intel = "processor\t: {}\nvendor_id\t: GenuineIntel\n\n"
    assert read_cpu_vendor(FakeHost({"/proc/cpuinfo": intel.format(0) + intel.format(1)})) == "GenuineIntel"
    assert (
        read_cpu_vendor(FakeHost({"/proc/cpuinfo": "processor\t: 0\nBogoMIPS\t: 243.75\nCPU implementer\t: 0x41\n"}))
        == ""
    )


def test_passthrough_is_a_boolean_that_defaults_to_true() -> None:
    assert check({}) == Settings(True)
    assert check({"passthrough": False}) == Settings(False, is_explicit=True)
    for wrong in ("yes", 1, None):
        with pytest.raises(Refused):
            check({"passthrough": wrong})


def test_a_disabled_iommu_waits_for_a_reboot() -> None:
    host = machine("grub")
    first = converge_iommu(host, {})
    assert first.changed
    assert [wait.message for wait in first.pending] == [WAIT]
    again = converge_iommu(host, {})
    assert again.changed is False
    assert again.steps == ()
    assert again.pending == first.pending
    reboot(host)
    turn_on(host)
    after = converge_iommu(host, {})
    assert after.state == "converged"
    assert after.notes == ()
    assert after.steps == ()


def test_an_iommu_disabled_in_firmware_keeps_being_reported() -> None:
    host = machine("grub")
    converge_iommu(host, {})
    reboot(host)
    outcome = converge_iommu(host, {})
    (wait,) = outcome.pending
    assert wait.reason == "RebootRequired"
    assert wait.message.startswith(WAIT)
    assert "disabled in the firmware" in wait.message
    assert StateFiles(host).ineffective_reboots() == ["iommu"]
    assert not outcome.changed


def test_a_boot_without_the_argument_is_reported() -> None:
    host = machine("grub")
    line = next_line(host)
    converge_iommu(host, {})
    assert StateFiles(host).ineffective_reboots() == []
    reboot(host, line=line)
    (wait,) = converge_iommu(host, {}).pending
    assert wait.message.startswith(WAIT)
    assert "booted without the argument" in wait.message
    assert "GRUB" in wait.message
    assert StateFiles(host).ineffective_reboots() == ["iommu"]


def test_an_enabled_iommu_gets_the_arguments_without_a_reboot() -> None:
    host = machine("grub")
    turn_on(host)
    first = converge_iommu(host, {})
    assert first.state == "converged"
    assert first.pending == ()
    assert first.changed is True
    [note] = first.notes
    assert "iommu=pt takes effect at the next boot" in note
    assert "amd_iommu=on iommu=pt" in (host.text(DROP_IN) or "")
    again = converge_iommu(host, {})
    assert again.state == "converged"
    assert again.changed is False
    assert again.notes == first.notes
    line = (host.text("/proc/cmdline") or "").strip()
    reboot(host, line=line)
    assert any("booted without the argument" in text for text in converge_iommu(host, {}).warnings)


@pytest.mark.parametrize("loader", LOADERS)
def test_a_change_of_passthrough_waits_for_a_reboot(loader: str) -> None:
    host = machine(loader)
    turn_on(host)
    for passthrough in (True, False):
        settings = {"passthrough": passthrough}
        outcome = converge_iommu(host, settings)
        assert outcome.reboot_now
        assert "iommu=pt" in outcome.pending[0].message
        reboot(host, f"boot-{passthrough}")
        assert converge_iommu(host, settings).state == "converged"


@pytest.mark.parametrize(("passthrough", "mapping"), [(True, "identity"), (False, "DMA-FQ")])
def test_arguments_that_change_nothing_need_no_reboot(passthrough: bool, mapping: str) -> None:
    host = machine("grub")
    turn_on(host)
    host.put("/sys/kernel/iommu_groups/0/type", f"{mapping}\n")
    assert converge_iommu(host, {"passthrough": passthrough}).state == "converged"


def test_an_iommu_without_groups_is_not_enabled() -> None:
    host = machine("grub")
    host.put("/sys/class/iommu/ivhd0/uevent", "")
    assert [wait.message for wait in converge_iommu(host, {}).pending] == [WAIT]


def test_an_arm_host_without_passthrough_needs_no_argument() -> None:
    host = machine("grub")
    host.put("/proc/cpuinfo", "processor\t: 0\nCPU implementer\t: 0x41\n")
    turn_on(host)
    outcome = converge_iommu(host, {"passthrough": False})
    assert outcome.state == "converged"
    assert outcome.changed is False
    assert outcome.notes == ()


@pytest.mark.parametrize("loader", LOADERS)
def test_arm_replaces_the_x86_argument_of_the_first_release_without_asking_for_a_reboot(loader, monkeypatch):
    host = machine(loader)
    host.put("/proc/cpuinfo", "processor\t: 0\nCPU implementer\t: 0x41\n")
    turn_on(host)
    with monkeypatch.context() as released:
        released.setattr(iommu, "iommu_arguments", lambda _settings, _vendor: ("iommu=pt",))
        converge_iommu(host, {})
    reboot(host)
    outcome = converge_iommu(host, {})
    assert outcome.state == "converged"
    assert outcome.pending == ()
    [note] = outcome.notes
    assert "iommu.passthrough=1 takes effect at the next boot" in note
    assert [word for word in next_line(host).split() if "iommu" in word] == ["iommu.passthrough=1"]
    reboot(host, "third-boot")
    assert converge_iommu(host, {}).notes == ()
    assert converge_iommu(host, None).notes == ("iommu: The IOMMU is unchanged at least until the next boot.",)
    assert "iommu" not in next_line(host)


def test_disabling_passthrough_removes_its_argument() -> None:
    host = machine("grubby")
    turn_on(host)
    converge_iommu(host, {})
    converge_iommu(host, {"passthrough": False})
    assert "amd_iommu=on" in next_line(host).split()
    assert "iommu=pt" not in next_line(host).split()


def test_removal_deletes_the_arguments_and_reports_what_stays() -> None:
    host = machine("grub")
    converge_iommu(host, {})
    reboot(host)
    turn_on(host)
    outcome = converge_iommu(host, None)
    assert host.text(DROP_IN) is None
    assert "iommu" not in next_line(host)
    assert outcome.notes == ("iommu: The IOMMU is unchanged at least until the next boot.",)
    assert outcome.state == "converged"
    assert converge_iommu(host, None).changed is False


def with_guest(loader, vendor):
    host = machine(loader)
    host.put("/proc/cpuinfo", f"vendor_id\t: {vendor}\n")
    turn_on(host)
    converge_iommu(host, {})
    address = "<address domain='0x0000' bus='0x17' slot='0x00' function='0x0'/>"
    host.put("/etc/libvirt/qemu/router.xml", f"<hostdev managed='yes'><source>{address}</source></hostdev>")
    return host


@pytest.mark.parametrize("loader", LOADERS)
def test_guests_keep_intels_argument_while_they_have_pci_devices(loader):
    host = with_guest(loader, "GenuineIntel")
    [wait] = converge_iommu(host, None).pending
    assert "router" in wait.message
    assert wait.in_spec == "progressing"
    assert "intel_iommu=on" in next_line(host)
    host.put("/etc/libvirt/qemu/router.xml", "<domain/>")
    assert converge_iommu(host, None).state == "converged"
    assert "intel_iommu=on" not in next_line(host)


def test_guests_do_not_need_amds_argument():
    assert converge_iommu(with_guest("grub", "AuthenticAMD"), None).state == "converged"


@pytest.mark.parametrize(("node_spec", "needs_reboot"), [(None, True), ("given", False)])
def test_a_node_spec_needs_no_reboot_for_an_iommu_that_is_on(monkeypatch, node_spec, needs_reboot):
    host = stand_in(monkeypatch, machine("grub"))
    turn_on(host)
    result = ask(SECTION, units={"iommu": {"passthrough": True}}, node_spec=node_spec)
    assert result["reboot_required"] is needs_reboot
    assert "iommu=pt" in next_line(host)
