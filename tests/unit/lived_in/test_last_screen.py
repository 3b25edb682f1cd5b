# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The summary of a failed or waiting patch has its cause, its outage and its fix, and that fix works."""

from __future__ import annotations

import re
from functools import partial

import pytest
import yaml

from tests.gpu.fake import RELEASE
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.sick_host import xid
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates, system_update
from tests.unit.lived_in.test_rollback_advice import exclusion, follow
from tests.unit.lived_in.test_slow_boot import timer
from tests.unit.lived_in.workloads import bench
from tests.unit.lived_in.workstation import Workstation

NEXT = "Next: resolve the reasons above, then run ansible-playbook bettercompute.bcd.patch"


@pytest.fixture
def host():
    host = DockerServer()
    publish_updates(host, driver=False)
    return host


def block(run, head):
    """Return the lines below a head of the last screen."""
    print(run.last_screen)  # pytest shows it if the test fails
    return re.search(rf"(?m)^{re.escape(head)}\n((?:    .*\n)+)", run.last_screen)[1].splitlines()


def inventory_line(text):
    return yaml.safe_load(re.search(r"[Ss]et (bcd_\w+: (\[.*?\]|\w+))", text)[1])


@pytest.mark.slow
def test_a_lost_mount_does_not_offer_the_old_kernel(host, site):
    host.connect()
    host.add_model_server()

    run = site.run("patch", hook=after("reboot", partial(host.unmount, "/data")))

    cause, outage, fix = block(run, f"Failed (1): {NAME}")
    assert cause == "    After its reboot, /data is no longer mounted."
    assert outage.startswith("    Still stopped for lack of /data: ")
    assert fix == "    Mount /data. To go on without it, set bcd_patch_ignore_lost: [mounts] for this host."
    assert run.last_screen.endswith(NEXT)
    assert_done(site.run("patch", **inventory_line(fix)))


@pytest.mark.slow
def test_a_timeout_names_its_variable_with_a_longer_time(site):
    run = timer(site)

    cause, outage, fix, boot_menu = block(run, f"Failed (1): {NAME}")
    assert cause == "    It has not come back 1800 seconds after its reboot."
    assert outage == "    Its workloads stay paused, because bcd cannot resume them: No route to host."
    assert inventory_line(fix) == {"bcd_patch_reboot_timeout": 3600}
    assert boot_menu == f"    If kernel {NEW_KERNEL} hangs, choose {RELEASE} in the boot menu."
    assert "after its reboot" in timer(site, again=True, **inventory_line(fix)).summary.partition(" 3600 seconds ")[2]


@pytest.mark.slow
@pytest.mark.parametrize("fix", ["shut down", "override"])
def test_an_idle_notebook_kernel_is_not_awaited(host, site, fix):
    kernel = "python3 -m ipykernel_launcher -f kernel.json"
    pid = bench(host, "python3 /bin/jupyter-lab", kernel)
    host.links[f"/proc/{pid}/fd/9"] = "/dev/nvidia1"
    host.machine.occupy(1, pid, "python3")

    run = site.run("patch")

    assert "shut the kernel down" in " ".join(block(run, f"Skipped (1): {NAME}"))
    assert run.advice == [{"bcd_patch_pause_containers": "bench"}]
    if fix == "shut down":
        host.finish(kernel)
        assert_done(site.run("patch"))
    else:
        assert_done(site.run("patch", **run.advice[0]))


@pytest.fixture
def pool(monkeypatch, tmp_path):
    """Two hosts, of which the patched one has fallen sick."""
    hosts = {name: Workstation() for name in ("a", "b")}
    for host in hosts.values():
        host.apt.offer([Deb("openssl", "1")])
        host.apt.set_up([["openssl"]])
        publish_updates(host, driver=False)
    pool = Pool("gpus", hosts, monkeypatch, tmp_path)
    assert pool.run("patch", limit=["a"]).stats["rebooted"] == ["a"]
    xid(hosts["a"], 0, 119)
    return pool


@pytest.mark.slow
def test_a_canary_that_falls_sick_fails_alone_and_has_the_rollback(pool):
    run = pool.run("patch")

    fix = " ".join(map(str.strip, block(run, "Failed (1): a")))
    assert "\nSkipped (1): b: a stopped the pool.\n" in run.last_screen
    assert run.last_screen.count("reported a GPU error") == 1
    assert run.end["errors"].keys() == {"a"}
    assert run.stats["reasons"]["b"] == "CanaryFailed"
    assert "drain the host, run `" in fix

    follow(pool.hosts["a"], fix)
    assert not pool.run("patch", **exclusion(fix)).has_failed
    assert [host.kernels.running for host in pool.hosts.values()] == [RELEASE, RELEASE]


@pytest.mark.slow
def test_an_ignored_canary_is_not_merely_up_to_date(pool):
    run = pool.run("patch", ignore_failed="a", max_unavailable=2)

    assert run.stats["rebooted"] == ["b"]
    assert "It reported a GPU error after its patch" in run.last_screen


def test_a_preview_comes_last(site):
    run = site.run("patch", check=True)

    assert run.last_screen.startswith(f"Patch and reboot (1): {NAME}: It has updates to install.\n")
    assert run.last_screen.splitlines()[-1].startswith("Next: this was a dry run. To patch and reboot 1 host, run ")
    assert "wave" not in run.last_screen


@pytest.mark.slow
def test_a_preview_outside_the_window_says_so_and_its_command_begins_at_once(site):
    given = {"bcd_patch_window": "Mon 00:00-00:01 UTC"}
    site.clock.now = site.host.unix

    run = site.run("patch", check=True, **given)

    assert "wait until the window is open, and run" in run.last_screen
    [(name, value)] = re.findall(r"(?m)^Or, to ignore the window, run .* -e (\w+)=(\w+)$", run.last_screen)
    assert_done(site.run("patch", **{**given, name: value}))


@pytest.mark.slow
def test_a_host_that_only_reboots_reports_no_update(host, site):
    system_update(host, driver=False)

    run = site.run("patch")

    assert_done(run)
    assert "0 packages" not in run.last_screen
    assert "0 other" not in run.last_screen


@pytest.mark.slow
def test_a_patch_that_would_install_nothing_finishes_with_the_advised_option(site):
    run = site.run("patch", bcd_patch_update_system=False)

    assert_done(site.run("patch", **inventory_line(run.error)))
