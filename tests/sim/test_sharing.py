# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Shared settings and warnings through real Ansible, by the program and as an ordinary module."""

from __future__ import annotations

import pytest

from tests.sim import controller, few_hosts
from tests.sim.marks import in_namespace

pytestmark = in_namespace

PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
    - bettercompute.bcd.sysctl: {values: {vm.dirty_ratio: 11}}
    - bettercompute.bcd.sysctl: {values: {vm.max_map_count: 70000}}
      vars: {bcd_program_pass: false}
    - bettercompute.bcd.sysctl: {values: {vm.swappiness: 5}, exclusive: "no"}
    - bettercompute.bcd.hugepages: {pages2m: 4, exclusive: false}
    - bettercompute.bcd.iommu:
    - ansible.builtin.include_role: {name: bettercompute.bcd.bcd_converge, rolespec_validate: false}
      vars: {bcd_converge_keep_units: "yes", bcd_converge_only: iommu}
    - bettercompute.bcd.host_section: {units: {}}
      check_mode: true
    - ansible.builtin.import_role: {name: bettercompute.bcd.bcd_converge}
"""
CONFIG = '\ufeffunits = false\r\n[sysctl]\r\nallowed_keys = [\r\n  "kernel.perf_event_paranoid",\r\n]\r\n'


@pytest.mark.matrix
def test_the_role_keeps_shared_keys_and_ansible_shows_the_warnings(tmp_path):
    section = {"sysctl": {"kernel.perf_event_paranoid": 1}}
    fleet = few_hosts.build(tmp_path, {"one": section})
    fleet.host("one").write("/etc/bcd/config.toml", CONFIG, 0o640)
    (tmp_path / "play.yml").write_text(PLAYBOOK, encoding="utf-8")

    played = controller.playbook(str(tmp_path), fleet.inventory, str(tmp_path / "play.yml"))

    assert played.rc == 0, played.out + played.err
    lines = fleet.host("one").read("/etc/sysctl.d/90-bcd.conf").splitlines()[1:]
    assert lines == ["kernel.perf_event_paranoid = 1", "vm.swappiness = 5"]
    warnings = " ".join(played.err.split())
    assert "one-01: sysctl: This task replaces all settings of the unit and drops vm.dirty_ratio." in warnings
    assert "one-01: sysctl: The host's section drops vm.max_map_count," in warnings
    assert "one-01: /etc/bcd/config.toml: the key 'units' above the first table is ignored." in warnings
    assert "[WARNING]: one-01: Removed iommu, which the section does not list." in warnings
    assert "[WARNING]: one-01: Would remove iommu," in warnings
    assert "one-01: iommu: The host's section removes this unit" in warnings
