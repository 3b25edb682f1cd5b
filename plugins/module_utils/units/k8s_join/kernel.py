# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Prepare a worker's kernel: the overlay and br_netfilter modules, iptables for bridged traffic, and forwarding.

Modules come before parameters, also at boot: net.bridge.* exists only once br_netfilter is loaded, and systemd sets
parameters after it loads modules. A built-in module is detected through /proc/filesystems or its parameters.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.predicted_host import deferred, is_known, require_known
from ...engine.step import Effect, Step, fail, run, set_value
from ...engine.unit_names import K8S_JOIN as UNIT
from ...engine.unit_names import KERNEL_MODULES, SYSCTL
from ...errors import NotKnownYet, Refused
from ...system.distribution import distribution
from ...system.kernel.bridge_filter import describe_cut_off_guests
from ...system.kernel.modprobe import Directive, other_directives
from ...system.kernel.modules import running_release
from ...system.kernel.parameters import (
    PROC_SYS,
    Key,
    LiveValue,
    Override,
    find_overrides,
    lost_at_boot,
    override_notes,
    path_parts,
    read_live,
    render,
    same_value,
)

MODULES_FILE = "/etc/modules-load.d/90-bcd-k8s.conf"
SYSCTL_FILE = "/etc/sysctl.d/90-bcd-k8s.conf"
MODULES = ("overlay", "br_netfilter")
DEPENDENCIES = ("bridge", "llc", "stp")  # blacklisting one of these blocks br_netfilter
BRIDGE = "/proc/sys/net/bridge"
IPV6 = "/proc/sys/net/ipv6"
CALL_IP6TABLES = Key("net.bridge.bridge-nf-call-ip6tables", f"{BRIDGE}/bridge-nf-call-ip6tables", "1")
CALL_IPTABLES = Key("net.bridge.bridge-nf-call-iptables", f"{BRIDGE}/bridge-nf-call-iptables", "1")
KEYS = (
    CALL_IP6TABLES,
    CALL_IPTABLES,
    Key("net.ipv4.ip_forward", "/proc/sys/net/ipv4/ip_forward", "1"),
)
# The kernel keeps one switch under two names.
ALIAS = Key("net.ipv4.conf.all.forwarding", "/proc/sys/net/ipv4/conf/all/forwarding", "1")
# kubeadm demands this one for an API server with an IPv6 address. Writing conf.all.forwarding overwrites it; that one
# is left to the network plugin, because it makes the kernel ignore the router advertisements of existing links.
IPV6_FORWARDING = Key("net.ipv6.conf.default.forwarding", f"{IPV6}/conf/default/forwarding", "1")
IPV6_ALIAS = Key("net.ipv6.conf.all.forwarding", f"{IPV6}/conf/all/forwarding", "1")
MODULES_TEXT = HEADER + "".join(f"{name}\n" for name in MODULES)

REMOVAL_NOTE = (
    "The overlay and br_netfilter modules stay loaded, and the live sysctl values unchanged, until the next reboot."
)


class Kernel(NamedTuple):
    """The two managed files, the modules and the live parameters.

    `modules` maps each module to "there" (loaded or built in), "loadable", "missing" from this kernel `release`, or
    "gone" if the release has no modules on disk at all. `live` is keyed by path, with None for a parameter that the
    kernel lacks. `overrides` are the other files that set the parameters at boot, in reading order. `extra` is the
    distribution's package of additional modules. `release` and `extra` are probed only if something is missing.
    """

    modules_file: File | None
    sysctl_file: File | None
    modules: Mapping[str, str]
    live: Mapping[str, LiveValue | None]
    overrides: tuple[Override, ...] = ()
    blocked: tuple[Directive, ...] = ()
    ipv6: bool = True
    release: str = ""
    extra_package: str = ""
    needed: tuple[Key, ...] = KEYS
    is_member: bool = False
    cut_off_guests: str = ""  # a message if filtering bridged traffic would harm virtual machines


def probe_kernel(host: Host, endpoint: str = "", is_member: bool = False) -> Kernel:
    """Probe the managed files, the modules, the parameters and the competing boot configuration."""
    sysctl_file = host.file(SYSCTL_FILE)
    needed = needed_keys(endpoint, is_member, sysctl_file)
    observed = Kernel(
        needed=needed,
        is_member=is_member,
        modules_file=host.file(MODULES_FILE),
        sysctl_file=sysctl_file,
        modules={name: "there" for name in MODULES if host.exists(f"/sys/module/{name}")},
        live={key.path: deferred(read_live, host, key.path) for key in needed},
        overrides=find_overrides(host, frozenset(key.path for key in with_aliases(needed)), SYSCTL_FILE),
        blocked=_find_blocking_lines(host),
        ipv6=host.exists(IPV6),
    )
    filtering = observed.live[CALL_IPTABLES.path]
    if not is_known(filtering) or filtering is None or not same_value("1", filtering.text or ""):
        observed = observed._replace(cut_off_guests=describe_cut_off_guests(host))
    if len(observed.modules) == len(MODULES) and all(value is not None for value in observed.live.values()):
        return observed

    return _with_release(host, observed)


