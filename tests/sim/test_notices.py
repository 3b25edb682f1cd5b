# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With Ansible's default configuration, every entry point prints each wait of each host once."""

from __future__ import annotations

import json
import os
import re
from contextlib import ExitStack

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import ROLLOUT_PLAN, render
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from tests.cluster.control_plane import Cluster
from tests.sim import controller, helper_socket, slurm
from tests.sim.few_hosts import SYSCTL, build
from tests.sim.marks import in_namespace, with_accounts
from tests.sim.tree import PROFILES

pytestmark = in_namespace

PREFIX = "bettercompute.bcd."
GPU = "0000:28:00.0"  # of index 1
SETTINGS = {
    "kernel-modules": {"load": ["tun"]},
    "sysctl": {"values": {"vm.swappiness": 10}},
    "hugepages": {"pages_2m": 16},
    "cpu": {"isolate": "2-3"},
    "iommu": {"passthrough": True},
    "kernel-arguments": {"arguments": ["tsc=reliable"]},
    "vfio": {"gpus": [{"select": {"index": 1}}]},
    "nvidia-driver": {"branch": "570"},
    "fabric-manager": {},
    "gpu-settings": {"power_limit_watts": 500},
    "mig-layout": {"layout": "3g.40gb"},
    "gpu-sharing": {"mode": "mps", "replicas": 2},
    "container-toolkit": {},
}
HELD = "The change is held back for a rollout"
ROUTES = {
    "program": {},
    "module": {"bcd_program_pass": False},
    "helper": {"sim_account": helper_socket.MEMBER, "ansible_pipelining": True},
}


@pytest.fixture
def cluster():
    with Cluster(version="1.32.3") as running:
        yield running


def settings_for(cluster):
    join = {"api_server": cluster.url, "ca_cert_sha256": cluster.pin, "kubernetes_version": "1.32"}
    return {**SETTINGS, "k8s-join": join}


def section_for(cluster):
    return {**settings_for(cluster), **SYSCTL}


def task(module, options, **keywords):
    return {PREFIX + module.replace("-", "_"): options, **keywords}


def role(name, **keywords):
    return {"ansible.builtin.import_role": {"name": PREFIX + name}, **keywords}


def run(hosts, playbook):
    """Return the output on one line, because Ansible before 2.19 wraps warnings."""
    config = hosts.scratch / "empty.cfg"
    config.touch()
    variables = {"ANSIBLE_CONFIG": str(config), "ANSIBLE_PIPELINING": "false"}
    played = controller.playbook(str(hosts.scratch), hosts.inventory, playbook, variables=variables)
    assert played.rc == 0, played.out + played.err
    return " ".join((played.out + played.err).replace("-\n", "-").split())


def play(hosts, tasks):
    """Run the tasks of each group, and return the warnings."""
    path = hosts.scratch / "play.yml"
    path.write_text(json.dumps([{"hosts": group, "gather_facts": False, "tasks": own} for group, own in tasks.items()]))
    return [text.strip() for text in run(hosts, str(path)).split("[WARNING]: ")[1:]]


def held_hosts(tmp_path, cluster, names, variables):
    """Return hosts on which every unit waits, because a rollout has planned its change."""
    hosts = build(
        tmp_path,
        dict.fromkeys(names, section_for(cluster)),
        dict.fromkeys(names, PROFILES["nvswitch"]),
        dict.fromkeys(names, variables),
    )
    mark = {unit: {"target": {}, "before": None, "was_accepted": False} for unit in ORDER}
    for host in map(hosts.host, names):
        helper_socket.install(host.tree)
        helper_socket.configure(host.tree, f'[kubernetes]\nallowed_clusters = "{cluster.url}#sha256:{cluster.pin}"\n')
        host.write(f"/sys/kernel/iommu_groups/40/devices/{GPU}/uevent", "")
        os.symlink("../../../../kernel/iommu_groups/40", f"{host.tree}/sys/bus/pci/devices/{GPU}/iommu_group")
        host.write(ROLLOUT_PLAN, render({"reason": "", "run": "", "units": mark}))
    return hosts


def waiting_units(warnings, start):
    groups = re.findall(rf"^{start}: ([\w, -]+): {HELD}", "\n".join(warnings), re.MULTILINE)
    return [unit for group in groups for unit in group.split(", ")]


