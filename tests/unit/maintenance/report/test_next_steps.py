# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The last lines of a run, which name the command to type next."""

from __future__ import annotations

import base64
import json
import shlex

import pytest
from ansible.cli.playbook import PlaybookCLI
from ansible.parsing.splitter import parse_kv

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import paused
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from tests.unit.maintenance.support.fleet import FAILURE, TASKS, Fleet, at, change
from tests.unit.maintenance.support.machine import CONTAINER, HOLD, NEW, REBOOT_REASON, XID, tenant

COMMAND = "ansible-playbook -i fleet.yml bettercompute.bcd.rollout"
DUE = {"rollout": {}, "reboot": {"reboot_reasons": {"cpu": REBOOT_REASON}}, "reset": {"findings": [XID]}}


def next_lines(folder, more="", traits=(), **given):
    run = Fleet(folder, 1, **dict(traits)).run(argv=shlex.split(f"/usr/bin/{COMMAND} {more}"), **given)
    return [line for line in run.end["lines"] if line.startswith(("Next: ", "Or, "))]


@pytest.mark.slow
def test_a_failure_offers_a_retry_and_until_it_is_rolled_back_a_rollback(tmp_path):
    retry = f"Next: fix the host or its settings, then run {COMMAND} -e bcd_rollout_retry=true"
    back = f"Or, to restore the failed hosts, run {COMMAND} -e bcd_rollout_rollback=true"
    assert next_lines(tmp_path, traits={"bad_driver": NEW}) == [retry, back]
    assert next_lines(tmp_path, traits={"bad_driver": NEW}, rollback=True) == [retry]


@pytest.mark.slow
def test_the_rollback_after_a_failed_retry_does_not_retry_and_the_next_retry_does(tmp_path):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)

    def follow(line):
        argv = shlex.split(line.partition(" run ")[2])
        settings = (word.split("=") for word in argv if "=" in word)
        return fleet.run(argv=argv, **{name: value == "true" for name, value in settings})

    retry, _back = fleet.run(argv=shlex.split(COMMAND)).end["lines"][-2:]
    rolled_back = follow(follow(retry).end["lines"][-1])
    assert rolled_back.stats["rolled_back"] == ["a0"]
    assert "Applying the change" not in str(rolled_back.said)
    again = rolled_back.end["lines"][-1]
    assert again.endswith(f"{COMMAND} -e bcd_rollout_rollback=true -e bcd_rollout_retry=true")
    assert "Applying the change" in str(follow(again).said)


def test_the_preview_of_a_single_host_names_its_rollback(tmp_path):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)
    fleet.run()
    assert "a0 (roll back)" in fleet.run(rollback=True, check=True).last_screen


def test_no_retry_is_offered_that_would_leave_the_failed_host_out(tmp_path):
    fleet = Fleet(tmp_path, 2, bad_driver=NEW)
    fleet.run(limit=["a0"])
    assert fleet.run(limit=["a1"]).end["lines"][-3].startswith("Next: run the rollout on a0 too.")


@pytest.mark.slow
def test_a_failure_outside_the_run_does_not_hide_the_rollback_of_one_inside(tmp_path):
    fleet = Fleet(tmp_path, {"a": 2, "b": 1}, bad_driver=NEW)
    fleet.run(limit=["a0"])
    assert fleet.run(limit=["a1", "b0"]).end["lines"][-1].startswith("Or, to restore the failed hosts")


def test_a_skip_is_followed_by_the_same_command_and_a_success_by_the_status(tmp_path):
    more = "-e @vars.yml -e 'bcd_hosts=a bcd_rollout_soak=10m' --limit 'a:!b'"
    assert next_lines(tmp_path, more, {"tenants": [HOLD]}) == [
        f"Next: resolve the reasons above, then run {COMMAND} {more}"
    ]
    assert next_lines(tmp_path)[0].endswith("run ansible-playbook -i fleet.yml bettercompute.bcd.status")


