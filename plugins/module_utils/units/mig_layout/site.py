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
from ...nvidia.claims import SLURM_GRES
from ...nvidia.driver import driver_gpus
from ...nvidia.gpu import Gpu
from ...nvidia.mig.layout_syntax import EMPTY, MIG_OFF, Layout
from ...nvidia.site_commands import MIG_OPTION, read_site_commands
from ...system.kubernetes.kubelet import DEVICE_PLUGINS
from ...system.processes import list_pids, read_command, read_name
from ...system.systemd.boot import starts_at_boot
from ...tenants.account import read_tenants
from ...tenants.model import Kind, Tenant, ids_of
from ...tenants.waivers import Waivers, read_waivers

OUTDATED = "/run/bcd-hostconfig/mig-outdated-daemons"  # a PID on each line
MIG_MANAGER = "nvidia-mig-manager.service"  # of mig-parted, which DGX OS ships; by default it turns MIG off
PLUGIN = "nvidia-device-plugin"
SLURMD = "slurmd"
DAEMONS = {PLUGIN[:15]: PLUGIN, "slurmd": SLURMD, "slurmd-wlm": SLURMD}  # by the kernel's name
GRES_CONFS = ("/etc/slurm/gres.conf", "/etc/slurm-llnl/gres.conf", "/run/slurm/conf/gres.conf")
RECREATE = (
    "In MIG mode, a container that requests a whole GPU gets none. Remove each with docker rm, and recreate it after "
    "the change with a MIG device, such as 0:0."
)
ADMITS_PODS = (
    "NVIDIA's device plugin admits new pods until the Node is cordoned or the plugin is stopped (ignoreNewPods: true "
    "goes ahead anyway)"
)
ADVICE = {
    PLUGIN: "Delete its pod on this Node, and check that its migStrategy suits the layout.",
    SLURMD: (
        "With the node drained, set AutoDetect=nvml in gres.conf in place of its devices, or use the module slurm_gres."
        "\nThen update the node's Gres= in slurm.conf, and restart slurmctld and slurmd."
    ),
}


class StoppedContainer(NamedTuple):
    """A Docker container that requests a whole GPU. The leftover of a finished job does not block."""

    name: str
    gpu: str
    blocks: bool


class Site(NamedTuple):
    """The fields from `daemons` on are read only if a GPU must change."""

    outdated: Mapping[str, str] = {}  # by PID, the daemons that started before the last change
    offered_whole: tuple[str, ...] = ()  # the GPUs in MIG mode that the plugin offers by their own UUIDs
    listed_whole: tuple[str, ...] = ()  # the device files of GPUs in MIG mode that the site's gres.conf lists
    restarts_plugin: bool = False  # maintenance does, when it restores the GPU clients
    boot_conflicts: tuple[str, ...] = ()
    daemons: Mapping[str, str] = {}  # by PID, those that a change would outdate
    strategy: str = ""  # the plugin's migStrategy, if it is known
    offers: tuple[Tenant, ...] = ()  # the GPUs that device plugins offer
    admits_pods: bool = False  # the Node is in service, so the plugin would give the old devices to new pods
    stopped: tuple[StoppedContainer, ...] = ()

    def arriving_pods(self, gpu: Gpu) -> tuple[Tenant, ...]:
        """Return a tenant for the new pods that would fail once the GPU has other devices."""
        if self.admits_pods and any(offer.has_any(ids_of(gpu)) for offer in self.offers):
            return (Tenant(Kind.POD, "new pods", (gpu.uuid,), ADMITS_PODS),)
        return ()

    def blocking_containers(self, gpu: Gpu, layout: Layout) -> list[str]:
        """Return the names of the stopped containers that keep the GPU from entering MIG mode."""
        if layout.kind == MIG_OFF:
            return []
        return sorted(container.name for container in self.stopped if container.gpu == gpu.uuid and container.blocks)


