# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The exceptions that probes, planners and the reconcile loop raise.

A message is written for the operator: it states the problem, the value and how to fix it.
"""

from __future__ import annotations

from collections.abc import Mapping

FULL_STOPS = (".", "!", "?")


class BcdError(Exception):
    """An expected error with a message for the operator. The subclass decides how a pass reacts.

    `message` is the `cause` and then the `fix`. Maintenance prints a fix that is given apart on a line of its own.
    """

    def __init__(self, message: str, *, fix: str = "") -> None:
        self.cause = message
        self.fix = fix
        self.message = join_texts(message, fix)
        super().__init__(self.message)


class Refused(BcdError):
    """The input is invalid or not allowed. Retrying cannot help, and nothing has been written."""


class RefusedByConfig(Refused):
    """Root's config.toml forbids the input, or is itself invalid. The fix is usually in that file."""


class StaleGeneration(Refused):
    """The host has accepted a newer generation than the input's."""


class NotReady(BcdError):
    """A precondition is not met yet. The unit or step group waits, and a later pass continues."""


class StepFailed(BcdError):
    """A step or a probe failed.

    `retryable` is false if trying again cannot help. `declined` means that the kernel rejects the value itself.
    """

    def __init__(self, message: str, retryable: bool = True, declined: bool = False, *, fix: str = "") -> None:
        super().__init__(message, fix=fix)
        self.retryable = retryable
        self.declined = declined


class Hung(StepFailed):
    """A program timed out."""


class Locked(Hung):
    """Another program has kept a lock of the package manager, so the command has changed nothing."""


class Skipped(StepFailed):
    """A step was not started, because its program has already hung in this pass."""


class Denied(StepFailed):
    """A server rejected a step's request for a reason that waiting does not remove, so even a try fails."""


class MirrorOutage(StepFailed):
    """A package source does not answer, so the same request may work later."""


class DiskFull(StepFailed):
    """Packages do not fit on the disk. Nothing has been installed."""


class BadUpdate(StepFailed):
    """A kernel has failed to install, or a module to build, so other hosts would probably fail too."""

    details: Mapping[str, str] = {}  # for the advice


class TooLarge(StepFailed):
    """A response exceeds the size limit."""


class NewerState(StepFailed):
    """A newer release wrote this state file, so this release must leave it alone."""


class Unreadable(StepFailed):
    """A path exists but cannot be read. `denied` distinguishes a missing permission from an I/O error."""

    def __init__(self, message: str, denied: bool = False) -> None:
        super().__init__(message)
        self.denied = denied


def sentence(text: str) -> str:
    """End a text with a full stop, unless it is empty, has one, or ends in a program's indented output."""
    return text if not text or text.endswith(FULL_STOPS) or _ends_in_output(text) else f"{text}."


def join_texts(*texts: str) -> str:
    """Join the texts that are not empty. A semicolon follows a clause, and a new line a program's indented output."""
    *others, last = [text for text in texts if text] or [""]
    return "".join(text + _separator(text) for text in others) + last


def _separator(text: str) -> str:
    if _ends_in_output(text):
        return "\n"
    return " " if "\n" in text or text.endswith(FULL_STOPS) else "; "


def _ends_in_output(text: str) -> bool:
    return text.rpartition("\n")[2].startswith(" ")


KEY_REJECTED = "Key was rejected by service"  # EKEYREJECTED, as modprobe and insmod print it
KEY_REJECTED_FIX = (
    "The kernel accepts only modules with a trusted signature, and modinfo shows this one's signer. Enroll that "
    "certificate with mokutil --import and confirm it on the console at the next boot, or install a module that is "
    "signed with a trusted key."
)
SEEN_AS_ROOT = "it is read as root"  # the `after` of a value that only root may read


class NotKnownYet(Exception):
    """Check mode cannot predict a value. `after` completes "known after", as in "the module tun is loaded"."""

    def __init__(self, after: str) -> None:
        super().__init__(after)
        self.after = after