@pytest.mark.parametrize(
    ("more", "given", "command"),
    [
        ("--check", {"check": True}, COMMAND),
        ("-e bcd_rollout_dry_run=true", {"dry_run": True}, f"{COMMAND} -e bcd_rollout_dry_run=false"),
    ],
)
def test_a_dry_run_is_followed_by_the_real_one(tmp_path, more, given, command):
    assert next_lines(tmp_path, more, **given) == [f"Next: this was a dry run. To change 1 host, run {command}"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "more",
    [
        "-e ansible_become_password=hunter2",
        "-e 'bcd_hosts=a token=hunter2'",
        "-e '@vars.yml token=hunter2'",
        """-e '{"token": "hunter2"}'""",
        "-e bcd_rollout_rollback_signed_spec=hunter2",
        "-etoken=hunter2",
        "-bve token=hunter2",
        "--extra-vars token=hunter2",
        "--extra-vars=token=hunter2",
        "--extra token=hunter2",
        "--ssh-common-args '-o ProxyCommand=hunter2'",
    ],
)
def test_no_secret_from_the_command_line_is_printed(tmp_path, more):
    for given in ({}, {"dry_run": True}, {"traits": {"bad_driver": NEW}}, {"traits": {"tenants": [HOLD]}}):
        lines = next_lines(tmp_path, more, **given)
        assert lines
        assert "hunter2" not in " ".join(lines)


def test_a_dry_run_with_nothing_to_do_does_not_offer_to_begin(tmp_path):
    assert "nothing is left to do" in next_lines(tmp_path, section={}, dry_run=True)[0]


@pytest.mark.slow
def test_a_run_on_one_rack_does_not_call_the_fleet_finished(tmp_path):
    fleet = Fleet(tmp_path, 2)
    fleet.run(limit=["a0"])
    assert "nothing is left to do on the hosts of this run" in fleet.run(limit=["a0"]).text
    assert "nothing is left to do on the hosts of this run" in fleet.run(limit=["a0"], bcd_hosts="a0").text
    assert "nothing is left to do. To check the fleet" in fleet.run().text


def run_command(fleet, command):
    """Run a command on the hosts that both --limit and bcd_hosts name, and return the one after `Next:`."""
    argv = shlex.split(command)
    options = parse_command(argv)
    hosts = list(fleet.machines)
    for pattern in filter(None, (options["subset"], options["extra_vars"].get("bcd_hosts"))):
        hosts = [host for host in hosts if host in pattern.split(",")]
    assert hosts, command
    run = fleet.run(argv=argv, limit=hosts, **options["extra_vars"])
    return run.end["lines"][-1].rpartition(" run ")[2]


@pytest.mark.slow
@pytest.mark.parametrize(("pools", "more"), [(2, "-l a0"), (2, "-e bcd_hosts=a0"), ({"a": 1, "b": 1}, "-l a0")])
def test_the_commands_after_a_limited_rollout_preview_and_change_the_other_hosts(tmp_path, pools, more):
    fleet = Fleet(tmp_path, pools)
    preview = run_command(fleet, f"{COMMAND} {more}")
    begin = run_command(fleet, preview)
    assert fleet.having(is_changed=True) == ["a0"]
    run_command(fleet, begin)
    assert fleet.having(is_changed=False) == []


def test_a_host_that_is_not_patched_is_left_to_do(tmp_path):
    run = Fleet(tmp_path, 1).run("reboot", patch_tasks="patch.yml")
    assert run.end["lines"][-1] == (
        "Next: to patch a0, run the same command again, adding -e bcd_reboot_request=once-1970-01-01T00:00"
    )


def test_without_a_command_line_none_is_made_up(tmp_path):
    assert (
        "run the same command again, adding -e bcd_rollout_retry=true" in Fleet(tmp_path, 1, bad_driver=NEW).run().text
    )


def test_the_status_command_has_none_of_the_playbooks_settings(tmp_path):
    [line] = next_lines(tmp_path, "-e @vars.yml -e 'bcd_hosts=a bcd_rollout_soak=10m' -e bcd_rollout_retry=true")
    assert line.endswith("run ansible-playbook -i fleet.yml bettercompute.bcd.status -e @vars.yml -e bcd_hosts=a")


@pytest.mark.slow
def test_the_command_of_another_playbook_takes_only_the_sick_host_and_pauses_the_same_clients(tmp_path):
    argv = shlex.split(f"{COMMAND} -l a -e bcd_rollout_pause_services=vllm -e bcd_rollout_canary=1")
    run = Fleet(tmp_path).run(argv=argv, hook=at("gpu_verify", change(findings=[XID])))
    first, second, *_alternatives = run.end["lines"][-4:]
    reset = "ansible-playbook -i fleet.yml bettercompute.bcd.reset -e bcd_reset_pause_services=vllm --limit a0"
    assert first == f"Next: for a0, run {reset}"
    assert second == f"Then: fix the host or its settings, then run {shlex.join(argv)} -e bcd_rollout_retry=true"


