# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Load the modules that provide parameters early in the boot. systemd-sysctl skips those of a later module."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...errors import NotKnownYet, Unreadable
from ...system.drop_ins import drop_ins
from ...system.kernel.modprobe import COMMAND_LINE, Directive, other_directives
from ...system.kernel.modules import running_release
from ...system.kernel.parameters import Key

LOAD_FILE = "/etc/modules-load.d/90-bcd-sysctl.conf"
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
    "mpls_router": ("net.mpls.",),
    "rdma_ucm": ("net.rdma_ucm.",),
    "tipc": ("net.tipc.",),
}
ALIASES = {"ip_conntrack": "nf_conntrack"}
LOAD_DIRECTORIES = tuple(f"{top}/modules-load.d" for top in ("/etc", "/run", "/usr/local/lib", "/usr/lib"))
UDEV_DIRECTORIES = ("/etc/udev/rules.d", "/usr/lib/udev/rules.d")


class LateModules(NamedTuple):
    """The modules that only LOAD_FILE loads in time, that file, and the modprobe.d lines that would defeat it."""

    names: tuple[str, ...] = ()
    file: File | None = None
    blocks: tuple[Directive, ...] = ()


def probe_late_modules(host: Host, keys: Iterable[Key]) -> LateModules:
    """Find the late modules of these keys. One stays in the file while a key needs it, whatever else loads it."""
    file = host.file(LOAD_FILE)
    listed = file.text.splitlines() if file else []
    providers = sorted({_provider(key) for key in keys} - {""})
    names = tuple(module for module in providers if module in listed)
    try:
        names = tuple(module for module in providers if module in listed or _is_late(host, module))
        blocks = _blocks(host, names)
    except (Unreadable, NotKnownYet):
        blocks = ()
    return LateModules(names, file, blocks)


def plan_late_modules(builder: PlanBuilder, observed: LateModules) -> None:
    """Plan the file. It loads nothing now, and at boot only modules that the host already had."""
    if observed.names:
        text = HEADER + "".join(f"{name}\n" for name in observed.names)
        ensure_file(builder, LOAD_FILE, text, observed.file, group=LOAD_FILE)
    else:
        ensure_absent(builder, LOAD_FILE, observed.file, group=LOAD_FILE)
    for line in observed.blocks:
        builder.wait_for_site(
            f"The next boot does not set the parameters of {line.module}. {line.describe_block()}", in_spec="converged"
        )


def _provider(key: Key) -> str:
    return next((module for module, prefixes in PROVIDERS.items() if key.name.startswith(prefixes)), "")


def _blocks(host: Host, modules: tuple[str, ...]) -> tuple[Directive, ...]:
    if not modules:
        return ()
    return tuple(line for line in other_directives(host, frozenset(modules)) if line.disables)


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
