# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The public plugins, roles and playbooks are those that the manual teaches."""

from __future__ import annotations

import re

from tests.compat.removed import REDIRECTED, REMOVED
from tests.manual import PAGES
from tests.tools.paths import TOP

KINDS = ("modules", "action", "filter", "test", "lookup", "inventory", "callback")
SHIPPED = [
    *(path for kind in KINDS for path in TOP.glob(f"plugins/{kind}/*.py")),
    *TOP.glob("roles/*"),
    *TOP.glob("playbooks/*.yml"),
]
PUBLIC = {path.stem for path in SHIPPED if not path.stem.startswith("_")}
# The architecture page is for contributors, and names private plugins.
MANUAL = "\n".join(page.read_text(encoding="utf-8") for page in PAGES if page.stem != "architecture")
FULL_NAMES = set(re.findall(r"(?<!group/)bettercompute\.bcd\.(?!git\b)(\w+)", MANUAL))
SHORT_NAMES = set(re.findall(r"`(\w+)`", MANUAL))


def test_the_manual_teaches_every_public_name():
    readme = (TOP / "README.md").read_text(encoding="utf-8")
    assert "Every unit is also a module" in readme
    units = {name.replace("-", "_") for row in re.findall(r"(?m)^\| (`.*?) \|", readme) for name in row.split("`")}
    assert PUBLIC - FULL_NAMES - SHORT_NAMES - units == set(), "Teach these in the manual, or begin their names with _."


def test_the_manual_teaches_only_public_names():
    private = {path.stem for path in SHIPPED} - PUBLIC
    removed = {name for names in REMOVED.values() for name in names} | {name for _kind, name in REDIRECTED}
    assert set() == FULL_NAMES - PUBLIC
    assert SHORT_NAMES & (private | removed) == set()
