# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

from contextlib import contextmanager, nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Hung, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.slurm_node import slurm_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.slurm.model import SlurmNode, parse_node
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.slurm.probe import (
    Clients,
    find_clients,
    slurm_facts,
)
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.slurm_host import SlurmHost

SERVICE_FILES = {"/etc/systemd/system/slurmd.service": "", "/run/systemd/system/.keep": ""}
OPTIONS_FILE = "EnvironmentFiles=/etc/default/slurmd (ignore_errors=yes)"
CACHED = "/run/slurm/conf/slurm.conf"


@pytest.fixture
def host(tmp_path, monkeypatch):
    node = SlurmHost(tmp_path)
    node.locked = False

    @contextmanager
    def lock(*_arguments):
        node.locked = True
        yield
        node.locked = False

    monkeypatch.setattr(machine, "open_machine", lambda: node)
    monkeypatch.setattr(session, "host_lock", lock)
    return node


def run(state, check=False, **options):
    return slurm_result({"state": state, "purpose": "maintenance", "comment": None, "timeout": 600, **options}, check)


def reasons(result):
    return [wait["reason"] for wait in result["pending"]]


def override(host, word, answer):
    """Make scontrol give this answer to the commands that have the word."""
    real = host.programs["scontrol"]
    host.programs["scontrol"] = lambda own, argv: answer if word in argv else real(own, argv)


def test_check_mode_predicts_each_change_and_a_second_run_changes_nothing(host):
    for state, purpose, reason in (
        ("drained", "maintenance", "bcd: maintenance (why)"),
        ("draining", "health", "bcd: maintenance (why), health (why)"),
        ("resumed", "maintenance", "bcd: health (why)"),
        ("resumed", "health", ""),
    ):
        before = host.node
        predicted = run(state, True, purpose=purpose, comment="why")
        assert host.node == before
        real = run(state, purpose=purpose, comment="why")
        assert host.node["reason"] == reason
        assert host.node["drain"] == bool(reason)
        assert [step["action"] for step in predicted["steps"]] == [step["action"] for step in real["steps"]]
        assert predicted["changed"] is True
        assert real["changed"] is True
        assert predicted["purposes"] == real["purposes"]
        assert not run(state, purpose=purpose, comment="why")["changed"]


@pytest.mark.parametrize("comment", ["a), health (b", "x\ny [root@1]", "é\0 " * 300, '"', " "])
def test_a_comment_cannot_change_the_purposes(host, comment):
    assert run("draining", comment=comment)["purposes"] == ["maintenance"]
    assert not run("draining", comment=comment)["changed"]
    assert run("resumed")["drained_by"] is None


def test_jobs_are_awaited_without_the_lock(host):
    host.change(jobs={"7": 6, "10": 4})
    locked = []
    host.sleep = lambda _seconds: locked.append(host.locked)
    result = run("drained")
    assert result["changed"] is True
    assert result["state"] == "converged"
    assert result["jobs"] == []
    assert set(locked) == {False}


def test_the_node_stays_drained_after_the_timeout(host):
    host.change(jobs={"10": None, "7": None})
    assert reasons(run("drained", True)) == reasons(run("draining")) == []
    result = run("drained")
    assert reasons(result) == ["Busy"]
    assert result["jobs"] == ["7", "10"]
    assert host.node["drain"] is True
    assert host.now == 600


def test_drained_fails_until_the_jobs_have_ended(host):
    host.change(jobs={"7": None})
    assert "msg" not in run("drained", True)
    assert "msg" not in run("draining")
    assert "still has jobs (7)" in run("drained")["msg"]
    host.change(jobs={})
    assert "msg" not in run("drained")


def test_drained_fails_under_an_administrators_drain_only_while_jobs_run(host):
    host.change(drain=True, reason="bad fan", jobs={"7": None})
    assert "msg" not in run("drained", True)
    assert "Jobs still run on it: 7." in run("drained")["msg"]
    host.change(jobs={})
    assert "msg" not in run("drained")


@pytest.mark.parametrize(("outage", "fails"), [(30, False), (10_000, True)])
def test_a_wait_outlasts_only_a_short_outage(host, outage, fails):
    host.change(jobs={"7": 4})

    def sleep(seconds):
        host.now += seconds
        host.change(up=host.now > outage)

    host.sleep = sleep
    result = run("drained")
    assert ("msg" in result) == fails
    assert result["changed"] is True
    assert host.now < 100


