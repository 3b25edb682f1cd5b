# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host caches the program that it is sent, and root runs the cached copy only while it is intact and trusted."""

from __future__ import annotations

import fcntl
import os
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.cache import MAX_ENTRIES
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.protocol import CACHE, TEMPORARY_PREFIX
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport import commands
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import may_have_started
from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace
SECTION = "{bettercompute.bcd.host_section: {units: {sysctl: {vm.swappiness: 10}}}}"
READ_ONLY = [
    "{bettercompute.bcd.host_plan: {units: {sysctl: {vm.swappiness: 10}}}}",
    "{bettercompute.bcd.sysctl: {values: {vm.swappiness: 10}}, check_mode: true}",
]


class Site:
    def __init__(self, scratch):
        self.scratch = scratch
        self.inventory = fleet.make(str(scratch / "sim"), [fleet.Hosts("host", PROFILES["debian"])])
        self.host = SimulatedHost(str(scratch / "sim/trees/host-01"))
        self.cache = Path(self.host.tree + CACHE)

    def play(self, *tasks):
        """Run the tasks without pipelining, and return what was sent for each command: "request" or "program"."""
        (self.scratch / "play.yml").write_text(f"[{{hosts: all, gather_facts: false, tasks: [{', '.join(tasks)}]}}]")
        variables = {"ANSIBLE_PIPELINING": "0"}
        played = controller.playbook(str(self.scratch), self.inventory, "play.yml", "-vvv", variables=variables)
        assert played.rc == 0, played.out
        assert "> PUT " not in played.out
        assert not list(Path(self.host.tree, "run").glob(f"{TEMPORARY_PREFIX}*"))
        lines = [line for line in played.out.splitlines() if "> EXEC " in line]
        return ["program" if "run_and_store" in line else "request" for line in lines]

    def starts(self, entry):
        """Return whether the command for a kept program runs the entry. An empty request ends with status 64."""
        done = self.host.run("/bin/sh", "-c", commands.run_kept_program(entry.name), stdin="")
        assert not may_have_started({"rc": done.returncode, "stdout": done.stdout})
        return done.returncode == 64


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


def test_only_a_run_that_may_change_the_host_caches_the_program(site):
    assert site.play(*READ_ONLY) == ["request", "program"] * 2
    assert not site.cache.exists()
    assert site.play(SECTION, SECTION, *READ_ONLY) == ["request", "program", "request", "request", "request"]
    [entry] = site.cache.iterdir()
    assert site.cache.stat().st_mode & 0o777 == 0o700
    assert entry.stat().st_mode & 0o777 == 0o600


@pytest.mark.matrix
def test_maintenance_sends_the_program_once_and_leaves_it_only_on_the_hosts_of_a_real_run(tmp_path):
    inventory = fleet.make(str(tmp_path / "sim"), [fleet.Hosts("host", PROFILES["debian"], 2)])

    def reboot(*arguments):
        arguments = ("-ebcd_reboot_request=first", "--limit=host-01", "-vvv", *arguments)
        played = controller.playbook(str(tmp_path), inventory, "bettercompute.bcd.reboot", *arguments)
        assert played.rc == 0, played.out
        return played.out

    def hosts_with_cache():
        return [tree.name for tree in (tmp_path / "sim/trees").iterdir() if Path(f"{tree}{CACHE}").exists()]

    reboot("--check")
    assert hosts_with_cache() == []
    output = reboot()
    assert "Rebooted and verified (1): host-01" in output
    assert hosts_with_cache() == ["host-01"]
    sent = [line for line in output.splitlines() if "> EXEC " in line and "run_and_store" in line]
    assert len([line for line in sent if "host-01" in line.partition(" EXEC ")[0]]) == 1


@pytest.mark.matrix
def test_a_dry_rollout_caches_nothing(site):
    section = '{"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}, "bcd_rollout_dry_run": true}'
    played = controller.playbook(str(site.scratch), site.inventory, "bettercompute.bcd.rollout", f"-e{section}")
    assert played.rc == 0, played.out
    assert not site.cache.exists()


@pytest.mark.newest_core
def test_an_entry_that_is_writable_by_others_or_damaged_is_not_run(site):
    site.play(SECTION)
    [entry] = site.cache.iterdir()
    assert site.starts(entry)
    for path in (entry, site.cache, site.cache.parent):
        mode = path.stat().st_mode
        for bit in (0o020, 0o002):
            path.chmod(mode | bit)
            assert not site.starts(entry)
        path.chmod(mode)
    data = bytearray(entry.read_bytes())
    data[len(data) // 2] ^= 1
    entry.write_bytes(data)
    assert not site.starts(entry)
    assert site.play(SECTION, SECTION) == ["request", "program", "request"]


@pytest.mark.matrix
@pytest.mark.newest_core
def test_old_entries_and_leftovers_are_removed_unless_in_use(site):
    site.cache.mkdir(parents=True)
    for age in range(5):
        (site.cache / f"old-{age}").touch()
        os.utime(site.cache / f"old-{age}", (1000 - age, 1000 - age))
    (site.cache / ".draft").touch()
    site.host.write(f"/run/{TEMPORARY_PREFIX}killed", "")
    with (site.cache / "old-4").open() as running:
        fcntl.flock(running, fcntl.LOCK_SH)
        site.play(SECTION)
    names = {entry.name for entry in site.cache.iterdir()}
    assert len(names) == MAX_ENTRIES + 1
    assert {"old-0", "old-1", "old-4"} < names