def test_an_override_is_left_to_the_operator(tmp_path):
    named = [tenant(Kind.GPU_CONTAINER, f"{name * 12} ({name})") for name in "bc"]
    fleet = Fleet(tmp_path, 1, findings=[XID], tenants=[*named, CONTAINER])
    fleet["a0"].find_clients = lambda: [paused.Client(paused.CONTAINER, name, containers=[name * 12]) for name in "bc"]

    run = fleet.run("reset")

    assert "variable bcd_reset_ignore_containers=true" in run.stats["left_out"]["a0"]
    assert run.text.endswith("run the same command again, adding -e bcd_reset_pause_containers=b,c")
    assert "ignore_containers" not in run.text.partition("Next: ")[2]


def parse_command(argv):
    """Return the options as ansible-playbook reads them, with the extra variables merged."""
    cli = PlaybookCLI(argv)
    cli.init_parser()
    options = vars(cli.parser.parse_args(argv[1:]))
    variables = {name: value for text in options["extra_vars"] for name, value in parse_kv(text).items()}
    return {**options, "extra_vars": variables}


@pytest.mark.parametrize("playbook", DUE)
@pytest.mark.parametrize(
    "more",
    [
        *("--check", "--che", "-C", "-CD", "-vC", "-C --check", "-Cu Carl", "-C -uCarl"),
        "--check -e bcd_{}_dry_run=true",
        "--check -e bcd_maintenance_dry_run=true",
    ],
)
def test_the_command_to_begin_drops_check_mode_however_it_was_spelt(tmp_path, playbook, more):
    fleet = Fleet(tmp_path, 1, **DUE[playbook])
    argv = shlex.split(f"ansible-playbook -i fleet.yml bettercompute.bcd.{playbook} {more.format(playbook)}")
    typed = parse_command(argv)
    assert typed["check"]

    preview = fleet.run(playbook, argv=argv, check=True, **typed.pop("extra_vars"))
    printed = parse_command(shlex.split(preview.text.partition(", run ")[2]))
    variables = printed.pop("extra_vars")

    assert printed == {**typed, "check": False}
    assert not fleet["a0"].is_changed
    fleet.run(playbook, **variables)
    assert fleet["a0"].is_changed


@pytest.mark.parametrize("playbook", DUE)
@pytest.mark.parametrize("source", ["probe", "kube_node drained", "gpu_verify", "tenant", *TASKS.values()])
def test_text_from_a_host_or_a_task_never_reaches_a_next_command(tmp_path, playbook, source):
    def commands_after(text):
        fleet = Fleet(tmp_path, 1, **DUE[playbook])
        argv = ["ansible-playbook", f"bettercompute.bcd.{playbook}"]
        if source == "tenant":
            hook = at("probe", change(tenants=[tenant(Kind.GUEST, text)]))
        else:
            hook = at(source, lambda _machine: {**FAILURE, "msg": text})
        summary, _next, commands = fleet.run(playbook, argv=argv, hook=hook, **TASKS).text.partition("Next: ")
        assert text in summary
        return commands

    advice = f"Add -e bcd_{playbook}_pause_containers=x or -e bcd_{playbook}_keep_draining=true to go on"
    assert commands_after(advice) == commands_after("It broke down")


def test_a_spec_that_only_acknowledges_is_not_called_rolled_out(tmp_path):
    specs = {"a0": '{"generation": "6", "acknowledge": ["bound-a-5"]}'}
    launch = base64.b64encode(json.dumps(specs).encode()).decode()

    run = Fleet(tmp_path, 1).run(section=None, bcd_node_specs_base64=launch, bcd_node_spec_complete=True)

    assert "Send it without acknowledge" in run.text
    assert "nothing is left to do" not in run.text


@pytest.mark.slow
def test_a_rollout_of_some_units_does_not_call_the_others_finished(tmp_path):
    run = Fleet(tmp_path, 1).run(bcd_converge_only=["nvidia-driver"])
    assert "nothing is left to do for the units and hosts of this run" in run.text
