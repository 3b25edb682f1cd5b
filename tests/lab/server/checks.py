# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Judge the server by its own tools."""

from __future__ import annotations

import re

from tests.lab.server import archive
from tests.lab.server.machine import BUILDS
from tests.lab.server.workshop import kernels


def assert_runs_the_driver(server, kernel, version=None):
    """Assert that this kernel runs with the module that DKMS installed, and that the packages are in order."""
    version = version or archive.driver_version()
    assert server.kernel() == kernel, server.kernel()
    modules = server.modules()
    assert "nvidia" in modules, modules
    assert "nouveau" not in modules
    assert server.read("/sys/module/nvidia/version") == f"{version}\n"
    built = server.run("dkms", "status", "-k", kernel).stdout
    assert built == f"nvidia-current/{version}, {kernel}, x86_64: installed\n", built
    problems = server.run("dpkg --audit; systemctl --failed --no-legend").stdout
    assert not problems, problems
    assert "nvidia-kernel-dkms" in server.run("apt-mark showhold").stdout.split()


def assert_built_before_the_outage(server):
    """Assert that each kernel had one build, outside DKMS's own tree, and that nothing of it is left."""
    assert server.read(BUILDS).splitlines() == [f"{kernel} /var/lib/bcd-build/dkms" for kernel in kernels()]
    assert not server.exists("/var/lib/bcd-build")
    assert server.run("ls /etc/dkms/nvidia*").stdout == "/etc/dkms/nvidia-current.conf\n"


def assert_cdi_spec_is_usable(server):
    """Assert that one CDI spec exists, and so does every device node and file that it gives a container."""
    [spec] = server.run("find /etc/cdi /run/cdi -type f", check=False).stdout.split()
    paths = re.findall(r'"(?:path|hostPath)": ?"([^"]+)"', server.read(spec))
    assert {"/dev/nvidia0", "/dev/nvidia-uvm"} <= set(paths), paths
    server.run("ls", *paths)
