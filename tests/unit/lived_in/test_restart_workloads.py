# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One switch restarts a Docker server's workloads, and the preview and the summary say what becomes of the others."""

from __future__ import annotations

import re
from functools import partial
from itertools import product

import pytest

from tests.manual import readme_units
from tests.shown_output import assert_shown, excerpt
from tests.unit.fakes import sick_host
from tests.unit.fakes.container_host import DAEMON
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.maintenance import assert_done, assert_works, driver_change, patch, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.workloads import (
    JOBS,
    LISTENER,
    line,
    repair,
    run_python,
    start_on_gpu,
    start_pair,
    start_service,
)
from tests.unit.maintenance.support.clock import Killed

pytestmark = [pytest.mark.slow, on("docker")]
WORKLOADS = "container llm-serve-1, container notebook, container transcoder"


def reboot_for_a_unit(site):
    site.admin.converge({"kernel-arguments": {"arguments": ["pci=realloc"]}})
    return partial(site.run, "reboot")


@pytest.fixture
def database(host):
    container = host.run_container("database", "postgres", "", "")
    pid = host.pids["postgres"]
    host.put(f"/proc/{pid}/net/tcp", LISTENER.format(port=5432))
    host.links[f"/proc/{pid}/fd/9"] = "socket:[4711]"
    return container


@pytest.mark.parametrize("job", [driver_change, repair, patch, reboot_for_a_unit])
def test_a_job_finishes_in_one_run_and_all_containers_run(host, site, database, job):
    before, run_job = host.site_state(), job(site)
    preview = run_job(check=True)
    assert WORKLOADS in line(preview, "Pause")
    assert "container database" in line(preview, "Start again after a reboot")
    assert not line(preview, "Will not come back after a reboot")

    run = run_job()
    assert_done(run)
    assert "nothing is left to do" in run.summary
    assert database.program in host.pids
    assert_works(site, before)


@pytest.mark.usefixtures("database")
def test_the_manuals_preview(site):
    preview = site.run("rollout", section=readme_units("595"), check=True)
    assert_shown("restart-workloads", excerpt(preview.last_screen, "^Drain", until="^Next"))


def test_the_skipped_run_names_the_switch(site):
    assert driver_change(site)(restart_workloads=False).advice[0] == {"bcd_rollout_restart_workloads": "true"}


def test_without_the_switch_a_database_is_named_before_and_after(host, site, database):
    job = patch(site, restart_workloads=False, pause_containers="notebook,llm-serve-1,transcoder")
    assert "container database" in line(job(check=True), "Will not come back after a reboot")
    run = job()
    assert database.program not in host.pids
    assert "container database" in line(run, "Did not come back")
    assert "nothing is left to do" not in run.summary


def test_a_later_run_starts_the_database_after_a_kill(host, site, database):
    def kill_after_reboot(name, perform):
        result = perform()
        if name == "reboot":
            raise Killed
        return result

    job = patch(site)
    job(hook=kill_after_reboot)
    assert "container database" in site.admin.module("host_status")["rollout"]["message"]
    assert_done(job())
    assert database.program in host.pids


def test_a_container_that_finishes_during_a_reload_is_not_run_again(host, site):
    backup = host.run_container("backup", "restic", "", "")

    def finish_backup(name, perform):
        if name == "gpu_verify":
            host.play(("docker", "stop", "backup"))
        return perform()

    boots = host.boots
    run = driver_change(site)(hook=finish_backup)
    assert_done(run)
    assert host.boots == boots
    assert backup.program not in host.pids
    assert "backup" not in run.summary


def test_a_temporary_container_without_a_gpu_is_named_as_lost(host, site):
    host.run_container("scratch", "sleep", "", "", is_removed_on_exit=True)
    job = patch(site)
    assert "scratch, because it was started with --rm" in line(job(check=True), "Will not come back after a reboot")
    assert "container scratch" in line(job(), "Did not come back")


@pytest.mark.parametrize(
    ("job", "kind"),
    [
        case
        for case in product([driver_change, patch, reboot_for_a_unit], JOBS)
        if case != (driver_change, "trains on request")  # test_safeguards.py has that case
    ],
)
def test_what_cannot_start_again_keeps_the_host_untouched(host, site, job, kind):
    run_job = job(site)
    JOBS[kind](host)
    before = snapshot(host)
    preview = run_job(check=True)
    assert preview.stats["left_out"] or "python3" in line(preview, "Wait")
    assert not line(preview, "Will not come back after a reboot")
    run = run_job()
    assert list(run.stats["left_out"]) == ["gpu-01"]
    assert "pause_containers=" not in run.summary
    assert snapshot(host) == before


