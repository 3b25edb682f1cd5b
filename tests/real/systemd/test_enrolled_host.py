# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""An enrolled host: an account without sudo applies signed specs through the helper, and the agent repairs drift.

The tests depend on each other, in their order. The molecule scenarios check the files and units of each role.
"""

from __future__ import annotations

import base64
import json
import re

import pytest

from tests.pki import ControlPlane
from tests.real.container import wait_until
from tests.real.systemd.host_state import STATE, file_listing, managed_lines, unit_property
from tests.real.systemd.playbooks import Login

NODE = "node-7"
KEY, PATH = "net.ipv4.tcp_fin_timeout", "/proc/sys/net/ipv4/tcp_fin_timeout"
DROP_IN = "/etc/sysctl.d/90-bcd.conf"
SECTION = {"sysctl": {KEY: 7}}
TIMER = "[Timer]\nOnBootSec=\nOnBootSec=1s\nOnUnitInactiveSec=3s\nRandomizedDelaySec=0\nAccuracySec=1s\n"
CONNECT = "import socket; socket.socket(socket.AF_UNIX).connect('/run/bcd/helper.sock')"


@pytest.fixture(scope="module")
def plane():
    return ControlPlane()


@pytest.fixture(scope="module")
def bcd(host, plane):
    """The account that enrolment creates. An administrator with sudo enrols the host."""
    host.run("useradd --create-home admin; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin")
    run = Login(host, "admin", become=True).play(
        "enroll",
        bcd_config_command_roots=[plane.root.digest],
        bcd_config_join_pin=plane.join.pin,
        bcd_config_join_record=plane.join_response(NODE, 1, [plane.root]),
        bcd_config_authorized_keys=["ssh-ed25519 AAAA unused"],
    )
    assert run.rc == 0, run.messages
    host.run("systemctl stop bcd-agent.timer bcd-agent.service")  # until the agent's own tests
    return Login(host, "bcd")


def signed(plane, section, generation=1, node=NODE):
    return plane.desired_state(node, generation, section, bundle=plane.trust_bundle(1, [plane.root]))


def apply(login, spec):
    return login.play("converge", bcd_converge_signed_spec=spec)


def test_enrolment_stores_the_join_record_and_grants_no_sudo(host, bcd, plane):
    assert json.loads(host.read(f"{STATE}/join-record.json")) == plane.join_response(NODE, 1, [plane.root])
    assert host.run("stat", "-c", "%a %U", f"{STATE}/join-record.json").stdout == "600 root\n"
    assert host.run("sudo -n true", user="bcd", check=False).returncode == 1


def test_an_account_outside_the_group_cannot_connect(host, bcd):
    assert "PermissionError" in host.run("python3", "-c", CONNECT, user="admin", check=False).stderr


def test_an_unsigned_or_altered_spec_changes_nothing(host, bcd, plane):
    etc_before = file_listing(host, "/etc")
    value_before = host.read(PATH)
    unsigned = bcd.converge(SECTION)
    assert unsigned.rc != 0
    assert "signed spec" in unsigned.message
    spec = signed(plane, SECTION)
    body = base64.b64decode(spec["body"])
    assert body.count(b'timeout\\":7') == 1
    altered = apply(bcd, {**spec, "body": base64.b64encode(body.replace(b'timeout\\":7', b'timeout\\":9')).decode()})
    assert altered.rc != 0
    assert "signature" in altered.message
    assert file_listing(host, "/etc") == etc_before
    assert host.read(PATH) == value_before
    assert not host.exists(f"{STATE}/helper-intent.json")


def test_a_signed_spec_is_applied_by_the_helper(host, bcd, plane):
    run = apply(bcd, signed(plane, SECTION))
    assert run.rc == 0, run.messages
    assert run.state == "CONVERGED", run.messages
    assert run.changed == 1, run.messages
    assert host.read(PATH) == "7\n"
    assert managed_lines(host, DROP_IN) == [f"{KEY} = 7"]
    assert "host.section for uid" in host.run("journalctl --sync; journalctl --unit=bcd-helper").stdout


def test_an_older_spec_and_that_of_another_node_are_refused(host, bcd, plane):
    older = apply(bcd, signed(plane, {}, generation=0))
    assert older.rc != 0
    assert "generation 0" in older.message
    foreign = apply(bcd, signed(plane, {}, generation=9, node="node-8"))
    assert foreign.rc != 0
    assert "node-8" in foreign.message
    assert host.exists(DROP_IN)


def test_the_timer_has_the_agent_repair_drift_again_and_again(host, bcd):
    host.write("/etc/systemd/system/bcd-agent.timer.d/period.conf", TIMER)
    host.run("systemctl daemon-reload; systemctl start bcd-agent.timer")
    for value in (60, 61):
        host.run(f"echo {value} >{PATH}")
        wait_until(lambda: host.read(PATH) == "7\n", "the agent to restore the value")


def test_the_agent_repairs_drift_after_a_reboot(host, bcd):
    host.run(f"systemctl stop bcd-agent.timer bcd-agent.service; echo '{KEY} = 1' >{DROP_IN}")
    host.reboot()
    wait_until(lambda: host.read(PATH) == "7\n" and f"{KEY} = 7" in host.read(DROP_IN), "the agent's first pass")
    host.run("systemctl stop bcd-agent.timer bcd-agent.service")
    assert unit_property(host, "bcd-agent.service", "Result") == "success"


def test_the_next_run_reports_the_repairs_and_changes_nothing(bcd, plane):
    run = apply(bcd, signed(plane, SECTION))
    assert run.rc == 0, run.messages
    assert run.state == "CONVERGED", run.messages
    assert run.changed == 0, run.messages
    repairs = " ".join(repair["action"] for repair in run.result["agent"]["repairs"])
    assert KEY in repairs
    assert DROP_IN in repairs


def test_the_doctor_finds_no_problem(host, bcd):
    host.run("rm -r /etc/systemd/system/bcd-agent.timer.d; systemctl daemon-reload; systemctl start bcd-agent.timer")
    run = bcd.play("doctor")
    assert run.rc == 0, run.messages


@pytest.mark.matrix
def test_the_memlock_warning_follows_the_running_containerd(host, bcd):
    """A container without CAP_SYS_RESOURCE gets its own hard limit for "infinity". tests/lab has the real one."""

    def memlock():
        findings = json.loads(host.run("bcd doctor --json", user="bcd", check=False).stdout)["findings"]
        return next((it["level"], it["message"]) for it in findings if it["check"] == "memlock")

    host.write("/etc/systemd/system/containerd.service.d/10-low.conf", "[Service]\nLimitMEMLOCK=64K\n")
    host.run(
        "mount -t tmpfs tmpfs /sys/class; mkdir -p /sys/class/infiniband/rxe0/ports/1; systemctl daemon-reload; "
        "systemctl restart containerd; systemctl stop bcd-agent.timer bcd-helper.service"
    )
    level, advice = memlock()
    assert level == "warning"
    assert "containerd may lock only 64 KiB" in advice
    line, section, path = re.search(r"Put (.+) under (.+) in (/\S+conf)", advice).groups()
    reload, restart = re.search(r"run (systemctl .+) and (systemctl .+service)", advice).groups()
    host.write(path, f"{section}\n{line}\n")
    host.run(reload)
    assert memlock() == (level, advice)
    host.run(restart)
    pid = unit_property(host, "containerd", "MainPID")
    limit = host.run(f"prlimit --pid {pid} --memlock --noheadings --output SOFT").stdout.strip()
    assert limit != "65536"
    assert ("is unlimited" if limit == "unlimited" else f"only {int(limit) // 1024} KiB") in memlock()[1]
