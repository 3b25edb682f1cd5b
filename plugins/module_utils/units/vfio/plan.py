# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the moves of GPUs to vfio-pci and back, the boot service and the libvirt hook.

A GPU enters the state file before it moves and leaves it after it is back, so an interrupted pass forgets none.
"""

from __future__ import annotations

from collections.abc import Mapping

from ...engine.codes import Disruption
from ...engine.file_steps import ensure_absent, ensure_file, file_matches
from ...engine.plan import History, Plan, PlanBuilder, follow_up
from ...engine.predicted_host import is_known
from ...engine.step import Effect, Step, fail, remove, run, set_value
from ...engine.unit_names import IOMMU, KERNEL_ARGUMENTS
from ...engine.unit_names import VFIO as UNIT
from ...errors import Refused
from ...installation import SCRIPT
from ...nvidia.blockers import restore_reset_blockers, stop_reset_blockers
from ...nvidia.chips import is_vfio_driver
from ...nvidia.gpu import EVERY_GPU, describe_unmatched, is_address, is_unmatched
from ...nvidia.gpu_index import moved_gpu
from ...nvidia.pci import BUS, VFIO_SCRIPT
from ...nvidia.smi.client import SMI
from ...nvidia.vfio import FILE, RECORD, Taken
from ...system.systemd import steps as systemd
from ...tenants.model import ids_of
from .files import HOOK, HOOK_TEXT, RELOAD_LIBVIRT, SERVICE, SERVICE_TEXT, UNBIND_SCRIPT, render_script
from .settings import Settings
from .state import Card, Function, State

TIMEOUT = 120.0  # seconds


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Take the selected GPUs that are free, and give back the others that no virtual machine has."""
    builder = PlanBuilder()
    is_ready = _check_selectors(builder, settings, observed) and _check_iommu(builder, observed, history)
    with builder.group(HOOK):
        _plan_hook(builder, settings.hook, observed, history)
    if not is_ready:
        return builder.plan()
    admitted, moving = _admit(builder, observed, history)
    taken = _taken_gpus(observed, admitted)
    for cards in _by_group(observed.dropped):
        with builder.group(cards[0].gpu.pci):
            if _may_give_back(builder, cards, observed) and _give_back(builder, cards, observed, history):
                for card in cards:
                    del taken[card.gpu.pci]
    _plan_files(builder, observed, taken, history, [card for card in admitted if not card.is_on_vfio])
    _plan_moves(builder, moving, observed, history)
    return builder.plan()


def _taken_gpus(observed: State, admitted: list[Card]) -> dict[str, Taken]:
    """Return the state file's entries for the recorded GPUs that are still on the bus, and for the admitted ones."""
    on_bus = {gpu.pci for gpu in observed.gpus}
    taken = {
        address: entry._replace(identity=entry.identity or observed.identities[address])
        for address, entry in observed.record.items()
        if address in on_bus
    }
    for card in observed.selected:  # without the script, holds ignore the state file and may have taken the GPU
        if observed.script is None and not any(map(_is_reserved, card.functions)):
            taken.pop(card.gpu.pci, None)
    for card in admitted:
        drivers = {function.address: function.target for function in card.functions}
        taken[card.gpu.pci] = Taken(card.gpu, drivers, observed.identities[card.gpu.pci])
    return taken


def _plan_moves(builder: PlanBuilder, moving: list[Card], observed: State, history: History) -> None:
    """Move the GPUs to vfio-pci, with the services that have them open stopped meanwhile."""
    stopped = _close_gpus(builder, observed, [card for card in moving if card.is_on_nvidia])
    for driver in sorted({function.target for card in moving for function in card.functions} - observed.loaded):
        builder.add(run(("modprobe", "--", driver), f"Load kernel module {driver}", barrier=True))
    for card in moving:
        with builder.group(card.gpu.pci):
            _take(builder, card)
    if observed.on_nvidia - {card.gpu.pci for card in moving if card.gpu.pci not in history.failed}:
        restore_reset_blockers(builder, stopped, history)  # they fail to start without a GPU


def absent(observed: State, history: History) -> Plan:
    """Give back every GPU, and remove the files."""
    return plan(Settings(), observed, history)


