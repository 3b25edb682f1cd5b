# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter that renders a pool's units handles templates, Ansible's own types and undefined values."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml

from tests.sim import controller

VARIABLES = """vendor: amd
bcd_labels: {cpu.vendor: "{{ vendor }}", slots: "{{ 4 }}"}
pool:
  name: gpu-fra
  site: fra
  class: gpu-host
  hosts: {node-1: {ansible_host: 192.0.2.1}}
  policy:
    migLayout: "{{ 'all-' ~ '1g.10gb' }}"
    hugepages: {size: 1Gi, count: 64, perNuma: true}
    sharing: {mode: mps}
profile:
  name: deploy
  hostConfig:
    kernel-modules: {load: [kvm_amd], when: "cpu.vendor == 'amd' and slots >= 4"}
    mig-layout: {from: pool}
    sysctl: {vm.swappiness: 10}
refused: "{{ pool | combine({'policy': {'cpu': {'isolate': '0-3'}, 'sysctl': {}}}) }}"
"""
UNITS = {
    "gpu-sharing": {"mode": "mps", "replicas": 10},
    "hugepages": {"pages1g": 64, "perNuma": True},
    "kernel-modules": {"load": ["kvm_amd"]},
    "mig-layout": {"layout": "all-1g.10gb"},
    "sysctl": {"vm.swappiness": 10},
}


def played(tmp_path: Path, **asked: str) -> dict[str, Any]:
    """What debug prints of each expression by its name, or why it failed; from one run of ansible-playbook."""
    tasks = [
        {"name": name, "ansible.builtin.debug": {"msg": expression}, "ignore_errors": True}
        for name, expression in asked.items()
    ]
    play = [{"hosts": "localhost", "gather_facts": False, "vars": yaml.safe_load(VARIABLES), "tasks": tasks}]
    (tmp_path / "play.yml").write_text(yaml.safe_dump(play), encoding="utf-8")
    done = controller.playbook(str(tmp_path), "localhost,", str(tmp_path / "play.yml"), "-c", "local", as_json=True)
    assert done.rc == 0, done.out + done.err
    return {event["task"]: event["result"].get("msg") for event in done.events()["tasks"]}


def test_the_rendering_filter_works_in_a_playbook(tmp_path: Path) -> None:
    found = played(
        tmp_path,
        plain="{{ pool | bettercompute.bcd._host_units(profile, bcd_labels) }}",
        others="{{ pool | bettercompute.bcd._host_units(profile, {'cpu.vendor': 'intel'}) | list }}",
        refused="{{ refused | bettercompute.bcd._host_units }}",
        undefined="{{ pool | bettercompute.bcd._host_units(labels=nobody) }}",
    )
    assert found["plain"] == UNITS
    assert found["others"] == ["gpu-sharing", "hugepages", "mig-layout", "sysctl"]
    assert "INVALID_INPUT: $.pool.policy.cpu.isolate: " in found["refused"]
    assert "INVALID_INPUT: $.pool.policy.sysctl: " in found["refused"]
    assert "nobody" in found["undefined"]
    assert "INVALID_INPUT" not in found["undefined"]
