# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The settings of the hugepages unit, and the service that restores the pools at boot."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot import arguments
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel.memory import find_mount, selected_policy
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel.page_pools import SIZE_1G, SIZE_2M
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages import boot_arguments
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.boot_service import (
    MOUNTS,
    mount_point,
    mounts_pages,
    render_service,
    service_commands,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.plan import parse_release
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.settings import Settings, check
from tests.unit.fakes.fake_host import FakeHost

SMALL_0 = "ExecStart=-/bin/sh -c 'echo 8 >/sys/devices/system/node/node0/hugepages/hugepages-2048kB/nr_hugepages'"
SMALL_1 = "ExecStart=-/bin/sh -c 'echo 0 >/sys/devices/system/node/node1/hugepages/hugepages-2048kB/nr_hugepages'"
LARGE = "ExecStart=-/bin/sh -c 'echo 4 >/sys/kernel/mm/hugepages/hugepages-1048576kB/nr_hugepages'"
POLICY = "ExecStart=-/bin/sh -c 'echo never >/sys/kernel/mm/transparent_hugepage/enabled'"


@pytest.mark.parametrize(
    ("wire", "settings"),
    [
        ({}, Settings({})),
        ({"pages2m": 0}, Settings({SIZE_2M: (0,)})),
        ({"pages2m": 1024, "pages1g": 4}, Settings({SIZE_2M: (1024,), SIZE_1G: (4,)})),
        ({"pages1g": [4]}, Settings({SIZE_1G: (4,)})),
        ({"pages1g": [1, 3]}, Settings({SIZE_1G: (1, 3)})),
        ({"pages1g": [1, 3], "perNuma": False}, Settings({SIZE_1G: (1, 3)})),
        ({"pages1g": 4, "perNuma": True}, Settings({SIZE_1G: (4,)}, True)),
        ({"pages1g": [4], "perNuma": True}, Settings({SIZE_1G: (4,)}, True)),
        ({"transparent": "madvise"}, Settings({}, False, "madvise")),
    ],
)
def test_valid_settings_are_parsed(wire: dict[str, Any], settings: Settings) -> None:
    assert check(wire) == settings


@pytest.mark.parametrize(
    ("wire", "named"),
    [
        ({"pages2m": -1}, "-1"),
        ({"pages1g": [1, -3]}, "-3"),
        ({"pages2m": 2**40}, "1099511627776"),
        ({"pages2m": True}, "true or false"),
        ({"pages2m": "8"}, "'8'"),
        ({"pages2m": 8.0}, "8.0"),
        ({"pages2m": [1, True]}, "True"),
        ({"pages2m": [1, "2"]}, "'2'"),
        ({"pages2m": []}, "empty"),
        ({"pages2m": None}, "null"),
        ({"pages1g": [1, 3], "perNuma": True}, "perNuma"),
        ({"perNuma": 1}, "perNuma"),
        ({"transparent": "Always"}, "'Always'"),
        ({"transparent": ""}, "''"),
        ({"pages_2m": 8}, "'pages_2m'"),
        ({"pages4k": 8}, "'pages4k'"),
    ],
)
def test_invalid_settings_are_refused(wire: dict[str, Any], named: str) -> None:
    with pytest.raises(Refused) as refused:
        check(wire)
    assert refused.value.message.startswith("hugepages: ")
    assert named in refused.value.message


@pytest.mark.parametrize(
    ("text", "policy"),
    [
        ("always [madvise] never\n", "madvise"),
        ("[always] madvise never\n", "always"),
        ("never\n", "never"),
        (None, None),
    ],
)
def test_the_active_transparent_policy_is_parsed(text: str | None, policy: str | None) -> None:
    assert selected_policy(text) == policy


@pytest.mark.parametrize(
    ("text", "release"),
    [
        ("6.12.48+deb13-amd64", (6, 12)),
        ("5.14.0-570.el9.x86_64", (5, 14)),
        ("4.18.0-553.el8", (4, 18)),
        ("", (0, 0)),
    ],
)
def test_the_kernel_release_is_parsed(text: str, release: tuple[int, ...]) -> None:
    assert parse_release(text) == release


def test_the_arguments_state_file_has_the_shared_path() -> None:
    assert arguments.record_path("hugepages") == boot_arguments.ARGUMENTS


def test_the_service_sets_large_pages_first_and_the_policy_last() -> None:
    assert service_commands({SIZE_2M: {0: 8, 1: 0}, SIZE_1G: {None: 4}}, "never", None) == (
        LARGE,
        SMALL_0,
        SMALL_1,
        POLICY,
    )


def test_no_pages_need_no_command() -> None:
    assert service_commands({SIZE_2M: {None: 0}, SIZE_1G: {None: 0}}, "", None) == ()


def test_an_unmanaged_setting_keeps_its_commands() -> None:
    before = File(render_service((LARGE, SMALL_0, SMALL_1, POLICY)))
    assert service_commands({SIZE_2M: {None: 0}}, "", before) == (LARGE, POLICY)
    assert service_commands({SIZE_1G: {None: 0}}, "", before) == (SMALL_0, SMALL_1, POLICY)
    assert service_commands({}, "never", before) == (LARGE, SMALL_0, SMALL_1, POLICY)


@pytest.mark.parametrize(
    "line",
    [
        "ExecStart=/bin/sh -c 'echo 4 >/sys/kernel/mm/hugepages/hugepages-1048576kB/nr_hugepages'",
        "ExecStart=-/bin/sh -c 'echo 4 >/sys/kernel/mm/hugepages/hugepages-1048576kB/nr_hugepages; reboot'",
        "ExecStart=-/bin/sh -c 'echo $(id) >/sys/kernel/mm/hugepages/hugepages-1048576kB/nr_hugepages'",
        "ExecStart=-/bin/sh -c 'echo 4 >/etc/hugepages-1048576kB/nr_hugepages'",
        "ExecStart=-/bin/sh -c 'echo 4 >/sys/devices/system/node/node0/../../hugepages-1048576kB/nr_hugepages'",
    ],
)
def test_a_foreign_line_is_not_preserved(line: str) -> None:
    assert service_commands({SIZE_2M: {None: 0}}, "", File(render_service((line,)))) == ()


def test_a_link_in_place_of_the_service_has_no_commands() -> None:
    assert service_commands({SIZE_2M: {None: 0}}, "", File(render_service((LARGE,)), regular=False)) == ()


def test_the_service_runs_once_and_early_and_is_wanted_at_boot() -> None:
    text = render_service((LARGE,))
    assert text.startswith("# Managed by bettercompute.bcd: local edits are replaced.\n")
    for line in ("DefaultDependencies=no", "Before=sysinit.target", "Type=oneshot", "WantedBy=sysinit.target", LARGE):
        assert f"\n{line}\n" in text
    assert "systemd-sysctl.service" in text.partition("After=")[2].partition("\n")[0]  # it sets vm.nr_hugepages
    assert "python" not in text


@pytest.mark.parametrize(
    ("text", "shown", "right"),
    [
        ("proc /proc proc rw 0 0\n", False, False),
        ("hugetlbfs /dev/hugepages hugetlbfs rw,relatime,pagesize=2M 0 0\n", False, False),
        ("hugetlbfs /dev/hugepages1G hugetlbfs rw,relatime,pagesize=1024M 0 0\n", True, True),
        ("none /dev/hugepages1G hugetlbfs rw,nosuid,gid=36,pagesize=1024M 0 0\n", True, True),
        ("hugetlbfs /dev/hugepages1G hugetlbfs rw,relatime,pagesize=2M 0 0\n", True, False),
        ("tmpfs /dev/hugepages1G tmpfs rw,size=1024M 0 0\n", True, False),
        (
            "hugetlbfs /dev/hugepages1G hugetlbfs rw,pagesize=1024M 0 0\ntmpfs /dev/hugepages1G tmpfs rw 0 0\n",
            True,
            False,
        ),
        ("", False, False),
    ],
)
def test_the_mount_is_parsed_from_proc_mounts(text: str, shown: bool, right: bool) -> None:
    line = find_mount(FakeHost({MOUNTS: text}), MOUNTS, mount_point(SIZE_1G))
    assert bool(line) == shown
    assert mounts_pages(line, SIZE_1G) == right