def read_site(host: Host, layouts: list[Layout | None], changing: list[Gpu], in_mig_mode: list[str]) -> Site:
    """Read who depends on the GPUs. `layouts` has that of each with MIG, or None if bcd does not manage it."""
    site = _read_outdated(host, in_mig_mode)
    if changing or any(layout and layout.kind != MIG_OFF for layout in layouts):
        site = site._replace(boot_conflicts=read_boot_conflicts(host, all(layouts)))
    if not changing:
        return site
    site = site._replace(daemons=_affected_daemons(host, changing))
    whole_gpus = [gpu for gpu in changing if gpu.uuid not in in_mig_mode]
    if is_known(stopped := deferred(_stopped_containers, host, whole_gpus)):
        site = site._replace(stopped=stopped)
    site = _with_plugin_strategy(host, site)
    return site._replace(admits_pods=bool(site.offers) and deferred(_admits_pods, host) is True)


def _admits_pods(host: Host) -> bool:
    """A rollout that leaves the cordon to the site still restarts the plugin."""
    from ...tenants.pods import is_node_cordoned  # not for a converged pass

    return not (_restarts_plugin(host) or is_node_cordoned(host))


def _restarts_plugin(host: Host) -> bool:
    from ...system.maintenance.paused import LABEL, POD, read_pause

    pause = read_pause(host)
    return bool(pause.of_kind(POD) or pause.of_kind(LABEL))


def _read_outdated(host: Host, in_mig_mode: list[str]) -> Site:
    """Read who still hands out the devices of an earlier layout."""
    site = Site(_daemons_among(host, (host.read(OUTDATED) or "").split()))
    if in_mig_mode and is_known(whole := deferred(_offered_whole, host, in_mig_mode)):
        site = site._replace(offered_whole=whole)
    if in_mig_mode and is_known(listed := deferred(_listed_whole, host, in_mig_mode)):
        site = site._replace(listed_whole=listed)
    if site.outdated or site.offered_whole:
        site = site._replace(restarts_plugin=deferred(_restarts_plugin, host) is True)
    return site


def _affected_daemons(host: Host, changing: list[Gpu]) -> dict[str, str]:
    """Return the daemons that a change of these GPUs would outdate, by PID."""
    daemons = _daemons_among(host, map(str, list_pids(host)))
    if SLURMD in daemons.values() and not _has_site_slurm(host, changing):
        return {pid: name for pid, name in daemons.items() if name != SLURMD}
    return daemons


def _with_plugin_strategy(host: Host, site: Site) -> Site:
    for pid, name in site.daemons.items():
        if name == PLUGIN and is_known(strategy := deferred(_mig_strategy, host, pid)):
            site = site._replace(strategy=strategy, offers=_known_tenants(host, Kind.PLUGIN))
    return site


def outdated_plugins(host: Host) -> list[int]:
    """Return the PIDs of the device plugins that started before the last change."""
    daemons = _daemons_among(host, (host.read(OUTDATED) or "").split())
    return [int(pid) for pid, name in daemons.items() if name == PLUGIN]


def _offered_whole(host: Host, uuids: list[str]) -> tuple[str, ...]:
    checkpoint = host.read(f"{DEVICE_PLUGINS}/kubelet_internal_checkpoint") or ""
    if not any(f'"{uuid}"' in checkpoint or f'"{uuid}::' in checkpoint for uuid in uuids):
        return ()
    from ...nvidia.pods import REPLICA, nvidia_plugin_sockets, read_registered  # not for a converged pass

    if not nvidia_plugin_sockets(host):
        return ()
    offered = {name.partition(REPLICA)[0] for names in read_registered(host).values() for name in names}
    return tuple(uuid for uuid in uuids if uuid in offered)


def _listed_whole(host: Host, uuids: list[str]) -> tuple[str, ...]:
    """Only the usual paths are read, because asking systemd for slurmd's would cost each pass a process."""
    path = next(filter(host.exists, GRES_CONFS), "")
    if not path or host.exists(SLURM_GRES) or not starts_at_boot(host, "slurmd.service"):
        return ()
    from ...system.slurm.conf import conf_lines, in_hostlist, line_fields  # only for a Slurm node

    node = (host.read("/proc/sys/kernel/hostname") or "").strip().partition(".")[0]
    listed = []
    for fields in map(line_fields, conf_lines(host, path)):
        files = fields.get("file") or fields.get("files", "")
        if "nvidia-caps" not in files and in_hostlist(node, fields.get("nodename", node)):
            listed.append(files)
    nodes = [f"/dev/nvidia{gpu.minor}" for gpu in driver_gpus(host) if gpu.uuid in uuids]
    return tuple(name for name in nodes if in_hostlist(name, ",".join(listed)))


