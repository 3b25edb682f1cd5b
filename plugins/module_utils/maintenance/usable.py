# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Find the reserved devices that their hold or scheduler could not use if the host returned to service now."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence

from ..engine.cached_host import CachedHost
from ..engine.host import Host
from ..engine.plan import History
from ..engine.predicted_host import deferred
from ..errors import BcdError, NotReady, StepFailed
from ..holds.assignment import HOLD, KUBERNETES, Device, Section
from ..holds.cdi_edits import require_usable
from ..holds.conflicts import Failure, by_uuid, resolve_devices
from ..holds.plugin_status import read_conditions
from ..holds.probe import read_cards, read_held, read_vendors
from ..holds.state import Held, State
from ..nvidia import mps
from ..nvidia.cdi.probe import device_numbers
from ..nvidia.claims import read_slurm_claim
from ..nvidia.pod_resources import ALLOCATABLE_METHOD, atom_of, parse_allocatable_response
from ..nvidia.pods import TIMEOUT, has_dra_driver
from ..operations.slurm_gres import plan as gres
from ..operations.slurm_gres.devices import Resource, read_inventory
from ..system.kubernetes import cordon, dra
from ..system.kubernetes.kubelet import Kubelet, find_kubelet
from ..system.kubernetes.probe import read_cluster
from ..system.slurm import drain
from ..system.slurm.daemon import SERVICE
from ..system.systemd.model import ADMIN_UNIT_DIR
from ..system.systemd.probe import has_unit, is_active

SITE_GPUS = "Slurm's GPUs"  # the key for those of a site's own gres.conf, which bcd cannot always name
CHECK_PLUGIN = "Check journalctl -u bcd-device-plugin."


def unusable(real: Host) -> dict[str, str]:
    """Return a sentence for each such device, by its atom id. A source that cannot be read makes its devices unusable.

    Raises BcdError if the reservations themselves cannot be listed.
    """
    host = CachedHost(real)
    return {**_for_holds(host), **_for_slurm(host)}


def _for_holds(host: Host) -> dict[str, str]:
    holds = read_held(host).values()
    if not holds:
        return {}
    observed = State(
        cards=deferred(read_cards, host),
        vendors=deferred(read_vendors, host),
        numbers=deferred(device_numbers, host),
        mps=mps.is_managed_unit(host.file(f"{ADMIN_UNIT_DIR}/{mps.SERVICE}")),
        mps_pipe=deferred(lambda: host.exists(f"{mps.PIPE}/control") and is_active(host, mps.SERVICE)),
    )
    allocatable = deferred(_read_allocatable, host)
    problems = {}
    for held in holds:
        is_for_pods = held.binding == KUBERNETES
        users = "Pods" if is_for_pods else f"The containers of {held.allocation}"
        for device in held.devices:
            try:
                _require_startable(held, device, observed._replace(cdi_only=is_for_pods))
                if not is_for_pods:
                    continue
                problem = allocatable[device.id] if device.id in allocatable else _not_offered(host)
            except BcdError as error:
                problem = error.message
            if problem:
                problems[device.id] = f"{users} cannot use {device.id}. {problem}"
    return problems


def _require_startable(held: Held, device: Device, observed: State) -> None:
    """Check what the plugin would give a container. Its own view may be older, and it does not check paths."""
    resolved = resolve_devices((device,), by_uuid(observed.cards))
    if isinstance(resolved, Failure):
        raise NotReady(f"{resolved.message}. Check nvidia-smi -L.")
    # A pod gets NVIDIA's edits from the plugin, as the container of a plain hold gets them from its spec.
    require_usable(held._replace(binding=HOLD, devices=(device,)), resolved, observed, None, Section())


def read_healthy_devices(host: Host, kubelet: Kubelet) -> tuple[tuple[str, str], ...]:
    """Return the resource name and id of each device that the kubelet has as healthy. Raises StepFailed."""
    socket = kubelet.pod_resources_socket
    try:
        return parse_allocatable_response(host.unary(socket, ALLOCATABLE_METHOD, timeout=TIMEOUT))
    except ValueError as error:
        raise StepFailed(f"{socket} returned {error} for {ALLOCATABLE_METHOD}. Check the kubelet log.") from None


