# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Conventions of the shipped code that a search of its text can check."""

from __future__ import annotations

import ast
import re

import yaml

from tests.tools.paths import TOP


def test_systemctl_commands_are_built_in_one_place() -> None:
    """A differently spelled query would miss a step's effect, and check mode would report the old state."""
    files = (TOP / "plugins/module_utils").rglob("*.py")
    users = {path.parent.name for path in files if '"systemctl"' in path.read_text("utf-8")}
    assert users == {"systemd", "engine"}  # the engine names it among the programs that may hang


def test_every_playbook_for_hosts_starts_with_the_check():
    for path in set(TOP.glob("playbooks/*.yml")) - {TOP / "playbooks/awx_setup.yml"}:
        imported = re.search(r"import_playbook: (\S+)", path.read_text())
        text = (path.parent / imported[1] if imported else path).read_text()
        first = yaml.safe_load(text)[0]["hosts"]
        assert "lookup('bettercompute.bcd._check_hosts'" in first, path


def test_no_shipped_task_lists_the_options() -> None:
    """The private actions read every option from its variable, so a new option needs no change in a task."""
    files = [path for folder in ("roles", "playbooks") for path in (TOP / folder).rglob("*.yml")]
    assert [
        path for path in files if re.search(r"bcd\.(host_plan|host_section|cdi_holds):", path.read_text("utf-8"))
    ] == []


def test_no_variable_is_named_with_only_an_underscore() -> None:
    """The pylint of ansible-test refuses that name, and takes too long for CI."""
    texts = {path: path.read_text("utf-8") for path in (TOP / "plugins").rglob("*.py")}
    trees = {path: ast.parse(text) for path, text in texts.items() if re.search(r"\b_\b", text)}
    assert [path for path, tree in trees.items() if any(getattr(it, "id", "") == "_" for it in ast.walk(tree))] == []
