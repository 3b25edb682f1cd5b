# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The advice on rolling a bad patch back, and the kernel that a host has abandoned by following it."""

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
from ...sentences import join_lines, sentences
from ..model.blocker import Blocker, Reason
from ..model.facts import Facts
from ..model.options import Options

SIGNS_OF_BAD_UPDATE = (
    "ClientsNotRestored",
    "FailedSinceChange",
    "GpuTestFailed",
    "NotBackInService",
    "RestoreFailed",
    "TasksFailed",
    "VerificationFailed",
)


def describe_versions(versions: Versions) -> str:
    driver = f" with driver {versions['driver']}" if versions["driver"] else ""
    return f"kernel {versions['kernel']}{driver}"


def describe_rollback(facts: Facts) -> str:
    """Say how to return to the kernel and the driver from before the host's last patch, on a line for each."""
    before = facts.stored.patch.last.before
    after = facts.stored.patch.last.after
    if not (before and after):
        return ""
    lines = []
    if before["kernel"] != after["kernel"]:
        steps = _advise_exclusion(facts, after["kernel"])
        if commands := facts.boot.old_kernel_commands:
            steps = f"run `{' && '.join((*commands, 'reboot'))}` as root on the host, and {steps}"
        if commands and not facts.maintenance.begun_by:  # it has returned to service
            steps = f"drain the host, {steps}"
        lines.append(f"If kernel {after['kernel']} is the cause, {steps}.")
    if before["driver"] not in ("", after["driver"]):
        steps = f"set version: {before['driver']} instead of branch on nvidia-driver, and run rollout"
        lines.append(f"If driver {after['driver']} is the cause, {steps}. A newer version with a fix works too.")
    return join_lines(*lines)


def with_rollback_advice(failure: Blocker, facts: Facts) -> Blocker:
    """Return the failure of a patched host with the rollback advice, if its new kernel or driver can be the cause."""
    before = facts.stored.patch.last.before
    after = facts.stored.patch.last.after
    if failure.rules_out_kernel or not (before and after):
        return failure
    if failure.code in SIGNS_OF_BAD_UPDATE:
        return failure.with_fix(describe_rollback(facts))
    if failure.code == "RebootFailed" and before["kernel"] != after["kernel"]:
        return failure.with_fix(f"If kernel {after['kernel']} hangs, choose {before['kernel']} in the boot menu.")
    return failure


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


def refuse_abandoned_kernel(facts: Facts, options: Options, kernel: str | None) -> Reason | None:
    """Return why the host may not boot this kernel, if it may not."""
    if not kernel or kernel != abandoned_kernel(facts) or options.boot.again or options.boot.ignore_next_boot:
        return None
    fix = join_lines(
        _advise_default(facts, kernel) or f"To patch without it, {_advise_exclusion(facts, kernel)}.",
        f"To try it again, add the extra variable {options.variable('again')}=true.",
    )
    why = "is in bcd_patch_exclude" if _is_excluded(facts, kernel, options.patch.exclude) else "was given up"
    return Reason(f"Kernel {kernel} {why}, and the host is not rebooted into it.", fix)


def _advise_default(facts: Facts, kernel: str) -> str:
    if facts.boot.next.release != kernel:
        return ""
    if commands := facts.boot.old_kernel_commands:
        return f"It is still the default: change that with `{' && '.join(commands)}`."
    return "It is still the default: change that in the boot loader."


def left_by_rollback(facts: Facts, newest: str, left_out: Sequence[LeftOut], exclude: Sequence[str]) -> list[LeftOut]:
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