def _read_allocatable(host: Host) -> dict[str, str]:
    """Return the kubelet's healthy devices, each with "" or with why the scheduler does not count it yet.

    The kubelet knows at once that a plugin is gone or a device is unhealthy. The Node's status follows later.
    """
    kubelet = find_kubelet(host)
    if kubelet is None:
        raise NotReady("This host has no kubelet.")
    healthy = read_healthy_devices(host, kubelet)
    node = cordon.probe(host, None).node
    counts = Counter(resource for resource, _device in healthy)
    behind = {
        resource: f"Node {node.name} still reports {reported} {resource} as allocatable. Check the kubelet log."
        for resource, reported in (node.allocatable.items() if node else ())
        if node and reported < counts[resource]
    }
    return {**_read_published(host, kubelet), **{device: behind.get(resource, "") for resource, device in healthy}}


def _read_published(host: Host, kubelet: Kubelet) -> dict[str, str]:
    """Return the devices in the slices of the DRA driver, which outlast it for a while."""
    joined = read_cluster(host, kubelet) if has_dra_driver(host, kubelet, dra.DRIVER) else None
    return dict.fromkeys(map(atom_of, dra.device_names(dra.list_slices(host, joined))), "") if joined else {}


def _not_offered(host: Host) -> str:
    reasons = " ".join(condition.message for condition in read_conditions(host))
    return f"The kubelet does not have it as healthy. {reasons or CHECK_PLUGIN}"


def _for_slurm(host: Host) -> dict[str, str]:
    claim = next(iter(read_slurm_claim(host)), None)
    if claim is None:
        try:
            problem = _node_problem(host, needs_gpus=True)
        except BcdError as error:
            problem = error.message
        return {SITE_GPUS: f"Slurm cannot use its GPUs. {problem}"} if problem else {}
    if claim.error:
        raise StepFailed(claim.error)
    inventory = deferred(lambda: {gpu.uuid: resources for gpu, resources in read_inventory(host).items()})
    shared = deferred(lambda: _gres_problem(host) or _node_problem(host, needs_gpus=False))
    problems = {}
    for atom in claim.devices:
        try:
            problem = _device_problem(atom, inventory) or str(shared)
        except BcdError as error:
            problem = error.message
        if problem:
            problems[atom] = f"Slurm cannot use {atom}. {problem}"
    return problems


def _device_problem(atom: str, inventory: Mapping[str, Sequence[Resource]]) -> str:
    exists = any(resource.id == atom for resource in inventory.get(atom.partition("/")[0], ()))
    return "" if exists else "nvidia-smi does not list it."


def _node_problem(host: Host, needs_gpus: bool) -> str:
    """Return why a resumed node would run no job, or "". The resume itself ends DOWN."""
    node, _clients, booted = drain.probe(host)
    if node is None:
        return "" if needs_gpus else "This host is not a Slurm node. Check journalctl -u slurmd."
    if needs_gpus and not re.search(r"(?:^|,)gpu\b", node.gres):
        return ""
    if has_unit(host, SERVICE) and not is_active(host, SERVICE):  # slurmctld takes minutes to notice
        problem = "slurmd does not run"
    elif node.slurmd_started < booted:
        problem = "slurmd has not registered since this host booted"
    elif not node._replace(state=tuple(flag for flag in node.state if flag != "DOWN")).ready:
        problem = f"Slurm node {node.name} is {'+'.join(node.state)} ({node.reason or 'no reason'})"
    else:
        return ""
    return f"{problem}. Check journalctl -u slurmd."


def _gres_problem(host: Host) -> str:
    """Return what a pass has yet to do before Slurm has the devices under their present numbers and UUIDs, or ""."""
    settings = gres.UNIT.check({})
    history = History()
    observed = gres.UNIT.probe(host, settings, history)
    planned = gres.UNIT.plan(settings, observed, history)
    if any(step.kind in ("write", "run") for step in planned.steps):
        return f"{observed.path} or slurmd is out of date. Run slurm_gres."
    return " ".join(wait.message for wait in planned.pending if wait.by_slurm_conf)
