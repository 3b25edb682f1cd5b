# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Open the host for one pass: take its lock, or predict it in check mode, if root's configuration allows the pass."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from ..engine import host as machine
from ..engine.cached_host import CachedHost, StateFileHost
from ..engine.lock import host_lock
from ..engine.predicted_host import PredictedHost
from ..engine.state_files import StateFiles
from ..engine.state_format import IMAGE_MARKER
from ..errors import NotKnownYet, Refused, StepFailed, Unreadable
from ..installation import GROUP, HELPER_SOCKET, SOCKET
from ..system.builder import CHROOT, is_chroot_with_kernel_access
from ..trust.config import require_managed_host, wants_condition_events

if TYPE_CHECKING:
    from .node_spec.conditions import ConditionJournal

NO_ROOT = (
    "node-unprivileged: This account is not root, and bcd helper is not running. Set become: true, or enroll the "
    f"host with the helper. If the helper is installed, start {HELPER_SOCKET} as root."
)
NO_MEMBER = (
    f"This account cannot use bcd helper because it is not in the group that owns {SOCKET}. Add it to group {GROUP}, "
    "then log in again."
)


def needs_helper() -> bool:
    """Return whether this process has to go through the helper. Raises StepFailed if it may not see the socket."""
    real = machine.open_machine()
    if real.uid() == 0:
        return False
    try:
        return real.file(SOCKET) is not None
    except Unreadable as error:
        raise (StepFailed(NO_MEMBER) if error.denied else error) from None


@contextmanager
def open_host(check_mode: bool, what: str, outside: bool = False) -> Iterator[tuple[machine.Host, StateFiles]]:
    """Yield the host and its state files for one pass of `what`, such as "host_section".

    With `outside`, the pass also runs on a host that root's configuration excludes from management.
    """
    real = machine.open_machine()
    host = CachedHost(real)
    if check_mode:
        yield _open_predicted(host, outside)
        return
    if real.uid() != 0:
        raise StepFailed(NO_ROOT)
    _refuse_if_excluded(host, outside)
    with host_lock(real, what):
        host.clear()  # another pass may have had the lock
        yield host, StateFiles(StateFileHost(real, host))


def refuse_unbooted_image(host: machine.Host) -> None:
    """Raise Refused for a change in a chroot, or after `target: image` in this boot.

    In the second case, no probe would see that running services have older files.
    """
    if host.predicted:
        return
    if is_chroot_with_kernel_access(host):
        raise Refused(CHROOT)
    if host.exists(IMAGE_MARKER):
        raise Refused(
            "This machine was prepared with target: image and has not booted since. Reboot it, or set target: image. "
            f"If it is no image, restart its container runtimes and remove {IMAGE_MARKER}."
        )


def condition_journal(host: machine.Host, records: StateFiles) -> ConditionJournal | None:
    """Return the journal for the conditions that a pass observes, or None in check mode and if it is turned off."""
    if host.predicted or not wants_condition_events(host):
        return None
    from .node_spec.conditions import ConditionJournal  # like a unit, only on a host that uses it

    return ConditionJournal(host, records)


def _open_predicted(real: machine.Host, outside: bool) -> tuple[machine.Host, StateFiles]:

    predicted = PredictedHost(real)
    try:
        _refuse_if_excluded(predicted, outside)
    except NotKnownYet:  # this account cannot read root's configuration; a real run checks it
        pass
    return predicted, StateFiles(predicted)


def _refuse_if_excluded(host: machine.Host, outside: bool) -> None:
    if not outside:
        require_managed_host(host)
