# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's patch example, on simulated GPU hosts whose upgrade brings a new driver."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.manual import commands
from tests.sim.few_hosts import build
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = [pytest.mark.newest_core, in_namespace]

OLD, NEW = "580.95.05", "580.105.08"
DRIVER = ("nvidia-headless-580-server-open", "nvidia-utils-580-server", "nvidia-compute-utils-580-server")
OUTDATED = PROFILES["rtx"]._replace(gpus=("L40S",), packages=tuple(f"{it}={OLD}-0ubuntu0.24.04.1" for it in DRIVER))


def outdated_fleet(folder, *names):
    units = {"nvidia-driver": {"branch": "580", "open": True, "hold": False}, "container-toolkit": {}}
    hosts = build(folder, dict.fromkeys(names), dict.fromkeys(names, OUTDATED))
    played = hosts.play("converge", "-e", json.dumps({"bcd_converge_units": units}))
    assert played.rc == 0, played.out
    return hosts


def patch(hosts, rc=0):
    played = hosts.play("patch")
    assert played.rc == rc, played.out + played.err
    return " ".join(played.out.split())


def reboots(host):
    return int(host.read("/var/lib/sim/boots")) - 1


@pytest.mark.matrix
def test_the_example_upgrades_and_reboots_a_host_and_its_cdi_spec_follows(tmp_path):
    hosts = outdated_fleet(tmp_path, "gpu")
    host = hosts.host("gpu")
    assert OLD in host.read("/etc/cdi/nvidia.json")

    assert "Patched and verified (1)" in patch(hosts)

    assert reboots(host) == 1
    assert NEW in host.read("/proc/driver/nvidia/version")
    assert NEW in host.read("/etc/cdi/nvidia.json")


@pytest.mark.matrix
def test_a_failed_upgrade_stops_the_pool_and_the_same_command_finishes_once(tmp_path):
    hosts = outdated_fleet(tmp_path, "a", "b")
    installation = {"program": "apt-get", "arguments": "APT::Solver=internal dist-upgrade"}
    hosts.host("a").fault({**installation, "do": "fail", "rc": 100, "err": "E: Failed to fetch"})
    assert "Cannot install the updates: " in patch(hosts, rc=2)
    assert [reboots(hosts.host(name)) for name in "ab"] == [0, 0]

    hosts.host("a").fault()
    patch(hosts)
    assert "Up to date (2)" in patch(hosts)
    assert [reboots(hosts.host(name)) for name in "ab"] == [1, 1]


def test_a_pool_is_patched_rack_by_rack(tmp_path):
    hosts = outdated_fleet(tmp_path, "a", "b")
    (tmp_path / "racks.ini").write_text("[rack1]\na-01\n[rack2]\nb-01\n", encoding="utf-8")
    [words] = commands("patching: Work rack by rack", "ansible-playbook")

    for rack, expected_reboots in (("rack1", [1, 0]), ("rack2", [1, 1])):
        played = hosts.play("patch", "-i", "racks.ini", *(word.replace("rack1", rack) for word in words[4:]))
        assert played.rc == 0, played.out + played.err
        assert "Patched and verified (1)" in played.out
        assert [reboots(hosts.host(name)) for name in "ab"] == expected_reboots

    for name in "ab":
        assert NEW in hosts.host(name).read("/proc/driver/nvidia/version")


@pytest.mark.matrix
@pytest.mark.parametrize("is_lockstep", [False, True])
def test_a_driver_that_the_first_host_does_not_get_has_its_own_canary(tmp_path, is_lockstep):
    hosts = outdated_fleet(tmp_path, "a", "b", "c")
    locked = {"nvidia-driver": {"branch": "580", "open": True, "hold": True}, "container-toolkit": {}}
    assert hosts.play("converge", "--limit", "a-01", "-e", json.dumps({"bcd_converge_units": locked})).rc == 0
    tasks = [{"ansible.builtin.assert": {"that": "inventory_hostname == 'a-01'"}}]
    if is_lockstep:
        tasks.append({"ansible.builtin.debug": {}, "run_once": True})
    (tmp_path / "verify.yml").write_text(json.dumps(tasks), encoding="utf-8")
    settings = ("request=2026-12", "update_driver=false", "max_unavailable=2", "verify_tasks=verify.yml")

    played = hosts.play("patch", "-e", " ".join(f"bcd_patch_{setting}" for setting in settings))

    assert played.rc == 2, played.out + played.err
    assert "the canary of kernel" in played.out
    assert reboots(hosts.host("a")) == 1
    assert sorted(reboots(hosts.host(name)) for name in "bc") == [0, 1]


@pytest.mark.matrix
def test_a_host_with_a_space_in_its_name_is_patched(tmp_path):
    hosts = outdated_fleet(tmp_path, "gpu")
    inventory = Path(hosts.inventory)
    renamed = re.sub(r"(?<!/)gpu-01", "gpu 01", inventory.read_text())
    inventory.write_text(renamed)

    played = hosts.play("patch", "-e", "bcd_patch_stable_time=0")

    assert played.rc == 0, played.out + played.err
    assert "Patched and verified (1): gpu 01" in played.out
    assert reboots(hosts.host("gpu")) == 1