def test_a_node_that_is_down_after_a_reboot_is_resumed_once_slurmd_has_registered(host):
    run("drained")
    host.reboot()
    host.put("/proc/1/stat", "1 (a) b) S" + " 0" * 18 + " 150 0")
    host.put("/proc/stat", "cpu 1\nbtime 1790000000\n")
    assert reasons(run("resumed")) == ["NotReady"]
    assert host.node["down"] is True
    host.put("/proc/stat", "cpu 1\nbtime 1789999999\n")
    assert reasons(run("resumed")) == []
    assert host.node["down"] is False
    assert host.node["drain"] is False


@pytest.mark.parametrize(
    "fields",
    [
        {"drain": True, "reason": "bad fan"},
        {"drain": True, "reason": "bcd: maintenance, and a bad fan"},
        {"drain": True, "reason": "bcd: maintenance : Prolog error"},
        {"down": True, "reason": "bcd: maintenance : Not responding"},  # an administrator had resumed it
        {"down": True, "reason": "Node unexpectedly rebooted"},
    ],
)
def test_another_drain_stays(host, fields):
    host.change(**fields)
    before = host.node
    assert reasons(run("drained")) == ["Busy"]
    assert reasons(run("resumed")) == []
    assert host.node == before


def test_an_administrators_reboot_request_stays(host):
    override(
        host, "node", Answer(0, "NodeName=gpu-01\n   State=MIXED+DRAIN+REBOOT_REQUESTED\n   Reason=bcd: maintenance\n")
    )
    run("resumed")
    assert "scontrol update nodename=gpu-01 state=undrain" in " ".join(host.calls)


@pytest.mark.parametrize(("flags", "state"), [("", "resume"), ("+DEGRADED", "resume_keep_tres")])
def test_a_gpu_that_an_administrator_has_drained_stays_so(host, flags, state):
    override(host, "node", Answer(0, f"NodeName=gpu-01\n   State=DOWN+DRAIN{flags}\n   Reason=bcd: maintenance\n"))
    run("resumed")
    assert f"scontrol update nodename=gpu-01 state={state} " in " ".join(host.calls)


def test_reasons_as_slurm_prints_them():
    def node(reason):
        return parse_node(f"NodeName=a\n   State=DOWN+DRAIN\n   Reason={reason}\n   Comment=x\n")

    assert node("bcd: health (Xid 79) : Not responding [slurm@17]").purposes == {"health": "Xid 79"}
    assert node("bcd: health [root@17]\n          keep it off").reason == "bcd: health keep it off"
    assert SlurmNode("a", ("IDLE", "COMPLETING")).busy
    with pytest.raises(StepFailed, match="Cannot parse"):
        parse_node("")


def test_errors(host):
    assert run("drained", timeout=-1)["reason"] == "Refused"
    host.change(up=False)
    assert "Cannot reach slurmctld" in run("drained")["msg"]
    assert host.asked == [("scontrol", "ping")]

    def hang(_host, _argv):
        raise Hung("scontrol hangs.")

    host.programs["scontrol"] = hang
    assert "did not respond within 15 seconds" in run("resumed")["msg"]
    host.user = 1000
    assert "become: true" in run("drained")["msg"]


def test_a_host_without_slurmd_runs_nothing(host):
    del host.programs["slurmd"]
    result = run("drained")
    assert result["node"] is None
    assert result["changed"] is False
    assert result["state"] == "converged"
    assert host.asked == []


@pytest.mark.parametrize("problem", ["no configuration", "no node", "no clients"])
def test_a_host_that_slurm_does_not_know_is_an_error_only_if_slurmd_runs(host, problem):
    if problem == "no configuration":
        override(host, "ping", Answer(1, "", "scontrol: fatal: Could not establish a configuration source\n"))
    elif problem == "no node":
        override(host, "aliases", Answer(0, ""))
        override(host, "nodes", Answer(0, "NodeName=other NodeHostName=other State=IDLE\n"))
    else:
        del host.programs["scontrol"]
    assert slurm_facts(host) == {}
    host.programs["systemctl"] = lambda _host, _argv: Answer(0, "active\n")
    with pytest.raises(StepFailed, match="slurmd runs on this host, but"):
        slurm_facts(host)


