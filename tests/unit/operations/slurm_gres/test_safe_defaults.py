# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""slurm_gres takes no GPU from a process, resumes no node without its prolog, and fails unless its work is done."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices import all_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres.run import gres_result
from tests.gpu.fake import GpuHost
from tests.gpu.model import Machine, Process
from tests.unit.fakes.gres_host import CONF, DEFAULTS, PROLOG, SLURMD, Node, gres, offered, unit_pass
from tests.unit.fakes.hold_host import assign, converge_holds, hold_host, part

BOTH = "gpu:h100_80gb_hbm3:2"
ONE = "gpu:h100_80gb_hbm3:1"
NOT_FIRST = {"exclude": [{"index": 0}]}
SLURM_CONF = "/etc/slurm/slurm.conf"


@pytest.fixture
def node(tmp_path):
    return Node(hold_host(), tmp_path, gres=BOTH)


@pytest.fixture
def task(monkeypatch):
    """Run the module. Its task fails if the result has `msg`."""
    monkeypatch.setattr(session, "host_lock", lambda *_arguments: nullcontext())

    def run(host, check=False, **options):
        monkeypatch.setattr(machine, "open_machine", lambda *_arguments, **_options: host)
        return gres_result({**DEFAULTS, **options}, check)

    return run


def compute(host, program, cgroup="/user.slice/user-1000.slice/session-3.scope"):
    host.machine.cards[0].processes.append(Process(4242, program))
    host.put("/proc/4242/cgroup", f"0::{cgroup}\n")


def test_slurm_does_not_get_a_gpu_on_which_a_process_computes(node, task):
    compute(node.host, "python3")
    result = task(node.host)
    assert "process 4242 (python3)" in result["msg"]
    assert [wait["reason"] for wait in result["pending"]] == ["Busy"]
    assert node.host.text(CONF) is None
    assert not node["drain"]
    assert "msg" not in task(node.host, check=True)

    node.change(gres=ONE)
    assert task(node.host, **NOT_FIRST)["state"] == "converged"
    assert offered(node.loaded) == [["/dev/nvidia1"]]


@pytest.mark.parametrize(
    ("option", "value"), [("exclude", [{"index": 0}]), ("exclude", ["0000:17:00.0"]), ("exclude_devices", ["0"])]
)
def test_a_second_task_keeps_the_exclusions_of_the_first(node, task, option, value):
    node.change(gres=ONE)
    task(node.host, **{option: value})
    assert not task(node.host, types={})["changed"]
    assert offered(node.loaded) == [["/dev/nvidia1"]]

    node.change(gres=BOTH)
    assert task(node.host, **{option: []})["state"] == "converged"
    assert offered(node.loaded) == [["/dev/nvidia0"], ["/dev/nvidia1"]]


def test_an_exclusion_of_a_replaced_gpu_can_be_cleared(node, task):
    node.change(gres=ONE)
    task(node.host, exclude=[{"uuid": node.host.machine.cards[0].uuid}])
    node.host.machine.cards[0].uuid = "GPU-99999999-0000-4000-8000-000000000009"
    assert "[] clears it" in task(node.host)["msg"]
    node.change(gres=BOTH)
    assert task(node.host, exclude=[])["state"] == "converged"


@pytest.mark.parametrize("program", ["/usr/lib/xorg/Xorg", "/usr/libexec/gnome-remote-desktop-daemon", "nv-hostengine"])
def test_a_display_or_a_monitor_keeps_no_gpu_from_slurm(node, task, program):
    compute(node.host, program)
    result = task(node.host)
    assert result["state"] == "converged"
    assert "warnings" not in result


@pytest.mark.parametrize(
    "cgroup",
    [
        "/system.slice/slurmstepd.scope/job_7/step_batch/user/task_0",
        "/slurm/uid_1000/job_7/step_0",  # cgroup v1
        "/system.slice/slurmd.service",  # without a cgroup plugin
    ],
)
def test_the_node_drains_for_slurms_own_job_and_a_retry_finishes(node, task, cgroup):
    compute(node.host, "python3", cgroup)
    node.change(jobs={"7": None})
    result = task(node.host)
    assert "has jobs" in result["msg"]
    assert result["state"] == "progressing"
    assert node["reason"] == "bcd: gres"

    node.change(jobs={})
    assert "process 4242" in task(node.host)["msg"]  # it has outlived its job
    node.host.machine.cards[0].processes.clear()
    assert task(node.host)["state"] == "converged"
    assert not node["drain"]


