# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a host's holds, and the GPUs, CDI specs, memory and container runtimes that new holds need."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.observations import File
from ..engine.plan import History
from ..engine.predicted_host import deferred, is_known
from ..engine.unit_names import CONTAINER_TOOLKIT
from ..errors import NewerState, StepFailed, Unreadable
from ..formats.version import Release, release_in
from ..health.assessment import findings_against_holds
from ..nvidia import pci
from ..nvidia.cdi.probe import device_numbers, missing_paths, vendor_specs
from ..nvidia.cdi.spec import highest_cdi_version, host_path
from ..nvidia.claims import CDI, EVERY_GPU_HELD, RECORD, RECORDS, SPEC
from ..nvidia.gpu import GPU, MIG, Card, Gpu, MigDevice, mig_atom
from ..nvidia.mig.probe import Tables, device_uuids
from ..nvidia.mps import PIPE, SERVICE, is_managed_unit
from ..nvidia.smi.client import listed_gpus
from ..nvidia.smi.per_gpu import Row, query_gpu_rows
from ..nvidia.vfio import taken_gpus
from ..system.container_runtime import versions
from ..system.docker import CDI_QUERY, reads_cdi
from ..system.kernel.memory import node_ids, parse_total, read_count
from ..system.kernel.page_pools import HOST_POOLS_DIR, NODES_DIR, SIZE_1G, SIZE_2M, Size
from ..system.systemd.model import ADMIN_UNIT_DIR as UNITS
from ..system.systemd.probe import is_active
from ..tenants.account import read_tenants
from ..tenants.guests import read_record
from ..tenants.model import HOLDS, Kind
from ..tenants.qemu import running_domains
from ..tenants.table import Action
from ..units.container_toolkit.config import ACCEPT_VARIABLE, CDI_ONLY, CONFIG, parse_toolkit_config
from . import names
from .assignment import ALLOCATION, HOLD, KUBERNETES, Assignment, Section
from .cdi_edits import drop_devices_without_edits
from .cdi_spec import RELEASING_SPEC, hold_from_spec, spec_path
from .edits import edited_holds, leaving_holds
from .env_access import read_env_access
from .env_privacy import env_mode, env_path, parse_assigned_env
from .events import read_events
from .idle import expired_holds, holds_on
from .kubernetes_releases import pod_users, read_releases, unknown_users
from .offers import has_unknown_form, settled
from .passthrough import gpus_on_vfio
from .record import DAMAGED_SUFFIX, parse, record_path
from .rejected import with_rejected_holds
from .slices import read_controllers, read_slices
from .state import Held, Memory, Offer, Pool, State, Vendor

WSL = "/dev/dxg"  # replaces NVIDIA's device nodes on WSL

ENABLED = "Enabled"

MEMINFO = "/proc/meminfo"
HUGETLB = re.compile(r"^Hugetlb:\s+(\d+) kB", re.MULTILINE)


class HoldFile(NamedTuple):
    """One of a hold's files. `text` is None if it is missing, or unusable for the reason in `error`."""

    path: str
    text: str | None = None
    error: str = ""
    is_damaged: bool = False  # it is unusable, or has the wrong owner or mode


