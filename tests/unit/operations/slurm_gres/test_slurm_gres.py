# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""slurm_gres, and the passes that keep gres.conf in step, on an in-memory node. tests/real/slurm has the real Slurm."""

from __future__ import annotations

import json
import subprocess
from collections import Counter
from itertools import count

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.devices import (
    list_devices,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.claims import SLURM_GRES
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.reset.run import reset_gpus
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres import files
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres.plan import UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from tests.kubelet.pods import Container, Pod
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.gres_host import CONF, DEFAULTS, PROLOG, SLURMD, Node, gres, offered, unit_pass
from tests.unit.fakes.hold_host import (
    KUBELET,
    VENDOR,
    add_kubelet,
    assign,
    converge_holds,
    hold_host,
    part,
    reasons,
    uuids,
)

BOTH, ONE = "gpu:h100_80gb_hbm3:2", "gpu:h100_80gb_hbm3:1"
SPLIT = {"gpus": [{"select": {"index": 1}, "layout": "3g.40gb:2"}]}
AFTER_SPLIT = f"gpu:3g.40gb:2,{ONE}"
NOT_FIRST = {"exclude": [{"index": 0}]}
OTHER_BLOCK = (
    f"{files.BEGIN}Name=gpu Type=l4 File=/dev/nvidia0  # GPU-77777777-0000-4000-8000-000000000007\n{files.END}"
)


@pytest.fixture
def new_node(tmp_path):
    numbers = count()
    return lambda **fields: Node(hold_host(), tmp_path / str(next(numbers)), **fields)


@pytest.fixture
def node(new_node):
    return new_node()


def waits(outcome):
    assert outcome.failure is None, outcome.failure
    return [wait.reason for wait in outcome.pending]


def test_the_node_stays_drained_until_slurmctld_has_the_same_gpus(node):
    first = gres(node.host)
    assert waits(first) == ["NotReady"]
    assert first.extra_results["gres"] == BOTH
    assert node["reason"] == "bcd: gres"
    assert f"Set Gres={BOTH}" in first.pending[0].message
    assert node.host.services.state[SLURMD] == "inactive"
    promises.second_pass_is_quiet(UNIT, node.host, DEFAULTS)
    node.change(gres=f"{BOTH}(S:0-1),bandwidth:4G")
    assert waits(gres(node.host)) == []
    assert node["drain"] is False
    assert offered(node.loaded) == [["/dev/nvidia0"], ["/dev/nvidia1"]]
    promises.second_pass_is_quiet(UNIT, node.host, DEFAULTS)


@pytest.mark.slow
def test_a_restarted_slurmctld_counts_although_it_shows_its_saved_gpus(node):
    node.give()
    assert waits(gres(node.host, **NOT_FIRST)) == ["NotReady"]
    node.host.put("/etc/slurm/slurm.conf", f"TaskProlog={PROLOG}\nInclude nodes.conf  # all of them\n")
    others = f"NodeName=gpu-[1-9],gpu-[02-09] Gres={BOTH}\n"
    node.host.put("/etc/slurm/nodes.conf", f"{others}NodeName=DEFAULT \\\n gres={ONE}\nNodeName=a,gpu-[7,01-03]\n")
    assert waits(gres(node.host, **NOT_FIRST)) == ["NotReady"]
    node.change(same_conf=True)
    assert waits(gres(node.host, **NOT_FIRST)) == []
    assert node["drain"] is False


@pytest.mark.parametrize("configured", ["", BOTH])
def test_check_mode_predicts_the_steps(new_node, configured):
    promises.check_is_truthful(UNIT, lambda: new_node(gres=configured).host, DEFAULTS)


@pytest.mark.slow
def test_a_kill_loses_nothing(new_node):
    nodes = {}

    def machine():
        made = new_node()
        made.give()
        made.change(gres=ONE)
        made.host.calls.clear()
        nodes[made.host] = made
        return made.host

    def shown(host):
        return nodes[host].loaded, nodes[host]["drain"], host.text(SLURM_GRES), host.text(files.DROP_IN)

    promises.a_kill_loses_nothing(UNIT, machine, {**DEFAULTS, **NOT_FIRST}, shown)


def test_the_files_name_minor_numbers_and_mig_capabilities(node):
    host = node.host
    host.machine.cards[0].minor, host.machine.cards[1].minor = 1, 0
    held, free = part(host, 0, "3g.40gb", "2g.20gb")
    converge_holds(host, assign("job", held))
    done = node.give()
    gi = f"/proc/driver/nvidia/capabilities/gpu1/mig/{free.split('/')[1]}"
    caps = [f"/dev/nvidia-caps/nvidia-cap{host.read(f'{path}/access').split()[1]}" for path in (gi, f"{gi}/ci0")]
    assert offered(node.loaded) == [["/dev/nvidia1", *caps], ["/dev/nvidia0"]]
    assert done.extra_results["withheld"] == {held: f"allocation job holds {held}"}
    assert all(uuid in host.text(files.DROP_IN) for uuid in (done.extra_results["devices"][0]["uuid"], *uuids(host)))


# The variables are those of gres_common_gpu_set_env in Slurm's source, and the paths those of its cgroup plugins.
@pytest.mark.parametrize(
    ("cgroup", "cuda", "job", "step", "own"),
    [
        ("/system.slice/slurmd.service", "1", "1", "0", [1]),  # sbatch in a step
        ("/system.slice/slurmd.service", "1", "0,1", "1", [1]),  # srun in a batch job
        ("/system.slice/slurmd.service", "", "0,1", "1", []),
        ("/slurm/uid_0/job_4/step_batch/task_0", "0", "1", "0", [1]),  # with ConstrainDevices
        ("/system.slice/slurmstepd.scope/job_4/step_interactive/user/task_0", "0", "1", "0", [1]),
        ("/system.slice/slurmstepd.scope/job_4/step_0/user/task_0", "0", "0", "1", [1]),  # a new srun job in a job
        ("/system.slice/slurmstepd.scope/job_4/step_12+1/user/task_0", "0,1", "", "0,1", [0, 1]),
    ],
)
def test_the_prolog_ignores_inherited_positions(node, tmp_path, cgroup, cuda, job, step, own):
    node.give()
    (tmp_path / "cgroup").write_text(f"5:devices:{cgroup}\n0::/\n")
    script = node.host.text(PROLOG).replace("/proc/self/cgroup", str(tmp_path / "cgroup"))
    variables = {"CUDA_VISIBLE_DEVICES": cuda, "SLURM_JOB_GPUS": job, "SLURM_STEP_GPUS": step}
    out = subprocess.run(["/bin/sh"], input=script, env=variables, capture_output=True, text=True, check=True)
    assert out.stdout == f"export CUDA_VISIBLE_DEVICES={','.join(uuids(node.host)[at] for at in own)}\n"


@pytest.mark.parametrize("difference", [None, "model", "minor"])
def test_the_prolog_is_asked_for_if_cuda_has_another_order(node, difference):
    host, cards = node.host, node.host.machine.cards
    if difference == "model":
        cards[1].product = "NVIDIA A100-SXM4-80GB"
    elif difference == "minor":
        cards[0].minor, cards[1].minor = 1, 0
    host.put("/etc/slurm/slurm.conf", "")
    assert any("Set TaskProlog=" in wait.message for wait in node.give().pending) == bool(difference)
    host.put("/etc/slurm/slurm.conf", "Include site.conf\n")
    host.put("/etc/slurm/site.conf", "TaskProlog=/etc/slurm/site.sh\n")
    host.put("/etc/slurm/site.sh", f"#!/bin/sh\n# {PROLOG}\n")
    assert bool(gres(host).pending) == bool(difference)
    host.put("/etc/slurm/site.sh", f"#!/bin/sh\n{PROLOG}\n")
    assert not gres(host).pending


def test_a_pass_drains_a_node_whose_gpu_was_replaced_under_slurmd(node):
    host = node.host
    node.give()
    host.machine.cards[1].uuid = new = "GPU-99999999-0000-4000-8000-000000000009"
    assert waits(unit_pass(host, "mig-layout", {"layout": "off"})) == ["NotReady"]
    assert node["reason"] == "bcd: gres"
    assert waits(gres(host)) == []
    assert node["drain"] is False
    assert new in host.text(PROLOG)


def test_a_slurmd_that_failed_its_start_check_is_started_once_the_devices_are_right(node):
    node.give()
    node.host.services.state[SLURMD] = "failed"
    assert waits(gres(node.host)) == []
    assert node.host.services.state[SLURMD] == "active"


def test_outdated_scripts_are_replaced_beside_a_job(node):
    host = node.host
    node.give()
    node.change(jobs={"7": None})
    current_prolog = host.text(PROLOG)
    current_drop_in = host.text(files.DROP_IN)
    host.put(PROLOG, "#!/bin/sh\n")
    host.put(files.DROP_IN, "[Service]\n")
    done = unit_pass(host, "mig-layout", {"layout": "off"}, max_disruption="none")
    assert waits(done) == []
    assert node["drain"] is False
    assert host.text(PROLOG) == current_prolog
    assert host.text(files.DROP_IN) == current_drop_in


def test_a_new_gpu_waits_for_a_pod_and_for_a_process(node):
    host = node.host
    node.give(**NOT_FIRST)
    add_kubelet(host, Pod("train", "train", (Container("main", (uuids(host)[0],)),)))
    host.calls.clear()
    [wait] = gres(host, exclude=[]).pending
    assert wait.reason == "Busy"
    assert "train" in wait.message
    assert host.calls == []
    assert waits(gres(host, **NOT_FIRST)) == []
    del host.files[f"{KUBELET}/pods/train/etc-hosts"]
    add_kubelet(host)
    host.machine.occupy(0, 4242)
    host.machine.occupy(1, 4343)  # on Slurm's own GPU
    node.change(gres=BOTH)
    [wait] = gres(host, exclude=[]).pending
    assert "4242" in wait.message
    assert "4343" not in wait.message


def test_a_converged_node_keeps_its_gpus_without_looking_at_what_runs(node, monkeypatch):
    host = node.host
    converge_holds(host, assign("job", uuids(host)[0]))
    node.give()
    node.change(jobs={"7": None})
    host.machine.occupy(1)
    names, listed = host.names, []
    monkeypatch.setattr(host, "names", lambda path: listed.append(path) or names(path))
    done = gres(host)
    assert waits(done) == []
    assert done.changed is False
    assert done.extra_results["gres"] == ONE
    assert "/proc" not in listed


def test_gpu_lines_of_an_included_file_are_refused_if_they_are_for_this_node(node):
    node.host.put(CONF, "Include site.conf\n")
    node.host.put("/etc/slurm/site.conf", "NodeName=gpu-[01-09] AutoDetect=nvml\n")
    assert "includes offers GPUs" in gres(node.host, take_over=True).failure.message
    node.host.put("/etc/slurm/site.conf", "NodeName=gpu-[02-09] AutoDetect=nvml\n")
    assert waits(node.give()) == []


def test_a_sites_own_gpus_are_read_from_the_file_that_slurmd_reads(node):
    host = node.host
    node.change(jobs={"7": None}, gres=ONE)
    host.put(CONF, "Name=gpu File=/dev/nvidia0\n")
    host.put("/run/slurm/conf/gres.conf", "Name=gpu File=/dev/nvidia1\n")
    start_slurmd_with(node, "/usr/sbin/slurmd --conf-server head")
    assert [it.devices for it in read_tenants(host, kinds=[Kind.SLURM_JOB])] == [(uuids(host)[1],)]


def start_slurmd_with(node, command):
    node.host.services.add(SLURMD, f"[Service]\nExecStart=-{command}\n")


def mount(node, *mounts):
    node.host.put("/proc/mounts", "".join(f"head:/x {mount} rw 0 0\n" for mount in mounts))


UNUSABLE = {
    "is configless": lambda node: start_slurmd_with(node, "/usr/sbin/slurmd --conf-server head"),
    "gets gres.conf from slurmctld": lambda node: node.host.links.update({"/run/slurm/conf": "/var/spool/conf-cache"}),
    "reads /srv/gres.conf": lambda node: start_slurmd_with(node, "/usr/sbin/slurmd -D -f /srv/slurm.conf"),
    "reads /opt/slurm/etc/gres.conf": lambda node: (
        start_slurmd_with(node, "/opt/slurm/sbin/slurmd"),
        node.host.put("/opt/slurm/etc/slurm.conf", ""),
    ),
    "is on nfs4": lambda node: mount(node, "/ ext4", "/etc/slurm nfs4"),
    "is on lustre": lambda node: mount(node, "/ lustre", "/var tmpfs"),
    "exports /etc/slurm": lambda node: node.host.put("/var/lib/nfs/etab", "/etc/slurm\t*(ro,sync)\n"),
    "another node's": lambda node: node.host.put(CONF, OTHER_BLOCK),
}


@pytest.mark.parametrize(
    ("message", "is_given"),
    [*((it, False) for it in UNUSABLE), *((it, True) for it in ("is configless", "is on nfs4", "another node's"))],
)
def test_a_file_that_is_unread_or_not_the_nodes_own_is_refused_but_can_be_left(node, message, is_given):
    host = node.host
    if is_given:
        node.give()
    UNUSABLE[message](node)
    host.calls.clear()
    failure = gres(host, take_over=True).failure
    assert failure.reason == "Refused"
    assert message in failure.message
    assert host.calls == []
    assert bool(unit_pass(host, "mig-layout", {"layout": "off"}).failure) == is_given
    prolog = host.text(PROLOG)
    assert waits(node.give(state="absent")) == []
    assert host.text(SLURM_GRES) is None
    assert node["drain"] is False
    if message == "another node's":
        assert host.text(CONF) == OTHER_BLOCK
        assert host.text(PROLOG) == prolog


def test_a_shared_directory_can_link_to_the_nodes_own_file(node):
    mount(node, "/ nfs", "/etc/slurm nfs4")  # a diskless node's root is its own
    node.host.links[CONF] = "../slurm-node/gres.conf"
    assert waits(node.give(path="/etc/slurm-node/gres.conf")) == []
    assert len(offered(node.host.text("/etc/slurm-node/gres.conf"))) == 2


def test_holds_refuse_slurms_devices_until_they_are_taken_back(node):
    host = node.host
    whole, split = uuids(host)
    device, other = part(host, 1, "3g.40gb", "3g.40gb")
    node.give()
    node.change(drain=True, reason="bad fan")
    for atom in (whole, f"{whole}/s0", split, f"{split}/s0", device):
        [(reason, message)] = reasons(converge_holds(host, assign("job", atom))).values()
        assert reason == "overlap"
        assert "Slurm" in message
    node.give(exclude_devices=[device], **NOT_FIRST)
    assert list(reasons(converge_holds(host, assign("a", whole), assign("b", device), assign("c", other)))) == ["c"]
    assert node["drain"] is True
    assert node["reason"] == "bad fan"


@pytest.mark.parametrize("starts_meanwhile", [False, True])
def test_nothing_changes_under_a_job(node, starts_meanwhile):
    host = node.host
    node.give()
    before, scontrol = node.loaded, host.programs["scontrol"]

    def late_job(machine, argv):
        if "state=drain" in argv:
            node.change(jobs={"7": None})
        return scontrol(machine, argv)

    if starts_meanwhile:
        host.programs["scontrol"] = late_job
    else:
        node.change(jobs={"7": None})
    assert waits(gres(host, **NOT_FIRST)) == ["Busy"]
    assert host.text(CONF) == before
    assert node.loaded == before
    assert node["drain"] is True
    assert reasons(converge_holds(host, assign("job", uuids(host)[0])))
    node.change(jobs={}, gres=ONE)
    assert waits(unit_pass(host, "mig-layout", {"layout": "off"})) == []  # as the agent would
    assert offered(node.loaded) == [["/dev/nvidia1"]]
    assert node["drain"] is False


@pytest.mark.slow
def test_a_layout_change_drains_the_node_and_updates_the_file(node):
    host = node.host
    del host.files[VENDOR]  # the layout would wait for a new CDI spec
    node.give()
    assert "HeldBack" in waits(unit_pass(host, "mig-layout", SPLIT, max_disruption="service"))
    checked = unit_pass(host, "mig-layout", SPLIT, check=True)
    assert checked.failure is None
    assert checked.changed is True
    assert node["drain"] is False
    node.change(jobs={"7": None})
    assert set(waits(unit_pass(host, "mig-layout", SPLIT))) == {"Busy"}
    assert node["reason"] == "bcd: layout"
    assert host.machine.cards[1].mig is False
    assert not unit_pass(host, "mig-layout", SPLIT).changed
    node.change(jobs={})
    [wait] = unit_pass(host, "mig-layout", SPLIT).pending
    assert f"Set Gres={AFTER_SPLIT} " in wait.message
    assert node["reason"] == "bcd: gres"
    node.change(gres=AFTER_SPLIT)
    assert waits(unit_pass(host, "mig-layout", SPLIT)) == []
    assert [len(nodes) for nodes in offered(node.loaded)] == [3, 3, 1]
    assert node["drain"] is False


@pytest.mark.slow
def test_a_killed_layout_change_never_leaves_a_stale_node_in_service(new_node):
    for at in count(1):
        node = new_node()
        del node.host.files[VENDOR]
        node.give()
        node.change(gres=AFTER_SPLIT)
        node.host.kill_at = len(node.host.calls) + at
        try:
            unit_pass(node.host, "mig-layout", SPLIT)
        except Killed:
            assert node["drain"] or len(offered(node.loaded)) == (3 if node.host.machine.cards[1].mig else 2)
        else:
            break
        assert waits(unit_pass(node.host, "mig-layout", SPLIT)) == []
        assert node["drain"] is False
        assert len(offered(node.loaded)) == 3


def test_an_abandoned_layout_change_ends_its_drain(node):
    node.give()
    node.change(jobs={"7": None})
    unit_pass(node.host, "mig-layout", SPLIT)
    assert waits(unit_pass(node.host, "mig-layout", None)) == []
    assert node["drain"] is False


@pytest.mark.slow
def test_a_pass_gives_slurm_nothing_that_a_hold_has_released(node):
    held, _free = part(node.host, 1, "3g.40gb", "3g.40gb")
    converge_holds(node.host, assign("a", uuids(node.host)[0]), assign("b", held))
    node.give()
    other = {"gpus": [{"select": {"index": 1}, "layout": "all-1g.10gb"}]}
    assert waits(unit_pass(node.host, "mig-layout", other)) == ["Busy"]
    assert node["drain"] is False
    converge_holds(node.host)
    unit_pass(node.host, "mig-layout", SPLIT)
    assert len(offered(node.loaded)) == 1
    assert node["drain"] is False


def test_an_idle_gpu_is_reset_and_tested_only_on_a_drained_node(node):
    host = node.host
    node.give(**NOT_FIRST)
    assert [bool(device.users) for device in list_devices(host)] == [False, True]
    assert reset_gpus([uuids(host)[1]], host, StateFiles(host), "gpu")["reset"] == []
    node.change(drain=True, reason="bcd: maintenance")
    assert not any(device.users for device in list_devices(host))
    assert reset_gpus([uuids(host)[1]], host, StateFiles(host), "gpu")["reset"] == [uuids(host)[1]]
    assert node["reason"] == "bcd: maintenance"


def test_mps_and_slurm_exclude_each_other(node):
    mps = {"mode": "mps", "replicas": 2}
    node.give()
    assert waits(unit_pass(node.host, "gpu-sharing", mps)) == ["Busy"]
    node.give(state="absent")
    assert waits(unit_pass(node.host, "gpu-sharing", mps)) == []
    assert gres(node.host).extra_results["gres"] == ""


@pytest.mark.slow
def test_other_lines_are_kept_and_other_gpu_lines_need_take_over(node):
    host = node.host
    kept, theirs = "# Name=gpu\nAutoDetect=off\nName=gpufs Count=4G", "NodeName=a \\\n name=GPU File=/dev/nvidia0\n"
    for text in (theirs, "AutoDetect=nvml\n"):
        host.put(CONF, text + kept)
        assert gres(host).failure.reason == "Refused"
        assert host.calls == []
    host.put(CONF, theirs + kept)
    node.give(take_over=True)
    host.put(CONF, host.text(CONF) + "Name=nic\n")
    assert not gres(host).changed
    assert waits(node.give(state="absent")) == []
    disabled = "".join(files.DISABLED + line for line in theirs.splitlines(keepends=True))
    assert host.text(CONF) == f"{disabled}{kept}\nName=nic\n"
    assert host.text(SLURM_GRES) is None
    assert host.text(files.DROP_IN) is None
    assert node["drain"] is False
    assert not gres(host, state="absent").changed


@pytest.mark.parametrize(
    ("options", "prepare", "message"),
    [
        ({"exclude": [{"index": 5}]}, None, "matches no GPU"),
        ({"exclude": [{"index": 0, "model": "*"}]}, None, "exactly one"),
        ({"exclude_devices": ["GPU-1/gi1/ci0"]}, None, "does not exist"),
        ({"path": "/etc/slurm/../gres.conf"}, None, "Invalid path"),
        ({"path": "/opt/slurm/gres.conf"}, None, "reads /etc/slurm/gres.conf"),
        ({}, lambda node: node.host.files.pop("/etc/slurm/slurm.conf"), "no slurm.conf beside"),
        ({}, lambda node: node.host.links.update({"/etc/slurm": "/srv/slurm"}), "is a symbolic link"),
        ({}, lambda node: node.host.links.update({CONF: "/shared/gres.conf"}), "not a regular file"),
        ({}, lambda node: node.host.put(CONF, f"{files.BEGIN}Name=nic\n"), "incomplete or repeated"),
        ({}, lambda node: node.host.put("/etc/cdi/bcd-job.json", "{"), "Cannot tell which GPUs are free"),
        ({}, lambda node: node.host.put(SLURM_GRES, "{"), "not a valid state file"),
        ({}, lambda node: node.change(up=False), "Cannot reach slurmctld"),
    ],
)
def test_an_error_changes_nothing(node, options, prepare, message):
    if prepare:
        prepare(node)
    assert message in gres(node.host, **options).failure.message
    assert node.host.calls == []


def test_a_damaged_state_file_keeps_holds_off_every_gpu(node):
    node.host.put(SLURM_GRES, json.dumps({"devices": "all"}))
    assert SLURM_GRES in converge_holds(node.host, assign("job", uuids(node.host)[0])).failure.message


def test_slurmctld_is_needed_only_for_a_change_of_a_node_that_may_have_jobs(node):
    node.change(up=False)
    node.host.services.stop(SLURMD)
    assert waits(gres(node.host)) == []
    assert len(offered(node.host.text(CONF))) == 2
    assert waits(unit_pass(node.host, "mig-layout", {"layout": "off"})) == []


def test_a_host_without_slurmd_is_left_alone():
    host = hold_host()
    assert gres(host).extra_results == {"gres": ""}
    assert host.calls == []


@pytest.mark.parametrize(
    ("configured", "counts", "agrees"),
    [
        ("gpu:3", {"a": 1, "b": 2}, True),
        ("gpu:a(S:0,1),mps:100,gpu:b:2", {"a": 1, "b": 2}, True),
        ("gpu:b:2,gpu:a:1", {"a": 1, "b": 2}, False),
        ("gpu:1g.5gb:2", {"1g.5gb": 2}, True),
        ("gpufs:1", {}, True),
        ("gpu:a:3", {"a": 1, "b": 2}, False),
        ("gpu:1", {}, False),
        ("", {"a": 1}, False),
    ],
)
def test_the_gres_of_slurmctld_is_compared(configured, counts, agrees):
    assert files.agrees(configured, Counter(counts)) is agrees
