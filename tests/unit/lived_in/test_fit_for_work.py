# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the health record remembers, what maintenance compares, and the healthy sites that show the same signs."""

from __future__ import annotations

import json
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify import run as verification
from tests.gpu import cuda
from tests.unit.fakes import sick_host
from tests.unit.fakes.rdma_host import add_port
from tests.unit.lived_in.administrator import doctor_result, printed
from tests.unit.lived_in.host import NAME, PORT
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after, follow, kill
from tests.unit.lived_in.system_update import publish_updates
from tests.unit.lived_in.workstation import Workstation

pytestmark = pytest.mark.slow
UNITS = {"gpu-settings": {"powerLimitWatts": 300}, "container-toolkit": {"cdiOnly": False}}
DAY = 86400


def reboot(site, effect=lambda: None, request="now", **given):
    return site.run("reboot", request=request, hook=after("reboot", effect), ready_timeout=10, **given)


def spoil(host, **values):
    vars(host.machine.cards[-1]).update(values)


def found():
    return sick_host.verdicts(sick_host.check())


def bind(site, index):
    hold = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": site.host.machine.cards[index].uuid}]}
    return site.run_module("cdi_holds", False, {"assignments": [hold]})


@pytest.fixture
def idle(host, site):
    """A Docker server without its workloads, whose GPUs a pass has recorded."""
    for container in host.containers:
        host.play(("docker", "stop", container.name))
    host.containers.clear()
    for path in [path for path in host.files if path.startswith(host.data_root)]:
        del host.files[path]
    site.admin.finish(UNITS, site.admin.converge(UNITS))
    return site


# A failed test


@on("docker")
@pytest.mark.parametrize("is_cured", [True, False])
def test_a_failed_test_outlasts_a_boot_until_it_passes(host, idle, is_cured):
    spoil(host, cuda="memory")
    idle.run_module("gpu_verify", False, {})
    spoil(host, cuda="" if is_cured else "memory")
    host.boot()
    assert "has not passed that test since its repair. Run verify" in json.dumps(bind(idle, -1))

    idle.admin.converge(UNITS)

    assert bind(idle, -1)["bound"] == (["job"] if is_cured else [])


@on("docker")
def test_the_advised_reset_returns_a_gpu_that_failed_its_test(host, idle):
    spoil(host, cuda="46")
    idle.run_module("gpu_verify", False, {})
    assert_done(idle.run("reset", hook=after("save_baseline", partial(spoil, host, cuda=""))))
    assert found() == {}


@on("docker")
def test_a_mended_driver_needs_no_second_test(host, idle):
    spoil(host, cuda="100")
    idle.run_module("gpu_verify", False, {})
    assert "error 100" in json.dumps(bind(idle, -1))
    spoil(host, cuda="")
    assert bind(idle, -1)["bound"] == ["job"]


@on("docker")
def test_check_mode_records_nothing(host, idle):
    spoil(host, cuda="memory")
    assert idle.run_module("gpu_verify", True, {})["state"] == "failed"
    assert found() == {}


def fail_dcgm(site, level):
    site.host.programs["dcgmi"] = lambda host, argv: Answer(*cuda.dcgmi(host.machine, int(argv[3])))
    spoil(site.host, cuda="slow")  # which only the stand-in for DCGM minds
    assert site.run_module("gpu_verify", False, {"dcgm_level": level})["state"] == "failed"


@on("docker")
def test_only_the_same_level_of_dcgm_ends_its_finding(host, idle):
    fail_dcgm(idle, 3)
    spoil(host, cuda="")
    assert idle.run_module("gpu_verify", False, {"dcgm_level": 2})["state"] == "failed"
    run = idle.run("reset")
    assert run.has_failed
    assert "Run verify with dcgm_level 3" in run.summary
    assert idle.run_module("gpu_verify", False, {"dcgm_level": 3})["state"] == "passed"


@on("docker")
def test_a_reset_that_awaits_its_test_fails_whatever_the_wording(host, idle, monkeypatch):
    fail_dcgm(idle, 3)
    spoil(host, cuda="")
    monkeypatch.setattr(verification, "describe", lambda finding: f"Test {finding.uuid} again.")
    assert "The reset cannot be verified." in idle.run("reset").stats["failed"][NAME]


@on("docker")
def test_a_gpu_that_awaits_its_test_fails_no_reset_of_another(host, idle):
    fail_dcgm(idle, 3)
    spoil(host, cuda="")
    host.boot()
    sick_host.xid(host, 0, 48)
    run = idle.run("reset")
    assert (run.has_failed, run.stats["reset"]) == (False, [NAME])
    assert "Run verify with dcgm_level 3" in run.summary


