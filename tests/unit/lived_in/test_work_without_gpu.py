# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No reboot ends a guest, a training run or a running notebook cell, although none of them has a GPU."""

from __future__ import annotations

import re
from functools import partial

import pytest

from tests.unit.fakes import sick_host
from tests.unit.fakes.tenants import end_process
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, driver_change, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.test_declared_jobs import kernel_change, reset_by_reboot
from tests.unit.lived_in.test_guests import DECLARED, PID, start
from tests.unit.lived_in.test_next_boot import ARGUMENT
from tests.unit.lived_in.test_reboot_spares_work import KERNEL, LAB, in_login, work_of
from tests.unit.lived_in.workloads import LOGIN, add, bench, line

pytestmark = pytest.mark.slow
USERS_SLICE = "/user.slice/user-1000.slice/user@1000.service"
CODE_SERVER = "node /usr/lib/code-server/out/node/entry /home/alice/train.py"


def patch(site):
    site.host.put("/run/reboot-required", "")
    return partial(site.run, "patch")


def reboot(site):
    site.admin.converge(ARGUMENT, keep_units=True)
    return partial(site.run, "reboot")


def driver_change_by_reboot(site):
    site.host.open_gpus("nvtop")
    return driver_change(site)


def ecc_change(site):
    return partial(site.run, "rollout", section={"gpu-settings": {"ecc": False}})


REBOOTS = [patch, reboot, kernel_change, driver_change_by_reboot, ecc_change, reset_by_reboot]


def start_guest_in_container(host):
    container = host.run_container("windows", "tini", "", "", restart="always")
    start(host, "desk", cgroup=f"/system.slice/docker-{container.id}.scope")


def start_cell(host, parent):
    add(host, "/system.slice/lab.service", KERNEL, add(host, "/system.slice/lab.service", parent))


JOBS = {
    "python3 train.py in a login": lambda host: in_login(host, "python3 train.py"),
    "python3 train.py in container bench": lambda host: bench(host, "sh -c run", "python3 train.py", gpu=""),
    "torchrun in service tune.service": lambda host: add(host, "/system.slice/tune.service", "torchrun main.py"),
    "train.py in service cron.service": lambda host: add(host, "/system.slice/cron.service", "python3 train.py"),
    "train.py in container aaaaaaaaaaaa": lambda host: add(
        host, f"{USERS_SLICE}/user.slice/libpod-{'a' * 64}.scope", "python3 train.py"
    ),
    "train.py in service app-pycharm@1.service": lambda host: add(
        host, f"{USERS_SLICE}/app.slice/app-pycharm@1.service", "python3 train.py"
    ),
    "python3 finetune.py": lambda host: add(host, "/system.slice/run-r7.scope", "python3 finetune.py"),
    "ipykernel_launcher in container bench": lambda host: bench(host, LAB, KERNEL, gpu="", call="running\n"),
    "ipykernel_launcher in service lab.service": lambda host: start_cell(host, "python3 /bin/papermill report.ipynb"),
    "virtual machine desk": start_guest_in_container,
}


def start_editors(host):
    in_login(host, "vim train.py")
    add(host, LOGIN, "tmux new -s train")
    bench(host, "tmux new -s train", "bash", "less train.py", gpu="")
    editor = "/system.slice/code-server@alice.service"
    add(host, editor, "vim train.py", add(host, editor, "bash", add(host, editor, CODE_SERVER)))
    add(host, "/system.slice/tensorboard.service", "python3 /bin/tensorboard --logdir train")
    add(host, "/system.slice/rclone.service", "rclone mount store:train /mnt/train")
    for name in ("code-server@alice", "tensorboard", "rclone"):
        host.services.add(f"{name}.service", active=True)


@pytest.mark.safeguard
@on("docker")
@pytest.mark.parametrize("job", REBOOTS)
def test_a_guest_keeps_its_host_untouched_until_it_is_declared_a_server(host, site, job):
    run_job = job(site)
    start(host)
    before = snapshot(host)

    run = run_job()

    assert run.stats["reasons"] == {NAME: "JobsRunning"}
    assert '_servers: ["router"]' in run.stats["left_out"][NAME]
    assert snapshot(host) == before
    assert_done(run_job(**DECLARED))


@pytest.mark.safeguard
@on("docker")
@pytest.mark.parametrize("job", REBOOTS)
def test_a_training_run_keeps_its_host_untouched_until_the_printed_override(host, site, job):
    run_job = job(site)
    in_login(host, "python3 train.py")
    before = snapshot(host)

    reason = run_job().stats["left_out"][NAME]

    assert "python3 train.py in a login" in reason
    assert snapshot(host) == before
    assert_done(run_job(**dict(re.findall(r"extra variable (\w+)=(true)", reason))))


@on("docker")
@pytest.mark.parametrize("name", JOBS)
def test_patch_and_reboot_now_see_the_same_jobs(host, admin, site, name):
    JOBS[name](host)
    assert name in patch(site)(check=True).stats["left_out"][NAME]
    assert name in work_of(admin.converge(ARGUMENT))


@on("docker")
@pytest.mark.parametrize("job", [patch, reboot, driver_change_by_reboot, reset_by_reboot])
def test_a_server_with_vllm_editors_and_a_mount_needs_no_option(host, site, job):
    run_job = job(site)
    start_editors(host)
    assert_done(run_job())
    assert "vllm" in host.pids


@on("docker")
def test_a_server_on_ray_is_rebooted_with_the_printed_declaration(host, site):
    bench(host, "ray start --head --block", "/opt/ray/raylet", gpu="", container={"restart": "always"})
    run_job = patch(site)
    assert 'bcd_patch_servers: ["bench"]' in run_job().stats["left_out"][NAME]
    assert_done(run_job(bcd_patch_servers="bench"))


@on("docker")
def test_work_that_needs_no_reboot_goes_on_beside_them(host, site):
    start(host)
    host.put("/etc/libvirt/qemu/router.xml", "")
    in_login(host, "python3 train.py")
    boot = host.boot_id()
    assert_done(driver_change(site)())
    assert_done(site.run("reset", gpus=["0"]))
    assert host.boot_id() == boot


@on("docker")
def test_a_reset_that_has_not_helped_reboots_under_no_guest(host, site):
    start(host)
    boot = host.boot_id()
    sick_host.xid(host, 0, 119)
    hook = after("gpu_reset", lambda: sick_host.xid(host, 0, 119))

    run = site.run("reset", hook=hook, allow_reboot=True, drain_timeout=0)

    assert "cannot be rebooted: A reboot would end these virtual machines: router" in run.stats["failed"][NAME]
    assert host.boot_id() == boot


@on("docker")
def test_a_rollout_fails_if_a_guest_that_is_a_server_stays_down(host, site):
    start(host)
    run = kernel_change(site)(hook=after("reboot", lambda: end_process(host, PID)), **DECLARED)
    assert "virtual machine router no longer runs" in run.stats["failed"][NAME]


@on("slurm")
def test_a_program_that_may_belong_to_a_slurm_job_is_awaited_with_that_job(host, site):
    in_login(host, "srun python3 train.py")
    run = patch(site)(keep_draining=True, slurm_timeout=0)
    assert line(run, "Waiting")
    assert host.node["drain"]
