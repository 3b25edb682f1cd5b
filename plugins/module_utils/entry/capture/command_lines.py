# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reduce command lines to the arguments that bcd parses: the kernel's, and those of processes and services."""

from __future__ import annotations

import re

from ...formats.cmdline import name
from ...formats.foreign import PUBLIC_PARAMETER, is_public_argument, whole
from ...nvidia.site_commands import relevant_lines
from ...system.kubernetes import kubelet
from ...tenants.gpu_requests import GPUS_OPTION, RUNTIME_OPTION
from ...tenants.qemu import is_qemu
from .documents import with_fields
from .placeholders import MASK, Placeholders

# A boot loader's files are scripts. They keep their punctuation, which decides whether bcd can edit a line.
BOOT_WORD = re.compile(r"""[^\s"'`\\;#()>]+""")
BOOT_LABEL = re.compile(
    r"(?:GRUB_\w+\+?|default|(?:saved|next)_entry|args|kernel|initrd|index|kernelopts)="
    r"|root=(?:(?:PART)?UUID=|LABEL=|ZFS=|/dev/mapper/)"
)
BOOT_KEYWORD = re.compile(
    r"menuentry|submenu|linux(16|efi)?|blscfg|set|export|options|machine-id|BEGIN|END|/etc/grub\.d/[\w-]+|--id|--|\d\d?"
    r"|\$\{?(GRUB_\w+|menuentry_id_option|(saved|next)_entry|kernelopts|tuned_params)\}?|[${}.]|r[ow]|quiet|splash"
    r"|added|by|bettercompute\.bcd|if|then|else|fi|source|saved|panic=-1"
    r"|initrd(16|efi)?|\$tuned_initrd|(/boot)?/((intel-|amd-|early_)uc(ode)?|microcode)\.(img|cpio)"
)
KUBELET_FLAGS = "|".join((*kubelet.FLAGS, "node-ip|node-labels|register-with-taints|resolv-conf"))
KUBELET_FLAG = re.compile(rf"""--(?:{KUBELET_FLAGS})[= ][^\s"']+|\$\{{?KUBELET_\w+\}}?""")
SLURMD_WORD = re.compile(r"""/[^\s=]*/slurmd\b|(?<![^\s"'=])(?:-[bcDMsv]*f *[/$][^\s"']+|--conf-s|\$\{?[A-Z_]+\}?|;)""")
SLURM_VARIABLE = re.compile(r"""\bSLURM_CONF(?:_SERVER)?=["']?[^\s"']*""")
OPTIONS = {  # by program
    "kubelet": f"--({KUBELET_FLAGS})",
    "containerd-shim": "-namespace|-id",
    "conmon": "-n",
    "dockerd": "--data-root|--config-file|--add-runtime",
    "nvidia-device-plugin": "--?(mig-strategy|config-file)",
}
QEMU_OPTION = re.compile(r"--?(machine|M|object|device|name|uuid|m|mem-path|readconfig)")
QEMU_KEYS = whole("type driver memdev host sysfsdev guest size qom-type id mem-path hugetlb")


def boot_text(text: str, hidden: Placeholders) -> str:
    """Reduce a kernel command line, or a boot loader's file or listing."""
    return BOOT_WORD.sub(lambda word: _boot_word(word[0], hidden), text)


def _boot_word(word: str, hidden: Placeholders) -> str:
    if not word or BOOT_KEYWORD.fullmatch(word) or hidden.is_setting(word):
        return word
    if label := BOOT_LABEL.match(word):
        return label[0] + _boot_word(word[label.end() :], hidden)
    key, equals, value = word.partition("=")
    if not equals:
        return word if any(release in word for release in hidden.releases) else hidden.hide(word)
    if not (PUBLIC_PARAMETER.fullmatch(name(key)) or hidden.is_setting(key) or hidden.is_setting(name(key))):
        return f"{hidden.hide(key)}={value and hidden.hide(value)}"
    return word if is_public_argument(word) else f"{key}={hidden.hide(value)}"


