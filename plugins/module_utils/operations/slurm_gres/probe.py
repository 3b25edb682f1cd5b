# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validate the options of slurm_gres, and read the devices, the files, slurmd and the Slurm node."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...errors import Refused
from ...formats.gpu_selector import selector_advice
from ...holds.passthrough import gpus_on_vfio
from ...nvidia import pci
from ...nvidia.clients import is_service_program
from ...nvidia.console_cards import read_skipped_console
from ...nvidia.gpu import Gpu, Select, is_atom, parent_gpu, parse_selects
from ...nvidia.smi.client import SMI
from ...system.processes import read_cgroup
from ...system.slurm import drain
from ...system.slurm.conf import conf_lines, configured_gres, constrains_devices, in_hostlist, is_loaded, task_prolog
from ...system.slurm.daemon import SERVICE, read_processes
from ...system.slurm.probe import has_slurmd
from ...system.systemd.model import Systemd
from ...system.systemd.probe import has_unit, probe_systemd, unit_state
from ...tenants.account import read_tenants
from ...tenants.model import Kind, Tenant
from ...tenants.table import Action
from .devices import Choice, Inventory, Resource, choose_free, follow_layouts, read_inventory, with_owners
from .files import DROP_IN, PAUSE, PROLOG, block_uuids, gpu_lines
from .location import Location, beside, read_location
from .record import Record, read_record
from .type_names import Site, adopt, check_types, read_site, rename

STOPPED = ("inactive", "failed")


class Settings(NamedTuple):
    """The module's options. An empty `path` stands for a pass, which follows the goal in the state file."""

    path: str = ""
    leaving: bool = False
    take_over: bool = False
    # For these, None keeps the value of the state file.
    exclude: tuple[Select, ...] | None = None
    exclude_devices: tuple[str, ...] | None = None
    types: Mapping[str, str] | None = None

    def applied_to(self, record: Record) -> Record:
        """Return the goal with the options that the task names."""
        options = {"exclude": self.exclude, "exclude_devices": self.exclude_devices, "types": self.types}
        named: dict[str, Any] = {name: value for name, value in options.items() if value is not None}
        return record._replace(take_over=self.take_over, leaving=self.leaving, **named)


class State(NamedTuple):
    """One probe. A field that can fail may be an Unknown value. The default stands for a host with nothing to do."""

    path: str = ""
    record: Record | None = None
    inventory: Mapping[Gpu, Sequence[Resource]] = {}
    tenants: tuple[Tenant, ...] = ()  # read only if Slurm is to get another device
    has_vfio: bool = False  # a GPU is on vfio-pci
    on_bus: int = 0  # the number of GPUs, whatever their driver
    slurm: drain.State = drain.State()
    conf: File | None = None
    included: tuple[str, ...] = ()  # GPU lines of the files that gres.conf includes
    prolog: File | None = None
    drop_in: File | None = None
    location: Location = Location()
    has_slurm_conf: bool = False
    runs_prolog: bool = False  # slurm.conf's TaskProlog is bcd's, or a script that names it
    is_constrained: bool = False  # by ConstrainDevices
    gres: tuple[str, ...] = ()  # the values that must have Slurm's GPUs before slurmd can register
    site: Site = Site()  # read only if there is no state file
    systemd: Systemd = Systemd(False)
    slurmd: str = ""  # the service's ActiveState, or "" without one
    is_paused: bool = False  # no boot starts slurmd
    smi: str = ""
    time: int = 0

    @property
    def conf_text(self) -> str:
        """The text of gres.conf, or "" without the file."""
        return self.conf.text if self.conf else ""


def check(options: Mapping[str, Any]) -> Settings:
    """Convert the module's options, or none for a pass. Raises Refused."""
    if not options:
        return Settings()
    path = options["path"]
    if not re.fullmatch(r"(/[\w.+-]+)+/gres\.conf", path) or posixpath.normpath(path) != path:
        raise Refused(f"Invalid path {path!r}: use the absolute path of gres.conf, such as /etc/slurm/gres.conf.")
    exclude = None if options["exclude"] is None else parse_selects(options["exclude"], "exclude")
    devices = None if options["exclude_devices"] is None else tuple(options["exclude_devices"])
    for name in devices or ():  # on a host with a GPU on vfio-pci, nothing else would notice it
        if not name.startswith(("GPU-", "MIG-")) and (advice := selector_advice(name.partition("/")[0])):
            raise Refused(f"Invalid exclude_devices entry {name!r}: name one device in each entry. {advice}")
    types = None if options.get("types") is None else check_types(options["types"])
    return Settings(path, options["state"] == "absent", options["take_over"], exclude, devices, types)


