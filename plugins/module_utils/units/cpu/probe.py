# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the CPUs, their frequency governors and their isolation, and the services that also set a governor."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import CPU
from ...formats import cpulist
from ...system import tuned
from ...system.boot.arguments import record_path
from ...system.boot.probe import probe_boot, running_cmdline
from ...system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR
from ...system.systemd.probe import has_unit, is_active
from .plan import CPUS, GOVERNOR_SERVICES, TMPFILES_CONFIG, Policy, State
from .settings import Settings

CPUPOWER_ENABLED = f"{ADMIN_UNIT_DIR}/multi-user.target.wants/cpupower.service"
CPUPOWER_FILES = ("/etc/sysconfig/cpupower", "/etc/default/cpupower", "/etc/cpupower-service.conf")
CPUFREQUTILS_FILE = "/etc/default/cpufrequtils"
GOVERNOR = re.compile(r"""(?im)^[ \t]*(?:GOVERNOR=["']?|CPUPOWER_START_OPTS=[^#\n]* (?:-g *|--governor[ =]))(\w+)""")


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Read the governors if one is requested, and the boot loader if bcd isolates or has isolated CPUs.

    `settings` is None when the unit is being removed.
    """
    governor = settings.governor if settings else ""
    isolate = settings.isolate if settings else ""
    needs_boot_loader = bool(isolate) or host.exists(record_path(CPU))
    policies = read_policies(host, governor) if governor else ()
    return State(
        policies=policies,
        present=read_cpu_list(host, "present") if isolate else (),
        online=read_cpu_list(host, "online") if isolate else (),
        isolated=read_attribute(host, "isolated") or "",
        nohz_full=read_attribute(host, "nohz_full"),
        governor_services=active_governor_services(host) if governor else (),
        command_line=running_cmdline(host),
        boot=probe_boot(host, CPU) if needs_boot_loader else None,
        tmpfiles_config=host.file(TMPFILES_CONFIG),
        systemd=host.exists(SYSTEMD_RUN_DIR),
        boot_override=_describe_override(host, governor) if governor else "",
        has_energy_preference=host.exists(f"{CPUS}/cpu0/cpufreq/energy_performance_preference"),
        is_bare_metal=bool(governor) and not policies and _is_bare_metal(host),
    )


def _is_bare_metal(host: Host) -> bool:
    """Return whether the CPU reports that it has no hypervisor. Only x86 tells."""
    flags = next((line for line in (host.read("/proc/cpuinfo") or "").splitlines() if line.startswith("flags")), "")
    return bool(flags) and "hypervisor" not in flags.split()


def read_policies(host: Host, governor: str) -> tuple[Policy, ...]:
    """Return the frequency policies of the online CPUs."""
    return tuple(
        Policy(tuple(members), current, None if available is None else tuple(available))
        for members, current, available in governors(host, list(read_cpu_list(host, "online")), governor)
    )


def governors(host: Host, online: list[int], wanted: str) -> list[tuple[list[int], str, list[str] | None]]:
    """Return (CPUs, governor, available governors) for each set of online CPUs that share a frequency.

    An empty `online` means all CPUs. The available governors are read only if the governor differs from `wanted`;
    they are None otherwise, and if the driver does not list them.
    """
    by_policy: dict[str, list[int]] = {}
    names = [name[3:] for name in host.names(CPUS) if name.startswith("cpu")]
    numbers = sorted(int(name) for name in names if name.isdecimal())
    for number in numbers:
        if not online or number in online:
            policy_path = host.link(f"{CPUS}/cpu{number}/cpufreq") or f"cpu{number}"
            by_policy.setdefault(policy_path.rpartition("/")[2], []).append(number)
    policies: list[tuple[list[int], str, list[str] | None]] = []
    for members in by_policy.values():
        folder = f"{CPUS}/cpu{members[0]}/cpufreq"
        current = host.read(f"{folder}/scaling_governor")
        if current is not None:
            differs = current.strip() != wanted
            available = host.read(f"{folder}/scaling_available_governors") if differs else None
            policies.append((members, current.strip(), available.split() if available else None))
    return policies


def read_cpu_list(host: Host, name: str) -> tuple[int, ...]:
    """Return the CPUs listed in /sys/devices/system/cpu/<name>, or none if the file is missing."""
    return cpulist.parse(host.read(f"{CPUS}/{name}") or "")


def read_attribute(host: Host, name: str) -> str | None:
    """Return the text of /sys/devices/system/cpu/<name>, or None if the file is missing."""
    text = host.read(f"{CPUS}/{name}")
    return None if text is None else text.strip()


def active_governor_services(host: Host) -> tuple[str, ...]:
    """Return the active services that also set governors."""
    if not host.exists(SYSTEMD_RUN_DIR):
        return ()
    installed = [name for name in GOVERNOR_SERVICES if has_unit(host, f"{name}.service")]

    return tuple(name for name in installed if is_active(host, f"{name}.service"))


def _describe_override(host: Host, wanted: str) -> str:
    """Return a message if tuned, cpupower or cpufrequtils sets another governor at boot, or "".

    They run after bcd's tmpfiles.d file.
    """
    configured: list[tuple[str, str, str]] = []
    if host.exists(CPUPOWER_ENABLED):
        configured += [("cpupower", path, _read_governor(host, path)) for path in CPUPOWER_FILES]
    if _runs_cpufrequtils(host):
        configured.append(("cpufrequtils", CPUFREQUTILS_FILE, _read_governor(host, CPUFREQUTILS_FILE) or "ondemand"))
    for service, path, governor in configured:
        available = (host.read(f"{CPUS}/cpu0/cpufreq/scaling_available_governors") or "").split()
        if governor != wanted and governor in available:
            return (
                f"{service} sets the governor {governor} at every boot. Set {wanted} in {path}, or run systemctl "
                f"disable {service}."
            )
    return tuned.describe_override(host, "cpu", "governor", wanted)


def _runs_cpufrequtils(host: Host) -> bool:
    if not host.exists("/usr/bin/cpufreq-set"):
        return False
    if re.search(r"""(?m)^ENABLE=["']?false""", host.read(CPUFREQUTILS_FILE) or ""):
        return False
    return any(re.fullmatch(r"S\d+cpufrequtils", name) for name in host.names("/etc/rc3.d"))


def _read_governor(host: Host, path: str) -> str:
    governors = GOVERNOR.findall(host.read(path) or "")
    return governors[-1] if governors else ""