@on("slurm")
def test_a_gpu_in_mig_mode_needs_no_nvlinks(host, site):
    for card, links in zip(host.machine.cards, ("1111", "1101")):
        card.nvlinks = links
    site.run_module("gpu_verify", False, {})
    assert found() == {"nvlink-down": "reset"}
    spoil(host, mig=True, nvlinks="0000")
    assert found() == {}


@on("docker")
def test_a_fault_of_the_setup_for_dcgm_is_none_of_a_gpu(idle):
    fail_dcgm(idle, 1)
    assert found() == {}


@on("docker")
def test_a_known_failure_of_dcgm_only_warns(idle):
    fail_dcgm(idle, 2)
    run = reboot(idle, bcd_verify_dcgm_level=2)
    assert (run.has_failed, run.stats["proved"]) == (False, [])


@on("workstation")
def test_a_gpu_with_a_display_keeps_most_of_its_memory(site):
    [device] = site.run_module("gpu_verify", False, {})["devices"]
    assert device["status"] == "passed"
    assert "the other memory was left alone" in device["message"]


# Repairs


def fail_and_repair(site, number=48, **given):
    sick_host.xid(site.host, 1, number)
    return site.run("reset", unattended=True, allow_reboot=True, **given)


@on("docker")
@pytest.mark.parametrize("number", [pytest.param(48, marks=pytest.mark.quick), 79])
def test_a_gpu_gets_no_third_repair_in_a_week(host, idle, number):
    for _repair in range(2):
        assert_done(fail_and_repair(idle, number))

    run = fail_and_repair(idle, number)

    assert "after 2 repairs within 7 days. Replace it." in run.stats["failed"][NAME]
    assert found() == {"repeated-fault": "replace", f"xid-{number}": "replace"}
    host.boot()
    assert found() == {"repeated-fault": "replace"}
    assert "device-unhealthy" in json.dumps(bind(idle, 1))
    assert bind(idle, 0)["bound"] == ["job"]


@on("docker")
def test_naming_the_gpu_does_not_end_the_count(idle):
    assert [fail_and_repair(idle, gpus=["1"]).has_failed for _repair in range(3)] == [False, False, True]
    assert found()["repeated-fault"] == "replace"


@on("docker")
@pytest.mark.parametrize("playbook", ["reboot", "patch"])
def test_a_host_without_a_working_gpu_fails_a_run_that_has_no_work(host, idle, playbook):
    for card in host.machine.cards:
        card.health = {"remap_failed": 1}
    idle.run("patch")
    assert "Replace it." in idle.run(playbook).stats["failed"][NAME]


@on("docker")
@pytest.mark.parametrize("reason", ["a week", "clear", "a new driver", "a new card", "the fabric"])
def test_what_does_not_count_as_a_third_repair(host, idle, reason):
    for _repair in range(2):
        assert_done(fail_and_repair(idle, 74 if reason == "the fabric" else 48))
    if reason == "a week":
        idle.clock.now += 7 * DAY
        host.unix += 7 * DAY
    elif reason == "clear":
        sick_host.check(host.machine.cards[1].pci)
    elif reason == "a new driver":
        host.upgrade_driver()
        host.boot()
    elif reason == "a new card":
        spoil(host, uuid="GPU-99999999-0000-4000-8000-000000000009")
        host.boot()
    sick_host.xid(host, 1, 48)
    assert found() == {"xid-48": "reset"}


# The GPUs on the bus


def start_without_last_gpu(host):
    host.machine.cards.pop()
    host.boot()


@on("docker")
def test_a_missing_gpu_needs_no_earlier_health_check(host, idle):
    start_without_last_gpu(host)
    assert "no longer on the PCI bus" in printed(idle.admin.converge(UNITS))
    assert any("gpu-lost" in it["message"] for it in doctor_result()["findings"] if it["level"] == "failure")


@on("docker")
@pytest.mark.parametrize("site_did", ["clone", "clone without a GPU", "resize", "replace a card", "drain"])
def test_a_host_with_other_gpus_is_healthy(host, idle, site_did):
    if site_did == "clone":
        host.machine.cards[0].uuid = "GPU-99999999-0000-4000-8000-000000000009"
        start_without_last_gpu(host)
    elif site_did == "clone without a GPU":
        host.put("/sys/class/dmi/id/product_uuid", "original\n")
        sick_host.check()
        host.machine.cards.clear()
        host.boot()
        host.put("/sys/class/dmi/id/product_uuid", "copy\n")
    elif site_did == "resize":
        host.programs["systemd-detect-virt"] = lambda _host, _argv: Answer(0, "kvm\n", "")
        start_without_last_gpu(host)
        assert "has started without the GPU" in printed(idle.admin.converge(UNITS))
    elif site_did == "replace a card":
        spoil(host, uuid="GPU-99999999-0000-4000-8000-000000000009")
        host.boot()
    else:
        spoil(host, health={"draining": 1})
        assert idle.run_module("gpu_verify", False, {})["state"] == "partial"
    assert "GpuUnhealthy" not in printed(idle.admin.converge(UNITS))
    assert sick_host.check()["healthy"]


