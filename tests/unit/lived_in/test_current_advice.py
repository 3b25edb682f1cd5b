# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The last screen is true of the host as it is now, and does not advise what has just not helped."""

from __future__ import annotations

import pytest

from tests.unit.fakes.sick_host import xid
from tests.unit.lived_in.maintenance import assert_done, driver_change
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after, follow

pytestmark = [pytest.mark.slow, on("slurm")]
REPAIR = "Next: for gpu-01, power off, check or replace the GPU, power on, and run ansible-playbook bettercompute.bcd."


def dead_gpu(host, code):
    """Return the hook with which a GPU has this Xid again after each reset and reboot."""

    def hook(name, perform):
        result = perform()
        if name in ("gpu_reset", "reboot"):
            xid(host, 0, code)
        return result

    xid(host, 0, code)
    return hook


def next_steps(run):
    print(run.last_screen)
    assert "Reset it with" not in run.last_screen
    assert "reboot the node" not in run.last_screen
    return [line for line in run.end["lines"] if line.startswith(("Next:", "Then:", "Or,"))]


@pytest.mark.parametrize("code", [pytest.param(119, marks=pytest.mark.quick), 79])
def test_a_gpu_that_is_given_up_is_sent_to_repair_by_every_playbook(host, site, code):
    given = {"allow_reboot": True, "unattended": True, "hook": dead_gpu(host, code)}
    for run in (site.run("reset", **given), site.run("reset", **given), site.run("reboot", if_needed=True)):
        assert "does not try again" in run.summary
        assert next_steps(run) == [f"{REPAIR}reset"]

    host.boot()
    assert_done(follow(site, run.summary))
    assert host.faults() == []


def test_the_advice_goes_from_a_reset_to_a_reboot_to_a_repair(host, site):
    hook = dead_gpu(host, 119)
    [step] = next_steps(site.run("reset", hook=hook))
    assert step.startswith("Next: for gpu-01, run ansible-playbook bettercompute.bcd.reboot ")
    assert next_steps(follow(site, step, hook=hook)) == [f"{REPAIR}reset"]
    assert next_steps(site.run("reset", hook=hook)) == [f"{REPAIR}reset"]

    host.boot()
    assert_done(site.run("reset"))


def test_a_gpu_that_outlasts_its_reboot_is_sent_to_repair(host, site):
    [step] = next_steps(site.run("reboot", if_needed=True, hook=dead_gpu(host, 79)))
    assert step.startswith(f"{REPAIR}reboot")

    host.boot()
    assert_done(follow(site, step))


def test_a_gpu_that_first_falls_sick_after_a_reboot_gets_its_own(host, site):
    run = site.run("reboot", request="december", hook=after("reboot", lambda: xid(host, 0, 79)))
    [step] = next_steps(run)
    assert "power off" not in step
    assert_done(follow(site, step))


def test_a_test_that_fails_after_its_reset_is_offered_a_reboot_that_happens(host, site):
    host.machine.cards[0].cuda = "46"
    *_steps, offer = next_steps(site.run("reset", gpus=["0"]))
    assert_done(follow(site, offer, hook=after("reboot", lambda: setattr(host.machine.cards[0], "cuda", ""))))


def test_a_host_that_was_rolled_back_is_not_called_unusable(host, site):
    host.machine.cards[0].cuda = f"corrupt@{host.next_version}"
    summary = driver_change(site)(rollback=True).summary
    assert "differs from the data written" in summary
    assert "Do not use" not in summary
    assert "The host was rolled back and verified, so it no longer has that error." in summary


def test_the_fix_of_a_rolled_back_failure_is_left_for_a_retry(host, site):
    def follow_driver(name, perform):
        if name == "gpu_verify":
            (host.services.crash if host.machine.loaded == host.next_version else host.services.start)("web.service")
        return perform()

    host.services.add("web.service", active=True)
    summary = driver_change(site)(rollback=True, servers=["web"], hook=follow_driver).summary
    assert "no longer has that error. If a retry fails that way too: Check journalctl -u web.service" in summary
