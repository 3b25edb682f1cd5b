# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Interrupt a maintenance run, follow its advice, and give it the settings that a host needs."""

from __future__ import annotations

import re
import shlex

from tests.unit.maintenance.support.clock import Killed

ONLY_DRIVER = {"update_system": False, "update_driver": True}
WAITS = "Kernel 6.8.0-90.91 and its security fixes are kept back"


def kill():
    raise Killed


def follow(site, text, **inventory):
    """Run the first command in the text."""
    command = r"ansible-playbook bettercompute\.bcd\.(\w+)(?: --limit \S*\w)?((?: -e \S*\w)*)"
    playbook, arguments = re.search(command, text).groups()
    return site.run(playbook, **dict(word.split("=") for word in shlex.split(arguments)[1::2]), **inventory)


def after(operation, effect):
    def hook(name, perform):
        result = perform()
        if name == operation:
            effect()
        return result

    return hook


def kernel_locks(host):
    return {name for name in host.apt.held if name.startswith("linux-")}


def update_both(site):
    return site.run("patch", request="kernel", **ONLY_DRIVER)