@on("docker")
@pytest.mark.parametrize("has_booted", [True, False])
def test_a_virtual_machine_is_resized_only_at_a_boot(host, idle, has_booted):
    host.programs["systemd-detect-virt"] = lambda _host, _argv: Answer(0, "kvm\n", "")
    host.machine.cards.pop()
    if has_booted:
        host.boot()
        assert_done(reboot(idle))
    assert found() == ({} if has_booted else {"gpu-lost": "reboot"})


@on("docker")
def test_a_sick_gpu_lets_no_hold_onto_one_that_has_returned_slower(host, idle):
    spoil(host, health={"remap_failed": 1})
    assert reboot(idle, partial(host.machine.cards[0].health.update, lanes=4)).has_failed
    assert bind(idle, 0)["bound"] == []


@on("docker")
@pytest.mark.parametrize(("playbook", "step"), [("reboot", "reboot"), ("reset", "gpu_reset")])
def test_a_sick_gpu_lets_no_hold_onto_the_host_of_a_killed_run(host, idle, playbook, step):
    spoil(host, health={"remap_failed": 1})
    given = {"request": "now"} if playbook == "reboot" else {"gpus": ["0"]}
    assert not idle.run(playbook, hook=after(step, kill), **given).end
    idle.epoch += 3600  # the lease expires
    host.unix += 3600
    assert f"once the host's {playbook} has finished" in bind(idle, 0)["section"]["message"]

    idle.run(playbook, **given)

    assert bind(idle, 0)["bound"] == ["job"]


@on("docker")
def test_a_sick_gpu_lets_no_hold_onto_a_host_that_has_failed_for_another_cause(host, idle):
    spoil(host, health={"remap_failed": 1})
    assert reboot(idle, partial(vars(host.machine.cards[0]).update, cuda="100")).has_failed
    host.machine.cards[0].cuda = ""
    assert "once the host's reboot has finished" in bind(idle, 0)["section"]["message"]


@on("docker")
@pytest.mark.parametrize("playbook", ["reboot", "reset"])
def test_a_gpu_that_falls_sick_in_the_work_keeps_no_hold_from_the_other(host, idle, playbook):
    sicken = partial(spoil, host, health={"remap_failed": 1})
    run = (
        reboot(idle, sicken) if playbook == "reboot" else idle.run("reset", gpus=["1"], hook=after("gpu_reset", sicken))
    )
    assert run.has_failed
    assert bind(idle, 0)["bound"] == ["job"]


@on("docker")
def test_a_gpu_that_outlasts_its_reset_keeps_no_hold_from_the_other(host, idle):
    spoil(host, cuda="46")
    idle.run_module("gpu_verify", False, {})
    assert idle.run("reset").has_failed
    assert bind(idle, 0)["bound"] == ["job"]


@on("docker")
def test_a_virtual_machine_may_not_lose_a_gpu_in_a_reboot_by_bcd(host, idle):
    host.programs["systemd-detect-virt"] = lambda _host, _argv: Answer(0, "kvm\n", "")
    assert reboot(idle, partial(start_without_last_gpu, host)).has_failed
    assert found() == {"gpu-lost": "reboot"}


@on("docker")
@pytest.mark.parametrize("how", ["handle", "fields", "gone"])
def test_a_gpu_that_stays_lost_keeps_no_work_from_the_other(host, idle, how):
    lose = partial(start_without_last_gpu, host) if how == "gone" else partial(spoil, host, dead=how)
    lose()
    assert reboot(idle, lose if how != "gone" else lambda: None, request="", if_needed=True).has_failed

    assert bind(idle, 0)["bound"] == ["job"]
    result = idle.admin.converge({"gpu-settings": {"powerLimitWatts": 250}})
    assert "msg" not in result
    assert "GpuUnhealthy" in printed(result)
    assert host.machine.cards[0].power == 250


# No worse than before

LOSSES = {
    "had 16 PCIe lanes, and now has 4.": {"health": {"lanes": 4}},
    "had no slowdown, and now has one that lasts.": {"health": {"slowdown": 1}},
    "reached 64425 GFLOPS, and now reaches 21475.": {"cuda": "slow"},
}


