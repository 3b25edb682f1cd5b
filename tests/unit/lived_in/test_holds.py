# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hold and its container last through every maintenance job."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from tests.pki import ControlPlane
from tests.unit.lived_in.docker_server import Container
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, assert_works, driver_change, patch, snapshot
from tests.unit.lived_in.sections import HALVES, SEVENTHS, on
from tests.unit.lived_in.steering import after, follow, kill

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
TOOLKIT = {"container-toolkit": {"cdiOnly": False}}
MPS = {"gpu-sharing": {"mode": "mps", "replicas": 4}}
DRIVER = {"nvidia-driver": {"branch": "580"}}
UNITS = {"gpu": TOOLKIT, "mig": {**TOOLKIT, **HALVES}, "slot": {**TOOLKIT, **MPS}}
KEEP = {"pause_containers": ["serve"]}
JOBS = ("reload", "driver and reboot", "patch", "reboot", "reset")


def assign(site, *devices, **options):
    holds = [{"allocation_id": "team", "binding": "BINDING_HOLD", "devices": [{"id": device}]} for device in devices]
    return site.run_module("cdi_holds", False, {"assignments": holds, "writer": "inventory", **options})


def serve_on_hold(site, kind="gpu"):
    """Replace the server's containers with one that computes on a held device. Return the device."""
    host = site.host
    for container in host.containers:
        host.play(("docker", "stop", container.name))
    host.containers.clear()
    for path in [path for path in host.files if path.startswith(host.data_root)]:
        del host.files[path]
    site.admin.finish(UNITS[kind], site.admin.converge(UNITS[kind]))
    card = host.machine.cards[0]
    device = card.uuid
    if kind == "mig":
        gi, ci = card.devices()[-1]
        device += f"/gi{gi.id}/ci{ci.id}"
    elif kind == "slot":
        device += "/s1"
        host.put("/dev/shm/.keep", "")
    result = assign(site, device)
    assert result["bound"] == ["team"], result["section"]
    name = device.replace("/", "_")
    host.containers.append(Container("serve", "vllm", "cdi", name, computes=True, restart="always", kind="bcd.dev/gpu"))
    host.start(host.containers[0])
    assert host.faults() == []
    return device


def prepare(site, job, units):
    if job == "reload":
        return partial(site.run, "rollout", section={**units, "nvidia-driver": {"branch": site.host.next_branch}})
    if job == "driver and reboot":
        site.host.open_gpus("Xorg")
        return driver_change(site)
    if job == "patch":
        return patch(site)
    if job == "reboot":
        assert site.admin.converge({**units, "gpu-settings": {"ecc": False}})["reboot_required"]
        return partial(site.run, "reboot")
    return partial(site.run, "reset", gpus=["0"])


def next_settings(run):
    [line] = (line for line in run.end["lines"] if line.startswith("Next: "))
    return dict(setting.split("=") for setting in line.split(" -e ")[1:])


@on("docker")
@pytest.mark.parametrize("kind", ["gpu", *(pytest.param(kind, marks=pytest.mark.matrix) for kind in ("mig", "slot"))])
@pytest.mark.parametrize("job", JOBS)
def test_a_hold_and_its_server_last_through_the_job_without_an_option(host, site, job, kind):
    device = serve_on_hold(site, kind)
    start = prepare(site, job, UNITS[kind])
    before, untouched, boots = host.site_state(), snapshot(host), host.boots
    assert "team" in start(keep_holds=False).stats["left_out"][NAME]
    assert "container serve" in start(restart_workloads=False).stats["left_out"][NAME]
    assert snapshot(host) == untouched
    tested = []

    def record_tests(operation, perform):
        result = perform()
        if operation == "gpu_verify":
            tested.extend(device["status"] for device in result["devices"])
        return result

    assert_done(start(hook=record_tests))
    assert set(tested) == {"passed"}
    assert (host.boots == boots) == (job in ("reload", "reset"))
    assert not assign(site, device)["changed"]
    assert not site.admin.module("host_status")["rollout"]
    assert_works(site, before)


