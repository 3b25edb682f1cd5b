# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect the host's initramfs tool, list the modules in the image, and plan its rebuild."""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file, file_matches
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.step import Step, run
from ...errors import SEEN_AS_ROOT, NotKnownYet, StepFailed
from .. import bootc
from .modules import kernel_name, running_release

FOLLOW_UP = "initramfs"
IMAGE_PREFIX = "/boot/initrd.img-"  # of update-initramfs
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
    is_bootc: bool = False
    needs_ostree: bool = False  # dracut leaves out its module unless asked, and the image would not boot
    has_dracut: bool = False  # update-initramfs can be its wrapper
    dracut_file: File | None = None
    images: tuple[str, ...] = ()  # see `with_images`

    @property
    def is_known(self) -> bool:
        """Whether the host has a supported tool to rebuild it, or gets it from a bootc image."""
        return self.tool in TOOLS or self.is_bootc


def dracut_drop_in(path: str) -> str:
    """Return the path of the drop-in that makes dracut include a modprobe.d file."""
    return path.replace("/modprobe.d/", "/dracut.conf.d/")


def probe_initramfs(host: Host, path: str) -> Initramfs:
    """Read how this modprobe.d file gets into the initramfs."""
    observed = _detect_tool(host)
    is_built_elsewhere = observed.tool == "rpm-ostree" or (observed.is_bootc and not observed.is_image)
    if is_built_elsewhere or not (observed.tool and host.which("dracut")):
        return observed
    return observed._replace(has_dracut=True, dracut_file=host.file(dracut_drop_in(path)))


def with_images(host: Host, observed: Initramfs) -> Initramfs:
    """Add the paths of the images that update-initramfs keeps, which `may_load_any` needs."""
    if observed.tool != "update-initramfs" or observed.is_bootc or not observed.root:
        return observed
    paths = (f"/boot/{name}" for name in host.names("/boot"))
    return observed._replace(images=tuple(path for path in paths if path.startswith(IMAGE_PREFIX)))


def _detect_tool(host: Host) -> Initramfs:
    """Detect the tool: rpm-ostree on an ostree system, else update-initramfs, else dracut."""
    tools = ("rpm-ostree",) if host.exists("/run/ostree-booted") else ("update-initramfs", "dracut")
    tool = next((tool for tool in tools if host.which(tool)), "")
    observed = Initramfs(tool, running_release(host), root=host.uid() == 0, is_image=host.is_image)
    if not (observed.release and bootc.has_bootc(host)):
        return observed
    if host.is_image:
        needs_ostree = any(name[2:] == "ostree" for name in host.names("/usr/lib/dracut/modules.d"))
        return observed._replace(tool="dracut", is_bootc=True, needs_ostree=needs_ostree)
    is_coreos = re.search(r'(?m)^VARIANT_ID="?coreos', host.read("/etc/os-release") or "")  # rpm-ostree updates it
    return observed._replace(is_bootc=not is_coreos)


def plan_inclusion(builder: PlanBuilder, observed: Initramfs, path: str, text: str, history: History) -> bool:
    """Make every run of dracut include a modprobe.d file, which it does by itself only with hostonly.

    Return whether that schedules a rebuild. An empty text means that the file is removed.
    """
    drop_in = dracut_drop_in(path)
    if not text:
        ensure_absent(builder, drop_in, observed.dracut_file)
        return False
    setting = f'{HEADER}install_optional_items+=" {path} "\n'
    if not observed.has_dracut or file_matches(observed.dracut_file, setting):
        return False
    is_due = not observed.root or _is_outdated(observed, path, text, history)
    ensure_file(builder, drop_in, setting, observed.dracut_file, schedules=(FOLLOW_UP,) if is_due else ())
    return is_due


def _is_outdated(observed: Initramfs, path: str, text: str, history: History) -> bool:
    """Return whether the copy of the file in dracut's initramfs differs on a module that the initramfs can load."""
    image = (bootc.initramfs_path(observed.release),) if observed.is_bootc else ("--kver", observed.release)
    try:
        copy = history.ask(("lsinitrd", "--file", path, *image)).out
    except StepFailed:  # the command timed out
        return True
    differing = "\n".join(set(copy.splitlines()) ^ set(text.splitlines()))
    modules = re.findall(r"(?m)^(?:options|blacklist|install) (\S+)", differing)
    return contains_any(observed, tuple(modules), history)