def needed_keys(endpoint: str, is_member: bool, sysctl_file: File | None) -> tuple[Key, ...]:
    """Return the parameters of a worker. Only a join checks IPV6_FORWARDING, so a member without it keeps its file."""
    joined_without = is_member and sysctl_file is not None and sysctl_file.text == render(KEYS)
    return (*KEYS, IPV6_FORWARDING) if endpoint.startswith("[") and not joined_without else KEYS


def with_aliases(keys: tuple[Key, ...]) -> tuple[Key, ...]:
    """Return the keys together with the aliases through which they can be changed."""
    return (*keys, ALIAS, IPV6_ALIAS) if IPV6_FORWARDING in keys else (*keys, ALIAS)


def _find_blocking_lines(host: Host) -> tuple[Directive, ...]:
    """Return the modprobe.d lines that keep a required module or its dependencies from loading at boot."""
    lines = other_directives(host, frozenset((*MODULES, *DEPENDENCIES)))
    return tuple(line for line in lines if line.command != "options")


def _with_release(host: Host, observed: Kernel) -> Kernel:
    """Add the running kernel's release and the availability of the modules that are not loaded."""
    kernel_release = running_release(host)
    modules = {name: observed.modules.get(name) or _module_status(host, name, kernel_release) for name in MODULES}
    extra = _extra_modules_package(host, kernel_release) if "missing" in modules.values() else ""
    return observed._replace(modules=modules, release=kernel_release, extra_package=extra)


def _module_status(host: Host, name: str, kernel_release: str) -> str:
    """Classify a module that is absent from /sys/module. See Kernel for the values."""
    if name == "br_netfilter" and _has_bridge(host):
        return "there"
    if name == "overlay" and lists_filesystem(host.read("/proc/filesystems") or "", name):
        return "there"
    folder = f"/lib/modules/{kernel_release}"
    listed = host.read(f"{folder}/modules.dep")
    if listed is None:
        return "gone"
    return "loadable" if _lists_module(listed, name) else "missing"


def _has_bridge(host: Host) -> bool:
    """Return whether br_netfilter's own parameters exist."""
    try:
        return host.exists(f"{BRIDGE}/bridge-nf-call-iptables")
    except NotKnownYet:
        return False


def lists_filesystem(text: str, name: str) -> bool:
    """Return whether /proc/filesystems lists the file system, which is the last word of a line."""
    return any(line.split()[-1:] == [name] for line in text.splitlines())


def _lists_module(dependencies: str, name: str) -> bool:
    """Return whether modules.dep lists the module. A line is `kernel/net/bridge/br_netfilter.ko.xz: ...`."""
    paths = (line.partition(":")[0] for line in dependencies.splitlines())
    return any(path.rpartition("/")[2].partition(".ko")[0].replace("-", "_") == name for path in paths)


def _extra_modules_package(host: Host, kernel_release: str) -> str:
    """Return the package of additional modules on Red Hat, Fedora and Ubuntu. Debian ships all modules together."""
    distro = distribution(host)
    if distro.family in ("rhel", "fedora"):
        return f"kernel-modules-extra-{kernel_release}"
    return f"linux-modules-extra-{kernel_release}" if distro.is_ubuntu else ""


def refuse_conflicts(history: History, needed: tuple[Key, ...] = KEYS) -> None:
    """Refuse applied sysctl or kernel-modules settings that contradict a worker's: the units would undo each other."""
    required = {key.path: key for key in with_aliases(needed)}
    for name, value in history.applied.get(SYSCTL, {}).items():
        key = required.get("/".join((PROC_SYS, *path_parts(name))))
        if key is None:
            continue
        given = _value_text(value)
        if not same_value(key.value, given):
            raise Refused(
                f"{UNIT}: The {SYSCTL} unit sets {name} = {given}, but a worker needs {key.name} = {key.value}. "
                f"Remove it from the {SYSCTL} settings."
            )
    blacklisted = {str(name).replace("-", "_") for name in history.applied.get(KERNEL_MODULES, {}).get("blacklist", ())}
    for name in (*MODULES, *DEPENDENCIES):
        if name in blacklisted:
            reason = f"needs {name}" if name in MODULES else f"needs br_netfilter, which depends on {name}"
            raise Refused(
                f"{UNIT}: The {KERNEL_MODULES} unit blacklists {name}, but a worker {reason}. Remove it from "
                f"blacklist in the {KERNEL_MODULES} settings."
            )


