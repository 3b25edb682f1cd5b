# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the parameters that the boot skips, because their module loads after systemd-sysctl has run."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...engine.host import Host
from ...errors import NotKnownYet, Unreadable
from ...system.drop_ins import drop_ins
from ...system.kernel.modprobe import COMMAND_LINE, other_directives
from ...system.kernel.modules import running_release
from ...system.kernel.parameters import Key

# The module that registers a parameter, by the start of its name. The first match counts.
PROVIDERS = {
    "nf_conntrack": ("net.netfilter.nf_conntrack_", "net.nf_conntrack_max"),
    "br_netfilter": ("net.bridge.",),
    "ip_vs": ("net.ipv4.vs.",),
    "sctp": ("net.sctp.",),
    "rpcrdma": ("sunrpc.svc_rdma.", "sunrpc.rdma_"),
    "sunrpc": ("sunrpc.",),
    "lockd": ("fs.nfs.nlm_", "fs.nfs.nsm_"),
    "nfsv4": ("fs.nfs.nfs_callback_tcpport", "fs.nfs.idmap_cache_timeout"),
    "nfs": ("fs.nfs.",),
}
ALIASES = {"ip_conntrack": "nf_conntrack"}
LOAD_DIRECTORIES = tuple(f"{top}/modules-load.d" for top in ("/etc", "/run", "/usr/local/lib", "/usr/lib"))
UDEV_DIRECTORIES = ("/etc/udev/rules.d", "/usr/lib/udev/rules.d")


def find_late_modules(host: Host, keys: Iterable[Key]) -> dict[str, list[Key]]:
    """Return the keys that the next boot does not set, by the module that provides them."""
    provided: dict[str, list[Key]] = {}
    for key in keys:
        module = next((name for name, prefixes in PROVIDERS.items() if key.name.startswith(prefixes)), "")
        if module:
            provided.setdefault(module, []).append(key)
    try:
        return {module: its_keys for module, its_keys in provided.items() if _is_late(host, module)}
    except (Unreadable, NotKnownYet):
        return {}


def _is_late(host: Host, module: str) -> bool:
    if not host.exists(f"/sys/module/{module}/refcnt"):  # it is built in, or the unit waits for it
        return False
    early = _early_modules(host)
    if module in early or _is_dependency(host, module, early):
        return False
    return not _has_hook(host, module)


def _early_modules(host: Host) -> set[str]:
    """Return the modules that systemd-modules-load is asked for. Debian links /etc/modules into its directory."""
    names: list[str] = []
    for path in drop_ins(host, LOAD_DIRECTORIES):
        names += map(str.strip, (host.read(path) or "").splitlines())
    for listed in re.findall(r"(?<!\S)(?:rd\.)?modules[-_]load=(\S+)", host.read(COMMAND_LINE) or ""):
        names += listed.split(",")
    plain = (name.replace("-", "_") for name in names if re.fullmatch(r"[\w-]+", name))
    return {ALIASES.get(name, name) for name in plain}


def _is_dependency(host: Host, module: str, early: set[str]) -> bool:
    """Return whether an early module needs this one. modules.dep lists indirect dependencies too."""
    if not early:
        return False
    index = host.read(f"/lib/modules/{running_release(host)}/modules.dep") or ""
    lines = (line for line in index.replace("-", "_").splitlines() if f"/{module}.ko" in line)
    return any(line.partition(".ko")[0].rpartition("/")[2] in early for line in lines)


def _has_hook(host: Host, module: str) -> bool:
    """Return whether loading the module applies the sysctls again, as firewalld and nfs-utils arrange."""
    for line in other_directives(host, frozenset((module,))):
        if line.command == "install" and "sysctl" in line.rest:
            return True
    rules = drop_ins(host, UDEV_DIRECTORIES, ".rules")
    return any(module in hooked_modules(host.read(path) or "") for path in rules)


def hooked_modules(rules: str) -> list[str]:
    """Return the modules for which these udev rules run sysctl or systemd-sysctl."""
    return re.findall(r'(?m)^[^#\n]*KERNEL=="(\w+)".*sysctl', rules.replace("\\\n", " "))
