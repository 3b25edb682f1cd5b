# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""After converge was told to install another driver under a training run, both of its printed ways out work.

Docker and apt are real. The driver's packages, modprobe and nvidia-smi are stand-ins.
"""

from __future__ import annotations

import re

import pytest

from tests.real.container import run_with_reboots
from tests.real.docker.test_declared_workloads import CUDA, start
from tests.real.docker.test_restart_workloads import GPU, NEWEST, OLD, converged_host, units
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix
QUICK = {"bcd_rollout_verify_gpus": False, "bcd_rollout_stable_time": 5}
FORCE = ("-e", "bcd_converge_spare_driver=false")


def test_the_rollback_repairs_the_host_and_the_rollout_finishes_the_change():
    with converged_host({}) as host:
        login = Login(host)
        new = units(branch="590")
        host.docker_run("model", f"--device={GPU}", "--stop-signal=KILL", "--label=bcd.dev/workload=server")
        host.write("/site/train.sh", "sleep 9999; exit\n")
        start(host, "train", "none", f"{CUDA}; exec /bin/sh train.sh", f"--device={GPU}")
        assert "bettercompute.bcd.rollout" in login.play("plan", bcd_converge_units=new, bcd_report_dir="").messages

        forced = login.converge(new, *FORCE)
        advice = " ".join(warning for task in forced.tasks for warning in task["warnings"])
        assert "bettercompute.bcd.reboot" not in advice
        assert 'set branch: "580" and run again' in advice
        back = login.converge(units(branch="580"))
        assert back.state == "CONVERGED", back.message
        host.run("docker restart model")
        assert f"libnvidia-ml.so.{OLD} " in host.docker_exec("model", "cat /proc/mounts")
        assert "train.sh" in host.run("docker top train").stdout

        assert login.converge(new, *FORCE).state == "PROGRESSING"
        host.run("docker stop train")
        settings = dict(re.findall(r"-e (bcd_rollout_\w+)=(\w+)", advice))
        run = run_with_reboots(lambda: login.play("rollout", bcd_converge_units=new, **settings, **QUICK), host)
        assert "Changed and verified (1)" in run.messages, run.messages
        assert f"libnvidia-ml.so.{NEWEST} " in host.docker_exec("model", "cat /proc/mounts")
