# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reduce line-based files and output to the lines and fields that bcd parses."""

from __future__ import annotations

import re
from collections.abc import Callable

from ...formats.foreign import SECRET_NAME, is_public_argument
from ...formats.redaction import URL, VENDOR_HOSTS, shorten_urls
from ...nvidia.driver import SELECTED
from ...operations.slurm_gres.files import BLOCK, PROLOG
from ...system.kernel.modprobe import parse_modprobe, split_options
from ...system.kernel.parameters import PROC_SYS, parse_file
from ...tenants.libvirt import HOSTDEV
from ...units.k8s_join.swap.sources import MARK, starts_swap
from ...units.sysctl.late_modules import hooked_modules
from .placeholders import Placeholders

URL_SEGMENT = re.compile(r"\.?|\$\(ARCH\)|\$basearch|x86_64|aarch64|a(md|rm)64|sbsa|ubuntu\d*|debian\d*|deb|rpm")
COMMENTED_SOURCE = re.compile(r"(?m)^[ \t]*#[# \t]*deb[ \t]+(?:\[[^\]]*\][ \t]*)?(\w+:\S+[ \t]+\S+)")
SOURCE_LINE = re.compile(
    r"(?m)^(?:# |[ \t]*)deb[ \t].*|^\[.*\]|^[ \t]*$"
    r"|^[ \t]*(?i:types:|uris:|suites:|enabled[ \t]*[:=]|baseurl[ \t]*=).*(?:\n[ \t]+(?!\w+[ \t]*=)\S.*)*"
)
SLURM_FIELD = re.compile(
    r"(?i)(?<!\S)(?:NodeName|Gres|TaskProlog|Name|Type|Files?|MultipleFiles|AutoDetect|Cores|Count|Links|Flags)\s*=\s*\S+"
)
SLURM_LINE = re.compile(r'(?i)(?<!\S)(?:(?:NodeName|TaskProlog|AutoDetect)\s*=|Name\s*=\s*"?gpu\b)')
VARIABLE = re.compile(
    r"(SLURM_CONF(_SERVER)?|CUDA_MPS_PIPE_DIRECTORY|NVIDIA_VISIBLE_DEVICES|BCD_ALLOCATION_ID|CONFIG_FILE"
    r"|(MIG|DEVICE_LIST)_STRATEGY)="
)
HUGE_MOUNT = re.compile(r"\s*\w+\s+\S+\s+hugetlbfs\s")
LOGGED_ERROR = re.compile(
    r'(?m)^(?:[EF]\d{4} |(?i:error|panic|containerd):|[^{\n]*(?:level=(?:fatal|error)|" err=))[^{\n]*'
)
MOUNT_OPTION = re.compile(r"r[ow]|relatime|no(suid|dev|exec)|(pagesize|mode|[ug]id)=\w+")


def matching(pattern: str) -> Callable[[str, Placeholders], str]:
    """Return the function that keeps each match of the pattern, on a line of its own."""
    return lambda text, _hidden: "".join(f"{match[0]}\n" for match in re.finditer(pattern, text, re.MULTILINE))


def with_keys(keys: str) -> Callable[[str, Placeholders], str]:
    """Return the function that keeps the section headers and the `key = value` lines whose key matches."""
    return matching(rf"^\[[\w.-]+\]$|^[ \t]*(?:{keys})[ \t]*=(?:.*\\\n)*[^#\n]*")


def without_comments(text: str, _hidden: Placeholders) -> str:
    """Keep all but the comments."""
    return re.sub(r"(?m)^[ \t]*#.*\n?|[ \t]+#.*", "", text)


def package_output(text: str, hidden: Placeholders) -> str:
    """Keep of each URL the server, and the path of a vendor's repository or of one in the settings."""

    def reduce(url: re.Match[str]) -> str:
        segments = url["path"].partition("?")[0].split("/")
        for at, segment in enumerate(segments):
            if not (url["host"] in VENDOR_HOSTS or URL_SEGMENT.fullmatch(segment) or hidden.is_setting(segment)):
                segments[at] = hidden.hide(segment)
        return f"{url['scheme']}{url['host']}{'/'.join(segments)}"

    return re.sub(URL, reduce, text)


def package_source(text: str, hidden: Placeholders) -> str:
    """Reduce a source file of apt, dnf or zypper. A source that is commented out keeps its address."""
    turned_off = "".join(f"\n# deb {address}" for address in COMMENTED_SOURCE.findall(text))
    text = re.sub(r"(?m)^([ \t]*deb[ \t]+)\[[^\]]*\]", r"\1", without_comments(text, hidden)) + turned_off
    text = re.sub(r"\?\S*", "", text).replace("$(ARCH)", "$(ARCH)/")  # URL matches no final parenthesis
    return package_output("\n".join(SOURCE_LINE.findall(text)), hidden)


