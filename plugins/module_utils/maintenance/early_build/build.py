# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build NVIDIA's module from downloaded packages while the host serves, for DKMS to take in the outage.

The build sees the packages on top of /usr, in its own mount namespace, and changes nothing that a boot reads.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import TypedDict

from ...engine import lease
from ...engine.host import Host
from ...engine.lock import LockHeld, host_lock
from ...engine.observations import Answer
from ...engine.step import run, write
from ...errors import BadUpdate, DiskFull, StepFailed
from ...formats.command_output import DISK_FULL, first_build_error, last_lines, with_output
from ...nvidia.next_boot.builders import dkms_sources, has_headers
from ...nvidia.signed_modules import DKMS_CONFIG
from ...system.boot.reboot_causes import newest_kernel
from ...system.kernel.modules import running_release
from ...system.maintenance.updates import BuildOrder
from ...system.packages.model import version_key
from ...system.packages.overrides import ANY_STATUS
from ...system.packages.space import DATABASE, MIB, available_bytes
from ...system.packages.upgrade import TIMEOUT
from . import files
from .order import is_driver_module

LOCK = "/run/bcd-hostconfig/build.lock"  # not the host's, for which holds and the agent would wait
# The mount and every process end with bcd's own.
CONFINED = ("setpriv", "--pdeathsig=KILL", "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
BUILD_BYTES = 1024 * MIB  # three times what 550 takes, because newer drivers are larger
# The exit statuses of DKMS
CANNOT_COMPILE = (6, 10)  # a patch or make has failed
EXCLUDED = (9, 77)  # by the module's BUILD_EXCLUSIVE settings


class Built(TypedDict):
    """`obstacle` says why the module is left to the outage, or is ""."""

    changed: bool
    obstacle: str


class BuildFailed(BadUpdate):
    """The module does not compile for the kernel `release`."""

    def __init__(self, module: str, release: str, log: str) -> None:
        version = module.rpartition("/")[2]
        error = first_build_error(log)
        cause = f"Driver {version} does not build for kernel {release}"
        super().__init__(with_output(cause, [error] if error else last_lines(log)))
        self.details = {"release": release, "driver": version}


def build_modules(host: Host, order: BuildOrder) -> Built:
    """Build for each kernel that will get the module. Raises BuildFailed or DiskFull, and then leaves nothing."""
    text = json.dumps(order, sort_keys=True)
    with host_lock(host, "build", wait=TIMEOUT, path=LOCK):
        if host.read(files.FINISHED) == text:  # by the run that has kept the host's drain
            return Built(changed=False, obstacle="")
        is_usable = False
        try:
            files.remove_all(host)
            _build_all(host, order)
            host.apply(write(files.FINISHED, text, f"Write {files.FINISHED}"))
            is_usable = lease.read_lease(host) is not None  # or the run was interrupted, and nobody would remove it
        except (BuildFailed, DiskFull):
            raise
        except StepFailed as error:  # which says nothing about the build in the outage
            return Built(changed=False, obstacle=error.cause)
        finally:
            if not is_usable:
                files.remove_all(host)
    return Built(changed=True, obstacle="")


def discard(host: Host) -> None:
    """Remove an early build. One that still runs does that itself, unless another run has come for the host."""
    with suppress(LockHeld), host_lock(host, "build", wait=0, path=LOCK):
        files.remove_all(host)


def _build_all(host: Host, order: BuildOrder) -> None:
    _require_room(host, order["size"])
    if missing := [path for path in order["archives"] if not host.exists(path)]:
        raise StepFailed(f"The download {missing[0]} is gone.")
    host.apply(write(files.PROGRAM, files.PROGRAM_TEXT, f"Write {files.PROGRAM}"))
    _require_success(_run(host, "Unpack the packages", "unpack", *order["archives"]), "unpack the packages")
    tree = f"{files.UNPACKED}/usr/src" if order["has_driver"] else "/usr/src"
    modules = _find_modules(host, tree, is_unpacked=order["has_driver"])
    if not modules:
        raise StepFailed("The driver's packages have an unknown layout.")
    for release in _find_kernels(host, order):
        for module in modules:
            _build(host, tree, module, release)
    files.remove_folders(host, files.UNPACKED, files.TREE)


def _require_room(host: Host, unpacked: int) -> None:
    """The host's servers must not meet a full disk."""
    free = available_bytes(host.ask, DATABASE)
    needed = unpacked + BUILD_BYTES
    if free is not None and free < needed:
        raise StepFailed(f"{DATABASE} has {free // MIB} MiB free, and an early build needs {needed // MIB} MiB.")


def _find_modules(host: Host, tree: str, *, is_unpacked: bool) -> list[str]:
    """Return the driver's DKMS modules whose sources are all in this folder."""
    modules = ["/".join(name.rsplit("-", 1)) for name in host.names(tree)] if is_unpacked else dkms_sources(host)
    return [
        module
        for module in filter(is_driver_module, modules)
        if {"dkms.conf", "Makefile"}.issubset(host.names(f"{tree}/{module.replace('/', '-')}"))
    ]


def _find_kernels(host: Host, order: BuildOrder) -> list[str]:
    """Return the kernels for which the packages' scripts will build, with the running one first."""
    unpacked = f"{files.UNPACKED}/usr/lib/modules"
    releases = {release for release in host.names(unpacked) if host.link(f"{unpacked}/{release}/build")}
    running = running_release(host)
    if order["has_driver"]:
        installed = host.names("/lib/modules") if _builds_for_all_kernels(host) else (running, newest_kernel(host))
        releases.update(release for release in installed if has_headers(host, release))
    return sorted(releases.difference(order["leaving"]), key=lambda it: (it != running, version_key(it)))


def _builds_for_all_kernels(host: Host) -> bool:
    drop_ins = [f"{DKMS_CONFIG}.d/{name}" for name in host.names(f"{DKMS_CONFIG}.d") if name.endswith(".conf")]
    text = "\n".join(host.read(path) or "" for path in (DKMS_CONFIG, *drop_ins))
    values = re.findall(r"""(?m)^\s*autoinstall_all_kernels=["']?(\w*)""", text)
    return bool(values and values[-1])


def _build(host: Host, tree: str, module: str, release: str) -> None:
    answer = _run(host, f"Build {module} for kernel {release}", "build", tree, module, release)
    if answer.rc in EXCLUDED:
        return
    log = host.read(f"{files.TREE}/{module}/build/make.log") or ""
    if answer.rc in CANNOT_COMPILE and DISK_FULL not in log:
        raise BuildFailed(module, release, log)
    _require_success(answer._replace(out=log or answer.out), "run DKMS on the downloaded packages")
    path = files.override_path(module, release)
    if not host.exists(path):  # or DKMS follows the site's own
        host.apply(write(path, files.override_text(module, release), f"Write {path}"))


def _run(host: Host, action: str, *arguments: str) -> Answer:
    step = run((*CONFINED, "sh", files.PROGRAM, *arguments), action, ok=ANY_STATUS, timeout=TIMEOUT)
    return host.act(step._replace(in_background=True))


def _require_success(answer: Answer, purpose: str) -> None:
    if answer.rc == 0:
        return
    if DISK_FULL in answer.out + answer.err:
        raise DiskFull(f"The build of NVIDIA's module has filled {DATABASE}.", fix="Free some space, and run again.")
    raise StepFailed(with_output(f"Cannot {purpose}", last_lines(answer.err)[-1:]))