def probe(host: Host, section: Section, history: History) -> State:
    """Return the observed state, reading only the parts that the section needs.

    For an account other than root, the holds are read from their CDI specs alone.
    """
    root = host.uid() == 0
    observed = State(root, host.time(), history.boot_id, held=read_held(host, root))
    if host.predicted:
        observed = observed._replace(planned=tuple(change for change in section.planned if not change.waits))
    if root:
        observed = _with_root_state(host, observed)._replace(events=read_events(host) if section.reads_journal else ())
    observed = _with_offers(host, observed, section)
    section = settled(section, observed)
    wanted = with_rejected_holds(section, observed.held).assignments
    edited = edited_holds(section, observed.held)
    new = _to_bind(wanted, {name: held for name, held in observed.held.items() if name not in edited})
    leaving = leaving_holds(section, observed.held)
    if root:
        observed = with_env_access(host, observed, wanted)
        observed = _with_users(host, observed, [*edited, *leaving], _in_the_way(section, observed, new))
    has_passthrough = _has_passthrough(section, observed)
    if wanted or leaving:  # a hold that its container keeps is repaired too
        observed = with_devices(host, observed, history, wanted)
    elif has_passthrough or observed.releases or observed.lost_releases:
        observed = observed._replace(cards=deferred(read_cards, host), wsl=host.exists(WSL))
    if new or has_passthrough:
        observed = observed._replace(
            domains=deferred(running_domains, host), vfio=deferred(gpus_on_vfio, host), taken=deferred(taken_gpus, host)
        )
    if new and root:
        observed = _with_bind_obstacles(host, observed, history, new)
    observed = _with_capacity(host, observed, wanted, new)
    if any(entry.binding == KUBERNETES for entry in wanted):
        from .plugin_status import read_conditions

        observed = observed._replace(plugin_conditions=read_conditions(host))
    return _with_pods(host, observed)


def _to_bind(wanted: Sequence[Assignment], held: Mapping[str, Held]) -> list[Assignment]:
    """Return the assignments that have no readable hold."""
    return [entry for entry in wanted if entry.allocation not in held or held[entry.allocation].error]


def with_env_access(host: Host, observed: State, wanted: Sequence[Assignment] = ()) -> State:
    """Add the groups of the env files that have, or will have, an assignment's own lines."""
    private = [name for name, held in observed.held.items() if held.env or parse_assigned_env(held.env_text or "")]
    if not private and not any(entry.env for entry in wanted):
        return observed
    return observed._replace(env_access=deferred(read_env_access, host, private))


def _with_offers(host: Host, observed: State, section: Section) -> State:
    """Add what decides whether a hold with `count` keeps its devices."""
    if any(entry.requests or has_unknown_form(entry, section) for entry in section.assignments):
        observed = observed._replace(offers=deferred(read_offers, host))
    return _with_users(host, observed, _listed_again(section, observed), ()) if observed.root else observed


def _listed_again(section: Section, observed: State) -> list[str]:
    """Return the expired holds with `count` that this run lists. They choose again, unless their workload runs."""
    expired = {name for name, held in observed.held.items() if held.has_expired(observed.time, observed.boot_id)}
    return [it.allocation for it in section.assignments if it.requests and it.allocation in expired & section.listed]


def _in_the_way(section: Section, observed: State, new: Sequence[Assignment]) -> list[Held]:
    """Return the holds of which a pass must know whether they are idle."""
    guarded = [entry for entry in new if entry.allocation in section.guarded]
    if any(entry.requests for entry in guarded):
        return [held for held in observed.held.values() if held.binding == HOLD and not held.error]
    named = [device.id for entry in guarded for device in entry.devices]
    return [*expired_holds(section, observed), *holds_on(named, observed.held.values())]


def _with_users(host: Host, observed: State, leaving: Sequence[str], in_the_way: Sequence[Held]) -> State:
    if not (leaving or in_the_way):
        return observed
    from .users import Users  # not for a converged pass

    users = Users(host, observed.slices)
    return observed._replace(
        users={**observed.users, **{name: deferred(users.describe_workload, observed.held[name]) for name in leaving}},
        uses={held.allocation: deferred(users.describe_use, held) for held in in_the_way},
    )


def _has_passthrough(section: Section, observed: State) -> bool:
    return bool(section.passthrough or (is_known(observed.passed) and observed.passed))