def modprobe_file(text: str, hidden: Placeholders) -> str:
    """Reduce a file of modprobe.d."""
    lines = [match[0] for match in SELECTED.finditer(text)]
    for _path, command, module, rest in parse_modprobe("", text):
        options = split_options(rest) if command == "options" else ()
        kept = [word for word in options if is_public_argument(f"{module}.{word}") and "=" in word]
        kept += [word for word in options if word not in kept and hidden.is_setting(word)]
        if command == "install":
            kept = re.findall(r"^[\w/]*\b(?:true|false)$|sysctl", rest.strip())
        elif command == "alias":
            kept = rest.split()
        lines.append(" ".join((command, module, *kept)))
    return "\n".join(lines)


def udev_rules(text: str, _hidden: Placeholders) -> str:
    """Keep the names of the modules whose loading applies the sysctls."""
    return "".join(f'KERNEL=="{module}" sysctl\n' for module in hooked_modules(text))


def sysctl_file(text: str, hidden: Placeholders) -> str:
    """Keep the parameters that have a number, or that the settings have too."""
    lines = []
    for path, value in parse_file(text).items():
        key = path.removeprefix(f"{PROC_SYS}/")
        dotted = key.replace("/", ".")
        if (value.isdecimal() or hidden.is_setting(dotted)) and not SECRET_NAME.search(dotted):
            lines.append(f"{key} = {value}\n")
    return "".join(lines)


def fstab(text: str, _hidden: Placeholders) -> str:
    """Keep the mounts of huge pages, and the swap lines with those that bcd has commented out."""
    lines = (line for line in text.split("\n") if starts_swap(line.removeprefix(MARK)) or HUGE_MOUNT.match(line))
    return "\n".join(re.sub(r"(?<=.)#.*", "", line) for line in lines)


def mounts(text: str, _hidden: Placeholders) -> str:
    """Reduce /proc/mounts, whose sources and options may have a login."""
    lines = []
    for point, kind, options in re.findall(r"(?m)^[^ \n]+ ([^ \n]+) (\S+) (\S+)", text):
        kept = ",".join(filter(MOUNT_OPTION.fullmatch, options.split(","))) or "rw"
        lines.append(f"{kind} {point} {kind} {kept} 0 0\n")
    return "".join(lines)


def mountinfo(text: str, _hidden: Placeholders) -> str:
    """Keep each mount's place and type."""
    return "".join(f"{place} - {kind}\n" for place, kind in re.findall(r"(?m)^((?:\S+ ){4}\S+).*? - (\S+)", text))


def accounts(text: str, _hidden: Placeholders) -> str:
    """Keep the name, the IDs and the shell of each line of /etc/passwd."""
    entries = re.findall(r"(?m)^([^:\n]*):[^:\n]*:(\d+:\d+):.*:(.*)", text)
    return "".join(f"{account}:x:{ids}:::{shell}\n" for account, ids, shell in entries)


def environment(text: str, _hidden: Placeholders) -> str:
    """Reduce /proc/PID/environ."""
    return "".join(f"{line}\0" for line in text.split("\0") if VARIABLE.match(line))


def libvirt_domain(text: str, _hidden: Placeholders) -> str:
    """Keep the PCI devices of a virtual machine."""
    return "".join(f"{device[0]}/></source></hostdev>\n" for device in HOSTDEV.finditer(text))


def slurm_lines(text: str) -> list[str]:
    """Return the lines of slurm.conf or gres.conf that concern GPUs, and a prolog's call of bcd's."""
    if block := BLOCK.search(text):
        return [*slurm_lines(text[: block.start()]), block[0].rstrip("\n"), *slurm_lines(text[block.end() :])]
    lines = []
    for line in re.sub(r"\\[ \t]*\n", "", re.sub(r"#.*", "", text)).splitlines():
        if re.fullmatch(r"(?i)\s*include\s+[\w./%-]+\s*", line):
            lines.append(line)
        elif SLURM_LINE.search(line):
            lines.append(" ".join(SLURM_FIELD.findall(line)))
        elif PROLOG in line:
            lines.append(PROLOG)
    return lines


def slurm_nodes(text: str, _hidden: Placeholders) -> str:
    """Reduce the output of `scontrol show node`, and keep its layout."""
    kept = r"((?<!\S)(?:NodeName|NodeHostName|State|SlurmdStartTime|Gres|Partitions)=\S* ?|^ +Reason=.*(?:\n {4,}.*)*)"
    return re.sub(rf"(?m){kept}|\S+ ?", r"\1", text)


def last_error(text: str, _hidden: Placeholders) -> str:
    """Keep the line of a service's log that a message quotes, without the objects that it may dump."""
    return shorten_urls("".join(LOGGED_ERROR.findall(text)[-1:]))
