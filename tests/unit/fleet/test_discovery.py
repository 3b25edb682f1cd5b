# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Discovered labels: what a host reports, and when the controller refuses to decide a `when` from them."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.labels import (
    READERS,
    discover_labels,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.discovery import DISCOVERABLE, needs_discovery
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_variables import TEMPLATES, units_of
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.inventory import InventoryHost, build_fleet
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables
from tests.unit.fakes.fake_host import FakeHost

BUS, NODES, CPUS = "/sys/bus/pci/devices", "/sys/devices/system/node", "/sys/devices/system/cpu"
H100 = "gpu.product == NVIDIA-H100-80GB-HBM3"
POOL = {"name": "a", "site": "fra", "class": "gpu"}


def add_device(host, address, device, kind="0x030200", subsystem="0x16c1"):
    for name, text in {"vendor": "0x10de", "class": kind, "device": device, "subsystem_device": subsystem}.items():
        host.put(f"{BUS}/{address}/{name}", text + "\n")


def machine(*devices):
    host = FakeHost(
        {
            "/proc/cpuinfo": "processor\t: 0\nvendor_id\t: AuthenticAMD\n",
            "/proc/sys/kernel/arch": "x86_64\n",
            "/etc/os-release": 'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.10"\n',
            f"{CPUS}/online": "0-15\n",
            f"{CPUS}/isolated": "4-7\n",
            f"{NODES}/node0/cpulist": "0-7\n",
            f"{NODES}/node1/cpulist": "8-15\n",
        }
    )
    for index, device in enumerate(devices):
        add_device(host, f"0000:{index + 1:02x}:00.0", device)
    return host


def discovery(host):
    labels, errors = discover_labels(host)
    return {"ansible_facts": {"bcd": {"labels": labels, "unreadable": list(errors)}}}


def variables(when, pool=None, **more):
    profile = {"name": "p", "host_config": {"IOMMU": {"when": when}}}
    of_pool = {"bcd_pool_config": {**POOL, **(pool or {})}, "bcd_profile_config": profile}
    return Variables({**TEMPLATES, **of_pool, **more}, None)


def has_unit(when, host, applied=("iommu",), predates=False, **more):
    found = discovery(host)
    found["ansible_facts"]["bcd"]["applied"] = None if applied is None else list(applied)
    found["ansible_facts"]["bcd"]["predates_discovery"] = predates
    return "iommu" in units_of(variables(when, bcd_discovery=found, **more))


def test_the_controller_knows_every_label_that_a_host_discovers():
    assert set(READERS) == DISCOVERABLE


def test_labels_do_not_change_with_a_driver_its_memory_nodes_or_virtual_functions():
    host = machine("0x2330", "0x2330")
    add_device(host, "0000:05:00.0", "0x22a3", "0x068000")  # an NVSwitch
    expected = {
        "cpu.arch": "x86_64",
        "cpu.count": 16,
        "cpu.isolated": 4,
        "cpu.vendor": "amd",
        "gpu.count": 2,
        "gpu.device": "0x2330",
        "gpu.product": "NVIDIA-H100-80GB-HBM3",
        "numa.nodes": 2,
        "os.family": "rhel",
        "os.id": "rocky",
        "os.version": "9.10",
    }
    assert discover_labels(host) == (expected, ())
    add_device(host, "0000:01:00.4", "0x2330")
    host.links[f"{BUS}/0000:01:00.4/physfn"] = "../0000:01:00.0"
    host.links[f"{BUS}/0000:01:00.0/driver"] = "../../../bus/pci/drivers/nvidia"
    host.links[f"{BUS}/0000:02:00.0/driver"] = "../../../bus/pci/drivers/vfio-pci"
    host.put(f"{NODES}/node2/cpulist", "\n")
    host.put(f"{NODES}/node2/meminfo", "Node 2 MemTotal: 99614720 kB\n")
    assert discover_labels(host) == (expected, ())


