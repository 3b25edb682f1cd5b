# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day with the shipped system update."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.steering import ONLY_DRIVER
from tests.unit.lived_in.system_update import DRIVER_UPDATES, NEW_KERNEL, publish_updates, use_prebuilt_modules
from tests.unit.lived_in.workstation import Workstation

PATCH_DAY = {"request": "2026-12"}


@pytest.fixture
def host():
    host = Workstation()
    use_prebuilt_modules(host)
    publish_updates(host)
    return host


def run_with_failing(site, verb, **given):
    """Run patch day while `apt-get VERB` fails."""
    host = site.host

    def apt_get(_host, argv):
        if verb in argv and {"-s", "--download-only"}.isdisjoint(argv):
            return Answer(100, "", "E: Failed to fetch\n")
        return host.apt.get(host, argv)

    host.programs["apt-get"] = apt_get
    run = site.run("patch", **PATCH_DAY, **given)
    host.programs["apt-get"] = host.apt.get
    assert run.has_failed
    return run


def next_settings(run):
    return dict(re.findall(r"-e (bcd_\w+)=(\S*)", run.summary.partition("Next:")[2]))


def _installations(host):
    return [call for call in host.calls if "--download-only" not in call]


@pytest.mark.slow
def test_the_driver_comes_first_and_the_sites_tasks_last(host, admin, site):
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    host.calls.clear()
    run = site.run("patch", **PATCH_DAY, patch_tasks=site.task_file("patch.yml", lambda: None))

    assert_done(run)
    assert re.search("(?s)apt-get .*install .*nvidia.*apt-get .*dist-upgrade", "\n".join(_installations(host)))
    assert re.search("(?s)Updating the system.*Running your patch tasks", run.printed)
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert "libnvidia-compute-580" in host.apt.held


def test_an_image_based_host_is_refused_untouched(host, site):
    host.put("/run/ostree-booted", "")
    before = snapshot(host)
    summary = site.run("patch", **PATCH_DAY).summary
    assert "updated with rpm-ostree" in summary
    assert snapshot(host) == before

    assert re.search("bcd_patch_update_system: false .* bcd_patch_tasks", summary)
    tasks = site.task_file("patch.yml", lambda: None)
    assert_done(site.run("patch", bcd_patch_update_system=False, bcd_patch_tasks=tasks))


def test_a_failed_refresh_leaves_the_host_untouched(host, site):
    before = snapshot(host)
    assert "Cannot refresh the package index" in run_with_failing(site, "update").summary
    assert snapshot(host) == before
    assert_done(site.run("patch", **PATCH_DAY))


def test_a_failed_download_leaves_the_host_untouched(host, site):
    failure = Answer(100, "", "E: You don't have enough free space in /var/cache/apt/archives/.\n")
    host.programs["apt-get"] = lambda _host, argv: failure if "--download-only" in argv else host.apt.get(host, argv)
    before = snapshot(host)
    assert "Cannot download the updates" in site.run("patch", **PATCH_DAY).summary
    assert snapshot(host) == before


@pytest.mark.slow
def test_patch_previews_installs_and_then_has_nothing_to_do(host, site):
    before = snapshot(host)
    assert not site.run("patch", dry_run=True).has_failed
    assert snapshot(host) == before

    assert_done(site.run("patch"))
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []
    site.clock.sleep(60)
    assert site.run("patch").stats["rebooted"] == []


@pytest.mark.slow
def test_a_mismatch_does_not_wait_for_the_mirror_nor_finish_the_request(host, site):
    host.apt.upgrade()
    run = run_with_failing(site, "update")
    assert_done(site.run("patch", **PATCH_DAY | next_settings(run)))
    assert host.faults() == []
    assert "Updating the system" in site.run("patch", **PATCH_DAY).printed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("playbook", "given"), [("reboot", {}), ("patch", {"request": "2026-12", **ONLY_DRIVER})], ids=str
)
def test_only_the_printed_command_finishes_a_failed_update(host, site, playbook, given):
    assert "Failed to fetch" in run_with_failing(site, "dist-upgrade").summary
    run = site.run(playbook, **given)
    assert "would not finish" in run.summary

    assert_done(site.run("patch", **next_settings(run)))
    assert host.kernels.running == NEW_KERNEL
    assert "Already finished" in site.run("patch", **PATCH_DAY).printed


@pytest.mark.slow
def test_an_empty_task_file_gives_a_failed_update_up(host, site):
    before = host.apt.versions()
    run_with_failing(site, "dist-upgrade")
    empty = site.task_file("empty.yml", lambda: None)
    assert_done(site.run("reboot", patch_tasks=empty))
    assert host.apt.versions() == before
