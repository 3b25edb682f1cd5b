# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Input that Ansible or Python would read only in part."""

from __future__ import annotations

import shlex

import pytest
from ansible import context
from ansible.errors import AnsibleLookupError
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.splitter import parse_kv
from ansible.template import Templar
from ansible.utils.display import Display

from ansible_collections.bettercompute.bcd.plugins.lookup._check_hosts import LookupModule
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.schedule import parse_moment
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.next_command import repeat_with_playbook
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.cut_values import check_task_values
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable
from tests.tools.paths import TOP

EXCLUDE = "bcd_patch_exclude=slurm*, containerd"


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Begin a playbook with these values of -e, and return the warnings."""
    monkeypatch.chdir(tmp_path)

    def run_lookup(playbook, *extra, **options):
        monkeypatch.setattr(context, "CLIARGS", {"args": (f"bettercompute.bcd.{playbook}",), **options})
        context.CLIARGS["extra_vars"] = extra
        monkeypatch.setitem(LookupModule.run.__globals__, "load_extra_vars", lambda _loader: {})  # it caches
        variables = {"ansible_inventory_sources": [], "groups": {"all": []}}
        for text in extra:
            variables.update(parse_kv(text))
        warnings = []
        monkeypatch.setattr(Display(), "warning", warnings.append)
        LookupModule(DataLoader(), Templar(DataLoader())).run([playbook], variables)
        return warnings

    return run_lookup


@pytest.mark.parametrize(
    ("playbook", "typed", "meant"),
    [
        ("patch", EXCLUDE, "slurm*,containerd"),
        ("patch", f"note=a b {EXCLUDE}\n other=1", "slurm*,containerd"),
        ("patch", "bcd_patch_exclude=  slurm*", "slurm*"),
        ("patch", "bcd_patch_since=2026-12-15 14:30", "2026-12-15 14:30"),
        ("reboot", "bcd_reboot_request=kernel fix", "kernel-fix"),
        ("rollout", "bcd_maintenance_window=Sat, Sun 22:00-04:00 UTC", "Sat,Sun 22:00-04:00 UTC"),
        ("rollout", "bcd_rollout_soak=1 hour", "1 hour"),
        ("reset", "bcd_reset_gpus=0, 1", "0,1"),
        ("converge", "bcd_hosts=all, !gpu-01", "all,!gpu-01"),
    ],
)
def test_a_cut_value_stops_the_run_and_the_advice_works(start, playbook, typed, meant):
    with pytest.raises(AnsibleLookupError, match="at a space") as raised:
        start(playbook, typed, "ticket=OPS 12")

    [advised] = shlex.split(raised.value.message.partition("Write: -e")[2])
    assert list(parse_kv(advised).values()) == [meant]
    assert start(playbook, advised) == []
    assert start(playbook, typed, advised) == []


@pytest.mark.parametrize(
    "typed",
    [
        "bcd_patch_exclude=slurm* note=kernel fix",
        "bcd_contact=the night shift",
        "bcd_rollout_soak=1 hour",
        "stray bcd_patch_exclude=slurm* ",
        "bcd_reboot_again=true , note=a",
        "bcd_patch_exclude={{ ours | join(', ') }} note=a b",
    ],
)
def test_other_stray_words_stop_nothing(start, typed):
    assert start("patch", typed) == []


def test_a_run_that_changes_nothing_warns(start):
    assert "cut bcd_hosts" in start("status", "bcd_hosts=a, b")[0]
    assert "cut bcd_patch_exclude" in start("patch", EXCLUDE, check=True)[0]
    assert "cut bcd_patch_exclude" in start("patch", EXCLUDE, "bcd_reboot_dry_run=true")[0]


@pytest.mark.parametrize(
    ("task", "name"),
    [("roles/bcd_converge/tasks/main.yml", "bcd_converge_secrets"), ("playbooks/awx_setup.yml", "bcd_awx_password")],
)
def test_only_the_variables_owner_stops_and_it_shows_no_secret(monkeypatch, task, name):
    typed = f"{name}=hunter1 hunter2"
    monkeypatch.setattr(context, "CLIARGS", {"extra_vars": [typed]})

    with pytest.raises(InvalidVariable, match=name) as raised:
        check_task_values(f"{TOP / task}:5", parse_kv(typed), is_dry=False)

    assert "hunter" not in raised.value.message
    assert check_task_values(f"{TOP / task}:5", parse_kv(typed), is_dry=True)
    assert check_task_values("/srv/site.yml:5", parse_kv(typed), is_dry=False) == []


def test_the_next_command_has_the_whole_value():
    argv = ["ansible-playbook", "bettercompute.bcd.plan", "-e", "bcd_maintenance_jobs=train, tune"]
    assert repeat_with_playbook(argv, "rollout").endswith("-e bcd_maintenance_jobs=train,tune")


@pytest.mark.parametrize("time", ["14.30", "14,30", "14.30Z", "14-10", "14:30.15", "14:30+05.30", "14:30-16:00"])
def test_a_time_that_would_be_misread_is_refused(time):
    with pytest.raises(ValueError, match="use a date such as"):
        parse_moment(f"2026-12-15 {time}", "bcd_patch_since")


@pytest.mark.parametrize("time", ["T14:00Z", "T14Z", " 14:00:00.250 UTC", "T19:30:00+05:30", " 06:00 -08:00"])
def test_the_usual_forms_of_a_time_are_read(time):
    assert parse_moment(f"2026-12-15{time}", "bcd_patch_since") == 1797343200
