# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands in a host's messages, at a terminal and in a job of AWX."""

from __future__ import annotations

import shlex
import sys

import pytest
from ansible.cli.playbook import PlaybookCLI

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.command_line import parse_arguments
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.next_command import (
    complete_commands,
    complete_job_commands,
    playbook_command,
    repeat_command,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import mask_host_name, unmask_host_name

WHERE = "in its survey, or else in its template's Variables for that one job"
RUN = "Run ansible-playbook bettercompute.bcd.rollout"


@pytest.mark.parametrize("limit", [" --limit HOST", ""], ids=["with a limit", "a stored wait without one"])
@pytest.mark.parametrize("settings", ["", " -e bcd_rollout_retry=true", " -e 'bcd_rollout_servers=llm-*'"])
def test_a_hosts_command_takes_only_that_host(limit, settings):
    assert complete_commands(f"{RUN}{limit}{settings}.", "gpu-01", False) == f"{RUN} --limit gpu-01{settings}."


@pytest.mark.parametrize("selection", ["--limit ", "bcd_hosts="])
def test_the_command_that_a_report_shows_for_several_hosts_names_them_all(selection):
    shared = mask_host_name("a", f"{RUN} {selection}a.")
    assert unmask_host_name(["a", "b"], shared) == f"{RUN} {selection}a,b."


def test_a_job_of_ansible_runner_gets_variables(monkeypatch):
    monkeypatch.setenv("AWX_ISOLATED_DATA_DIR", "/runner/artifacts/17")

    message = complete_commands(f"{RUN} -e bcd_rollout_pause_containers=notebook.", "gpu-01", True)

    assert message == (
        f"Run the rollout playbook, adding bcd_hosts=gpu-01 and bcd_rollout_pause_containers=notebook {WHERE}."
    )
    assert repeat_command((), "bcd_rollout_retry=true") == f"the same job again, adding bcd_rollout_retry=true {WHERE}"


@pytest.fixture
def advise(monkeypatch):
    """Return the command of a playbook for the host a, after a run with these arguments."""

    def command_after(arguments, playbook="reboot", typed="bettercompute.bcd.converge"):
        monkeypatch.setattr(sys, "argv", ["/usr/bin/ansible-playbook", typed, *shlex.split(arguments)])
        return playbook_command(playbook, False, ["--limit", "a"])

    return command_after


@pytest.fixture(scope="module")
def parser():
    cli = PlaybookCLI(["ansible-playbook"])
    cli.init_parser()
    return cli.parser


@pytest.mark.parametrize(
    "arguments",
    [
        "-i gpus.yml -u ubuntu --private-key ~/id -bK",
        "-i gpu-01, -uubuntu -c local -T30",
        "--user=ubuntu --become-meth su -f=50",
        "--vault-id prod@prompt -e @vault.yml -e '@my vars.yml'",
        "-e ansible_user=ubuntu -e bcd_ignore_project_vars=true",
        """-e '{"bcd_maintenance_window": "Sat 22:00-04:00 UTC"}'""",
        "-e '{bcd_node_spec_dir: my specs}'",
        "--ssh-common-args='-o ProxyJump=bastion' --ssh-extra-args=-Jbastion",
    ],
)
def test_another_playbook_gets_the_login_and_the_input_of_this_run(advise, parser, arguments):
    expected = parser.parse_args(["bettercompute.bcd.reboot", *shlex.split(arguments), "--limit", "a"])

    program, *printed = shlex.split(advise(f"{arguments} -C -l b --step"))

    assert program == "ansible-playbook"
    assert parser.parse_args(printed) == expected


def test_every_option_of_a_run_is_known(parser):
    listings = ("help", "version", "syntax", "listhosts", "listtags", "listtasks")
    for action in parser._actions:
        for flag in () if action.dest in listings else action.option_strings:
            words = [flag] if action.nargs == 0 else [flag, "x"]
            assert [argument.words() for argument in parse_arguments(["ansible-playbook", *words])] == [words]


@pytest.mark.parametrize(
    "arguments",
    [
        "-e ansible_become_password=hunter2",
        "-e hunter2",
        "-bve 'bcd_hosts=a token=hunter2'",
        """--extra '{"bcd_converge_secrets": {"token": "hunter2"}}'""",
        """-e 'bcd_hosts="{{ lookup("pipe", "hunter2") }}"'""",
        "--ssh-common-args '-J a -o ProxyCommand=hunter2'",
    ],
)
def test_a_command_says_that_it_leaves_out_a_possible_secret(advise, arguments):
    command = advise(f"-u ubuntu {arguments}")

    assert command.startswith("this, with your other arguments (-")
    assert "ansible-playbook bettercompute.bcd.reboot -u ubuntu" in command
    assert "hunter2" not in command


def test_the_node_specs_are_kept_beside_a_secret(advise):
    command = advise("""-e 'token=hunter2 bcd_node_spec_dir="my specs"'""")
    assert command.endswith("""reboot -e '{"bcd_node_spec_dir":"my specs"}' --limit a""")


@pytest.mark.parametrize(
    ("tags", "playbook", "selection"),
    [
        ("--tags bcd_mig_layout", "rollout", " -e bcd_converge_only=mig-layout"),
        ("--skip-tags cpu", "rollout", " --skip-tags bcd_cpu"),
        ("-t bcd_cpu --skip-tags bcd_sysctl", "reboot", ""),
    ],
)
def test_unit_tags_take_the_form_that_the_playbook_obeys(advise, tags, playbook, selection):
    assert advise(tags, playbook) == f"ansible-playbook bettercompute.bcd.{playbook}{selection} --limit a"


def test_a_retry_is_not_narrowed_to_the_tagged_units(monkeypatch):
    monkeypatch.setattr("sys.argv", ["ansible-playbook", "bettercompute.bcd.converge", "--tags", "bcd_gpu_settings"])
    retry = "-e bcd_rollout_retry=true"
    assert complete_commands(f"{RUN} {retry}.", "a", False) == f"{RUN} --limit a {retry}."


@pytest.mark.parametrize(
    ("keywords", "lead"), [("name: GPUs", ""), ("vars: {a: 1}", "this, with any variables that your playbook sets: ")]
)
def test_a_sites_playbook_may_have_input_of_its_own(advise, tmp_path, keywords, lead):
    site = tmp_path / "site.yml"
    site.write_text(f"- import_playbook: bettercompute.bcd.converge\n  {keywords}\n")
    assert advise("", typed=str(site)) == f"{lead}ansible-playbook bettercompute.bcd.reboot --limit a"


def test_a_job_gets_variables_for_a_command_that_the_agent_has_stored(monkeypatch):
    result = {"errors": {"a": [f"{RUN} -e bcd_a=1.", "Run nvidia-smi -e 0."]}}
    assert complete_job_commands(result) == result

    monkeypatch.setenv("AWX_ISOLATED_DATA_DIR", "/runner/artifacts/17")

    shown = f"Run the rollout playbook, adding bcd_hosts=HOST and bcd_a=1 {WHERE}."
    assert complete_job_commands(result) == {"errors": {"a": [shown, "Run nvidia-smi -e 0."]}}
