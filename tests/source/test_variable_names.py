# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual, the plugins and the list of known variables agree.

If a variable is reported as unknown, add it to INPUTS or OUTPUTS in plugins/plugin_utils/roles/names.py.
"""

from __future__ import annotations

import re
from collections import Counter

import yaml

from ansible_collections.bettercompute.bcd.plugins.action import _devices
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.layer_names import documented_name
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.maintenance_settings import SETTINGS, SHARED
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.names import SETTABLE
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport import role_section
from tests.manual import PAGES
from tests.source.variable_names import NAME, documented_names, search, warnings_about
from tests.tools.copy_tree import known_files
from tests.tools.paths import TOP
from tests.unit.roles.name_check import check

REFERENCE = (TOP / "docs/reference/variables.md").read_text(encoding="utf-8")
CONTROLLER = ("plugins/action/", "plugins/filter/", "plugins/lookup/", "plugins/plugin_utils/")


def reference_rows():
    """Yield each variable of the reference with its meaning."""
    for names, meaning in re.findall(r"^\| (`.+?) \| (.+) \|$", REFERENCE, re.MULTILINE):
        for name in re.findall(NAME, names):
            yield name, meaning


def role_variables():
    """Yield the variables that ansible-doc describes. One that Ansible must not evaluate has a paragraph instead."""
    for path in TOP.glob("roles/*/meta/argument_specs.yml"):
        spec = yaml.safe_load(path.read_text(encoding="utf-8"))["argument_specs"]["main"]
        yield from spec["options"]
        for paragraph in spec["description"]:
            if "not listed as an option" in paragraph:
                yield re.search(NAME, paragraph)[0]


def test_every_variable_is_documented_in_one_place():
    in_reference = [name for name, _meaning in reference_rows()]
    places = Counter([*in_reference, *role_variables()])
    derived = {it.own_name(playbook) for it in SETTINGS if it.shared_name for playbook in it.playbooks}
    derived |= {it.own_name("patch") for it in SETTINGS if len(it.names("patch")) > 1}
    assert SETTABLE - derived - set(places) == set(), (
        "Add these to docs/reference/variables.md or to their role's argument spec."
    )
    assert [name for name, count in places.items() if count > 1] == []
    assert set(in_reference) - SETTABLE == set()


def test_the_reference_has_the_defaults_of_a_rollout():
    meanings = {name: meaning for name, meaning in reference_rows() if name.startswith(("bcd_rollout_", SHARED))}
    assert meanings
    defaults = {setting.option: setting.default for setting in SETTINGS}
    for name, meaning in meanings.items():
        default = defaults.get(name.split("_", 2)[2])
        stated = ["".join(groups) for groups in re.findall(r"Default: (\w+)\.|`(\w+)` \(default\)", meaning)]
        assert "".join(stated) == str(default or "").lower(), name


def test_every_documented_variable_is_known():
    names = documented_names(TOP)
    assert "bcd_maintenance_dry_run" in names
    assert warnings_about(names) == []


def test_every_variable_that_a_plugin_reads_is_known():
    files = [name for name in known_files(TOP) if name.startswith(CONTROLLER) and not name.endswith("roles/names.py")]
    names = search(TOP, f'"({NAME})"', files)
    assert names
    assert warnings_about({*names, *role_section.VARIABLES.values(), *_devices.VARIABLES.values()}) == []


def test_the_names_that_playbooks_and_roles_register_are_known():
    registered = search(TOP, r"register: (bcd_\w+)", ["playbooks/**/*", "roles/**/*"])
    assert registered
    assert check(dict.fromkeys(registered, False)) == []


def test_every_named_variable_exists() -> None:
    manual = "\n".join(page.read_text(encoding="utf-8") for page in PAGES)
    files = [*TOP.glob("plugins/**/*.py"), *TOP.glob("playbooks/**/*.yml"), *TOP.glob("roles/**/*.yml")]
    code = "\n".join(path.read_text(encoding="utf-8") for path in files)
    tags = {f"bcd_{path.name}" for path in TOP.glob("plugins/module_utils/units/*/")}
    named = map(documented_name, re.findall(r"\bbcd_\w+", manual))
    assert {name for name in named if name not in code} <= tags | SETTABLE
