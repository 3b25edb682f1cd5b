# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the system updates that take effect only with a reboot."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...engine.host import Host
from ...errors import StepFailed
from ..kernel.modules import running_release
from ..packages.model import version_key
from .next_kernel import next_kernel

SYSTEM = "system"
KERNEL = "kernel"
MARKERS = (
    "/run/reboot-required",  # Debian and Ubuntu
    "/run/reboot-needed",  # SUSE
    "/run/ostree/staged-deployment",
)
# The RHEL family has no marker. `dnf needs-restarting -r` compares the installation times of such packages with the
# boot's, but it is an optional plugin, and exits with 1 for an error too.
CORE_PACKAGES = (
    *("kernel", "kernel-core", "kernel-rt", "linux-firmware", "microcode_ctl"),
    *("glibc", "systemd", "dbus", "dbus-broker", "dbus-daemon"),
)
INSTALL_TIMES = ("rpm", "-qa", "--qf", "%{NAME} %{INSTALLTIME}\\n", *CORE_PACKAGES)


def reboot_causes(host: Host) -> dict[str, str]:
    """Return a sentence for each cause that the host has. Raises StepFailed."""
    causes = {}
    if markers := [path for path in MARKERS if host.exists(path)]:
        causes[SYSTEM] = f"The system asks for a reboot ({markers[0]})."
    elif updated := _updated_since_boot(host):
        causes[SYSTEM] = f"Core packages were updated since the boot: {', '.join(updated)}."

    if release := next_kernel(host):
        running = running_release(host)
        if version_key(release) > version_key(running):
            causes[KERNEL] = f"Kernel {release} is installed, and {running} is running."
    return causes


def newest_kernel(host: Host) -> str:
    """Return the newest installed release of the flavour that boots next, even if an older one is the default."""
    default = next_kernel(host) or running_release(host)
    installed = [release for release in host.names("/lib/modules") if host.exists(f"/boot/vmlinuz-{release}")]
    return newest_of_flavour(default, installed)


def newest_of_flavour(release: str, others: Iterable[str]) -> str:
    """Return the newest release that differs from this one only in its version."""
    return max([release, *(other for other in others if _flavour(other) == _flavour(release))], key=version_key)


def _flavour(release: str) -> list[str]:
    """Debian's "+deb13" and a backport's "bpo12" are part of the version."""
    return [word for word in re.findall("[a-z]+", release) if word not in ("deb", "bpo")]


def _updated_since_boot(host: Host) -> list[str]:
    if not (host.which("dnf") and host.which("rpm")):
        return []
    boot = re.search(r"^btime (\d+)$", host.read("/proc/stat") or "", re.MULTILINE)
    if boot is None:
        return []

    answer = host.ask(INSTALL_TIMES)
    if answer.rc != 0:
        raise StepFailed(f"Cannot list the updated packages: rpm exited with status {answer.rc}.")
    installed = re.findall(r"^(\S+) (\d+)$", answer.out, re.MULTILINE)
    # A time in the future comes from a wrong clock, and no reboot would pass it.
    return sorted({name for name, time in installed if int(boot[1]) < int(time) <= host.time()})