def _check_selectors(builder: PlanBuilder, settings: Settings, observed: State) -> bool:
    """Return whether the selected GPUs are known. Raise Refused if a selector matches none."""
    for number, select in enumerate(settings.selects):
        where = f"{UNIT}: gpus[{number}].select"
        is_matched = not is_unmatched(select, settings.selects, observed.gpus)
        unknown = [
            gpu.pci
            for gpu in observed.gpus
            if gpu.index >= 0 and not {"uuid": gpu.uuid or is_matched, "model": gpu.name}.get(select.kind, True)
        ]
        if unknown and select != EVERY_GPU:
            builder.wait(
                "NotReady",
                f"{where} ({select}) needs the {select.kind} of GPU {', '.join(unknown)}, which only the NVIDIA driver "
                "reports. Select by pci, or add the nvidia-driver unit.",
            )
            return False
        if address := moved_gpu(select, observed.record, observed.gpus):
            builder.wait(
                "NotReady",
                f"{where} ({select}) meant GPU {address}, but a GPU has since left the PCI bus or joined it. Check "
                "the host, or select by PCI address.",
                in_spec="failed",
            )
            return False
        if not is_matched:
            raise Refused(describe_unmatched(where, select, observed.gpus))
        if any(is_address(select, address) for card in observed.selected for address in card.staying_functions):
            raise Refused(f"{where} ({select}) is not in the IOMMU group of its GPU, so it would not move. Remove it.")
    return True


def _check_iommu(builder: PlanBuilder, observed: State, history: History) -> bool:
    """Return whether the IOMMU is on. Raise Refused if the unit can do nothing for any GPU."""
    if observed.selected and not observed.has_iommu and IOMMU in history.applied:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: The GPUs move once the {IOMMU} unit has enabled the IOMMU: reboot the node.",
            ineffective=IOMMU in history.ineffective_reboots,
        )
        return False
    problems = [_why_unfit(cards, history) for cards in _by_group(observed.selected)]
    if problems and all(problems) and not observed.dropped:
        raise Refused(" ".join(problems))
    return True


def _by_group(cards: tuple[Card, ...]) -> list[list[Card]]:
    """Return the GPUs of each IOMMU group. They change drivers together, because a guest gets a group as a whole."""
    groups: dict[str, list[Card]] = {}
    for card in cards:
        groups.setdefault(card.group or card.gpu.pci, []).append(card)
    return list(groups.values())


def _name(cards: list[Card]) -> str:
    return f"GPU {' with '.join(card.gpu.pci for card in cards)}"


def _why_unfit(cards: list[Card], history: History) -> str:
    """Return why the selected GPUs of one IOMMU group cannot be passed through, or ""."""
    if not cards[0].group:
        has_unit = IOMMU in (*history.applied, *history.given.units)
        fix = "Enable" if has_unit else f"Add the {IOMMU} unit, and enable"
        return f"{UNIT}: {_name(cards)} has no IOMMU group. {fix} VT-d or AMD-Vi in the firmware."
    moving = {function.address for card in cards for function in card.functions}
    if strangers := [f"{name} ({driver})" for name, driver in cards[0].strangers.items() if name not in moving]:
        return (
            f"{UNIT}: {_name(cards)} shares IOMMU group {cards[0].group} with {', '.join(strangers)}, which the host "
            "would lose too. Select every GPU of the group and bind its other devices to pci-stub, enable ACS in the "
            "firmware, or use another slot."
        )
    owners = "; ".join(owner for card in cards for owner in card.owners)
    return owners and f"{UNIT}: {_name(cards)} would not stay on vfio-pci: {owners}."


def _plan_hook(builder: PlanBuilder, is_wanted: bool, observed: State, history: History) -> None:
    if not is_wanted:
        ensure_absent(builder, HOOK, observed.hook)
    elif not observed.has_program:
        builder.wait(
            "NotReady",
            f"{UNIT}: The libvirt hook needs {SCRIPT}. Install it with the role bcd_program.",
            in_spec="failed",
        )
    else:
        schedules = (RELOAD_LIBVIRT,) if observed.libvirt else ()
        is_written = ensure_file(builder, HOOK, HOOK_TEXT, observed.hook, mode=0o755, schedules=schedules)
        if observed.libvirt and (is_written or RELOAD_LIBVIRT in history.follow_ups):
            action = f"Reload {' and '.join(observed.libvirt)}, so that libvirt finds the hook"
            builder.add(systemd.reload_services(observed.libvirt, action, completes=(RELOAD_LIBVIRT,)))


def _awaits_console_argument(history: History) -> bool:
    """Return whether the next boot has the argument that keeps the firmware's console off the GPU."""
    arguments = history.applied.get(KERNEL_ARGUMENTS, {}).get("arguments", ())
    return any("sysfb_init" in argument for argument in arguments)


