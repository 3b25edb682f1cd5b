# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The conversion of role variables to module options."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from ansible import release
from ansible.errors import AnsibleError
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_variables import TEMPLATES
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.devices import read_holds_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.options import read_section_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.tags import selection
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.units import missing_section_error
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.templates import is_plain
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.tools.paths import TOP

ROLE = TOP / "roles" / "bcd_converge"
IS_BEFORE_TRUST = release.__version__.startswith(("2.16.", "2.17.", "2.18."))
EVERY_OPTION = (
    "units", "wire_units", "signed_spec", "known", "generation", "allow_older_generation", "max_disruption",
    "force_leave", "ignore_rollout", "secrets", "node_id", "site", "only", "fail_on", "label",
)  # fmt: skip
WITHOUT_JOIN = [
    *("kernel-modules", "sysctl", "hugepages", "cpu", "iommu", "kernel-arguments", "vfio", "nvidia-driver"),
    *("fabric-manager", "gpu-settings", "mig-layout", "gpu-sharing", "container-toolkit"),
]
SECTION = {"sysctl": {"vm.swappiness": 10}, "kernel-modules": {"load": ["tun"]}}


def load_variables(path: Path) -> dict[str, Any]:
    """Load a variables file as Ansible does, with its strings trusted as templates."""
    trust: dict[str, Any] = {} if IS_BEFORE_TRUST else {"trusted_as_template": True}
    found: dict[str, Any] = DataLoader().load_from_file(str(path), **trust)
    return found


def host(folder, text, **more):
    """Return the variables of a host that has these besides the role's defaults."""
    own = folder / "variables.yml"
    own.write_text(text, encoding="utf-8")
    values = {
        **load_variables(ROLE / "defaults" / "main.yml"),
        **load_variables(own),
        "inventory_hostname": "one",
        **more,
    }
    if IS_BEFORE_TRUST:
        values["omit"] = "__omit_place_holder__of_this_run"
    return Variables(values, Templar(DataLoader(), variables=values))


def options(folder, text, **more):
    variables = host(folder, text, **more)
    return read_section_options(variables, EVERY_OPTION, selection(variables.values))


def test_only_variables_that_are_set_become_options(tmp_path: Path) -> None:
    text = "bcd_converge_units: {sysctl: {vm.swappiness: 10}, kernel-modules: {load: [tun]}}"
    assert options(tmp_path, text) == {"units": SECTION, "label": "one"}


def test_omit_drops_a_nested_key(tmp_path):
    text = 'bcd_converge_units: {sysctl: {vm.swappiness: 10, vm.dirty_ratio: "{{ missing | default(omit) }}"}}'
    assert options(tmp_path, text)["units"] == {"sysctl": {"vm.swappiness": 10}}


def test_templates_in_variables_are_rendered_and_omit_leaves_an_option_out(tmp_path: Path) -> None:
    text = """
bcd_converge_units: {sysctl: {vm.swappiness: "{{ wanted }}"}, kernel-modules: {load: ["{{ name }}"]}}
bcd_converge_known: "{{ what_is_not_defined | default(omit) }}"
bcd_converge_label: "{{ name }}-{{ inventory_hostname }}"
name: tun
wanted: "10"
"""
    found = options(tmp_path, text)
    assert found is not None
    assert found["units"]["kernel-modules"] == {"load": ["tun"]}
    assert str(found["units"]["sysctl"]["vm.swappiness"]) == "10"
    assert found["label"] == "tun-one"
    assert "known" not in found


@pytest.mark.parametrize("value", ["{{ missing }}", {"a": [{"b": "{{ missing }}"}]}, "{{ other }}"])
@pytest.mark.parametrize("option", [*EVERY_OPTION, "overrides"])
def test_a_variable_that_cannot_be_rendered_fails(tmp_path, option, value):
    text = json.dumps({"bcd_converge_units": {}, f"bcd_converge_{option}": value, "other": ["{{ missing }}"]})
    with pytest.raises(AnsibleError, match=f"bcd_converge_{option} is set but cannot be rendered"):
        options(tmp_path, text)


@pytest.mark.parametrize("secret", ["hunter2{{", "hunter2{{ missing }}"])
def test_the_error_does_not_quote_a_secret(tmp_path, secret):
    with pytest.raises(AnsibleError, match="bcd_converge_secrets") as raised:
        options(tmp_path, json.dumps({"bcd_converge_units": {}, "bcd_converge_secrets": {"a": secret}}))
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    ("option", "value"),
    [
        *((option, value) for option in ("units", "wire_units", "max_disruption") for value in (None, "", " ")),
        ("only", ""),
    ],
)
def test_an_empty_variable_is_refused(tmp_path, option, value):
    with pytest.raises(AnsibleError, match=f"bcd_converge_{option} is {'null' if value is None else 'an empty'}"):
        options(tmp_path, json.dumps({"bcd_converge_units": {}, f"bcd_converge_{option}": value}))


def test_a_null_only_means_all_units(tmp_path):
    assert "only" not in options(tmp_path, "{bcd_converge_units: {}, bcd_converge_only: null}")


