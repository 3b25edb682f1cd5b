# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What else on a host depends on its MIG layout: the site's boot services, NVIDIA's device plugin and Slurm.

The plugin and slurmd list the devices once, when they start, and keep handing out those that a new layout destroyed.
So their PIDs are saved before a change, and the unit waits until those processes have ended.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...engine.predicted_host import deferred, is_known
from ...engine.step import Step, write
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...errors import Refused
from ...nvidia.gpu import Gpu
from ...nvidia.mig.layout_syntax import EMPTY, MIG_OFF, Layout
from ...nvidia.site_commands import MIG_OPTION, read_site_commands
from ...system.kubernetes.kubelet import DEVICE_PLUGINS
from ...system.systemd.probe import is_enabled_by_link
from ...tenants.account import read_tenants
from ...tenants.model import Kind, Tenant, ids_of

OUTDATED = "/run/bcd-hostconfig/mig-outdated-daemons"  # a PID on each line
MIG_MANAGER = "nvidia-mig-manager.service"  # of mig-parted, which DGX OS ships; by default it turns MIG off
PLUGIN, SLURMD = "nvidia-device-plugin", "slurmd"
DAEMONS = {PLUGIN[:15]: PLUGIN, "slurmd": SLURMD, "slurmd-wlm": SLURMD}  # by the kernel's name
RECREATE = (
    "In MIG mode, a container that requests a GPU by index, count or UUID gets none. Recreate it with a MIG device, "
    "such as 0:0."
)
ADVICE = {
    PLUGIN: "Delete its pod on this Node, and check that its migStrategy suits the layout.",
    SLURMD: (
        "Keep the node drained. List the new devices in gres.conf (with AutoDetect=nvml or the module slurm_gres), "
        "update the node's Gres=, and restart slurmctld and slurmd."
    ),
}


class Site(NamedTuple):
    """The fields from `daemons` on are read only if a GPU must change."""

    outdated: Mapping[str, str] = {}  # by PID, the daemons that started before the last change
    offered_whole: tuple[str, ...] = ()  # the GPUs in MIG mode that the plugin offers by their own UUIDs
    boot_conflicts: tuple[str, ...] = ()
    daemons: Mapping[str, str] = {}  # by PID, those that a change would outdate
    strategy: str = ""  # the plugin's migStrategy, if it is known
    offers: tuple[Tenant, ...] = ()  # the GPUs that device plugins offer
    has_gpu_containers: bool = False  # Docker has containers from --gpus, which may be stopped


def read_site(host: Host, layouts: list[Layout | None], changing: list[Gpu], in_mig_mode: list[str]) -> Site:
    """Read who depends on the GPUs. `layouts` has the layout of each, or None for one that bcd does not manage."""
    site = Site(_daemons_among(host, (host.read(OUTDATED) or "").split()))
    if in_mig_mode and is_known(whole := deferred(_offered_whole, host, in_mig_mode)):
        site = site._replace(offered_whole=whole)
    if changing or any(layout and layout.kind != MIG_OFF for layout in layouts):
        site = site._replace(boot_conflicts=read_boot_conflicts(host, all(layouts)))
    if not changing:
        return site
    daemons = _daemons_among(host, host.names("/proc"))
    if SLURMD in daemons.values():
        devices = [device for gpu in changing for device in ids_of(gpu)]
        if not any(tenant.has_any(devices) for tenant in _known_tenants(host, Kind.SITE_SLURM)):
            daemons = {pid: name for pid, name in daemons.items() if name != SLURMD}
    site = site._replace(daemons=daemons, has_gpu_containers=deferred(_has_gpu_containers, host) is True)
    for pid, name in daemons.items():
        if name == PLUGIN and is_known(strategy := deferred(_mig_strategy, host, pid)):
            site = site._replace(strategy=strategy, offers=_known_tenants(host, Kind.PLUGIN))
    return site


def _offered_whole(host: Host, uuids: list[str]) -> tuple[str, ...]:
    checkpoint = host.read(f"{DEVICE_PLUGINS}/kubelet_internal_checkpoint") or ""
    if not any(f'"{uuid}"' in checkpoint or f'"{uuid}::' in checkpoint for uuid in uuids):
        return ()
    from ...nvidia.pods import REPLICA, nvidia_plugin_sockets, read_registered  # not for a converged pass

    if not nvidia_plugin_sockets(host):
        return ()
    offered = {name.partition(REPLICA)[0] for names in read_registered(host).values() for name in names}
    return tuple(uuid for uuid in uuids if uuid in offered)


