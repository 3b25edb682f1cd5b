# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Work that has no GPU open: the switch spares it, and a reboot or a named pause that ends it says so."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Unreadable
from tests.unit.fakes.container_host import DAEMON
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.workloads import (
    CHECKED,
    IN_AWAIT,
    LOGIN,
    add,
    bench,
    line,
    repair,
    set_command,
)

pytestmark = [pytest.mark.slow, on("docker")]
LAB, KERNEL = "python3 /bin/jupyter-lab", "python3 -m ipykernel_launcher -f kernel.json"
HOUR = 360_000


def loop_in_first_shell(host):
    pid = bench(host, "bash")
    host.put(f"/proc/{pid}/task/{pid}/children", "99999 ")


def thread_in_kernel(host):
    pid = bench(host, LAB, KERNEL)
    host.put(f"/proc/{pid}/task/99999/stat", "99999 (python3) R" + " 1" * 50)


BUSY = {
    "in the first shell": lambda host: bench(host, "bash", "rsync -a store:/data /data"),
    "by exec": lambda host: bench(host, "ollama serve", "ollama pull llama", by_exec=True),
    "unlike the check": lambda host: bench(host, "ollama serve", "curl -O store/a", by_exec=True, container=CHECKED),
    "in a terminal": lambda host: bench(host, LAB, "bash -l", "make"),
    "from a cell": lambda host: bench(host, LAB, KERNEL, "wget store/a"),
    "over ssh": lambda host: bench(host, "/usr/sbin/sshd -D", "sshd:~root@pts/0", "-bash", "tar xf /tmux/a.tar"),
    "left by nohup": lambda host: bench(host, "tail -f /dev/null", "wget store/a", session=4711),
    "late daemon": lambda host: bench(host, "tini -- start", "ollama serve", session=None, started=HOUR),
    "between two runs": lambda host: bench(host, "bash /sweep.sh", "sleep 60"),
    "loop": loop_in_first_shell,
    "cell computes": lambda host: bench(host, LAB, KERNEL, call="running\n"),
    "cell awaits": lambda host: bench(host, LAB, KERNEL, call=IN_AWAIT),
    "kernel's thread": thread_in_kernel,
    "unknown kernel": lambda host: bench(host, LAB, "R --slave -e IRkernel::main()"),
    "batch program": lambda host: bench(host, "sh -c prepare", "gmx grompp"),
}
IDLE = {
    "prompt": lambda host: bench(host, "sleep infinity", "bash", "sudo -i", "-bash", by_exec=True),
    "viewer": lambda host: bench(host, "bash", "tmux new", "-zsh", "watch df", "df"),
    "zombie": lambda host: set_command(host, bench(host, "sleep infinity", "wget store/a", session=4711)),
    "ssh": lambda host: bench(host, "tini -- /usr/sbin/sshd -D", "/usr/sbin/sshd -D", "sshd:~root@pts/0", "-bash"),
    "entrypoint's daemon": lambda host: bench(host, "bash", "/usr/sbin/sshd", session=None, started=200),
    "entrypoint sleeps": lambda host: bench(host, "docker-init -- /start.sh", "bash /start.sh", "sleep infinity"),
    "entrypoint tails": lambda host: bench(host, "bash /start.sh", "tail -f /dev/null"),
    "check": lambda host: bench(host, "ollama serve", "curl -f localhost/health", by_exec=True, container=CHECKED),
    "kernel": lambda host: bench(host, LAB, KERNEL, "python3 -c from~multiprocessing.resource_tracker~import~main"),
    "language server": lambda host: bench(host, LAB, "python3 -m pylsp"),
    "tensorboard": lambda host: bench(host, LAB, KERNEL, "python3 /bin/tensorboard", "/data_server/bin/server"),
    "restart policy": lambda host: bench(host, "jellyfin", container={"restart": "unless-stopped"}),
}


@pytest.mark.parametrize("kind", BUSY)
@pytest.mark.parametrize("job", [driver_change, patch])
def test_work_in_a_gpu_container_keeps_the_host_untouched(host, site, job, kind):
    run_job = job(site)
    BUSY[kind](host)
    before = snapshot(host)
    assert "The host is in use: container bench" in run_job().summary
    assert snapshot(host) == before


