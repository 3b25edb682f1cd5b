# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read what a host can do, whoever provides it: its devices, its schedulers' GPUs, its GPU clients and its mounts."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Mapping
from typing import Any

from ..engine.cached_host import CachedHost
from ..engine.host import Host
from ..engine.predicted_host import is_known
from ..errors import BcdError
from ..formats.pci_address import normalize_pci_address
from ..health.rdma import read_ports
from ..health.readings import read_gpus
from ..nvidia import pci
from ..nvidia.clients import Role, programs_of
from ..nvidia.console_cards import console_cards
from ..nvidia.driver import driver_gpus
from ..nvidia.fabric import fabric_states
from ..nvidia.gpu_users import device_holders
from ..nvidia.pods import has_dra_driver
from ..nvidia.smi.client import listed_gpus
from ..nvidia.smi.per_gpu import query_gpu_rows
from ..operations.clients.failures import find_failed
from ..operations.clients.storage import read_needed_mounts
from ..system.docker import read_containers
from ..system.kubernetes import cordon, dra
from ..system.kubernetes.kubelet import find_kubelet
from ..system.kubernetes.model import DOMAIN
from ..system.kubernetes.probe import read_cluster
from ..system.maintenance.abilities import Abilities
from ..system.maintenance.paused import CONTAINER, SERVICE, Entry
from ..system.maintenance.unverified import saved_baseline
from ..system.processes import Cgroup, list_pids, program_name, read_cgroup
from ..system.slurm.probe import find_clients, read_node
from ..system.systemd.boot import starts_at_boot
from ..system.systemd.model import ADMIN_UNIT_DIR
from ..tenants.pods import OWN_PLUGIN
from .control_node import working_programs
from .usable import read_healthy_devices

