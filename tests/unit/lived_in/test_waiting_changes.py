# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A change that waits, or that the site has given up, does no harm later."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.converge import Results
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import rollout_state
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.names import PIN
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing import plan as sharing_plan
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import packages as driver_packages
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import remedy_of
from tests.unit.fakes import sick_host
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch
from tests.unit.lived_in.sections import CONTAINERS, on
from tests.unit.lived_in.steering import after, kill

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
DRIVER = "nvidia-driver"
MPS = {"gpu-sharing": {"mode": "mps", "replicas": 2}}
NEW = {DRIVER: {"branch": "580"}}


def run_agent():
    lines = []
    agent.run(lines.append)
    return " ".join(lines)


def run_agent_in_a_drain(host):
    host.finish("python3")
    host.drain()
    said = run_agent()
    host.resume()
    return said


def leave_waiting(admin, units):
    assert admin.converge(units)["section"]["state"] == "PROGRESSING"


def stored(host, name):
    return json.loads(host.text(f"/var/lib/bcd-hostconfig/{name}.json"))


@on("kubernetes")
def test_the_agent_leaves_a_driver_that_needs_a_reboot_to_the_rollout(host, admin, site):
    leave_waiting(admin, NEW)
    assert "run ansible-playbook bettercompute.bcd.rollout" in run_agent_in_a_drain(host)
    assert host.faults() == []
    assert_done(site.run("rollout", section=NEW))


@on("kubernetes")
@pytest.mark.parametrize("units", [NEW, MPS], ids=["driver", "mps"])
def test_the_agent_begins_nothing_after_the_reboot_of_patch_day(host, admin, site, units):
    leave_waiting(admin, units)
    said = []
    run = patch(site)(hook=after("reboot", lambda: said.append(run_agent())))
    assert "no disruptive change during maintenance" in said[0]
    assert_done(run)
    assert host.machine.loaded.startswith("570.")
    assert host.faults() == []


@on("kubernetes")
def test_mps_that_waits_cordons_nothing_until_it_has_run(host, admin, site):
    sick_host.configure(host, "[health]\ncordon = true\n")
    leave_waiting(admin, MPS)
    sick_host.check()
    assert not host.is_cordoned
    assert_done(site.run("rollout", section=MPS))
    assert not host.is_cordoned
    host.play(("systemctl", "stop", "bcd-mps.service"))
    assert sick_host.check()["cordon_reasons"] == ["MPSDown"]


@on("kubernetes")
def test_health_names_a_mismatch(host, admin):
    host.upgrade_driver()
    result = sick_host.check()
    assert result["healthy"] is False
    assert result["report"][0] == "sick (cannot compute)"
    assert "does not match libnvidia-ml" in result["report"][1]


def fail_cuda_on_the_new_driver(host):
    earlier = host.machine.loaded

    def hook(_name, perform):
        host.machine.cards[0].cuda = "" if host.machine.loaded == earlier else "46"
        return perform()

    return hook


def packaging(host):
    files = {path: host.text(path) for path in host.files if path.startswith("/etc/apt/")}
    pins = [name for name in host.apt.installed if "pinning" in name]
    return host.machine.loaded, sorted(host.apt.held), pins, files


def roll_back(host, site, units):
    run = site.run("rollout", section=units, rollback=True, hook=fail_cuda_on_the_new_driver(host))
    assert run.stats["rolled_back"], run.summary


def present_driver(host, **settings):
    return {DRIVER: {"branch": str(host.machine.branch), **settings}}


def next_driver(host):
    return {DRIVER: {"branch": host.next_branch, "hold": True}}


@on("slurm")
@pytest.mark.parametrize("case", ["unmanaged", "branch", "held", "waited"])
def test_a_rolled_back_host_is_as_it_was(host, admin, site, case):
    earlier = present_driver(host, hold=True) if case == "held" else present_driver(host)
    if case == "unmanaged":
        earlier = {}
    admin.finish(earlier, admin.converge(earlier))
    before = packaging(host)
    if case == "waited":
        leave_waiting(admin, next_driver(host))
    roll_back(host, site, next_driver(host))
    run_agent_in_a_drain(host)
    assert packaging(host) == before
    assert stored(host, "asked")["units"] == earlier
    assert stored(host, "applied")["units"] == earlier


@on("slurm")
def test_a_retry_unpins_a_host_that_an_earlier_release_rolled_back(host, admin, site, monkeypatch):
    earlier = present_driver(host)
    admin.finish(earlier, admin.converge(earlier))
    before = packaging(host)
    with monkeypatch.context() as released:
        released.setattr(rollout_state, "unpin", lambda *_: [])
        released.setattr(rollout_state, "read_pinning", lambda *_: None)
        roll_back(host, site, next_driver(host))
    assert packaging(host) != before
    assert_done(site.run("rollout", section=earlier, retry=True))
    assert packaging(host) == before


