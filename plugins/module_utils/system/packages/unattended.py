# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the service that upgrades packages unattended, and the packages that its configuration leaves alone."""

from __future__ import annotations

import configparser
import re
from collections.abc import Callable
from fnmatch import fnmatchcase
from typing import NamedTuple

from ...engine.host import Host
from ...errors import StepFailed
from ..systemd.boot import starts_at_boot
from ..systemd.model import SYSTEMD_RUN_DIR

APT_TIMER = "apt-daily-upgrade.timer"
APT_SETTINGS = ("apt-config", "dump", "--no-empty", "--format", "%f=%v%n", "APT::Periodic", "Unattended-Upgrade")
TRUE_VALUES = ("1", "yes", "true", "on")


class Upgrader(NamedTuple):
    """An enabled upgrade service. `may_upgrade` takes a package's name, and does not consider holds and locks."""

    name: str
    may_upgrade: Callable[[str], bool]


def find_upgrader(host: Host) -> Upgrader | None:
    """Return unattended-upgrades, dnf-automatic or SUSE's os-update if it is set to install upgrades."""
    if host.which("unattended-upgrade"):
        return _apt_upgrader(host)
    if starts_at_boot(host, "os-update.timer"):
        return Upgrader("os-update", lambda _name: True)
    return _dnf_upgrader(host)


def _apt_upgrader(host: Host) -> Upgrader | None:
    if host.exists(SYSTEMD_RUN_DIR) and not starts_at_boot(host, APT_TIMER):  # without systemd, cron runs it
        return None
    answer = host.ask(APT_SETTINGS)
    if answer.rc:
        raise StepFailed(f"apt-config exited with {answer.rc} ({answer.err.strip()[:200]}). Fix apt's configuration.")
    pairs = [(key.lower(), value) for key, value in re.findall(r"^(.+?)=(.*)$", answer.out, re.MULTILINE)]
    settings = dict(pairs)
    interval = settings.get("apt::periodic::unattended-upgrade", "0")
    if settings.get("apt::periodic::enable") == "0" or re.fullmatch(r"0+[smhd]?", interval):
        return None
    blacklist, whitelist = (
        [value for key, value in pairs if key.startswith(f"unattended-upgrade::package-{kind}::")]
        for kind in ("blacklist", "whitelist")
    )
    # A whitelist that is not strict also admits the dependencies of its packages.
    is_strict = whitelist and settings.get("unattended-upgrade::package-whitelist-strict", "").lower() in TRUE_VALUES
    return Upgrader(
        "unattended-upgrades",
        lambda name: not _matches(blacklist, name) and (not is_strict or _matches(whitelist, name)),
    )


def _matches(patterns: list[str], name: str) -> bool:
    """Match as unattended-upgrades does: a regular expression, from the start of the name."""
    try:
        return any(re.match(pattern, name) for pattern in patterns)
    except re.error as error:
        raise StepFailed(
            f"unattended-upgrades has the invalid package pattern {error.pattern!r}. Fix it in /etc/apt."
        ) from None


def _dnf_upgrader(host: Host) -> Upgrader | None:
    always_installs = starts_at_boot(host, "dnf-automatic-install.timer")
    if not (
        always_installs or starts_at_boot(host, "dnf-automatic.timer") or starts_at_boot(host, "dnf5-automatic.timer")
    ):
        return None
    config = configparser.ConfigParser(interpolation=None, strict=False, allow_no_value=True)
    for path in ("/etc/dnf/dnf.conf", "/etc/dnf/dnf5-plugins/automatic.conf", "/etc/dnf/automatic.conf"):
        try:
            config.read_string(host.read(path) or "", path)
        except configparser.Error:  # its text quotes the line, which may have a password
            raise StepFailed(
                f"Cannot parse dnf's configuration in {path}. Run dnf repolist to see the error."
            ) from None
    if not (always_installs or str(config.get("commands", "apply_updates", fallback="")).lower() in TRUE_VALUES):
        return None
    lists = (
        config.get(section, key, fallback="") for section in ("main", "base") for key in ("exclude", "excludepkgs")
    )
    excluded = " ".join(filter(None, lists)).replace(",", " ").split()
    return Upgrader("dnf-automatic", lambda name: not any(fnmatchcase(name, pattern) for pattern in excluded))
