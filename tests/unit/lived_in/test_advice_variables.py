# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The variable or setting that a message names, with its value, ends the problem."""

from __future__ import annotations

import re

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.host_config import config_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.unattended import (
    APT_SETTINGS,
    APT_TIMER,
)
from ansible_collections.bettercompute.bcd.plugins.modules import host_config
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call
from tests.unit.entry.helper import helped
from tests.unit.lived_in.administrator import connect, printed
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import TOOLKIT, apply, assert_converged, on
from tests.unit.lived_in.test_waiting_changes import NEW
from tests.unit.operations.signed.test_host_config import ConfigHost

pytestmark = [pytest.mark.slow, pytest.mark.sampled]


@on("kubernetes")
def test_the_variable_of_a_blocked_drain_lets_the_other_pods_leave_first(host, site):
    host.run_pod("db", owner="StatefulSet")
    budget, settle = host.cluster.budget("db", "db"), host.settle

    def release_the_database_after_its_client():
        settle()
        budget.allowed = int(not host.gpu_pods)

    host.settle = release_the_database_after_its_client
    skipped = site.run("rollout", section=NEW)
    assert skipped.stats["left_out"]

    assert_done(site.run("rollout", section=NEW, **dict(re.findall(r"(\w+_evict_at_once)=(\w+)", skipped.printed))))
    assert host.faults() == []


@pytest.mark.parametrize("job", ["rollout", "patch"])
@on("kubernetes")
def test_the_only_node_is_told_to_lift_its_budget(host, site, job):
    """tests/real/kubernetes/test_budgets.py runs the command itself."""
    host.run_pod("db", owner="StatefulSet")
    host.cluster.budget("database", "db")
    host.put("/run/reboot-required", "")
    given = {"section": NEW} if job == "rollout" else {}

    assert (
        "as in a cluster of one node, set its minAvailable to 0" in site.run(job, evict_at_once=True, **given).summary
    )
    summary = site.run(job, **given).summary

    name = re.search(r"as in a cluster of one node, .*`kubectl -n default patch pdb (\S+) ", summary)[1]
    host.cluster.budgets[name].allowed = 1
    assert_done(site.run(job, **given))


def config_with(monkeypatch, options):
    """Return the config.toml that host_config writes. Lived-in hosts lack the programs for its group."""
    with monkeypatch.context() as patched:
        host = ConfigHost()
        connect(patched, host)
        assert config_result(Call("host_config", options, host_config.OPTIONS, {}).params(), False)["changed"]
    return host.text(helped.CONFIG)


@on("docker")
@pytest.mark.parametrize(
    ("section", "pattern", "form"),
    [
        (TOOLKIT, r"allow_non_cdi: (\w+)", "{}"),
        ({"sysctl": {"kernel.kptr_restrict": 0}}, r"add (\S+) to", "[{}]"),
        ({"kernel-arguments": {"arguments": ["mitigations=off"]}}, r"or (\S+) in", "[{}]"),
    ],
    ids=["allow_non_cdi", "allowed_sysctls", "allowed_kernel_arguments"],
)
def test_the_role_variable_that_the_helper_names_lifts_its_refusal(host, admin, monkeypatch, section, pattern, form):
    helped.stand_in(monkeypatch, host)
    host.put("/proc/sys/kernel/kptr_restrict", "1\n")
    host.put(helped.CONFIG, "")
    host.containers.clear()
    host.boot()
    admin.converge({"container-toolkit": {"cdiOnly": True}})
    advice = helped.ask(helped.SECTION, units=section)["msg"]
    option, value = re.search(r"bcd_config_(\w+)", advice)[1], re.search(pattern, advice)[1]

    host.put(helped.CONFIG, config_with(monkeypatch, {option: yaml.safe_load(form.format(value))}))

    assert helped.ask(helped.SECTION, units=section).get("msg") is None


@on("slurm")
@pytest.mark.parametrize(
    ("unit", "settings"), [("nvidia-driver", {"branch": "580"}), ("container-toolkit", {"cdiOnly": False})]
)
def test_the_setting_that_converge_names_lifts_the_locks_that_stay(host, admin, unit, settings):
    locks = set(host.apt.held)
    apply(admin, {unit: {**settings, "hold": True}})
    result = admin.converge({unit: settings})
    advised = yaml.safe_load(re.search(r"lift the locks, set (\w+: \w+)", printed(result))[1])
    assert set(host.apt.held) > locks

    apply(admin, {unit: {**settings, **advised}})

    assert set(host.apt.held) == locks


def doctor_on_upgrades():
    [finding] = (it for it in doctor_result()["findings"] if it["check"] == "driver-upgrades")
    return finding


@on("docker", "slurm")
def test_the_setting_that_the_doctor_names_keeps_unattended_upgrades_from_the_driver(host, admin):
    apt_config = host.programs.get("apt-config")
    enabled = Answer(0, "APT::Periodic::Unattended-Upgrade=1\n")
    host.programs["apt-config"] = lambda _host, argv: enabled if argv == APT_SETTINGS else apt_config(host, argv)
    host.programs["unattended-upgrade"] = lambda _host, _argv: Answer(0, "")
    host.services.add(APT_TIMER, active=True)
    setting, unit = re.search(r"Set (\w+: \w+) on the (\S+) unit", doctor_on_upgrades()["message"]).groups()
    section = {unit: {"branch": str(host.machine.branch), **yaml.safe_load(setting)}}

    admin.converge(section)

    assert doctor_on_upgrades()["level"] == "ok"
    assert_converged(host, admin, section)