def _has_gpu_containers(host: Host) -> bool:
    from ...system.docker import read_containers  # not for a converged pass

    return any(container.uses_variable for container in read_containers(host))


def _known_tenants(host: Host, kind: Kind) -> tuple[Tenant, ...]:
    tenants = deferred(read_tenants, host, None, (kind,))
    return tenants if is_known(tenants) else ()


def _daemons_among(host: Host, pids: Iterable[str]) -> dict[str, str]:
    daemons = {}
    for pid in filter(str.isdecimal, pids):
        name = deferred(host.read, f"/proc/{pid}/comm")
        if is_known(name) and name and name.strip() in DAEMONS:
            daemons[pid] = DAEMONS[name.strip()]
    return daemons


def _mig_strategy(host: Host, pid: str) -> str:
    """Return the plugin's strategy, or "" if only its configuration file has it."""
    environment = host.read(f"/proc/{pid}/environ")
    words = f"{host.read(f'/proc/{pid}/cmdline')}\0{environment}"
    if match := re.search(r"\0(?:--?mig-strategy[=\0]|MIG_STRATEGY=)(\w+)", words):
        return match[1]
    if environment is None or re.search(r"\0(--?config-file|CONFIG_FILE=)", words):
        return ""
    return "none"


def read_boot_conflicts(host: Host, manages_all_gpus: bool) -> tuple[str, ...]:
    """Describe each service or script of the site that applies a MIG layout at boot."""
    paths = {command.path for command in read_site_commands(host, manages_all_gpus) if MIG_OPTION.search(command.line)}
    fixes = dict.fromkeys(sorted(paths), "remove its MIG commands")
    if deferred(is_enabled_by_link, host, MIG_MANAGER) is True:
        fixes[MIG_MANAGER] = f"run systemctl disable {MIG_MANAGER}"
    return tuple(
        f"{name} applies its own MIG layout at each boot. For bcd to manage the layout, {fix}."
        for name, fix in fixes.items()
    )


def refuse_conflicts(site: Site, layouts: Mapping[Gpu, Layout]) -> None:
    """Raise Refused if the next boot would undo these layouts, or the plugin could not offer their devices."""
    problems = list(site.boot_conflicts)
    if limit := _strategy_limit(site, layouts):
        problems.append(
            f"NVIDIA's device plugin runs with migStrategy {site.strategy}, which {limit}, so pods would get no GPU. "
            "Set its migStrategy to mixed, or stop it on this Node."
        )
    if problems:
        raise Refused(f"{UNIT}: {' '.join(problems)}")


def _strategy_limit(site: Site, layouts: Mapping[Gpu, Layout]) -> str:
    offered = [layout for gpu, layout in layouts.items() if any(offer.has_any(ids_of(gpu)) for offer in site.offers)]
    kinds = {layout.kind for layout in offered}
    profiles = {profile for layout in offered for profile, _count in layout.devices}
    if kinds <= {MIG_OFF}:
        return ""
    if site.strategy == "none":
        return "offers no MIG devices"
    if site.strategy == "single" and (kinds & {MIG_OFF, EMPTY} or len(profiles) > 1):
        return "needs one profile on all GPUs"
    return ""


def record_daemons(site: Site) -> tuple[Step, ...]:
    """Return the step that precedes a change, if any. It is held back together with the change."""
    daemons = {**site.outdated, **site.daemons}
    if daemons == site.outdated:
        return ()
    action = f"Record that {' and '.join(sorted(set(daemons.values())))} must restart for the new MIG layout"
    return (write(OUTDATED, "".join(f"{pid}\n" for pid in daemons), action, group=OUTDATED, disruption="gpu"),)


def describe_outdated(site: Site) -> list[str]:
    """Return a wait's message for each daemon that has to restart."""
    messages = [
        f"{UNIT}: {name} (PID {pid}) still hands out the devices of the old layout. {ADVICE[name]}"
        for pid, name in site.outdated.items()
    ]
    if site.offered_whole and PLUGIN not in site.outdated.values():
        messages.append(
            f"{UNIT}: NVIDIA's device plugin offers {', '.join(site.offered_whole)} whole despite MIG mode, so pods "
            "get no GPU. Set its migStrategy to mixed or single, and restart it."
        )
    return messages
