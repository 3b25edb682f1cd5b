# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual, the plugins and the list of known variables agree.

If a variable is reported as unknown, add it to INPUTS or OUTPUTS in plugins/plugin_utils/roles/names.py.
"""

from __future__ import annotations

import re

from ansible_collections.bettercompute.bcd.plugins.action import _devices, _section
from tests.manual import PAGES
from tests.source.variable_names import MANUAL, NAME, documented_names, search, warnings_about
from tests.tools.copy_tree import known_files
from tests.tools.paths import TOP
from tests.unit.roles.test_names import check

PLAYBOOKS = ("playbooks/rollout.yml", "playbooks/reboot.yml", "playbooks/reset.yml")  # comments list the variables
CONTROLLER = ("plugins/action/", "plugins/filter/", "plugins/lookup/", "plugins/plugin_utils/")


def test_every_documented_variable_is_known():
    names = documented_names(TOP, (*MANUAL, *PLAYBOOKS))
    assert "bcd_reboot_dry_run" in names
    assert warnings_about(names) == []


def test_every_variable_that_a_plugin_reads_is_known():
    files = [name for name in known_files(TOP) if name.startswith(CONTROLLER) and not name.endswith("roles/names.py")]
    names = search(TOP, f'"({NAME})"', files)
    assert names
    assert warnings_about({*names, *_section.VARIABLES.values(), *_devices.VARIABLES.values()}) == []


def test_the_names_that_playbooks_and_roles_register_are_known():
    registered = search(TOP, r"register: (bcd_\w+)", ["playbooks/**/*", "roles/**/*"])
    assert registered
    assert check(dict.fromkeys(registered, False)) == []


def test_every_named_plugin_and_variable_exists() -> None:
    manual = "\n".join(page.read_text(encoding="utf-8") for page in PAGES)
    shipped = [*TOP.glob("plugins/*/*.py"), *TOP.glob("playbooks/*.yml"), *TOP.glob("roles/*")]
    assert (
        set(re.findall(r"(?<!group/)bettercompute\.bcd\.(?!git\b)(\w+)", manual)) - {path.stem for path in shipped}
        == set()
    )
    files = [*TOP.glob("plugins/**/*.py"), *TOP.glob("playbooks/**/*.yml"), *TOP.glob("roles/**/*.yml")]
    code = "\n".join(path.read_text(encoding="utf-8") for path in files)
    tags = {f"bcd_{path.name}" for path in TOP.glob("plugins/module_utils/units/*/")}
    options = (TOP / "plugins/plugin_utils/rollout/options.py").read_text(encoding="utf-8")
    shared = {
        f"bcd_{kind}_{name}" for kind in ("rollout", "reboot", "reset") for name in re.findall(r'["}](\w+)"', options)
    }
    assert {name for name in re.findall(r"\bbcd_\w+", manual) if name not in code} <= tags | shared
