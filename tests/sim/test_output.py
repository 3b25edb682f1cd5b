# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What `plan` and `converge` print with Ansible's default output, and with the pass report."""

from __future__ import annotations

import re
import shlex

import pytest

from tests.shown_output import excerpt
from tests.sim import controller
from tests.sim.few_hosts import ISOLATED, SYSCTL, build, state_of

STOCK = {"ANSIBLE_CALLBACK_RESULT_FORMAT": "json"}
TABLE = {"ANSIBLE_CALLBACKS_ENABLED": "bettercompute.bcd.pass_report"}
RELOAD = {"kernel-modules": {"load": ["kvm_intel"], "options": {"kvm_intel": "nested=1"}}}
NESTED = "/sys/module/kvm_intel/parameters/nested"


def flat(played):
    return " ".join((played.out + played.err).split())


def test_plan_prints_each_distinct_plan_once_writes_the_report_and_changes_nothing(tmp_path):
    sections = {"a": {**SYSCTL, **ISOLATED}, "b": {**SYSCTL, **ISOLATED}, "c": SYSCTL, "idle": {}}
    hosts = build(tmp_path, sections)
    hosts.host("c").write("/etc/sysctl.d/90-bcd.conf", "vm.swappiness = 30\n")
    before = [state_of(hosts.host(name)) for name in sections]
    played = hosts.play("plan", variables=STOCK)
    assert played.rc == 0, played.out
    assert [state_of(hosts.host(name)) for name in sections] == before

    lines = [line.strip() for line in excerpt(played.out, "^a-01: ", "^ok: ").splitlines()]
    assert [line for line in lines if line.endswith("would:")] == ["a-01, b-01 would:", "c-01 would:"]
    assert lines[lines.index("c-01 would:") + 1 : -1] == [
        "1. sysctl: Set vm.swappiness to 10 (now: 60)",
        "2. sysctl: Update /etc/sysctl.d/90-bcd.conf (content, mode or owner differs)",
        "/etc/sysctl.d/90-bcd.conf:",
        "- vm.swappiness = 30",
        "+ vm.swappiness = 10",
    ]
    assert played.out.count("isolcpus=") == played.out.count("reboot the node") == 1
    assert not [line for line in lines if line.startswith("/var/lib/bcd-hostconfig")]

    reported = hosts.report()["hosts"]
    assert reported["idle-01"]["state"] == "converged"
    assert reported["a-01"]["drift"] == ["sysctl", "cpu"]
    diffs = {diff["after_header"]: (diff["before"], diff["after"]) for diff in reported["c-01"]["units"][0]["diff"]}
    assert diffs["/proc/sys/vm/swappiness"] == ("60\n", "10\n")
    page = tmp_path / "bcd-report/fleet.html"
    assert str(page) in played.out
    assert "idle-01" in page.read_text(encoding="utf-8")


def test_converge_names_the_changed_units(tmp_path):
    hosts = build(tmp_path, {"a": {**SYSCTL, **ISOLATED}, "idle": {}})
    played = hosts.play("converge", variables=STOCK)
    assert re.findall(r"^\S+ changed: .*", played.out, re.MULTILINE) == ["a-01 changed: sysctl, cpu"]


@pytest.mark.matrix
def test_the_changed_units_follow_check_mode_no_log_and_the_callbacks(tmp_path):
    hosts = build(tmp_path, {"a": SYSCTL})
    line = "a-01 would change: sysctl"
    assert line in hosts.play("converge", "--check", variables=STOCK).out
    assert line not in flat(hosts.play("converge", "--check", variables=TABLE))
    assert "sysctl" not in flat(hosts.play("converge", "--check", variables={"ANSIBLE_NO_LOG": "true"}))
    for_program = hosts.play("converge", "--check", variables={"ANSIBLE_STDOUT_CALLBACK": "minimal"})
    assert line not in for_program.out
    assert line in for_program.err


@pytest.fixture
def waiting(tmp_path):
    hosts = build(
        tmp_path, {"a": ISOLATED, "held": RELOAD}, variables={"held": {"bcd_converge_max_disruption": "none"}}
    )
    hosts.host("held").run("modprobe", "kvm_intel")
    hosts.host("held").write(NESTED, "N\n")
    return hosts


@pytest.mark.matrix
def test_converge_prints_each_wait_with_a_command_that_ends_it(waiting):
    played = waiting.play("converge", "--diff", variables=STOCK)
    assert "after: /etc/default/grub.d/90-bcd-cpu.cfg" in played.out
    assert "after: /var/lib/bcd-hostconfig" not in played.out
    assert re.search(r"a-01 waits: cpu: .*?reboot the node\. To reboot, run: ", flat(played))
    # A user pastes one line. Where Ansible wraps the warning, bcd repeats the command.
    reboot = re.search(r"ansible-playbook .*? --limit a-01( -e \S+)*", played.out + played.err)
    program, option, inventory, *arguments = shlex.split(reboot[0])
    assert program == "ansible-playbook"
    assert option == "-i"
    assert controller.playbook(str(waiting.scratch), inventory, *arguments).rc == 0
    assert "isolcpus" in waiting.host("a").read("/proc/cmdline")
    again = re.search(r"held-01 waits: kernel-modules: .*? add: (--limit held-01 -e \S+)", flat(played))
    assert "waits" not in flat(waiting.play("converge", *shlex.split(again[1])))


@pytest.mark.matrix
def test_with_the_callback_a_wait_is_printed_once(waiting):
    text = flat(waiting.play("converge", variables=TABLE))
    parts = ("reboot the node", "bettercompute.bcd.reboot --limit a-01", "-e bcd_converge_max_disruption=service")
    assert [text.count(part) for part in parts] == [1, 1, 1], text
