# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The way back from a bad patch, and the kernel that a host has abandoned by taking it."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.system.boot.reboot_causes import KERNEL
from ....module_utils.system.maintenance.patch_record import PATCHED, PatchRecord
from ....module_utils.system.maintenance.updates import (
    KERNEL_NOT_BOOTED,
    SITE,
    LeftOut,
    Versions,
    advise_exclusion,
    is_kernel_excluded,
)
from ....module_utils.system.packages.model import version_key
from ...sentences import sentences
from ..model.facts import Facts
from ..model.options import Options


def name_pair(versions: Versions) -> str:
    driver = f" with driver {versions['driver']}" if versions["driver"] else ""
    return f"kernel {versions['kernel']}{driver}"


def describe_way_back(facts: Facts) -> str:
    """Name the versions that the host's last patch has changed, and say how to return to the earlier ones."""
    before = facts.stored.patch.last.before
    after = facts.stored.patch.last.after
    if not (before and after):
        return ""
    if before == after:
        return f"The patch left {name_pair(after)} unchanged."
    parts = [f"The patch went from {name_pair(before)} to {name_pair(after)}."]
    if before["kernel"] != after["kernel"] and facts.boot.old_kernel_commands:
        command = " && ".join((*facts.boot.old_kernel_commands, "reboot"))
        parts += [
            f"If the kernel is the cause, go back with `{command}` as root on the host.",
            f"If the host is down, first choose {before['kernel']} in the boot menu at its console.",
            f"To patch the pool without the new kernel, {_advise_exclusion(facts, after['kernel'])}.",
        ]
    if before["driver"] not in ("", after["driver"]):
        parts.append(f"If the driver is the cause, set version: {before['driver']} on nvidia-driver, and run rollout.")
    return sentences(*parts)


def _advise_exclusion(facts: Facts, kernel: str) -> str:
    return advise_exclusion(kernel, has_debs=facts.boot.has_debs)


def abandoned_kernel(facts: Facts) -> str:
    """Return the kernel that a patch has made the default if the host has since booted an older one, or ""."""
    record = facts.stored.patch
    kernel = record.canary.abandoned_kernel
    if record.attempt.phase == PATCHED:
        was_default = KERNEL in record.attempt.causes
    else:
        was_default = all(group["cause"] != KERNEL_NOT_BOOTED for group in record.last.left_out)
    if record.last.after and was_default and record.has_booted_patch(facts.boot.id):
        kernel = max(kernel, record.last.after["kernel"], key=version_key)
    return kernel if kernel and version_key(facts.boot.kernel) < version_key(kernel) else ""


def _is_excluded(facts: Facts, kernel: str, patterns: Sequence[str]) -> bool:
    return is_kernel_excluded(kernel, patterns, has_debs=facts.boot.has_debs)


def record_with_exclusion(facts: Facts, patterns: Sequence[str]) -> PatchRecord:
    """Return the host's record, in which a kernel is abandoned if it was installed before the site excluded it.

    A pattern that also matches the running kernel leaves all kernels to someone else, and condemns none.
    """
    boot = facts.boot
    record = facts.stored.patch
    is_newer = version_key(boot.newest_kernel) > version_key(boot.kernel)
    if (
        is_newer
        and _is_excluded(facts, boot.newest_kernel, patterns)
        and not _is_excluded(facts, boot.kernel, patterns)
    ):
        return record._replace(canary=record.canary._replace(abandoned_kernel=boot.newest_kernel))
    return record


def versions_to_boot(facts: Facts, installed: Versions) -> Versions:
    """Return the versions without an abandoned kernel that is still the newest, but no longer the default."""
    if installed["kernel"] == facts.boot.newest_kernel == abandoned_kernel(facts):
        return Versions(kernel=facts.boot.next.release or installed["kernel"], driver=installed["driver"])
    return installed


def refuse_abandoned_kernel(facts: Facts, options: Options, kernel: str | None) -> str:
    """Return why the host may not boot this kernel, or ""."""
    if not kernel or kernel != abandoned_kernel(facts) or options.boot.again or options.boot.ignore_next_boot:
        return ""
    return sentences(
        f"Kernel {kernel} was given up, and the host is not rebooted into it.",
        _advise_default(facts, kernel) or f"To patch without it, {_advise_exclusion(facts, kernel)}.",
        "To try it again, add -e bcd_reboot_again=true.",
    )


def _advise_default(facts: Facts, kernel: str) -> str:
    if facts.boot.next.release != kernel:
        return ""
    if commands := facts.boot.old_kernel_commands:
        return f"It is still the default: change that with `{' && '.join(commands)}`."
    return "It is still the default: change that in the boot loader."


def left_by_way_back(facts: Facts, newest: str, left_out: Sequence[LeftOut], exclude: Sequence[str]) -> list[LeftOut]:
    """Return the abandoned kernel as an omission, unless the `newest` one supersedes it."""
    kernel = abandoned_kernel(facts)
    if not kernel or version_key(newest) > version_key(kernel):
        return []
    message = sentences(f"Kernel {kernel} was given up.", _advise_default(facts, kernel))
    locked = [name for group in left_out if group["cause"] == SITE for name in group["packages"]]
    if _is_excluded(facts, kernel, exclude) or any(
        name.startswith(("linux-image-", "kernel-core", "kernel-default")) for name in locked
    ):
        return [LeftOut(cause=SITE, packages=[], message=message)]
    advice = f"Wait for a newer one, or {_advise_exclusion(facts, kernel)} and run patch."
    return [LeftOut(cause=KERNEL_NOT_BOOTED, packages=[], message=f"{message} {advice}")]