@on("slurm")
def test_giving_up_without_a_rollback_leaves_no_lock(host, admin, site):
    earlier = present_driver(host)
    admin.finish(earlier, admin.converge(earlier))
    locks = set(host.apt.held)
    assert site.run("rollout", section=next_driver(host), hook=fail_cuda_on_the_new_driver(host)).has_failed
    host.machine.cards[0].cuda = ""
    assert_done(site.run("rollout", section=earlier, retry=True))
    assert set(host.apt.held) == locks


@on("kubernetes")
def test_a_rollback_does_not_start_a_unit_that_waits(host, admin, site):
    leave_waiting(admin, MPS)
    roll_back(host, site, NEW)
    assert host.text("/etc/systemd/system/bcd-mps.service") is None


@on("kubernetes")
def test_a_rollout_replaces_what_waited_on_a_host_that_needs_no_step(host, admin, site):
    earlier = present_driver(host)
    admin.finish(earlier, admin.converge(earlier))
    leave_waiting(admin, NEW)
    site.run("rollout", section=earlier, check=True)
    assert stored(host, "asked")["units"] == NEW
    assert not site.run("rollout", section=earlier).has_failed
    assert stored(host, "asked")["units"] == earlier
    assert stored(host, "applied")["units"] == earlier


@on("kubernetes")
def test_a_skipped_host_gets_neither_the_waiting_change_nor_the_new_one(host, admin, site):
    leave_waiting(admin, MPS)
    host.drain()
    assert site.run("rollout", section={"gpu-sharing": {"mode": "mps", "replicas": 4}}).stats["left_out"]
    assert "held back for a rollout" in run_agent()
    assert host.text("/etc/systemd/system/bcd-mps.service") is None


@on("kubernetes")
def test_a_rollout_finishes_a_host_that_an_earlier_release_cordoned_for_mps(host, admin, site, monkeypatch):
    monkeypatch.setattr(sharing_plan, "_has_run", lambda *_: True)
    sick_host.configure(host, "[health]\ncordon = true\n")
    leave_waiting(admin, MPS)
    sick_host.check()
    assert host.is_cordoned
    assert_done(site.run("rollout", section=MPS))
    assert not host.is_cordoned


@on("kubernetes")
def test_a_driver_and_ecc_get_a_reboot_each(host, site):
    assert_done(site.run("rollout", section={**NEW, "gpu-settings": {"ecc": False}}))
    assert not any(card.ecc for card in host.machine.cards)


@on("kubernetes")
def test_a_layout_that_was_rolled_back_does_not_return_at_the_next_boot(host, site):
    host.mig_strategy = "mixed"
    host.boot()
    roll_back(host, site, {**NEW, "mig-layout": {"layout": "all-3g.40gb"}})
    host.boot()
    assert not host.machine.instances(0)
    assert host.faults() == []


LAYOUT = {"mig-layout": {"layout": "all-3g.40gb"}}


@on("kubernetes")
@pytest.mark.parametrize("has_begun", [False, True])
def test_the_agent_leaves_a_layout_that_outdates_the_plugin_to_the_rollout(host, admin, site, has_begun):
    host.mig_strategy = "mixed"
    host.boot()
    admin.converge(LAYOUT)
    host.play(("systemctl", "stop", "netdata.service"))
    if has_begun:
        host.cluster.admin("kubectl cordon gpu-01")
        admin.converge(LAYOUT)
    assert "run ansible-playbook bettercompute.bcd.rollout" in run_agent_in_a_drain(host)
    assert [bool(card.instances) for card in host.machine.cards] == [False, has_begun]
    host.play(("systemctl", "start", "netdata.service"))
    assert_done(site.run("rollout", section=LAYOUT))
    assert all(card.instances for card in host.machine.cards)
    assert host.faults() == []


@on("kubernetes")
def test_the_agent_recreates_a_lost_layout_under_the_plugin(host, site):
    host.mig_strategy = "mixed"
    host.boot()
    assert_done(site.run("rollout", section=LAYOUT))
    host.play(("systemctl", "stop", "netdata.service"))
    host.machine.cards[1].instances.clear()
    run_agent()
    assert len(host.machine.cards[1].instances) == 2
    host.play(("systemctl", "start", "netdata.service"))
    assert host.faults() == []


def pins(host):
    return [name.removeprefix(PIN) for name in (*host.apt.installed, *host.apt.left) if name.startswith(PIN)]


@on("slurm")
def test_hold_false_replaces_the_pin_of_an_exact_version(host, admin, site):
    assert_done(site.run("rollout", section={DRIVER: {"version": host.next_version}}))
    assert pins(host) == [host.next_version]
    units = present_driver(host, hold=False)
    assert admin.converge(units, check=True)["changed"]
    assert admin.converge(units)["section"]["state"] == "CONVERGED"
    assert pins(host) == [host.next_branch]
    assert not admin.converge(units)["changed"]
    assert host.faults() == []