def _value_text(value: object) -> str:
    """Return an applied sysctl value as it is written to the kernel. The sysctl unit has already validated it."""
    return str(int(value)) if isinstance(value, (bool, float)) else " ".join(str(value).split())


def plan(builder: PlanBuilder, observed: Kernel, history: History) -> None:
    """Plan both files, the modules and the live values, and report any configuration that can undo them at boot."""
    if observed.cut_off_guests:
        builder.wait_for_site(f"{UNIT}: {observed.cut_off_guests}", in_spec="progressing")
        return
    ensure_file(builder, MODULES_FILE, MODULES_TEXT, observed.modules_file)
    for name in MODULES:
        if observed.modules[name] != "there":
            builder.add(_load_step(name, observed))
    for key in observed.needed:
        _plan_value(builder, key, observed)
    ensure_file(builder, SYSCTL_FILE, render(observed.needed), observed.sysctl_file)
    _report_boot_conflicts(builder, observed)


def _report_boot_conflicts(builder: PlanBuilder, observed: Kernel) -> None:
    """A member whose pods would lose their network at the next boot waits. That does not hold up a join."""
    keys = with_aliases(observed.needed)
    builder.advise(*override_notes(keys, observed.overrides, SYSCTL_FILE))
    conflicts = lost_at_boot(keys, observed.overrides, SYSCTL_FILE)
    for line in observed.blocked:
        # A blacklist does not apply to a dependency, nor to containerd's own modprobe of overlay.
        if line.disables and (line.command == "install" or line.module == "br_netfilter"):
            conflicts.append(line.describe_block())
        else:
            builder.note(line.describe_block())
    for message in conflicts:
        if observed.is_member:
            builder.wait_for_site(message, in_spec="converged")
        else:
            builder.advise(message)


def absent(builder: PlanBuilder, observed: Kernel, history: History) -> None:
    """Remove both files."""
    ensure_absent(builder, MODULES_FILE, observed.modules_file)
    ensure_absent(builder, SYSCTL_FILE, observed.sysctl_file)
    builder.note(REMOVAL_NOTE)


def _load_step(name: str, observed: Kernel) -> Step:
    """Return the modprobe step, or a failure if the module is not on disk."""
    if observed.modules[name] in ("missing", "gone"):
        return fail(f"Load kernel module {name}", _describe_missing(name, observed))
    effects = [Effect("file", f"/sys/module/{name}/refcnt", "0\n")]
    if name == "br_netfilter":
        effects.append(Effect("appears", BRIDGE, f"kernel module {name} is loaded"))
    barrier = name == "br_netfilter"  # set its parameters before other steps, which may be deferred or fail
    return run(("modprobe", "--", name), f"Load kernel module {name}", effects=tuple(effects), barrier=barrier)


def _describe_missing(name: str, observed: Kernel) -> str:
    if observed.modules[name] == "gone":
        return (
            f"{UNIT}: {name} is not loaded, and the modules of the running kernel ({observed.release}) are no "
            "longer on disk: reboot the node into an installed kernel."
        )
    fix = f"Install {observed.extra_package}" if observed.extra_package else "Boot a kernel that has it"
    return f"{UNIT}: The running kernel ({observed.release}) has no module {name}. {fix}, and run again."


def _plan_value(builder: PlanBuilder, key: Key, observed: Kernel) -> None:
    live = observed.live[key.path]
    if not is_known(live):
        with builder.group(key.name):  # outside a group, the unknown value would end the whole plan
            require_known(live)
        return
    if live is None:
        if key == CALL_IP6TABLES and not observed.ipv6:
            builder.note(f"Skipped {key.name}: this kernel has neither IPv6 nor that parameter.")
        elif observed.modules["br_netfilter"] == "there":
            message = f"{UNIT}: The running kernel ({observed.release}) has no {key.name}. Boot a kernel that has it."
            builder.add(fail(f"Set {key.name} to {key.value}", message))
        return
    if live.error or live.text is None or not same_value(key.value, live.text):
        builder.add(set_value(key.path, key.value, f"Set {key.name} to {key.value} (now: {_describe_value(live)})"))


def _describe_value(live: LiveValue) -> str:
    return live.error or " ".join((live.text or "").split()) or "empty"
