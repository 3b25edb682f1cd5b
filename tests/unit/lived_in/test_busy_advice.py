# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit that waits for its users is offered a rollout only if that rollout finishes."""

from __future__ import annotations

import pytest

from tests.gpu.nodes import address
from tests.unit.fakes.tenants import Tenants, start_guest
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.host import TOOLKIT as TOOLKIT_PACKAGE
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import HALVES, MPS, SECOND_GPU, TOOLKIT, apply, new_driver, on
from tests.unit.lived_in.steering import after, follow, kill
from tests.unit.lived_in.test_driver_advice import roll_out_as_advised
from tests.unit.lived_in.test_holds import serve_on_hold
from tests.unit.lived_in.test_toolkit_version import NEW, toolkit
from tests.unit.lived_in.test_waiting_changes import run_agent

pytestmark = [pytest.mark.slow, pytest.mark.sampled]


@pytest.mark.parametrize(
    ("host", "section"),
    [("docker", MPS), ("docker", SECOND_GPU), ("kubernetes", MPS), ("operator", HALVES), ("slurm", MPS)],
    indirect=["host"],
)
def test_the_printed_rollout_ends_a_wait_for_workloads(admin, site, section):
    assert_done(roll_out_as_advised(site, printed(admin.converge(section)), section))


@on("docker")
def test_the_printed_rollout_changes_the_toolkit_under_containers(host, admin, site):
    host.apt.offer([TOOLKIT_PACKAGE._replace(version=f"{NEW}-1")])
    apply(admin, toolkit())
    section = toolkit(version=NEW)

    assert_done(roll_out_as_advised(site, printed(admin.converge(section)), section))
    assert host.version_of(TOOLKIT_PACKAGE.name) == NEW


@on("docker")
def test_a_new_driver_loads_once_everything_that_the_wait_names_has_stopped(host, admin):
    section = new_driver(host)
    assert "Stop everything that uses the GPUs" in printed(admin.converge(section, spare_driver=False))

    for container in host.containers:
        host.play(("docker", "stop", container.name))
    host.play(("systemctl", "stop", "netdata.service"))

    assert admin.converge(section)["state"] == "converged"


@on("docker")
def test_the_mig_wait_has_a_line_for_each_part_and_names_the_service_of_a_monitor(admin):
    result = admin.converge(HALVES)

    cause, users, recreate, again = printed(result).partition(" waits: mig-layout: ")[2].splitlines()
    assert cause == "Workloads use GPU 0, GPU 1; they are repartitioned once those end."
    assert "(netdata) of netdata.service has /dev/nvidia0 open" in users
    assert "docker rm" in recreate
    assert again.endswith(f"--limit {NAME}")
    assert not any("\n" in wait["message"] for unit in result["units"] for wait in unit["pending"])


@on("docker")
def test_no_rollout_is_offered_if_a_container_would_lose_its_gpu(admin, site):
    assert "rollout" not in printed(admin.converge(HALVES))
    assert site.run("rollout", section=HALVES).stats["reasons"] == {NAME: "DevicesWouldBeLost"}


@on("docker")
@pytest.mark.parametrize("section", [MPS, SECOND_GPU, {"nvidia-driver": {"branch": "580"}}], ids=str)
def test_no_rollout_is_offered_on_a_host_with_a_virtual_machine(host, admin, site, section):
    start_guest(host, 90000, "router", address(host.machine.cards[0]))
    advice = printed(admin.converge(section))

    assert "waits" in advice
    assert "rollout" not in advice
    assert "virtual machine" in site.run("rollout", section=section).summary


@on("docker")
def test_no_rollout_is_offered_that_an_x_server_would_stop(host, admin, site, tmp_path):
    Tenants(host, host.machine.cards[1], tmp_path).client()

    assert "Xorg" in site.run("rollout", section=SECOND_GPU, check=True).summary
    assert "rollout" not in printed(admin.converge(SECOND_GPU))


@on("docker")
def test_the_printed_rollout_keeps_a_hold_on_another_gpu(admin, site):
    serve_on_hold(site)
    section = {**TOOLKIT, **SECOND_GPU}

    assert_done(roll_out_as_advised(site, printed(admin.converge(section)), section))
    assert site.host.faults() == []


@on("docker")
def test_the_rollout_that_the_agent_names_changes_the_driver(host, admin, site):
    for container in host.containers:
        container.driver = "cdi"
        host.start(container)
    admin.converge(new_driver(host), spare_driver=True)

    assert_done(follow(site, run_agent(), section=new_driver(host)))


@on("docker")
def test_the_status_names_the_run_that_finishes_a_planned_rollout(host, admin, site):
    host.run_container("train", "python3", "cdi", "1", computes=True)
    site.run("rollout", section=new_driver(host))
    host.play(("docker", "stop", "train"))
    host.containers.pop()

    assert_done(follow(site, admin.module("host_status")["rollout"]["message"], section=new_driver(host)))


@on("docker")
def test_the_status_names_the_task_file_of_an_unfinished_patch_as_patch_does(admin, site):
    site.host.put("/run/reboot-required", "")
    tasks = site.task_file("firmware.yml", lambda: None)
    site.run("patch", bcd_reboot_patch_tasks=tasks, hook=after("firmware.yml", kill))
    site.clock.sleep(86400)
    site.host.unix += 86400
    advice = admin.module("host_status")["rollout"]["message"]

    assert f"bettercompute.bcd.patch --limit HOST -e bcd_patch_tasks={tasks}" in advice
    assert_done(follow(site, advice))
