# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The system updates that wait for a reboot."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.reboot_causes import reboot_causes
from tests.unit.fakes.fake_host import FakeHost


@pytest.mark.parametrize("path", ["/run/reboot-required", "/run/reboot-needed", "/run/ostree/staged-deployment"])
def test_an_empty_marker_counts(path):
    assert path in reboot_causes(FakeHost({path: ""}))["system"]


@pytest.mark.parametrize(("default", "causes"), [("6.8.0-100", ["kernel"]), ("6.8.0-90", []), ("6.8.0-9", [])])
def test_only_a_newer_kernel_that_boots_next_counts(default, causes):
    files = {
        "/proc/sys/kernel/osrelease": "6.8.0-90\n",
        "/boot/grub2/grub.cfg": "blscfg\n",
        **{f"/lib/modules/6.8.0-{build}/modules.dep": "" for build in (9, 90, 100)},
    }
    host = FakeHost(files, {"grubby": lambda _host, _argv: Answer(0, f'kernel="/boot/vmlinuz-{default}"\n')})
    assert list(reboot_causes(host)) == causes


def rhel(answer):
    host = FakeHost({"/proc/stat": "btime 1000\n"}, dict.fromkeys(("dnf", "rpm"), lambda _host, _argv: answer))
    host.unix = 2000
    return host


def test_a_core_package_counts_if_it_was_installed_between_the_boot_and_now():
    host = rhel(Answer(0, "kernel 900\nglibc 1500\nglibc 1501\nsystemd 9000\n"))
    assert reboot_causes(host) == {"system": "Core packages were updated since the boot: glibc."}


def test_a_failed_query_does_not_pass_for_an_updated_host():
    with pytest.raises(StepFailed, match="rpm exited with status 1"):
        reboot_causes(rhel(Answer(1, "")))
