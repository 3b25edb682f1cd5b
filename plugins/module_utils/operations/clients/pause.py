# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pause a host's GPU clients and restore them. Either operation can be killed anywhere, and be followed by either."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...engine.polling import poll
from ...errors import BcdError, Refused, StepFailed
from ...nvidia import pci
from ...nvidia.clients import DEPLOY
from ...nvidia.driver import DRIVER, has_mismatch
from ...nvidia.gpu_operator import TOOLKIT
from ...nvidia.smi.client import listed_gpus
from ...system.maintenance.paused import (
    BYSTANDER,
    CONTAINER,
    ENABLED,
    GIVES_WAY,
    HOLD,
    LABEL,
    POD,
    SERVICE,
    Client,
    Entry,
    Pause,
    Running,
    read_pause,
    save_pause,
)
from ...system.maintenance.state import ROLLOUT
from ...system.maintenance.unverified import forget_services, read_unverified, saved_baseline
from ...system.systemd.boot import starts_at_boot
from ...units.mig_layout.site import outdated_plugins
from . import bystanders, compose, containers, holds, pods, resume_service, servers, services, storage
from .addresses import Proxies, in_address_order, read_addresses
from .failures import find_failed
from .model import Selection, read_processes
from .readiness import with_expectations
from .stability import ReadinessTimeouts, advise_on, await_stable, describe_problem

NAME = re.compile(r"\w[\w:.@\\-]*")
LOCAL_KINDS = {SERVICE: services, CONTAINER: containers}
SETTLE_SECONDS = 3  # for a started program to fail on the new driver, or a supervisor to restart a stopped one
WARM_UP_SECONDS = 90  # for a server to reach CUDA; one that loads its model on demand only has to last that long


def find_clients(real: Host, selection: Selection) -> list[Client]:
    """Return the host's GPU clients, whether or not they can be paused. Raises BcdError."""
    for name in (*selection.services, *selection.containers):
        if not NAME.fullmatch(name):
            raise Refused(f"Invalid service or container to pause {name!r}: use its exact name.")
    host = CachedHost(real)
    kept = holds.find_holds(host) if selection.holds else []
    has_driver = host.exists(DRIVER)
    if not (has_driver or selection.services or selection.containers):
        return kept
    processes = read_processes(host)
    found = containers.find_containers(host, processes, selection)
    with_attached = containers.with_attached(host, processes, found, selection.declarations)
    clients = services.find_services(host, processes, selection, with_attached)
    attached = {container for service in clients for container in service.containers}
    for service in clients:
        if not service.pauses and any(compose.outlasts_one(host, pid) for pid in service.pids):
            attached -= {it.id[:12] for it in found if it.pauses and not it.is_workload} & set(service.containers)
    clients += [client for client in found if client.id[:12] not in attached]  # its service would start it again
    if selection.pods and has_driver:
        clients += pods.find_pods(host, processes)
    return clients + pods.find_other_plugins(processes, clients) + kept


def pause_clients(
    host: Host, selection: Selection, playbook: str, before_stop: Callable[[Host], None] = lambda _host: None
) -> Pause:
    """Pause the clients, in addition to those of an earlier pause, and wait until they are gone. Raises BcdError."""
    earlier = pause = _read_own_pause(host)
    resume_service.interrupt(host, earlier, "restart")
    compose.await_start(host, earlier)
    clients = find_clients(host, selection)
    found = in_address_order(host, [_entry(client) for client in clients if client.pauses or client.restarts])
    running = []
    if selection.workloads or selection.containers:
        running = bystanders.find_running(CachedHost(host), selection.declarations)
    others = bystanders.new_entries(host, running, found) if selection.workloads else []
    if not (found or others or earlier.entries):
        return earlier
    if not earlier.entries:
        pause = Pause(playbook, host.boot_id(), _driver_version(host), _device_uuids(host))
    new = [*found, *others]
    if others or _pauses_workloads(clients, selection):  # monitors alone are not worth a minute on each host
        new = _with_expectations(CachedHost(host), new, clients)
    new = [_with_enablement(host, entry) for entry in _with_starts_over(new, running)]
    addresses = read_addresses(host, clients).union(pause.addresses)
    pause = pause._replace(entries=_merge_entries(earlier.entries, new), addresses=tuple(sorted(addresses)))
    if pause != earlier:
        save_pause(host, pause)
    before_stop(host)
    _stop_all(host, pause)
    _await_stopped(host, clients, found)
    return pause