@on("docker")
@pytest.mark.parametrize("kind", ["gpu", *(pytest.param(kind, marks=pytest.mark.matrix) for kind in ("mig", "slot"))])
@pytest.mark.parametrize("is_automatic", [True, False])
def test_rollback(host, site, kind, is_automatic):
    serve_on_hold(site, kind)
    before, earlier = host.site_state(), host.machine.loaded
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = driver_change(site, rollback=is_automatic, **KEEP)()
    if not is_automatic:
        run = driver_change(site, rollback=True, **KEEP)()
    assert run.stats["rolled_back"] == [NAME]
    assert host.machine.loaded == earlier
    assert_works(site, before)


@on("docker")
def test_the_printed_rollback_keeps_the_hold(host, site, admin):
    serve_on_hold(site)
    before = host.site_state()
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    driver_change(site, **KEEP)()
    advice = admin.module("host_status")["rollout"]["message"].partition("or roll back")[2]
    assert follow(site, advice, section=DRIVER).stats["rolled_back"] == [NAME]
    assert_works(site, before)


@on("docker")
@pytest.mark.parametrize(
    ("kind", "change"),
    [
        pytest.param("mig", SEVENTHS, marks=pytest.mark.quick),
        ("gpu", {**HALVES, **DRIVER}),
        ("gpu", {**MPS, **DRIVER}),
        ("slot", {"gpu-sharing": {"mode": "mps", "replicas": 2}, **DRIVER}),
    ],
)
def test_a_change_that_takes_the_device_away_needs_a_release(host, site, kind, change):
    serve_on_hold(site, kind)
    untouched = snapshot(host)
    start = partial(site.run, "rollout", section={**TOOLKIT, **change})
    assert "Stop their users and release" in start(**KEEP).stats["left_out"][NAME]
    assert snapshot(host) == untouched
    host.play(("docker", "stop", "serve"))
    assign(site)
    assert_done(start())


@on("docker")
def test_a_hold_lasts_through_the_partitioning_of_another_gpu(host, site):
    serve_on_hold(site)
    before = host.site_state()
    section = {**TOOLKIT, "mig-layout": {"gpus": [{"select": {"index": 1}, "layout": "all-3g.40gb"}]}}
    assert_done(site.run("rollout", section=section))
    assert_works(site, before)


@on("docker")
def test_a_container_that_could_not_start_again_is_not_paused(host, site):
    device = serve_on_hold(site)
    assign(site, node_spec="given")  # only a NodeSpec releases a hold under its container
    untouched = snapshot(host)
    assert "Assign its hold again" in driver_change(site, **KEEP)().stats["left_out"][NAME]
    assert snapshot(host) == untouched
    assign(site, device)
    assert_done(driver_change(site, **KEEP)())


@on("docker")
@pytest.mark.parametrize("job", ["reload", "patch", "reset"])
def test_a_failed_host_binds_only_the_hold_that_its_retry_needs(host, site, job):
    device = serve_on_hold(site)
    before = host.site_state()
    start = prepare(site, job, TOOLKIT)
    run = start(hook=after("gpu_verify", lambda: assign(site)), **KEEP)
    assert run.has_failed
    assert "Assign its hold again and run the converge playbook" in run.summary
    assert assign(site, host.machine.cards[1].uuid)["bound"] == []
    assert assign(site, device)["bound"] == ["team"]
    assert_done(start(**next_settings(run)))
    assert_works(site, before)


@on("slurm")
@pytest.mark.parametrize("job", ["reload", "patch", "reboot", "reset"])
def test_a_hold_that_waits_for_a_job_is_bound_after_the_maintenance(host, site, admin, job):
    admin.finish(TOOLKIT, admin.converge(TOOLKIT))
    start = prepare(site, job, TOOLKIT)
    device = host.machine.cards[0].uuid
    assert "once its devices are free" in assign(site, device)["section"]["message"]

    def try_to_bind(_operation, perform):
        result = perform()
        if host.node["drain"]:
            assert assign(site, device)["holds"] == []
        return result

    assert_done(start(hook=try_to_bind))
    result = assign(site, device)
    assert result["bound"] == ["team"], result["section"]


@on("docker")
@pytest.mark.parametrize("option", ["verify_tasks", "resume_tasks"])
def test_the_sites_own_tasks_may_bind_a_hold(host, site, option):
    device = serve_on_hold(site)
    host.play(("docker", "stop", "serve"))
    assign(site)
    assert_done(driver_change(site, **{option: site.task_file("bind.yml", lambda: assign(site, device))})())
    assert assign(site, device)["kept"] == ["team"]


