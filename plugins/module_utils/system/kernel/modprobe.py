# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse modprobe.d files and module options, and compare option values with the kernel's."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

from ...engine.host import Host
from ...errors import Unreadable

TRUE = frozenset(("y", "1", "on", "true"))
FALSE = frozenset(("n", "0", "off", "false"))


# An option that kmod and the kernel read identically: a name, optionally with a bare or fully quoted value. The kernel
# strips quotes around a whole word, keeps those inside one, stops at "--", and treats the byte 0xa0, which occurs in
# many UTF-8 letters, as a space.
UNAMBIGUOUS_OPTION = re.compile(r'[A-Za-z0-9_][A-Za-z0-9_-]*(?:=(?:"[ !#-~]*"|[!#-~]*))?')

COMMAND_LINE = "/proc/cmdline"
NO_MODULE = ("off", "null")  # the customary targets of an alias that turns a module off
MANAGED_CONF = "/etc/modprobe.d/bcd.conf"  # written by the kernel-modules unit


class Directive(NamedTuple):
    """An "options", "blacklist" or "install" line of a modprobe.d file, or an "alias" that turns a module off."""

    path: str
    command: str
    module: str
    rest: str

    @property
    def disables(self) -> bool:
        """Whether systemd-modules-load cannot load the module. Any other install command may load it itself."""
        if self.command == "install":
            return self.rest.strip().rpartition("/")[2] in ("true", "false")
        return self.command in ("blacklist", "alias")

    def describe_block(self) -> str:
        """Return the message for a blacklist, install or alias line of a module that has to load."""
        return (
            f"{self.path} contains '{self.command} {self.module}', which can prevent the module from loading at boot. "
            "Remove that line."
        )


def split_options(line: str) -> tuple[str, ...]:
    """Split an options line as the kernel does: quotes protect spaces, even if they are never closed."""
    return tuple(re.findall(r'(?:[^\s"]|"[^"]*"?)+', line))


def parse_options(line: str) -> tuple[tuple[str, str], ...]:
    """Parse "nested=1 emulate" into pairs as the kernel does. A bare name has the value "1", and - in a name is _."""
    pairs = []
    for word in split_options(line):
        if word == "--":
            break
        key, equals, value = _unquoted(word).partition("=")
        pairs.append((key.replace("-", "_"), _unquoted(value) if equals else "1"))
    return tuple(pairs)


def _unquoted(text: str) -> str:
    """Strip an opening quote and its closing quote, if any."""
    if not text.startswith('"'):
        return text
    return text[1:-1] if len(text) > 1 and text.endswith('"') else text[1:]


def same_value(wanted: str, actual: str) -> bool:
    """Whether the kernel's text equals the wanted value: Y and 1, N and 0, 0x10 and 16, 0660 and 432 are equal."""
    left = wanted.strip().lower()
    right = actual.strip().lower()
    if left == right or any(left in kind and right in kind for kind in (TRUE, FALSE)):
        return True
    number = _number(left)
    return number is not None and number == _number(right)


def is_switch(value: str) -> bool:
    """Return whether the value means on or off."""
    return value.strip().lower() in TRUE | FALSE


def _number(text: str) -> int | None:
    """Parse a number as the kernel does: 0x starts hexadecimal and 0 octal."""
    match = re.fullmatch(r"([+-]?)(?:0x([0-9a-f]+)|(0[0-7]*)|([1-9][0-9]{0,19}))", text)
    if not match:
        return None
    sign, hexadecimal, octal, decimal = match.groups()
    if hexadecimal:
        value = int(hexadecimal, 16)
    elif octal:
        value = int(octal, 8)
    else:
        value = int(decimal)
    return -value if sign == "-" else value


def parse_modprobe(path: str, text: str) -> tuple[Directive, ...]:
    """Return the directives of a modprobe.d file. A backslash continues a line."""
    directives = []
    for line in text.replace("\\\n", " ").splitlines():
        words = line.split(None, 2)
        if len(words) < 2:
            continue
        command, module = words[:2]
        rest = words[2] if len(words) > 2 else ""
        if command in ("options", "blacklist", "install") or (command == "alias" and rest.strip() in NO_MODULE):
            directives.append(Directive(path, command, module.replace("-", "_"), rest))
    return tuple(directives)


def options_in(text: str, module: str) -> str:
    """Return the options that a modprobe.d file gives a module, joining several lines."""
    return " ".join(_options_by_module(text).get(module, ()))


@lru_cache(4)  # a plan looks up each module in turn
def _options_by_module(text: str) -> dict[str, list[str]]:
    options: dict[str, list[str]] = {}
    for line in parse_modprobe("", text):
        if line.command == "options":
            options.setdefault(line.module, []).append(line.rest)
    return options


def _read_or_empty(host: Host, path: str) -> str:
    """Return a file's text, or "" for something that kmod also skips, such as a directory."""
    try:
        return host.read(path) or ""
    except Unreadable:
        return ""


def other_directives(host: Host, modules: frozenset[str]) -> tuple[Directive, ...]:
    """Return the directives for these modules in unmanaged files."""
    return tuple(line for line in all_directives(host, modules) if line.path != MANAGED_CONF)


def all_directives(host: Host, modules: frozenset[str]) -> tuple[Directive, ...]:
    """Return the directives for these modules, in kmod's order. A file in /etc hides others of the same name."""
    paths: dict[str, str] = {}
    for folder in ("/usr/lib/modprobe.d", "/usr/local/lib/modprobe.d", "/run/modprobe.d", "/etc/modprobe.d"):
        paths.update({name: f"{folder}/{name}" for name in host.names(folder) if name.endswith(".conf")})
    directives = []
    for _name, path in sorted(paths.items()) if modules else ():
        directives += [line for line in parse_modprobe(path, _read_or_empty(host, path)) if line.module in modules]
    return tuple(directives)


def command_line_options(host: Host) -> tuple[Directive, ...]:
    """Return the kernel's module.key=value arguments, which modprobe passes after the options of all files."""
    directives = []
    for name, value in parse_options(host.read(COMMAND_LINE) or ""):
        module, dot, key = name.partition(".")
        if dot:
            directives.append(Directive(COMMAND_LINE, "options", module, f'{key}="{value}"'))
    return tuple(directives)
