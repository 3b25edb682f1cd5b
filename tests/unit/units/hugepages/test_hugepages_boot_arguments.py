# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The huge page reservation beside an administrator's own huge page arguments."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.boot_arguments import reserved_pages
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.unit import UNIT
from tests.sim.pages import boot_counts
from tests.unit.fakes.huge_host import DROP_IN, LARGE, SMALL, HugeHost, update_grub

OURS = 'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX hugepagesz=1G hugepages=4"\n'


def converge_hugepages(host, settings):
    return converge(Goal(UNIT, settings), host, StateFiles(host))


def configure(host, linux="", default=""):
    host.put("/etc/default/grub", f'GRUB_CMDLINE_LINUX="{linux}"\nGRUB_CMDLINE_LINUX_DEFAULT="{default}"\n')
    update_grub(host, ())


def fragmented(**arguments):
    """Return a host that booted with these arguments and finds no 1 GiB page at runtime."""
    host = HugeHost()
    configure(host, **arguments)
    host.boot()
    host.finds(at_runtime=0)
    return host


@pytest.mark.parametrize(
    ("line", "expected"),
    [  # from the kernel's Documentation/admin-guide/mm/hugetlbpage.rst and mm/hugetlb.c
        ("hugepages=256", {2048: "256"}),
        ("hugepages=256 hugepagesz=2M hugepages=512", {2048: "256"}),
        ("hugepages=4 default_hugepagesz=1G", {1048576: "4"}),
        ("default_hugepagesz=1G hugepagesz=1G hugepages=4", {1048576: "4"}),
        ("default_hugepagesz=1G hugepages=2 hugepagesz=1G hugepages=4", {1048576: "2"}),
        ("hugepagesz=1G hugepages=4 quiet hugepages=256", {1048576: "4"}),
        ("hugepagesz=1024M hugepages=2 hugepagesz=1G hugepages=4", {1048576: "2"}),
        ("hugepagesz=1G hugepages=0:1,1:3 default_hugepagesz=2M hugepages=8", {1048576: "0:1,1:3", 2048: "8"}),
        ("hugepagesz=big hugepages=4", {}),
    ],
)
def test_arguments_are_read_as_the_kernel_reads_them(line, expected):
    assert reserved_pages(line) == expected
    assert boot_counts(line) == {f"{size}kB": count for size, count in expected.items()}


def test_a_later_count_without_a_size_keeps_its_pages():
    host = fragmented(default="quiet hugepages=256")
    converge_hugepages(host, {"pages1g": 4})
    assert host.calls.count("update-grub") == 1
    for count in (256, 512, 0):
        configure(host, default=f"quiet hugepages={count}" if count else "quiet")
        assert converge_hugepages(host, {"pages1g": 4}).failure is None
        host.boot()
        assert host.count(LARGE) == 4
        assert host.count(SMALL) == count
        outcome = converge_hugepages(host, {"pages1g": 4})
        assert outcome.state == "converged"
        assert outcome.steps == ()
        assert outcome.notes == ()
    assert host.text(DROP_IN).endswith(OURS)


@pytest.mark.parametrize(
    "arguments",
    [
        {"linux": "hugepages=256"},
        {"default": "hugepagesz=2M hugepages=256"},
        {"default": "default_hugepagesz=2M hugepages=256"},
        {"linux": "default_hugepagesz=1G", "default": "hugepagesz=2M hugepages=256"},
    ],
)
def test_other_pages_that_are_safe_need_no_extra_argument(arguments):
    host = fragmented(**arguments)
    assert converge_hugepages(host, {"pages1g": 4}).notes == ()
    assert host.text(DROP_IN).endswith(OURS)
    host.boot()
    assert host.count(LARGE) == 4
    assert host.count(SMALL) == 256


def test_a_count_that_the_reservation_hides_is_reported():
    (note,) = converge_hugepages(fragmented(default="default_hugepagesz=1G hugepages=2"), {"pages1g": 4}).notes
    assert "The kernel ignores hugepages=2" in note


def test_no_reboot_is_advised_while_another_count_hides_the_reservation():
    host = fragmented(linux="default_hugepagesz=1G hugepages=2")
    for _boot in range(2):
        outcome = converge_hugepages(host, {"pages1g": 4})
        assert not outcome.reboot_now
        (wait,) = outcome.pending
        assert wait.reason == "NotReady"
        assert "The kernel ignores hugepagesz=1G hugepages=4" in wait.message
        host.boot()

    host.put("/etc/default/grub", host.text("/etc/default/grub").replace(" hugepages=2", ""))
    update_grub(host, ())
    assert converge_hugepages(host, {"pages1g": 4}).reboot_now
    host.boot()
    assert converge_hugepages(host, {"pages1g": 4}).state == "converged"


@pytest.mark.parametrize("default", ["", "default_hugepagesz=2M", "default_hugepagesz=1G"])
@pytest.mark.parametrize("variable", ["linux", "default"])
def test_two_sizes_converge_whatever_the_default_size(default, variable):
    host, settings = fragmented(**{variable: default}), {"pages1g": 4, "pages2m": 64}
    converge_hugepages(host, settings)
    host.boot()
    assert host.count(LARGE) == 4
    assert host.count(SMALL) == 64
    assert converge_hugepages(host, settings).steps == ()
    assert host.text(DROP_IN).endswith(OURS)


@pytest.mark.parametrize("large", [{}, {"pages1g": 4}])
def test_a_kernel_that_hides_2_mib_pages_beside_a_larger_default_gets_their_argument(large):
    """Before Linux 5.8 only the default size and the sizes named by hugepagesz= have a pool."""
    host, settings = fragmented(linux="default_hugepagesz=1G"), {"pages2m": 64, **large}
    for path in [path for path in host.files if SMALL in path]:
        del host.files[path]
    assert {wait.reason for wait in converge_hugepages(host, settings).pending} == {"RebootRequired"}
    host.boot()
    outcome = converge_hugepages(host, settings)
    assert outcome.state == "converged"
    assert outcome.steps == ()
    assert host.count(LARGE) == large.get("pages1g", 0)
    assert host.count(SMALL) == 64

    written = host.text(DROP_IN)
    assert "hugepagesz=2M hugepages=64" in written
    for unmanaged in ({"pages2m": 64}, large):
        converge_hugepages(host, unmanaged)
        assert host.text(DROP_IN) == written
    converge_hugepages(host, {"pages1g": 0, "pages2m": 0})
    assert host.text(DROP_IN) is None