def test_a_grace_hopper_host_is_named_by_its_implementer_and_board():
    host = machine()
    host.put("/proc/cpuinfo", "processor\t: 0\nCPU implementer\t: 0x41\n")
    add_device(host, "0009:01:00.0", "0x2342", subsystem="0x1809")
    labels = discover_labels(host)[0]
    assert labels["cpu.vendor"] == "arm"
    assert labels["gpu.product"] == "NVIDIA-GH200-480GB"


@pytest.mark.parametrize(
    ("when", "labels", "needed"),
    [
        ("cpu.vendor == amd", {}, True),
        ("not (rack == r1 and gpu.count > 0)", {"rack": "r1"}, True),
        ("cpu.vendor == amd", {"cpu.vendor": "intel"}, False),
        ("gpu and gpu.model == h100", {}, False),
        ("rack == r1 and cpu.vendor == amd", {}, False),
        ("site == fra or cpu.vendor == amd", {}, False),
        ("cpu.vendor == amd and release == '1.30'", {"release": 1.3}, True),
    ],
)
def test_units_need_discovery_only_if_it_could_change_them(when, labels, needed):
    for host in (variables(when, bcd_labels=labels), variables(when, {"labels": labels})):
        assert needs_discovery(host) is needed
        if needed:
            with pytest.raises(InvalidVariable, match="register: bcd_discovery"):
                units_of(host)
        else:
            assert units_of(host) is not None


def test_typed_labels_win():
    assert has_unit("cpu.vendor == amd", machine())
    assert not has_unit("cpu.vendor == amd and os.id == rocky", machine(), bcd_labels={"cpu.vendor": "intel"})
    assert not has_unit("cpu.vendor == amd and os.id == rocky", machine(), pool={"labels": {"cpu.vendor": "intel"}})


@pytest.mark.parametrize(
    ("path", "when"),
    [
        ("/proc/cpuinfo", "cpu.vendor != amd"),
        ("/etc/os-release", "os.id == rocky"),
        (f"{CPUS}/online", "gpu.count == 0"),
        (f"{CPUS}/online", "numa.nodes > 1"),
    ],
)
def test_a_missing_file_fails_only_the_conditions_that_need_it(path, when):
    host = machine("0x2330")
    del host.files[path]
    with pytest.raises(InvalidVariable, match=path):
        has_unit(when, host)
    assert has_unit(f"{when} or cpu.arch == x86_64", host)


def test_an_unreadable_device_is_not_a_missing_gpu(monkeypatch):
    host = machine("0x2330")
    read = host.read

    def failing(path):
        if path.startswith(BUS):
            raise StepFailed(f"Cannot read {path}.")
        return read(path)

    monkeypatch.setattr(host, "read", failing)
    with pytest.raises(InvalidVariable, match="Cannot read /sys/bus/pci"):
        has_unit("gpu.count > 0", host, applied=())


@pytest.mark.parametrize(("devices", "why"), [(["0x7777"], "0x7777 is not known"), (["0x2330", "0x26b9"], "different")])
def test_an_unknown_product_decides_nothing(devices, why):
    with pytest.raises(InvalidVariable, match=why):
        has_unit(H100, machine(*devices))
    assert has_unit("gpu.count > 0", machine(*devices))
    assert has_unit("gpu.device == 0x7777", machine("0x7777"))


@pytest.mark.parametrize(
    "more",
    [
        {"bcd_discovery": {"unreachable": True, "msg": "No route to host"}},
        {"bcd_discovery": {"skipped": True}},
        {"bcd_discovery": {"ansible_facts": {"bcd": {"kernel": "6.12"}}}},
        {"bcd_discovery": {"ansible_facts": {"bcd": {"labels": {"cpu.vendor": "{{ 1 }}"}}}}},
        discovery(machine()),  # cached facts
        {"ansible_role_name": "bettercompute.bcd.bcd_converge", "bcd_converge_started": True},
    ],
)
def test_only_a_successful_discovery_of_this_run_counts(more):
    with pytest.raises(InvalidVariable, match=r"needs cpu\.vendor"):
        units_of(variables("cpu.vendor == amd", **more))


