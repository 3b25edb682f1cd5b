# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host that cannot finish its maintenance is skipped before the drain, and stays protected afterwards."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_plan import read_mark
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.sections import CONTAINERS, SECOND_GPU, new_driver, on
from tests.unit.maintenance.support.controller import Action

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

AGENT = "site-agent.service"


def add_agent(host):
    host.add_daemon(AGENT, lambda runs: host.open_gpus("site-agent", runs, cgroup=f"/system.slice/{AGENT}"))


def skip_reason(run):
    assert "save_unverified" not in run.by_host[NAME], "the work began"
    return run.stats["left_out"][NAME]


@on("workstation")
def test_converge_leaves_the_driver_of_a_skipped_host_to_the_next_rollout(host, site, admin):
    host.add_model_server()
    run = site.run("rollout", section=new_driver(host), restart_workloads=False)
    assert "ollama.service" in skip_reason(run)
    assert run.has_failed
    assert read_mark(host).run == ""  # so the next rollout is a new one
    admin.converge(new_driver(host))
    assert host.faults() == []
    assert site.run("rollout", section=new_driver(host), **run.advice[0]).stats["changed"] == [NAME]
    assert read_mark(host) is None


@on("workstation")
def test_a_skip_passes_on_request_unless_the_host_is_broken(host, site):
    host.add_model_server()
    rollout = partial(site.run, "rollout", section=new_driver(host), restart_workloads=False, fail_on_skipped=False)
    assert not rollout().has_failed
    host.upgrade_driver()
    assert "new GPU programs fail" in rollout().end["errors"][NAME]


@on("slurm")
def test_converge_keeps_the_driver_of_an_idle_slurm_node_in_service(host, site, admin):
    for state in ("drained", "resumed"):
        site.run_module("slurm_node", False, {"state": state, "timeout": 60})
    assert "unless the node is drained" in printed(admin.converge(new_driver(host)))
    assert host.faults() == []


@on("docker")
def test_a_monitor_blocks_only_the_layout_of_its_own_gpu(host, site):
    rollout = partial(site.run, "rollout", section=SECOND_GPU, pause_containers=CONTAINERS, dry_run=True)
    first, second = (f"/dev/nvidia{card.minor}" for card in host.machine.cards)
    host.spawn("nvtop", second)
    assert "nvtop" in skip_reason(rollout())
    host.spawn("nvtop", first)
    assert not rollout().stats["left_out"]


@on("docker")
@pytest.mark.parametrize("changes_driver", [False, True])
def test_a_layout_names_the_service_of_an_unknown_monitor(host, site, changes_driver):
    add_agent(host)
    section = {**new_driver(host), **SECOND_GPU} if changes_driver else SECOND_GPU
    rollout = partial(site.run, "rollout", section=section, pause_containers=CONTAINERS)
    assert "variable bcd_rollout_restart_workloads=true" in skip_reason(rollout(restart_workloads=False))
    assert AGENT in rollout(check=True).printed
    assert rollout(pause_services=AGENT).stats["changed"] == [NAME]
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize("change", ["driver", "layout"])
def test_a_static_cdi_spec_needs_the_toolkit_with_cdi(host, site, change):
    host.play(("systemctl", "disable", "nvidia-cdi-refresh.service", "nvidia-cdi-refresh.path"))
    for path in [path for path in host.files if "/run/cdi/" in path]:
        del host.files[path]
    assert host.play(("nvidia-ctk", "cdi", "generate", "--output=/etc/cdi/nvidia.yaml")).rc == 0
    section = new_driver(host) if change == "driver" else SECOND_GPU
    rollout = partial(site.run, "rollout", pause_containers=CONTAINERS)
    run = rollout(section={**section, "container-toolkit": {"cdi": False}})
    assert "with cdi: true." in skip_reason(run)
    assert rollout(section={**section, "container-toolkit": {}}).stats["changed"] == [NAME]
    assert host.faults() == []


@on("workstation")
def test_a_monitor_that_looks_like_a_job_without_nvidia_smi_stays_accepted(host, site):
    pid = host.spawn("nvitop", "/dev/nvidia0", "/dev/nvidia-uvm")
    host.put(f"/proc/{pid}/maps", "7f00-7f10 rw-s 00000000 00:05 900 /dev/nvidia0\n")
    assert site.run("rollout", section=new_driver(host)).stats["changed"] == [NAME]


@on("workstation")
def test_a_driver_that_needs_a_reboot_is_not_installed_through_a_local_connection(host, site, monkeypatch):
    initialize = Action.__init__

    def connect_locally(action, run):
        initialize(action, run)
        action._connection.transport = "local"

    monkeypatch.setattr(Action, "__init__", connect_locally)
    run = site.run("rollout", section=new_driver(host))
    assert "its own machine" in skip_reason(run)
    run = site.run("rollout", section=new_driver(host), **run.advice[0])
    assert run.stats["changed"] == [NAME]
    assert "reboot" not in run.by_host[NAME]


@on("kubernetes")
def test_a_reset_under_a_plain_daemonset_reboots_on_request_but_not_under_a_job(host, site):
    reset, boots = partial(site.run, "reset", gpus=["0"]), host.boots
    assert "variable bcd_reset_allow_reboot=true" in skip_reason(reset())
    host.machine.occupy(1, host.spawn("simulation"), "simulation")
    run = reset(allow_reboot=True)
    assert "simulation" in run.stats["left_out"][NAME]
    assert "kube_node drained" not in run.by_host[NAME]
    host.end("simulation")
    assert reset(allow_reboot=True).stats["reset"] == [NAME]
    assert host.boots == boots + 1
    assert host.faults() == []


@on("docker")
def test_a_new_driver_keeps_the_mig_devices_that_the_site_made(host, site):
    commands = ("nvidia-smi -i 1 -mig 1", "nvidia-smi mig -i 1 -cgi 9,9 -C")

    def partition(runs=True):
        for command in commands if runs else ():
            host.play(tuple(command.split()))

    partition()
    rollout = partial(site.run, "rollout", section=new_driver(host), pause_containers=CONTAINERS)
    assert "would lose its MIG devices" in skip_reason(rollout())

    host.add_daemon("mig-setup.service", partition)
    host.put("/etc/rc.local", "\n".join(commands))
    assert rollout().stats["changed"] == [NAME]
    assert host.machine.instances(1) == ["3g.40gb"] * 2


@on("workstation")
def test_an_ignored_server_that_cannot_be_paused_does_not_fail_a_good_driver(host, site):
    def serve(runs):
        if runs:
            host.machine.occupy(0, host.spawn("vllm", cgroup="/system.slice/cron.service"), "vllm")

    host.add_daemon("cron.service", serve)
    run = site.run("rollout", section=new_driver(host), ignore_processes=True, rollback=True)
    assert run.stats["changed"] == [NAME]
    assert any("Warning" in line for line in run.said)