@on("slurm")
@pytest.mark.parametrize("case", ["version", "hold", "version of 1.2.0", "hold of 1.2.0", "hold and a rollback"])
def test_hold_false_keeps_the_pin_of_the_site(host, admin, site, monkeypatch, case):
    version = host.machine.loaded
    host.play(("apt-get", "-y", "install", PIN + version))
    with monkeypatch.context() as released:
        if "1.2.0" in case:
            released.setattr(driver_packages, "is_exact_pin", lambda _name: False)
        admin.converge({DRIVER: {"version": version}} if "version" in case else present_driver(host, hold=True))
    if "rollback" in case:
        roll_back(host, site, next_driver(host))
        assert_done(site.run("rollout", section=present_driver(host, hold=True), retry=True))
    admin.converge(present_driver(host))
    assert "keeps apt at that version" in str(admin.converge(present_driver(host, hold=False))["warnings"])
    assert PIN + version in host.apt.installed


def prefer(host, version):
    host.put("/etc/apt/preferences.d/a-site", f"Package: *nvidia*\nPin: version {version}*\nPin-Priority: 1001\n")


@on("slurm")
def test_the_sites_preference_stops_a_rollout_before_the_drain_but_no_rollback(host, admin, site):
    earlier = host.machine.loaded
    admin.finish(present_driver(host), admin.converge(present_driver(host)))
    prefer(host, earlier)
    host.calls.clear()
    run = site.run("rollout", section=next_driver(host))
    assert "limits its driver by apt's preferences" in run.summary
    assert not [call for call in host.calls if "state=drain" in call.lower()]
    assert host.machine.loaded == earlier

    prefer(host, host.next_branch)
    roll_back(host, site, next_driver(host))
    assert host.machine.loaded == earlier


@on("docker")
@pytest.mark.parametrize("job", [driver_change, patch])
def test_mps_returns_while_time_slicing_waits(host, admin, site, job):
    units = {"gpu-sharing": {"mode": "timeslice", "replicas": 2}}
    assert_done(site.run("rollout", section=MPS, pause_containers=CONTAINERS))
    leave_waiting(admin, units)
    assert_done(job(site)(pause_containers=CONTAINERS))
    assert host.machine.mps
    assert host.faults() == []
    assert_done(site.run("rollout", section=units, pause_containers=CONTAINERS))
    assert not host.machine.mps


@on("slurm")
@pytest.mark.parametrize("changes_host", [False, True])
def test_the_agent_begins_an_omitted_unit_only_after_a_section_lists_it_again(host, admin, site, changes_host):
    section = {"sysctl": {"vm.swappiness": 10}}
    leave_waiting(admin, {**section, **MPS})
    if changes_host:
        section = {"sysctl": {"vm.swappiness": 1}}
    assert not site.run("rollout", section=section).has_failed
    run_agent_in_a_drain(host)
    assert not host.machine.mps
    admin.converge({**section, **MPS})
    run_agent_in_a_drain(host)
    assert host.machine.mps


@on("slurm")
def test_converge_removes_an_omitted_unit_once_it_is_named(host, admin, site):
    section = {"sysctl": {"vm.swappiness": 10}}
    assert_done(site.run("rollout", section=MPS))
    admin.converge({"gpu-sharing": {"mode": "timeslice", "replicas": 2}}, max_disruption="none")
    assert_done(site.run("rollout", section=section))
    assert stored(host, "asked")["writers"]["dropped"] == {"gpu-sharing": ["inventory"]}
    host.drain()
    assert admin.converge(section)["unlisted"] == ["gpu-sharing"]
    assert host.machine.mps
    assert admin.converge({**section, "gpu-sharing": "absent"})["removed"] == ["gpu-sharing"]


@on("slurm")
def test_the_advised_rollout_removes_only_the_unit_that_waits(host, admin, site):
    section = {"sysctl": {"vm.swappiness": 10}}
    assert_done(site.run("rollout", section={**section, **MPS, "gpu-settings": {"powerLimitWatts": 300}}))
    section["gpu-sharing"] = "absent"
    [unit] = (it for it in admin.converge(section, max_disruption="none", only=list(MPS))["units"] if it["unit"] in MPS)
    advised = dict(setting.split("=") for setting in remedy_of("Busy", unit).arguments[1::2])
    assert_done(site.run("rollout", section=section, **advised))
    assert stored(host, "applied")["units"].keys() == {"sysctl", "gpu-settings"}


@on("slurm")
@pytest.mark.parametrize("playbook", ["reboot", "reset"])
def test_converge_only_warns_of_an_unverified_host(host, admin, site, playbook):
    units = {"gpu-settings": {"ecc": playbook == "reset"}}
    admin.converge(units)
    host.play(("systemctl", "disable", "--now", "netdata.service"))  # a paused client has a phase of its own
    if playbook == "reset":
        site.run("reset", gpus=["0"], hook=after("gpu_reset", kill))
    else:
        site.run("reboot", hook=after("reboot", kill))
    host.unix += 3600  # the lease expires
    assert admin.module("host_status")["rollout"]["phase"] == "unverified"
    result = admin.converge(units)
    assert Results(result, None).status() == 0
    assert "rollout" not in result
    assert "has not verified this host" in str(result["warnings"])
