# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the selected GPUs' functions, drivers and IOMMU groups, and who uses those that must move."""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred
from ...errors import NotReady, StepFailed
from ...formats.pci_address import normalize_pci_address
from ...formats.version import release_in
from ...installation import SCRIPT
from ...nvidia import mps, pci
from ...nvidia.blockers import DRM, ResetBlockers, stopped_programs
from ...nvidia.chips import is_vfio_driver
from ...nvidia.gpu import Gpu, Select, first_match
from ...nvidia.gpu_index import physical_gpus
from ...nvidia.gpu_users import device_holders
from ...nvidia.pci import BUS, VFIO_SCRIPT
from ...nvidia.smi.client import SETTINGS_FIELDS, SMI
from ...nvidia.smi.per_gpu import each_gpu
from ...nvidia.vfio import Taken, read_record
from ...system.kernel.modules import running_release
from ...system.systemd.probe import is_active, probe_systemd, probe_unit_file
from ...tenants.account import read_tenants
from ...tenants.imex import reset_blockers
from ...tenants.libvirt import defined_guests
from ...tenants.model import Kind, Tenant, describe, has_hold, ids_of, possible_ids
from ...tenants.table import Action, blockers, is_drainable
from ...tenants.waivers import Waivers, read_waivers
from .containers import dependent_containers
from .files import HOOK, IDENTITY_FUNCTION, RELOAD_LIBVIRT, SERVICE, WANTED_BY
from .owners import driverctl_owners, vfio_owners
from .settings import Settings
from .state import Card, Function, State, Users

GROUPS = "/sys/kernel/iommu_groups"
DRIVERS = "/sys/bus/pci/drivers"
CONSOLES = "/sys/class/vtconsole"
# A guest gets a group only if each member has no driver, or one that sets driver_managed_dma: VFIO's and these.
# Before Linux 5.19, a bridge could have any driver.
DRIVERS_WITHOUT_DMA = ("", "pci-stub", "pcieport")
PCI_BRIDGE = "0x0604"
BRIDGE_RULE_ENDED = (5, 19)
LIBVIRT_SERVICES = ("libvirtd.service", "virtqemud.service")
REMOVES_FRAMEBUFFER_SINCE = (6, 0)  # vfio-pci then evicts the firmware's framebuffer when it binds a VGA device
CONVENTIONAL_CONFIG_BYTES = 256  # such a device has no serial number
VARIANT = re.compile(r"^alias vfio_(pci:v000010DE\S+) (\w+)$", re.MULTILINE)


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the unit's files and GPUs. The users of a GPU are read only if it must move."""
    selects = settings.selects if settings else ()
    record = read_record(host)
    observed = State(
        probe_systemd(host),
        probe_unit_file(host, SERVICE, WANTED_BY),
        host.file(VFIO_SCRIPT),
        host.file(HOOK),
        record,
        has_program=bool(settings and settings.hook) and host.exists(SCRIPT),
    )
    may_lack_hook = observed.hook is None or RELOAD_LIBVIRT in history.follow_ups
    if observed.has_program and may_lack_hook and observed.systemd.running:
        observed = observed._replace(libvirt=tuple(name for name in LIBVIRT_SERVICES if is_active(host, name)))
    if not (selects or record):
        return observed
    identities = {address: _identity(host, address, taken.identity) for address, taken in record.items()}
    known = {address: _forget_if_replaced(taken, identities[address]) for address, taken in record.items()}
    gpus = physical_gpus(host, known)
    selected, dropped = _read_cards(host, gpus, selects, known)
    identities.update({card.gpu.pci: _identity(host, card.gpu.pci) for card in selected if card.gpu.pci not in record})
    return _with_cards(host, observed._replace(gpus=gpus, identities=identities), selected, dropped)


def _read_cards(
    host: Host, gpus: tuple[Gpu, ...], selects: tuple[Select, ...], known: Mapping[str, Taken]
) -> tuple[list[Card], list[Card]]:
    """Return the selected GPUs, and those of the state file that are no longer selected."""
    selected = []
    dropped = []
    for gpu in gpus:
        if first_match(selects, gpu) is not None:
            selected.append(_read_card(host, gpu, known.get(gpu.pci)))
        elif gpu.pci in known:
            dropped.append(_read_card(host, gpu, known[gpu.pci]))
    return selected, dropped


def _with_cards(host: Host, observed: State, selected: list[Card], dropped: list[Card]) -> State:
    """Add the GPUs with what keeps each from moving, and the drivers that a move needs."""
    openers = ResetBlockers()
    if any(card.is_on_nvidia for card in selected):
        openers = reset_blockers(host)
    return observed._replace(
        selected=tuple(_with_takeover(host, card, observed.gpus, openers) for card in selected),
        dropped=tuple(_with_return(host, card) for card in dropped),
        has_iommu=bool(host.names(GROUPS)),
        loaded=frozenset(host.names(DRIVERS)),
        has_nvidia=bool(dropped) and host.which(SMI) is not None,
        on_nvidia=frozenset(gpu.address for gpu in pci.gpus(host) if gpu.driver == "nvidia"),
        blockers=openers,
    )


