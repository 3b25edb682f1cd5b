# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's steps around a distribution upgrade, on a simulated host with real apt.

The upgrade itself is only a new os-release.
"""

from __future__ import annotations

import json
from pathlib import Path

from tests.real.packages.managers import driver_versions
from tests.real.packages.mirror import StockManager, fingerprint, key
from tests.real.packages.repositories import NEWER
from tests.real.packages.test_playbook import forwarding
from tests.sim.driver_rollout import MACHINE
from tests.sim.few_hosts import build

SOURCE = "/etc/apt/sources.list.d/bcd-nvidia-driver.list"


def play(hosts, playbook, release, branch):
    repository = {"url": f"file:///{release}", "key": key("mirror"), "fingerprint": fingerprint("mirror")}
    units = {"nvidia-driver": {"branch": branch, "hold": True, "repository": repository}}
    played = hosts.play(playbook, "-e", json.dumps({"bcd_converge_units": units}))
    assert played.rc == 0, played.out + played.err


def test_converge_restores_the_source_and_the_locks_for_the_new_release(tmp_path):
    manager = StockManager(tmp_path / "manager", "ubuntu")
    for release in ("ubuntu2404", "ubuntu2604"):
        manager.path(release).symlink_to("repositories/deb")
    kernel = manager.distribution.kernel
    hosts = build(tmp_path, {"gpu": None}, {"gpu": MACHINE._replace(kernel=kernel)})
    with forwarding(Path(hosts.host("gpu").tree), manager) as host:
        host.write(f"/usr/lib/modules/{kernel}/build/Makefile", "")
        manager.write("/etc/apt/sources.list", "deb [trusted=yes] file:/repositories/deb ./\n")
        manager.check("apt-get", "update")
        manager.check("apt-get", "-y", "install", *MACHINE.packages[:3])
        manager.write("/etc/apt/sources.list", "")
        play(hosts, "converge", "ubuntu2404", "570")

        manager.check("apt-mark", "unhold", *manager.locked())
        host.write(SOURCE, host.read(SOURCE).replace("deb ", "# deb "))
        host.write("/etc/os-release", 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="26.04"\nVERSION_CODENAME=resolute\n')

        play(hosts, "doctor", "ubuntu2404", "570")
        host.reboot()
        for playbook in ("plan", "converge", "verify"):
            play(hosts, playbook, "ubuntu2604", "580")

    [source] = [line for line in host.read(SOURCE).splitlines() if line.startswith("deb ")]
    assert "file:///ubuntu2604" in source
    assert driver_versions(manager.installed()) == {NEWER}
    assert NEWER in host.read("/proc/driver/nvidia/version")
    assert manager.locked() == {name for name, _version in manager.installed() if "nvidia" in name}