def _with_bind_obstacles(host: Host, observed: State, history: History, new: Sequence[Assignment]) -> State:
    """Add what root checks before it binds: the runtimes, the GPUs' health, maintenance and other tenants."""
    from .maintenance import read_outage  # not for a converged pass

    action = Action.BIND_FOR_PODS
    if any(entry.binding == HOLD for entry in new):
        action = Action.BIND
        observed = observed._replace(
            docker_obstacle=deferred(_docker_obstacle, host, history),
            has_other_runtime=deferred(_has_other_runtime, host, history),
        )
    if any(entry.requests for entry in new):
        action = Action.BIND  # even for pods, the host chooses no device on which a pod works
        observed = observed._replace(nodes=deferred(_numa_nodes, host, observed.offers))
    return observed._replace(
        findings=deferred(findings_against_holds, host),
        outage=deferred(read_outage, host),
        tenants=deferred(read_tenants, host, action, set(Kind) - set(HOLDS)),
    )


def _numa_nodes(host: Host, offers: Sequence[Offer]) -> dict[str, int | None]:
    return {offer.gpu: pci.numa_node(host, offer.pci) for offer in offers}


def _with_capacity(host: Host, observed: State, wanted: Sequence[Assignment], new: Sequence[Assignment]) -> State:
    """Add the cgroup controllers if any hold has limits, and the host's memory if a new one has."""
    if any(entry.limits for entry in wanted) or any(held.limits for held in observed.held.values()):
        observed = observed._replace(controllers=deferred(read_controllers, host))
    if any(entry.limits for entry in new):
        observed = _with_memory(host, observed)
    return observed


def with_devices(host: Host, observed: State, history: History, wanted: tuple[Assignment, ...] = ()) -> State:
    """Add all that the CDI specs of the existing holds and of these assignments depend on."""
    observed = observed._replace(cards=deferred(read_cards, host), wsl=host.exists(WSL))
    # An existing hold keeps its binding, whatever its assignment says now.
    bindings = {entry.binding for entry in wanted} | {held.binding for held in observed.held.values()}
    if HOLD in bindings:
        observed = observed._replace(
            vendors=deferred(read_vendors, host),
            numbers=deferred(device_numbers, host),
            cdi_only=deferred(_is_cdi_only, host, history),
        )
    return observed._replace(
        runtimes=deferred(_runtimes, host), mps=has_mps(host), mps_pipe=deferred(host.exists, f"{PIPE}/control")
    )


def has_mps(host: Host) -> bool:
    """Return whether bcd's MPS service is installed."""
    return is_managed_unit(host.file(f"{UNITS}/{SERVICE}"))


def _runtimes(host: Host) -> dict[str, Release]:
    return {name: release for name, text in versions(host).items() if (release := release_in(text))}


def _is_cdi_only(host: Host, history: History) -> bool:
    """Whether NVIDIA_VISIBLE_DEVICES grants nothing here, or container-toolkit is about to write NVIDIA's spec."""
    toolkit = history.applied.get(CONTAINER_TOOLKIT)
    if toolkit is not None and toolkit.get("cdi") is not False:
        return True
    config = parse_toolkit_config(host.read(CONFIG) or "")
    runtime = config.get("nvidia-container-runtime")
    return config.get(CDI_ONLY[0]) is False or (isinstance(runtime, dict) and runtime.get("mode") == "cdi")


def _with_root_state(host: Host, observed: State) -> State:
    """Add the state files and slices, which only root's plan uses."""
    releases = read_releases(host)
    return observed._replace(
        slices=deferred(read_slices, host),
        names=read_names(host),
        passed=deferred(read_record, host),
        releases=releases.releases,
        releasing_specs=tuple(match[1] for match in map(RELEASING_SPEC.fullmatch, host.names(CDI)) if match),
        releases_error=releases.error,
        releases_text=releases.text,
        lost_releases=releases.lost,
    )


def _with_memory(host: Host, observed: State) -> State:
    try:
        return observed._replace(memory=read_memory(host))
    except StepFailed as error:
        return observed._replace(memory_error=error.message)


def _with_pods(host: Host, observed: State) -> State:
    """Add the users of the devices of pending releases and, if releases were lost, any unknown GPU users."""
    if not (observed.releases or observed.lost_releases):
        return observed

    releasing = tuple(dict.fromkeys(device.id for release in observed.releases for device in release.devices))
    observed = observed._replace(pods=deferred(pod_users, host, releasing))
    if not observed.lost_releases:
        return observed
    known = (*releasing, *(device.id for entry in observed.held.values() for device in entry.devices))
    return observed._replace(unknown_users=deferred(unknown_users, host, known))


