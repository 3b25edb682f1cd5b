# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The inventory that adopt writes loads back to each host's settings, and takes nothing else from a host."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet import adopted
from tests.unit.examples import examples


def some(entries: dict[str, Any]) -> Any:
    return st.fixed_dictionaries({}, optional=entries)


VALUES = st.sampled_from([1, True, "1", "010", "yes", "1:30", "a: #b", "", "~"])
LAYOUTS = st.sampled_from(["off", {"1g.10gb": 1}, {"1g.10gb": 1, "3g.40gb": 1}, {"3g.40gb": 2}])
OPTIONS = some({"kvm": st.sampled_from(["a=1", "a=2"]), "tun": st.just("b")})
SECTIONS = some(
    {
        "sysctl": some({"vm.a": VALUES, "vm.b": VALUES}),
        "kernel-modules": some({"load": st.lists(st.sampled_from(["tun", "no"]), max_size=2), "options": OPTIONS}),
        "mig-layout": st.fixed_dictionaries({"layout": LAYOUTS}),
    }
)


@pytest.mark.slow
@settings(max_examples=examples(150), deadline=None)
@given(st.dictionaries(st.sampled_from(["a", "b", "10", "no", "../c", "fe80::1"]), SECTIONS, min_size=1))
def test_the_file_loads_back_to_each_hosts_section(answers: dict[str, Any]) -> None:
    sections = {host: adopted.section_of(host, {"units": units}) for host, units in answers.items()}
    loaded = adopted.parse(adopted.render(adopted.group_hosts(sections)))
    assert json.dumps(loaded, sort_keys=True) == json.dumps(answers, sort_keys=True)


def test_shared_settings_go_to_a_group_and_never_to_all() -> None:
    sections = {"a": {"sysctl": {"vm.a": 1, "vm.b": 1}}, "b": {"sysctl": {"vm.a": 1, "vm.b": 2}}, "c": {}}
    assert yaml.safe_load(adopted.render(adopted.group_hosts(sections))) == {
        "bcd_adopted_1": {
            "vars": {"bcd_converge_units": {"sysctl": {"vm.a": 1}}},
            "hosts": {
                "a": {"bcd_converge_overrides": {"sysctl": {"vm.b": 1}}},
                "b": {"bcd_converge_overrides": {"sysctl": {"vm.b": 2}}},
            },
        },
        "bcd_adopted_2": {"vars": {"bcd_converge_units": {}}, "hosts": {"c": {"bcd_converge_overrides": {}}}},
    }


@pytest.mark.parametrize(
    ("host", "result", "message"),
    [
        ("a", None, "could not be read"),
        ("a", {"unreachable": True, "msg": "timed out"}, "unreachable: timed out."),
        ("a", {"failed": True, "msg": "no root", "units": {}}, "could not be read: no root."),
        ("a", {"units": {"sysctl": {"vm.a": "{{ 1 }}"}}}, "template"),
        ("a", {"units": {"sysctl": {"vm.a": "#jinja2:variable_start_string:'['"}}}, "template"),
        ("a", {"units": {"cpu": '{"governor": "\\u007b\\u007b"}'}}, "template"),
        ("a", {"units": {"ansible_host": {}}}, "Unknown unit"),
        ("a", {"units": {"cpu": []}}, "not a mapping"),
        ("a", {"units": {"sysctl": {"kernel.modprobe": "/tmp/x"}}}, "invalid settings for sysctl"),
        ("a:22", {"units": {}}, "a range or a port"),
    ],
)
def test_a_bad_answer_is_not_adopted(host: str, result: Any, message: str) -> None:
    with pytest.raises(Refused, match=message):
        adopted.section_of(host, result)


def test_an_edit_is_detected() -> None:
    text = adopted.render(adopted.group_hosts({"a": {"sysctl": {"vm.a": 1}}}))
    for edited in (text.replace("vm.a: 1", "vm.a: 2"), text + "# mine\n", "# mine\n" + text, "all:\n"):
        with pytest.raises(Refused, match="It was edited"):
            adopted.parse(edited)
