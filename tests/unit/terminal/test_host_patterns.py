# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ansible selects exactly the named hosts, in a play and in an advised command."""

from __future__ import annotations

import shlex

import pytest
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.next_command import complete_commands, repeat_command
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.play_hosts import play_patterns
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import mask_host_name, unmask_host_name

NAMES = [
    "gpu",
    "01",
    "gpu 01",
    "gpu 02",
    "gpu:a",
    "gpu,01",
    "!gpu",
    "&gpu",
    "@gpu",
    "gpu*",
    "gpu[0]",
    "gpu ",
    "fd00::1",
]
ADVICE = "Run ansible-playbook bettercompute.bcd.rollout"


def selected(hosts="all", command=""):
    inventory = InventoryManager(DataLoader(), parse=False)
    for name in NAMES:
        inventory.add_host(name, "all")
    if command:
        words = shlex.split(command)
        inventory.subset(words[words.index("--limit") + 1])
    return [host.name for host in inventory.get_hosts(hosts)]


def test_a_play_takes_its_hosts_in_their_order():
    assert selected(play_patterns(NAMES[::-1])) == NAMES[::-1]


@pytest.mark.parametrize("name", NAMES)
def test_a_name_selects_only_its_host(name):
    assert selected(play_patterns([name])) == [name]
    assert selected(command=repeat_command(["ansible-playbook", "bettercompute.bcd.patch"], limit=[name])) == [name]
    assert selected(command=complete_commands(ADVICE, name, False)) == [name]


def test_a_report_names_all_hosts_that_share_a_command():
    shared = mask_host_name("gpu 01", complete_commands(ADVICE, "gpu 01", False))
    assert selected(command=unmask_host_name(["gpu 01", "gpu 02"], shared)) == ["gpu 01", "gpu 02"]