def plan_rebuild(builder: PlanBuilder, observed: Initramfs, path: str, text: str, history: History) -> None:
    """Plan that the initramfs gets this text of a modprobe.d file, or loses the file if the text is empty."""
    is_bootc_host = observed.is_bootc and not observed.is_image
    if is_bootc_host and not observed.root:
        raise NotKnownYet(SEEN_AS_ROOT)
    if is_bootc_host and bootc.is_updated_by_bootc(history.ask(bootc.STATUS)):
        _wait_for_image(builder, observed, path, text, history)
    elif observed.tool:
        builder.add(_rebuild(observed, path, kept=bool(text)))
    else:
        builder.advise(missing_tool_note(path))


def _wait_for_image(builder: PlanBuilder, observed: Initramfs, path: str, text: str, history: History) -> None:
    """Wait until the booted image's copy of the file agrees on every module that its initramfs can load."""
    if not _is_outdated(observed, path, text, history):
        step = run(bootc.STATUS, "Keep the bootc image's initramfs", group=FOLLOW_UP, completes=(FOLLOW_UP,))
        builder.add(step._replace(retry=True))
        return
    message = (
        f"The initramfs comes from this host's bootc image, and lacks the change to {path}. Build the image with the "
        "same settings and target: image, then run bootc upgrade and reboot."
    )
    if observed.tool == "rpm-ostree" and text:
        message += f" Or run rpm-ostree initramfs-etc --track={path}, after which only rpm-ostree can update the host."
    builder.wait_for_site(message)


def _rebuild(observed: Initramfs, path: str, kept: bool) -> Step:
    """Return the step that rebuilds the initramfs and completes the follow-up. The tool must be known.

    `path` is the managed file that is added, or removed if it is not `kept`. rpm-ostree must be told about both,
    because it reads every file that it tracks.
    """
    argv = REBUILD[observed.tool]
    if observed.is_bootc and observed.is_image:  # a container may not copy SELinux labels
        argv = (
            "env",
            "DRACUT_NO_XATTR=1",
            "dracut",
            "--force",
            bootc.initramfs_path(observed.release),
            observed.release,
        )
    if observed.needs_ostree:
        argv += ("--add", "ostree")
    if observed.tool == "dracut" and observed.is_image:  # it would include only the builder's drivers and disks
        argv += ("--no-hostonly", "--no-hostonly-cmdline")
    if observed.tool == "rpm-ostree":
        argv += ("--force-sync", f"--track={path}") if kept else (f"--untrack={path}",)
    step = run(argv, f"Rebuild the initramfs with {observed.tool}", group=FOLLOW_UP, completes=(FOLLOW_UP,))
    return step._replace(is_shared=True)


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
    if observed.is_bootc:
        listing = history.ask(("lsinitrd", bootc.initramfs_path(observed.release)))
    elif observed.tool == "update-initramfs":
        listing = history.ask(("lsinitramfs", f"{IMAGE_PREFIX}{observed.release}"))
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
    return _lists_any(listing.out, modules)


def may_load_any(observed: Initramfs, modules: tuple[str, ...], history: History) -> bool:
    """Whether the initramfs of any installed kernel may load one of the modules.

    Only a complete listing of each image that update-initramfs keeps can rule that out.
    """
    if f"{IMAGE_PREFIX}{observed.release}" not in observed.images:
        return True
    for image in observed.images:
        try:
            listing = history.ask(("lsinitramfs", image))
            is_complete = listing.rc == 0 and "init" in listing.out.splitlines()  # microcode and modules precede it
        except StepFailed:  # the command timed out
            return True
        if not is_complete or _lists_any(listing.out, modules):
            return True
    return False


def _lists_any(listing: str, modules: tuple[str, ...]) -> bool:
    wanted = {kernel_name(module) for module in modules}
    files = [line.split()[-1].rpartition("/")[2] for line in listing.splitlines() if line.strip()]
    return any(kernel_name(name.partition(".ko")[0]) in wanted for name in files if ".ko" in name)
