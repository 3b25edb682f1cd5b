# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The working tree takes over a Slurm node that a release left in maintenance."""

from __future__ import annotations

import json
import re
import shlex

import pytest

from tests.compat.hosts import GPU0, GPU1, read_files, write_config
from tests.compat.marks import newest_in_ci
from tests.compat.test_upgrade import CDI_WATCH, HOLDS_AT_BOOT, INDEX_NAMES, NAMES_RELEASE
from tests.compat.versions import BEFORE_2, RELEASES, simulated
from tests.sim import slurm
from tests.sim.host import SimulatedHost

HOST = "gpu-01"
FOR_PODS = {"allocation_id": "pods", "binding": "BINDING_KUBERNETES", "devices": [{"id": GPU0}]}
ON_SLURMS_GPU = {"allocation_id": "late", "binding": "BINDING_HOLD", "devices": [{"id": GPU1}]}
GRES = {"exclude": [{"index": 0}]}


def run(version, tree, **modules):
    """Run each module with its options, and return the results by module."""
    tasks = [{f"bettercompute.bcd.{name}": options} for name, options in modules.items()]
    return dict(zip(modules, version.play(tasks, simulated(tree.parent, {HOST: {}})).results(HOST)))


def record_rollout(release, state, **options):
    """Return the module with which the release's rollout records a state, and its options."""
    if release.commit in BEFORE_2:
        return {"rollout_state": {"state": state, **options}}
    return {"_maintenance": {"request": "record_rollout", "arguments": {"state": state, "options": options}}}


# The first release had none of these features.
@pytest.mark.parametrize("release", newest_in_ci(RELEASES[1:]), indirect=True)
def test_its_records_stay_in_force(release, current, tmp_path):
    tree = release.build_fleet(tmp_path, gpu="h100") / HOST
    host = SimulatedHost(str(tree))
    write_config(tree, '[metrics]\ntextfile_directory = "/var/lib/metrics"\n')
    host.write("/var/lib/metrics/other.prom", "")
    host.write("/etc/systemd/system/slurmd.service", "[Service]\nExecStart=/usr/sbin/slurmd\n")
    with host.gpus() as gpus:
        address = gpus.cards[0].pci[4:-2].lower()
    units = {"container-toolkit": {}}
    run(release, tree, host_section={"units": units}, slurm_gres=GRES, cdi_holds={"assignments": [FOR_PODS]})
    run(release, tree, **record_rollout(release, "applying", drained=True))
    slurm.install(host.tree, HOST)
    host.write("/dev/kmsg", f"4,1,1,-;NVRM: Xid (PCI:{address}): 79, pid=1, name=python, Error\n")
    before = run(
        release,
        tree,
        gpu_health={"fail_on": "never"},
        slurm_node={"state": "drained"},
        **record_rollout(release, "failed", reason="The canary failed."),
        host_info={"availability": True},
    )
    host.write("/dev/kmsg", "")
    files = read_files(tree)

    after = run(
        current,
        tree,
        host_info={"availability": True},
        host_status={},
        host_section={"units": units},
        gpu_health={"fail_on": "never"},
        cdi_holds={"assignments": [FOR_PODS, ON_SLURMS_GPU], "fail_on": "never"},
    )

    old, new = (results["host_info"]["ansible_facts"]["bcd"] for results in (before, after))
    assert old["rollout"]["reason"] == "The canary failed."
    assert old["slurm_node"]["purposes"] == ["maintenance"]
    for fact in ("rollout", "slurm_node"):
        assert {key: new[fact][key] for key in old[fact]} == old[fact]
    assert not after["host_status"]["unreadable"]
    assert {step["disruption"] for step in after["host_section"]["units"][0]["steps"]} <= {"none"}
    assert [(finding["uuid"], finding["verdict"]) for finding in after["gpu_health"]["findings"]] == [(GPU0, "reboot")]
    assert [hold["allocation_id"] for hold in after["cdi_holds"]["holds"]] == ["pods"]
    assert [failure["allocation_id"] for failure in after["cdi_holds"]["failures"]] == ["late"]
    assert read_files(tree).keys() == files.keys() | HOLDS_AT_BOOT | CDI_WATCH
    changed = {path for path, digest in read_files(tree).items() if digest != files.get(path, digest)}
    assert changed - INDEX_NAMES - NAMES_RELEASE == {"/var/lib/metrics/bcd.prom"}

    run(current, tree, rollout_state={"state": "absent"}, slurm_node={"state": "resumed"})
    assert not slurm.node(host.tree)["drain"]


@pytest.mark.matrix
@pytest.mark.parametrize("release", RELEASES[1:], indirect=True)
def test_its_rollout_that_was_killed_before_the_reboot_is_resumed(release, current, tmp_path):
    trees = release.build_fleet(tmp_path, begun="debian", next="debian")
    hosts = {name: SimulatedHost(str(trees / name)) for name in ("begun-01", "next-01")}
    for name, host in hosts.items():
        slurm.install(host.tree, name)
    inventory = simulated(trees, {name: {"bcd_converge_units": {"cpu": {"isolate": "2-3"}}} for name in hosts})

    def progress():
        return [
            (
                json.loads(host.read("/var/lib/bcd-hostconfig/rollout.json") or "{}").get("phase"),
                slurm.node(host.tree)["drain"],
                host.read("/var/lib/sim/boots"),
            )
            for host in hosts.values()
        ]

    release.kill("rollout", inventory, at="Reboot")  # a task of 1.0.0, and the start of the stage "Rebooting"
    assert progress() == [("applying", True, "1"), (None, False, "1")]
    current.play("rollout", inventory)
    assert progress() == [("done", False, "2")] * 2
    assert [host.read("/sys/devices/system/cpu/isolated") for host in hosts.values()] == ["2-3\n"] * 2


def follow_status(current, inventory):
    """Run the command in the status of HOST, and return its playbook."""
    [status] = current.play([{"bettercompute.bcd.host_status": {}}], inventory).results(HOST)
    command = re.search(r"ansible-playbook -i \S+ bettercompute\.bcd\.(.*)\.$", status["rollout"]["message"])
    playbook, *arguments = shlex.split(command[1])
    current.play(playbook, inventory, *arguments)
    return playbook


@pytest.mark.matrix
@pytest.mark.parametrize("release", RELEASES[3:], indirect=True)
@pytest.mark.parametrize("playbook", ["reset", "reboot"])
def test_the_status_names_the_command_that_finishes_its_reset_or_patch(release, current, tmp_path, playbook):
    trees = release.build_fleet(tmp_path, gpu="h100")
    host = SimulatedHost(str(trees / HOST))
    slurm.install(host.tree, HOST)
    (tmp_path / "patch.yml").write_text("- ansible.builtin.ping:\n")
    asked = {"bcd_reset_gpus": [0], "bcd_reboot_request": "may", "bcd_reboot_patch_tasks": str(tmp_path / "patch.yml")}
    release.kill(playbook, simulated(trees, {HOST: asked}), at="Testing the GPUs")
    assert slurm.node(host.tree)["drain"]
    host.reboot()  # which also ends the lease
    if playbook == "reset":
        with host.gpus() as gpus:
            address = gpus.cards[0].pci[4:-2].lower()
        host.write("/dev/kmsg", f"4,1,1,-;NVRM: Xid (PCI:{address}): 79, pid=1, name=python, Error\n")

    assert follow_status(current, simulated(trees, {HOST: {}})) == "reboot"
    assert not slurm.node(host.tree)["drain"]