def _pauses_workloads(clients: Sequence[Client], selection: Selection) -> bool:
    """Return whether the site has named something to pause, or a workload pauses without being named."""
    if selection.services or selection.containers:
        return True
    return any(client.is_workload and client.pauses for client in clients)


def _merge_entries(earlier: Sequence[Entry], new: Sequence[Entry]) -> tuple[Entry, ...]:
    """Return one entry for each client. The first wins, because it has the site's own setting."""
    entries: dict[tuple[str, str, str], Entry] = {}
    for entry in (*earlier, *new):
        entries.setdefault((entry.kind, entry.name, entry.id), entry)
    return tuple(entries.values())


def _stop_all(host: Host, pause: Pause) -> None:
    """Have the pause's pods leave, and stop its services and containers. Raises BcdError."""
    pods.pause(host, [entry.name for entry in pause.of_kind(LABEL)])
    for kind, backend in LOCAL_KINDS.items():
        for entry in pause.of_kind(kind):
            backend.pause(host, entry)


def _read_own_pause(host: Host) -> Pause:
    """Return the pause, after removing the tasks of other schedulers, which release 1.3.0 recorded too."""
    pause = read_pause(host)
    found = containers.find_all(CachedHost(host), [*pause.of_kind(CONTAINER), *pause.of_kind(BYSTANDER)])
    if tasks := [entry for entry, container in found.items() if container.scheduler]:
        pause = pause._replace(entries=tuple(entry for entry in pause.entries if entry not in tasks))
        save_pause(host, pause)
    return pause


def _with_expectations(host: Host, entries: Sequence[Entry], clients: Sequence[Client]) -> list[Entry]:
    by_entry = {_entry(client): client for client in clients}
    kinds = (*LOCAL_KINDS, BYSTANDER)
    return [with_expectations(host, it, by_entry.get(it)) if it.kind in kinds else it for it in entries]


def _with_starts_over(entries: Sequence[Entry], running: Sequence[Running]) -> list[Entry]:
    repeated = {container.id: container.starts_over for container in running if container.starts_over}
    return [entry._replace(starts_over=repeated.get(entry.id)) for entry in entries]


def _with_enablement(host: Host, entry: Entry) -> Entry:
    return entry._replace(setting=ENABLED) if entry.kind == SERVICE and starts_at_boot(host, entry.name) else entry


def _without_retired(host: Host, pause: Pause) -> Pause:
    """Return the pause without the services that the site has disabled since. They stay stopped. Raises StepFailed."""
    enabled = [entry for entry in pause.of_kind(SERVICE) if entry.setting == ENABLED]
    retired = [entry for entry in enabled if not starts_at_boot(host, entry.name)]
    for entry in retired:
        services.allow_start(host, entry)
    forget_services(host, [entry.name for entry in retired])
    return pause._replace(entries=tuple(entry for entry in pause.entries if entry not in retired))


def _await_stopped(host: Host, clients: Sequence[Client], found: Sequence[Entry]) -> None:
    """Wait until the paused clients have exited. Raises BcdError, also if one is started again."""
    pods.await_exit(host, [client for client in clients if client.pauses])
    entries = [entry for entry in found if entry.kind in LOCAL_KINDS]
    if entries:
        host.sleep(SETTLE_SECONDS)
    for entry in entries:
        if LOCAL_KINDS[entry.kind].is_running(host, entry):
            raise StepFailed(f"Something has started the {entry.kind} {entry.name} again. Pause that service too.")


def _entry(client: Client) -> Entry:
    if client.kind == POD and client.pauses:
        return Entry(LABEL, client.setting)
    return Entry(client.kind, client.name, client.id, client.setting, client.is_up, client.computes, owner=client.owner)


