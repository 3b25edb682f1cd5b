# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Debian 13 server with updates to install, in a container with sshd, and the local mirror that has them.

Debian's mirrors drop old packages, so the server cannot be installed with older ones. Instead, dpkg's database gives
some a lower version. apt then replaces them with Debian's packages from Debian's whole index, and runs their scripts.
"""

from __future__ import annotations

import os
import re
import shutil
from contextlib import contextmanager
from urllib.parse import unquote

from tests.bench import kernel_server, stock_server
from tests.real import code_cache, install
from tests.real.container import SHUTDOWN, Container, wait_until

UPDATES = 60
STATUS = "var/lib/dpkg/status"
CALLS = "/var/log/calls"  # has the time and the arguments of each call of these programs, across reboots
LOGGED = {
    "apt-get": "/usr/bin/apt-get",
    "apt-cache": "/usr/bin/apt-cache",
    "whoami": "/usr/bin/whoami",
    "shutdown": "/opt/shutdown",
}
LOGGER = '#!/bin/sh\necho "$(date +%s.%N) ${{0##*/}} $*" >>{log}\nexec {program} "$@"\n'


def _outdated_status(root):
    """Return dpkg's database with a lower version for the first stock packages on whose version no other depends."""
    status = (root / STATUS).read_text()
    stock = (stock_server.root() / STATUS).read_text()
    installed = re.findall(r"(?ms)^Package: (\S+)$.*?^Version: (\S+)$", stock)
    free = [(name, version) for name, version in installed if f" {version})" not in status]
    for name, version in free[:UPDATES]:
        entry = rf"(?ms)^Package: {re.escape(name)}$.*?^Version: {re.escape(version)}$"
        status = re.sub(entry, r"\g<0>~", status, count=1)
    return status


def _mirror(status):
    """Return a folder with Debian's index, and the packages that it offers to a host with this database."""

    def build(folder):
        (folder / "status").write_text(status)
        apt = install.private_apt(folder / ".apt", ["trixie"], folder / "status")
        uris = re.findall(r"(?m)^'\S+/debian/(pool/\S+)'", install.run(*apt, "--print-uris", "-y", "dist-upgrade"))
        indexes = [f"dists/trixie/{name}/binary-amd64/Packages.xz" for name in install.COMPONENTS]
        for path in ("dists/trixie/InRelease", *indexes, *uris):
            copy = folder / "debian" / unquote(path)
            copy.parent.mkdir(parents=True, exist_ok=True)
            install.run("/usr/lib/apt/apt-helper", "download-file", f"{install.mirror()}/{path}", copy)
        shutil.rmtree(folder / ".apt")

    return install.cached("bench-updates", (status, install.COMPONENTS), build)


def pending_updates(server):
    return re.findall(r"(?m)^Inst (\S+)", server.run("/usr/bin/apt-get -s dist-upgrade").stdout)


@contextmanager
def outdated_server(public_key, has_kernel=False, driver=""):
    """Start a server with a fresh package index, on which the account `bench` has this ssh key, and sudo.

    With `has_kernel` its update has a new kernel too. With the `driver` "current", DKMS builds NVIDIA's module for
    that. With "old", the update also has a new driver.
    """
    layers = kernel_server.layers(driver) if has_kernel else [stock_server.root()]
    status = _outdated_status(layers[0])
    binds = {"/srv/mirror": _mirror(status), f"{code_cache.SITE}/compiled.pth": os.devnull}
    container = kernel_server.KernelServer(layers, binds) if has_kernel else Container(root=str(layers[0]), binds=binds)
    with container as server:
        if driver:
            kernel_server.add_gpu(server)
        server.write(f"/{STATUS}", status)
        server.run(stock_server.START, stdin=public_key)
        wait_until(lambda: server.run("ss -Hltn sport 8000").stdout, "the mirror")
        if driver == "old":
            server.run(f"sed -i 's/main$/{' '.join(install.COMPONENTS)}/' /etc/apt/sources.list")
        server.run("apt-get update")
        server.write("/opt/shutdown", SHUTDOWN, 0o755)
        for name, program in LOGGED.items():
            server.write(f"/usr/local/sbin/{name}", LOGGER.format(log=CALLS, program=program), 0o755)
        server.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")  # where Ansible looks first
        yield server
