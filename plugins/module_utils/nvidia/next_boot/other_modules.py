# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judge the loaded modules of other vendors, such as ZFS or Lustre, that the next kernel lacks."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from ...engine.codes import OTHER_MODULE_MISSING, BootProblem
from ...engine.host import Host
from ...formats.text import join_first
from ...system.kernel.modules import has_module, kernel_name, module_path, running_release
from .advice import describe_other_fix
from .builders import AKMODS_CACHE, DKMS, ENABLED, dkms_sources, failed_dkms_log, has_headers

# A part of a module's path, and the vendor's service that builds the module when it starts.
BUILT_BY_SERVICE = {"/beegfs_autobuild/": "beegfs-client.service", "/misc/vbox": "vboxdrv.service"}


def check_other_modules(host: Host, release: str, absent: Mapping[str, Sequence[str]]) -> dict[BootProblem, str]:
    """Return the problem, if any. `absent` has each such module with the modules that use it."""
    by_fix: dict[str, list[str]] = {}
    for name, users in sorted(absent.items()):
        source = _dkms_owner(host, name)
        log = failed_dkms_log(host, release, source)
        if log or _would_be_missed(host, release, name, users, source):
            by_fix.setdefault(describe_other_fix(host, release, source, log), []).append(name)
    if not by_fix:
        return {}
    texts = [
        f"Kernel {release} lacks the loaded module(s) {join_first(names, 5)}. {fix}" for fix, names in by_fix.items()
    ]
    return {OTHER_MODULE_MISSING: " ".join((*texts, "If the host does not need a module, uninstall it."))}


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
    enabled = host.names(ENABLED)
    if source:
        settings = host.read(f"{DKMS}/{source}/source/dkms.conf") or ""
        is_automatic = bool(re.search(r"""(?m)^\s*AUTOINSTALL=["']?[yY]""", settings))
        may_skip_kernel = bool(re.search(r"(?m)^\s*BUILD_EXCLUSIVE_KERNEL(_MAX)?=", settings))  # which leaves no log
        return "dkms.service" in enabled and is_automatic and not may_skip_kernel
    package = path.partition("/extra/")[2].partition("/")[0]
    if package and host.exists(f"/usr/src/akmods/{package}-kmod.latest"):
        logs = host.names(f"{AKMODS_CACHE}/{package}")
        return "akmods.service" in enabled and not any(log.endswith(f"-for-{release}.failed.log") for log in logs)
    return any(part in path and service in enabled for part, service in BUILT_BY_SERVICE.items())