@pytest.mark.parametrize("spec", [{}, {"bcd_converge_signed_spec": {"body": "e30="}}], ids=["unsigned", "signed"])
@pytest.mark.parametrize("value", ["", " "])
def test_an_empty_string_as_the_assignments_is_refused(value, spec):
    with pytest.raises(AnsibleError, match="bcd_devices_assignments is an empty string"):
        read_holds_options(
            Variables({"bcd_devices_assignments": value, **spec}, None), {"assignments": {"type": "list"}}
        )


def test_null_assignments_are_refused_unless_a_spec_is_signed():
    with pytest.raises(AnsibleError, match=r"bcd_devices_assignments is null: .*\[\] to release every hold"):
        Variables({"bcd_devices_assignments": None}, None).get("bcd_devices_assignments")
    signed = Variables({"bcd_devices_assignments": None, "bcd_converge_signed_spec": {"body": "e30="}}, None)
    assert signed.get("bcd_devices_assignments") is None


@pytest.mark.parametrize(("name", "value"), [("dry_run", "ture"), ("dry_run", 2), ("cordon", ""), ("cordon", None)])
def test_a_flag_that_is_no_boolean_is_refused(name, value):
    with pytest.raises(AnsibleError, match=f"bcd_reboot_{name} .*: use true or false"):
        Variables({f"bcd_reboot_{name}": value}, None).check_boolean(f"bcd_reboot_{name}")


@pytest.mark.parametrize(
    "value", ["cpu,k8s-join", "cpu, k8s_join", "cpu\nk8s-join\n", "['cpu', 'k8s-join']", ["cpu", "k8s_join"]]
)
@pytest.mark.parametrize("option", ["only", "known"])
def test_unit_names_in_the_usual_forms(tmp_path, option, value):
    found = options(tmp_path, json.dumps({"bcd_converge_units": {}, f"bcd_converge_{option}": value}))
    assert found[option] == ["cpu", "k8s-join"]


BASE = {"sysctl": {"vm.swappiness": 10, "vm.dirty_ratio": 5}, "kernel-modules": {"load": ["tun"]}, "iommu": {}}
OVERRIDES = {
    "sysctl": {"vm.dirty_ratio": None, "fs.file-max": 9},
    "kernel_modules": {"load": ["loop"]},
    "iommu": None,
    "hugepages": {"per_numa": "true"},
}
MERGED = {
    "sysctl": {"vm.swappiness": 10, "fs.file-max": 9},
    "kernel-modules": {"load": ["loop"]},
    "hugepages": {"perNuma": True},
    "iommu": "overridden",
}


@pytest.mark.parametrize("form", [dict, json.dumps, repr])
def test_overrides_are_merged_over_a_mapping_or_its_text(tmp_path, form):
    text = json.dumps({"bcd_converge_units": form(BASE), "bcd_converge_overrides": form(OVERRIDES)})
    assert options(tmp_path, text)["units"] == MERGED


def test_overrides_leave_the_text_of_other_wire_units_alone(tmp_path):
    broken = {"unit": "cpu", "settings": '{"isolate": "1", "isolate": "2"}'}
    wire = [broken, *({"unit": unit, "settings": json.dumps(settings)} for unit, settings in BASE.items())]
    text = json.dumps({"bcd_converge_wire_units": wire, "bcd_converge_overrides": OVERRIDES})
    first, *others = options(tmp_path, text)["wire_units"]
    assert first == broken
    assert {entry["unit"]: json.loads(entry["settings"]) for entry in others} == MERGED


def test_overrides_are_merged_over_the_units_of_a_pool(tmp_path):
    variables = {
        **TEMPLATES,
        "bcd_pool_config": {"name": "p", "site": "s", "class": "vm"},
        "bcd_profile_config": {"hostConfig": BASE},
        "bcd_converge_overrides": OVERRIDES,
    }
    assert options(tmp_path, json.dumps(variables))["units"] == MERGED


def test_overrides_without_units_are_no_section(tmp_path):
    text = json.dumps({"bcd_converge_overrides": OVERRIDES})
    assert options(tmp_path, text)["units"] is None
    error = missing_section_error(host(tmp_path, text))
    assert "Set it to the units that bcd_converge_overrides overrides" in error.message


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"signed_spec": {"body": "e30="}}, "cannot be used with bcd_converge_signed_spec"),
        ({"units": {}, "overrides": ["sysctl"]}, "use a mapping"),
        ({"units": {}, "overrides": {"k8s-join": None, "k8s_join": {}}}, "two spellings"),
        ({"wire_units": [{"unit": "sysctl", "settings": "{"}]}, "not a valid JSON object"),
        ({"wire_units": [{"unit": "sysctl", "settings": "{}"}] * 2}, "names sysctl twice"),
    ],
)
def test_overrides_that_cannot_be_merged_are_refused(tmp_path, variables, message):
    given = {f"bcd_converge_{name}": value for name, value in {"overrides": OVERRIDES, **variables}.items()}
    with pytest.raises(AnsibleError, match=message):
        options(tmp_path, json.dumps(given))


