# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reading and checking the variables of a rollout."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.variables.options import read_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("- hosts: all\n  tasks: []\n", "list of tasks"),
        ("command: drain\n", "list of tasks"),
        ("- name: one\n  command: a: b\n", r"not valid YAML \(line 2\)"),
        ("- command: !unsafe drain\n", ""),
        ("---\n", ""),
        ("$ANSIBLE_VAULT;1.1;AES256\n3132\n", ""),
    ],
)
def test_a_task_file_is_checked_before_any_host_is_drained(tmp_path, text, problem):
    path = tmp_path / "drain.yml"
    path.write_text(text, encoding="utf-8")
    variables = Variables({"bcd_rollout_drain_tasks": str(path)}, None)
    if problem:
        with pytest.raises(InvalidVariable, match=problem):
            read_options(variables)
    else:
        assert read_options(variables).drain.drain_tasks == str(path)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("max_unavailable", value) for value in (0, "101%", None, True)),
        *(("canary", value) for value in (0, "110%", "")),
        *(("rollback", value) for value in ("maybe", None)),
        ("kubernetes", False),
        *(("slurm_timeout", value) for value in (-1, "10 weeks", "0.5s", True)),
        ("drain_tasks", "missing.yml"),
    ],
)
def test_an_invalid_variable_is_named(name, value):
    with pytest.raises(InvalidVariable, match=f"bcd_rollout_{name}"):
        read_options(Variables({f"bcd_rollout_{name}": value}, None))


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("require", ["rdam"]),
        ("skip", "ib"),
        ("expected_rdma_rate", "400G"),
        ("expected_rdma_ports", -1),
        ("timeout", 0),
    ],
)
def test_an_invalid_option_of_the_verification_is_refused_before_the_change(name, value):
    given = {f"bcd_verify_{name}": value}
    with pytest.raises(InvalidVariable, match=f"Invalid bcd_verify_{name}"):
        read_options(Variables(given, None))
    assert not read_options(Variables({**given, "bcd_rollout_verify_gpus": False}, None)).verification.verify_gpus


def test_the_verification_gets_the_expectations_of_a_training_host():
    given = {"expected_rdma_ports": "8", "expected_rdma_rate": 400, "require": "acs,memlock"}
    options = read_options(Variables({f"bcd_verify_{name}": it for name, it in given.items()}, None))
    assert options.gpu_test == {**given, "expected_rdma_ports": 8, "require": ["acs", "memlock"]}


def test_fail_on_does_not_turn_the_test_of_a_reboot_off():
    assert read_options(Variables({"bcd_verify_fail_on": "never"}, None), "reboot").gpu_test == {}


def test_a_timeout_takes_a_duration_and_the_canary_a_percentage_of_its_pool():
    given = {"bcd_rollout_drain_timeout": "10m", "bcd_reboot_timeout": "1h", "bcd_rollout_canary": "5%"}
    read = read_options(Variables(given, None))
    assert read.drain.drain_timeout == 600
    assert read.pool.canary == "5%"


@pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])
@pytest.mark.parametrize("option", ["pause_services", "pause_containers"])
def test_the_clients_to_pause_are_a_list_or_text(playbook, option):
    def names(value):
        return getattr(read_options(Variables({f"bcd_{playbook}_{option}": value}, None), playbook).workloads, option)

    assert names(["vllm@0", "triton"]) == names("vllm@0, triton") == ("vllm@0", "triton")
    assert names([]) == names("") == ()
    for invalid in ("--all", "*", [1], {"vllm": True}):
        with pytest.raises(InvalidVariable, match=option):
            names(invalid)
