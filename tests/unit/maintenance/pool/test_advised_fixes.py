# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host stops its pool, which has the default budget. The site goes on with only what the run prints."""

from __future__ import annotations

import re
import shlex

import pytest

from tests.unit.maintenance.pool.test_canaries import NEWER, KernelPool
from tests.unit.maintenance.support.fleet import FAILURE
from tests.unit.maintenance.support.machine import DRIVER, REBOOT_REASON, XID

BAD_GPU = {"fails": "gpu_verify"}
DOWN = {"is_down": True}
BROKEN_BOOT = {"next_boot": {"problems": {"InitramfsMissing": "The new kernel has no initramfs."}}}
INEFFECTIVE = {"reboot_required": True, "reboot_reasons": {"cpu": REBOOT_REASON}, "ineffective_reboots": ["cpu"]}
# The playbook, its code, the operation of a0 after which the fault begins, and the fault: fields of the machine, facts
# of its probe, or the operation that fails.
STOPS = [
    ("patch", "RebootFailed", "reboot", {**DOWN, "fails": "reboot"}),
    ("patch", "Unreachable", "", DOWN),
    ("patch", "UpdateFailed", "", {"fails": "install_updates"}),
    ("patch", "NextBootBroken", "install_updates", {"probe": BROKEN_BOOT}),
    ("patch", "GpuTestFailed", "reboot", BAD_GPU),
    ("patch", "NotBackInService", "reboot", {"is_ready": False}),
    ("patch", "FailedSinceChange", "slurm_node resumed", {"is_ready": False}),
    ("patch", "RebootIneffective", "", {"probe": INEFFECTIVE}),
    ("patch", "StateUnreadable", "", {"probe": {"reboot_required": None}}),
    ("reboot", "RebootFailed", "reboot", {**DOWN, "fails": "reboot"}),
    ("reboot", "GpuTestFailed", "reboot", BAD_GPU),
    ("reboot", "NotBackInService", "reboot", {"is_ready": False}),
    ("reset", "VerificationFailed", "", {"stays_sick": True}),
    ("reset", "StateUnreadable", "", {"probe": {"reboot_required": None}}),
    ("rollout", "Unreachable", "", DOWN),
    ("rollout", "RecordFailed", "", {"fails": "rollout_state planned"}),
    ("rollout", "RebootFailed", "reboot", {**DOWN, "fails": "reboot"}),
    ("rollout", "GpuTestFailed", "reboot", BAD_GPU),
]
HEALTHY = {"is_down": False, "is_ready": True, "stays_sick": False, "findings": []}


class Site(KernelPool):
    """Two hosts, of which a0 has a fault. `settings` is the inventory."""

    def __init__(self, folder, playbook, trigger, fault, *, is_timer):
        super().__init__(folder, 2)
        self.wait(40)
        self.playbook = playbook
        self.trigger = trigger
        self.fault = fault
        self.settings = {"bcd_maintenance_unattended": is_timer, "hook": self._play}
        for machine in self.machines.values():
            machine.has_node = True
        self.add_work("595.58.03")

    def add_work(self, version):
        if self.playbook == "rollout":
            self.settings["section"] = {DRIVER: {"version": version}}
        if self.playbook == "reboot":
            self.settings["request"] = version
        if self.playbook == "reset":
            for machine in self.machines.values():
                machine.findings = [XID]

    def next_month(self):
        self.wait(31)
        self.offered = NEWER
        self.add_work("595.71.05")

    def work_done(self, host):
        return self[host].boots + self[host].resets

    def repair(self):
        vars(self["a0"]).update({name: HEALTHY[name] for name in self.fault.keys() & HEALTHY})
        self.fault = {}

    def start(self, arguments=""):
        words = shlex.split(arguments)
        given = dict(word.split("=") for word in words if "=" in word)
        if "--limit" in words:
            given["limit"] = words[words.index("--limit") + 1].split(",")
        self.let_leases_expire()
        argv = ["ansible-playbook", f"bettercompute.bcd.{self.playbook}", *words]
        run = self.run(self.playbook, argv=argv, **{**self.settings, **given})
        print(argv, run.text, run.end["errors"], sep="\n")  # pytest shows it if the test fails
        return run

    def follow_next(self):
        run = self.runs[-1]
        for arguments in re.findall(rf"^(?:Next|Then): .*bcd\.{self.playbook}(.*)", run.text, re.MULTILINE):
            self.start(arguments)

    def go_on_without_repair(self):
        """Follow the summary's alternative, or else the advice in the messages."""
        run = self.runs[-1]
        alternative = re.search(r"^Or, if the fault .*", run.text, re.MULTILINE)
        advice = alternative[0] if alternative else run.text
        if re.search(r"_max_unavailable(:| to) 2", advice):
            self.settings["max_unavailable"] = 2
        if "a0, take it out of the inventory" in advice:
            del self.machines["a0"]
        self.start(" ".join(f"-e {setting}" for setting in re.findall(r"\w+_ignore_failed=a0", advice)))

    def _play(self, operation, perform):
        machine = operation.machine
        if machine.name == "a0" and not self.trigger:
            self._break()
        result = super()._play(operation, perform)
        if "updates" in result and machine.facts["kernel"] != self.offered:
            result["updates"]["changes"] = [{"name": "linux-generic", "old": "1", "new": "2"}]
        if (machine.name, operation.name) == ("a0", self.trigger):
            self.trigger = ""
        if machine.name != "a0" or self.trigger:
            return result
        if "ansible_facts" in result:
            result["ansible_facts"]["bcd"].update(self.fault.get("probe", {}))
        return FAILURE if operation.name == self.fault.get("fails") else result

    def _break(self):
        vars(self["a0"]).update({name: self.fault[name] for name in self.fault.keys() & HEALTHY})


