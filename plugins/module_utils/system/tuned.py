# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the values that tuned applies at boot, which is after bcd's own files have taken effect."""

from __future__ import annotations

import re

from ..engine.host import Host

ENABLED = "/etc/systemd/system/multi-user.target.wants/tuned.service"
ACTIVE_PROFILE = "/etc/tuned/active_profile"
PROFILE_FOLDERS = ("/etc/tuned/profiles", "/etc/tuned", "/usr/lib/tuned/profiles", "/usr/lib/tuned")

Profile = dict[tuple[str, str], str]  # the values by section and key


def describe_override(host: Host, section: str, key: str, wanted: str) -> str:
    """Return a message if tuned sets another value at boot, or "". A value that tuned computes is not judged."""
    if not wanted or not host.exists(ENABLED):
        return ""
    names = (host.read(ACTIVE_PROFILE) or "").split()
    profile = _read_profiles(host, names, set())
    value = profile.get((section, key), "")
    if not value or "$" in value or profile.get((section, "enabled"), "").lower() in ("0", "false"):
        return ""
    if wanted in map(str.strip, value.split("|")):
        return ""
    return (
        f"tuned's profile {' '.join(names)} sets {key}={value} at every boot. Select a profile with {key}={wanted} "
        "(tuned-adm profile), or run systemctl disable --now tuned."
    )


def _read_profiles(host: Host, names: list[str], read_paths: set[str]) -> Profile:
    """Merge these profiles, each after those that it includes. One in /etc may include its packaged namesake."""
    merged: Profile = {}
    for name in names:
        for folder in PROFILE_FOLDERS:
            path = f"{folder}/{name}/tuned.conf"
            if path not in read_paths and (text := host.read(path)) is not None:
                read_paths.add(path)
                profile = _parse(text)
                included = re.findall(r"[^\s,;]+", profile.get(("main", "include"), ""))
                merged.update(_read_profiles(host, included, read_paths))
                merged.update(profile)
                break
    return merged


def _parse(text: str) -> Profile:
    profile: Profile = {}
    section = ""
    for line in text.splitlines():
        key, equals, value = map(str.strip, line.partition("#")[0].partition("="))
        if key.startswith("["):
            section = key.strip("[]")
        elif equals:
            profile[section, key] = value
    return profile