def test_a_dynamic_node_is_found_by_its_host_name(host):
    host.put("/proc/sys/kernel/hostname", "ip-10.example.org\n")
    override(host, "aliases", Answer(0, ""))
    override(host, "nodes", Answer(0, "NodeName=a NodeHostName=ip-1\nNodeName=gpu-01 Arch=x NodeHostName=ip-10 A=b\n"))
    assert slurm_facts(host)["name"] == "gpu-01"
    override(host, "aliases", Answer(0, "a b\n"))
    with pytest.raises(StepFailed, match="several Slurm nodes"):
        slurm_facts(host)


def test_clients_outside_the_path_are_found_beside_slurmd():
    command = Answer(0, "ExecStart={ path=/opt/slurm/sbin/slurmd ; argv[]=/opt/slurm/sbin/slurmd -D }\n")
    programs = {"systemctl": lambda _host, _argv: command, "/opt/slurm/bin/scontrol": None}
    assert find_clients(FakeHost(SERVICE_FILES, programs)) == Clients("/opt/slurm/bin")


@pytest.mark.parametrize(
    ("shown", "files", "conf"),
    [
        ('Environment=A=b "B=c d" SLURM_CONF=/srv/slurm.conf', {}, "/srv/slurm.conf"),
        (
            OPTIONS_FILE,
            {"/etc/default/slurmd": '#SLURMD_OPTIONS=""\nSLURMD_OPTIONS="-vf /srv/a.conf"\n'},
            "/srv/a.conf",
        ),
        (OPTIONS_FILE, {"/etc/default/slurmd": '#SLURMD_OPTIONS="-f /srv/a.conf"\n'}, ""),
        ("MainPID=9", {"/proc/9/environ": "A=b\0SLURM_CONF=/srv/slurm.conf\0"}, "/srv/slurm.conf"),
        ("MainPID=9", {"/proc/9/cmdline": "slurmd\0--conf-server=head\0", CACHED: ""}, CACHED),
        ("MainPID=9", {"/proc/9/cmdline": "slurmd\0-Z\0--conf\0Feature=a\0", CACHED: ""}, ""),
    ],
)
def test_the_clients_get_slurmds_configuration(shown, files, conf):
    command = "ExecStart={ path=/usr/sbin/slurmd ; argv[]=/usr/sbin/slurmd --systemd $SLURMD_OPTIONS ; pid=9 }"
    programs = {"systemctl": lambda _host, _argv: Answer(0, f"{command}\n{shown}\n"), "scontrol": None}
    assert find_clients(FakeHost({**SERVICE_FILES, **files}, programs)) == Clients("", conf)


def start(host, name, title, uid=0, cgroup="/"):
    """Show a process in /proc."""
    files = {"comm": f"{name}\n", "cmdline": f"{title}\0", "status": f"Uid:\t{uid}\t0\n", "cgroup": f"0::{cgroup}\n"}
    for file, text in files.items():
        host.put(f"/proc/77/{file}", text)


@pytest.mark.parametrize(
    ("process", "error"),
    [
        (("slurmd", "/apps/slurm/sbin/slurmd"), "slurmd runs on this host"),
        (("slurmstepd", "slurmstepd: [41.batch]"), r"Slurm jobs run on this host \(41\)"),
        (("slurmstepd", "/usr/sbin/slurmstepd\0infinity"), None),
        (("slurmdbd", "/usr/sbin/slurmdbd"), None),
        (("slurmd", "./slurmd", 1000), None),
        (("slurmd", "slurmd", 0, "/kubepods.slice/cri-containerd-1.scope"), None),
    ],
)
def test_slurm_is_noticed_wherever_it_is_installed(host, process, error):
    del host.programs["slurmd"]
    start(host, *process)
    assert bool(slurm_facts(host)) == bool(error)
    del host.programs["scontrol"]
    with pytest.raises(StepFailed, match=error) if error else nullcontext():
        assert slurm_facts(host) == {}


def test_a_step_that_has_outlived_slurmd_is_a_job_although_slurmctld_has_forgotten_it(host):
    host.change(slurmd=False, drain=True, reason="bcd: maintenance")
    start(host, "slurmstepd", "slurmstepd: [41.0]")
    result = run("drained", timeout=0)
    assert reasons(result) == ["Busy"]
    assert result["jobs"] == ["41"]
