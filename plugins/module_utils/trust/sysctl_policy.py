# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel parameters that bcd never sets, and those that it weakens only if config.toml allows it.

Hosts enforce this policy, and the controller checks profiles and pools against it. A pattern is a path below
/proc/sys, in which `*` matches the rest of one component. Matching ignores case and treats `-` as `_`.
"""

from __future__ import annotations

import re
from typing import Any

from ..formats.config_file import list_entries
from ..system.kernel.parameters import NAME, path_parts

# The refused patterns with their reasons. Everything below such a path is refused too.
REFUSED = (
    ("kernel/core_pattern", "it can name a program that the kernel runs as root"),
    ("kernel/core_pipe_limit", "it controls the program that the kernel runs as root on a crash"),
    ("kernel/modprobe", "it names a program that the kernel runs as root"),
    ("kernel/hotplug", "it names a program that the kernel runs as root"),
    ("kernel/poweroff_cmd", "it names a program that the kernel runs as root"),
    ("kernel/usermodehelper", "it sets the capabilities of programs that the kernel starts"),
    ("fs/binfmt_misc", "it names programs that run in place of others"),
    ("kernel/modules_disabled", "it blocks all module loading until the next reboot"),
    ("kernel/kexec_*", "it can let another kernel take over the host (kernel.kexec_load_disabled = 1 turns that off)"),
)

# Most parameters are C ints, so a larger number could wrap around to a low one.
INT_MAX = 2**31 - 1

# Hardening parameters, with the range of values that is safe whatever the current value is. None ends in `*`.
HARDENING = (
    ("kernel/kptr_restrict", 1, INT_MAX),
    ("kernel/dmesg_restrict", 1, 1),
    ("kernel/randomize_va_space", 2, 2),
    ("kernel/yama/ptrace_scope", 1, INT_MAX),
    ("kernel/unprivileged_bpf_disabled", 1, INT_MAX),
    ("kernel/perf_event_paranoid", 2, INT_MAX),
    ("kernel/kexec_load_disabled", 1, 1),
    ("fs/protected_hardlinks", 1, 1),
    ("fs/protected_symlinks", 1, 1),
    ("fs/protected_fifos", 1, INT_MAX),
    ("fs/protected_regular", 1, INT_MAX),
    ("fs/suid_dumpable", 0, 0),
    ("net/core/bpf_jit_harden", 1, INT_MAX),
    ("vm/mmap_min_addr", 65536, INT_MAX),
    ("net/ipv4/conf/*/accept_source_route", 0, 0),
    ("net/ipv6/conf/*/accept_source_route", 0, 0),
    ("net/ipv4/conf/*/accept_redirects", 0, 0),
    ("net/ipv6/conf/*/accept_redirects", 0, 0),
)

# Not 0x0, 00 or +0: this code and the kernel must read the same number.
DECIMAL = re.compile(r"0|[1-9][0-9]{0,9}")


def why_refused(parts: tuple[str, ...]) -> str | None:
    """Return why the parameter with these path components is never set, or None if it may be set."""
    for reading in _readings(parts):
        for pattern, reason in REFUSED:
            if _matches(pattern, reading, whole=False) and _safe_values(reading) is None:
                return reason
    return None


def weakens_hardening(parts: tuple[str, ...], value: str) -> bool:
    """Return whether the value would weaken the host's hardening. Anything but a plain decimal integer would."""
    for reading in _readings(parts):
        if (safe := _safe_values(reading)) is not None:
            return not (DECIMAL.fullmatch(value) and int(value) in safe)
    return False


def allowed_parts(allowed_keys: Any) -> frozenset[tuple[str, ...]]:
    """Return the path parts of each key in [sysctl] allowed_keys. A malformed value allows nothing."""
    return frozenset(path_parts(name) for name in list_entries(allowed_keys) or ())


def allowed_keys_errors(allowed_keys: Any) -> list[str]:
    """Return a message for each entry of [sysctl] allowed_keys that cannot take effect."""
    names = list_entries(allowed_keys)
    if names is None:
        return [f"[sysctl] allowed_keys is {allowed_keys!r} and allows nothing: use an array of strings."]
    errors = []
    for name in names:
        if not NAME.fullmatch(name):
            errors.append(f"[sysctl] allowed_keys has {name!r}: use a full name, such as kernel.perf_event_paranoid.")
        elif reason := why_refused(path_parts(name)):
            errors.append(f"[sysctl] allowed_keys cannot allow {name}, because {reason}: remove it from the list.")
    return errors


def _safe_values(parts: tuple[str, ...]) -> range | None:
    """Return the safe values of a hardening parameter, or None for any other."""
    for pattern, minimum, maximum in HARDENING:
        if pattern.endswith(parts[-1]) and _matches(pattern, parts, whole=True):
            return range(minimum, maximum + 1)
    return None


def _readings(parts: tuple[str, ...]) -> tuple[tuple[str, ...], ...]:
    """Return the normalized path, and the same path split at every dot, as another tool might read the name."""
    plain = tuple(part.lower().replace("-", "_") for part in parts)
    split = tuple(word for part in plain for word in part.split("."))
    return (plain,) if split == plain else (plain, split)


def _matches(pattern: str, parts: tuple[str, ...], whole: bool) -> bool:
    wanted = pattern.split("/")
    if len(parts) < len(wanted) or (whole and len(parts) > len(wanted)):
        return False
    return all(part.startswith(want[:-1]) if want.endswith("*") else part == want for want, part in zip(wanted, parts))