@pytest.mark.parametrize(("when", "left"), [("gpu.count == 8", 7), ("gpu.count > 0", 0), (H100, 0), ("gpu.device", 0)])
def test_a_gpu_that_fell_off_the_bus_removes_no_unit(when, left):
    host = machine(*["0x2330"] * left)
    for applied, predates in ((["iommu"], False), (["iommu"], True), (None, False)):
        with pytest.raises(InvalidVariable, match="fallen off"):
            has_unit(when, host, applied, predates)
    assert not has_unit(when, host, applied=["sysctl"])
    assert not has_unit(when, host, bcd_labels={"gpu.count": left})
    assert not has_unit(when, host, bcd_converge_overrides={"iommu": None})
    assert not has_unit(when, host, bcd_converge_overrides_rack={"iommu": None})
    assert not has_unit(when, host, pool={"overrides": {"iommu": None}})
    assert has_unit(when, host, pool={"policy": {"iommu": {}}})


@pytest.mark.parametrize("when", ["gpu.count < 2", "gpu.product == NVIDIA-L40S", "gpu.count > 4 and os.id == debian"])
def test_a_mismatch_that_no_lost_gpu_explains_removes_the_unit(when):
    assert not has_unit(when, machine("0x2330", "0x2330"))


@pytest.mark.parametrize("key", ["gpu.count", "cpu.isolated"])
def test_a_discovered_0_is_false_and_a_typed_0_exists(key):
    host = machine()
    host.put(f"{CPUS}/isolated", "\n")
    assert has_unit(f"not {key}", host, applied=())
    assert has_unit(f"{key} == 0 and os.id", host, applied=())
    assert not has_unit(f"rack or {key}", host, applied=())
    assert has_unit(f"{key} and os.id", host, applied=(), bcd_labels={key: 0})
    assert has_unit(key, machine("0x2330"), applied=())


@pytest.mark.parametrize("when", ["not gpu.count", "cpu.vendor != amd", "os.id not in [rocky]", "not gpu.product"])
def test_discovery_alone_removes_nothing_from_a_host_of_the_first_release(when):
    host = machine("0x2330")
    with pytest.raises(InvalidVariable, match=r"would remove IOMMU.* Set bcd_fleet_discovery to true"):
        has_unit(when, host, predates=True)
    assert not has_unit(when, host, applied=["sysctl"], predates=True)
    assert not has_unit(f"({when}) and rack", host, predates=True)
    assert not has_unit(when, host, predates=True, pool={"overrides": {"iommu": None}})
    assert not has_unit(when, host, predates=True, bcd_fleet_discovery="yes")
    assert not has_unit(when, host)


def test_discovery_alone_adds_nothing_to_a_host_of_the_first_release():
    when, host = "cpu.vendor == amd", machine()
    with pytest.raises(InvalidVariable, match="would add IOMMU"):
        has_unit(when, host, ["sysctl"], predates=True)
    assert has_unit(when, host, ["iommu"], predates=True)
    assert has_unit(when, host, ["sysctl"], predates=True, bcd_labels={"cpu.vendor": "amd"})
    assert has_unit(when, host, ["sysctl"], predates=True, bcd_fleet_discovery=True)
    assert has_unit(when, host, ["sysctl"])


def test_a_site_can_decline_discovery():
    host = variables("cpu.vendor != amd", bcd_fleet_discovery=False)
    assert needs_discovery(host) is False
    assert list(units_of(host)) == ["iommu"]
    with pytest.raises(InvalidVariable, match="Invalid bcd_fleet_discovery"):
        units_of(variables("cpu.vendor != amd", bcd_fleet_discovery="flase"))


def test_the_gate_group_has_the_hosts_that_may_match_after_discovery():
    profile = {"name": "p", "hostConfig": {"mig-layout": {"from": "pool", "when": "gpu.count > 0"}}}
    labels = {"open": None, "none": {"gpu.count": 0}}
    hosts = {name: InventoryHost(False, "a", own, frozenset()) for name, own in labels.items()}
    fleet = build_fleet({"profiles": [profile], "pools": [{**POOL, "profile": "p"}]}, hosts, {"a": list(hosts)})
    assert fleet.members["bcd_mig_gate"] == ["open"]