class _Workloads(NamedTuple):
    """The services and containers that the end of a pause starts or watches."""

    paused: list[Entry]
    bystanders: list[Entry]
    blocked: dict[Entry, str]  # the errors of those that lack a mount, and so are in neither list


class _Restart(NamedTuple):
    """The result of starting and watching the workloads."""

    ended: list[Entry]  # the bystanders that needed a start
    started: list[Entry]  # these may have failed afterwards
    failed: dict[Entry, str]
    lacks_hold: bool  # whether one has failed because its hold is missing
    fix: str


def restore_clients(host: Host, timeouts: ReadinessTimeouts) -> tuple[Pause, list[str]]:
    """End the pause for a run, as `end_pause` does."""
    resume_service.interrupt(host, read_pause(host), "stop")
    return end_pause(host, timeouts, is_reported=True)


def end_pause(host: Host, timeouts: ReadinessTimeouts, *, is_reported: bool) -> tuple[Pause, list[str]]:
    """End the pause. Return it, and the names of the reloaded proxies.

    Raises StepFailed after trying every client; those that failed stay recorded, with whether a run reports them.
    """
    pause = _read_own_pause(host)
    if not pause.entries:
        pods.end_outdated_plugins(host)
        return pause, []
    pause = _without_retired(host, pause)
    proxies = Proxies(host, pause.addresses)
    errors = _restore_pods(host, pause)
    if kept := pause.of_kind(HOLD):
        errors.update(holds.restore(host, kept))
    workloads = _find_workloads(host, pause, timeouts)
    errors.update(workloads.blocked)
    restart = _restart_workloads(host, workloads, timeouts, proxies)
    errors.update(_unaccepted_failures(host, workloads, restart, timeouts))
    _save_unrestored(host, pause, workloads.paused, errors, workloads.blocked if is_reported else errors)
    reloaded = sorted(proxies.reloaded)
    if errors:
        raise _combine_errors(errors, workloads, restart, reloaded)
    return pause._replace(entries=_restored_entries(pause, restart)), reloaded


def _find_workloads(host: Host, pause: Pause, timeouts: ReadinessTimeouts) -> _Workloads:
    paused = [*pause.of_kind(CONTAINER), *pause.of_kind(SERVICE)]
    others = bystanders.affected(host, pause)
    blocked = storage.find_blocked(CachedHost(host), [*paused, *others]) if timeouts.needs_mounts else {}
    return _Workloads(
        paused=[entry for entry in paused if entry not in blocked],
        bystanders=[entry for entry in others if entry not in blocked],
        blocked=blocked,
    )


def _restart_workloads(host: Host, workloads: _Workloads, timeouts: ReadinessTimeouts, proxies: Proxies) -> _Restart:
    """Start the workloads that do not run, and watch all of them."""
    ended = bystanders.not_running(host, workloads.bystanders)
    failed = _start_with_bystanders(host, workloads.paused, ended)
    started = [entry for entry in (*workloads.bystanders, *workloads.paused) if entry not in failed]
    fix = ""
    if started:
        unstable, fix = _watch_all(host, started, timeouts, proxies, _essential(host, workloads.paused, timeouts))
        failed.update(unstable)
    missing = {entry: holds.describe_missing(host, entry, timeouts.playbook) for entry in failed}
    return _Restart(
        ended=ended,
        started=started,
        failed={entry: missing[entry] or error for entry, error in failed.items()},
        lacks_hold=any(missing.values()),
        fix=fix,
    )


def _unaccepted_failures(
    host: Host, workloads: _Workloads, restart: _Restart, timeouts: ReadinessTimeouts
) -> dict[Entry, str]:
    """Return the failures, without those of declared servers if the site accepts their loss."""
    if timeouts.needs_servers:
        return restart.failed
    accepted = _declared_servers(host, [*workloads.bystanders, *workloads.paused])
    return {entry: error for entry, error in restart.failed.items() if entry not in accepted}


