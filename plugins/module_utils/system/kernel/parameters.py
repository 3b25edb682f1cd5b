# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and compare sysctl values, parse and render sysctl.d files, and find other files that override a value."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...errors import NotKnownYet, Unreadable
from ...formats.text import shorten

PROC_SYS = "/proc/sys"
NAME = re.compile(r"[A-Za-z0-9_-]+(?:[./][A-Za-z0-9_-]+)+")

OVERRIDDEN_AT_BOOT = (
    "{file} sets {name} = {value} and overrides {managed} at boot, until the next pass. Remove the setting from {file}."
)
OVERRIDDEN_BY_SYSCTL_CONF = (
    "{file} sets {name} = {value}, which takes precedence whenever sysctl --system runs. Remove the setting from "
    "{file}."
)
OVERRIDDEN_BY_APPORT = "Apport sets {name} = {value} at boot and overrides {managed}. Run systemctl disable apport."
UNREADABLE_FILE = "{file} cannot be read, so bcd cannot check whether it overrides {managed}."

# A file hides those of the same name in later directories. The remaining files are read in name order.
DIRECTORIES = ("/etc/sysctl.d", "/run/sysctl.d", "/usr/local/lib/sysctl.d", "/usr/lib/sysctl.d", "/lib/sysctl.d")
SYSCTL_CONF = "/etc/sysctl.conf"
APPORT = "/usr/share/apport/apport"
SUID_DUMPABLE = f"{PROC_SYS}/fs/suid_dumpable"  # Apport's other parameters are always refused


class Key(NamedTuple):
    """A parameter and its value. `name` is in the canonical form that bcd writes."""

    name: str  # "net.ipv4.conf.eth0/100.forwarding"
    path: str  # "/proc/sys/net/ipv4/conf/eth0.100/forwarding"
    value: str


class LiveValue(NamedTuple):
    """The current value of an existing parameter. `text` is None if even root cannot read it."""

    text: str | None
    error: str = ""


class Override(NamedTuple):
    """A file that sets managed parameters after bcd's file. `values` is by path, or None if it is unreadable."""

    file: str
    values: Mapping[str, str] | None


def path_parts(name: str) -> tuple[str, ...]:
    """Split a name into its path components below /proc/sys, following sysctl.d(5) and sysctl(8).

    If the first separator is a dot, dots separate and a slash stands for a literal dot
    ("net.ipv4.conf.eth0/100.forwarding"). If it is a slash, slashes separate and dots are literal.
    """
    first = re.search(r"[./]", name)
    if first and first.group() == "/":
        return tuple(name.split("/"))
    return tuple(part.replace("/", ".") for part in name.split("."))


def collapse_whitespace(value: str) -> str:
    """Collapse white space, since the kernel separates a parameter's values with tabs."""
    return " ".join(value.split())


def shortened(value: str) -> str:
    """Truncate a value for a message."""
    return shorten(value, 80)


def same_value(wanted: str, actual: str) -> bool:
    """Return whether the kernel's text means the requested value.

    The kernel shows 0x10 as 16, lists of numbers as ranges, CPU masks with leading zeros and sets of names in its own
    order. Of a tab-separated vector such as kernel.printk, a shorter value sets only the first numbers.
    """
    words = wanted.split()
    others = actual.split()
    if words and "\t" in actual:
        others = others[: len(words)]
    if all(word[0].isalpha() for word in words) and set(words) == set(others):
        return True
    return len(words) == len(others) and all(map(_same_word, words, others))


def _same_word(wanted: str, actual: str) -> bool:
    return wanted == actual or _number(wanted) == actual or _is_list(wanted, actual) or _is_mask(wanted, actual)


def _is_mask(wanted: str, actual: str) -> bool:
    """Compare CPU masks: groups of 32 bits in hexadecimal, which the kernel pads to its number of CPUs."""
    if not re.fullmatch(r"0[0-9a-f]{1,7}|[0-9a-f]{1,8}(,[0-9a-f]{8})+", actual):
        return False
    return "".join(group.zfill(8) for group in wanted.lower().split(",")).lstrip("0") == actual.replace(",", "").lstrip(
        "0"
    )


def _number(word: str) -> str | None:
    """Convert a hexadecimal (0x) or octal (0) number to decimal. Return None for anything else."""
    for pattern, base in ((r"0[xX][0-9a-fA-F]{1,16}", 16), (r"0[0-7]{1,22}", 8)):
        if re.fullmatch(pattern, word):
            return str(int(word, base))
    return None


def _is_list(wanted: str, actual: str) -> bool:
    ranges = _ranges(wanted) if {",", "-"} & set(wanted) else None
    return ranges is not None and ranges == _ranges(actual)


def _ranges(word: str) -> list[tuple[int, int]] | None:
    """Parse a list such as "8080,8081,9000" into merged ranges. Return None for anything else."""
    if not re.fullmatch(r"[0-9]{1,10}(-[0-9]{1,10})?(,[0-9]{1,10}(-[0-9]{1,10})?)*", word):
        return None
    joined: list[tuple[int, int]] = []
    for first, last in sorted(
        (int(low), int(high or low)) for low, _dash, high in (item.partition("-") for item in word.split(","))
    ):
        if joined and first <= joined[-1][1] + 1:
            joined[-1] = (joined[-1][0], max(joined[-1][1], last))
        else:
            joined.append((first, last))
    return joined


