# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The verify playbook, and the reboot playbook before a kernel without the NVIDIA module."""

from __future__ import annotations

import json

import pytest

from tests.sim import standins
from tests.sim.few_hosts import BOOT_ID, ISOLATED, RECORDS, build, of_task
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace


def test_verify_tests_every_host_and_fails_those_that_did_not_pass(tmp_path):
    profiles = dict.fromkeys(("good", "bad", "busy", "typo"), PROFILES["rtx"])
    variables = {
        "good": {"bcd_verify_dcgm_level": 2, "bcd_verify_fail_on": "partial"},
        "bad": {"bcd_program_pass": False, "bcd_verify_expected_rdma_ports": 2, "bcd_verify_require": ["imex"]},
        "typo": {"bcd_verify_timeout": 0},
    }
    hosts = build(tmp_path, dict.fromkeys((*profiles, "plain")), profiles, variables)
    standins.install(hosts.host("good").tree, ("dcgmi",))
    hosts.host("bad").write("/proc/uptime", "86400.00 0.00\n")  # soon after a boot, verify would wait for the ports
    with hosts.host("bad").gpus() as gpus:
        gpus.cards[0].cuda = "802"
    with hosts.host("busy").gpus() as gpus:
        for index in range(len(gpus.cards)):
            gpus.occupy(index, pid=4242 + index)

    played = hosts.play("verify", as_json=True)
    [summary] = [event["result"]["msg"] for event in played.events()["tasks"] if event["task"] == "Summarize all hosts"]
    states = {"good": "passed", "bad": "failed", "busy": "untested", "typo": "not checked", "plain": "no_gpus"}
    assert sorted(summary) == sorted(f"{name}-01: {state}" for name, state in states.items())
    failures = {"bad": "Fabric Manager", "busy": "No GPU could be tested", "typo": "Invalid bcd_verify_timeout 0"}
    stats = played.events()["stats"]
    assert {name for name in states if stats[f"{name}-01"]["failures"]} == set(failures)
    for name, text in failures.items():
        assert text in of_task(played, "did not pass", f"{name}-01")[0]["msg"]
    assert "rdma: The host has no RDMA port" in of_task(played, "did not pass", "bad-01")[0]["msg"]
    assert "imex: nvidia-imex.service is not running" in of_task(played, "did not pass", "bad-01")[0]["msg"]
    assert hosts.host("good").calls("dcgmi")
    assert {change for name in states for change in hosts.host(name).changes()} == {f"write {RECORDS}/health.json"}


@pytest.mark.matrix
@pytest.mark.newest_core
def test_reboot_refuses_a_kernel_without_the_module_unless_overridden(tmp_path):
    variables = {"refused": {"bcd_pool": "a"}, "forced": {"bcd_pool": "b", "bcd_reboot_without_driver": True}}
    hosts = build(tmp_path, dict.fromkeys(variables, ISOLATED), dict.fromkeys(variables, PROFILES["rtx"]), variables)
    for name in variables:
        host = hosts.host(name)
        host.write("/boot/vmlinuz-9.0.0-1-generic", "")
        host.write("/boot/initrd.img-9.0.0-1-generic", "{}")
        host.write("/usr/lib/modules/9.0.0-1-generic/modules.dep", "")
        assert host.run("update-grub").returncode == 0
        pending = {"version": 1, "boot_id": host.read(BOOT_ID).strip(), "units": {"cpu": "cpu: reboot the node"}}
        host.write(f"{RECORDS}/reboot.json", json.dumps(pending), 0o600)

    played = hosts.play("reboot", as_json=True)
    assert played.rc == 2
    assert [hosts.host(name).read("/var/lib/sim/boots") for name in variables] == ["1", "2"]
    [refusal] = of_task(played, "Fail the hosts that had errors", "refused-01")
    assert "Kernel 9.0.0-1-generic has no NVIDIA" in refusal["msg"]
    assert "bcd_reboot_without_driver=true" in refusal["msg"]
