# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Open the host for one pass: take its lock, or predict it in check mode, if root's configuration allows the pass."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import TYPE_CHECKING

from ..engine import host as machine
from ..engine.cached_host import CachedHost, StateFileHost
from ..engine.lock import host_lock
from ..engine.predicted_host import PredictedHost
from ..engine.state_files import StateFiles
from ..engine.state_format import IMAGE_MARKER
from ..errors import NotKnownYet, Refused, RefusedByConfig, StepFailed, Unreadable
from ..installation import GROUP, HELPER_SOCKET, SOCKET
from ..system.builder import CHROOT, is_chroot_with_kernel_access
from ..trust.config import MANAGED_OUTSIDE, manages_units, require_managed_host, wants_condition_events

if TYPE_CHECKING:
    from .node_spec.conditions import ConditionJournal
    from .options import SectionOptions

OpenHost = AbstractContextManager[tuple[machine.Host, StateFiles]]
Admit = Callable[[machine.Host], object]  # raises Refused if root's configuration forbids the pass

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


def open_host(check_mode: bool, what: str, outside: bool = False) -> OpenHost:
    """Open the host and its state files for one pass of `what`, such as "gpu_reset", if bcd manages its units.

    With `outside`, the pass runs whatever root's configuration says.
    """
    return _open(check_mode, what, None if outside else require_managed_host)


def open_for_holds(check_mode: bool, what: str) -> OpenHost:
    """Like `open_host`, also on a host whose units another tool manages. Root's configuration must be usable."""
    return _open(check_mode, what, manages_units)


def open_for_section(check_mode: bool, what: str, options: SectionOptions) -> OpenHost:
    """Like `open_host`, but admit a section with no unit to apply or remove, as a complete spec of holds has."""

    def admit(host: machine.Host) -> None:
        if not manages_units(host) and _concerns_units(options, host):
            raise RefusedByConfig(MANAGED_OUTSIDE)

    return _open(check_mode, what, admit)


def _concerns_units(options: SectionOptions, host: machine.Host) -> bool:
    """Return whether the section names a unit, or the host has one that the section might remove."""
    from .node_spec.desired import unit_names  # loads the code for signatures
    from .policy import section_policy

    if options.units or options.wire_units or section_policy(options).known or unit_names(options):
        return True
    records = StateFiles(host)
    return bool(records.applied() or records.accepted_units())


@contextmanager
def _open(check_mode: bool, what: str, admit: Admit | None) -> Iterator[tuple[machine.Host, StateFiles]]:
    real = machine.open_machine()
    host = CachedHost(real)
    if check_mode:
        yield _open_predicted(host, admit)
        return
    if real.uid() != 0:
        raise StepFailed(NO_ROOT)
    if admit:
        admit(host)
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


def _open_predicted(real: machine.Host, admit: Admit | None) -> tuple[machine.Host, StateFiles]:
    predicted = PredictedHost(real)
    if admit:
        with suppress(NotKnownYet):  # this account cannot read root's configuration; a real run checks it
            admit(predicted)
    return predicted, StateFiles(predicted)