def read_held(host: Host, root: bool = True) -> Mapping[str, Held]:
    """Return every hold by allocation, from its state file or else its CDI spec. Without `root`, read only specs."""
    matches = [SPEC.fullmatch(name) for name in host.names(CDI)]
    if root:
        matches += [RECORD.fullmatch(name) for name in host.names(RECORDS)]
    return {
        allocation: _read_hold(host, allocation, root)
        for allocation in sorted({match.group(1) for match in matches if match})
    }


def read_names(host: Host) -> dict[str, str]:
    """Return the text of each file with a hold's CDI name, or "" for a damaged one, by allocation."""
    allocations = [match[1] for match in map(names.NAME_FILE.fullmatch, host.names(CDI)) if match]
    files = {allocation: _read_hold_file(host, names.name_path(allocation), names.MODE) for allocation in allocations}
    return {allocation: "" if file.is_damaged else file.text or "" for allocation, file in files.items()}


def _read_hold(host: Host, allocation: str, root: bool) -> Held:
    path = record_path(allocation)
    if not ALLOCATION.fullmatch(allocation):
        problem = f"{spec_path(allocation)} or {path} has the invalid allocation id {allocation!r}"
        return Held(allocation, error=f"{problem}, so {EVERY_GPU_HELD}.")
    record = _read_hold_file(host, path, 0o600) if root else HoldFile(path)
    spec = _read_hold_file(host, spec_path(allocation), 0o644)
    env = _read_hold_file(host, env_path(allocation)) if root else HoldFile(env_path(allocation))
    damaged = tuple(file.path for file in (record, spec, env) if file.is_damaged)
    errors = [file.error for file in (record, spec) if file.error]
    unsaved = None
    if record.text is not None:
        hold = _hold_from_record(path, record.text, allocation)
        if not hold.error:
            return hold._replace(spec_text=spec.text, env_text=env.text, damaged_files=damaged)
        errors.append(hold.error)
        damaged = tuple(dict.fromkeys((path, *damaged)))
        copy, _error = _read_file(host, path + DAMAGED_SUFFIX)
        if copy != File(record.text, 0o600):
            unsaved = record.text
    hold = _hold_without_record(allocation, spec, env, errors)
    return hold._replace(env_text=env.text, damaged_files=damaged, damaged_text=unsaved)


def _hold_from_record(path: str, text: str, allocation: str) -> Held:
    """Return the hold in a state file, or one with `error`. Raise NewerState if a later release wrote the file."""
    try:
        hold = parse(path, text)
    except NewerState:
        raise
    except StepFailed as error:
        return Held(allocation, error=error.message)
    if hold.allocation != allocation:
        return Held(allocation, error=f"{path} is the state file of {hold.allocation}.")
    return hold


def _hold_without_record(allocation: str, spec: HoldFile, env: HoldFile, errors: list[str]) -> Held:
    """Return the hold in the CDI spec, or else one that has all the errors and so holds every GPU."""
    if spec.text is not None:
        hold = hold_from_spec(spec.path, spec.text, allocation)
        if not hold.error:
            return hold._replace(env=parse_assigned_env(env.text or ""))
        errors = [*errors, hold.error]
    message = " ".join(errors) or f"{spec.path} disappeared while it was being read."
    if EVERY_GPU_HELD not in message:
        message += f" As a result, {EVERY_GPU_HELD}."
    return Held(allocation, error=message, spec_text=spec.text)


def _read_hold_file(host: Host, path: str, mode: int | None = None) -> HoldFile:
    """Without `mode` it is an env file, whose mode follows from its text."""
    file, error = _read_file(host, path)
    if error:
        return HoldFile(path, error=error, is_damaged=True)
    if file is None:
        return HoldFile(path)
    return HoldFile(path, file.text, is_damaged=file.uid != 0 or file.mode != (mode or env_mode(file.text)))


