# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How long a patch or a rollout keeps a service stopped, beside a careful plain playbook."""

from __future__ import annotations

import json
import re
from functools import partial
from pathlib import Path
from typing import NamedTuple

from tests.bench import patch
from tests.bench.measure import Figure, install_release, long_step, medians
from tests.bench.outdated_server import CALLS, UPDATES, outdated_server, pending_updates
from tests.bench.stock_server import MIRROR
from tests.real.container import run_with_reboots
from tests.tools.paths import TOP

PLAIN = str(Path(__file__).with_name("plain_patch_with_stop.yml"))
PLAIN_ROLLOUT = str(Path(__file__).with_name("plain_rollout.yml"))
SERVICE = f"""[Service]
ExecStart=sleep infinity
ExecStartPost=sh -c 'echo "$(date +%%s.%%N) started " >>{CALLS}'
ExecStop=sh -c 'echo "$(date +%%s.%%N) stopped " >>{CALLS}'
[Install]
WantedBy=multi-user.target
"""
LAST_KERNEL_HOOK = f'#!/bin/sh\necho "$(date +%s.%N) installed $1" >>{CALLS}\n'
# bcd pauses it as it does a server with a GPU. The watch that follows its start is not part of the figure.
VARIABLES = {"bcd_maintenance_pause_services": ["server"], "bcd_maintenance_stable_time": 0}
WITHOUT_CUDA = {"bcd_maintenance_verify_gpus": False}  # the simulated GPU cannot compute
NEW_BRANCH = "550"
NEW_DRIVER = {"bcd_converge_units": {"nvidia-driver": {"branch": NEW_BRANCH, "open": False}}}
INDEX = "debian/dists/trixie/main/binary-amd64/Packages.xz"


class Row(NamedTuple):
    """An update, and the goal for its outage as a multiple of the plain playbook's."""

    title: str
    goal: float | None = None
    limit: int = 0  # apt's, in KiB/s
    has_kernel: bool = False
    driver: str = ""  # the installed one, as a key of kernel_server.DRIVERS
    is_rollout: bool = False


ROWS = {
    "local": Row("the local mirror"),
    "slow": Row("100 Mbit/s", goal=1.2, limit=100_000_000 // 8 // 1024),
    "kernel": Row("a kernel", goal=0.5, has_kernel=True),
    "dkms": Row("a kernel and a DKMS build", goal=0.25, has_kernel=True, driver="current"),
    "driver": Row("a kernel and a driver", goal=0.3, has_kernel=True, driver="old"),
    "rollout": Row("a rollout of a driver", goal=0.3, has_kernel=True, driver="old", is_rollout=True),
}


def measure(rounds, rows=tuple(ROWS)):
    """Yield the figures of these rows. Every run gets a new server."""
    with patch.scratch_with_key() as scratch:
        release = install_release(scratch / "release")
        for row in map(ROWS.get, rows):
            own, plain = ("bettercompute.bcd.rollout", PLAIN_ROLLOUT) if row.is_rollout else (patch.PATCH, PLAIN)
            playbooks = {"bcd": (own, TOP / ".build"), "plain": (plain, scratch), "release": (own, release)}
            yield from _measure_row(scratch, row, playbooks, rounds)


def _measure_row(scratch, row, playbooks, rounds):
    def run(case, _is_warm_up):
        with long_step(f"Maintenance with {row.title}: {case}"):
            return _maintain_server(scratch, row, *playbooks[case], is_checkout=case == "bcd")

    cost = medians(f"Outages with {row.title}", playbooks, rounds, run, warms_up=False)
    bcd = cost["bcd"]["outage"]
    plain = cost["plain"]["outage"]
    name = f"time out of service with {row.title}"
    yield Figure(f"{name}, × the plain playbook", bcd / plain, at_most=row.goal)
    yield Figure(f"{name}, seconds", bcd)
    yield Figure("the plain playbook, seconds", plain)
    release = cost["release"]["outage"]
    yield Figure("the release, seconds", release)
    yield Figure("the release, × the plain playbook", release / plain)
    yield Figure(name, bcd / release, of_release=True)
    yield Figure("the mirror's measured speed, Mbit/s", cost["plain"]["speed"])


def add_service(server):
    """Start the service `server`, which logs its starts and stops."""
    server.write("/etc/systemd/system/server.service", SERVICE)
    server.run("systemctl enable --quiet --now server")


def variables_for(row):
    return {**VARIABLES, **(WITHOUT_CUDA if row.driver else {}), **(NEW_DRIVER if row.is_rollout else {})}


def _maintain_server(scratch, row, playbook, collections, is_checkout):
    with outdated_server((scratch / "key.pub").read_text(), row.has_kernel, row.driver) as server:
        server.write("/etc/apt/apt.conf.d/limit", f'Acquire::http::Dl-Limit "{row.limit}";\n')
        server.write("/etc/kernel/postinst.d/zzz-log", LAST_KERNEL_HOOK, 0o755)
        add_service(server)
        speed = _mirror_speed(server)
        assert len(pending_updates(server)) >= UPDATES
        patch.write_inventory(scratch, server)
        server.write(CALLS, "")
        variables = json.dumps(variables_for(row))
        run_with_reboots(partial(patch.run, scratch, collections, playbook, "--extra-vars", variables), server)
        assert row.is_rollout or pending_updates(server) == []
        server.run("systemctl is-active server")
        calls = server.read(CALLS)
        if row.driver:
            _assert_real_module(server)
        if row.has_kernel and not row.is_rollout:
            ready = _kernel_ready_at(server, calls, row.driver)
            [stopped] = re.findall(r"(?m)^(\S+) stopped ", calls)
            assert ready < float(stopped) or not is_checkout or row.driver == "old", calls
        return {"outage": _seconds_stopped(calls), "speed": speed}


def _assert_real_module(server):
    vermagic = server.run("modinfo -F vermagic nvidia-current").stdout  # only a real build has one
    assert vermagic.startswith(server.run("uname -r").stdout.strip() + " "), vermagic
    assert server.run("nvidia-smi --query-gpu=driver_version").stdout.startswith(f"{NEW_BRANCH}.")


def _kernel_ready_at(server, calls, has_driver):
    """Check that this run has installed the running kernel and compiled its module, and return when that ended."""
    release = server.run("uname -r").stdout.strip()
    times = re.findall(rf"(?m)^(\S+) installed {re.escape(release)}$", calls)
    assert times, f"This run has not installed kernel {release}:\n{calls}"
    if has_driver:
        times.append(server.run("stat -c %.9Z $(modinfo -n nvidia-current)").stdout)
    return max(map(float, times))


def _mirror_speed(server):
    """Return the Mbit/s at which apt fetches Debian's index, including the start of its downloader."""
    download = f"/usr/lib/apt/apt-helper download-file {MIRROR}/{INDEX} /tmp/index >&2"
    start, end, size = server.run(f"date +%s.%N; {download}; date +%s.%N; stat -c %s /tmp/index").stdout.split()
    return int(size) * 8 / 1e6 / (float(end) - float(start))


def _seconds_stopped(calls):
    """Return the time before and after the reboot. A service that the boot starts has none after it."""
    [stopped, started] = map(float, re.findall(r"(?m)^(\S+) (?:stopped|started) ", calls))
    if " shutdown " not in calls:  # a rollout has reloaded the driver
        return started - stopped
    shutdown, reconnected = patch.reboot_times(calls)
    assert stopped < shutdown < started
    return shutdown - stopped + max(started - reconnected, 0)
