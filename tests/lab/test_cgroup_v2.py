# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Tests of tests/real pass on a machine that has only cgroup v2: a second guest, which runs this machine's programs."""

from __future__ import annotations

import sys

import pytest

from tests.lab.labvm import image
from tests.lab.labvm.guest import Guest
from tests.real import code_cache, install
from tests.real.container import CHECKOUT, base_root

pytestmark = pytest.mark.matrix

TESTS = (
    "tests/real/systemd/test_container.py",
    "tests/real/systemd/test_holds.py::test_each_container_gets_the_device_of_its_hold",
)
SHARE = ("-virtfs", "local,path=/,mount_tag=machine,security_model=none,readonly=on,multidevs=remap")
# Usage: BASE_ROOT CONTAINERS COMMAND...
# Writes go to the guest's disk. Overlays stack only two deep, so the containers' two folders bypass this one.
IN_SHARE = """
cd /mnt; mkdir lower upper work root containers
modprobe -a 9p 9pnet_virtio overlay
mount -t 9p -o ro,cache=loose,msize=512000 machine lower
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay root
for name in dev proc sys; do mount --rbind /$name root/$name; done
mount --bind "lower$0" "root$0"
mount --mkdir --bind containers "root$1"
cd root; mkdir .guest; pivot_root . .guest
shift; exec "$@"
"""


def test_real_systemd_tests_pass_on_cgroup_v2(tmp_path):
    folders = (str(base_root()), str(install.CACHE / "containers"))
    environment = ("env", f"--chdir={CHECKOUT}", f"XDG_CACHE_HOME={install.CACHE.parents[1]}", "LC_ALL=C.UTF-8")
    command = (*environment, sys.executable, "-m", "pytest", "-v", *TESTS)
    code_cache.fill()
    with Guest(image.build(), tmp_path / "console.log", SHARE) as machine:
        assert machine.run("findmnt --noheadings --output=FSTYPE --types=cgroup,cgroup2").stdout == "cgroup2\n"
        done = machine.run("unshare", "--mount", "sh", "-ec", IN_SHARE, *folders, *command)
        print(done.stdout)
        assert f"{TESTS[-1]} PASSED" in done.stdout
        assert machine.run("find /sys/fs/cgroup -name 'bcd-*'").stdout == ""
