# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host returns to service only with its file systems, its RDMA ports and the expectations that it met."""

from __future__ import annotations

import json
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import unverified
from tests.unit.fakes.rdma_host import add_port
from tests.unit.fakes.sick_host import xid
from tests.unit.lived_in.host import NAME, PORT
from tests.unit.lived_in.maintenance import assert_done, driver_change, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workloads import add, line

HALF_RATE = "200 Gb/sec (4X HDR)"


@pytest.fixture(autouse=True)
def connected(host):
    host.connect()


def reboot(site, effect=lambda: None, **given):
    return site.run("reboot", request="2027-02", hook=after("reboot", effect), ready_timeout=10, **given)


@on("slurm")
def test_a_node_stays_drained_until_its_port_is_back(host, site):
    run = reboot(site, partial(add_port, host, *PORT, state="INIT"))
    assert "no longer active: mlx5_0/1 (0000:e1:00.0)." in run.stats["failed"][NAME]
    assert "bcd_reboot_ignore_lost: [rdma] for" in run.summary
    assert host.faults()

    add_port(host, *PORT)
    assert_done(reboot(site))
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize("fix", ["mount", *(pytest.param(fix, marks=pytest.mark.slow) for fix in ("fstab", "accept"))])
def test_no_server_starts_on_an_empty_mount_point(host, site, fix):
    host.add_model_server()
    for _run in range(2):
        run = reboot(site, partial(host.unmount, "/data"))
        assert "/data is no longer mounted." in run.stats["failed"][NAME]
        assert "ollama" not in host.pids

    if fix == "mount":
        host.mount("/data", "cifs")
    elif fix == "fstab":
        host.put("/etc/fstab", "")
    assert_done(reboot(site, ignore_lost=["mounts"] if fix == "accept" else []))
    assert "ollama" in host.pids
    assert host.faults() == []
    assert site.admin.leaks() == set()


def bind(host, path):
    server = host.containers[1]
    server.binds = (path,)
    host.start(server)
    return server


@pytest.mark.slow
@on("docker")
@pytest.mark.parametrize("path", ["/data/llm", pytest.param("/models", marks=pytest.mark.slow)])
def test_only_the_containers_that_bind_a_lost_mount_stay_stopped(host, site, path):
    host.links["/models"] = "data/llm"
    bind(host, path)
    host.run_container("database", "postgres", "", "", binds=("/database", "/"))
    for _run in range(2):
        run = reboot(site, partial(host.unmount, "/data"))
        assert "Still stopped for lack of /data: container llm-serve-1, serv" in run.stats["failed"][NAME]
        assert "vllm" not in host.pids
        assert {"jupyter", "ffmpeg", "postgres"} <= host.pids.keys()

    host.mount("/data", "cifs")
    assert_done(reboot(site))
    assert host.faults() == []


@pytest.mark.slow
@on("docker")
@pytest.mark.parametrize("end", ["lost", "crash", "mounted"])
def test_a_mount_by_hand_whose_loss_is_accepted_is_named(host, site, end):
    host.mount("/mnt", "nfs4")
    server = bind(host, "/mnt/models")
    job = partial(reboot, site, ignore_lost="mounts")
    text = "mount /mnt, which fstab does not mount, for container llm-serve-1."
    assert text in line(job(check=True), "Will not come back after a reboot")

    effects = {"crash": partial(setattr, server, "lifetime", 1), "mounted": partial(host.mount, "/mnt", "nfs4")}
    run = job(effects.get(end, lambda: None))
    assert run.has_failed is (end == "crash")
    assert (text in line(run, "Did not come back")) is (end != "mounted")


@pytest.fixture
def database(host):
    """A host that needs a patch, and has a database on a share that fstab lacks."""
    host.put("/run/reboot-required", "")
    host.mount("/mnt", "fuse.rclone")
    host.run_container("database", "postgres", "", "", binds=("/mnt/database",))


@on("docker")
@pytest.mark.usefixtures("database")
def test_a_share_that_was_mounted_by_hand_keeps_its_host_up_until_fstab_has_it(host, site):
    before = snapshot(host)
    run = site.run("patch")
    assert "mount /mnt, which fstab does not mount, for container database." in line(run, "Skipped")
    assert "bcd_patch_ignore_lost: [mounts]" in run.summary
    assert snapshot(host) == before

    host.put("/etc/fstab", f"{host.text('/etc/fstab')}\nnas: /mnt fuse.rclone nofail\n")
    run = site.run("patch", hook=after("reboot", partial(host.mount, "/mnt", "fuse.rclone")))
    assert "Patched and verified (1)" in run.summary
    assert "postgres" in host.pids


