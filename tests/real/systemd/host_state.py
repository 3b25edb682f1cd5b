# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Read files and systemd units of a container or guest, without asking the collection."""

from __future__ import annotations

STATE = "/var/lib/bcd-hostconfig"


def unit_property(host, unit, name):
    return host.run("systemctl", "show", "--value", f"--property={name}", unit).stdout.strip()


def managed_lines(host, path):
    """Return the lines of a file managed by bcd, after its header."""
    header, *lines = host.read(path).splitlines()
    assert header.startswith("#")
    assert "local edits are replaced" in header
    return lines


def file_listing(host, *folders):
    """Return a line for every path below the folders. Any write changes its line."""
    without_containerd = ("-path", "/var/lib/containerd", "-prune", "-o")  # which writes its database at any time
    return set(
        host.run("find", *folders, *without_containerd, "-printf", "%p %y %m %U %G %s %C@ %l\n").stdout.splitlines()
    )
