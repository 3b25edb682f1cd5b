# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`reboot_now` is false while a reboot would end running work, and the result names that work."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients import running
from tests.unit.fakes.tenants import start_guest
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.slurm_node import JOB
from tests.unit.lived_in.test_holds import serve_on_hold
from tests.unit.lived_in.test_next_boot import ARGUMENT
from tests.unit.lived_in.workloads import LOGIN, add, bench, start_on_gpu, start_service

LAB = "python3 /bin/jupyter-lab"
KERNEL = "python3 -m ipykernel_launcher -f kernel.json"


def in_login(host, command):
    return add(host, LOGIN, command, parent=add(host, LOGIN, "-bash"))


def compute_in_login(host):
    host.machine.occupy(1, in_login(host, "gmx mdrun"), "gmx")


def work_of(result):
    [wait] = result["units"][0]["pending"]
    return "; ".join(wait.get("running_work", ()))


JOBS = {
    "train.py in container train": lambda host: start_on_gpu(host, "train.py"),
    "embed.py in container train": lambda host: start_on_gpu(host, "embed.py", restart="always"),
    "main.py in service model.service": lambda host: start_service(host, "main.py"),
    "train.py in a login": lambda host: in_login(host, "python3 train.py"),
    "first in container bench": lambda host: bench(host, "python3 train.py", gpu=""),
    "in container bench": lambda host: bench(host, LAB, KERNEL, gpu="", call="running\n"),
    "(gmx)": compute_in_login,
    "virtual machine build": lambda host: start_guest(host, 7001, "build", "0000:99:00.0"),
}
NO_JOBS = {
    "only servers": lambda _host: None,
    "a shell": lambda host: add(host, LOGIN, "-bash"),
    "an editor": lambda host: in_login(host, "vim train.py"),
    "a monitor": lambda host: in_login(host, "watch df"),
    "an idle notebook": lambda host: bench(host, LAB, KERNEL, gpu=""),
}


@on("docker")
@pytest.mark.parametrize("name", JOBS)
def test_a_job_keeps_the_host_up(host, admin, site, name):
    JOBS[name](host)
    for check in (True, False):
        result = admin.converge(ARGUMENT, check=check)
        assert result["reboot_required"]
        assert result["reboot_now"] is False
        assert name in work_of(result)
    assert "msg" not in result  # only the reboot is missing
    assert f"A reboot now would end {work_of(result)}." in printed(result)
    assert "Once that work has ended" in printed(result)
    assert site.run_module("kernel_arguments", False, {"arguments": ["nosmt"]})["reboot_now"] is False


@on("docker")
@pytest.mark.parametrize("name", NO_JOBS)
def test_other_programs_do_not(host, admin, name):
    NO_JOBS[name](host)
    result = admin.converge(ARGUMENT)
    assert work_of(result) == ""
    assert result["reboot_now"]


@on("docker")
def test_a_gpu_server_that_the_boot_would_not_start_keeps_the_host_up(host, admin):
    host.run_container("chat", "vllm", "", "1", computes=True, restart="no")
    assert "vllm" in work_of(admin.converge(ARGUMENT))


@on("docker")
def test_the_workload_of_a_hold_is_a_server_or_a_job_like_any_other(host, site):
    serve_on_hold(site)
    assert site.admin.converge(ARGUMENT, keep_units=True)["reboot_now"]
    assert "serve" in work_of(site.admin.converge(ARGUMENT, keep_units=True, jobs=["serve"]))


@on("slurm")
def test_a_slurm_job_counts_and_an_idle_node_does_not(host, admin):
    assert f"Slurm job {JOB}" in work_of(admin.converge(ARGUMENT))
    host.node.change(jobs={})
    host.finish("python3")
    assert admin.converge(ARGUMENT)["reboot_now"]


@on("kubernetes", "operator")
def test_only_pods_that_have_a_gpu_or_are_jobs_count(host, admin):
    assert "pod default/" in work_of(admin.converge(ARGUMENT))
    host.drain_pods()
    host.run_pod("web", owner="ReplicaSet")
    assert work_of(admin.converge(ARGUMENT)) == ""
    host.run_pod("report", owner="Job")
    assert work_of(admin.converge(ARGUMENT)) == "pod default/report"


@on("workstation")
def test_an_idle_desktop_reboots(admin):
    assert work_of(admin.converge(ARGUMENT)) == ""


@on("docker")
def test_a_pass_without_a_reboot_looks_for_no_work(admin, monkeypatch):
    searches = []
    monkeypatch.setattr(running, "find_running_work", lambda host, *_given: searches.append(host) or [])
    admin.converge({"sysctl": {"vm.swappiness": 1}})
    assert searches == []
    admin.converge(ARGUMENT)
    assert len(searches) == 1