@pytest.mark.slow
@on("docker")
@pytest.mark.parametrize(
    ("service", "link", "path", "is_skipped"),
    [
        ("postgresql.service", "fd/5", "/mnt/pg/base/1", True),
        ("postgresql.service", "cwd", "/mnt/pg", True),
        ("postgresql.service", "cwd", "/", False),
        ("ssh.service", "cwd", "/mnt/pg", False),
        ("plocate-updatedb.service", "cwd", "/mnt/pg", False),
    ],
)
def test_a_mount_by_hand_counts_if_an_enabled_service_uses_it(host, site, service, link, path, is_skipped):
    host.put("/run/reboot-required", "")
    host.mount("/mnt", "nfs4")
    host.services.add(service, active="updatedb" not in service)
    pid = add(host, f"/system.slice/{service}", "daemon")
    host.links[f"/proc/{pid}/{link}"] = path
    boots = host.boots

    run = site.run("patch")

    assert (f"mount /mnt, which fstab does not mount, for service {service}." in run.summary) is is_skipped
    assert host.boots == boots + (not is_skipped)


@on("docker")
@pytest.mark.parametrize(("point", "is_lost"), [("/var/lib/docker", True), ("/var/lib/docker/volumes/nas", False)])
def test_dockers_data_on_a_disk_that_was_mounted_by_hand_keeps_its_host_up(host, site, point, is_lost):
    """Docker itself mounts a volume of NFS."""
    host.put("/run/reboot-required", "")
    host.mount(point, "nfs4")
    assert (f"mount {point}, which fstab does not mount" in site.run("patch", check=True).summary) is is_lost


@on("kubernetes")
@pytest.mark.parametrize(
    ("volumes", "is_lost"),
    [(["8:17 /pg"], True), (["8:1 /var/log"], False), (["8:1 /", "8:17 /"], False)],
    ids=["database", "another disk", "monitor"],
)
def test_a_pods_volume_on_such_a_disk_does_too(host, site, volumes, is_lost):
    host.put("/run/reboot-required", "")
    host.mount("/mnt", "nfs4")
    host.put("/proc/self/mountinfo", f"{host.text('/proc/self/mountinfo')}9 1 8:17 / /mnt rw - nfs4 nas:/ rw\n")
    pid = host.spawn("postgres", cgroup=host.cgroup_of("database"))
    lines = (f"9 8 {volume} /volume{number} rw - ext4 /dev/sda rw\n" for number, volume in enumerate(volumes))
    host.put(f"/proc/{pid}/mountinfo", "".join(lines))
    summary = site.run("patch", check=True).summary
    assert ("mount /mnt, which fstab does not mount, for postgres in a pod." in summary) is is_lost


def serve_share(host):
    host.services.add("rclone.service", active=True)
    add(host, "/system.slice/rclone.service", "rclone mount nas: /mnt/")


MOUNTERS = {
    "service": serve_share,
    "cron": lambda host: host.put("/var/spool/cron/crontabs/ann", "@reboot sleep 30; rclone mount nas: /mnt\n"),
    "script": lambda host: host.services.active_since.update({"/mnt": 9, "multi-user.target": 12}),
}


@pytest.mark.slow
@on("docker")
@pytest.mark.usefixtures("database")
@pytest.mark.parametrize("mounter", MOUNTERS)
def test_a_share_that_the_boot_mounts_is_awaited(host, site, mounter):
    MOUNTERS[mounter](host)
    boots = []

    def mount_late(name, perform):
        result = perform()
        if name == "reboot":
            boots.append(site.clock.now)
        elif boots and site.clock.now > boots[0] + 100:
            host.mount("/mnt", "fuse.rclone")
        elif boots:
            assert "postgres" not in host.pids
        return result

    run = site.run("patch", hook=mount_late, ready_timeout=300)
    assert "Patched and verified (1)" in run.summary
    assert "/mnt" not in run.summary
    assert "postgres" in host.pids