def _value(host: Host, address: str, name: str) -> str:
    return (host.read(f"{BUS}/{address}/{name}") or "").strip()


def _link_name(host: Host, address: str, name: str) -> str:
    return (host.link(f"{BUS}/{address}/{name}") or "").rpartition("/")[2]


def _identity(host: Host, address: str, saved: str = "") -> str:
    """Return what the boot script reads for a GPU. One that has its override has been compared in this boot."""
    device = _value(host, address, "device")
    if saved and saved.startswith(device) and is_vfio_driver(_value(host, address, "driver_override")):
        return saved
    if (host.size(f"{BUS}/{address}/config") or 0) <= CONVENTIONAL_CONFIG_BYTES:
        return device
    answer = host.ask(("sh", "-c", f'{IDENTITY_FUNCTION}identity "$1"', "identity", address))
    if answer.rc or answer.err:
        raise StepFailed(f"Cannot read the serial number of GPU {address}: {answer.err.strip()}. Check the kernel log.")
    return answer.out.strip()


def _forget_if_replaced(taken: Taken, identity: str) -> Taken:
    """Return the entry, without its GPU's names and drivers if the address has another GPU now."""
    if taken.identity in ("", identity):
        return taken
    return Taken(taken.gpu._replace(uuid="", name=""), dict.fromkeys(taken.drivers, ""))


def _read_card(host: Host, gpu: Gpu, taken: Taken | None) -> Card:
    group = _link_name(host, gpu.pci, "iommu_group")
    members = host.names(f"{GROUPS}/{group}/devices") if group else ()
    saved = taken.drivers if taken else {}
    candidates = {gpu.pci, *saved, *(name for name in members if name[:-1] == gpu.pci[:-1])}
    own = [name for name in sorted(candidates) if _value(host, name, "vendor") == pci.NVIDIA]
    functions = tuple(_read_function(host, address, saved.get(address, "")) for address in own)
    strangers = {name: driver for name in members if name not in own if (driver := _host_driver(host, group, name))}
    return Card(gpu, group, functions, strangers)


def _host_driver(host: Host, group: str, name: str) -> str:
    """Return the driver of a group's member, of any bus, if it keeps the group from a guest."""
    link = host.link(f"{BUS}/{name}/driver") or host.link(f"{GROUPS}/{group}/devices/{name}/driver") or ""
    driver = link.rpartition("/")[2]
    if driver in DRIVERS_WITHOUT_DMA or is_vfio_driver(driver):
        return ""
    is_bridge = _value(host, name, "class").startswith(PCI_BRIDGE)
    return "" if is_bridge and (release_in(running_release(host)) or ()) < BRIDGE_RULE_ENDED else driver


def _with_takeover(host: Host, card: Card, gpus: tuple[Gpu, ...], openers: ResetBlockers) -> Card:
    """Add what keeps a selected GPU from vfio-pci."""
    addresses = [function.address for function in card.functions]
    owners = tuple(owner for address in addresses for owner in driverctl_owners(host, address, to_vfio=False))
    card = card._replace(owners=owners, keeps_framebuffer=_keeps_framebuffer(host, card.gpu.pci))
    if card.is_on_vfio:
        return card
    users = deferred(_host_users, host, card, gpus, openers)
    return card._replace(users=users, guests=deferred(defined_guests, host, addresses))


def _with_return(host: Host, card: Card) -> Card:
    """Add what keeps a dropped GPU on vfio-pci."""
    bound = [function.address for function in card.functions if function.is_on_vfio]
    return card._replace(
        owners=tuple(owner for address in bound for owner in vfio_owners(host, address)),
        guests=deferred(defined_guests, host, bound),
        users=deferred(_guest_users, host, card),
    )


def _read_function(host: Host, address: str, saved: str) -> Function:
    driver = _link_name(host, address, "driver")
    target = driver if is_vfio_driver(driver) else saved or _vfio_driver(host, address)
    return Function(address, driver, _value(host, address, "driver_override").replace("(null)", ""), target)


def _vfio_driver(host: Host, address: str) -> str:
    """Return the kernel's variant driver for the device, as a GH200 needs, or else vfio-pci."""
    aliases = VARIANT.findall(host.read(f"/lib/modules/{running_release(host)}/modules.alias") or "")
    modalias = _value(host, address, "modalias")
    return next((module for pattern, module in aliases if fnmatchcase(modalias, pattern)), "vfio-pci")


def _guest_users(host: Host, card: Card) -> Users:
    guests = blockers(read_tenants(host, Action.TAKE_FROM_VFIO), Action.TAKE_FROM_VFIO, ids_of(card.gpu))
    return Users(tuple(guest.description for guest in guests))