def test_the_workload_of_a_held_mig_device_keeps_no_other_device_from_slurm(node):
    held, _free = part(node.host, 0, "3g.40gb", "2g.20gb")
    converge_holds(node.host, assign("job", held))
    compute(node.host, "python3")  # nvidia-smi names only its GPU
    assert node.give().state == "converged"


def test_a_node_is_not_resumed_without_its_prolog(node, task):
    node.host.put(SLURM_CONF, "")
    first = task(node.host, **NOT_FIRST)
    assert "msg" not in first
    assert f"Set Gres={ONE} " in first["pending"][0]["message"]
    assert f"Set TaskProlog={PROLOG} " in first["pending"][0]["message"]

    node.change(gres=ONE)
    second = task(node.host, **NOT_FIRST)
    assert "msg" not in second
    assert second["state"] == "progressing"
    assert unit_pass(node.host, "mig-layout", {"layout": "off"}).state == "progressing"
    assert node["drain"]

    node.host.put(SLURM_CONF, f"TaskProlog={PROLOG}\n")
    assert task(node.host, **NOT_FIRST)["state"] == "converged"
    assert not node["drain"]


def test_a_node_in_service_without_its_prolog_is_not_drained(node):
    node.give(**NOT_FIRST)
    node.host.put(SLURM_CONF, "")
    assert gres(node.host, **NOT_FIRST).state == "progressing"
    in_pass = unit_pass(node.host, "mig-layout", {"layout": "off"})
    assert in_pass.state == "converged"
    assert "TaskProlog" in in_pass.warnings[0]
    assert not node["drain"]
    assert node.host.services.state[SLURMD] == "active"


@pytest.mark.parametrize(
    ("plugin", "constrains", "options", "state"),
    [
        ("task/affinity,task/cgroup", "yes", {}, "converged"),
        ("task/affinity", "yes", {}, "progressing"),
        ("task/cgroup", "no", {}, "progressing"),
        ("task/cgroup", "yes", NOT_FIRST, "progressing"),  # a job sees the GPUs outside gres.conf too
    ],
)
def test_gpus_in_another_order_need_no_prolog_if_a_job_sees_only_its_own(node, plugin, constrains, options, state):
    cards = node.host.machine.cards
    cards[0].minor, cards[1].minor = 1, 0
    node.host.put(SLURM_CONF, f"TaskPlugin={plugin}\n")
    node.host.put("/etc/slurm/cgroup.conf", f"ConstrainDevices={constrains}\n")
    assert node.give(**options).state == state


def test_a_gpu_host_without_slurmd_fails(task):
    host = hold_host()
    assert "slurmd is not installed" in task(host)["msg"]
    assert task(host, state="absent")["state"] == "converged"


@pytest.mark.parametrize("has_slurmd", [True, False])
def test_a_host_without_gpus_passes(tmp_path, task, has_slurmd):
    host = GpuHost(Machine())
    host.programs.pop("nvidia-smi", None)
    if has_slurmd:
        Node(host, tmp_path)
    assert task(host)["state"] == "converged"
    assert host.exists(PROLOG) is has_slurmd


def test_an_expired_hold_gives_way_unless_its_gpu_is_excluded(node, task):
    host = node.host
    jobs = [assign(f"job_{number}", card.uuid, expires=60) for number, card in enumerate(host.machine.cards)]
    all_holds.converge_holds(HoldsOptions(assignments=jobs), host, StateFiles(host))
    host.unix += 61
    node.change(gres=ONE)
    assert "job_1 has expired and is idle, so it gives way." in task(host, **NOT_FIRST)["notes"]
    assert offered(node.loaded) == [["/dev/nvidia1"]]
    assert host.names("/var/lib/bcd-hostconfig/holds") == ("job_0.json",)
