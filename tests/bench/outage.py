# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How long a patch keeps a service stopped, with a local and a slower mirror, beside a careful plain playbook."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

from tests.bench import patch
from tests.bench.measure import Figure, medians
from tests.bench.outdated_server import CALLS, outdated_server, pending_updates
from tests.bench.stock_server import MIRROR
from tests.real.container import run_with_reboots
from tests.tools.paths import TOP

PLAIN = str(Path(__file__).with_name("plain_patch_with_stop.yml"))
# By name: apt's limit in KiB/s, where 0 is none, and the goal.
MIRRORS = {"the local mirror": (0, None), "100 Mbit/s": (100_000_000 // 8 // 1024, 1.0)}
SERVICE = f"""[Service]
ExecStart=sleep infinity
ExecStartPost=sh -c 'echo "$(date +%%s.%%N) started " >>{CALLS}'
ExecStop=sh -c 'echo "$(date +%%s.%%N) stopped " >>{CALLS}'
[Install]
WantedBy=multi-user.target
"""
# bcd pauses it as it does a server with a GPU. The watch that follows its start is not part of the figure.
VARIABLES = '{"bcd_maintenance_pause_services": ["server"], "bcd_maintenance_stable_time": 0}'
INDEX = "debian/dists/trixie/main/binary-amd64/Packages.xz"


def measure(rounds):
    """Yield the figures. Every run gets a new server."""
    with patch.scratch_with_key() as scratch:
        playbooks = {"bcd": (patch.PATCH, TOP / ".build"), "plain": (PLAIN, scratch)}
        cases = [(mirror, playbook) for mirror in MIRRORS for playbook in playbooks]

        def run(case, _is_warm_up):
            mirror, playbook = case
            limit, _goal = MIRRORS[mirror]
            return _patch_server(scratch, limit, *playbooks[playbook])

        cost = medians("Outages", cases, rounds, run, warms_up=False)
    for mirror, (_limit, goal) in MIRRORS.items():
        bcd = cost[mirror, "bcd"]
        plain = cost[mirror, "plain"]
        name = f"time out of service with {mirror}"
        yield Figure(f"{name}, × the plain playbook", bcd["outage"] / plain["outage"], at_most=goal)
        yield Figure(f"{name}, seconds", bcd["outage"])
        yield Figure("the plain playbook, seconds", plain["outage"])
        yield Figure("the mirror's measured speed, Mbit/s", plain["speed"])


def _patch_server(scratch, limit, playbook, collections):
    with outdated_server((scratch / "key.pub").read_text()) as server:
        server.write("/etc/apt/apt.conf.d/limit", f'Acquire::http::Dl-Limit "{limit}";\n')
        server.write("/etc/systemd/system/server.service", SERVICE)
        server.run("systemctl enable --quiet --now server")
        speed = _mirror_speed(server)
        patch.write_inventory(scratch, server)
        server.write(CALLS, "")
        run_with_reboots(partial(patch.run, scratch, collections, playbook, "--extra-vars", VARIABLES), server)
        assert pending_updates(server) == []
        server.run("systemctl is-active server")
        return {"outage": _seconds_stopped(server.read(CALLS)), "speed": speed}


def _mirror_speed(server):
    """Return the Mbit/s at which apt fetches Debian's index, including the start of its downloader."""
    download = f"/usr/lib/apt/apt-helper download-file {MIRROR}/{INDEX} /tmp/index >&2"
    start, end, size = server.run(f"date +%s.%N; {download}; date +%s.%N; stat -c %s /tmp/index").stdout.split()
    return int(size) * 8 / 1e6 / (float(end) - float(start))


def _seconds_stopped(calls):
    """Return the time before and after the reboot. A service that the boot starts has none after it."""
    [stopped, started] = map(float, re.findall(r"(?m)^(\S+) (?:stopped|started) ", calls))
    shutdown, reconnected = patch.reboot_times(calls)
    assert stopped < shutdown < started
    return shutdown - stopped + max(started - reconnected, 0)
