# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which of Ansible's variables count as the host's own, and what each writer's run removes."""

from __future__ import annotations

import pytest

from tests.sim import controller, few_hosts
from tests.sim.marks import in_namespace

pytestmark = [in_namespace, pytest.mark.matrix]  # test_writers.py has the main cases

PLAYBOOK = """
- hosts: all
  gather_facts: false
  roles: [bettercompute.bcd.bcd_converge]
- hosts: all
  gather_facts: false
  vars:
    count: 70000
    bcd_converge_units: {sysctl: {vm.max_map_count: "{{ count }}"}, cpu: {governor: performance}}
  roles: [bettercompute.bcd.bcd_converge]
- hosts: all
  gather_facts: false
  roles:
    - role: bettercompute.bcd.bcd_converge
      bcd_converge_overrides: {sysctl: {net.ipv4.ip_forward: 1}, kernel-modules: null}
  tasks:
    - bettercompute.bcd.hugepages: {pages2m: 4}
      vars: {bcd_program_pass: false}
- import_playbook: bettercompute.bcd.converge
  vars: &edited
    bcd_converge_units: {sysctl: {kernel.perf_event_paranoid: 1}}
- import_playbook: bettercompute.bcd.plan
  vars: *edited
- import_playbook: bettercompute.bcd.status
"""
CONFIG = '\ufeffunits = false\r\n[sysctl]\r\nallowed_keys = [\r\n  "kernel.perf_event_paranoid",\r\n]\r\n'


def test_only_the_hosts_variable_removes_its_own_keys(tmp_path):
    section = {"sysctl": {"kernel.perf_event_paranoid": 1, "vm.dirty_ratio": 11}, "kernel-modules": {"load": ["tun"]}}
    fleet = few_hosts.build(tmp_path, {"one": section})
    host = fleet.host("one")
    host.write("/etc/bcd/config.toml", CONFIG, 0o640)
    (tmp_path / "play.yml").write_text(PLAYBOOK, encoding="utf-8")

    played = controller.playbook(str(tmp_path), fleet.inventory, str(tmp_path / "play.yml"))

    assert played.rc == 0, played.out + played.err
    lines = host.read("/etc/sysctl.d/90-bcd.conf").splitlines()[1:]
    assert lines == ["kernel.perf_event_paranoid = 1", "net.ipv4.ip_forward = 1", "vm.max_map_count = 70000"]
    assert not host.read("/etc/modules-load.d/bcd.conf")
    assert "one-01 changed: sysctl (removed settings: vm.dirty_ratio)" in played.out
    others = "Set by a task or a play: sysctl (net.ipv4.ip_forward, vm.max_map_count), hugepages, cpu."
    assert played.out.count(others) == 2, played.out  # in plan and in status
    warnings = " ".join(played.err.split())
    assert "one-01: /etc/bcd/config.toml: the key 'units' above the first table is ignored." in warnings