def _combine_errors(
    errors: Mapping[Entry, str], workloads: _Workloads, restart: _Restart, reloaded: Sequence[str]
) -> StepFailed:
    messages = [*dict.fromkeys(errors.values()), *(f"Container {name} was reloaded." for name in reloaded)]
    failure = holds.HoldMissing if restart.lacks_hold else StepFailed
    # The API server may return soon. A program that crashes would only pass by chance.
    is_retryable = errors.keys().isdisjoint((*workloads.paused, *restart.started, *workloads.blocked))
    return failure("\n".join(messages), retryable=is_retryable, fix=restart.fix)


def _restored_entries(pause: Pause, restart: _Restart) -> tuple[Entry, ...]:
    """Return the entries that work again, without the bystanders that never stopped and the expired holds."""
    restarted = [entry for entry in pause.entries if entry.kind != BYSTANDER or entry in restart.ended]
    return tuple(entry for entry in restarted if entry not in restart.failed and entry.setting != GIVES_WAY)


def _declared_servers(host: Host, entries: Iterable[Entry]) -> list[Entry]:
    declared = saved_baseline(host).get("servers", {})
    return [entry for entry in entries if entry.title in declared]


def _essential(host: Host, paused: Sequence[Entry], timeouts: ReadinessTimeouts) -> list[Entry]:
    """Return the services whose failure fails the host. bcd itself may start a container again."""
    accepted = [] if timeouts.needs_servers else _declared_servers(host, paused)
    own = [entry for entry in paused if entry.was_up and entry not in accepted]
    return [entry for entry in (*own, *servers.find_essential(host, timeouts)) if entry.kind == SERVICE]


def _start_with_bystanders(host: Host, local: Sequence[Entry], ended: Sequence[Entry]) -> dict[Entry, str]:
    """Start the paused services and containers, and the bystanders that have ended. Return the errors."""
    unstarted = {}
    for entry in ended:  # first, because a server may need its database
        unstarted.update(_attempt([entry], containers.start, host, entry))
    errors = _start_all(host, local)
    for entry in unstarted:  # it may be linked to a container that has started since
        errors.update(_attempt([entry], containers.start, host, entry))
    return errors


def _save_unrestored(
    host: Host, pause: Pause, local: Sequence[Entry], errors: Mapping[Entry, str], unmarked: Collection[Entry]
) -> None:
    """Save the pause with only the entries that a later run still has to restore."""
    remaining = [entry if entry in unmarked else entry._replace(has_failed=True) for entry in errors]
    if has_mismatch(host) or _awaits_driver(host, pause):  # these lack their GPUs, so the repair has to restart them
        remaining += [entry for entry in local if entry not in errors]
    if not remaining:
        resume_service.uninstall(host)
    save_pause(host, pause._replace(entries=tuple(remaining)))


def _awaits_driver(host: Host, pause: Pause) -> bool:
    """Return whether a rollout has unloaded the driver, and not loaded the next one."""
    if not pause.driver or _driver_version(host) or read_unverified(host) is None:
        return False
    return pause.playbook == ROLLOUT and not all(gpu.is_on_vfio for gpu in pci.gpus(host))


def _restore_pods(host: Host, pause: Pause) -> dict[Entry, str]:
    labels = pause.of_kind(LABEL)
    errors = {}
    if in_cluster := [*labels, *(entry for entry in pause.of_kind(POD) if entry.id)]:
        errors.update(_attempt(in_cluster, _restart_pods, host, pause))
        names = [entry.name for entry in labels]
        errors.update(_attempt(labels, pods.replace_labels, host, names, pods.PAUSED, pods.DEPLOYED))
    if plugins := [entry for entry in pause.of_kind(POD) if not entry.id]:
        errors.update(_attempt(plugins, pods.end_outdated_plugins, host))
    return errors


def _attempt(entries: Sequence[Entry], operation: Callable[..., None], *arguments: object) -> dict[Entry, str]:
    """Return the operation's error for each of the entries, or nothing if it succeeds."""
    try:
        operation(*arguments)
    except BcdError as error:
        return dict.fromkeys(entries, error.message)
    return {}