@pytest.mark.parametrize("is_timer", [True, False], ids=["timer", "attended"])
@pytest.mark.parametrize("stop", STOPS, ids=lambda stop: "-".join(stop[:2]))
class TestAStoppedPool:
    @pytest.fixture
    def site(self, tmp_path, stop, is_timer):
        """A person reads the first run, but a later one of the timer."""
        playbook, code, trigger, fault = stop
        site = Site(tmp_path, playbook, trigger, fault, is_timer=is_timer)
        assert site.start().stats["reasons"]["a0"] == code
        if is_timer:
            site.start()
        assert not site.work_done("a1")
        return site

    def test_finishes_after_the_repair(self, site):
        site.repair()

        site.follow_next()

        assert site.work_done("a1") == 1
        assert not site.out_of_service
        assert not site.start().stats["reasons"]

    def test_goes_on_without_the_host_and_remembers_that(self, site):
        site.go_on_without_repair()
        assert site.work_done("a1") == 1

        site.start()
        site.next_month()
        site.start()

        assert site.work_done("a1") == 2


@pytest.mark.slow
def test_the_override_does_not_cover_a_new_failure_after_the_repair(tmp_path):
    site = Site(tmp_path, "reboot", "reboot", BAD_GPU, is_timer=False)
    site.start()
    site.go_on_without_repair()
    site.repair()
    site.start()

    site.next_month()
    site.trigger = "reboot"
    site.fault = BAD_GPU

    for _run in range(2):
        assert site.start().stats["reasons"]["a1"] == "PoolStopped"


@pytest.mark.slow
def test_the_override_does_not_cover_a_failed_rollout(tmp_path):
    site = Site(tmp_path, "rollout", "reboot", BAD_GPU, is_timer=False)
    site.settings["max_unavailable"] = 2
    site.start()
    site.run("reboot", ignore_failed="a0")

    assert site.start().stats["reasons"]["a1"] == "PoolBlocked"


@pytest.mark.slow
def test_a_control_node_is_never_to_leave_the_inventory(tmp_path):
    site = Site(tmp_path, "rollout", "reboot", BAD_GPU, is_timer=False)
    for machine in site.machines.values():
        machine.facts["control"] = {"scheduler": "Kubernetes"}
    assert "inventory" not in site.start().text

    site["a0"].is_down = True

    assert "inventory" not in site.start().text


def test_a_dead_host_that_no_run_has_seen_may_be_a_control_node(tmp_path):
    site = Site(tmp_path, "rollout", "reboot", BAD_GPU, is_timer=False)
    site["a1"].facts["control"] = {"scheduler": "Kubernetes"}
    site["a0"].is_down = True

    assert site.start().text.endswith("Never take out a control node.")
