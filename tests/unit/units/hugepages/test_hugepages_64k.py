# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The page sizes of Arm kernels with 64 KiB base pages, from Documentation/arch/arm64/hugetlbpage.rst."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.machine import hugepages
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.unit import UNIT
from tests.unit.fakes.huge_host import DROP_IN, GIANT, HALF, SMALL, HugeHost, Node, update_grub
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet

STATE = "/var/lib/bcd-hostconfig"
ALL = {"pages2m": 64, "pages512m": [6, 2], "pages16g": 2}


def arm(at_runtime=99, default=""):
    host = HugeHost((Node(131072, at_runtime),) * 2, is_64k=True)
    host.put("/etc/default/grub", f'GRUB_CMDLINE_LINUX=""\nGRUB_CMDLINE_LINUX_DEFAULT="{default}"\n')
    update_grub(host, ())
    host.boot()
    return host


def boot_files(host):
    return {path: host.text(path) for path in host.files if path.startswith(("/etc", "/boot", f"{STATE}/hugepages"))}


def reasons(outcome):
    assert outcome.failure is None
    return {wait.reason for wait in outcome.pending}


def test_all_three_sizes_are_allocated_mounted_reported_and_restored_at_boot():
    check_is_truthful(UNIT, arm, ALL)
    host = arm()
    assert not reasons(converge_unit(UNIT, host, ALL))
    assert host.text(DROP_IN) is None
    for _boot in range(2):
        assert host.count(SMALL) == 64
        assert host.by_node(HALF) == [6, 2]
        assert host.count(GIANT) == 2
        assert "/dev/hugepages512M hugetlbfs rw,relatime,pagesize=512M " in host.text("/proc/mounts")
        assert "/dev/hugepages16G hugetlbfs rw,relatime,pagesize=16384M " in host.text("/proc/mounts")
        second_pass_is_quiet(UNIT, host, ALL)
        host.boot()
    facts = hugepages(host)
    assert {size: pool["total"] for size, pool in facts.items()} == {"2Mi": 64, "512Mi": 8, "16Gi": 2}


@pytest.mark.needs_ansible
def test_the_report_shows_each_size():
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page_devices import render_hugepages

    host = arm()
    converge_unit(UNIT, host, ALL)
    page = render_hugepages([{"id": 0, "hugepages": hugepages(host)}])
    assert "512Mi" in page
    assert "16Gi" in page


def test_a_shortfall_is_reserved_at_boot_and_each_size_is_released_by_itself():
    host = arm(at_runtime=0)
    assert reasons(converge_unit(UNIT, host, ALL)) == {"RebootRequired"}
    assert 'hugepagesz=16G hugepages=2 hugepagesz=512M hugepages=0:6,1:2"' in host.text(DROP_IN)
    host.boot()
    assert not reasons(converge_unit(UNIT, host, ALL))
    second_pass_is_quiet(UNIT, host, ALL)
    converge_unit(UNIT, host, {"pages16g": 0})
    assert 'LINUX hugepagesz=512M hugepages=0:6,1:2"' in host.text(DROP_IN)
    assert host.count(GIANT) == 0
    assert host.count(HALF) == 8
    assert "hugepages16G" not in host.text("/proc/mounts")
    converge_unit(UNIT, host, {"pages512m": 0, "pages2m": 0})
    assert [path for path in host.files if "hugepages" in path and path.startswith(("/etc", STATE))] == []


@pytest.mark.slow
def test_an_interrupted_reservation_is_resumed():
    a_kill_loses_nothing(UNIT, lambda: arm(at_runtime=0), {"pages512m": 2, "pages16g": 1}, boot_files)


def test_a_count_without_a_size_keeps_its_512_mib_pages():
    host = arm(at_runtime=0, default="hugepages=10")
    converge_unit(UNIT, host, {"pages16g": 2})
    host.boot()
    assert host.count(SMALL) == 0
    assert host.count(HALF) == 10
    assert host.count(GIANT) == 2
    assert converge_unit(UNIT, host, {"pages16g": 2}).changed is False
    converge_unit(UNIT, host, {"pages16g": 0})
    assert host.text(DROP_IN) is None


def test_removal_names_the_sizes_of_this_kernel():
    host = arm(at_runtime=0)
    converge_unit(UNIT, host, ALL)
    notes = " ".join(converge_unit(UNIT, host, None).notes)
    assert "pages512m and pages16g to 0" in notes
    assert "dev-hugepages16G.mount stays" in notes
    assert "reserves 16 GiB and 512 MiB pages" in notes


@pytest.mark.parametrize(("machine", "setting"), [(HugeHost, "pages512m"), (HugeHost, "pages16g"), (arm, "pages1g")])
def test_a_size_that_the_kernel_lacks_is_refused_unless_the_count_is_zero(machine, setting):
    failure = converge_unit(UNIT, machine(), {setting: 1}).failure
    assert failure.reason == "Refused"
    assert f"{setting} requests 1 pages" in failure.message
    assert not reasons(converge_unit(UNIT, machine(), {setting: 0}))


@pytest.mark.parametrize(
    ("size", "setting"), [("512Mi", "pages512m"), ("524288kB", "pages512m"), ("16Gi", "pages16g"), ("16G", "pages16g")]
)
@pytest.mark.needs_ansible
def test_a_policy_selects_the_setting_by_size(size, setting):
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_units import render

    assert render({"policy": {"hugepages": {"size": size, "count": 4}}}) == {"hugepages": {setting: 4}}
