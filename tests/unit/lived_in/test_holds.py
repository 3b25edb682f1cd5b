# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hold and its container last through every maintenance job, by the printed commands."""

from __future__ import annotations

from functools import partial

import pytest

from tests.unit.lived_in.docker_server import Container
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, assert_works, driver_change, patch, snapshot
from tests.unit.lived_in.test_gpu_units import HALVES, SEVENTHS, on

pytestmark = pytest.mark.slow
TOOLKIT = {"container-toolkit": {"cdiOnly": False}}
MPS = {"gpu-sharing": {"mode": "mps", "replicas": 4}}
DRIVER = {"nvidia-driver": {"branch": "580"}}
UNITS = {"gpu": TOOLKIT, "mig": {**TOOLKIT, **HALVES}, "slot": {**TOOLKIT, **MPS}}
KEEP = {"keep_holds": True, "pause_containers": ["serve"]}
JOBS = ("reload", "driver and reboot", "patch", "reboot", "reset")


def assign(site, *devices):
    holds = [{"allocation_id": "team", "binding": "BINDING_HOLD", "devices": [{"id": device}]} for device in devices]
    return site.run_module("cdi_holds", False, {"assignments": holds})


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
        return partial(site.run, "rollout", section={**units, **DRIVER})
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
def test_the_next_command_of_one_skipped_run_finishes_the_job(host, site, job, kind):
    device = serve_on_hold(site, kind)
    start = prepare(site, job, UNITS[kind])
    before, untouched, boots = host.site_state(), snapshot(host), host.boots
    settings = next_settings(start())
    assert "container serve" in start(keep_holds=True).stats["left_out"][NAME]
    assert snapshot(host) == untouched
    tested = []

    def record_tests(operation, perform):
        result = perform()
        if operation == "gpu_verify":
            tested.extend(device["status"] for device in result["devices"])
        return result

    assert_done(start(hook=record_tests, **settings))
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
@pytest.mark.parametrize(
    ("kind", "change"),
    [
        ("mig", SEVENTHS),
        ("gpu", {**HALVES, **DRIVER}),
        ("gpu", {**MPS, **DRIVER}),
        ("slot", {"gpu-sharing": {"mode": "mps", "replicas": 2}, **DRIVER}),
    ],
)
def test_a_change_that_takes_the_device_away_needs_a_release(host, site, kind, change):
    serve_on_hold(site, kind)
    untouched = snapshot(host)
    start = partial(site.run, "rollout", section={**TOOLKIT, **change})
    assert "keep_holds" not in start().summary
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
    assert_done(site.run("rollout", section=section, **next_settings(site.run("rollout", section=section))))
    assert_works(site, before)