def _admit(builder: PlanBuilder, observed: State, history: History) -> tuple[list[Card], list[Card]]:
    """Return the GPUs that the unit may have from the next boot on, and those that it may have now."""
    admitted = []
    moving = []
    for card in observed.selected:
        with builder.group(card.gpu.pci):
            cards = next(cards for cards in _by_group(observed.selected) if any(peer is card for peer in cards))
            if problem := _why_unfit(cards, history):
                builder.add(fail(f"Move GPU {card.gpu.pci} to vfio-pci", problem, retryable=False))
                continue
            _warn_of_stopped_containers(builder, card)
            busy = card.users.busy or [
                f"GPU {peer.gpu.pci} of its IOMMU group is in use" for peer in cards if peer.users.busy
            ]
            if busy:
                builder.wait_for_gpus(
                    ids_of(card.gpu),
                    f"{UNIT}: GPU {card.gpu.pci} is in use and was not moved: {'; '.join(busy)}.",
                    card.users.containers,
                    by_hold=card.users.is_held,
                    drainable=all(peer.users.is_drainable for peer in cards if peer.users.busy),
                )
                continue
            admitted.append(card)
            if card.keeps_framebuffer:
                builder.wait(
                    "NotReady",
                    f"{UNIT}: Before Linux 6.0, the firmware's console stays on GPU {card.gpu.pci} and keeps a virtual "
                    "machine from using it.\nAdd initcall_blacklist=sysfb_init to kernel-arguments, and reboot.",
                    in_spec="progressing" if _awaits_console_argument(history) else "failed",
                )
            if card.users.resident:
                builder.wait(
                    "RebootRequired",
                    f"{UNIT}: GPU {card.gpu.pci} cannot move now: {'; '.join(card.users.resident)}. To move it, reboot "
                    "the node.",
                )
            elif card.gpu.pci not in history.failed:
                moving.append(card)
    return admitted, moving


def _warn_of_stopped_containers(builder: PlanBuilder, card: Card) -> None:
    if names := ", ".join(card.users.stopped_containers):
        builder.warn(
            f"{UNIT}: Without GPU {card.gpu.pci}, these stopped containers will not start, or will get another GPU: "
            f"{names}. Create them again, with the UUIDs of other GPUs."
        )


def _plan_files(
    builder: PlanBuilder, observed: State, taken: Mapping[str, Taken], history: History, unmoved: list[Card]
) -> None:
    """Plan the state file and the boot service. Adding a GPU to them takes it from the host at the next boot.

    A GPU is in the state file for as long as it is in the script, so no other owner gets one that a boot would take.
    """
    both = {**observed.record, **taken}
    if FILE.render(both) != FILE.render(observed.record):
        disruption: Disruption = "gpu" if any(card.gpu.pci not in observed.record for card in unmoved) else "none"
        builder.add(_write_record(both)._replace(disruption=disruption))
    if not taken:
        needs_reload = systemd.remove_unit(builder, observed.service)
        ensure_absent(builder, VFIO_SCRIPT, observed.script)
        if observed.record:
            builder.add(remove(RECORD, "Clear the list of GPUs for virtual machines"))
    else:
        ensure_file(builder, VFIO_SCRIPT, render_script(taken.values()), observed.script)
        if both.keys() != taken.keys():
            builder.add(_write_record(taken))
        needs_reload = observed.systemd.running and systemd.ensure_unit(builder, observed.service, SERVICE_TEXT)
        if not (observed.systemd.running or file_matches(observed.service.file, SERVICE_TEXT)):
            builder.advise(
                f"systemd is not running, so {SERVICE} was not installed. Run {VFIO_SCRIPT} early in each boot."
            )
    if observed.systemd.running:
        with builder.group(SERVICE):
            systemd.plan_daemon_reload(builder, observed.systemd, (), needs_reload, history, optional=True)


def _write_record(taken: Mapping[str, Taken]) -> Step:
    action = f"Record the GPUs for virtual machines: {', '.join(sorted(taken))}"
    return FILE.write_step(taken, action)


def _close_gpus(builder: PlanBuilder, observed: State, cards: list[Card]) -> tuple[str, ...]:
    """End persistence mode and stop the monitoring services. Return the follow-ups that start them again.

    The steps have no group and end in a barrier, so the users are read again before any GPU is unbound.
    """
    if not cards:
        return ()
    steps = PlanBuilder()
    for address in (card.gpu.pci for card in cards if card.users.persistent):
        argv = (SMI, "-i", address, "-pm", "0")
        steps.add(run(argv, f"Disable persistence mode on GPU {address}", disruption="gpu", timeout=TIMEOUT))
    stopped = stop_reset_blockers(steps, observed.blockers)
    closing = steps.plan().steps
    builder.add(*(step._replace(group="", barrier=step is closing[-1]) for step in closing))
    return stopped


def _take(builder: PlanBuilder, card: Card) -> None:
    guests = card.guests if is_known(card.guests) else {}
    managed = [name for name, is_managed in guests.items() if is_managed]
    note = f"libvirt returns GPU {card.gpu.pci} to the host when {', '.join(managed)} stops. Set managed='no' there."
    for function in card.functions:
        address = function.address
        if function.override != function.target:
            action = f"Reserve {address} for {function.target}"
            builder.add(set_value(f"{BUS}/{address}/driver_override", function.target, action))
        if not function.is_on_vfio:
            if function.driver:
                action = f"Unbind {address} from {function.driver}"
                builder.add(_send(function, f"drivers/{function.driver}/unbind", action))
            bind = _send(function, f"drivers/{function.target}/bind", f"Bind {address} to {function.target}")
            builder.add(bind._replace(warning=note) if managed and address == card.gpu.pci else bind)