def _desktop_users(host: Host, card: Card) -> list[str]:
    """Describe the processes that have the card's display or sound devices open."""
    patterns = []
    for function in card.functions:
        folder = f"{BUS}/{function.address}"
        patterns += [f"/dev/dri/{name}" for name in host.names(f"{folder}/drm")]
        for name in host.names(f"{folder}/sound"):
            number = name.removeprefix("card")
            patterns += [f"/dev/snd/*C{number}", f"/dev/snd/*C{number}D*"]
    if not patterns:
        return []
    users = []
    for node, holders in device_holders(host, ("/dev/dri/", "/dev/snd/")).items():
        if any(fnmatchcase(node, pattern) for pattern in patterns):
            users += [f"process {holder.pid} ({holder.program}) has {node} open" for holder in holders]
    return users


def _host_users(host: Host, card: Card, gpus: tuple[Gpu, ...], openers: ResetBlockers) -> Users:
    """Find everything that would lose the GPU, or make the kernel wait forever for it to be closed."""
    address = card.gpu.pci
    tenants = read_tenants(host, Action.MOVE_TO_VFIO)
    waivers = Waivers.NONE if card.is_on_nvidia else Waivers.LISTING
    found = blockers(tenants, Action.MOVE_TO_VFIO, possible_ids(card.gpu, gpus, tenants), waivers)
    services = [user for user in found if user.kind is Kind.SERVICE]
    others = describe(user for user in found if user not in services)
    busy = _desktop_users(host, card)
    if _value(host, address, "sriov_numvfs") not in ("", "0"):
        busy.append("it has SR-IOV virtual functions")
    types = f"{BUS}/{address}/mdev_supported_types"
    if any(host.names(f"{types}/{name}/devices") for name in host.names(types)):
        busy.append("it has vGPUs")
    users = _driver_users(host, card.gpu, openers, services) if card.is_on_nvidia else Users()
    busy += users.busy
    if names := ", ".join(users.containers):
        busy.append(f"these containers would not get the GPUs that they request: {names} (recreate them with others)")
    if _shows_console(host, address):
        users = users._replace(resident=(*users.resident, "it shows the host's console, which goes dark when it moves"))
    awaits_site = any(user.kind in (Kind.SITE_SLURM, Kind.GPU_CONTAINER) and not user.pod for user in found)
    return users._replace(
        busy=tuple(dict.fromkeys(filter(None, (others, *busy)))),
        is_held=has_hold(found),
        is_drainable=not (busy or awaits_site) and is_drainable(found, tenants),
    )


def _shows_console(host: Host, address: str) -> bool:
    if _value(host, address, "boot_vga") != "1" and "fb0" not in host.names(f"{BUS}/{address}/graphics"):
        return False
    return any(
        "frame buffer" in (host.read(f"{CONSOLES}/{name}/name") or "") and host.read(f"{CONSOLES}/{name}/bind") == "1\n"
        for name in host.names(CONSOLES)
    )


def _keeps_framebuffer(host: Host, address: str) -> bool:
    if (release_in(running_release(host)) or ()) >= REMOVES_FRAMEBUFFER_SINCE:
        return False
    is_firmware = "-framebuffer." in (host.link("/sys/class/graphics/fb0/device") or "")  # efi-, simple- or vesa-
    return is_firmware and _shows_console(host, address)


def _driver_users(host: Host, selected: Gpu, openers: ResetBlockers, services: list[Tenant]) -> Users:
    """Find the services that have a GPU of the NVIDIA driver open, except those that the unit stops for the move."""
    rows = {normalize_pci_address(gpu.pci): (gpu, row) for gpu, row in each_gpu(host, SETTINGS_FIELDS)}
    if normalize_pci_address(selected.pci) not in rows:
        raise NotReady(f"nvidia-smi does not list GPU {selected.pci}, so its users are unknown. Check the kernel log.")
    gpu, row = rows[normalize_pci_address(selected.pci)]
    busy = []
    resident = []
    served = mps.served_gpus(probe_unit_file(host, mps.SERVICE, mps.WANTED_BY).file)
    if gpu.uuid in served and is_active(host, mps.SERVICE):
        busy.append(f"{mps.SERVICE} serves it")
    if openers.drm:
        resident.append(f"{DRM} is in use")
    stopped = stopped_programs(openers)
    for service in services:
        if service.program in stopped:
            continue
        if service.program == SMI:
            busy.append(service.description)
        else:
            resident.append(service.description)
    users = Users(tuple(busy), tuple(resident), row["persistence_mode"] == "Enabled")
    return _with_containers(host, users, gpu)


def _with_containers(host: Host, users: Users, gpu: Gpu) -> Users:
    containers = dependent_containers(host, gpu)
    running = [container.name for container in containers if container.is_running]
    stopped = [container.name for container in containers if container.is_kept and not container.is_running]
    if Waivers.CONTAINERS in read_waivers(host):
        running = []
    return users._replace(containers=tuple(sorted(running)), stopped_containers=tuple(sorted(stopped)))
