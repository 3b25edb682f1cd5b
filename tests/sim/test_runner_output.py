# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Long output of jobs under ansible-runner, as AWX's Output page shows it."""

from __future__ import annotations

import shutil

import pytest

from tests.awx.output import EVENT_STDOUT_MAX_BYTES_DISPLAY, lost_lines, plain_lines, shown_text
from tests.sim.few_hosts import ISOLATED, build
from tests.sim.test_runner import CHECKOUT, Awx, Job

pytestmark = pytest.mark.newest_core
NAMES = [f"training-cluster-frankfurt-rack-{number}" for number in range(6)]


def section(number: int) -> dict:
    """Return units that differ between the hosts, so that no two share a plan."""
    sysctl = {"vm.swappiness": 10 + number, "vm.max_map_count": 262144, "net.core.somaxconn": 8192}
    return {"sysctl": sysctl, "kernel-modules": {"load": ["tun"], "blacklist": ["nouveau"]}, **ISOLATED}


@pytest.fixture(scope="module")
def launch(tmp_path_factory):
    """Run a playbook of the guide's project on six hosts, each in a pool of its own."""
    scratch = tmp_path_factory.mktemp("output")
    sections = {name: section(number) for number, name in enumerate(NAMES)}
    hosts = build(scratch, sections, variables={name: {"bcd_pool": name} for name in NAMES})
    shutil.copytree(CHECKOUT / "docs/awx-project", scratch / "project")

    def run(playbook: str, options: str = "", **variables: str) -> Job:
        job = Awx(scratch, {}, {}).run(playbook, f"-i {hosts.inventory} {options}", **variables)
        assert job.status == "successful", job.printed()
        return job

    return run


def page(job: Job) -> list[str]:
    return [line for event in job.events for line in plain_lines(shown_text(event))]


def test_every_line_of_a_plan_for_six_hosts_can_be_read(launch):
    job = launch("plan", "--diff")  # as the template has it

    assert lost_lines(job.events) == []
    lines = page(job)
    for number, name in enumerate(NAMES):
        assert f"{name}-01 would:" in lines
        assert f"{name}-01 (end of the diff):" in lines
        assert f"+vm.swappiness = {10 + number}" in lines
    assert sum(line.endswith("cpu: Regenerate /boot/grub/grub.cfg with update-grub") for line in lines) == 6


@pytest.mark.matrix
def test_every_line_of_a_maintenance_preview_can_be_read(launch):
    job = launch("reboot", "--check", bcd_reboot_request="december")

    assert lost_lines(job.events) == []
    lines = page(job)
    first = next(number for number, line in enumerate(lines) if line.startswith("Reboot (6): "))
    last = next(number for number, line in enumerate(lines) if line.startswith("Next: "))
    preview = lines[first : last + 1]
    assert len("\r\n".join(preview)) > EVENT_STDOUT_MAX_BYTES_DISPLAY
    assert {f"  wave 1: {name}-01" for name in NAMES} <= set(preview)


@pytest.mark.matrix
@pytest.mark.parametrize("playbook", ["plan", "rollout", "converge", "status", "doctor", "health"])
def test_no_playbook_loses_a_line(launch, playbook):
    options = "--check --diff" if playbook in ("rollout", "converge") else ""
    assert lost_lines(launch(playbook, options).events) == []
