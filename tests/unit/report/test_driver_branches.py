# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`status` names the pools whose hosts run different driver branches."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.driver_branches import mixed_branch_lines


def fleet(**hosts):
    return {name: {"pool": pool, "driver": driver} for name, (pool, driver) in hosts.items()}


def test_a_rebuilt_host_on_another_branch_is_named():
    hosts = fleet(a=("train", "580.95.05"), b=("train", "595.71.05"), c=("train", "580.105.08"))
    assert mixed_branch_lines(hosts)[:3] == ["Driver branches differ in pool train:", "  580 (2): a, c", "  595 (1): b"]


def test_other_pools_other_versions_and_hosts_without_a_driver_are_no_mix():
    hosts = fleet(a=(None, "580.95.05"), b=(None, "580.105.08"), login=(None, None), c=("new", "595.71.05"))
    assert mixed_branch_lines(hosts) == []
