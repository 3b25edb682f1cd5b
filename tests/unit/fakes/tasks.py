# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a module's task on the in-memory host, with Ansible's validation and defaults."""

from __future__ import annotations

from importlib import import_module

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.options import normalize_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call

MODULES = "ansible_collections.bettercompute.bcd.plugins.modules"


def task_params(module, args, is_private=False):
    """With `is_private`, the options that only the roles set are valid too."""
    source = import_module(f"{MODULES}.{module}")
    if module == "cdi_holds":  # as its action does
        args = normalize_options(args)
    spec = {**source.OPTIONS, **(getattr(source, "PRIVATE_OPTIONS", {}) if is_private else {})}
    params = Call(module, args, spec, getattr(source, "RULES", {})).params()
    assert params is not None, f"Ansible refuses {args}"
    return params


def run_task(module, check=False, **args):
    return result_of(module, task_params(module, args, is_private=True), check)