def _read_file(host: Host, path: str) -> tuple[File | None, str]:
    """Return a file (None if it is missing) and the reason why it is unusable, if any."""
    try:
        file = host.file(path)
    except Unreadable as error:
        return None, error.message
    if file is not None and not file.regular:
        return file, f"{path} is not a regular file."
    return file, ""


def read_cards(host: Host) -> tuple[Card, ...]:
    """Return every GPU with its MIG devices. A GPU that does not respond has `error` set.

    Raise NotReady if GPUs are waiting for a driver, and StepFailed if nvidia-smi fails for all of them.
    """
    tables = Tables(host)
    listed = cache(lambda: {gpu.uuid: gpu.devices for gpu in listed_gpus(host)})  # needed only in MIG mode

    def devices(gpu: Gpu) -> Mapping[tuple[int, int], str]:
        return _mig_uuids(tables, gpu, listed().get(gpu.uuid, ()))

    gpus = []
    for gpu, row in query_gpu_rows(host):
        try:
            enabled = _mig_mode(gpu, row) == ENABLED
        except StepFailed as error:
            gpus.append(Card(gpu.uuid, gpu.pci, error=error.message))
            continue
        gpus.append(Card(gpu.uuid, gpu.pci, deferred(devices, gpu) if enabled else {}))
    return tuple(gpus)


def read_offers(host: Host) -> tuple[Offer, ...]:
    """Return the whole GPUs and the MIG devices. Raise as `read_cards` does."""
    tables = Tables(host)
    offers: list[Offer] = []
    for gpu, row in query_gpu_rows(host):
        whole = Offer(gpu.uuid, GPU, gpu.uuid, gpu.pci)
        try:
            if _mig_mode(gpu, row) != ENABLED:
                offers.append(whole)
                continue
            instances = sorted(tables.compute_instances(gpu.index), key=lambda ci: (ci.gi, ci.id))
        except StepFailed as error:
            offers.append(whole._replace(error=error.message))
            continue
        offers += [Offer(mig_atom(gpu.uuid, ci.gi, ci.id), MIG, gpu.uuid, gpu.pci, ci.profile_name) for ci in instances]
    return tuple(offers)


def _mig_mode(gpu: Gpu, row: Row) -> str:
    mode = row["mig.mode.current"]
    if mode not in (ENABLED, "Disabled", "[N/A]", "[Not Supported]"):
        raise StepFailed(f"nvidia-smi reports {mode} as the MIG mode of {gpu.uuid}. Check the kernel log.")
    return mode


def _mig_uuids(tables: Tables, gpu: Gpu, devices: tuple[MigDevice, ...]) -> Mapping[tuple[int, int], str]:
    """Return a GPU's MIG UUIDs by (GPU instance, compute instance)."""
    order = sorted(tables.compute_instances(gpu.index), key=lambda ci: (ci.gi, ci.id))
    return {(ci.gi, ci.id): uuid for ci, uuid in zip(order, device_uuids(gpu.index, order, devices))}


def read_memory(host: Host) -> Memory:
    """Read MemTotal, the size of the huge page pool, and the free 2 MiB and 1 GiB pages.

    Raise StepFailed if the kernel does not report them.
    """
    text = host.read(MEMINFO) or ""
    total = parse_total(text)
    if not total:
        raise StepFailed(f"{MEMINFO} has no MemTotal. Mount /proc.")
    return Memory(1024 * total, 1024 * _hugetlb(host, text), tuple(_pool(host, size) for size in (SIZE_2M, SIZE_1G)))


def _hugetlb(host: Host, meminfo: str) -> int:
    """Return the total size of huge pages in KiB. Sum the pools on kernels whose meminfo lacks it (up to 4.15)."""
    match = HUGETLB.search(meminfo)
    if match:
        return int(match.group(1))
    sizes = [(name, re.fullmatch(r"hugepages-(\d+)kB", name)) for name in host.names(HOST_POOLS_DIR)]
    return sum(
        int(size.group(1)) * _count(host, f"{HOST_POOLS_DIR}/{name}/nr_hugepages") for name, size in sizes if size
    )