def probe(host: Host, settings: Settings, _history: History) -> State:
    """Read the host. Raises Refused if Slurm's devices are in another file than the one in the options."""
    record = read_record(host)
    path = _conf_path(host, settings, record)
    if path is None:
        return State(on_bus=len(pci.gpus(host)) - len(read_skipped_console(host)) if settings.path else 0)
    systemd = probe_systemd(host)
    slurmd = ""
    if has_unit(host, SERVICE) and systemd.running:
        slurmd = unit_state(host, SERVICE)
    slurm = _read_slurm(host, record, slurmd)
    location = read_location(host, path)
    counts_gpus = settings.path and settings.applied_to(record or Record(path)).has_indexes
    observed = State(
        path=path,
        record=record,
        inventory=_read_devices(host, settings, record),
        has_vfio=bool(gpus_on_vfio(host)),
        on_bus=len(pci.gpus(host)) if counts_gpus else 0,
        slurm=slurm,
        conf=host.file(path),
        included=deferred(_included_gpu_lines, host, path, slurm),
        prolog=host.file(beside(path, PROLOG)),
        drop_in=host.file(DROP_IN),
        location=location,
        has_slurm_conf=host.exists(location.slurm_conf),
        runs_prolog=deferred(_runs_prolog, host, location.slurm_conf, beside(path, PROLOG)) is True,
        is_constrained=deferred(constrains_devices, host, location.slurm_conf) is True,
        gres=deferred(_read_gres, host, location.slurm_conf, slurm),
        site=Site() if record else deferred(lambda: read_site(host, path, location.slurm_conf, slurm.node)),
        systemd=systemd,
        slurmd=slurmd,
        is_paused=host.exists(PAUSE),
        smi=host.which(SMI) or f"/usr/bin/{SMI}",
        time=host.time(),
    )
    return _with_running_work(host, settings, observed)


def _conf_path(host: Host, settings: Settings, record: Record | None) -> str | None:
    """Return the path of gres.conf, or None if there is nothing to do."""
    if record:
        if settings.path not in ("", record.path):
            raise Refused(
                f"Slurm's GPUs are in {record.path}, not {settings.path}. Run with that path and state: absent."
            )
        return record.path
    if settings.path and has_slurmd(host):
        return settings.path
    return None


def _read_slurm(host: Host, record: Record | None, slurmd: str) -> drain.State:
    slurm: drain.State = deferred(drain.probe, host)
    if record is None and not is_known(slurm) and slurmd in STOPPED and not any(read_processes(host)):
        return drain.State()  # a new cluster's slurmctld may be waiting for the result
    return slurm


def _read_devices(host: Host, settings: Settings, record: Record | None) -> Inventory:
    """A removal needs no GPU to respond if the state file lists Slurm's devices."""
    if record:
        is_leaving = settings.leaving if settings.path else record.leaving
        if is_leaving:
            return {}
    inventory: Inventory = deferred(read_inventory, host)
    return inventory


def choose(settings: Settings, observed: State) -> tuple[Record, Choice]:
    """Return the goal and its devices. Raises Refused for an invalid exclusion or ambiguous type names."""
    goal = observed.record or Record(observed.path)
    if settings.path:
        goal = settings.applied_to(goal)
    if goal.leaving:
        choice = Choice({}, (), {})
    elif settings.path:
        choice = choose_free(observed.inventory, goal.exclude, goal.exclude_devices, observed.has_vfio)
        if 0 < observed.on_bus < goal.numbered and choice.shares.keys() - goal.gpus.keys():
            raise Refused(
                "A GPU has left the PCI bus, so an excluded index may now mean another GPU. Check the host, or exclude "
                "by PCI address or UUID."
            )
        goal = goal._replace(numbered=observed.on_bus and max(observed.on_bus, goal.numbered))
        if not observed.record:
            others = [device for device in known_devices(observed) if device not in choice.given]
            has_block = bool(observed.conf and block_uuids(observed.conf.text))
            goal = adopt(goal, observed.site, choice.given, others, has_block)
    else:
        choice = follow_layouts(observed.inventory, goal.gpus)
    return goal._replace(gpus=choice.shares), rename(goal, choice)


