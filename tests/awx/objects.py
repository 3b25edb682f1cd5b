# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The objects that awx_setup declares, as the real Ansible renders them for several settings in one run."""

from __future__ import annotations

import functools
import json
import re
import tempfile
from pathlib import Path
from typing import Any

import yaml

from tests.awx.declare import declare
from tests.awx.server import TOKEN, Awx
from tests.compat.versions import RELEASES, extract_release
from tests.sim import controller

PAGE = Path(controller.CHECKOUT) / "docs" / "awx.md"
(EXAMPLE,) = re.findall(r"^```yaml\n# awx.yml\n(.*?)^```$", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
SETTINGS = {
    **yaml.safe_load(EXAMPLE),
    "bcd_awx_token": TOKEN,
    "bcd_awx_name": "bcd & co/ü #1",
    "bcd_awx_delay": 1,
    "bcd_awx_project_url": "https://token-in-url@git.example.com/fleet.git",
}
SETTINGS.setdefault("bcd_awx_extra_vars", {})["bcd_converge_join_token"] = "token-in-extra-vars"
WITHOUT_SUDO = {**SETTINGS, "bcd_awx_become": "false", "bcd_awx_root_credentials": "admin key"}
# Each is a commit, or "" for the working tree, and its settings.
VARIANTS = {
    "example": ("", SETTINGS),
    "without sudo": ("", WITHOUT_SUDO),
    "no credentials": ("", {name: value for name, value in SETTINGS.items() if name != "bcd_awx_credentials"}),
    "empty credentials": ("", {**SETTINGS, "bcd_awx_credentials": []}),
    "node specs": ("", {**SETTINGS, "bcd_awx_node_specs": True}),
    "directory": ("", {"bcd_awx_project_url": "https://git.example.com/x.git", "bcd_awx_fleet": "inventory"}),
    **{release: (release, SETTINGS) for release in RELEASES},
}

Levels = list[list[dict[str, Any]]]


@functools.cache
def _rendered() -> dict[str, str]:
    plays = []
    with tempfile.TemporaryDirectory() as scratch:
        for name, (commit, settings) in VARIANTS.items():
            files = [f"playbooks/vars/awx_{part}.yml" for part in ("settings", "surveys", "objects")]
            folder = Path(controller.CHECKOUT)
            if commit:
                folder = extract_release(commit, Path(scratch, commit), *files)
            task = {"name": name, "ansible.builtin.debug": {"msg": "{{ bcd_awx_levels }}"}}
            play = {"hosts": "localhost", "connection": "local", "gather_facts": False, "tasks": [task]}
            plays.append({**play, "vars": settings, "vars_files": [str(folder / file) for file in files]})
        Path(scratch, "render.yml").write_text(json.dumps(plays), encoding="utf-8")
        played = controller.playbook(scratch, "localhost,", "render.yml", as_json=True)
    assert played.rc == 0, played.out + played.err
    return {event["task"]: json.dumps(event["result"]["msg"]) for event in played.events()["tasks"]}


def levels_of(variant: str = "example") -> Levels:
    """Return the objects of one of VARIANTS."""
    return json.loads(_rendered()[variant])


def filled(awx: Awx, variant: str = "example") -> Awx:
    """Create the objects of one of VARIANTS in an AWX."""
    awx.store.sync = ["successful"]
    awx.store.add("credentials", name="admin key")
    declare(awx, levels_of(variant))
    return awx


def named(awx: Awx, kind: str, ending: str) -> dict[str, Any]:
    """Return the object whose name is that of SETTINGS with this ending."""
    return awx.one(kind, name=f"{SETTINGS['bcd_awx_name']} {ending}")
