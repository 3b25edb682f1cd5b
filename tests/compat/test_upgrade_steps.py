# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of docs/upgrading.md change no setting of a host in service, and neither stop nor release anything.

A release has given the host units from the inventory and from tasks, holds, the helper and the agent.
"""

from __future__ import annotations

import json
import re
import time
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.compat.hosts import GPU0, GPU1, NAMES_RELEASE, cdi_names, read_files
from tests.compat.marks import newest_in_ci
from tests.compat.versions import BEFORE_2, SINCE_1_7, simulated
from tests.sim import helper_socket
from tests.sim.host import SimulatedHost
from tests.sim.marks import with_accounts

pytestmark = [pytest.mark.parametrize("release", newest_in_ci(SINCE_1_7), indirect=True), with_accounts]

HOST = "gpu-01"
SERVER = {"allocation_id": "server", "binding": "BINDING_HOLD", "devices": [{"id": GPU1}], "env": ["TOKEN=secret"]}
JOB = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": GPU0}]}
SERVERS_ENV = "/run/bcd/allocations/server.env"
VARIABLES = {
    "bcd_program_python": "/.sim/venv/bin/python",
    "bcd_converge_units": {
        "sysctl": {"vm.swappiness": 10},
        "nvidia-driver": {"branch": "580"},
        "container-toolkit": {},  # which allows only CDI through the helper, as it did for everyone before 2.0.0
    },
    "bcd_devices_assignments": [SERVER],
}
TASKS = [
    {"bettercompute.bcd.sysctl": {"values": {"vm.max_map_count": 1048576}, "exclusive": False}},
    {"bettercompute.bcd.kernel_modules": {"load": ["tun"]}},
    {"bettercompute.bcd.gpu_settings": {"power_limit_watts": 400}},
    {"bettercompute.bcd.cdi_holds": {"assignments": [SERVER, JOB]}},
]
AS_ACCOUNT = ("-e", f"sim_account={helper_socket.MEMBER}")
ONLY_REPORT = ("-e", "bcd_doctor_fail_on=never")  # it would fail a host with a helper but without a signer
SERVE = """
import sys, signal
from tests.sim.host import SimulatedHost
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with SimulatedHost(sys.argv[1]).helper():
    signal.pause()
"""


@contextmanager
def helper_of(release, host):
    """Serve the host's socket with the release's code."""
    with release.background("-c", SERVE, host.tree) as process:
        while not Path(host.tree + helper_socket.SOCKET).exists():
            assert process.poll() is None
            time.sleep(0.05)
        yield


def read_settings(host):
    """Return the host's files, apart from the programs that an upgrade replaces."""
    files = read_files(Path(host.tree))
    programs = ("/usr/lib/bcd/", "/usr/local/sbin/bcd", *NAMES_RELEASE)
    return {path: digest for path, digest in files.items() if not path.startswith(programs)}


def read_protocol(version):
    """Return the major release whose helper and agent a version works with. Those before 2.0.0 do not state it."""
    if version.commit in BEFORE_2:
        return 1
    text = (version.source / "plugins/module_utils/installation.py").read_text()
    return int(re.search(r"(?m)^PROTOCOL = (\d+)", text)[1])


def run_agent(host):
    done = host.run("/usr/local/sbin/bcd", "agent")
    return done.returncode, done.stdout


