# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Settings as users type them in host_vars, an INI inventory and tasks, through real Ansible.

Templates and INI values yield different types in ansible-core 2.16 and in the newest release, so the matrix runs both.
"""

from __future__ import annotations

import json

import pytest

from tests.sim import controller, few_hosts
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = [in_namespace, pytest.mark.matrix]

HUGEPAGES = {"hugepages": {"pages2m": 16, "perNuma": True}}
# For each host: the text of its host_vars file, and the clean form that it must remember.
HOST_VARS = {
    "jinja": (
        """
n: 8
bcd_converge_units:
  hugepages: {pages2m: "{{ (n * 2) | int }}", perNuma: "{{ n > 1 }}"}
""",
        HUGEPAGES,
    ),
    "names": (
        """\ufeff
bcd_converge_units:
  hugepages: {pages2m: 16, per_numa: true}
  kernel_modules: {load: tun}
""",
        {**HUGEPAGES, "kernel-modules": {"load": ["tun"]}},
    ),
}
INI = """
[typed]
ini-01
[typed:vars]
pages=16
numa=true
bcd_converge_units={"hugepages": {"pages2m": "{{ pages }}", "perNuma": "{{ numa }}"}}
"""
PLAYBOOK = """
- name: The role
  hosts: all:!modules:!holds
  gather_facts: false
  roles: [bettercompute.bcd.bcd_converge]

- name: The modules
  hosts: modules
  gather_facts: false
  tasks:
    - bettercompute.bcd.hugepages: {pages2m: "16", perNuma: "yes"}

- name: The holds
  hosts: holds
  gather_facts: false
  vars:
    job: {allocationId: 7, binding: BINDING_KUBERNETES, devices: {id: "{{ address }}/s1"}, limits: {memoryBytes: 1G}}
  tasks:
    - ansible.builtin.import_role: {name: bettercompute.bcd.bcd_devices, rolespec_validate: false}
      vars: {bcd_devices_assignments: "{{ job }}", bcd_devices_generation: "3"}
    - bettercompute.bcd.cdi_holds: {assignments: null}
      ignore_errors: true
    - bettercompute.bcd.cdi_holds:
        assignments: ["{{ job }}", {allocation_id: absent, binding: BINDING_HOLD, devices: GPU-0}]
        generation: 3
        fail_on: terminal
      ignore_errors: true
    - name: Selectors and durations
      check_mode: true
      ignore_errors: true
      block:
        - {name: Reset, bettercompute.bcd.gpu_reset: {gpus: [{index: 1}]}}
        - {name: Unquoted, bettercompute.bcd.gpu_reset: {gpus: [0000:00:01.0]}}
        - {name: Limit, bettercompute.bcd.gpu_settings: {gpus: [{select: "0,1", power_limit_watts: 400}]}}
        - {name: Take, bettercompute.bcd.vfio: {gpus: 99}}
        - {name: Limit by ID, bettercompute.bcd.gpu_settings: {gpus: [{select: 10de:2330, power_limit_watts: 400}]}}
        - {name: Take by ID, bettercompute.bcd.vfio: {gpus: [10de:2684, 10de:22ba]}}
        - {name: Exclude, bettercompute.bcd.slurm_gres: {exclude: [0]}}
        - {name: Drain, bettercompute.bcd.kube_node: {state: drained, timeout: 10m}}
        - name: Verify
          bettercompute.bcd.gpu_verify: {timeout: "{{ '2h' | bettercompute.bcd._seconds }}s"}
          vars: {bcd_variable_prefix: bcd_verify_}
"""
AMBIGUOUS = """
bcd_converge_units:
  k8s_join: {api_server: "https://192.0.2.1:6443", kubernetes_version: 1.30}
"""


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    scratch = tmp_path_factory.mktemp("spellings")
    names = [*HOST_VARS, "ini", "modules", "holds", "ambiguous"]
    fleet = few_hosts.build(scratch, dict.fromkeys(names), {"holds": PROFILES["h100"]})
    (scratch / "host_vars").mkdir()
    for name, text in {**{name: case[0] for name, case in HOST_VARS.items()}, "ambiguous": AMBIGUOUS}.items():
        (scratch / "host_vars" / f"{name}-01.yml").write_text(text, encoding="utf-8")
    with fleet.host("holds").gpus() as gpus:
        (scratch / "host_vars" / "holds-01.yml").write_text(f'address: "{gpus.cards[0].pci}"', encoding="utf-8")
    (scratch / "hosts.ini").write_text(INI, encoding="utf-8")
    (scratch / "play.yml").write_text(PLAYBOOK, encoding="utf-8")
    arguments = (str(scratch / "play.yml"), "-i", str(scratch / "hosts.ini"))
    return fleet, controller.playbook(str(scratch), fleet.inventory, *arguments, as_json=True)


def test_each_spelling_is_applied_and_stored_in_normalized_form(run):
    fleet, played = run
    expected = {name: clean for name, (_text, clean) in HOST_VARS.items()}
    expected.update(ini=HUGEPAGES, modules=HUGEPAGES)

    failed = {event["host"] for event in played.events()["tasks"] if event["status"] == "failed"}
    assert failed == {"ambiguous-01"}, played.out
    asked = {name: json.loads(fleet.host(name).read(f"{few_hosts.RECORDS}/asked.json"))["units"] for name in expected}
    assert asked == expected


def test_an_unquoted_version_is_refused_with_its_cause(run):
    result = few_hosts.of_task(run[1], "Converge the host", "ambiguous-01")[0]
    assert "1.30 becomes 1.3" in result["msg"]


def test_loosely_typed_assignments_are_held_and_null_releases_nothing(run):
    fleet, played = run
    with fleet.host("holds").gpus() as gpus:
        gpu = gpus.cards[0].uuid
    results = [event["result"] for event in played.events()["tasks"] if event["host"] == "holds-01"]
    bound, null, absent = (result for result in results if result.get("unit") == "devices")
    assert bound["bound"] == ["7"]
    assert bound["cdi_devices"] == [f"bcd.dev/gpu={gpu}_s1"]
    assert "is null" in null["msg"]
    assert absent["kept"] == ["7"]
    assert absent["msg"] == "absent: GPU-0 not present"
    record = json.loads(fleet.host("holds").read(f"{few_hosts.RECORDS}/holds/7.json"))
    assert record["generation"] == 3
    assert record["limits"] == {"memory_bytes": 1 << 30}


def test_modules_take_selectors_and_durations(run):
    fleet, played = run
    names = ("Reset", "Unquoted", "Limit", "Take", "Exclude", "Drain", "Verify")
    reset, unquoted, limit, take, exclude, drain, verify = (
        few_hosts.of_task(played, it, "holds-01")[0] for it in names
    )
    with fleet.host("holds").gpus() as gpus:
        assert reset["reset"] == [gpus.cards[1].uuid]
    assert "Put it in quotes" in unquoted["msg"]
    assert len([step for step in limit["steps"] if "400 W" in step["action"]]) == 2
    assert "(index 99) matches no GPU" in take["msg"]
    assert "slurmd is not installed" in exclude["pending"][0]["message"]  # so the selector was accepted
    assert drain["state"] == "converged"
    assert "Invalid bcd_verify_timeout 7200" in verify["msg"]


def test_the_modules_take_pci_ids(run):
    limited = few_hosts.of_task(run[1], "Limit by ID", "holds-01")[0]
    assert "Set the power limit of GPU 1 to 400 W" in str(limited["steps"])
    refused = few_hosts.of_task(run[1], "Take by ID", "holds-01")[0]
    assert "This host's GPUs have the PCI IDs 10de:2330." in refused["msg"]
