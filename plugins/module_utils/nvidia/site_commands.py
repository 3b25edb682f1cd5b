# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the commands with which a site sets up its GPUs at boot, and so may undo bcd's boot services.

They are in its enabled services, in cron's @reboot lines, in the shell scripts that those name, or in rc.local.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..system.systemd.model import ADMIN_UNIT_DIR

RC_LOCAL = "/etc/rc.local"
CRONTABS = ("/etc/crontab", "/var/spool/cron/crontabs/root", "/var/spool/cron/root", "/var/spool/cron/tabs/root")
CRON_DIR = "/etc/cron.d"
AT_REBOOT = re.compile(r"(?m)^[ \t]*(@reboot\b.*)")
TARGETS = ("multi-user.target", "graphical.target", "default.target")
SCRIPT = re.compile(r"(?m)^(?:ExecStart\w*=|@reboot\b).*?(/[\w./-]+\.sh)\b")
COMMAND = re.compile(r"nvidia-(?:smi|mig-parted)[ \t][^\n;&|>]*")
SPEC_OUTPUT = re.compile(r"""nvidia-ctk\b[^\n;&|]* cdi generate\b[^\n;&|]*(?:--output|>)[= ]*["']?(/[\w./-]+)""")
LIMIT_OPTION = re.compile(r"""\s(?:-pl|--power-limit)[=\s]+["']?([0-9]*)""")
MIG_OPTION = re.compile(r"\s(-cgi|--create-gpu-instance|-mig 0|apply)\b")
VOLATILE_OPTION = re.compile(r"\s(-(pl|ac|lgc|lmc|c)|--(power-limit|(applications|lock-\w+)-clocks|compute-mode))\b")
CLOCK_OPTION = re.compile(r"\s(-(ac|lgc|lmc)|--(applications|lock-\w+)-clocks)\b")
SELECTOR = re.compile(r"\s(-i|--id)\b")


class SiteCommand(NamedTuple):
    """A command line of nvidia-smi or nvidia-mig-parted, and the file that has it."""

    path: str
    line: str


def read_site_commands(host: Host, manages_all_gpus: bool) -> tuple[SiteCommand, ...]:
    """Return the commands. One that selects GPUs counts only if bcd manages all, because it may be for the others."""
    texts = _boot_code(host)
    commands = (SiteCommand(path, line) for path, text in texts.items() for line in COMMAND.findall(text))
    return tuple(command for command in commands if manages_all_gpus or not SELECTOR.search(command.line))


def find_spec_writers(host: Host) -> list[tuple[str, str]]:
    """Return each file that generates a CDI spec at boot, with the path of that spec."""
    return [(path, output) for path, text in _boot_code(host).items() for output in SPEC_OUTPUT.findall(text)]


def _boot_code(host: Host) -> dict[str, str]:
    names = host.names(ADMIN_UNIT_DIR)
    folders = [f"{ADMIN_UNIT_DIR}/{target}.wants" for target in TARGETS if f"{target}.wants" in names]
    enabled = {name for folder in folders for name in host.names(folder)}
    paths = [f"{ADMIN_UNIT_DIR}/{name}" for name in names if name in enabled and not name.startswith("bcd-")]
    texts = {path: _read_code(host, path) for path in (*paths, RC_LOCAL)}
    drop_ins = [f"{CRON_DIR}/{name}" for name in _cron_names(host)]
    for path in (*CRONTABS, *drop_ins):
        texts[path] = "\n".join(AT_REBOOT.findall(_read_code(host, path)))
    for script in SCRIPT.findall("\n".join(texts.values())):
        texts[script] = _read_code(host, script)
    return texts


def find_tuning_files(host: Host, option: re.Pattern[str] = VOLATILE_OPTION) -> list[str]:
    """Return the files that set a power limit, clocks or a compute mode at boot. A reload of the driver loses those."""
    commands = read_site_commands(host, manages_all_gpus=True)
    tuning = (it for it in commands if it.line.startswith("nvidia-smi") and option.search(it.line))
    return sorted({command.path for command in tuning})


def relevant_lines(text: str) -> list[str]:
    """Return only what the units need of a service or a script, which may have secrets too."""
    code = _strip_comments(text)
    at_reboot = _reduce("\n".join(AT_REBOOT.findall(code)))
    return [*_reduce(AT_REBOOT.sub("", code)), *(f"@reboot {line}" for line in at_reboot)]


def _reduce(code: str) -> list[str]:
    lines = [f"ExecStart={script}" for script in SCRIPT.findall(code)]
    lines += [f"nvidia-ctk cdi generate --output={output}" for output in SPEC_OUTPUT.findall(code)]
    for command in COMMAND.findall(code):
        options = [match[0] for pattern in (SELECTOR, MIG_OPTION, LIMIT_OPTION) for match in pattern.finditer(command)]
        lines.append("".join((command.split()[0], *options)))
    return lines


def _cron_names(host: Host) -> list[str]:
    """Debian's cron ignores other names, such as those of backups."""
    names = deferred(host.names, CRON_DIR)
    if not is_known(names):
        return []
    return [name for name in names if re.fullmatch(r"[\w-]+", name)]


def _read_code(host: Host, path: str) -> str:
    """An unreadable file counts as empty: most have nothing to do with GPUs."""
    text = deferred(host.read, path)
    if not (is_known(text) and text):
        return ""
    return _strip_comments(text)


def _strip_comments(text: str) -> str:
    return re.sub(r"(?m)(^|\s)#.*", "", text.replace("\\\n", " "))
