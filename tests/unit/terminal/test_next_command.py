# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands in a host's messages, at a terminal and in a job of AWX."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.next_command import complete_commands, repeat_command

RUN = "Run ansible-playbook bettercompute.bcd.rollout"


@pytest.mark.parametrize("setting", ["bcd_rollout_pause_containers=notebook", "'bcd_rollout_servers=llm-*'"])
def test_a_command_that_names_workloads_takes_only_their_host(setting):
    assert complete_commands(f"{RUN} -e {setting}.", "gpu-01", False).endswith(f"--limit gpu-01 -e {setting}.")


def test_a_retry_takes_the_whole_pool():
    assert "--limit" not in complete_commands(f"{RUN} -e bcd_rollout_retry=true.", "gpu-01", False)


def test_a_job_of_ansible_runner_gets_variables(monkeypatch):
    monkeypatch.setenv("AWX_ISOLATED_DATA_DIR", "/runner/artifacts/17")

    message = complete_commands(f"{RUN} -e bcd_rollout_pause_containers=notebook.", "gpu-01", True)

    assert message == "Run the rollout playbook, adding bcd_hosts=gpu-01 and bcd_rollout_pause_containers=notebook."
    assert repeat_command((), "bcd_rollout_retry=true") == "the same job again, adding bcd_rollout_retry=true"
