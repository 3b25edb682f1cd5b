# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the running kernel's release, its modules' reference counts, and its built-in modules."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...errors import StepFailed

NVIDIA_PARAMS = "/proc/driver/nvidia/params"
DEBIAN_PREFIX = re.compile(r"^nvidia_(current(_open)?|tesla(_\d+)?)(?=_|$)")


def kernel_name(file_name: str) -> str:
    """Return the name of a module file's module. Debian renames NVIDIA's: nvidia-current-open-uvm is nvidia_uvm."""
    return DEBIAN_PREFIX.sub("nvidia", file_name.replace("-", "_"))


def running_release(host: Host) -> str:
    """Return the running kernel's release, such as "6.12.48+deb13-amd64"."""
    return (host.read("/proc/sys/kernel/osrelease") or "").strip()


def refcnt(host: Host, name: str) -> int | None:
    """Return a module's reference count, or None if it is not loaded or is built in. `name` uses underscores."""
    path = f"/sys/module/{name}/refcnt"
    text = host.read(path)
    if text is None:
        return None
    digits = text.strip() or "0"  # empty while the module is being unloaded
    if not digits.lstrip("-").isdecimal() or len(digits) > 11:
        raise StepFailed(f"{path} contains {text[:40]!r}, which is not a reference count. Check the kernel log.")
    return int(digits)


def parse_nvidia_params(text: str) -> dict[str, str]:
    """Parse /proc/driver/nvidia/params: lines like `EnableMSI: 1`, with quoted strings and without the NVreg_
    prefix.
    """
    pairs = (line.partition(":") for line in text.splitlines())
    return {key.strip(): value.strip().strip('"') for key, colon, value in pairs if colon}


def is_builtin(host: Host, name: str) -> bool:
    """Whether a module is built into the running kernel. `name` uses underscores."""
    return name in parse_builtin(host.read(f"/lib/modules/{running_release(host)}/modules.builtin") or "")


def out_of_tree_modules(host: Host) -> dict[str, list[str]]:
    """Return the loaded out-of-tree modules, except the kernel's live patches, each with the modules that use it."""
    modules = {}
    for fields in map(str.split, (host.read("/proc/modules") or "").splitlines()):
        taints = "".join(fields[6:])
        if "O" in taints and "K" not in taints:
            modules[fields[0]] = [user for user in fields[3].split(",") if user not in ("", "-", "[permanent]")]
    return modules


def module_path(host: Host, release: str, name: str) -> str:
    """Return the existing file to which depmod's index of a kernel leads, or "". `name` uses underscores."""
    index = host.read(f"/lib/modules/{release}/modules.dep") or ""
    file = re.escape(name).replace("_", "[-_]") + r"\.ko[.\w]*(?=:)"
    for match in re.finditer(file, index):  # far faster than a pattern for the whole line
        folder = index[index.rfind("\n", 0, match.start()) + 1 : match.start()]
        path = f"/lib/modules/{release}/{folder}{match[0]}"
        if path.endswith(f"/{match[0]}") and host.exists(path):
            return path
    return ""


def has_module(host: Host, release: str, name: str) -> bool:
    """Return whether a kernel has a module, as a file or built in. `name` uses underscores."""
    if module_path(host, release, name):
        return True
    return name in parse_builtin(host.read(f"/lib/modules/{release}/modules.builtin") or "")


def parse_builtin(text: str) -> frozenset[str]:
    """Return the module names in modules.builtin, which has lines like "kernel/drivers/net/tun.ko"."""
    names = (line.strip().rpartition("/")[2] for line in text.splitlines())
    return frozenset(name.partition(".ko")[0].replace("-", "_") for name in names if name)