@pytest.mark.parametrize("kind", IDLE)
def test_an_idle_container_is_paused(host, site, kind):
    IDLE[kind](host)
    preview = driver_change(site)(check=True)
    assert "container bench" in line(preview, "Pause")
    assert "not come back" not in preview.printed


@pytest.mark.parametrize("job", [driver_change, repair])
def test_the_pause_of_a_named_container_names_what_it_ends(host, site, job):
    bench(host, "bash", "make TOKEN=hunter2", "cc1plus")
    run_job = partial(job(site), pause_containers="bench")
    lost = ": make in container bench, which someone started by hand."
    assert line(run_job(check=True), "Will not come back").endswith(lost)
    assert line(run_job(), "Did not come back").endswith(lost)


def test_a_reboot_names_the_work_that_has_no_gpu(host, site):
    bench(host, "postgres", "pg_dump", gpu="", by_exec=True)
    add(host, LOGIN, "rsync -a a b", add(host, LOGIN, "-bash"))
    add(host, LOGIN, "docker compose logs -f")
    service = "/system.slice/jupyter.service"
    add(host, service, LAB)
    add(host, service, "wget store/a", session=4711, started=HOUR)  # by nohup
    host.links["/proc/self"] = str(add(host, LOGIN.replace("-7", "-8"), "python3 AnsiballZ.py"))
    lost = (
        ": pg_dump in container bench, rsync in a login of user 1000, wget in service jupyter.service, "
        "which someone started by hand."
    )
    assert "nothing is left to do" in driver_change(site)().summary  # it only reloads
    job = patch(site)
    assert line(job(check=True), "Will not come back after a reboot").endswith(lost)
    assert line(job(), "Did not come back").endswith(lost)


def test_a_run_says_if_it_cannot_read_the_users_programs(host, site, monkeypatch):
    pid, read = add(host, LOGIN, "-bash"), host.read

    def deny_children(path):
        if path == f"/proc/{pid}/task/{pid}/children":
            raise Unreadable(f"Cannot read {path}.")
        return read(path)

    monkeypatch.setattr(host, "read", deny_children)
    assert "Cannot tell whether a job runs" in line(patch(site)(), "Skipped")
    job = patch(site, ignore_declared_jobs=True)
    preview = job(check=True)
    assert "cannot be listed" in line(preview, "Will not come back")
    assert "cannot be listed" in line(preview, "Will not come back after a reboot")
    assert "cannot be listed" in line(job(), "Did not come back")


@pytest.mark.quick
def test_docker_is_not_restarted_under_a_users_work(host, site):
    host.put(DAEMON, "{}")  # without CDI
    host.containers.pop(2)
    host.boot()
    bench(host, "postgres", "pg_dump", gpu="", by_exec=True)
    before = snapshot(host)
    job = partial(site.run, "rollout", section={"container-toolkit": {"cdiOnly": False}})
    assert "In container bench, pg_dump looks like" in job().summary
    assert snapshot(host) == before
    assert_done(job(bcd_maintenance_pause_containers=["bench"]))


@pytest.mark.safeguard
@pytest.mark.parametrize(("jobs", "finishes"), [(1, True), (99, False)])
def test_the_driver_never_changes_under_a_container_that_the_pause_has_spared(host, site, monkeypatch, jobs, finishes):
    notebook, run_module, left = host.containers[0], site.run_module, iter(range(jobs, -1, -1))

    def work_during_a_pause(name, check, options):
        if options.get("request") == "pause_clients" and next(left, 0):
            add(host, f"/system.slice/docker-{notebook.id}.scope", "ls")
        result = run_module(name, check, options)
        host.end("ls")
        return result

    monkeypatch.setattr(site, "run_module", work_during_a_pause)
    summary = driver_change(site)().summary
    assert ("nothing is left to do" if finishes else "Jobs keep starting in container notebook") in summary
    assert notebook.library == host.machine.library
    assert host.faults() == []


@pytest.mark.parametrize(("state", "command"), [("active", "python3 train.py"), ("activating", "label-mail")])
def test_a_job_without_a_gpu_does_not_stop_with_the_server_that_it_requires(host, site, state, command):
    host.add_model_server()
    host.boot()
    host.services.add("nightly.service", active=True)
    host.services.loaded["nightly.service"] = "[Unit]\nRequires=ollama.service\n"
    add(host, "/system.slice/nightly.service", command)
    host.services.state["nightly.service"] = state
    assert "Pausing ollama.service would stop nightly.service too" in driver_change(site)().summary