GPU_RESOURCE = re.compile(r"gpu|nvidia|\bmig\b", re.IGNORECASE)
UUID = re.compile(r"(?:GPU|MIG)-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
GRES = re.compile(r"(?:^|,)(gpu(?::[^:,(]+)*):(\d+)(?=[(,]|$)")
DISPLAY_SERVERS = frozenset(("Xorg", "X", "Xwayland", "gnome-shell", "kwin_wayland", "weston"))
DISPLAY_MANAGERS = frozenset(f"{name}.service" for name in ("gdm", "gdm3", "lightdm", "sddm"))
STARTS_AT_BOOT = ("always", "unless-stopped")
LASTING_PROGRAMS = programs_of(Role.DAEMON, Role.MONITOR, Role.AGENT)


def read_abilities(real: Host) -> Abilities:
    """Return the host's abilities. A source that cannot be read is empty, and is named in `errors`."""
    host = CachedHost(real)
    found = Abilities()
    of_gpus = (_with_gpus, _with_devices, _with_links, _with_kubelet, _with_node, _with_dra, _with_slurm, _with_clients)
    for add in (*of_gpus, _with_failed, _with_mounts, _with_ports, _with_control):
        try:
            found = add(host, found)
        except BcdError as error:
            if error.message not in found.errors:
                found = found._replace(errors=[*found.errors, error.message])
    return found


def _with_mounts(host: Host, found: Abilities) -> Abilities:
    return found._replace(mounts=read_needed_mounts(host))


def _with_ports(host: Host, found: Abilities) -> Abilities:
    ports = {f"{port.adapter}/{port.number}": port for port in read_ports(host)}
    active = {key: port.name for key, port in ports.items() if port.is_active}
    rates = {key: int(port.rate) for key, port in ports.items() if port.rate}
    return found._replace(active_ports=active, inactive_ports=[key for key in ports if key not in active], rates=rates)


def _with_control(host: Host, found: Abilities) -> Abilities:
    return found._replace(control=working_programs(host))


def _with_gpus(host: Host, found: Abilities) -> Abilities:
    """This needs no nvidia-smi, which fails between a driver's upgrade and the reboot.

    A card for the console does not count, because a newer driver may leave it behind.
    """
    on_bus = pci.gpus(host)
    console = console_cards([gpu for gpu in on_bus if not gpu.is_on_vfio], None)
    addresses = {normalize_pci_address(gpu.address) for gpu in console}
    count = sum(gpu.pci not in addresses for gpu in driver_gpus(host))
    return found._replace(gpus=count, passed_through=sum(gpu.is_on_vfio for gpu in on_bus))


def _with_devices(host: Host, found: Abilities) -> Abilities:
    if not found.gpus or not host.which("nvidia-smi"):  # the GPU Operator's driver container may have it
        return found
    return found._replace(
        mig=dict(Counter(device.profile for gpu in listed_gpus(host) for device in gpu.devices)),
        offered=dict.fromkeys(cuda_devices(host), False),
        joined=sum(gpu.state == "Completed" and not gpu.is_unregistered for gpu in fabric_states(host)),
    )


def _with_links(host: Host, found: Abilities) -> Abilities:
    """A link's generation is left out, because an idle GPU lowers it."""
    if not found.offered:
        return found
    readings = read_gpus(host)
    uuids = {address: uuid for address, uuid in readings.uuids.items() if address in readings.problems}
    return found._replace(
        lanes={uuid: readings.lanes[address] for address, uuid in uuids.items() if address in readings.lanes},
        slowdowns={uuid: readings.problems[address].get("slowdown", "") for address, uuid in uuids.items()},
    )


def cuda_devices(host: Host) -> dict[str, set[str]]:
    """Return the UUIDs that CUDA can use, for each GPU that has any."""
    in_mig_mode = [
        gpu.uuid for gpu, row in query_gpu_rows(host) if is_known(row) and row["mig.mode.current"] == "Enabled"
    ]
    devices = {}
    for gpu in listed_gpus(host):
        if gpu.devices:
            devices[gpu.uuid] = {device.uuid for device in gpu.devices}
        elif gpu.uuid not in in_mig_mode:
            devices[gpu.uuid] = {gpu.uuid}
    return devices


def _with_offers(host: Host, found: Abilities, text: str) -> Abilities:
    """Mark the GPUs whose devices the text names."""
    if not found.offered:
        return found
    named = set(UUID.findall(text))
    offered = {gpu: True for gpu, devices in cuda_devices(host).items() if devices <= named}
    return found._replace(offered={**found.offered, **offered})


def _foreign(host: Host, counts: Mapping[str, int]) -> dict[str, int]:
    own = re.findall(r"-resource=(\S+)", host.read(OWN_PLUGIN) or "")
    return {name: count for name, count in counts.items() if count and not name.startswith(DOMAIN) and name not in own}


def _with_kubelet(host: Host, found: Abilities) -> Abilities:
    kubelet = find_kubelet(host)
    if kubelet is None or not host.exists(kubelet.pod_resources_socket):
        return found
    healthy = [
        (resource, device)
        for resource, device in read_healthy_devices(host, kubelet)
        if GPU_RESOURCE.search(resource) or UUID.search(device)
    ]
    if found.offered:  # a plugin that was not restarted still offers the MIG devices that were destroyed
        existing = set().union(*cuda_devices(host).values())
        healthy = [
            (resource, device)
            for resource, device in healthy
            if existing.issuperset(UUID.findall(device)) or not device.startswith("MIG-")
        ]
    counts = _foreign(host, Counter(resource for resource, _device in healthy))
    names = " ".join(device for resource, device in healthy if resource in counts)
    return _with_offers(host, found._replace(kubelet=counts), names)


def _with_node(host: Host, found: Abilities) -> Abilities:
    if read_cluster(host, find_kubelet(host)) is None:
        return found._replace(is_worker=False)
    node = cordon.probe(host, None).node
    if node is None or not node.ready:  # its status may be that of the last boot
        return found
    counts = {
        name: count for name, count in node.allocatable.items() if GPU_RESOURCE.search(name) or name in found.kubelet
    }
    return found._replace(node=_foreign(host, counts))


def _with_dra(host: Host, found: Abilities) -> Abilities:
    kubelet = find_kubelet(host)
    joined = read_cluster(host, kubelet)
    if kubelet is None or joined is None:
        return found
    if not any(map(GPU_RESOURCE.search, host.names(dra.registration_socket(kubelet).rpartition("/")[0]))):
        return found
    by_driver: dict[str, list[dict[str, Any]]] = {}
    for published in dra.list_slices(host, joined, of_all_drivers=True):
        by_driver.setdefault(published["spec"]["driver"], []).append(published)
    for driver, slices in by_driver.items():  # slices outlast their driver
        if driver != dra.DRIVER and GPU_RESOURCE.search(driver) and has_dra_driver(host, kubelet, driver):
            found = found._replace(dra={**found.dra, driver: len(dra.device_names(slices))})
            found = _with_offers(host, found, json.dumps(slices))
    return found


def _with_slurm(host: Host, found: Abilities) -> Abilities:
    node = read_node(host, find_clients(host))
    counts: Counter[str] = Counter()
    for name, count in GRES.findall(node.gres if node else ""):
        counts[name] += int(count)
    return found._replace(slurm=dict(counts))


def _with_clients(host: Host, found: Abilities) -> Abilities:
    if not found.gpus:
        return found
    cgroups = {pid: read_cgroup(host, pid) for pid in list_pids(host)}
    services = {cgroup.service for cgroup in cgroups.values() if cgroup.service} | DISPLAY_MANAGERS
    enabled = {
        name for name in services if not name.startswith("bcd-") and starts_at_boot(host, name)
    }  # not the units'
    has_display_manager = host.link(f"{ADMIN_UNIT_DIR}/display-manager.service") or enabled & DISPLAY_MANAGERS
    containers = {
        container.id[:12]: container.name
        for container in read_containers(host)
        if container.restart_policy in STARTS_AT_BOOT
    }

    def owners(cgroup: Cgroup) -> set[str]:
        services = {f"service {cgroup.service}"} if cgroup.service in enabled else set()
        return services | ({f"container {containers[cgroup.container]}"} if cgroup.container in containers else set())

    clients = set()
    for pid, program in set().union(*device_holders(host).values()):
        cgroup = cgroups.get(pid, Cgroup())
        if program in DISPLAY_SERVERS and has_display_manager:
            clients.add("display")
        elif not cgroup.pod:
            clients.update(owners(cgroup))
        elif program in LASTING_PROGRAMS:
            clients.add(f"pod of {program}")
    running = clients.union(*map(owners, set(cgroups.values())))
    running.update(f"pod of {program_name(host, pid)}" for pid, cgroup in cgroups.items() if cgroup.pod)
    return found._replace(clients=sorted(clients), running=sorted(running))


def _with_failed(host: Host, found: Abilities) -> Abilities:
    """A pod is left out, because the kubelet starts its containers again without end."""
    missing = [name for name in saved_baseline(host)["abilities"].get("clients", ()) if name not in found.running]
    entries = [Entry(*name.split(" ", 1)) for name in missing if name.startswith((f"{SERVICE} ", f"{CONTAINER} "))]
    return found._replace(failed=[entry.title for entry in find_failed(host, entries)])
