# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the modules, options and blacklist in an administrator's modules-load.d and modprobe.d files."""

from __future__ import annotations

from collections.abc import Iterator

from ...engine.file_steps import HEADER
from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...formats.foreign import SECRET_NAME, is_public_argument
from ...system.drop_ins import drop_ins
from ...system.kernel import initramfs
from ...system.kernel.modprobe import MANAGED_CONF, parse_modprobe, parse_options, split_options
from .settings import LOAD

LOAD_DIRECTORIES = ("/etc/modules-load.d", "/usr/local/lib/modules-load.d")
MODPROBE_DIRECTORIES = ("/etc/modprobe.d", "/usr/local/lib/modprobe.d")


def gather(host: Host, _applied: Applied) -> Findings:
    """Propose each module to load, each blacklisted module, and the options of each module."""
    load = {
        line.strip().replace("-", "_")
        for _path, text in _files(host, LOAD_DIRECTORIES)
        for line in text.splitlines()
        if line.strip() and not line.lstrip().startswith(("#", ";"))
    }
    # systemd does not accept the options that Debian's /etc/modules once had. They could also be secret.
    notes = [left_out(f"the module {line.split()[0]}", "Its line has options.") for line in load if line.split()[1:]]
    load = {line for line in load if not line.split()[1:]}
    blacklist: set[str] = set()
    installs: set[str] = set()
    options: dict[str, dict[str, str]] = {}
    for path, text in _files(host, MODPROBE_DIRECTORIES):
        file = host.file(path)
        is_private = file is not None and not file.mode & 0o004
        for _path, command, module, rest in parse_modprobe(path, text):
            if command != "options":
                (blacklist if command == "blacklist" else installs).add(module)
                continue
            for word in split_options(rest):
                for key, _value in parse_options(word):
                    if is_private or _may_be_secret(path, module, word):
                        notes.append(left_out(f"an option of {module} in {path}", "It may be a secret."))
                    else:
                        options.setdefault(module, {})[key] = word
    notes += [left_out(f"the install command of {name}", "bcd has no such setting.") for name in installs - blacklist]
    parts = (
        *(Part(f"the module {name}", {"load": [name]}) for name in sorted(load)),
        *(
            Part(f"the options of {name}", {"options": {name: " ".join(words.values())}})
            for name, words in sorted(options.items())
        ),
        *(Part(f"the blacklisted module {name}", {"blacklist": [name]}) for name in sorted(blacklist)),
    )
    harmless = (LOAD, MANAGED_CONF, initramfs.FOLLOW_UP)
    return Findings(parts, tuple(sorted(set(notes))), harmless, ignores_applied=True)


def _may_be_secret(path: str, module: str, option: str) -> bool:
    """bcd's own file has the user's settings, which an inventory must keep unless their name says otherwise."""
    if path == MANAGED_CONF:
        return bool(SECRET_NAME.search(option.partition("=")[0]))
    return not is_public_argument(f"{module}.{option}")


def _files(host: Host, directories: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each file, except those that other units write."""
    for path in drop_ins(host, directories):
        text = host.read(path) or ""
        if path in (LOAD, MANAGED_CONF) or not text.startswith(HEADER):
            yield path, text
