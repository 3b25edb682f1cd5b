# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect the host's initramfs tool, list the modules in the image, and plan its rebuild."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History
from ...engine.step import Step, run
from ...errors import SEEN_AS_ROOT, NotKnownYet, StepFailed
from .modules import kernel_name, running_release

FOLLOW_UP = "initramfs"
TOOLS = ("rpm-ostree", "update-initramfs", "dracut")

# Rebuild for every installed kernel, because the next boot may use another one.
REBUILD = {
    "update-initramfs": ("update-initramfs", "-u", "-k", "all"),
    "dracut": ("dracut", "--regenerate-all", "--force"),
    "rpm-ostree": ("rpm-ostree", "initramfs-etc"),
}


class Initramfs(NamedTuple):
    """The host's initramfs tool ("" if there is none) and the running kernel's release.

    `root` is whether the probe ran as root: on many hosts only root may read the image.
    """

    tool: str
    release: str
    root: bool = True
    is_image: bool = False

    @property
    def is_known(self) -> bool:
        """Whether the host has a supported tool to rebuild it."""
        return self.tool in TOOLS


def probe_initramfs(host: Host) -> Initramfs:
    """Detect the tool: rpm-ostree on an ostree system, else update-initramfs, else dracut."""
    tools = ("rpm-ostree",) if host.exists("/run/ostree-booted") else ("update-initramfs", "dracut")
    tool = next((tool for tool in tools if host.which(tool)), "")
    return Initramfs(tool, running_release(host), root=host.uid() == 0, is_image=host.is_image)


def rebuild(observed: Initramfs, path: str, kept: bool) -> Step:
    """Return the step that rebuilds the initramfs and completes the follow-up. The tool must be known.

    `path` is the managed file that is added, or removed if it is not `kept`. rpm-ostree must be told about both,
    because it reads every file that it tracks.
    """
    argv = REBUILD[observed.tool]
    if observed.tool == "dracut" and observed.is_image:  # it would include only the builder's drivers and disks
        argv += ("--no-hostonly", "--no-hostonly-cmdline")
    if observed.tool == "rpm-ostree":
        argv += ("--force-sync", f"--track={path}") if kept else (f"--untrack={path}",)
    return run(argv, f"Rebuild the initramfs with {observed.tool}", group=FOLLOW_UP, completes=(FOLLOW_UP,))


def missing_tool_note(path: str) -> str:
    """Return the note for a host without a supported tool."""
    return (
        f"The initramfs was not rebuilt, because none of {', '.join(sorted(TOOLS))} is installed. If this host boots "
        f"with one, rebuild it manually after each change to {path}."
    )


def contains_any(observed: Initramfs, modules: tuple[str, ...], history: History) -> bool:
    """Whether the running kernel's initramfs contains any of the modules. An unreadable image counts as true.

    Raises NotKnownYet if an account other than root cannot read it.
    """
    if not modules:
        return False
    if observed.tool == "update-initramfs":
        listing = history.ask(("lsinitramfs", f"/boot/initrd.img-{observed.release}"))
    elif observed.tool == "dracut":
        listing = history.ask(("lsinitrd", "--kver", observed.release))
    else:
        return True
    try:
        readable = listing.rc == 0
    except StepFailed:  # the command timed out
        readable = False
    if not readable and not observed.root:
        raise NotKnownYet(SEEN_AS_ROOT)
    if not readable:
        return True
    wanted = {kernel_name(module) for module in modules}
    files = [line.split()[-1].rpartition("/")[2] for line in listing.out.splitlines() if line.strip()]
    return any(kernel_name(name.partition(".ko")[0]) in wanted for name in files if ".ko" in name)