@pytest.fixture(scope="module")
def upgrade(release, current, tmp_path_factory):
    """Follow the steps, and return what was seen on the way."""
    trees = release.build_fleet(tmp_path_factory.mktemp("steps"), gpu="h100")
    host = SimulatedHost(str(trees / HOST))
    inventory = simulated(trees, {HOST: VARIABLES})
    seen = SimpleNamespace(host=host, inventory=inventory)
    seen.is_new_major = read_protocol(current) != read_protocol(release)
    with helper_of(release, host):
        release.play("enroll", inventory)
        release.play("converge", inventory, *AS_ACCOUNT)
        release.play(TASKS, inventory)
        with host.gpus() as gpus:
            gpus.occupy(0, pid=4242)
            gpus.occupy(1, pid=4243)
        assert run_agent(host)[0] == 0
        seen.before = read_settings(host)
        seen.by_old_helper = current.play("converge", inventory, *AS_ACCOUNT, check=False)
        seen.after_old_helper = read_settings(host)
    seen.early_doctor = current.play("doctor", inventory, *ONLY_REPORT)

    current.play("enroll", inventory)
    host.forget_calls()
    seen.first_agent = run_agent(host)  # its timer does not wait for the other steps
    with host.helper():
        seen.doctor = current.play("doctor", inventory, *ONLY_REPORT)
        current.play("plan", inventory)
        seen.converge = current.play("converge", inventory)
        seen.helped = current.play("converge", inventory, *AS_ACCOUNT)
    seen.last_agent = run_agent(host)
    seen.after = read_settings(host)
    seen.calls = host.calls()
    return seen


def test_the_old_helper_changes_nothing_and_only_a_new_major_release_refuses_it(upgrade):
    failures = upgrade.by_old_helper.failures()
    if upgrade.is_new_major:
        assert "bettercompute.bcd.enroll" in failures[0]
    else:
        assert failures == []
    assert upgrade.after_old_helper == upgrade.before


def test_the_doctor_names_the_program_of_another_major_release_until_enroll_has_run(upgrade):
    is_named = "another major release" in json.dumps(upgrade.early_doctor.tasks)
    assert is_named == upgrade.is_new_major
    assert "another major release" not in json.dumps(upgrade.doctor.tasks)


def test_no_file_changes_except_that_an_env_file_with_a_secret_becomes_private(upgrade):
    assert "TOKEN=secret" in upgrade.host.read(SERVERS_ENV)
    assert upgrade.after.keys() - upgrade.before.keys() == cdi_names("server", "job")
    after = {path: file for path, file in upgrade.after.items() if path in upgrade.before}
    assert after == {**upgrade.before, SERVERS_ENV: upgrade.before[SERVERS_ENV].replace("100644", "100640", 1)}


def test_no_service_is_restarted_and_no_gpu_is_touched(upgrade):
    verbs = {"restart", "try-restart", "stop", "kill", "--gpu-reset", "-pl", "--power-limit"}
    assert [call for call in upgrade.calls if verbs.intersection(call) or call[0] in ("rmmod", "apt-get")] == []
    assert upgrade.helped.stats[HOST]["changed"] == 0


def test_the_new_agent_keeps_the_host_before_and_after_the_first_run(upgrade):
    assert upgrade.first_agent[0] == 0, upgrade.first_agent
    assert upgrade.last_agent == (0, "host CONVERGED\ndevices CONVERGED\n")


def test_the_host_still_allows_only_cdi(upgrade):
    config = upgrade.host.read("/etc/nvidia-container-runtime/config.toml")
    assert "accept-nvidia-visible-devices-envvar-when-unprivileged = false" in config


def test_the_settings_and_holds_of_all_writers_outlast_a_reboot(upgrade):
    host = upgrade.host
    host.reboot()

    assert host.read("/proc/sys/vm/swappiness") == "10\n"
    assert host.read("/proc/sys/vm/max_map_count") == "1048576\n"
    assert "tun " in host.read("/proc/modules")
    assert host.run("nvidia-smi", "--query-gpu=power.limit", "--format=csv,noheader").stdout == "400.00 W\n" * 2
    assert Path(host.tree + SERVERS_ENV).stat().st_mode & 0o777 == 0o640
    assert host.read("/run/bcd/allocations/job.env")


def test_each_hold_can_be_released_by_the_input_that_lists_it(current, upgrade):
    def held():
        return sorted(path.stem for path in Path(upgrade.host.tree, "etc/cdi").glob("bcd-*"))

    with upgrade.host.gpus() as gpus:
        gpus.free(0)
        gpus.free(1)

    current.play("converge", upgrade.inventory, "-e", '{"bcd_devices_assignments": []}')
    assert held() == ["bcd-job"]

    release = {"bettercompute.bcd.cdi_holds": {"assignments": [{"allocation_id": "job"}], "state": "absent"}}
    current.play([release], upgrade.inventory)
    assert held() == []
