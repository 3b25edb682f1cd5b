# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The check that begins each playbook, on Ansible's own inventory and variables."""

from __future__ import annotations

import json
import shutil
import sys

import pytest
from ansible import constants, context
from ansible.errors import AnsibleLookupError
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.vault import VaultLib, VaultSecret
from ansible.plugins.loader import vars_loader
from ansible.template import Templar
from ansible.utils.display import Display

from ansible_collections.bettercompute.bcd.plugins.lookup._check_hosts import LookupModule
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.names import SETTABLE
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.playbook_inputs import READS, variables_read
from tests.tools.paths import TOP

HOSTS = "[gpus]\ngpu-01\ngpu-02\n[web]\nweb-01\n"
WINDOW = "bcd_maintenance_window: Sat 22:00-04:00 UTC"
ALWAYS = "bcd_maintenance_window: always"
LOCKED = VaultLib().encrypt("bcd_converge_join_token: x", VaultSecret(b"unknown")).decode()
UNITS = "bcd_converge_units: {sysctl: {vm.swappiness: 10}}"
SITE = "- hosts: all\n- import_playbook: bettercompute.bcd.reboot\n"


@pytest.fixture
def check(tmp_path, monkeypatch):
    """Write a project's files, check a play of it, and return the warnings."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(constants, "INVENTORY_ENABLED", ["script", "ini"])

    def run_lookup(files, playbook="reboot", typed="site.yml", inventory="inventories/hosts", options=(), **play):
        site = SITE.replace("reboot", playbook)
        for name, text in {inventory: HOSTS, "site.yml": site, **files}.items():
            path = tmp_path / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o700 if text.startswith("#!") else 0o600)
        monkeypatch.setattr(context, "CLIARGS", {"args": (typed,), **dict.fromkeys(options, True)})
        known = sys.modules[type(vars_loader.get("host_group_vars")).__module__]
        known.NAK.clear()  # Ansible remembers the folders that it did not find
        loader = DataLoader()
        loader.set_basedir(str(tmp_path / "collection"))
        sources = [str(tmp_path / inventory)]
        groups = InventoryManager(loader, sources).get_groups_dict()
        variables = {"ansible_inventory_sources": sources, "groups": groups, "ansible_play_hosts_all": groups["all"]}
        warnings = []
        monkeypatch.setattr(Display(), "warning", warnings.append)
        LookupModule(loader, Templar(loader)).run([playbook], {**variables, "omit": "omitted", **play})
        return warnings

    return run_lookup


@pytest.fixture
def verdict(check):
    """Like `check`, but return "stops", "warns" or "silent"."""

    def judge(*arguments, **options):
        try:
            return "warns" if check(*arguments, **options) else "silent"
        except AnsibleLookupError:
            return "stops"

    return judge


@pytest.mark.parametrize(
    "files",
    [
        {"group_vars/all.yml": WINDOW},
        {"group_vars/gpus/main.yml": WINDOW, "group_vars/gpus/vault.yml": LOCKED},
        {"host_vars/gpu-02": WINDOW},
        {"host_vars/gpu-02.yml": WINDOW, "inventories/group_vars/all.yml": ALWAYS},
    ],
)
@pytest.mark.parametrize("typed", ["site.yml", "bettercompute.bcd.reboot"])
def test_a_lost_variable_stops_the_run(check, tmp_path, files, typed):
    with pytest.raises(AnsibleLookupError) as raised:
        check(files, typed=typed)

    message = raised.value.message
    assert f"{next(iter(files))} (bcd_maintenance_window)" in message
    assert f"into {tmp_path}/inventories" in message
    assert "the extra variable bcd_ignore_project_vars=true" in message
    assert "Sat" not in message
    assert "move" not in message.lower()


@pytest.mark.parametrize("follow", [shutil.copytree, lambda source, target: target.symlink_to(source)])
def test_the_advice_ends_the_stop_and_takes_nothing_from_another_inventory(verdict, tmp_path, follow):
    files = {"group_vars/all.yml": WINDOW}
    assert verdict(files, inventory="inventories/staging/hosts") == "stops"

    follow(tmp_path / "group_vars", tmp_path / "inventories/staging/group_vars")

    assert verdict({}, inventory="inventories/staging/hosts") == "silent"
    assert verdict({}, inventory="inventories/production/hosts") == "stops"


@pytest.mark.parametrize(
    ("files", "options"),
    [
        pytest.param({"group_vars/all.yml": WINDOW}, {"inventory": "production"}, id="one folder"),
        pytest.param({"inventories/group_vars/all.yml": WINDOW}, {}, id="beside the inventory"),
        pytest.param({"group_vars/all.yml": "ntp_server: a", "group_vars/web.yml": ""}, {}, id="other variables"),
        pytest.param({"group_vars/staging.yml": WINDOW, "host_vars/gpu-09": WINDOW}, {}, id="another inventory"),
        pytest.param({"group_vars/all/vault.yml": LOCKED}, {}, id="a vault"),
        pytest.param({"group_vars/web.yml": WINDOW}, {"bcd_hosts": "gpus"}, id="outside the pattern"),
        pytest.param({"host_vars/gpu-02": WINDOW}, {"ansible_play_hosts_all": ["gpu-01"]}, id="outside the limit"),
        pytest.param({"group_vars/all.yml": WINDOW}, {"bcd_maintenance_window": "always"}, id="the import's"),
        pytest.param({"group_vars/web": WINDOW, "inventories/host_vars/web-01": ALWAYS}, {}, id="the inventory wins"),
        pytest.param({"group_vars/all.yml": WINDOW}, {"bcd_ignore_project_vars": "true"}, id="the override"),
        pytest.param(
            {"group_vars/all": WINDOW, "inventories/group_vars/all": "bcd_ignore_project_vars: true"},
            {},
            id="the inventory's override",
        ),
    ],
)
def test_no_alarm_if_nothing_is_lost(check, files, options):
    assert check(files, **options) == []


def test_the_folders_of_nested_imports_count_if_they_lead_to_the_playbook(check):
    files = {
        "site.yml": "- import_playbook: web/site.yml\n- ansible.builtin.import_playbook: gpus/patch.yml",
        "web/site.yml": "- hosts: all",
        "web/group_vars/all.yml": WINDOW,
        "gpus/patch.yml": SITE + "  vars: {note: !unsafe x}",
    }
    assert check(files) == []

    with pytest.raises(AnsibleLookupError, match="/gpus only for your own plays"):
        check({**files, "gpus/group_vars/all.yml": WINDOW})


def test_a_roles_default_does_not_hide_a_lost_variable(check):
    with pytest.raises(AnsibleLookupError, match="bcd_program_python"):
        check({"group_vars/all.yml": "bcd_program_python: /opt/py"}, "enroll", bcd_program_python="/usr/bin/python3")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("production.yml", "all:\n  hosts:\n    gpu-01: {ansible_become_password: !vault x}"),
        ("production.json", '{"gpus": {"hosts": {"gpu-01": null}}}'),
        ("production", "# ours\n[gpus]\ngpu-[01:04] ansible_user=ubuntu\n[gpus:vars]\nntp = a b"),
        ("production", "gpus:\n  children: {h100: }"),
        ("production.ini", "gpu-01.example.com:2222\ngpu-02"),
        ("hosts", "gpu-01"),
        ("hosts.ini", HOSTS),
        ("hosts.production", HOSTS),
        ("hosts.yml", LOCKED),
        ("inventory", HOSTS),
        ("aws_ec2.yml", "plugin: amazon.aws.aws_ec2"),
        ("cmdb.py", "#!/usr/bin/python3\nif sys.argv[1] == '--list':"),
        ("fleet.json", '{"version": 1, "pools": []}'),
    ],
)
def test_a_folder_beside_another_inventory_is_that_inventorys(check, name, text):
    assert check({name: text, "group_vars/all.yml": WINDOW}, typed="bettercompute.bcd.reboot") == []

    (warning,) = check({"group_vars/all.yml": "bcd_reboot_timeout: 900"})  # the site's own plays get the variable

    assert f"only for the inventory {name}." in warning
    assert "move" not in warning.lower()
    assert check({"inventories/group_vars/all.yml": "bcd_ignore_project_vars: true"}) == []


@pytest.mark.safeguard
@pytest.mark.parametrize(("own", "then"), [(ALWAYS, "warns"), ("bcd_ignore_project_vars: true", "silent")])
def test_an_import_without_any_window_stops_beside_another_inventory(check, verdict, own, then):
    with pytest.raises(AnsibleLookupError, match=r"only for the inventory dev\.ini"):
        check({"dev.ini": HOSTS, "group_vars/all.yml": WINDOW})

    assert verdict({"inventories/group_vars/all.yml": own}) == then


def test_a_projects_ordinary_files_are_no_inventory(verdict, tmp_path):
    files = {
        "group_vars/all.yml": WINDOW,
        "ansible.cfg": "[defaults]\ninventory = inventories",
        "tox.ini": "[tox]\nenvlist=lint",
        "pytest.ini": "[pytest]",
        "requirements.yml": "collections:\n- name: bettercompute.bcd",
        "requirements.txt": "ansible-core\njmespath",
        "vars.yml": "backup: {hosts: [a], keep: 3}",
        "vault.yml": LOCKED,
        "vault_password": "hunter2\n",
        "inventory.yml": "- hosts: all",
        "hosts.example": HOSTS,
        "hosts.j2": "127.0.0.1 localhost",
        "inventory.md": "The hosts are in inventories.",
        "Makefile": "all:\n\tansible-playbook site.yml",
        "LICENSE": (TOP / "LICENSE").read_text(),
        "deploy.sh": "#!/bin/sh\nansible-playbook site.yml --list-hosts",
        "production.yml": "- import_playbook: site.yml",
        "site.retry": "gpu-01\ngpu-02",
    }
    (tmp_path / "hosts").symlink_to("inventories/hosts")
    assert verdict(files) == "stops"


SPECS = {"bcd_node_spec_dir": "specs"}


@pytest.mark.parametrize(
    ("playbook", "variable", "play", "expected"),
    [
        ("converge", UNITS, {}, "stops"),
        ("converge", UNITS, SPECS, "silent"),
        ("converge", UNITS, {"options": ["check"]}, "warns"),
        ("converge", UNITS, {"options": ["listtasks"]}, "warns"),
        ("converge", UNITS, {"ansible_run_tags": ["bcd_sysctl"]}, "stops"),
        ("converge", "bcd_converge_overrides: {cpu: }", SPECS, "stops"),
        ("converge", "bcd_converge_spare_driver: true", {}, "stops"),
        ("converge", "bcd_node_spec_dir: specs", {}, "stops"),
        ("converge", "bcd_devices_assignments: []", {}, "stops"),
        ("converge", "bcd_devices_assignments: []", {"ansible_run_tags": ["bcd_sysctl"]}, "silent"),
        ("converge", WINDOW, {}, "silent"),
        ("converge", "bcd_pool: a", {}, "silent"),
        ("converge", "bcd_labels: {rack: a}", {}, "silent"),
        ("converge", "bcd_labels: {rack: a}", {"bcd_pool_config": {}}, "stops"),
        ("converge", "bcd_own: 1", {}, "silent"),
        ("converge", "bcd_own: 1", {"bcd_converge_units": {"cpu": "{{ bcd_own | default({}) }}"}}, "stops"),
        ("node_specs", UNITS, {"bcd_node_specs_base64": "e30="}, "silent"),
        ("rollout", UNITS, {}, "stops"),
        ("rollout", "bcd_converge_spare_driver: true", {}, "silent"),
        ("rollout", "bcd_reboot_window: always", {}, "silent"),
        ("rollout", "bcd_reboot_timeout: 900", {}, "stops"),
        ("reboot", UNITS, {}, "silent"),
        ("reboot", UNITS, {"bcd_converge_wire_units": []}, "warns"),
        ("reboot", "bcd_converge_max_disruption: none", {}, "stops"),
        ("reboot", "bcd_pool: a", {}, "stops"),
        ("reboot", "bcd_patch_exclude: slurm*", {}, "silent"),
        ("reboot", WINDOW, {"bcd_reboot_window": "always"}, "silent"),
        ("reboot", WINDOW, {"bcd_reboot_dry_run": "true"}, "warns"),
        ("reboot", WINDOW, {"bcd_reboot_dry_run": "false", "bcd_maintenance_dry_run": "true"}, "stops"),
        ("patch", "bcd_patch_exclude: slurm*", {}, "stops"),
        ("patch", "bcd_reboot_window: always", {}, "stops"),
        ("patch", UNITS, {}, "warns"),
        ("reset", WINDOW, {}, "stops"),
        ("reset", UNITS, {}, "silent"),
        ("enroll", "bcd_config_members: [ops]", {}, "stops"),
        ("enroll", UNITS, {}, "silent"),
        ("uninstall", "bcd_maintenance_dry_run: true", {"bcd_hosts": "all"}, "stops"),
        ("uninstall", UNITS, {"bcd_hosts": "all"}, "silent"),
        ("plan", UNITS, {}, "warns"),
        ("plan", "bcd_converge_spare_driver: true", {}, "warns"),
        ("verify", "bcd_verify_expected_gpus: 8", {}, "warns"),
        ("health", "bcd_health_expected_gpus: 8", {}, "warns"),
        ("status", "bcd_pool: a", {}, "warns"),
        *((playbook, UNITS, {}, "silent") for playbook in ("adopt", "doctor", "health", "status", "verify")),
    ],
)
def test_only_a_variable_that_decides_a_change_stops_the_run(verdict, playbook, variable, play, expected):
    assert verdict({"group_vars/all.yml": variable}, playbook, **play) == expected


def test_each_playbook_and_each_variable_is_accounted_for():
    assert READS.keys() == {path.stem for path in TOP.glob("playbooks/*.yml")} - {"awx_setup"}
    hosts = ({}, {"bcd_pool_config": {}, **SPECS})
    read = {name for playbook in READS for host in hosts for name in variables_read(playbook, host)}
    unread = {name for name in SETTABLE - read if not name.startswith("bcd_awx_")}
    assert unread == {"bcd_hosts", "bcd_node_specs_base64", "bcd_ignore_project_vars"}  # options of the launch


@pytest.mark.parametrize(
    ("keywords", "run", "skip", "expected"),
    [
        ("tags: [never, reboot]", "reboot", "", "stops"),
        ("tags: [never, reboot]", "all", "", "silent"),
        ("tags: never, reboot", "tagged", "", "silent"),
        ("tags: [never, reboot]", "bcd_sysctl", "bcd_cpu", "silent"),
        ("tags: reboot", "all", "", "stops"),
        ("tags: reboot", "tagged", "", "stops"),
        ("tags: reboot", "web", "", "silent"),
        ("tags: reboot", "all", "reboot", "silent"),
        ("tags: reboot", "all", "tagged", "silent"),
        ("tags: always", "web", "all", "stops"),
        ("tags: always", "web", "always", "silent"),
        ("tags: '{{ chosen }}'", "web", "", "stops"),
        ("name: Reboot", "web", "", "silent"),
        ("name: Reboot", "untagged", "web", "stops"),
        ("when: may_reboot | default(false) | bool", "all", "", "silent"),
        ("when: [true, \"'web' in group_names\"]", "all", "", "stops"),
        ("when: [true, \"'slurm' in group_names\"]", "all", "", "silent"),
        ("when: undefined_name", "all", "", "stops"),
    ],
)
@pytest.mark.parametrize("imported", ["bettercompute.bcd.reboot", "nested.yml", "'{{ name }}'"])
def test_only_a_selected_import_stops_the_run(verdict, imported, keywords, run, skip, expected):
    files = {
        "group_vars/all.yml": WINDOW,
        "site.yml": f"- hosts: all\n- import_playbook: {imported}\n  {keywords}",
        "nested.yml": SITE,
    }
    assert verdict(files, ansible_run_tags=[run], ansible_skip_tags=skip.split()) == expected


@pytest.mark.slow
def test_variables_that_awx_has_synced_raise_no_alarm(check):
    synced = {
        "all": {"vars": {"bcd_pool": "a"}},
        "gpus": {"hosts": ["gpu-01"], "vars": {"bcd_pool": "b", "bcd_labels": {"0": "2027-01-01"}}},
        "_meta": {"hostvars": {}},
    }
    files = {
        "inventories/hosts": f"#!/usr/bin/env python3\nprint({json.dumps(synced)!r})",
        "group_vars/all.yml": "bcd_pool: a",
        "group_vars/gpus.yml": "bcd_labels: {0: 2027-01-01}",
    }
    assert check(files, awx_job_id=17) == []

    with pytest.raises(AnsibleLookupError, match="sync the inventory"):
        check({**files, "host_vars/gpu-01.yml": WINDOW}, awx_job_id=17)


@pytest.mark.parametrize(
    ("playbook", "option", "tag", "error"),
    [
        ("rollout", "run", "bcd_sysctl", "add the extra variable bcd_converge_only=sysctl"),
        ("reboot", "skip", "cpu", "cannot select units with --skip-tags"),
        ("converge", "run", "bcd_driver", "bcd_driver names no unit"),
        ("uninstall", "skip", "bcd_cpu", "cannot select units with --skip-tags"),
        ("converge", "skip", "bcd_driver", "bcd_driver names no unit"),
    ],
)
def test_a_tag_that_would_be_ignored_is_refused(check, playbook, option, tag, error):
    files = {"site.yml": f"- import_playbook: bettercompute.bcd.{playbook}"}
    for typed in ("site.yml", f"bettercompute.bcd.{playbook}"):
        with pytest.raises(AnsibleLookupError, match=error):
            check(files, playbook, typed, bcd_hosts="all", **{f"ansible_{option}_tags": [tag]})


@pytest.mark.parametrize(
    ("playbook", "option", "tag", "if_typed", "if_configured"),
    [
        ("status", "skip", "bcd_k8s_join", "warns", "silent"),
        ("status", "run", "sysctl", "warns", "warns"),
        ("enroll", "skip", "bcd_k8s_join", "warns", "silent"),
        ("patch", "skip", "bcd_k8s_join", "stops", "silent"),
        ("patch", "skip", "bcd_slow", "silent", "silent"),
        ("rollout", "run", "bcd_sysctl", "stops", "warns"),
        ("converge", "skip", "bcd_driver", "stops", "warns"),
        ("converge", "skip", "bcd_slow", "warns", "silent"),
        ("plan", "skip", "bcd_driver", "warns", "warns"),
    ],
)
def test_a_tag_in_the_configuration_stops_nothing(verdict, monkeypatch, playbook, option, tag, if_typed, if_configured):
    tags = {f"ansible_{option}_tags": [tag]}
    assert verdict({}, playbook, f"bettercompute.bcd.{playbook}", **tags) == if_typed

    monkeypatch.setattr(constants, f"TAGS_{option.upper()}", [tag])

    assert verdict({}, playbook, f"bettercompute.bcd.{playbook}", **tags) == if_configured


def test_beside_other_plays_only_a_units_own_tag_gets_a_warning(check):
    (warning,) = check({}, ansible_run_tags=["bcd_sysctl"])
    assert warning.startswith("The reboot playbook cannot select units")
    assert check({}, ansible_run_tags=["sysctl", "bcd_setup"]) == []
    assert check({}, "verify", ansible_run_tags=["bcd_sysctl"], ansible_skip_tags=["bcd_cpu"]) == []


@pytest.mark.parametrize(("playbook", "option"), [("converge", "run"), ("plan", "run"), ("rollout", "skip")])
def test_a_tag_that_is_obeyed_passes(check, playbook, option):
    assert check({}, playbook, f"bettercompute.bcd.{playbook}", **{f"ansible_{option}_tags": ["bcd_sysctl"]}) == []
