# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Identify the host's distribution and its package family from os-release."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..engine.host import Host
from ..errors import NotKnownYet

OSTREE = "/run/ostree-booted"
TRANSACTIONAL = "transactional-update"


class Distribution(NamedTuple):
    """A distribution as os-release describes it. `version` is "24.04" or "9.4", or "" for a rolling release.

    `family` is "debian", "rhel" (including CentOS Stream, Alma, Rocky, Oracle and Amazon 2023), "fedora", "suse" or
    "". `arch` is the kernel's name for the architecture. `image` is the update tool of an image-based host
    ("rpm-ostree" or "transactional-update"), or "".
    """

    id: str
    like: tuple[str, ...] = ()
    version: str = ""
    family: str = ""
    arch: str = "x86_64"
    image: str = ""

    @property
    def major(self) -> int:
        """The major version, or 0 if there is none."""
        match = re.match(r"\d+", self.version)
        return int(match.group()) if match else 0

    @property
    def words(self) -> str:
        """The name for messages: "ubuntu 24.04"."""
        return f"{self.id} {self.version}".strip()

    @property
    def is_ubuntu(self) -> bool:
        """Whether this is Ubuntu or a derivative."""
        return "ubuntu" in (self.id, *self.like)

    @property
    def is_known(self) -> bool:
        """Whether bcd can query and install packages here."""
        return bool(self.family) and (self.id != "amzn" or self.version == "2023")

    @property
    def has_streams(self) -> bool:
        """Whether NVIDIA's repository uses module streams here: RHEL 8 and 9, their rebuilds, and Amazon 2023."""
        return self.family == "rhel" and (self.major in (8, 9) or self.id == "amzn")


def parse_os_release(text: str, arch: str = "x86_64", image: str = "") -> Distribution:
    """Parse the `NAME=value` lines of os-release. Values may be quoted."""
    fields = dict(re.findall(r"""^\s*([A-Z_]+)=["']?([^"'\n]*)["']?\s*$""", text, re.MULTILINE))
    name = fields.get("ID", "linux").strip().lower()
    like = tuple(fields.get("ID_LIKE", "").lower().split())
    return Distribution(
        id=name,
        like=like,
        version=fields.get("VERSION_ID", "").strip(),
        family=_family(name, like),
        arch=arch,
        image=image,
    )


def _family(name: str, like: tuple[str, ...]) -> str:
    """Return the family by ID, or else by ID_LIKE."""
    if name == "amzn" or name in ("rhel", "centos", "rocky", "almalinux", "ol"):
        return "rhel"
    for word in (name, *like):
        if word in ("debian", "ubuntu"):
            return "debian"
        if word in ("rhel", "centos"):
            return "rhel"
        if word in ("suse", "sles", "sled", "opensuse") or word.startswith(("opensuse-", "sle-", "sle_")):
            return "suse"
    return "fedora" if "fedora" in (name, *like) else ""


def distribution(host: Host) -> Distribution:
    """Read the host's distribution. Without an os-release, its id is "linux" and it has no family."""
    text = host.read("/etc/os-release") or host.read("/usr/lib/os-release") or ""
    return parse_os_release(text, arch(host), image_tool(host))


def arch(host: Host) -> str:
    """Return the kernel's name for the architecture, such as "x86_64" or "aarch64"."""
    try:
        text = host.read("/proc/sys/kernel/arch")  # from Linux 6.1 on
    except NotKnownYet:  # a module may add any file to /proc/sys, but does not change the architecture
        text = None
    return (text or host.ask(("uname", "-m")).out).strip() or "x86_64"


def image_tool(host: Host) -> str:
    """Return the update tool of an image-based host, "rpm-ostree" or "transactional-update", or else ""."""
    if host.exists(OSTREE):
        return "rpm-ostree"
    # Leap and SLES may have the tool installed while their root is writable: only a read-only root needs it.
    return TRANSACTIONAL if host.which(TRANSACTIONAL) and root_is_read_only(host) else ""


def root_is_read_only(host: Host) -> bool:
    """Whether the last mount on / in /proc/self/mounts is read-only."""
    mounts = host.read("/proc/self/mounts") or ""
    options = [line.split()[3] for line in mounts.splitlines() if line.split()[1:2] == ["/"]]
    return bool(options) and "ro" in options[-1].split(",")
