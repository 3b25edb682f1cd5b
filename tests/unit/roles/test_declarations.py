# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lists of servers and jobs that a pass gets for `reboot_now`."""

from __future__ import annotations

import pytest
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.declarations import read_declarations
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables


def read(**values):
    return read_declarations(Variables(values, Templar(loader=DataLoader(), variables=values)))


@pytest.mark.parametrize(
    ("values", "options"),
    [
        ({}, {}),
        ({"bcd_maintenance_jobs": [], "bcd_maintenance_servers": None}, {}),
        ({"bcd_maintenance_jobs": "batch-*, process:fit.py"}, {"jobs": ["batch-*", "process:fit.py"]}),
        ({"bcd_maintenance_servers": ["a"], "bcd_reboot_servers": ["b"]}, {"servers": ["b"]}),
        ({"bcd_maintenance_jobs": ["a"], "bcd_patch_jobs": ["b"]}, {"jobs": ["a", "b"]}),
        ({"bcd_patch_jobs": {"changed": False}}, {}),
        ({"bcd_maintenance_ignore_lost": "mounts"}, {"ignore_lost": ["mounts"]}),
    ],
)
def test_the_lists_of_reboot_and_patch_count(values, options):
    assert read(**values) == options


@pytest.mark.parametrize(
    ("name", "value"),
    [("bcd_maintenance_jobs", True), ("bcd_reboot_servers", ["a["]), ("bcd_reboot_ignore_lost", "all")],
)
def test_a_bad_list_is_refused(name, value):
    with pytest.raises(InvalidVariable, match=f"Invalid {name}"):
        read(**{name: value})