def boot_entries(text: str, hidden: Placeholders) -> str:
    """Reduce the output of `bootctl list`."""
    fields = {
        **whole("type root path linux initrd version isDefault"),
        "options": lambda line: boot_text(line or "", hidden),
    }
    return with_fields(fields)(text, hidden)


def process(text: str, hidden: Placeholders) -> str:
    """Reduce /proc/PID/cmdline. A process that sets its title has its arguments in the first word."""
    argv = text.split("\0")
    kept = re.findall(r"^slurmstepd\S*: \[\w+\.|^\S*", argv[0])
    program = kept[0].rpartition("/")[2]
    options = next((pattern for prefix, pattern in OPTIONS.items() if program.startswith(prefix)), None)
    if program == "kubeadm" and argv[1:2] == ["join"]:
        kept.append("join")
    if any(word.endswith("slurmd") for word in argv):
        kept += SLURMD_WORD.findall(" ".join(argv[1:]))
    for word, following in zip(argv[1:], (*argv[2:], "")):
        option, equals, _value = word.partition("=")
        if is_qemu(program) and QEMU_OPTION.fullmatch(word):
            kept += [word, _qemu_value(following, hidden)]
        elif options and re.fullmatch(options, option.replace("_", "-")):
            kept += [word] if equals else [word, following]
    return "".join(f"{word}\0" for word in kept)


def _qemu_value(text: str, hidden: Placeholders) -> str:
    if text.startswith("{"):
        return with_fields(QEMU_KEYS)(text, hidden)
    parts = re.findall(r"(?:[^,]|,,)+", text)
    bare = [part for part in parts[:1] if "=" not in part]
    return ",".join((*bare, *(part for part in parts if part.partition("=")[0] in QEMU_KEYS))) or MASK


def kubelet_options(text: str) -> list[str]:
    """Return the lines that give the kubelet the same known options as a unit, an environment file or k3s's YAML."""
    text = re.sub(kubelet.NOT_FOR_KUBELET, "\n", text)
    assignments = re.findall(r"""(?m)^[ \t]*(Environment="?)?(KUBELET_\w+)=("[^"]*"|.*)""", text.replace("\\\n", " "))
    lines = []
    for in_unit, variable, value in assignments:
        flags = " ".join(KUBELET_FLAG.findall(value))
        lines.append(f'Environment="{variable}={flags}"' if in_unit else f'{variable}="{flags}"')
    written = re.findall(kubelet.WRITTEN_OPTION.format(f"{kubelet.WRITTEN_OPTIONS}|node[-_]ip"), text)
    return [*lines, *(f"--{option}={value}" for option, value in written)]


def gpu_commands(text: str) -> list[str]:
    """Return lines that show how a site's service or script uses the GPUs."""
    lines = relevant_lines(text)
    if GPUS_OPTION.search(text):
        option = "--runtime=nvidia" if RUNTIME_OPTION.search(text) else "--gpus"
        lines.append(f"ExecStart=docker run {option}")
    return lines


def slurmd_variables(text: str) -> list[str]:
    """Return the assignments of an environment file that tell slurmd where its configuration is."""
    text = re.sub(r"(?m)^\s*#.*|\\\n", "", text)
    options = re.findall(r"""(?m)\b(SLURMD_\w+|OPTIONS)=("[^"]*|[^"\n]*)""", text)
    lines = [f"{variable}={' '.join(SLURMD_WORD.findall(value))}" for variable, value in options]
    return [*lines, *SLURM_VARIABLE.findall(text)]


def service_launch(text: str, _hidden: Placeholders) -> str:
    """Reduce the output of `launch_query`."""
    lines = []
    for key, value in re.findall(r"(?m)^(\w+)=(.*)", text):
        if key in ("MainPID", "EnvironmentFiles"):
            lines.append(f"{key}={value}\n")
        elif key == "ExecStart":
            lines.append(f"{key}={' '.join(SLURMD_WORD.findall(value))}\n")
        elif key == "Environment":
            lines += [f'{key}="{assignment}"\n' for assignment in slurmd_variables(value)]
    return "".join(lines)