@on("docker")
@pytest.mark.parametrize("rolls_back", [False, True])
def test_a_signed_host_keeps_its_hold(host, site, admin, rolls_back):
    devices = [{"allocation_id": "team", "binding": "BINDING_HOLD", "devices": [{"id": serve_on_hold(site)}]}]
    before, plane = host.site_state(), ControlPlane()
    host.put(CONFIG, plane.config())

    def spec(generation, version):
        units = {**TOOLKIT, "nvidia-driver": {"version": version, "open": True}}
        return plane.desired_state(generation=generation, host=units, devices=devices)

    earlier = host.machine.loaded
    assert admin.converge(None, signed_spec=spec(1, earlier))["section"]["state"] == "CONVERGED"
    given = {"bcd_converge_signed_spec": spec(2, host.next_version), "rollback_signed_spec": spec(3, earlier)}
    if rolls_back:
        host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = site.run("rollout", section=None, rollback=True, **given, **KEEP)
    assert run.stats["rolled_back" if rolls_back else "changed"] == [NAME], run.summary
    assert_works(site, before)


@on("docker")
@pytest.mark.parametrize("kind", ["gpu", *(pytest.param(kind, marks=pytest.mark.matrix) for kind in ("mig", "slot"))])
@pytest.mark.parametrize("job", ["reload", "patch", "reset"])
def test_a_plain_run_after_a_killed_one_leads_to_service(host, site, job, kind):
    serve_on_hold(site, kind)
    before = host.site_state()
    start = prepare(site, job, UNITS[kind])
    assert not start(hook=after("gpu_verify", kill), **KEEP).end
    site.clock.sleep(3600)
    settings = {}
    for _run in range(3):
        run = start(**settings)
        settings.update(next_settings(run))
    assert "nothing is left to do" in run.summary
    assert_works(site, before)


@on("slurm")
def test_a_hold_waits_between_the_runs_of_a_drain(host, site, admin):
    admin.finish(TOOLKIT, admin.converge(TOOLKIT))
    device = host.machine.cards[0].uuid
    start = patch(site, keep_draining=True, slurm_timeout=0)
    start()
    host.sleep(60)  # the job ends
    assert "once the host's reboot has finished" in assign(site, device)["section"]["message"]
    assert_done(start())
    assert assign(site, device)["bound"] == ["team"]


@on("docker")
@pytest.mark.parametrize("job", ["reload", "reset", "patch"])
def test_a_retry_recreates_the_mig_devices_of_a_hold(host, site, job):
    serve_on_hold(site, "mig")
    before, smi = host.site_state(), host.programs["nvidia-smi"]
    host.programs["nvidia-smi"] = lambda it, argv: Answer(255, "Unknown Error") if "-cgi" in argv else smi(it, argv)
    start = prepare(site, job, UNITS["mig"])
    run = start(**KEEP)
    assert run.has_failed
    host.programs["nvidia-smi"] = smi
    assert_done(start(**KEEP, **next_settings(run)))
    assert_works(site, before)


@on("docker")
def test_a_hold_that_a_killed_run_has_paused_blocks_converge(host, site, admin):
    serve_on_hold(site)
    start = prepare(site, "reset", TOOLKIT)
    assert not start(hook=after("gpu_reset", kill), **KEEP).end
    pass_time(site, 3600)  # the lease expires
    installed = dict(host.apt.installed)
    assert "allocation team holds" in admin.converge({**TOOLKIT, **DRIVER})["section"]["message"]
    assert host.apt.installed == installed
    assert_done(start(**KEEP))


@on("slurm")
def test_ignore_rollout_binds_a_hold_during_maintenance(host, site, admin):
    admin.finish(TOOLKIT, admin.converge(TOOLKIT))
    device = host.machine.cards[0].uuid
    assert not site.run("reset", gpus=["0"], hook=after("gpu_reset", kill)).end
    assert "ignore_rollout" in assign(site, device)["section"]["message"]
    assert assign(site, device, ignore_rollout=True)["bound"] == ["team"]
    assert assign(site, device)["kept"] == ["team"]


