# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell whether a boot makes a mount that is neither in fstab nor an enabled mount unit."""

from __future__ import annotations

import re
from contextlib import suppress

from ...engine.host import Host
from ...errors import BcdError
from ...system.processes import read_command
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.model import SYSTEMD_RUN_DIR, property_query
from .model import read_processes
from .service_status import BOOT_TARGET

CRON_FOLDERS = ("/etc/cron.d", "/var/spool/cron", "/var/spool/cron/crontabs")
NOT_MOUNTERS = ("ssh.service", "sshd.service", "cron.service", "crond.service", "atd.service")  # they run any command
MOUNTER = r"(?:mount|fuse|sshfs|s3fs|mergerfs|goofys)"


def is_mounted_by_boot(host: Host, point: str) -> bool:
    """Return whether the last boot made the mount, or a service or cron is set up to. Raises BcdError."""
    command = re.compile(rf"{MOUNTER}.*[\s\"']{re.escape(point)}/?(?![^\s\"';&])")
    if any(command.search(job) for job in cron_jobs_at_boot(host)):
        return True
    if not host.exists(SYSTEMD_RUN_DIR):
        return False
    return _is_older_than_end_of_boot(host, point) or _has_service(host, command)


def cron_jobs_at_boot(host: Host) -> list[str]:
    """Return the lines of all crontabs that begin with @reboot."""
    paths = [f"{folder}/{name}" for folder in CRON_FOLDERS for name in host.names(folder)]
    jobs = []
    for path in ("/etc/crontab", *paths):
        with suppress(BcdError):  # it may be a folder
            jobs += re.findall(r"(?m)^\s*@reboot\s.*", host.read(path) or "")
    return jobs


def _is_older_than_end_of_boot(host: Host, point: str) -> bool:
    """systemd has a unit for every mount, and finds it by its path."""
    return 0 < _active_since(host, point) <= _active_since(host, BOOT_TARGET)


def _active_since(host: Host, unit: str) -> int:
    value = host.ask(property_query(unit, "ActiveEnterTimestampMonotonic")).out.strip()
    return int(value) if value.isdecimal() else 0


def _has_service(host: Host, command: re.Pattern[str]) -> bool:
    """Return whether the daemon of a FUSE mount runs in an enabled service, or in a user's."""
    daemons = [process for process in read_processes(host) if command.search(_command_line(host, process.pid))]
    if any(daemon.user_service and not daemon.login for daemon in daemons):
        return True
    services = {daemon.service for daemon in daemons if not (daemon.manager or daemon.container)}
    return any(starts_at_boot(host, name) for name in services - {"", *NOT_MOUNTERS})


def _command_line(host: Host, pid: int) -> str:
    return read_command(host, pid).replace("\0", " ")
