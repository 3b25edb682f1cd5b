# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""converge and the module leave a driver that is in use to a rollout."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.desired import accepted_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.limits import limited_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import main as cli
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import converge_section
from tests.manual import units_of
from tests.unit.guide.hosts import NewServer
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, attempt, driver_change
from tests.unit.lived_in.sections import TOOLKIT, apply, new_driver, on

OTHERS = {"fabric-manager": {}, **TOOLKIT}
OLD = {"nvidia-driver": {"branch": "570"}, **OTHERS}
NEW = {"nvidia-driver": {"branch": "580"}, **OTHERS}


@pytest.fixture
def serving(host, admin):
    """All containers use CDI, so nothing else holds the new packages back."""
    for container in host.containers:
        container.driver = "cdi"
        host.start(container)
    apply(admin, OLD)
    host.interrupted.clear()


def waits(result):
    return {unit["unit"]: [wait["reason"] for wait in unit["pending"]] for unit in result["units"] if unit["pending"]}


def roll_out_as_advised(site, advice, section):
    assert "bettercompute.bcd.rollout" in advice
    settings = dict(re.findall(r"-e (\w+)=(\w+)", advice))
    return site.run("rollout", section=section, **settings)


@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_driver_keeps_working_until_the_printed_rollout_changes_it(host, admin, site):
    assert waits(admin.converge(NEW, check=True)) == {"nvidia-driver": ["Busy"]}
    result = admin.converge(NEW)
    assert waits(result) == {"nvidia-driver": ["Busy"]}
    assert not result["changed"]
    assert not result["reboot_required"]
    assert "containers notebook" in result["msg"]
    assert "bettercompute.bcd.rollout" in result["msg"]
    assert waits(admin.module("host_status")) == {"nvidia-driver": ["Busy"]}
    assert host.faults() == []

    assert_done(roll_out_as_advised(site, printed(result), NEW))
    assert host.machine.loaded.startswith("580.")
    assert host.faults() == []
    assert admin.converge(NEW)["state"] == "converged"


@pytest.mark.slow
@on("docker", "kubernetes", "operator", "slurm")
def test_no_kind_of_host_is_broken(host, admin, site):
    advice = printed(admin.converge(new_driver(host)))
    assert host.faults() == []
    assert_done(roll_out_as_advised(site, advice, new_driver(host)))


@pytest.mark.slow
@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_option_installs_under_the_loaded_driver_and_the_rollback_stays_open(host, admin):
    assert waits(admin.converge(NEW, spare_driver=False))["nvidia-driver"] == ["RebootRequired"]
    assert host.machine.library.startswith("580.")

    assert admin.converge(OLD)["state"] == "converged"
    assert host.faults() == []


@on("docker")
@pytest.mark.usefixtures("serving")
def test_a_node_spec_installs_under_the_workloads_as_specified(host, admin):
    assert waits(admin.converge(NEW, node_spec="given"))["nvidia-driver"] == ["RebootRequired"]
    assert host.machine.library.startswith("580.")


@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_module_spares_the_driver_unless_told_otherwise(host, site):
    assert "spare_driver: false" in site.run_module("nvidia_driver", False, {"branch": "580"})["msg"]
    assert host.faults() == []

    assert site.run_module("nvidia_driver", False, {"branch": "580", "spare_driver": False})["reboot_required"]
    assert host.machine.library.startswith("580.")


@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_agent_does_not_make_the_spared_change(host, admin):
    admin.converge(NEW)
    converge_section(accepted_config(host).host, host, StateFiles(host), limited_units(""))
    assert host.machine.library.startswith("570.")
    assert host.faults() == []


@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_bcd_command_does_not_make_the_spared_change(host, admin, capsys):
    admin.converge(NEW)
    assert cli.main(["converge"]) == 2
    assert "waiting (Busy)" in capsys.readouterr().out
    assert host.machine.library.startswith("570.")
    assert host.faults() == []


@pytest.mark.parametrize("monitor", ["nvidia-smi", "nvtop", "netdata"])
@on("workstation")
def test_a_display_and_a_monitor_do_not_count(host, admin, monitor):
    host.open_gpus(monitor)
    result = admin.converge(new_driver(host))
    assert waits(result) == {"nvidia-driver": ["RebootRequired"]}
    assert result["reboot_now"]
    assert "msg" not in result


@on("workstation")
def test_a_render_job_beside_the_display_counts(host, admin):
    host.render("blender")
    message = admin.converge(new_driver(host))["msg"]
    assert "blender" in message
    assert "Xorg" not in message
    assert host.faults() == []


@on("docker")
@pytest.mark.usefixtures("serving")
def test_a_patch_and_a_reboot_do_not_slip_the_change_in(host, admin, site):
    admin.converge(NEW)
    assert "Roll it out first" in site.run("patch").summary
    assert "Rebooted and verified" in site.run("reboot", request="2027-01").summary
    assert host.machine.loaded.startswith("570.")
    assert host.faults() == []


@pytest.mark.slow
@on("workstation")
def test_a_rollback_that_needs_a_reboot_is_not_spared(host, admin, site):
    earlier = host.machine.loaded
    admin.converge({"nvidia-driver": {"branch": earlier.partition(".")[0]}})
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = attempt(host, driver_change(site, rollback=True))
    assert run.stats["rolled_back"] == [NAME], run.summary
    assert host.machine.loaded == earlier


@pytest.mark.slow
def test_a_bare_host_gets_its_first_driver_and_an_idle_one_another(monkeypatch):
    host = NewServer()
    admin = Administrator(host, monkeypatch)
    units = units_of("gpus.yml")
    assert admin.converge(units)["state"] == "converged"
    assert host.machine.loaded.startswith("580.")

    units["nvidia-driver"]["branch"] = "595"
    assert admin.converge(units)["state"] == "converged"
    assert host.machine.loaded.startswith("595.")
