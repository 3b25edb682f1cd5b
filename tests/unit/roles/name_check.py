# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the names of variables as a playbook does."""

from __future__ import annotations

from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.names import check_names
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables


def check(values, playbook="rollout"):
    values = {"omit": "__omit__", **values}
    return check_names(Variables(values, Templar(DataLoader(), values)), values.get("ansible_check_mode"), playbook)
