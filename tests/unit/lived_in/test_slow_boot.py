# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The timer resumes a host that was only slow to boot, and patches one again whose repair has undone its patch."""

from __future__ import annotations

import pytest

from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.slurm_node import SlurmNode

TIMED_OUT = {"failed": True, "rebooted": True, "msg": "Timed out waiting for last boot time check (timeout=1800)"}


@pytest.fixture
def host(tmp_path):
    host = SlurmNode(tmp_path)
    host.node.change(jobs={})
    host.finish("python3")
    host.apt.offer([Deb("openssl", "1")])
    host.apt.set_up([["openssl"]])
    host.apt.offer([Deb("openssl", "2")])
    return host


def timer(site, *, is_slow=True, **given):
    """If the host `is_slow`, the run sees nothing of it after the reboot."""
    rebooted = []

    def hook(name, perform):
        if rebooted:
            return {"unreachable": True, "msg": "No route to host."}
        if name == "reboot" and is_slow:
            rebooted.append(perform())
            return TIMED_OUT
        return perform()

    site.clock.now = max(site.clock.now, site.host.unix) + 3600
    site.epoch = 0
    return site.run("patch", unattended=True, hook=hook, **given)


@pytest.mark.slow
def test_a_host_that_has_come_up_late_is_not_rebooted_again(host, site):
    assert "set bcd_patch_reboot_timeout: 3600" in timer(site).summary
    boots = host.boots

    assert_done(timer(site))

    assert host.boots == boots
    assert not host.node["drain"]


@pytest.mark.slow
def test_a_downgrade_at_the_console_does_not_count_as_a_patch(host, site):
    timer(site)
    host.apt.set_up([["openssl=1"]])

    assert_done(timer(site, is_slow=False))

    assert host.apt.versions()["openssl"] == "2"


@pytest.mark.slow
def test_the_sites_tasks_are_repeated_only_once(site):
    calls = []
    tasks = site.task_file("patch.yml", lambda: calls.append("firmware"))
    timer(site, patch_tasks=tasks)
    timer(site, patch_tasks=tasks)

    assert_done(timer(site, patch_tasks=tasks))

    assert len(calls) == 2