def _stopped_containers(host: Host, gpus: list[Gpu]) -> tuple[StoppedContainer, ...]:
    from ...system.docker import read_containers  # not for a converged pass

    is_waived = Waivers.CONTAINERS in read_waivers(host)
    return tuple(
        StoppedContainer(container.name, gpu.uuid, container.is_kept and not is_waived)
        for container in read_containers(host)
        for gpu in gpus
        if not container.is_running and {str(gpu.index), gpu.uuid}.intersection(container.devices)
    )


def _has_site_slurm(host: Host, gpus: list[Gpu]) -> bool:
    """Return whether a gres.conf that bcd does not update may have one of the GPUs."""
    if deferred(host.exists, SLURM_GRES) is not False:
        return False
    devices = [device for gpu in gpus for device in ids_of(gpu)]
    return any(tenant.has_any(devices) for tenant in _known_tenants(host, Kind.SITE_SLURM, Kind.SLURM_JOB))


def _known_tenants(host: Host, *kinds: Kind) -> tuple[Tenant, ...]:
    tenants = deferred(read_tenants, host, None, kinds)
    return tenants if is_known(tenants) else ()


def _daemons_among(host: Host, pids: Iterable[str]) -> dict[str, str]:
    daemons = {}
    for pid in filter(str.isdecimal, pids):
        name = deferred(read_name, host, pid)
        if is_known(name) and name in DAEMONS:
            daemons[pid] = DAEMONS[name]
    return daemons


def _mig_strategy(host: Host, pid: str) -> str:
    """Return the plugin's strategy, or "" if only its configuration file has it."""
    environment = host.read(f"/proc/{pid}/environ")
    words = f"{read_command(host, pid)}\0{environment}"
    if match := re.search(r"\0(?:--?mig-strategy[=\0]|MIG_STRATEGY=)(\w+)", words):
        return match[1]
    if environment is None or re.search(r"\0(--?config-file|CONFIG_FILE=)", words):
        return ""
    return "none"


def read_boot_conflicts(host: Host, manages_all_gpus: bool) -> tuple[str, ...]:
    """Describe each service or script of the site that applies a MIG layout at boot."""
    paths = {command.path for command in read_site_commands(host, manages_all_gpus) if MIG_OPTION.search(command.line)}
    fixes = dict.fromkeys(sorted(paths), "remove its MIG commands")
    if deferred(starts_at_boot, host, MIG_MANAGER) is True:
        fixes[MIG_MANAGER] = f"run systemctl disable {MIG_MANAGER}"
    return tuple(
        f"{name} applies its own MIG layout at each boot. For bcd to manage the layout, {fix}, and converge before the "
        "next boot."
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
        f"{UNIT}: {name} (PID {pid}) still hands out the devices of the old layout.\n{ADVICE[name]}"
        for pid, name in site.outdated.items()
        if not (name == PLUGIN and site.restarts_plugin)
    ]
    if site.offered_whole and PLUGIN not in site.outdated.values() and not site.restarts_plugin:
        messages.append(
            f"{UNIT}: NVIDIA's device plugin offers {', '.join(site.offered_whole)} whole despite MIG mode, so pods "
            "get no GPU.\nSet its migStrategy to mixed or single, and restart it."
        )
    return messages


def describe_slurm_wait(site: Site, is_changing: bool) -> str:
    """Return what the site has to do about its gres.conf, or ""."""
    if is_changing and SLURMD in site.daemons.values():
        return (
            f"{UNIT}: The new layout needs a change to your gres.conf or Gres=, which a rollout cannot make.\nDrain "
            "the node, run converge on it, and update Slurm as that run advises."
        )
    if site.listed_whole and not is_changing and SLURMD not in site.outdated.values():
        files = ", ".join(site.listed_whole)
        return f"{UNIT}: gres.conf still lists {files} despite MIG mode, so jobs get no GPU.\n{ADVICE[SLURMD]}"
    return ""