@pytest.mark.parametrize("options", [{}, {"restart": "always"}, {"computes": False}], ids=str)
def test_a_server_of_the_site_is_restarted(host, site, options):
    start_on_gpu(host, "serve.py", "--model", "/models/pretrained/llama", **options)
    job = driver_change(site)
    assert "container train" in line(job(check=True), "Pause")
    assert_done(job())
    assert "python3" in host.pids


@pytest.mark.parametrize("in_service", [False, True])
@pytest.mark.parametrize(
    ("parent", "child"),
    [
        ("python3 -m uvicorn main:app --workers 2", "python3 -c spawn_main() --multiprocessing-fork"),
        ("/bin/bash /entrypoint.sh", "vllm serve llama"),
        ("python3 /usr/bin/supervisord", "python3 -m gunicorn main:app"),
    ],
)
def test_a_server_is_paused_with_its_wrapper_and_its_workers(host, site, parent, child, in_service):
    start_pair(host, parent, child, in_service)
    name = "service model.service" if in_service else "container train"
    assert name in line(driver_change(site)(check=True), "Pause")


@pytest.mark.parametrize("job", [driver_change, repair])
@pytest.mark.parametrize(("script", "is_paused"), [("server.py", True), ("main.py", False), ("train_server.py", False)])
def test_an_enabled_service_is_paused_only_if_it_serves(host, site, job, script, is_paused):
    run_job = job(site)
    start_service(host, script)
    assert ("service model.service" in line(run_job(check=True), "Pause")) is is_paused


def test_a_training_run_without_a_gpu_is_named_and_does_not_start_over(host, site):
    host.run_container("train", "python3", "", "")
    run_python(host, "train.py")
    job = patch(site, ignore_declared_jobs=True)
    assert "because it runs the job python3 train.py" in line(job(check=True), "Will not come back after a reboot")
    assert "container train" in line(job(), "Did not come back")


def test_a_mismatch_does_not_hide_the_job_of_a_disabled_service(host, site):
    start_service(host, "server.py")
    host.play(("systemctl", "disable", "model.service"))
    assert list(repair(site)().stats["left_out"]) == ["gpu-01"]


def test_a_repair_that_was_killed_before_its_boot_is_advised_again(host, site):
    def kill_at_reboot(name, perform):
        if name == "reboot":
            raise Killed
        return perform()

    job = repair(site)
    job(hook=kill_at_reboot)
    host.unix += 5000  # the lease ends
    site.epoch += 5000
    assert "reboot --limit HOST -e bcd_reboot_if_needed=true" in site.admin.module("host_status")["rollout"]["message"]
    assert "reboot -e bcd_reboot_if_needed=true" in site.run("reboot").summary
    assert_done(job())
    assert host.faults() == []


def test_a_job_does_not_stop_with_the_server_that_it_requires(host, site):
    host.add_model_server()
    host.boot()
    start_service(host, "main.py")
    host.services.loaded["model.service"] = "[Unit]\nRequires=ollama.service\n"
    run = driver_change(site)()
    assert "Pausing ollama.service would stop model.service too" in run.summary
    assert "python3" in host.pids


def test_the_reboot_that_converge_advises_spares_a_job_and_starts_the_database(host, site, database):
    advice = printed(site.admin.converge({"kernel-arguments": {"arguments": ["pci=realloc"]}}))
    settings = dict(re.findall(r"-e (\w+)=(\w+)", advice))
    start_on_gpu(host, "main.py")
    assert list(site.run("reboot", **settings).stats["left_out"]) == ["gpu-01"]
    host.play(("docker", "stop", "train"))
    assert_done(site.run("reboot", **settings))
    assert database.program in host.pids


def test_a_reset_pauses_only_the_users_of_its_gpu(host, site):
    sick_host.xid(host, 1, 119)
    server = host.pids["vllm"]
    preview = site.run("reset", check=True)
    assert "container notebook" in line(preview, "Pause")
    assert "llm-serve-1" not in line(preview, "Pause")
    assert_done(site.run("reset"))
    assert host.pids["vllm"] == server
    assert host.faults() == []


def test_a_restart_of_docker_pauses_the_database_too(host, site):
    host.put(DAEMON, "{}")  # without CDI
    host.containers.pop(2)
    host.boot()
    database = host.run_container("database", "postgres", "", "")
    job = partial(site.run, "rollout", section={"container-toolkit": {"cdiOnly": False}})
    assert "container database" in line(job(check=True), "Pause")
    assert_done(job())
    assert database.program in host.pids
    assert host.faults() == []


def test_the_preview_tells_a_reboot_from_a_reload(host, site):
    job = driver_change(site)
    preview = job(check=True)
    assert not line(preview, "Reboot")
    assert "if the driver cannot be unloaded" in line(preview, "May reboot")

    host.open_gpus("Xorg")
    assert "in use by Xorg" in line(job(check=True), "Reboot")
    boots = host.boots
    assert_done(job())
    assert host.boots == boots + 1
