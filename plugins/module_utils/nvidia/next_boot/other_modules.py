# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judge the modules that the next kernel lacks: loaded ones of other vendors, such as ZFS, and those of the units."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from ...engine.host import Host
from ...engine.unit_names import KERNEL_MODULES
from ...formats.text import join_first
from ...system.kernel.modules import has_module, kernel_name, module_path, running_release
from ...system.systemd.boot import starts_at_boot
from ..boot_problems import Problem, problem
from .advice import describe_other_fix
from .builders import AKMODS_CACHE, DKMS, dkms_sources, failed_dkms_log, has_headers
from .declared_modules import DeclaredModule
from .module_packages import advise_package

# A part of a module's path, and the vendor's service that builds the module when it starts.
BUILT_BY_SERVICE = {"/beegfs_autobuild/": "beegfs-client.service", "/misc/vbox": "vboxdrv.service"}


def describe_loaded(host: Host, release: str, absent: Mapping[str, Sequence[str]]) -> list[str | Problem]:
    """Return the problems with their fixes. `absent` has each such module with the modules that use it."""
    by_fix: dict[str | Problem, list[str]] = {}
    for name, users in sorted(absent.items()):
        source = _dkms_owner(host, name)
        log = failed_dkms_log(host, release, source)
        if log or _would_be_missed(host, release, name, users, source):
            by_fix.setdefault(describe_other_fix(host, release, source, log), []).append(name)
    if not by_fix:
        return []
    texts = [
        problem(f"Kernel {release} lacks the loaded module(s) {join_first(names, 5)}.", fix)
        for fix, names in by_fix.items()
    ]
    return [*texts, "If the host does not need a module, uninstall it."]


def describe_declared(host: Host, release: str, absent: Sequence[DeclaredModule]) -> list[str | Problem]:
    """Return the problems with their fixes."""
    groups: dict[tuple[str, str | Problem], list[str]] = {}
    for declared in absent:
        if fix := _advise_on_declared(host, release, declared.module):
            groups.setdefault((declared.unit, fix), []).append(declared.name)
    texts: list[str | Problem] = [
        problem(f"Kernel {release} lacks the module(s) {join_first(names, 5)}, which {unit} loads at boot.", fix)
        for (unit, fix), names in groups.items()
    ]
    if any(unit == KERNEL_MODULES for unit, _fix in groups):
        texts.append(f"If the host does not need a module, remove it from load in {KERNEL_MODULES}, and converge.")
    return texts


def _advise_on_declared(host: Host, release: str, module: str) -> str | Problem:
    """Return how to get a module for the kernel, or "" if the boot builds it."""
    path = module_path(host, running_release(host), module)
    source = _dkms_owner(host, module)
    log = failed_dkms_log(host, release, source)
    if not log and has_headers(host, release) and _is_built_at_boot(host, release, path, source):
        return ""
    return describe_other_fix(host, release, source, log) if source else advise_package(host, release, path)


def _dkms_owner(host: Host, module: str) -> str:
    """Return the one of `dkms_sources` that builds a kernel module, or ""."""
    for source in dkms_sources(host):
        package = source.partition("/")[0]
        links = [name for name in host.names(f"{DKMS}/{package}") if name.startswith("kernel-")]
        files = [file for link in links for file in host.names(f"{DKMS}/{package}/{link}/module")]
        if module in (kernel_name(name.partition(".ko")[0]) for name in (package, *files)):
            return source
    return ""


def _would_be_missed(host: Host, release: str, name: str, users: Sequence[str], source: str) -> bool:
    path = module_path(host, running_release(host), name)
    if not path:  # it has been uninstalled
        return False
    if users and all(has_module(host, release, user) for user in users):  # a library that they no longer need
        return False
    return not (has_headers(host, release) and _is_built_at_boot(host, release, path, source))


def _is_built_at_boot(host: Host, release: str, path: str, source: str) -> bool:
    if source:
        settings = host.read(f"{DKMS}/{source}/source/dkms.conf") or ""
        is_automatic = bool(re.search(r"""(?m)^\s*AUTOINSTALL=["']?[yY]""", settings))
        may_skip_kernel = bool(re.search(r"(?m)^\s*BUILD_EXCLUSIVE_KERNEL(_MAX)?=", settings))  # which leaves no log
        return starts_at_boot(host, "dkms.service") and is_automatic and not may_skip_kernel
    package = path.partition("/extra/")[2].partition("/")[0]
    if package and host.exists(f"/usr/src/akmods/{package}-kmod.latest"):
        logs = host.names(f"{AKMODS_CACHE}/{package}")
        has_failed = any(log.endswith(f"-for-{release}.failed.log") for log in logs)
        return starts_at_boot(host, "akmods.service") and not has_failed
    return any(part in path and starts_at_boot(host, service) for part, service in BUILT_BY_SERVICE.items())