@pytest.mark.parametrize(
    ("run", "skip", "is_selected", "only", "expected"),
    [
        (["all"], [], None, None, None),
        (["sysctl", "cpu", "other"], [], False, None, ["sysctl", "cpu", "typo"]),
        (["k8s_join"], [], False, None, ["typo"]),  # a skipped task may have added it to the section
        (["k8s_join"], [], False, ["k8s-join"], []),
        (["sysctl", "cpu"], ["cpu"], False, None, ["sysctl", "typo"]),
        (["sysctl", "cpu"], [], False, ["cpu", "iommu", "typo"], ["cpu", "typo"]),
        (["sysctl"], [], False, ["cpu"], []),
        (["sysctl"], [], None, None, ["sysctl", "typo"]),  # the plan playbook
        (["sysctl", "all"], [], None, None, None),
        (["sysctl", "mine"], [], True, None, None),
        (["all"], ["k8s_join"], None, None, [*WITHOUT_JOIN, "typo"]),
        (["mine"], ["k8s-join"], None, None, [*WITHOUT_JOIN, "typo"]),
    ],
)
def test_tags_narrow_only(tmp_path, run, skip, is_selected, only, expected):
    text = json.dumps({"bcd_converge_units": {"cpu": {}, "sysctl": {}, "typo": {}}, "bcd_converge_only": only})
    facts = {} if is_selected is None else {"bcd_converge_is_selected": is_selected}
    assert options(tmp_path, text, ansible_run_tags=run, ansible_skip_tags=skip, **facts).get("only") == expected


@pytest.mark.parametrize(
    "variable",
    [
        'bcd_converge_overrides: {sysctl: "{% if false %}x{% endif %}"}',
        'bcd_converge_overrides: {sysctl: {vm.swappiness: "{{ none }}"}}',
        'bcd_converge_only: "{% if false %}cpu{% endif %}"',
    ],
)
def test_a_template_that_renders_nothing_removes_nothing(tmp_path, variable):
    text = f"bcd_converge_units: {json.dumps(SECTION)}\n{variable}"
    if IS_BEFORE_TRUST and "only" not in variable:  # it renders an empty string, which the host refuses
        assert options(tmp_path, text)["units"]["sysctl"] in ("", {"vm.swappiness": ""})
        return
    with pytest.raises(AnsibleError, match=r"null|empty string"):
        options(tmp_path, text)


@pytest.mark.parametrize(
    ("run", "task", "expected"),
    [
        (["sysctl"], ["always"], ["sysctl"]),
        (["bcd_kernel_modules"], ["always"], ["kernel-modules"]),
        (["sysctl"], ["always", "site"], "skipped"),
        (["sysctl", "bcd_cpu"], ["always", "site"], ["cpu"]),
        (["sysctl", "site"], ["always", "site"], []),
        (["sysctl"], ["always", "sysctl"], []),
        (["bcd_sysctl"], ["always", "never"], "skipped"),
        (["bcd_sysctl", "teardown"], ["always", "never", "teardown"], []),
    ],
)
def test_a_site_s_own_tags_on_a_task_turn_bare_unit_tags_off(run, task, expected):
    tags = selection({"ansible_run_tags": run}, task)
    assert ("skipped" if tags.skip_reason else tags.tagged) == expected


def test_the_units_may_be_yaml_text(tmp_path: Path) -> None:
    assert options(tmp_path, "bcd_converge_units: 'sysctl: {}'")["units"] == {"sysctl": {}}


@pytest.mark.parametrize(
    ("option", "text"),
    [
        ("label", "{bcd_converge_units: {}, bcd_converge_label: '{{ what_is_not_defined }}'}"),
        ("known", "{bcd_converge_units: {}, bcd_converge_known: '{{ 1 | what_is_no_filter }}'}"),
        ("units", "{bcd_converge_units: {cpu: '{{ 1 | what_is_no_filter }}'}}"),
    ],
)
def test_an_error_names_its_variable(tmp_path: Path, option: str, text: str) -> None:
    with pytest.raises(AnsibleError, match=f"bcd_converge_{option}"):
        options(tmp_path, text)


@pytest.mark.parametrize("value", [None, True, 3, 1.5, "a", "{a}", '{"a": {"b": 1}}', [], {"a": [{"b": "c"}]}])
def test_a_value_without_a_template_is_plain(value: Any) -> None:
    assert is_plain(value)


@pytest.mark.parametrize(
    "value",
    ["{{ a }}", "x{%if a%}", "{# a #}", "#jinja2: variable_start_string: '['", [["{{ a }}"]], {"a": {"b": "{{ c }}"}}],
)
def test_a_value_that_may_hold_a_template_is_not_plain(value: Any) -> None:
    assert not is_plain(value)


@pytest.mark.parametrize("value", [b"a", (1,), {1: 2}, object()])
def test_a_non_json_value_is_not_plain(value: Any) -> None:
    assert not is_plain(value)


@pytest.mark.parametrize("word", ["n", "N", "f"])
def test_a_short_word_for_false_is_a_flag(word):
    Variables({"bcd_enroll_agent": word}, None).check_boolean("bcd_enroll_agent")
