# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run `patch` on containers that stay off for a while when they reboot, and call maintenance's probes in them."""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import NamedTuple

from tests.real.container import CHECKOUT, REBOOT_REQUEST, SHUTDOWN, run_playbook

CODE = {"/opt/bcd/plugins": CHECKOUT / "plugins"}  # the bind that `probe` needs
PROBE = """\
import json
from plugins.module_utils.maintenance import control_node, other_nodes
from plugins.module_utils.engine.host import Host
print(json.dumps({}(Host())))
"""
PUBLISH = """\
mkdir -p /opt/mirror /tmp/tool/DEBIAN; cd /opt/mirror
for version in 1 2; do
    printf 'Package: tool\\nVersion: %s\\nArchitecture: all\\nMaintainer: a\\nDescription: none\\n' $version >Packages
    cp Packages /tmp/tool/DEBIAN/control
    dpkg-deb --build /tmp/tool $version.deb
done
printf 'Filename: ./2.deb\\nSize: %s\\nSHA256: %.64s\\n' $(stat -c %s 2.deb) "$(sha256sum 2.deb)" >>Packages
dpkg --install 1.deb
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/opt/mirror ./' >/etc/apt/sources.list
touch /run/reboot-required
"""


class Run(NamedTuple):
    rc: int
    output: str  # on one line
    outages: list[set[str]]  # for each shutdown, the hosts that were off right after it


def probe(container, function):
    """Return the result of a function such as "control_node.control_facts"."""
    return json.loads(container.run("cd /opt/bcd; python3 -B -", stdin=PROBE.format(function)).stdout)


def publish_update(container):
    """Replace the container's package sources with a folder that has one update, and ask for a reboot."""
    container.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
    container.run(f"ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown; {PUBLISH}")


def is_patched(container):
    version = container.run("dpkg-query", "--show", "--showformat=${Version}", "tool").stdout
    return version == "2" and not container.exists("/run/reboot-required")


def patch(*containers, may_boot=lambda _container, _seconds: True, **variables):
    """Run the playbook. A container that reboots stays off until `may_boot`, which gets its seconds since then."""
    off_since, outages = {}, []
    with ThreadPoolExecutor(1) as pool:  # a container dies with the thread that started it
        running = pool.submit(run_playbook, "bettercompute.bcd.patch", *containers, variables=variables, check=False)
        while not wait([running], timeout=0.2).done:
            for container in containers:
                if Path(f"/proc/{container.pid}/root{REBOOT_REQUEST}").exists():
                    container.shut_down()
                    off_since[container.name] = time.monotonic()
                    outages.append(set(off_since))
                elif container.name in off_since and may_boot(container, time.monotonic() - off_since[container.name]):
                    container.start()
                    del off_since[container.name]
    done = running.result()
    print(done.stdout, done.stderr)  # pytest shows it when a test fails
    return Run(done.returncode, " ".join(done.stdout.split()), outages)
