# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What bcd may show of a foreign file, which is any file that it does not manage as a whole.

No pattern recognizes every secret, so these are allow-lists: what they do not name reaches no diff, capture or adopted
inventory. `entry/capture` has further lists for what bcd only reads.
"""

from __future__ import annotations

import re
from typing import Any

from .cmdline import name, unquoted

# The allowed keys of a JSON, TOML or YAML mapping, or of each mapping in a list. "*" stands for any key. Each has the
# fields of its value, or True for the whole value, or a function that returns the allowed part.
Fields = dict[str, Any]

MANAGED_PATH = re.compile(
    r"/etc/bcd/|/var/lib/bcd-hostconfig/|/run/bcd[/-]|/usr/(lib/bcd/|local/sbin/bcd$)|/etc/cdi/bcd[.-]"
    r"|.*/bcd-[\w-]+\.asc$"
)
MANAGED_TEXT = re.compile(r"(#.*\n)*# Managed by bettercompute\.bcd")
# bcd's files with a copy of the site's settings: the runtimes' drop-ins, containerd's backup, and the boot records.
WITH_COPIES = re.compile(r".*/99-zz-bcd[\w.-]+|/var/lib/bcd-hostconfig/(containerd-before\.json|bootargs/.*)")

# The kernel arguments and module options whose values describe hardware or select a mode.
PUBLIC_PARAMETER = re.compile(
    r"BOOT_IMAGE|initrd|console|crashkernel|pci|pcie_\w+|memmap|video|acpi\w*|(default_)?hugepages\w*|hugetlb_\w+"
    r"|transparent_hugepage\w*|isolcpus|nohz\w*|rcu_nocbs|irqaffinity|(intel_|amd_)?iommu|\w+_pstate|idle|tsc"
    r"|mitigations|spec\w+_(v2|v2_user|disable|overflow)|l1tf|mds|tsx\w*|retbleed|numa\w*|preempt|elevator|cgroup_\w+"
    r"|security|lockdown|swiotlb|efi|reboot|memhp_default_state|clocksource|\w+_blacklist|[\w.]+\.blacklist"
    r"|lsm|(rd\.)?modules_load|pti|mmio_stale_data|mce|earlycon|fbcon|(\w+\.)?dyndbg|net\.naming_scheme"
    r"|(nvidia\w*|nouveau|vfio\w*|pci_stub|kvm\w*|iommu|cpufreq|cpuidle|pcie_aspm|zswap|bonding|lnet|mlx\w+)\.\w+"
)
PLAIN_VALUE = re.compile(
    r"(?i)(?:(?:-?\d{1,10}[kmg]?|0x[0-9a-f]{1,8}|y|n|yes|no|on|off|true|false|auto|none|force|(?:en|dis)abled?)"
    r"(?:[,-]|$)){0,16}"
)
SECRET_NAME = re.compile(
    r"((^|[._])(key|pass|psk|pw)|(access|api|auth|secret)key|pass(word|wd|phrase)|cifspass|rootpw|secret|token)$",
    re.IGNORECASE,
)


def whole(keys: str) -> Fields:
    """Return the fields that allow the whole value of each of these keys."""
    return dict.fromkeys(keys.split(), True)


RUNTIME = {**whole("runtime_type privileged_without_host_devices"), "options": whole("binaryname systemdcgroup")}
CRI = {
    **whole("enable_cdi cdi_spec_dirs"),
    "cni": whole("bin_dir bin_dirs"),
    "containerd": {"default_runtime_name": True, "runtimes": {"*": RUNTIME}},
}
CONTAINERD = {
    **whole("version imports disabled_plugins required_plugins"),
    "grpc": whole("address"),
    "plugins": {"io.containerd.grpc.v1.cri": CRI, "io.containerd.cri.v1.runtime": CRI},
}
CRIO = {
    "crio": {
        "runtime": {**whole("cdi_spec_dirs default_runtime"), "runtimes": {"*": whole("runtime_path runtime_type")}}
    }
}
DOCKER = {
    **whole("cdi-spec-dirs default-runtime data-root live-restore"),
    "features": whole("cdi"),
    "runtimes": {"*": whole("path")},
}
TOOLKIT = whole("accept-nvidia-visible-devices-envvar-when-unprivileged accept-nvidia-visible-devices-as-volume-mounts")
CDI_EDITS = whole("deviceNodes mounts additionalGids")
CDI = {**whole("cdiVersion kind"), "containerEdits": CDI_EDITS, "devices": {"name": True, "containerEdits": CDI_EDITS}}
BOOT_RECORD = whole("version arguments owned boot_id")


def is_managed(path: str, text: str) -> bool:
    """Return whether all of a file's text comes from bcd and its settings."""
    return bool(MANAGED_PATH.match(path) or MANAGED_TEXT.match(text)) and not WITH_COPIES.fullmatch(path)


def select(value: Any, fields: Any) -> Any:
    """Return the allowed part of a parsed document. A value that has the place of a mapping becomes None."""
    if fields is True:
        return value
    if callable(fields):
        return fields(value)
    if isinstance(value, list):
        return [select(item, fields) for item in value]
    if not isinstance(value, dict):
        return None
    return {key: select(item, below) for key, item in value.items() if (below := fields_of(key, fields)) is not None}


def fields_of(key: str, fields: Fields) -> Any:
    """Return what is allowed of a key's value, or None. A field in lower case matches any case, as in Go's parsers."""
    return next((fields[field] for field in (key, key.lower(), "*") if field in fields), None)


def is_public_argument(argument: str) -> bool:
    """Return whether a kernel argument, or a module's option as module.key=value, is known to hold no secret."""
    key = name(argument)
    value = unquoted(argument.partition("=")[2])
    return bool(PUBLIC_PARAMETER.fullmatch(key) or PLAIN_VALUE.fullmatch(value)) and not SECRET_NAME.search(key)