def _pool(host: Host, size: Size) -> Pool:
    """Return the free pages of one size: host-wide, excluding reserved pages, and per NUMA node."""
    folder = f"{HOST_POOLS_DIR}/{size.folder}"
    free = _count(host, f"{folder}/free_hugepages") - _count(host, f"{folder}/resv_hugepages")
    nodes = {
        node: _count(host, f"{NODES_DIR}/node{node}/hugepages/{size.folder}/free_hugepages") for node in node_ids(host)
    }
    return Pool(size.kib, max(0, free), nodes)


def _count(host: Host, path: str) -> int:
    return read_count(host, path) or 0


def read_vendors(host: Host) -> tuple[Vendor, ...]:
    """Return NVIDIA's CDI specs in rising precedence, each with its missing paths.

    A runtime drops a whole file for one device without edits, but holds can still use the other devices' edits.
    """
    return tuple(inspect_vendor(host, Vendor(*vendor)) for vendor in vendor_specs(host, drop_devices_without_edits))


def inspect_vendor(host: Host, vendor: Vendor) -> Vendor:
    """Add the missing paths and the nodes' modes to a valid spec."""
    if vendor.spec is None:
        return vendor
    return vendor._replace(gone=missing_paths(host, vendor.spec), modes=_modes(host, vendor.spec))


def _modes(host: Host, spec: Any) -> dict[str, int]:
    """Return the modes that decide whether a container needs the spec's additionalGids; none if it has none."""
    layers = [spec.get("containerEdits") or {}, *(device["containerEdits"] for device in spec["devices"])]
    if not any(edits.get("additionalGids") for edits in layers):
        return {}
    nodes = (node for edits in layers for node in edits.get("deviceNodes") or ())
    paths = sorted({host_path(node) for node in nodes if "fileMode" not in node})
    return {path: file.mode for path in paths if (file := host.file(path)) is not None}


def _docker_obstacle(host: Host, history: History) -> str:
    """Return why the running Docker could not give a container a hold, and the fix; or "".

    Its daemon enables CDI only when it starts. A Docker that is not meant to have CDI can use the env file, for as long
    as the toolkit accepts its variable.
    """
    toolkit = history.applied.get(CONTAINER_TOOLKIT)
    named = (toolkit or {}).get("runtimes")
    release = release_in(versions(host).get("docker", ""))
    if not release or (named is not None and "docker" not in named):
        return ""
    is_closed = parse_toolkit_config(host.read(CONFIG) or "").get(ACCEPT_VARIABLE) is False
    supports_cdi = bool(highest_cdi_version("docker", release))
    awaits_cdi = supports_cdi and toolkit is not None and toolkit.get("cdi") is not False
    if not (is_closed or awaits_cdi) or not is_active(host, "docker.service"):
        return ""
    if not supports_cdi:
        return "This Docker does not support CDI. Upgrade it, or set cdiOnly: false in container-toolkit."
    if reads_cdi(host.ask(CDI_QUERY)) is not False:
        return ""
    if awaits_cdi:
        return "The running Docker has CDI off. Restart Docker, or stop its containers, and converge again."
    return "The running Docker has CDI off. Converge container-toolkit with cdi: true."


def _has_other_runtime(host: Host, history: History) -> bool:
    """Return whether another runtime could use a hold. Docker brings a containerd, which counts only if it is used."""
    names = {name for name, text in versions(host).items() if highest_cdi_version(name, release_in(text) or ())}
    named = history.applied.get(CONTAINER_TOOLKIT, {}).get("runtimes") or ()
    if "containerd" in names and ("containerd" in named or host.which("nerdctl") or host.which("kubelet")):
        return True
    return "podman" in names or "crio" in names
