# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether slurmd reads a gres.conf, and whether the file is this node's alone."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable
from typing import NamedTuple

from ...engine.host import Host
from ...engine.root_config import unsafe_parent
from ...engine.state_format import STATE
from ...system.slurm.daemon import CACHED_CONF, find_conf, read_daemon

EXPORTS = "/var/lib/nfs/etab"  # the directories that this host's NFS server exports
LOCAL_FILE_SYSTEMS = re.compile(r"ext\d|xfs|btrfs|zfs|f2fs|bcachefs|overlay|tmpfs|ramfs|rootfs")
MAX_LINKS = 40
USE_A_LINK = "Make the shared gres.conf a link to a file on each node's own disk, and set path to that file."


class Location(NamedTuple):
    """slurmd's slurm.conf, and the reasons why gres.conf is of no use at its path. An empty reason does not apply."""

    slurm_conf: str = ""
    unread: str = ""
    shared: str = ""
    unwritable: str = ""


def read_location(host: Host, path: str) -> Location:
    """Judge the path of gres.conf. Raises StepFailed if systemd does not answer."""
    conf = find_conf(host, read_daemon(host)) or beside(path, "slurm.conf")
    unread = ""
    if conf == CACHED_CONF:
        unread = (
            f"slurmd is configless: it gets gres.conf from slurmctld and does not read {path}. Start it without "
            "--conf-server and with a slurm.conf on the node, or manage its GPUs on the controller."
        )
    elif (actual := _resolve(host, beside(conf, "gres.conf"))) != _resolve(host, path):
        unread = (
            f"slurmd is configured by {conf}, so it reads {actual} and not {path}. Set path to {actual}, or name "
            "slurmd's slurm.conf in SLURM_CONF of its service."
        )
    return Location(conf, unread, _find_sharing(host, _resolve(host, path)), _find_unwritable(host, path))


def beside(path: str, name: str) -> str:
    """Return the path of a file in the same directory."""
    return posixpath.join(posixpath.dirname(path), name)


def _find_sharing(host: Host, path: str) -> str:
    """The file system or export that has bcd's state files is the node's own, even if it is a diskless node's root."""
    lines = [line.split() for line in (host.read("/proc/mounts") or "").splitlines()]
    kinds = {fields[1]: fields[2] for fields in lines if fields[2:]}
    mount = _innermost(kinds, path)
    if mount != _innermost(kinds, STATE) and not LOCAL_FILE_SYSTEMS.fullmatch(kinds.get(mount, "rootfs")):
        return f"{path} is on {kinds[mount]} (mounted at {mount}), so other nodes may read it. {USE_A_LINK}"
    export = _innermost(re.findall(r"(?m)^/\S*", host.read(EXPORTS) or ""), path)
    if export and not _innermost([export], STATE):
        return f"This host exports {export} over NFS, so other nodes may read {path}. {USE_A_LINK}"
    return ""


def _find_unwritable(host: Host, path: str) -> str:
    """`Host.write` would refuse these directories too, but only after the node was drained and slurmd stopped."""
    directory = unsafe_parent(host, path)
    if directory and host.link(directory):
        return f"{directory} is a symbolic link. Set path to {_resolve(host, path)}."
    return directory and f"{directory} is not a directory only root can write. Give it to root, with the mode 0755."


def _innermost(directories: Iterable[str], path: str) -> str:
    return max((it for it in directories if f"{path}/".startswith(f"{it.rstrip('/')}/")), key=len, default="")


def _resolve(host: Host, path: str) -> str:
    """Return the path without symbolic links. It need not exist."""
    done = "/"
    rest = path.split("/")
    links = 0
    while rest:
        candidate = posixpath.normpath(posixpath.join(done, rest.pop(0)))
        target = host.link(candidate) if links < MAX_LINKS else None
        if target is None:
            done = candidate
        else:
            done = "/" if target.startswith("/") else done
            rest = [*target.split("/"), *rest]
            links = links + 1
    return done
