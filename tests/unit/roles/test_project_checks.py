# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The check that begins each playbook, on Ansible's own inventory and variables."""

from __future__ import annotations

import json

import pytest
from ansible import constants, context
from ansible.errors import AnsibleLookupError
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.vault import VaultLib, VaultSecret
from ansible.utils.display import Display

from ansible_collections.bettercompute.bcd.plugins.lookup._check_hosts import LookupModule

HOSTS = "[gpus]\ngpu-01\ngpu-02\n[web]\nweb-01\n"
WINDOW = "bcd_maintenance_window: Sat 22:00-04:00 UTC"
ALWAYS = "bcd_maintenance_window: always"
LOCKED = VaultLib().encrypt("bcd_converge_join_token: x", VaultSecret(b"unknown")).decode()
SITE = "- hosts: all\n- import_playbook: bettercompute.bcd.reboot\n"


@pytest.fixture
def check(tmp_path, monkeypatch):
    """Write a project's files, check a play of it, and return the warnings."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(constants, "INVENTORY_ENABLED", ["script", "ini"])

    def run_lookup(files, playbook="reboot", typed="site.yml", inventory="inventories/hosts", **play):
        for name, text in {inventory: HOSTS, "site.yml": SITE, **files}.items():
            path = tmp_path / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o700 if text.startswith("#!") else 0o600)
        monkeypatch.setattr(context, "CLIARGS", {"args": (typed,)})
        loader = DataLoader()
        loader.set_basedir(str(tmp_path / "collection"))
        sources = [str(tmp_path / inventory)]
        groups = InventoryManager(loader, sources).get_groups_dict()
        variables = {"ansible_inventory_sources": sources, "groups": groups, "ansible_play_hosts_all": groups["all"]}
        warnings = []
        monkeypatch.setattr(Display(), "warning", warnings.append)
        LookupModule(loader).run([playbook], {**variables, **play})
        return warnings

    return run_lookup


@pytest.mark.quick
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
    assert "-e bcd_ignore_project_vars=true" in message
    assert "Sat" not in message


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
    with pytest.raises(AnsibleLookupError, match="bcd_converge_fail_on"):
        check({"group_vars/all.yml": "bcd_converge_fail_on: never"}, "converge", bcd_converge_fail_on="failed")


def test_status_only_warns(check):
    (warning,) = check({"group_vars/all.yml": WINDOW}, "status")
    assert "bcd_maintenance_window" in warning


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
        ("rollout", "run", "bcd_sysctl", "add -e bcd_converge_only=sysctl"),
        ("status", "run", "sysctl", "cannot select units with --tags"),
        ("uninstall", "skip", "bcd_cpu", "cannot select units with --skip-tags"),
        ("converge", "skip", "bcd_driver", "bcd_driver names no unit"),
    ],
)
def test_a_tag_that_would_be_ignored_is_refused(check, playbook, option, tag, error):
    files = {"site.yml": f"- import_playbook: bettercompute.bcd.{playbook}"}
    for typed in ("site.yml", f"bettercompute.bcd.{playbook}"):
        with pytest.raises(AnsibleLookupError, match=error):
            check(files, playbook, typed, bcd_hosts="all", **{f"ansible_{option}_tags": [tag]})


def test_beside_other_plays_only_a_units_own_tag_gets_a_warning(check):
    (warning,) = check({}, ansible_run_tags=["bcd_sysctl"])
    assert warning.startswith("The reboot playbook cannot select units")
    assert check({}, ansible_run_tags=["sysctl", "bcd_setup"]) == []


@pytest.mark.parametrize(("playbook", "option"), [("converge", "run"), ("plan", "run"), ("rollout", "skip")])
def test_a_tag_that_is_obeyed_passes(check, playbook, option):
    assert check({}, playbook, f"bettercompute.bcd.{playbook}", **{f"ansible_{option}_tags": ["bcd_sysctl"]}) == []
