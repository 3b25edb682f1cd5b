# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Release Kubernetes holds: record the release, withdraw the hold, and report it once no pod uses its devices.

`releasing.json` is `{"version": 1, "releases": {"<allocation>": {"devices": [{"id", "device_class"}], "generation",
"since", "asked"}}}`. If it is unreadable, every GPU stays claimed until no pod uses a GPU outside the known
allocations. Units see that claim through `nvidia.claims`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.plan import PlanBuilder
from ..engine.predicted_host import is_known
from ..engine.state_format import Fields, StateFile
from ..engine.step import Effect, Step, remove, run, write
from ..errors import NewerState, StepFailed, Unreadable
from ..nvidia.claims import LOST_RELEASES, RELEASING
from ..nvidia.gpu import is_atom, parent_gpu
from ..tenants.account import read_tenants
from ..tenants.model import describe, overlaps
from ..tenants.table import Action, blockers
from .assignment import ALLOCATION, KUBERNETES, Assignment, Device
from .state import Held, Release, State

STUCK_AFTER = 300  # seconds after which a waiting release is reported as stuck


class ReleaseOutcomes(NamedTuple):
    """The pending releases, grouped by their outcome in one plan."""

    free: tuple[Release, ...] = ()  # no pod uses their devices, so they are reported
    cancelled: tuple[Release, ...] = ()  # assigned again, so they are dropped without a report
    waiting: tuple[Release, ...] = ()


class ReleasesFile(NamedTuple):
    """The parsed releases, or the file's error and raw text. `lost` means that the marker of lost releases exists."""

    releases: tuple[Release, ...] = ()
    error: str = ""
    text: str | None = None
    lost: bool = False


def _is_valid(record: Mapping[str, Any]) -> bool:
    try:
        _parse_releases(record)
    except (KeyError, TypeError, AttributeError, ValueError):
        return False
    return True


def _parse_releases(record: Mapping[str, Any]) -> tuple[Release, ...]:
    return tuple(_parse_release(allocation, entry) for allocation, entry in sorted(record["releases"].items()))


def _parse_release(allocation: str, entry: Mapping[str, Any]) -> Release:
    devices = tuple(map(_parse_device, entry["devices"]))
    numbers = [entry.get(name, 0) for name in ("generation", "since", "asked")]
    has_numbers = all(isinstance(number, int) and not isinstance(number, bool) for number in numbers)
    has_atoms = all(is_atom(device.id) and isinstance(device.device_class, str) for device in devices)
    if not (ALLOCATION.fullmatch(allocation) and devices and has_numbers and has_atoms):
        raise ValueError(f"the release of {allocation!r} is malformed")
    return Release(allocation, devices, *numbers)


def _parse_device(device: Any) -> Device:
    if isinstance(device, dict):
        return Device(device["id"], device.get("device_class", "gpu"))
    return Device(device)


def _encode(releases: tuple[Release, ...]) -> Fields:
    entries = {
        release.allocation: {
            "devices": [device._asdict() for device in release.devices],
            "generation": release.generation,
            "since": release.since,
            "asked": release.asked,
        }
        for release in releases
    }
    return {"releases": entries}


RELEASES_FILE = StateFile(
    RELEASING,
    is_valid=_is_valid,
    decode=_parse_releases,
    encode=_encode,
    if_lost="its GPUs are then treated as free, although pods may be using them",
)


def write_releases(releases: Iterable[Release]) -> Step:
    """Return the step that records exactly these releases, or removes the file if there are none."""
    pending = {release.allocation: release for release in releases}
    if not pending:
        return remove(RELEASING, "Clear the list of pending Kubernetes releases")
    names = sorted(pending)
    action = f"Record the pending Kubernetes releases ({', '.join(names)})"
    return RELEASES_FILE.write_step(tuple(pending[name] for name in names), action)


def release_of(held: Held, time: int) -> Release:
    """Return a hold's release, requested at this Unix time."""
    return Release(held.allocation, held.devices, held.generation, held.since, time)


def classify_releases(observed: State, wanted: Mapping[str, Assignment]) -> ReleaseOutcomes:
    """Decide the outcome of each pending release. `wanted` has the section's assignments by allocation.

    A release is cancelled if its allocation is assigned to Kubernetes again with all its devices. Otherwise pods may
    still use a device that is no longer assigned, so the release waits and the allocation is not bound yet.
    """
    free = []
    cancelled = []
    waiting = []
    for pending in observed.releases:
        assignment = wanted.get(pending.allocation)
        if assignment is not None and _cancels(assignment, pending):
            cancelled.append(pending)
        elif _is_used(pending, observed.pods):
            waiting.append(pending)
        else:
            free.append(pending)
    return ReleaseOutcomes(tuple(free), tuple(cancelled), tuple(waiting))


def _cancels(assignment: Assignment, pending: Release) -> bool:
    wanted = {device.id for device in assignment.devices}
    return assignment.binding == KUBERNETES and all(device.id in wanted for device in pending.devices)


def awaiting_bind(observed: State, outcomes: ReleaseOutcomes) -> dict[str, Release]:
    """Return the cancelled releases that stay until their holds exist again, because pods may use their devices."""
    users = observed.pods if is_known(observed.pods) else {}
    return {
        pending.allocation: pending
        for pending in outcomes.cancelled
        if pending.allocation not in observed.held and _is_used(pending, users)
    }


def _is_used(pending: Release, users: Mapping[str, str]) -> bool:
    return any(users.get(device.id, "usage not checked") for device in pending.devices)


