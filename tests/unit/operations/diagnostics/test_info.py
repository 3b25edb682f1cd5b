# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""host_info reads each fact separately, so an unreadable one affects no other."""

from __future__ import annotations

import json
import os
import pwd
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import STATE
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import inventory
from tests.unit.fakes.fake_host import FakeHost

CHECKOUT = Path(__file__).resolve().parents[4]
KEYS = {
    "kernel",
    "boot_id",
    "cpu",
    "numa",
    "hugepages",
    "iommu",
    "boot_loader",
    "driver",
    "fabric",
    "gpus",
    "holds",
    "runtimes",
    "kubelet",
    "capabilities",
    "applied",
    "predates_discovery",
    "reboot_required",
    "reboot_reasons",
    "ineffective_reboots",
    "rebooted_for",
    "unreadable",
    "denied",
}


def machine() -> FakeHost:
    return FakeHost(
        {
            "/proc/sys/kernel/osrelease": "6.12.48+deb13-amd64\n",
            "/proc/cmdline": "BOOT_IMAGE=/boot/vmlinuz-6.12.48+deb13-amd64 root=/dev/vda1 ro\n",
            "/boot/grub/grub.cfg": "menuentry 'Debian' {\n\tlinux /boot/vmlinuz root=/dev/vda1\n}\n",
            "/sys/devices/system/cpu/online": "0-3\n",
            "/sys/devices/system/cpu/isolated": "2-3\n",
        },
        programs={"update-grub": lambda _host, _argv: pytest.fail("a look ran update-grub")},
    )


def facts(host: FakeHost) -> dict[str, Any]:
    return inventory(host, StateFiles(host))


def test_facts_of_an_unmanaged_host() -> None:
    host = machine()
    assert facts(host) == {
        "kernel": "6.12.48+deb13-amd64",
        "boot_id": "first-boot",
        "cpu": {"count": 4, "isolated": "2-3", "governors": {}},
        "numa": [],
        "hugepages": {},
        "iommu": {"enabled": False, "groups": 0, "names": []},
        "boot_loader": "grub",
        "driver": {"loaded": None, "library": None, "flavour": None},
        "fabric": {},
        "gpus": [],
        "holds": [],
        "runtimes": {},
        "kubelet": {},
        "capabilities": [],
        "applied": [],
        "predates_discovery": False,
        "reboot_required": False,
        "reboot_reasons": {},
        "ineffective_reboots": [],
        "rebooted_for": {},
        "denied": [],
        "unreadable": [],
    }
    assert host.calls == []
    assert host.asked == []


def test_applied_units_and_reboot_reasons_of_this_boot() -> None:
    host = machine()
    records = StateFiles(host)
    records.apply("sysctl", {"vm.swappiness": 10})
    records.apply("cpu", {"isolate": "2-3"})
    records.need_reboot("cpu", "cpu: reboot the node")
    seen = facts(host)
    assert seen["applied"] == ["cpu", "sysctl"]
    assert seen["reboot_required"] is True
    assert seen["reboot_reasons"] == {"cpu": "cpu: reboot the node"}
    assert seen["rebooted_for"] == {}
    host.reboot()
    seen = facts(host)
    assert seen["boot_id"] == "next-boot"
    assert seen["reboot_required"] is False
    assert seen["reboot_reasons"] == {}
    assert seen["rebooted_for"] == {"cpu": "cpu: reboot the node"}


def test_an_unreadable_fact_is_null_and_explained() -> None:
    host = machine()
    host.put(f"{STATE}/applied.json", '{"version": 1, "units": {"sysctl": {}}}')
    host.unreadable |= {f"{STATE}/applied.json", "/boot/grub/grub.cfg"}
    seen = facts(host)
    assert seen["applied"] is None
    assert seen["boot_loader"] is None
    assert seen["unreadable"] == [
        "boot_loader: Cannot read /boot/grub/grub.cfg: Permission denied.",
        f"applied: Cannot read {STATE}/applied.json: Permission denied.",
    ]
    assert seen["cpu"]["count"] == 4
    assert seen["reboot_reasons"] == {}


