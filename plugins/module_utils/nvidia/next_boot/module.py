# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check that a kernel has an NVIDIA module that will load and fits the libraries."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...engine.codes import BootProblem
from ...engine.host import Host
from ...system.kernel.modules import running_release
from ..driver import MODULE_NAMES, VERSION_FILE, library_version, module_file_names

if TYPE_CHECKING:
    from ..boot_problems import Problem


def check_driver(host: Host, release: str, is_quick: bool) -> tuple[bool | None, dict[BootProblem, Problem]]:
    """Return whether the kernel has the module, or None if modinfo does not work, and the driver's problems."""
    library = library_version(host) or ""
    has_module, problems = _check_module(host, release, library, is_quick)
    return has_module, problems or check_companions(host, library)


def check_companions(host: Host, library: str | None) -> dict[BootProblem, Problem]:
    """Return the problems that the installed driver will have with any kernel."""
    loaded = (host.read(VERSION_FILE) or "").split()
    if not (library and loaded) or library in loaded:
        return {}
    from .fabric import check_fabric_manager  # not for a host that boots what it runs

    return check_fabric_manager(host, library)


def _check_module(
    host: Host, release: str, library: str, is_quick: bool
) -> tuple[bool | None, dict[BootProblem, Problem]]:
    if is_quick and (path := _loaded_file(host, release, library)):
        return True, _check_signature(host, release) if _is_newer_than_boot(host, path) else {}
    from .builders import is_built_at_boot, is_installed_by_dkms  # not for a host that boots what it runs

    if is_quick and is_installed_by_dkms(host, release, library) and _module_file(host, release):
        return True, _check_signature(host, release)
    has_module, version = _query_module(host, release)
    if has_module is None:
        return None, {}
    is_mismatched = bool(version and library) and version != library
    if has_module and not is_mismatched:
        return True, _check_signature(host, release)
    if is_built_at_boot(host, release, library):
        return has_module, {}
    from .advice import describe_module

    return has_module, describe_module(host, release, version, library)


def _check_signature(host: Host, release: str) -> dict[BootProblem, Problem]:
    from ..signed_modules import find_rejection

    problem = find_rejection(host, release)
    return {"ModuleNotTrusted": problem} if problem else {}


def _loaded_file(host: Host, release: str, library: str) -> str:
    """Return the module's file if this kernel runs with a module of the libraries' version, or ""."""
    if release != running_release(host) or library not in (host.read(VERSION_FILE) or "").split():
        return ""
    return _module_file(host, release)


def _module_file(host: Host, release: str) -> str:
    """Return the module's file, or "". DKMS's folders come first, because depmod's index has a megabyte."""
    names = module_file_names(host, MODULE_NAMES)
    for folder in (f"/lib/modules/{release}/updates/dkms", f"/lib/modules/{release}/extra"):
        for file in host.names(folder):
            if ".ko" in file and file.partition(".")[0] in names:
                return f"{folder}/{file}"

    index = host.read(f"/lib/modules/{release}/modules.dep") or ""
    for name in names:
        position = index.rfind(f"/{name}.ko")
        if position >= 0:
            line = index[index.rfind("\n", 0, position) + 1 :].partition("\n")[0]
            file = next(word for word in line.split() if f"/{name}.ko" in word)
            path = f"/lib/modules/{release}/{file.rstrip(':')}"
            return path if host.exists(path) else ""
    return ""


def _is_newer_than_boot(host: Host, path: str) -> bool:
    """A module that was built again since the boot may be signed with another key than the loaded one."""
    uptime = host.uptime()
    return uptime is None or (host.modified(path) or 0) > host.time() - uptime


def _query_module(host: Host, release: str) -> tuple[bool | None, str]:
    """Return whether depmod's index of that kernel leads to the module, and its version."""
    for name in module_file_names(host, MODULE_NAMES):
        answer = host.ask(("modinfo", "-k", release, name))
        if answer.rc == 0:
            fields = dict(line.partition(":")[::2] for line in answer.out.splitlines())
            return True, fields.get("version", "").strip()
        if "not found." not in answer.err and "could not get modinfo" not in answer.err:
            return None, ""
    return False, ""