@pytest.mark.slow
@on("docker")
@pytest.mark.usefixtures("database")
def test_a_database_stays_stopped_until_its_share_is_back(host, site):
    serve_share(host)
    for _run in range(2):
        assert "/mnt is no longer mounted." in site.run("patch").stats["failed"][NAME]
        assert "postgres" not in host.pids

    host.mount("/mnt", "fuse.rclone")
    assert not site.run("patch").has_failed
    assert "postgres" in host.pids


@pytest.mark.slow
@on("docker")
@pytest.mark.usefixtures("database")
def test_neither_a_disabled_service_nor_a_later_mount_counts_as_the_boots(host, site):
    serve_share(host)
    host.services.disable("rclone.service")
    host.services.active_since.update({"/mnt": 90, "multi-user.target": 12})
    host.put("/etc/crontab", "# @reboot mount /mnt\n@reboot mount /mnt2\n@reboot backup /mnt\n")
    assert "mount /mnt" in line(site.run("patch"), "Skipped")


@pytest.mark.slow
@on("docker")
@pytest.mark.usefixtures("database")
def test_a_rollout_without_a_reboot_keeps_a_share_that_was_mounted_by_hand(host, site):
    boots = host.boots
    assert_done(driver_change(site)())
    assert host.boots == boots


@pytest.mark.slow
@on("slurm")
def test_a_slow_mount_is_awaited(host, site):
    boots = []

    def mount_late(name, perform):
        result = perform()
        if name == "reboot":
            host.unmount("/data")
            boots.append(site.clock.now)
        elif boots and site.clock.now > boots[0] + 100:
            host.mount("/data", "cifs")
        elif boots:
            assert "netdata" not in host.pids
        return result

    assert_done(site.run("reboot", request="2027-02", hook=mount_late, ready_timeout=600))
    assert " /data " in host.text("/proc/mounts")


@pytest.mark.slow
@on("slurm")
@pytest.mark.parametrize("work", ["rollout", "rollback", "reset"])
def test_other_maintenance_needs_the_mounts_too(host, site, work):
    job = driver_change(site, rollback=work == "rollback")
    if work == "reset":
        xid(host, 0, 119)
        job = partial(site.run, "reset")
    run = job(hook=after("save_baseline", partial(host.unmount, "/data")), ready_timeout=10)
    assert "/data is no longer mounted" in run.stats["failed"][NAME]
    assert not run.stats.get("rolled_back")


@pytest.mark.slow
@on("slurm")
@pytest.mark.parametrize("ports", ["1", pytest.param("8", marks=pytest.mark.slow)], ids=["met", "unmet"])
def test_a_rate_that_was_met_must_be_met_again(host, site, ports):
    expected = {"bcd_verify_expected_rdma_ports": ports, "bcd_verify_expected_rdma_rate": "400"}
    run = reboot(site, partial(add_port, host, *PORT, rate=HALF_RATE), **expected)
    assert "ran at 400 Gb/s, and now runs at 200." in run.stats["failed"][NAME]
    assert reboot(site, **expected).has_failed

    add_port(host, *PORT)
    assert_done(reboot(site, **expected))


@pytest.mark.slow
@on("slurm")
def test_unmet_expectations_only_warn(site):
    run = reboot(site, bcd_verify_expected_gpus=64, bcd_verify_expected_rdma_rate=800, bcd_verify_require="imex")
    assert_done(run)
    assert "bcd_verify_expected_gpus" in run.printed


@pytest.mark.slow
@on("slurm")
def test_a_baseline_of_release_1_4_is_verified(host, site):
    def remove_new_fields():
        record = json.loads(host.text(unverified.PATH))
        del record["baseline"]["met"]
        for name in ("mounts", "active_ports", "inactive_ports"):
            del record["baseline"]["abilities"][name]
        host.put(unverified.PATH, json.dumps(record))

    assert_done(reboot(site, remove_new_fields, bcd_verify_expected_rdma_ports=8))


@pytest.mark.slow
@on("docker")
def test_the_timer_takes_the_advised_override_at_once(host, site):
    timer = partial(reboot, site, partial(host.unmount, "/data"), unattended=True)
    assert "ignore_lost: [mounts] for this host" in timer().summary

    assert_done(timer(ignore_lost=["mounts"]))