@pytest.mark.matrix
@pytest.mark.parametrize(
    "route",
    [
        pytest.param("program", marks=pytest.mark.newest_core),
        "module",
        pytest.param("helper", marks=with_accounts),
    ],
)
def test_every_unit_says_once_that_it_waits(tmp_path, cluster, route):
    section = section_for(cluster)
    tasks = {
        "modules": [task(unit, settings_for(cluster)[unit]) for unit in ORDER],
        "section": [task("host_section", {"units": section}), task("host_plan", {"units": section})],
        "role": [role("bcd_converge"), role("bcd_converge", check_mode=True)],
    }
    hosts = held_hosts(tmp_path, cluster, tasks, ROUTES[route])
    with ExitStack() as helpers:
        if route == "helper":
            for name in tasks:
                helpers.enter_context(hosts.host(name).helper())
        warnings = play(hosts, tasks)
    for name in tasks:
        assert waiting_units(warnings, f"{name}-01 waits") == list(ORDER), warnings
    for name in ("section", "role"):
        assert waiting_units(warnings, f"{name}-01 would wait") == list(ORDER), warnings
    assert {text.split()[0] for text in warnings if "-e bcd_converge_" in text} == {"role-01"}


@pytest.mark.matrix
def test_the_playbooks_print_every_wait_once(tmp_path, cluster):
    hosts = held_hosts(tmp_path, cluster, ["one"], {})
    assert run(hosts, f"{PREFIX}plan").count(HELD) == len(ORDER)
    assert waiting_units(run(hosts, f"{PREFIX}converge").split("[WARNING]: "), "one-01 waits") == list(ORDER)


@pytest.mark.matrix
def test_equal_warnings_are_printed_for_each_host_and_loop_item(tmp_path):
    hosts = build(tmp_path, dict.fromkeys(("program", "module")), variables=ROUTES)
    loop = task("kernel_arguments", {"arguments": ["{{ item }}"]}, loop=["net.ifnames=0", "nosmt"], check_mode=True)
    warnings = play(hosts, {"all": [loop]})
    assert len(warnings) == 6, warnings
    for host in ("program-01", "module-01"):
        for start in (
            f"{host} would wait: kernel-arguments: The next boot adds net.ifnames=0",
            f"{host} would wait: kernel-arguments: The next boot adds nosmt",
            f"{host}: kernel-arguments: Changing net.ifnames=0 may rename",
        ):
            assert any(text.startswith(start) for text in warnings), warnings


@pytest.mark.matrix
def test_the_other_modules_and_task_keywords(tmp_path):
    holds = {
        "assignments": [
            {
                "allocation_id": "a",
                "binding": "BINDING_HOLD",
                "devices": [{"id": "GPU-00000000-0000-0000-0000-000000000000"}],
            }
        ],
        "fail_on": "never",
    }
    tasks = {
        "gpu": [
            task("mig_layout", SETTINGS["mig-layout"], failed_when=False),
            task("gpu_reset", {"gpus": ["1"], "max_disruption": "none"}),
            task("cdi_holds", holds),
        ],
        "slurm": [task("slurm_node", {"state": state, "timeout": 0}) for state in ("drained", "resumed")],
        "background": [task("cpu", SETTINGS["cpu"], **{"async": 120, "poll": 1})],
        "hidden": [task("cpu", SETTINGS["cpu"], no_log=True), task("host_status", {}), task("_adopt", {})],
        "whole": [role("bcd_converge")],
    }
    units = {**SYSCTL, "nvidia-driver": {"branch": "580"}}
    hosts = build(tmp_path, dict.fromkeys(tasks, units), {"gpu": PROFILES["h100"]})
    with hosts.host("gpu").gpus() as gpus:
        gpus.occupy(0, pid=4242)
    slurm.install(hosts.host("slurm").tree, "slurm-01", drain=True, reason="bad disk")
    expected = (
        "gpu-01 waits: mig-layout: ",
        "gpu-01 waits: gpu-reset: ",
        "gpu-01: devices failed: a: ",
        "slurm-01 waits: slurm-node: ",
        "slurm-01: slurm-node: ",
        "background-01 waits: cpu: ",
        "hidden-01: A task waits or needs attention",
        "whole-01: nvidia-driver: Skipped the driver",
    )
    warnings = play(hosts, tasks)
    assert len(warnings) == len(expected), "\n".join(warnings)
    for text, start in zip(warnings, expected):
        assert text.startswith(start)
