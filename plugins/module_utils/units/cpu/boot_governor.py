# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the services that set another governor at boot, which is after bcd's tmpfiles.d file."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...system import tuned
from ...system.systemd.model import ADMIN_UNIT_DIR
from .plan import CPUS

CPUPOWER_ENABLED = f"{ADMIN_UNIT_DIR}/multi-user.target.wants/cpupower.service"
CPUPOWER_FILES = ("/etc/sysconfig/cpupower", "/etc/default/cpupower", "/etc/cpupower-service.conf")
CPUFREQUTILS_FILE = "/etc/default/cpufrequtils"
GOVERNOR = re.compile(r"""(?im)^[ \t]*(?:GOVERNOR=["']?|CPUPOWER_START_OPTS=[^#\n]* (?:-g *|--governor[ =]))(\w+)""")


def describe_override(host: Host, wanted: str) -> str:
    """Return a message if tuned, cpupower or cpufrequtils sets another governor at boot, or ""."""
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