def _is_reserved(function: Function) -> bool:
    return function.is_on_vfio or is_vfio_driver(function.override)


def _may_give_back(builder: PlanBuilder, cards: list[Card], observed: State) -> bool:
    """Return whether nothing keeps the dropped GPUs of one IOMMU group on vfio-pci."""
    reserved = [card for card in cards if any(map(_is_reserved, card.functions))]
    if not reserved:
        return True
    if busy := "; ".join(dict.fromkeys(user for card in reserved for user in card.users.busy)):
        builder.wait("Busy", f"{UNIT}: {_name(cards)} is given back once its virtual machine stops: {busy}.")
        return False
    reasons = [owner for card in cards for owner in card.owners] + [
        f"it shares IOMMU group {peer.group} with the selected GPU {peer.gpu.pci} (select both or neither)"
        for peer in observed.selected
        if peer.group and peer.group == cards[0].group
    ]
    if reasons:
        message = f"{UNIT}: {_name(cards)} cannot return to the host: {'; '.join(reasons)}."
        builder.add(fail(f"Give back {_name(cards)}", message, retryable=False))
    return not reasons


def _give_back(builder: PlanBuilder, cards: list[Card], observed: State, history: History) -> bool:
    """Plan to return the GPUs of one IOMMU group, and return whether they are back.

    They have no driver then if none is installed. So the search for a driver is a follow-up: a probe cannot tell
    whether it took place.
    """
    functions = [function for card in cards for function in card.functions]
    steps = []
    if any(function.is_on_vfio for function in functions):
        steps.append(_unbind_group(cards))
    if steps and steps[0].tries in history.failed_attempts:
        retaken = (
            "vfio-pci took it again, because it keeps an ID from ids= or new_id while it is loaded. Reboot, or write "
            "the vendor and device ID to /sys/bus/pci/drivers/vfio-pci/remove_id."
        )
        builder.wait("NotReady", f"{UNIT}: {_name(cards)} is not back. {history.tried[steps[0].tries] or retaken}")
        return False
    for function in functions:
        address = function.address
        search = (follow_up("probe", function.address),)
        if is_vfio_driver(function.override):
            path = f"{BUS}/{address}/driver_override"
            steps.append(set_value(path, "\n", f"End the reservation of {address}", disruption="gpu", schedules=search))
        if _is_reserved(function) or search[0] in history.follow_ups:
            step = _send(function, "drivers_probe", f"Return {address} to the host's driver")
            steps.append(step._replace(completes=search))
    if steps and observed.has_nvidia and "nvidia" not in observed.loaded | history.targets:
        # It does not load at a boot without GPUs. The nvidia-driver unit reports why it fails.
        steps.append(run(("modprobe", "nvidia"), "Load kernel module nvidia", ok=(0, 1))._replace(targets=("nvidia",)))
    builder.add(*steps)
    return not steps


def _unbind_group(cards: list[Card]) -> Step:
    """Return the first step of a return. It is a try, since it changes nothing if a guest has started meanwhile."""
    bound = [function.address for card in cards for function in card.functions if function.is_on_vfio]
    guests = ", ".join(dict.fromkeys(name for card in cards if is_known(card.guests) for name in card.guests))
    argv = ("sh", "-c", UNBIND_SCRIPT, "unbind", f"/dev/vfio/{cards[0].group or 'none'}", *bound)
    return _change_drivers(argv, f"Unbind {', '.join(bound)} from vfio-pci", bound)._replace(
        tries=follow_up("unbind", cards[0].gpu.pci),
        schedules=tuple(follow_up("probe", address) for address in bound),
        warning=guests and f"{_name(cards)} is still in libvirt's definition of {guests}. Remove it there.",
    )


def _send(function: Function, path: str, action: str) -> Step:
    """Return the step that writes an address to the bus."""
    return _change_drivers(("tee", f"/sys/bus/pci/{path}"), action, [function.address])._replace(text=function.address)


def _change_drivers(argv: tuple[str, ...], action: str, addresses: list[str]) -> Step:
    """A child binds and unbinds, because the kernel may never return."""
    after = "the GPUs have changed drivers"
    effects = (*(Effect("unknown", f"{BUS}/{name}/driver", after) for name in addresses), Effect("program", SMI, after))
    return run(argv, action, disruption="gpu", timeout=TIMEOUT, effects=effects)
