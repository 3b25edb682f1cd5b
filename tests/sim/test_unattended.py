# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's settings for unattended runs on simulated hosts: AWX's patch day, and the reset's one reboot."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys

import pytest

from tests.awx.declare import declare
from tests.awx.launch import extra_variables, job_inventory
from tests.awx.objects import PAGE, filled, levels_of, named
from tests.awx.server import Awx, Call
from tests.manual import texts
from tests.sim import controller
from tests.sim.driver_rollout import MACHINE
from tests.sim.few_hosts import build
from tests.sim.marks import in_namespace
from tests.sim.test_patch import NEW, OUTDATED
from tests.unattended import project_files

pytestmark = [pytest.mark.newest_core, in_namespace]

[SCHEDULE] = map(json.loads, texts("awx: Patch every month", "json"))


def save(folder, files):
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text, encoding="utf-8")


def reboots(host):
    return int(host.read("/var/lib/sim/boots")) - 1


def text_of(played, rc=0):
    assert played.rc == rc, played.out + played.err
    return " ".join(played.out.split())


def run_job(hosts, variables, is_open):
    """Sync the inventory and run the project's playbook as AWX does, which passes the inventory as a script."""
    project, job = hosts.scratch, hosts.scratch / "job"
    save(project, project_files(is_open))
    sync = [sys.executable, "-m", "ansible", "inventory", "-i", hosts.inventory, "--list", "--export"]
    environment = controller.environment(str(project))
    exported = subprocess.run(sync, env=environment, input="", capture_output=True, text=True, check=True).stdout
    script = f"#!/bin/sh\ncat <<'END'\n{json.dumps(job_inventory(json.loads(exported)))}\nEND\n"
    save(job, {"hosts": script})
    (job / "hosts").chmod(0o755)
    shutil.copy(PAGE.parent / "awx-project" / "patch.yml", project)
    return text_of(controller.playbook(str(project), str(job / "hosts"), "patch.yml", "-e", json.dumps(variables)))


@pytest.mark.matrix
def test_the_schedule_patches_once_in_the_window(tmp_path):
    awx = filled(Awx())
    template = named(awx, "job_templates", "patch")
    status, _created = awx.answer(
        Call("POST", "/api/v2/schedules/", {**SCHEDULE, "unified_job_template": template["id"]})
    )
    assert status == 201
    assert declare(awx, levels_of()) == []
    scheduled = {**extra_variables(template, {}), "awx_schedule_name": SCHEDULE["name"]}
    hosts = build(tmp_path, {"gpu": None}, {"gpu": OUTDATED})

    assert "Waiting (1)" in run_job(hosts, scheduled, is_open=False)
    host = hosts.host("gpu")
    assert reboots(host) == 0

    run_job(hosts, scheduled, is_open=True)
    assert NEW in host.read("/proc/driver/nvidia/version")

    host.forget_calls()
    run_job(hosts, scheduled, is_open=True)
    assert host.calls("apt-get") == []
    assert reboots(host) == 1


@pytest.mark.matrix
def test_a_failed_reset_gets_one_reboot_outside_patch_days_window(tmp_path):
    """No GPU can be reset. The boot cures one, and CUDA keeps failing on the other until it is repaired."""
    names = ("cured", "broken")
    hosts = build(tmp_path, dict.fromkeys(names), dict.fromkeys(names, MACHINE), {it: {"bcd_pool": it} for it in names})
    save(tmp_path, project_files(is_open=False))
    cured, broken = map(hosts.host, names)
    for host in (cured, broken):
        with host.gpus() as gpus:
            gpus.nvml["reset"] = 999
            gpus.cards[0].cuda = "802" if host is broken else gpus.cards[0].cuda
            address = gpus.cards[0].pci[4:-2].lower()
        host.write("/dev/kmsg", f"4,1,1,-;NVRM: Xid (PCI:{address}): 95, pid=1, name=python, Uncontained\n")

    first = text_of(hosts.play("reset"), rc=2)
    print(first)
    assert "Reset and verified (1): cured-01" in first
    assert "Failed (1): broken-01" in first
    assert [reboots(cured), reboots(broken)] == [1, 1]

    broken.forget_calls()
    print(text_of(hosts.play("reset"), rc=2))
    assert [call for call in broken.calls("nvidia-smi") if {"-r", "--gpu-reset"} & {*call}] == []
    assert [reboots(cured), reboots(broken)] == [1, 1]

    with broken.gpus() as gpus, cured.gpus() as healthy:
        gpus.cards[0].cuda = healthy.cards[0].cuda
    broken.reboot()
    last = text_of(hosts.play("reset"))
    print(last)
    assert "verified (1): broken-01" in last
    assert reboots(broken) == 2
