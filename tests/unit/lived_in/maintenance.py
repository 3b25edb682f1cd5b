# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The maintenance jobs, and what each of them must leave on a lived-in host."""

from __future__ import annotations

import re
from functools import partial

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.stability import (
    ReadinessTimeouts,
)

from .host import NAME

PATIENCE = ReadinessTimeouts(stable_time=60, ready_timeout=300, playbook="rollout")
SERVERS = ("notebook", "llm-serve-1", "transcoder", "tenant", "ollama")
DONE = {"rollout": "changed", "reboot": "proved", "reset": "reset"}


def driver_change(site, **given):
    return partial(site.run, "rollout", section={"nvidia-driver": {"branch": site.host.next_branch}}, **given)


def patch(site, **given):
    def apt_upgrade():
        assert given.get("ignore_processes") or not site.host.working, "the site's tasks run under a job"
        site.host.upgrade_kernel()
        site.host.upgrade_driver()

    return partial(site.run, "reboot", request="2026-12", patch_tasks=site.task_file("patch.yml", apt_upgrade), **given)


def snapshot(host):
    """A drain, a pause or a reboot would change the PIDs."""
    host.sync()
    return dict(host.pids), host.apt.versions(), host.machine.dump(), host.site_state(), host.faults()


def ended_work(host):
    """Return the interrupted programs that are no servers. `assert_works` checks that those run again."""
    return [program for program in host.interrupted if host.owner_of(program) not in SERVERS]


def attempt(host, job, *settings):
    """Return the last run of a job. For each of `settings`, one run must leave the host untouched and name it first."""
    given = {}
    for setting in settings:
        before = snapshot(host)
        run = job(**given)
        assert snapshot(host) == before, run.summary
        assert run.advice, run.summary
        assert list(run.advice[0]) == [f"bcd_{run.playbook}_{setting}"], run.summary
        given.update(run.advice[0])
    run = job(**given)
    named = str([value for name, value in run.given.items() if "pause_" in name])
    assert [program for program in ended_work(host) if host.owner_of(program) not in named] == []
    return run


def assert_done(run):
    assert not run.has_failed, run.summary
    assert run.stats[DONE[run.playbook]] == [NAME], run.summary


def assert_works(site, before):
    """`before` is the host's `site_state()` from before the job."""
    host = site.host
    assert host.faults() == []
    assert host.site_state() == before
    host.boot()
    host.interrupted.clear()
    assert host.faults() == []
    assert host.site_state() == before
    assert site.admin.leaks() == set()


def edit_as_advised(settings, message):
    """Return a unit's settings after the message's "set KEY: VALUE instead of OTHER"."""
    key, value, other = re.search(r"set (\w+): (\S+) instead of (\w+)", message).groups()
    return {**{name: it for name, it in settings.items() if name != other}, key: value}