def known_devices(observed: State) -> list[Resource]:
    """Return the devices of the GPUs that respond."""
    return [device for resources in observed.inventory.values() if is_known(resources) for device in resources]


def new_devices(observed: State, choice: Choice) -> list[str]:
    """Return the ids under which others may use the chosen devices that gres.conf does not have yet."""
    listed = block_uuids(observed.conf_text)
    return [name for device in choice.given if device.uuid not in listed for name in (device.id, device.pci)]


def _with_running_work(host: Host, settings: Settings, observed: State) -> State:
    """Add what runs on the GPUs, but only if Slurm is to get another device. A guest's GPU is not free for Slurm."""
    new = deferred(lambda: new_devices(observed, choose(settings, observed)[1]))
    if not (is_known(new) and new):
        return observed
    # A plugin's offer keeps Slurm from further GPUs, but not from new MIG devices of those that it has.
    had = observed.record.gpus if observed.record else {}
    gets_gpu = any(parent_gpu(name) not in had for name in new if is_atom(name))
    kinds = set(Kind)
    if not gets_gpu:
        kinds.remove(Kind.PLUGIN)
    tenants = deferred(_read_other_tenants, host, observed.slurm, kinds)
    guests = []
    if is_known(tenants):
        guests = [tenant for tenant in tenants if tenant.kind is Kind.GUEST and not tenant.unreadable]
    return observed._replace(inventory=with_owners(observed.inventory, guests), tenants=tenants)


def _read_other_tenants(host: Host, slurm: drain.State, kinds: set[Kind]) -> tuple[Tenant, ...]:
    """Return the tenants without monitors, and without the processes that will end with Slurm's jobs."""
    may_have_jobs = not is_known(slurm) or bool(slurm.node and slurm.node.busy)

    def is_exempt(process: Tenant) -> bool:
        return is_service_program(process.program) or (may_have_jobs and read_cgroup(host, process.pid).is_of_slurm)

    tenants = read_tenants(host, Action.GIVE_TO_SLURM, kinds)
    return tuple(tenant for tenant in tenants if not (tenant.kind is Kind.PROCESS and tenant.pid and is_exempt(tenant)))


def _included_gpu_lines(host: Host, path: str, slurm: drain.State) -> tuple[str, ...]:
    """Return the lines of the files that gres.conf includes which may offer GPUs on this node."""
    node = slurm.node.name if is_known(slurm) and slurm.node else ""
    own = set(conf_lines(host, path, 0))
    lines = [line for line in conf_lines(host, path) if line not in own and gpu_lines(line)]
    nodes = [re.search(r'(?i)\bNodeName\s*=\s*"?([^\s"]+)', line) for line in lines]
    return tuple(line for line, names in zip(lines, nodes) if not (node and names) or in_hostlist(node, names[1]))


def _read_gres(host: Host, path: str, slurm: drain.State) -> tuple[str, ...]:
    """Return the node's Gres in this host's slurm.conf, and in slurmctld unless that has loaded the same file.

    A restarted slurmctld still shows the GPUs from its saved state, until slurmd registers.
    """
    if slurm.node is None:
        return ()
    local = configured_gres(host, path, slurm.node.name)
    if local is None:
        return (slurm.node.gres,)
    return (local,) if local == slurm.node.gres or is_loaded(host, slurm.clients) else (local, slurm.node.gres)


def _runs_prolog(host: Host, slurm_conf: str, prolog: str) -> bool:
    configured = task_prolog(host, slurm_conf)
    if configured in ("", prolog):
        return bool(configured)
    return host.link(configured) == prolog or PROLOG in re.sub(r"(?m)^\s*#.*", "", host.read(configured) or "")
