# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe each problem of a boot entry, with the commands that fix it on this host.

No advice removes a kernel: apt would also remove its metapackage, which ends the kernel's updates.
"""

from __future__ import annotations

from ...engine.codes import BootProblem
from ...engine.host import Host
from ...engine.predicted_host import deferred, is_known
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...system.boot.kernel_files import installed_initramfs, lacks_image
from ...system.boot.menu import GRUB_MENUS, Entry, reads_entry_files
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.maintenance.updates import advise_without_kernel
from ..boot_problems import Problem, needs_kernel, problem
from ..driver import library_version
from ..packages.kernel_lock import read_packages
from ..packages.waiting_kernel import UPDATE_BOTH, describe_adding_driver, describe_lagging_kmod
from .builders import dkms_module, dkms_sources, failed_build_log, failed_dkms_log, has_headers, uses_akmods

MAKE_ROOM = "Free space in /boot if it is full, then run"
ONCE_FIXED = "Once that is fixed, run"


def describe_kernel(host: Host, entry: Entry, release: str, unconfigured: str) -> dict[BootProblem, Problem]:
    """Describe a kernel that lacks a part. Configuring its package also builds the initramfs and the menu."""
    if unconfigured:
        return {"KernelNotConfigured": _describe_unconfigured(host, release, unconfigured)}
    if lacks_image(host, entry):
        commands = _menu_commands(host, entry, release) or [f"kernel-install remove {release}"]
        fix = _run(commands, "To remove its entry, run")
        return {"KernelMissing": problem(f"Kernel {release} has no image in /boot.", fix)}

    commands = _menu_commands(host, entry, release)
    if commands and any(map(host.size, installed_initramfs(host, release))):
        return {"InitramfsMissing": problem(f"The boot entry of kernel {release} lacks its initramfs.", _run(commands))}
    if host.which("update-initramfs"):
        commands.insert(0, f"update-initramfs -c -k {release}")
    elif not entry.root:  # otherwise kernel-install calls dracut
        commands.insert(0, f"dracut --force --kver {release}")
    return {"InitramfsMissing": problem(f"Kernel {release} has no initramfs.", _run(commands, MAKE_ROOM))}


def _describe_unconfigured(host: Host, release: str, package: str) -> Problem:
    cause = f"Kernel {release} is only partly installed: the package {package} is not configured."
    configure = ["dpkg --configure -a"]
    if failed_build_log(host, release, library_version(host) or ""):
        return problem(cause, "Its NVIDIA module did not build.", _run(configure, ONCE_FIXED))
    if failed := [source for source in dkms_sources(host) if failed_dkms_log(host, release, source)]:
        return problem(cause, f"DKMS did not build {', '.join(failed)}.", _run(configure, ONCE_FIXED))
    return problem(cause, _run(configure, MAKE_ROOM))


def _menu_commands(host: Host, entry: Entry, release: str) -> list[str]:
    """Return the commands that bring the entry in line with the files in /boot."""
    menu = next(filter(host.exists, GRUB_MENUS), "")
    has_own_file = bool(entry.root) or not menu or reads_entry_files(host.read(menu) or "")
    if has_own_file and entry.initrds and not entry.root:
        return []
    if has_own_file:
        image = f"/lib/modules/{release}/vmlinuz"
        if not host.exists(image):
            image = f"/boot/vmlinuz-{release}"
        return [f"kernel-install add {release} {image}"]
    if host.which("update-grub"):
        return ["update-grub"]
    return [f"{'grub2' if host.which('grub2-mkconfig') else 'grub'}-mkconfig -o {menu}"]


def describe_module(host: Host, release: str, version: str, library: str) -> dict[BootProblem, Problem]:
    """Describe a module of another version than the libraries, or without a `version` a missing one."""
    fix = _module_fix(host, release, library)
    if version:
        cause = f"Kernel {release} has the NVIDIA module {version}, but the libraries are {library}."
        return {"ModuleMismatch": problem(cause, fix)}
    return {"ModuleMissing": problem(f"Kernel {release} has no NVIDIA module.", fix)}


def _module_fix(host: Host, release: str, library: str) -> str | Problem:
    if not library:
        return "No driver is installed: converge nvidia-driver."
    if module := dkms_module(host, library):
        commands = [f"dkms install --force {module} -k {release}"]
    elif uses_akmods(host):
        commands = [f"akmods --force --kernels {release}"]
    else:
        return _prebuilt_fix(host, release, library)
    if not has_headers(host, release):
        commands.insert(0, _install_headers(host, release))
    if log := failed_build_log(host, release, library):
        return problem(
            f"Its build failed: see {log}. If the kernel needs a newer driver than {library}, "
            f"{_update_driver(host, library)}, or roll out a newer branch.",
            _run(commands, "Otherwise fix the cause and run"),
        )
    return _run(commands)


def describe_other_fix(host: Host, release: str, source: str, log: str) -> str | Problem:
    """Return how to get another vendor's module. DKMS has its `source` and the `log` of a failure, or they are ""."""
    if not source:
        return "Install the vendor's package for that kernel, or build the module for it."
    commands = [f"dkms install --force {source} -k {release}"]
    if not has_headers(host, release):
        commands.insert(0, _install_headers(host, release))
    if log:
        failure = f"The build failed: see {log}. Install a version that supports this kernel."
        return problem(failure, _run(commands, "Or fix the cause and run"))
    return _run(commands)


def _install_headers(host: Host, release: str) -> str:
    if distribution(host).family == "debian":
        return f"apt-get install {'proxmox' if release.endswith('-pve') else 'linux'}-headers-{release}"
    if host.which("zypper"):
        return f"zypper install kernel-{release.rpartition('-')[2]}-devel"
    return f"dnf install 'kernel-devel-uname-r = {release}'"


def _prebuilt_fix(host: Host, release: str, library: str) -> str | Problem:
    if host.which("nvidia-uninstall"):
        return _run([f"sh NVIDIA-Linux-*-{library}.run --kernel-module-only --kernel-name={release}"])
    if host.which("dnf") and (lag := _describe_lagging_kmod(host, release)):
        return lag
    return f"It may need a newer driver than {library}. To install its module, {_update_driver(host, library)}."


def _describe_lagging_kmod(host: Host, release: str) -> Problem | None:
    lag = deferred(lambda: describe_lagging_kmod(read_packages(host), host.ask))
    running = running_release(host)
    if not (is_known(lag) and lag) or release == running:
        return None
    commands = [f"grubby --set-default /boot/vmlinuz-{running}"]
    return problem(lag, needs_kernel(advise_without_kernel(release, commands, has_debs=False)))


def _update_driver(host: Host, library: str) -> str:
    """Return the clause that gets this host the newest driver of its branch."""
    applied = deferred(StateFiles(host).applied)
    if not is_known(applied) or NVIDIA_DRIVER not in applied:
        return f"{describe_adding_driver(library)}, then {UPDATE_BOTH}"
    if version := applied[NVIDIA_DRIVER].get("version"):
        return f'replace version: "{version}" with branch: auto in {NVIDIA_DRIVER} and converge, then {UPDATE_BOTH}'
    return UPDATE_BOTH


def _run(commands: list[str], lead: str = "Run") -> Problem:
    return needs_kernel(f"{lead} `{' && '.join(commands)}`.")
