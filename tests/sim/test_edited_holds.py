# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every entry point prints the warning on an edited hold."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller
from tests.sim.few_hosts import build
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace

HOLD = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": ["0"], "env": ["TOKEN=dummy-old"]}
EDITED = {**HOLD, "devices": ["1"], "env": ["TOKEN=dummy-new"]}
WARNING = "job: The assignment changed its devices, env, but a bound hold stays as it is."
IGNORED = "Ignoring bcd_devices_passthrough"


def output(played):
    """Return it on one line, because Ansible before 2.19 wraps warnings."""
    assert played.rc == 0, played.out + played.err
    assert "dummy-" not in played.out + played.err
    return " ".join((played.out + played.err).split())


def bind_and_edit(tmp_path, variables):
    """Return the hosts, and the output of a play that binds the hold and then edits it with the module."""
    sections = {name: {} for name in variables} | {"spec": None}
    hosts = build(tmp_path, sections, dict.fromkeys(variables, PROFILES["h100"]), variables)
    tasks = [{"bettercompute.bcd.cdi_holds": {"assignments": [hold]}} for hold in (HOLD, EDITED)]
    path = tmp_path / "play.yml"
    path.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    return hosts, output(controller.playbook(str(tmp_path), hosts.inventory, str(path)))


@pytest.mark.matrix
def test_the_module_and_the_playbooks_warn_of_an_edited_hold(tmp_path):
    spec = tmp_path / "spec.json"
    spec.write_text(json.dumps({"devices": [EDITED]}))
    variables = {
        "program": {"bcd_devices_assignments": [EDITED]},
        "module": {"bcd_devices_assignments": [EDITED], "bcd_program_pass": False},
        "spec": {"bcd_node_spec_file": str(spec)},
        "unmanaged": {"bcd_devices_passthrough": [{"gpu": "1", "instance": "vm"}]},
    }
    hosts, printed = bind_and_edit(tmp_path, variables)
    for name in variables:
        assert f"{name}-01: {WARNING}" in printed

    for options in (["--check"], []):
        printed = output(hosts.play("converge", *options))
        for name in ("program", "module", "spec"):
            assert printed.count(f"{name}-01: {WARNING}") == 1, printed
        assert printed.count(f"unmanaged-01: {IGNORED}") == 1
    [warning] = json.loads((tmp_path / "bcd-status/spec-01.json").read_text())["warnings"]
    assert WARNING in warning

    printed = output(hosts.play("plan"))
    assert f"[WARNING]: {WARNING}" in printed
    assert f"module-01, program-01, spec-01: note: devices: {WARNING}" in printed