def pass_time(site, seconds):
    site.epoch += seconds
    site.host.unix += seconds


def wait_for_job(site):
    """Bind a hold that expires on the first GPU, which nothing else uses."""
    serve_on_hold(site)
    site.host.play(("docker", "stop", "serve"))
    site.host.containers.clear()
    assign(site)
    job = {"allocation_id": "job", "devices": [{"id": "0"}], "expires": 3600}
    assert site.run_module("cdi_holds", False, {"assignments": [job]})["bound"] == ["job"]


@on("docker")
@pytest.mark.parametrize("job", ["reload", "patch", "reset"])
def test_a_hold_is_a_job_until_it_has_expired(host, site, job):
    wait_for_job(site)
    start = prepare(site, job, TOOLKIT)
    assert "hold job expires in" in start().stats["left_out"][NAME]
    pass_time(site, 3600)
    assert_done(start())
    assert [hold["allocation_id"] for hold in site.admin.module("host_status")["holds"]] == ["job"]


@on("docker")
def test_a_waiting_hold_does_not_keep_another_gpu_from_its_reset(host, site):
    wait_for_job(site)
    assert_done(site.run("reset", gpus=["1"]))


@on("docker")
def test_reboot_now_waits_until_a_hold_has_expired(host, site):
    wait_for_job(site)
    units = {**TOOLKIT, "gpu-settings": {"ecc": False}}
    assert not site.admin.converge(units)["reboot_now"]
    pass_time(site, 3600)
    assert site.admin.converge(units)["reboot_now"]


@on("docker")
def test_a_layout_releases_an_expired_hold_and_its_preview_says_so(host, site):
    wait_for_job(site)
    host.pause("netdata.service")
    units = {**TOOLKIT, **HALVES}
    assert site.admin.converge(units)["section"]["state"] == "PROGRESSING"
    pass_time(site, 3600)
    for check in (True, False):
        [layout] = (unit for unit in site.admin.converge(units, check)["units"] if unit["unit"] == "mig-layout")
        assert "job has expired and is idle, so it gives way." in layout["notes"]
        assert layout["pending"] == []
        assert host.exists("/etc/cdi/bcd.name.job.json") == check
    assert host.machine.cards[0].mig


@on("docker")
def test_an_expired_hold_does_not_give_way_while_maintenance_has_paused_its_server(host, site):
    device = serve_on_hold(site)
    expiring = {"allocation_id": "team", "devices": [{"id": device}], "expires": 1}
    assert site.run_module("cdi_holds", False, {"assignments": [expiring]})["kept"] == ["team"]
    pass_time(site, 5)
    rivals = []

    def bind_rival(operation, perform):
        if operation == "gpu_verify":
            rival = {"allocation_id": "rival", "devices": [{"id": device}]}
            rivals.append(site.run_module("cdi_holds", False, {"assignments": [rival], "ignore_rollout": True}))
        return perform()

    assert_done(patch(site)(hook=bind_rival))
    assert [failure["reason"] for failure in rivals[0]["failures"]] == ["overlap"]
    assert rivals[0]["released"] == []


@on("docker")
def test_an_expired_hold_gives_way_to_the_layout_of_a_rollout(host, site):
    wait_for_job(site)
    pass_time(site, 3600)
    run = site.run("rollout", section={**TOOLKIT, **HALVES})
    assert_done(run)
    assert "hold job" not in run.summary
    assert site.admin.module("host_status")["holds"] == []


@on("docker")
def test_a_patch_that_does_not_wait_for_a_hold_does_not_report_it_as_lost(host, site):
    wait_for_job(site)
    run = patch(site, ignore_declared_jobs=True)()
    assert_done(run)
    assert "Did not come back" not in run.summary


@on("docker")
def test_a_server_on_the_holds_name_lasts_through_a_new_driver(host, site):
    serve_on_hold(site)
    host.play(("docker", "stop", "serve"))
    host.containers[:] = [
        Container("serve", "vllm", "cdi", "team", computes=True, restart="always", kind="bcd.dev/gpu")
    ]
    host.start(host.containers[0])
    before = host.site_state()
    assert_done(prepare(site, "reload", TOOLKIT)())
    assert_works(site, before)
