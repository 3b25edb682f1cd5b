# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site's own repository, with packages that a test describes once for every package manager."""

from __future__ import annotations

import hashlib
import re
import shutil
import tempfile
from pathlib import Path

from tests.real.packages.hosts import administer
from tests.real.packages.repositories import LOCK_PLUGIN, RpmBuilder, write_debs
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes.driver_archives import Deb

SITE = "/out/site"


def offer(manager, version, **packages):
    """Publish packages. Each has one requirement such as "openssl < 2", or ""."""
    if manager.name != "apt":
        publish_rpms(manager, version, {name: [needs and f"Requires: {needs}"] for name, needs in packages.items()})
        return
    for name, needs in packages.items():
        publish_debs(manager, Deb(name, version, re.sub(" (.*)", r" (\1)", needs.replace("<", "<<"))))


def publish_rpms(manager, version, packages, folder=SITE, architecture="x86_64"):
    """`packages` maps a name to its spec tags."""
    builder = Chroot(Path(tempfile.mkdtemp(dir=manager.root.parent)), stable_tools(), manager.repositories)
    if manager.path(folder).exists():
        shutil.move(manager.path(folder), builder.path(SITE))  # zypper's cache has hard links to its files
    RpmBuilder(builder).build("site", version, packages, architecture=architecture)
    builder.check("createrepo_c", SITE)
    shutil.copytree(builder.path(SITE), manager.path(folder))
    add_source(manager, f"file://{SITE}")


def publish_debs(manager, *packages):
    write_debs(manager.path(SITE), packages)
    add_source(manager, f"file:{SITE}")


def publish_phased(manager, name, version):
    manager.write("/etc/apt/apt.conf.d/phasing", 'Dir::Bin::ischroot "/bin/false";\n')  # a chroot has no phasing
    manager.write("/etc/machine-id", f"{'a' * 32}\n")
    publish_debs(manager, Deb(name, version, fields={"Phased-Update-Percentage": "0"}))


def write_release(manager, folder, fields):
    index = manager.path(f"{folder}/Packages").read_bytes()
    checksum = f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} Packages"
    manager.write(f"{folder}/Release", f"{fields}\nDate: Thu, 01 Jan 2026 00:00:00 UTC\n{checksum}\n")


def add_source(manager, url):
    if manager.name == "apt":
        manager.write("/etc/apt/sources.list.d/site.list", f"deb [trusted=yes] {url} ./\n")
        manager.write("/etc/apt/apt.conf.d/retries", 'Acquire::Retries "0";\n')
        return
    manager.write(repo_file(manager, "site"), f"[site]\nbaseurl={url}\ngpgcheck=0\nskip_if_unavailable=1\n")


def repo_file(manager, name):
    folder = "/etc/zypp/repos.d" if manager.name == "zypper" else "/etc/yum.repos.d"
    return f"{folder}/{name}.repo"


def install(host, names):
    commands = {"apt": "apt-get update && apt-get -y install", "zypper": "zypper -n refresh && zypper -n install"}
    run_all(host, f"{commands.get(host.real.name, 'dnf -y --refresh install')} {names}")


def lock(host, names):
    commands = {
        "apt": "apt-mark hold",
        "dnf": f"dnf -y install {LOCK_PLUGIN} && dnf versionlock add",
        "dnf5": "dnf versionlock add",
        "zypper": "zypper addlock",
    }
    run_all(host, f"{commands[host.real.name]} {names}")


def run_all(host, commands):
    for command in commands.split("&&"):
        administer(host, command)


def advised(message):
    """Return the commands that a message quotes."""
    return message.split("`")[1::2]