def test_a_damaged_state_file_is_reported() -> None:
    host = machine()
    host.put(f"{STATE}/reboot.json", "not ours")
    seen = facts(host)
    assert seen["reboot_required"] is None
    assert seen["reboot_reasons"] is None
    assert seen["applied"] == []
    names = ["reboot_required", "reboot_reasons", "ineffective_reboots", "rebooted_for"]
    assert [line.split(":")[0] for line in seen["unreadable"]] == names
    assert seen["denied"] == []


def test_an_ineffective_reboot_is_known_from_the_wait_whatever_its_message() -> None:
    host = machine()
    records = StateFiles(host)
    records.save_reboot_waits("cpu", [Pending("RebootRequired", "cpu: Once more.", ineffective=True)])
    records.save_reboot_waits("iommu", [Pending("RebootRequired", "iommu: It booted with the argument x, add y.")])
    records.save_reboot_waits("vfio", [Pending("Busy", "vfio: In use.", ineffective=True)])
    assert facts(host)["ineffective_reboots"] == ["cpu"]
    records.save_reboot_waits("cpu", [Pending("RebootRequired", "cpu: Other CPUs are isolated after a reboot.")])
    assert facts(host)["ineffective_reboots"] == []


@pytest.mark.parametrize(
    "reason",
    [
        "cpu: reboot the node. The kernel booted without the argument.",
        "iommu: The kernel booted with the arguments but reports no IOMMU, so it is disabled in the firmware.",
        "hugepages: Found 3 of 4 pages, although the kernel booted with hugepagesz=1G hugepages=4.",
        "hugepages: 3 of 4, although this boot has hugepagesz=1G hugepages=4",
    ],
)
def test_an_ineffective_reboot_in_the_state_file_of_a_release_is_kept(reason: str) -> None:
    host = machine()
    units = {"cpu": reason, "iommu": "iommu: reboot the node"}
    host.put(f"{STATE}/reboot.json", json.dumps({"version": 1, "boot_id": "first-boot", "units": units}))
    assert facts(host)["ineffective_reboots"] == ["cpu"]
    StateFiles(host).save_reboot_waits("iommu", [])
    assert facts(host)["ineffective_reboots"] == ["cpu"]
    host.put("/proc/sys/kernel/random/boot_id", "second-boot\n")
    assert facts(host)["ineffective_reboots"] == []


@pytest.fixture(params=["as this account", "without root"])
def account(request: pytest.FixtureRequest) -> Iterator[str]:
    """The account that runs the probe. Its imports are loaded beforehand."""
    inventory(Host(), StateFiles(Host()))
    root = os.geteuid() == 0
    if root and request.param == "without root":
        os.seteuid(pwd.getpwnam("nobody").pw_uid)
    try:
        yield request.param
    finally:
        if root:
            os.seteuid(0)


def test_facts_of_the_local_machine_are_read(account: str) -> None:
    seen = inventory(Host(), StateFiles(Host()))
    assert set(seen) == KEYS, account
    assert seen["kernel"] == os.uname().release
    assert seen["cpu"]["count"] == os.sysconf("SC_NPROCESSORS_ONLN")
    named = {line.split(":")[0] for line in seen["unreadable"]}
    of_parts = {name for name in named if {"[", "."} & set(name)}
    assert {key for key, value in seen.items() if value is None} == named - of_parts


@pytest.mark.slow
@pytest.mark.needs_ansible
def test_the_module_accepts_action_group_options_and_changes_nothing() -> None:
    options = {"signed_spec": {"body": ""}, "max_disruption": "none", "_ansible_check_mode": True}
    ran = subprocess.run(
        [sys.executable, "-m", "ansible_collections.bettercompute.bcd.plugins.modules.host_info"],
        input=json.dumps({"ANSIBLE_MODULE_ARGS": options}),
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
        env={**os.environ, "PYTHONPATH": str(CHECKOUT / ".build")},
    )
    assert ran.returncode == 0, ran.stderr
    result = json.loads(ran.stdout)
    assert result["changed"] is False
    assert set(result["ansible_facts"]["bcd"]) == KEYS
