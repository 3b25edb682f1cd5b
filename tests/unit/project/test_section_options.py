# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of a host's section are the same everywhere that they are declared."""

from __future__ import annotations

import re
from importlib import import_module
from typing import Any

import yaml

from tests.tools.paths import TOP

MODULE_ONLY = {"fail_on_secrets", "complete"}


def spec(module: str) -> dict[str, Any]:
    """Return the argument spec of a module."""
    return import_module(f"ansible_collections.bettercompute.bcd.plugins.modules.{module}").OPTIONS


def documented() -> dict[str, Any]:
    """The options of the documentation fragment."""
    text = (TOP / "plugins/doc_fragments/section.py").read_text(encoding="utf-8")
    (fragment,) = re.findall(r'DOCUMENTATION = r"""\n(.*?)"""', text, re.DOTALL)
    options: dict[str, Any] = yaml.safe_load(fragment)["options"]
    return options


def role_options() -> dict[str, Any]:
    """The role's variables, as its argument spec declares them."""
    text = (TOP / "roles/bcd_converge/meta/argument_specs.yml").read_text(encoding="utf-8")
    options: dict[str, Any] = yaml.safe_load(text)["argument_specs"]["main"]["options"]
    return options


def shape(option: dict[str, Any]) -> dict[str, Any]:
    """Return the constraints on an option's value."""
    return {key: option.get(key) for key in ("type", "elements", "choices")}


OPTIONS = spec("host_section")


def test_both_modules_have_the_same_options() -> None:
    assert spec("host_plan") == OPTIONS


def test_every_option_is_documented() -> None:
    assert {name: shape(option) for name, option in documented().items()} == {
        name: shape(option) for name, option in OPTIONS.items()
    }
    assert {name: option.get("default") for name, option in documented().items()} == {
        name: option.get("default") for name, option in OPTIONS.items()
    }


def test_the_role_s_variables_are_the_options_and_the_overrides() -> None:
    variables = {name: shape(option) for name, option in role_options().items()}
    assert variables.pop("bcd_converge_overrides")["type"] == "dict"
    options = {name: shape(option) for name, option in OPTIONS.items() if name not in MODULE_ONLY}
    assert variables == {f"bcd_converge_{name}": option for name, option in options.items()}


def test_secret_options_are_secret_in_the_role_too() -> None:
    secret = {f"bcd_converge_{name}" for name, option in OPTIONS.items() if option.get("no_log")}
    assert secret == {"bcd_converge_secrets"}
    assert {name for name, option in role_options().items() if option.get("no_log")} == secret


def test_the_join_token_is_not_a_role_option() -> None:
    """Ansible templates every option when it checks them, which would look the token up on every host."""
    assert "bcd_converge_join_token" not in role_options()
