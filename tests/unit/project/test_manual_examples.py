# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's examples pass the collection's own parsers and checks. tests/sim/test_manual.py runs the main ones."""

from __future__ import annotations

import configparser
import json
import re
from collections.abc import Iterator
from typing import Any

import pytest
import yaml
from jsonschema import Draft202012Validator

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices.all_holds import normalized
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.parser import parser
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.config_file import parse_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds import assignment
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.config import text_warnings
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import merge_units, normalize_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import refusal
from tests.manual import BLOCKS, FILES, Block, commands, units_of
from tests.tools.paths import TOP
from tests.unit.fleet.fleets import check_fleet
from tests.unit.fleet.test_schema import SCHEMA

COLLECTION = "bettercompute.bcd."


def blocks(*languages: str) -> Any:
    chosen = [block for block in BLOCKS if block.language in languages]
    return pytest.mark.parametrize("block", chosen, ids=[block.page for block in chosen])


def entries(value: Any) -> Iterator[tuple[str, Any]]:
    """Yield every key and value of a document, at any depth."""
    if isinstance(value, dict):
        yield from value.items()
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        yield from entries(item)


def documented_options(module: str) -> set[str]:
    """Return the options of a module and of its documentation fragments."""
    sources = [TOP / "plugins/modules" / f"{module}.py"]
    options: set[str] = set()
    while sources:
        found = re.search(r'DOCUMENTATION = r"""(.*?)"""', sources.pop().read_text(encoding="utf-8"), re.DOTALL)
        documentation = yaml.safe_load(found[1])
        options.update(documentation.get("options", {}))
        for fragment in documentation.get("extends_documentation_fragment", []):
            if fragment.startswith(COLLECTION):
                sources.append(TOP / "plugins/doc_fragments" / f"{fragment.split('.')[2]}.py")
    return options


def assert_valid_section(units: dict[str, Any]) -> None:
    assert set(units) <= set(ORDER)
    assert {unit: refusal(unit, settings) for unit, settings in units.items()} == dict.fromkeys(units, "")


def test_every_block_has_a_known_language() -> None:
    assert {block.language for block in BLOCKS} <= {
        "yaml",
        "json",
        "toml",
        "ini",
        "mermaid",
        "conf",
        "sh",
        "text",
        "python",
    }


def test_a_file_is_the_same_on_every_page() -> None:
    assert [block for block in BLOCKS if block.name and block.text != FILES[block.name]] == []


@blocks("yaml", "json")
def test_settings_and_options_are_valid(block: Block) -> None:
    document = json.loads(block.text) if block.language == "json" else yaml.safe_load(block.text)
    for key, value in entries(document):
        if key in ("bcd_converge_units", "host") and isinstance(value, dict):
            assert_valid_section(normalize_units(value))
        elif str(key).startswith("bcd_converge_overrides"):
            assert set(value) <= set(ORDER)
            section = units_of("inventory.yml") | units_of("gpus.yml")
            assert_valid_section(merge_units(section, value))
        elif key == "bcd_devices_assignments":
            assert assignment.check({"assignments": normalized(HoldsOptions(assignments=value)).assignments})
        elif key == "pools":
            assert check_fleet(document) == []
            assert list(Draft202012Validator(SCHEMA).iter_errors(document)) == []
        elif key.startswith(COLLECTION):
            assert set(value) <= documented_options(key.removeprefix(COLLECTION))


@blocks("toml")
def test_a_host_configuration_has_no_unknown_key(block: Block) -> None:
    assert parse_config(block.text)
    assert text_warnings(block.text) == []


@blocks("ini")
def test_an_ini_file_parses(block: Block) -> None:
    ini = configparser.RawConfigParser(strict=False)
    ini.read_string(block.text)
    assert ini.sections()


def test_bcd_accepts_the_documented_commands() -> None:
    documented = commands("reports", "bcd")
    assert documented
    for words in documented:
        assert parser().parse_args(words[1:]).run