def render(keys: Iterable[Key]) -> str:
    """Return a sysctl.d file with one `name = value` line per key."""
    return HEADER + "".join(f"{key.name} = {key.value}".rstrip() + "\n" for key in keys)


def parse_file(text: str) -> dict[str, str]:
    """Parse a sysctl.d file into values by path. The last assignment of a name wins.

    Glob patterns are skipped, because an explicit name takes precedence over them wherever they appear.
    """
    values: dict[str, str] = {}
    for raw in text.splitlines():
        name, equals, value = raw.strip().partition("=")
        name = name.strip().lstrip("-").strip()
        if equals and not raw.strip().startswith(("#", ";")) and NAME.fullmatch(name):
            values["/".join((PROC_SYS, *path_parts(name)))] = collapse_whitespace(value)
    return values


def override_notes(keys: Iterable[Key], overrides: Sequence[Override], managed_file: str) -> list[str]:
    """Return notes on unreadable files, and on different values in a sysctl.conf that the boot does not read."""
    notes = [
        UNREADABLE_FILE.format(file=override.file, managed=managed_file)
        for override in overrides
        if override.values is None
    ]
    on_demand = [override for override in overrides if override.file == SYSCTL_CONF]
    return notes + _describe_conflicts(keys, on_demand, OVERRIDDEN_BY_SYSCTL_CONF, managed_file)


def lost_at_boot(keys: Iterable[Key], overrides: Sequence[Override], managed_file: str) -> list[str]:
    """Return a message for each key to which another file gives a different value at boot."""
    at_boot = [override for override in overrides if override.file != SYSCTL_CONF]
    return _describe_conflicts(keys, at_boot, OVERRIDDEN_AT_BOOT, managed_file)


def _describe_conflicts(
    keys: Iterable[Key], overrides: Sequence[Override], template: str, managed_file: str
) -> list[str]:
    last = {path: (file, value) for file, values in overrides for path, value in (values or {}).items()}
    messages = []
    for key in keys:
        file, value = last.get(key.path, ("", ""))
        if file and not same_value(key.value, value):
            text = OVERRIDDEN_BY_APPORT if file == APPORT else template
            messages.append(text.format(file=file, name=key.name, value=shortened(value), managed=managed_file))
    return messages


def read_live(host: Host, path: str) -> LiveValue | None:
    """Read a parameter, or return None if this kernel lacks it. A read error affects only this parameter."""
    try:
        text = host.read(path)
    except Unreadable as error:
        return LiveValue(None) if error.denied else LiveValue(None, error.message)
    return None if text is None else LiveValue(text)


def find_overrides(host: Host, paths: Collection[str], managed_file: str) -> tuple[Override, ...]:
    """Return the files that are read after `managed_file` and set one of the paths, in reading order."""
    files = {}
    for directory in reversed(DIRECTORIES):
        for name in host.names(directory):
            if name.endswith(".conf") and name > managed_file.rpartition("/")[2]:
                files[name] = f"{directory}/{name}"
    ordered = [files[name] for name in sorted(files)]
    # Debian links sysctl.conf into sysctl.d, where systemd reads it. procps reads it directly, after all others.
    if not any((host.link(file) or "").rpartition("/")[2] == "sysctl.conf" for file in ordered):
        ordered.append(SYSCTL_CONF)
    overrides = [_read_override(host, file, paths) for file in ordered]
    try:
        if ufw_file := _ufw_file(host):
            overrides.append(_read_override(host, ufw_file, paths))
        if SUID_DUMPABLE in paths and _starts_apport(host):
            overrides.append(Override(APPORT, {SUID_DUMPABLE: "2"}))
    except (Unreadable, NotKnownYet):
        overrides.append(Override("The configuration of ufw or Apport", None))
    return tuple(override for override in overrides if override is not None)


def _ufw_file(host: Host) -> str:
    """Return the file that ufw applies at boot once it has loaded its rules, or ""."""
    from ..systemd.boot import starts_at_boot  # not for the controller, which only checks names

    is_on = _read_variable(host, "/etc/ufw/ufw.conf", "ENABLED") in ("yes", "YES")
    if not (is_on and starts_at_boot(host, "ufw.service")):
        return ""
    return _read_variable(host, "/etc/default/ufw", "IPT_SYSCTL")


def _starts_apport(host: Host) -> bool:
    """Only the init script of older releases honours /etc/default/apport."""
    from ..systemd.boot import starts_at_boot
    from ..systemd.probe import has_unit

    if not host.exists(APPORT):
        return False
    if has_unit(host, "apport.service"):
        return starts_at_boot(host, "apport.service")
    has_script = any(re.fullmatch(r"S\d+apport", name) for name in host.names("/etc/rc3.d"))
    return has_script and _read_variable(host, "/etc/default/apport", "enabled") in ("", "1")


def _read_variable(host: Host, path: str, name: str) -> str:
    values = re.findall(rf"""(?m)^{name}=["']?([^\s"']*)""", host.read(path) or "")
    return values[-1] if values else ""


def _read_override(host: Host, file: str, paths: Collection[str]) -> Override | None:
    try:
        values = parse_file(host.read(file) or "")
    except (Unreadable, NotKnownYet):
        return Override(file, None)
    relevant = {path: value for path, value in values.items() if path in paths}
    return Override(file, relevant) if relevant else None