def quarantine(builder: PlanBuilder, observed: State) -> bool:
    """Plan to move an unreadable releases file aside, and return whether there is one. Releases wait for this.

    The copy is written first, then the marker, and the file is removed last. Wherever a pass is killed, every GPU
    stays claimed and no data is lost. A file whose bytes cannot be read is renamed instead.
    """
    if not observed.releases_error:
        return False
    copy_path = f"{RELEASING}.unreadable-{observed.time}"
    if observed.releases_text is not None:
        builder.add(write(copy_path, observed.releases_text, f"Back up unreadable {RELEASING}", mode=0o600))
    if not observed.lost_releases:
        # The marker's text is the same in every release.
        cause = observed.releases_error.replace("cannot be parsed", "cannot be made out")
        text = f"{cause.rstrip('.')}. It is kept as {copy_path}.\n"
        builder.add(write(LOST_RELEASES, text, "Mark the pending Kubernetes releases as lost", mode=0o600))
    if observed.releases_text is not None:
        builder.add(remove(RELEASING, f"Remove {RELEASING} (saved as {copy_path})"))
    else:
        effects = (Effect("gone", RELEASING), Effect("file", copy_path))
        builder.add(run(("mv", RELEASING, copy_path), f"Move unreadable {RELEASING} to {copy_path}", effects=effects))
    return True


def clear_lost_marker(builder: PlanBuilder, observed: State) -> None:
    """Plan to remove the marker of lost releases once no pod uses a GPU outside the known allocations."""
    if observed.lost_releases and not observed.releases_error and not observed.unknown_users:
        builder.add(remove(LOST_RELEASES, "Clear the marker of lost releases (no pod uses their GPUs)"))


def report_conditions(builder: PlanBuilder, observed: State, waiting: Iterable[Release]) -> None:
    """Report releases that have waited for more than five minutes, and a lost releases file."""
    stuck = [_describe_stuck(pending, observed) for pending in waiting if observed.time - pending.asked > STUCK_AFTER]
    if stuck:
        builder.condition("KubernetesReleaseStuck", "PodsHoldDevices", " ".join(stuck))
    if observed.lost_releases or observed.releases_error:
        builder.condition("KubernetesReleasesUnreadable", "ReleasesFileUnreadable", _describe_lost(observed))


def _describe_stuck(pending: Release, observed: State) -> str:
    by_holder: dict[str, list[str]] = {}
    for device in pending.devices:
        users = observed.pods.get(device.id, "usage not checked")
        if users:
            by_holder.setdefault(users, []).append(device.id)
    held = ", ".join(f"{', '.join(ids)} ({users})" for users, ids in by_holder.items())
    return (
        f"{pending.allocation} was released more than {STUCK_AFTER // 60} minutes ago but still claims {held}. "
        "Delete the pods that use the devices, or fix the error that prevents checking them."
    )


def _describe_lost(observed: State) -> str:
    if observed.releases_error:
        return (
            f"{observed.releases_error.rstrip('.')}. Every GPU is treated as claimed until no pod uses a GPU "
            "outside the known allocations."
        )
    users = f" while {observed.unknown_users.rstrip('.')}" if observed.unknown_users else ""
    return (
        f"{LOST_RELEASES} exists because {RELEASING} could not be read. Every GPU is treated as claimed{users}. "
        "Delete the pods of released allocations, or remove the marker if they use no GPU."
    )


def read_releases(host: Host) -> ReleasesFile:
    """Read releasing.json.

    Raise Unreadable, or NotKnownYet in check mode, if this account lacks permission. Raise NewerState for a file
    written by a newer bcd, which must not be moved.
    """
    lost = host.exists(LOST_RELEASES)
    try:
        text = host.read(RELEASING)
    except Unreadable as error:
        if error.denied and host.uid() != 0:
            raise
        return ReleasesFile(error=error.message, lost=lost)
    if text is None:
        return ReleasesFile(lost=lost)
    try:
        return ReleasesFile(RELEASES_FILE.parse(text), lost=lost)
    except NewerState:
        raise
    except StepFailed:
        return ReleasesFile(error=f"{RELEASING} cannot be parsed", text=text, lost=lost)


def pod_users(host: Host, devices: tuple[str, ...]) -> dict[str, str]:
    """Describe the pods that keep each device from being released, by id; "" for a free device."""
    tenants = read_tenants(host, Action.FINISH_RELEASE) if devices else ()
    gpus = {device: parent_gpu(device) or device for device in devices}
    by_gpu = {gpu: blockers(tenants, Action.FINISH_RELEASE, (gpu,)) for gpu in set(gpus.values())}
    return {
        device: describe((tenant for tenant in by_gpu[gpu] if tenant.has_any((device,))), 2)
        for device, gpu in gpus.items()
    }


def unknown_users(host: Host, known: tuple[str, ...]) -> str:
    """Describe the pods that use a GPU device outside the known allocations, or return ""."""
    return describe(
        tenant
        for tenant in blockers(read_tenants(host, Action.FINISH_RELEASE), Action.FINISH_RELEASE)
        if tenant.devices is None or not all(_is_among(device, known) for device in tenant.devices)
    )


def _is_among(device: str, known: tuple[str, ...]) -> bool:
    """A MIG device that could not be placed may be on any GPU, so only its own id accounts for it."""
    return device in known or (parent_gpu(device) is not None and any(overlaps(device, other) for other in known))
