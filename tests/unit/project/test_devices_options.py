# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The module and the role have the same options for holds."""

from __future__ import annotations

from importlib import import_module
from typing import Any

import yaml

from tests.tools.paths import TOP

ROLE = TOP / "roles" / "bcd_devices"
ROLE_ONLY = {"fail_on", "events_url", "events_headers", "events_ca_path"}
# The role acknowledges what it delivered, and fails only after that. A NodeSpec sets complete.
MODULE_ONLY = {"acknowledge", "fail_on", "complete", "max_disruption"}


def load(path: str) -> Any:
    return yaml.safe_load((ROLE / path).read_text(encoding="utf-8"))


def spec(module: str = "cdi_holds") -> dict[str, Any]:
    """Return the argument spec of a module."""
    return import_module(f"ansible_collections.bettercompute.bcd.plugins.modules.{module}").OPTIONS


def shape(option: dict[str, Any]) -> dict[str, Any]:
    """Return the constraints on an option's value, at any depth."""
    inside = {name: shape(one) for name, one in option.get("options", {}).items()}
    same = {key: option.get(key) for key in ("type", "elements", "choices")}
    flags = {key: bool(option.get(key)) for key in ("required", "no_log")}
    return {**same, **flags, "options": inside}


def test_the_role_variables_are_the_module_options_plus_its_own() -> None:
    options = load("meta/argument_specs.yml")["argument_specs"]["main"]["options"]
    own = {f"bcd_devices_{name}" for name in ROLE_ONLY}
    options["bcd_devices_assignments"]["options"]["env"]["no_log"] = True  # the role leaves that to the module
    assert {name: shape(option) for name, option in options.items() if name not in own} == {
        f"bcd_devices_{name}": shape(option) for name, option in spec().items() if name not in MODULE_ONLY
    }
    assert own <= set(options)


def test_signed_devices_have_the_same_options_as_assignments() -> None:
    assignments = shape(spec()["assignments"])
    for key in ("binding", "devices"):  # a spec has no state: absent
        assignments["options"][key]["required"] = True
    devices = assignments["options"]["devices"]["options"]
    del assignments["options"]["expires"], devices["count"], devices["profile"]  # its control plane places and releases
    devices["id"]["required"] = True
    assert shape(spec("sign_spec")["devices"]) == assignments
