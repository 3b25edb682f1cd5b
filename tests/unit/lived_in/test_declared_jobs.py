# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declarations of pods, and of jobs without a GPU."""

from __future__ import annotations

import re
from functools import partial

import pytest
import yaml

from tests.unit.lived_in.host import NAME, LivedInHost
from tests.unit.lived_in.long_jobs import end_job
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.workloads import line, run_python

JOB_LABEL = {"bcd.dev/workload": "job"}


def start_backup(host):
    host.services.add("backup.service", active=True)
    return host.spawn("restic", cgroup="/system.slice/backup.service")


def kernel_change(site):
    return partial(site.run, "rollout", section={"kernel-arguments": {"arguments": ["mitigations=off"]}})


def reset_by_reboot(site):
    site.host.open_gpus("nvtop")
    return partial(site.run, "reset", gpus=["0"], allow_reboot=True)


@pytest.mark.safeguard
@on("docker")
@pytest.mark.parametrize("job", [patch, kernel_change, reset_by_reboot])
def test_a_job_without_a_gpu_blocks_a_reboot_until_the_override(host, site, job):
    host.run_container("export", "pg_dump", "", "", labels=JOB_LABEL)
    start_backup(host)
    run_job = partial(job(site), jobs="back*")
    before = snapshot(host)

    reason = run_job().stats["left_out"][NAME]

    assert snapshot(host) == before
    assert "container export, service backup.service" in reason
    assert_done(run_job(**dict(re.findall(r"extra variable (\w+)=(true)", reason))))


@pytest.mark.slow
@on("docker")
def test_a_job_does_not_block_a_reload_of_the_driver(host, site):
    pid = start_backup(host)
    run = driver_change(site)(jobs="backup")
    assert_done(run)
    assert host.pids["restic"] == pid
    assert "backup.service" in line(run, "Blocks a reboot")
    assert not line(run, "Will not come back after a reboot")


@pytest.mark.slow
@on("docker")
def test_a_job_that_starts_during_the_drain_blocks_the_patch(host, site):
    tasks = site.task_file("drain.yml", lambda: start_backup(host))
    run = patch(site)(jobs="backup", drain_tasks=tasks, drain_timeout=0)
    assert "service backup.service" in line(run, "Skipped")
    assert "restic" in host.pids


@pytest.mark.slow
@on("slurm")
def test_a_pattern_for_everything_does_not_wait_for_the_systems_services(host, site):
    host.spawn("chronyd", cgroup="/system.slice/chrony.service")
    assert_done(patch(site)(jobs="*", pause_services="netdata"))


@pytest.mark.slow
@on("slurm")
def test_a_job_does_not_undo_a_kept_drain(host, site):
    host.sleep = partial(LivedInHost.sleep, host)
    run_job = patch(site, jobs="backup", keep_draining=True, slurm_timeout=0, drain_timeout=0)
    run_job()
    end_job(host)
    start_backup(host)

    assert "service backup.service" in line(run_job(), "Waiting")
    assert host.node["drain"]
    assert_done(run_job(ignore_declared_jobs=True))


@pytest.mark.slow
@on("docker")
def test_an_undeclared_program_is_said_to_start_over(host, site):
    host.run_container("invoices", "python3", "", "")
    run_python(host, "import_invoices.py")
    run_job = patch(site)
    assert "import_invoices" not in run_job(check=True, servers="invoices").printed

    run = run_job()

    assert line(run, "Starts over after a reboot").endswith(": python3 import_invoices.py in container invoices.")
    assert line(run, "Started over").endswith(": python3 import_invoices.py in container invoices.")
    assert "invoices" not in re.search("Restored .*", run.printed)[0]


def add_pod(host, name, owner, policy, **metadata):
    host.cluster.pod(name, NAME, owner=owner)
    pod = host.cluster.pods["default", name]
    pod["spec"]["restartPolicy"] = policy
    pod["metadata"].update(metadata)


@pytest.mark.slow
@on("kubernetes")
@pytest.mark.parametrize("keeps_drain", [True, False])
def test_the_printed_line_lets_endless_pods_leave(host, site, keeps_drain):
    add_pod(host, "share-manager-pvc-1", "ShareManager", "Never")
    add_pod(host, "virt-launcher-web-wn5v4", "VirtualMachineInstance", "Never", generateName="virt-launcher-web-")
    run_job = patch(site, keep_draining=keeps_drain, job_timeout=0)

    summary = run_job(bcd_maintenance_servers="*").summary

    variables = yaml.safe_load(re.search("If they are servers, set (.*) in ", summary)[1])
    assert variables == {
        "bcd_maintenance_servers": ["*", "default/share-manager-pvc-1", "default/virt-launcher-web-?????"]
    }
    assert_done(run_job(**variables))


@pytest.mark.safeguard
@on("kubernetes")
@pytest.mark.parametrize(("labels", "jobs"), [(JOB_LABEL, ""), ({}, "default/queue-*")])
def test_a_rollout_evicts_no_declared_job_until_the_override(host, site, labels, jobs):
    add_pod(host, "queue-0", "StatefulSet", "Always", labels=labels)
    run_job = driver_change(site, jobs=jobs, servers="*/*", job_timeout=0, wait_for_jobs=False)

    assert "variable bcd_rollout_ignore_declared_jobs=true" in line(run_job(), "Skipped")
    assert ("default", "queue-0") in host.cluster.pods
    assert_done(run_job(ignore_declared_jobs=True))


@on("docker")
def test_a_users_own_service_can_be_a_declared_job(host, site):
    host.spawn("restic", cgroup="/user.slice/user-1000.slice/user@1000.service/app.slice/backup.service")
    run = patch(site)(jobs="backup")
    assert "would end these jobs: service backup.service" in run.summary
    assert "restic" in host.pids