@pytest.mark.sampled
@on("docker")
@pytest.mark.parametrize("message", LOSSES)
@pytest.mark.parametrize("then", ["mended", "accepted"])
def test_a_host_that_returns_slower_fails(host, idle, message, then):
    run = reboot(idle, partial(spoil, host, **LOSSES[message]))
    assert message in run.stats["failed"][NAME]
    assert "bcd_reboot_ignore_lost: [speed]" in run.summary
    assert reboot(idle).has_failed
    if then == "mended":
        spoil(host, health={}, cuda="")
    run = reboot(idle, ignore_lost=["speed"] * (then == "accepted"))
    assert_done(run)
    assert (message in " ".join(run.printed.split())) == (then == "accepted")


@on("docker")
def test_a_workload_that_starts_during_the_test_may_halve_its_speed(host, idle):
    slowed = after("reboot", partial(spoil, host, cuda="slow"))

    def hook(name, perform):
        result = slowed(name, perform)
        if host.boots > boots and name == "gpu_verify":
            host.machine.occupy(1)
        return result

    boots = host.boots
    run = idle.run("reboot", request="now", hook=hook)
    assert not run.has_failed
    assert "now reaches 21475. It is in use now, so it was not tested again." in " ".join(run.printed.split())


@on("docker")
def test_an_idle_gpu_may_lower_its_pcie_generation(host, idle):
    assert reboot(idle, partial(spoil, host, health={"generation": 1})).stats["proved"] == [NAME]
    assert found() == {}


@on("docker")
@pytest.mark.parametrize("message", LOSSES)
def test_what_was_slow_before_passes(host, idle, message):
    spoil(host, **LOSSES[message])
    assert reboot(idle).stats["proved"] == [NAME]


@on("docker")
@pytest.mark.parametrize("values", [{"health": {"slowdown": 1}}, {"cuda": "slow"}])
def test_a_moment_of_heat_passes(host, idle, values):
    heat = after("reboot", partial(spoil, host, **values))
    probes = []

    def hook(name, perform):
        result = heat(name, perform)
        if host.boots > boots and (name == "gpu_verify" or probes):
            probes.append(name)
        if len(probes) == 2:
            spoil(host, health={}, cuda="")
        return result

    boots = host.boots
    assert idle.run("reboot", request="now", hook=hook).stats["proved"] == [NAME]


@on("slurm")
def test_a_slower_port_fails_without_an_expectation(host, site):
    host.connect()
    run = reboot(site, partial(add_port, host, *PORT, rate="200 Gb/sec (4X HDR)"))
    assert "ran at 400 Gb/s, and now runs at 200." in run.stats["failed"][NAME]


@pytest.mark.parametrize("fault", ["narrow link", "no module"])
def test_such_a_canary_stops_its_pool(monkeypatch, tmp_path, fault):
    hosts = {name: Workstation() for name in "ab"}
    for each in hosts.values():
        publish_updates(each)
    first = hosts["a"]

    def boot(boot=first.boot):
        boot()
        spoil(first, health={"lanes": 4})
        if fault == "no module":
            first.machine.loaded = None

    first.boot = boot
    if fault == "no module":
        first.boot()
    pool = Pool("desks", hosts, monkeypatch, tmp_path)
    pool.clock.now = first.unix
    boots = hosts["b"].boots

    run = pool.run("patch", ready_timeout=10)

    assert list(run.stats["failed"]) == ["a"]
    assert "Patched and verified" not in run.summary
    assert hosts["b"].boots == boots


@on("slurm")
def test_a_reboot_runs_dcgm_on_a_drained_node(host, site):
    host.programs["dcgmi"] = lambda _host, _argv: Answer(*cuda.dcgmi(host.machine))
    assert_done(reboot(site, bcd_verify_dcgm_level=3))
    assert [argv for argv in host.asked if argv[0] == "dcgmi"] == [("dcgmi", "diag", "--run", "3", "--json")]


@on("docker")
def test_a_reboot_says_that_dcgm_had_to_spare_a_workload(host, idle):
    run = reboot(idle, partial(host.machine.occupy, 0), bcd_verify_dcgm_level=3)
    assert not run.has_failed
    assert "Level 3 was not run" in run.printed


@on("docker")
@pytest.mark.parametrize("playbook", ["reboot", "reset"])
@pytest.mark.parametrize("fault", ["mismatch", "xid-79"])
def test_a_run_that_does_not_help_fails_with_the_one_that_does(host, idle, playbook, fault):
    if fault == "mismatch":
        host.upgrade_driver()
    else:
        sick_host.xid(host, 1, 79)
    run = idle.run(playbook)
    assert run.has_failed
    assert_done(follow(idle, run.summary))
    assert not idle.run(playbook).has_failed