def _start_all(host: Host, entries: Sequence[Entry]) -> dict[Entry, str]:
    """Start services and containers, and return the errors."""
    errors = {}
    for entry in entries:  # all of them first, because one may require another
        errors.update(_attempt([entry], LOCAL_KINDS[entry.kind].allow_start, host, entry))
    for entry in entries:
        error = _attempt([entry], LOCAL_KINDS[entry.kind].start, host, entry)
        if entry.was_up:
            errors.update(error)
    return errors


def _watch_all(
    host: Host, entries: Sequence[Entry], timeouts: ReadinessTimeouts, proxies: Proxies, essential: Sequence[Entry]
) -> tuple[dict[Entry, str], str]:
    """Return an error for each started workload that does not work as it did, and the fix. A bystander may finish."""
    host.sleep(SETTLE_SECONDS)
    proxies.refresh()
    errors = _watch_servers(host, [entry for entry in entries if entry.computed], essential)
    watched = [entry for entry in entries if entry.is_watched and entry not in errors]
    startable = [entry for entry in watched if entry.kind != SERVICE and not entry.computed]
    problems = await_stable(host, watched, timeouts, startable, proxies.refresh, essential)
    for entry in entries:
        if entry.kind in LOCAL_KINDS and entry.was_up and entry not in errors:
            errors.update(_attempt([entry], LOCAL_KINDS[entry.kind].require_running, host, entry))
    problems = {entry: problem for entry, problem in problems.items() if entry not in errors}
    errors.update((entry, describe_problem(host, entry, problem)) for entry, problem in problems.items())
    return errors, advise_on(problems, timeouts, _declared_servers(host, problems))


def _watch_servers(host: Host, entries: Sequence[Entry], essential: Sequence[Entry]) -> dict[Entry, str]:
    """Wait until the servers compute again. Return an error for each that does not, and has exited meanwhile."""
    waiting = {(entry.kind, entry.name): entry for entry in entries}
    selection = Selection(
        services=[name for kind, name in waiting if kind == SERVICE],
        containers=[name for kind, name in waiting if kind == CONTAINER],
        pods=False,
    )
    first_pids: dict[Entry, set[int]] = {}
    errors: dict[Entry, str] = {}
    for _waited in poll(host, WARM_UP_SECONDS, SETTLE_SECONDS):
        if not waiting or find_failed(host, essential):
            break
        running = {(client.kind, client.name): client for client in find_clients(host, selection)}
        for key, entry in list(waiting.items()):
            client = running.get(key)
            if client is None or client.computes:  # the caller reports one that is down
                del waiting[key]
                errors.pop(entry, None)
            elif first_pids.setdefault(entry, set(client.pids)).isdisjoint(client.pids):
                errors[entry] = f"The {entry.kind} {entry.name} exits before it uses a GPU. Check its log."
        if not waiting:
            break
    return errors


def _restart_pods(host: Host, pause: Pause) -> None:
    """Restart the pods that kept running, and still have the devices or the driver from before the change."""
    has_new_devices = _device_uuids(host) != pause.devices or bool(outdated_plugins(host))
    has_reloaded = host.boot_id() == pause.boot_id and _driver_version(host) != pause.driver
    if not (has_new_devices or has_reloaded):
        return
    processes = read_processes(host)
    uids = {entry.id for entry in pause.of_kind(POD)}  # one that crashes now has no process to be recognized by
    uids.update(client.id for client in pods.find_pods(host, processes) if client.restarts)
    listed = pods.read_node_pods(host)
    if has_reloaded:  # the Operator's toolkit writes a CDI spec with the driver's libraries when it starts
        uids.update(found.pod.uid for found in listed if found.selects(DEPLOY + TOOLKIT.label))
    pods.restart(host, [found.pod for found in listed if found.pod.uid in uids], processes)


def _driver_version(host: Host) -> str:
    return (host.read("/sys/module/nvidia/version") or "").strip()


def _device_uuids(host: Host) -> tuple[str, ...]:
    uuids = []
    with suppress(BcdError):
        for gpu in listed_gpus(host):
            uuids += [gpu.uuid, *(device.uuid for device in gpu.devices)]
    return tuple(sorted(uuids))
