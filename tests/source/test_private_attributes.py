# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Only one adapter reaches into Ansible's objects, so that its contract test covers every such use."""

from __future__ import annotations

import re

from tests.tools.paths import TOP

# An attribute with an underscore, other than the object's own, a plugin's name, a NamedTuple's method and os._exit
PRIVATE = re.compile(r"(?<=[\w)\]])(?<!self)(?<!super\(\))(?<!bcd)\._(?!_|(replace|asdict|fields|exit)\b)\w+")


def test_only_the_adapter_uses_private_attributes() -> None:
    folders = ("action", "filter", "inventory", "lookup", "plugin_utils")
    files = [path for folder in folders for path in (TOP / "plugins" / folder).rglob("*.py")]
    assert {path.parent.name for path in files if PRIVATE.search(path.read_text("utf-8"))} == {"ansible_internals"}
