# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks of a whole host: GPU counts, the NVLink fabric and its links, the CDI spec, and DCGM's diagnostic.

A check returns its status and a message, or raises BcdError, which fails it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ....engine.host import Host
from ....engine.state_files import StateFiles
from ....formats.pci_address import normalize_pci_address
from ....formats.text import join_first
from ....health.devices import FAILED, NOT_TESTED, PASSED, WARNING, Device, result_of
from ....health.readings import parse_report
from ....health.tests import Tested
from ....health.verdicts import DCGM_FAILED, FABRIC_DEGRADED, FABRIC_UNHEALTHY, LINKS_DOWN
from ....limits import STRESS_LEVEL
from ....nvidia import dcgm, pci
from ....nvidia.cdi.probe import VendorSpec, describe_duplicates, device_numbers, missing_paths, vendor_specs
from ....nvidia.cdi.spec import stale_node
from ....nvidia.chips import PciGpu
from ....nvidia.console_cards import read_undriven_console
from ....nvidia.driver import GPUS, driver_gpus
from ....nvidia.fabric import describe_unregistered, read_board, relevant_fabric_states
from ....nvidia.gpu import Gpu
from ....nvidia.nvlink import Links, read_links
from ....nvidia.smi.client import smi_output
from ....nvidia.smi.per_gpu import drained_gpus
from ....tenants.account import read_tenants
from ....tenants.model import HOLDS
from ....tenants.table import Action, blockers
from ....units.container_toolkit.settings import asks_for_cdi

Verdict = tuple[str, str]
REGENERATE = "Converge container-toolkit with cdi: true, or run nvidia-ctk cdi generate."


class Bus(NamedTuple):
    """The physical NVIDIA GPUs on the PCI bus: those for the host's driver, and those withheld from it on purpose."""

    available: tuple[PciGpu, ...]
    passed_through: tuple[PciGpu, ...]
    excluded: tuple[PciGpu, ...]
    console: tuple[PciGpu, ...] = ()


class Counts(NamedTuple):
    """The numbers of whole GPUs, as the module returns them."""

    expected: int | None
    pci: int
    withheld: int
    nvidia_smi: int
    cuda: int
    not_tested: int


def read_bus(host: Host) -> Bus:
    """Return the GPUs on the bus, without the virtual functions of vGPU."""
    physical = [gpu for gpu in pci.gpus(host) if host.link(f"{pci.BUS}/{gpu.address}/physfn") is None]
    on_vfio = tuple(gpu for gpu in physical if gpu.is_on_vfio)
    unused = set(map(normalize_pci_address, host.names(GPUS))) - {gpu.pci for gpu in driver_gpus(host)}
    unused.update(drained_gpus(host))
    excluded = tuple(gpu for gpu in physical if normalize_pci_address(gpu.address) in unused)
    console = tuple(gpu for gpu in read_undriven_console(host) if gpu not in excluded)
    available = tuple(gpu for gpu in physical if gpu not in (*on_vfio, *excluded, *console))
    return Bus(available, on_vfio, excluded, console)


def count_gpus(bus: Bus, devices: tuple[Device, ...], expected: int | None) -> Counts:
    """Count the GPUs. CUDA has found a GPU if it has found one of its devices."""
    listed = {device.gpu.uuid for device in devices if device.gpu.index >= 0}
    found = {device.gpu.uuid for device in devices if device.result.found}
    # A device without an index failed before its test, because it or its users could not be read.
    tested = {device.gpu.uuid for device in devices if device.index and device.status != NOT_TESTED}
    withheld = len(bus.passed_through) + len(bus.excluded) + len(bus.console)
    return Counts(
        expected, len(bus.available) + withheld, withheld, len(listed), len(found), len(listed - found - tested)
    )


def check_counts(counts: Counts, bus: Bus, devices: tuple[Device, ...]) -> Verdict:
    """Check that no GPU is lost between the expected number, the bus, nvidia-smi and CUDA."""
    problems = []
    if counts.expected not in (None, counts.pci):
        problems.append(
            f"Expected {counts.expected} GPU(s), but the PCI bus has {counts.pci}. Check the kernel log and the "
            "hardware, or change expected_gpus."
        )
    if counts.nvidia_smi != len(bus.available):
        listed = {normalize_pci_address(device.gpu.pci) for device in devices if device.gpu.index >= 0}
        missing = ", ".join(
            f"{gpu.address} (driver: {gpu.driver or 'none'})"
            for gpu in bus.available
            if normalize_pci_address(gpu.address) not in listed
        )
        problems.append(
            f"The PCI bus has {len(bus.available)} GPU(s) for the driver, but nvidia-smi lists {counts.nvidia_smi}."
        )
        if missing:
            problems.append(f"Missing: {missing}.")
    if counts.cuda != counts.nvidia_smi - counts.not_tested:
        problems.append(f"CUDA found {counts.cuda} of the {counts.nvidia_smi - counts.not_tested} GPU(s) tested.")
    if problems:
        return FAILED, " ".join(problems)
    return PASSED, (
        f"The PCI bus has {counts.pci} GPU(s), of which {counts.withheld} are withheld from the driver. nvidia-smi "
        f"lists {counts.nvidia_smi}, and CUDA found all {counts.cuda} that were tested."
    )


def check_fabric(host: Host) -> Verdict:
    """Check that every GPU that reports a fabric state has joined the fabric, and that it is healthy."""
    states = [state for state in relevant_fabric_states(host) if state.state]
    outside = tuple(state for state in states if state.state != "Completed" or state.is_unregistered)
    if outside:
        return FAILED, f"{describe_unregistered(outside)}. Converge the fabric-manager unit."
    if not states:
        return NOT_TESTED, "No GPU reports a fabric state."
    problems = parse_report(smi_output(host, "-q", "-x"))
    for code, status in ((FABRIC_UNHEALTHY, FAILED), (FABRIC_DEGRADED, WARNING)):
        if affected := [address for address in problems if code in problems[address]]:
            return status, f"GPU {', '.join(affected)}: {problems[affected[0]][code]}"
    return PASSED, f"{len(states)} GPU(s) have joined the NVLink fabric."


def check_nvlink(host: Host, devices: tuple[Device, ...], tested: list[Tested]) -> Verdict:
    """Check the links of the GPUs that are not in MIG mode, which disables them.

    With NVSwitches every link must be active. Without them, a link may simply have no bridge or peer. It adds
    each failing GPU to `tested`.
    """
    whole = {device.gpu.uuid: device.gpu for device in devices if not device.mig}
    links = {}
    if whole:
        links = {uuid: state for uuid, state in read_links(host).items() if uuid in whole}
    board = read_board(host)
    is_switched = board.is_switched or bool(board.racks)
    if is_switched and links:
        links = {uuid: links.get(uuid, Links()) for uuid in whole}
    elif not any(state.active for state in links.values()):
        return NOT_TESTED, "No GPU uses NVLink."
    down = "; ".join(_describe_inactive_links(links, whole))
    if not down:
        return PASSED, f"All {sum(len(state.active) for state in links.values())} NVLinks are active."
    if is_switched:
        for uuid, state in links.items():
            if problem := "; ".join(_describe_inactive_links({uuid: state}, whole)):
                tested.append(result_of("nvlink", whole[uuid], LINKS_DOWN, f"NVLinks are inactive: {problem}."))
        return FAILED, f"NVLinks are inactive: {down}. Check Fabric Manager's log, and the kernel log for Xid errors."
    return (
        WARNING,
        f"NVLinks are inactive: {down}. Check the bridges, unless these links are not meant to be connected.",
    )


def _describe_inactive_links(links: Mapping[str, Links], gpus: Mapping[str, Gpu]) -> Iterator[str]:
    for uuid, state in links.items():
        if not state.active:
            yield f"GPU {gpus[uuid].index} (all)"
        elif state.inactive:
            yield f"GPU {gpus[uuid].index} ({', '.join(map(str, state.inactive))})"


def check_cdi(host: Host, devices: tuple[Device, ...]) -> Verdict:
    """Check that NVIDIA's CDI spec has every device, with paths and device numbers that exist on this host."""
    specs = vendor_specs(host)
    if not specs:
        missing = "The host has no CDI spec for nvidia.com/gpu."
        is_required = asks_for_cdi(StateFiles(host).applied())
        return (FAILED, f"{missing} {REGENERATE}") if is_required else (NOT_TESTED, missing)
    named = [device for device in devices if device.index]
    problems = list(dict.fromkeys((*_spec_problems(host, specs), *_entry_problems(host, specs, named))))
    if problems:
        listed = join_first(problems, 5, " ", rest=" There are {} more problems.")
        return FAILED, f"{listed} {REGENERATE}"
    return PASSED, f"The CDI spec resolves {len(named)} device(s)."


def _spec_problems(host: Host, specs: tuple[VendorSpec, ...]) -> Iterator[str]:
    for path, spec, fault in specs:
        if spec is None:
            yield f"{path} is invalid ({fault})."
            continue
        yield from (f"{path} names {absent}, which does not exist." for absent in missing_paths(host, spec))
    yield from describe_duplicates(specs)


def _entry_problems(host: Host, specs: tuple[VendorSpec, ...], devices: list[Device]) -> Iterator[str]:
    entries = {entry["name"]: (file, entry) for file in specs if file.spec for entry in file.spec["devices"]}
    numbers = device_numbers(host)
    for device in devices:
        # The names of nvidia-ctk's strategies uuid, index and type-index.
        kind = "mig" if device.mig else "gpu"
        names = (device.uuid, device.index, f"{kind}{device.index}")
        matches = [entries[name] for name in names if name in entries]
        if not matches:
            yield f"No CDI spec has the device {device.uuid}."
        for file, entry in matches:
            own = stale_node(entry["containerEdits"], device.gpu.uuid, numbers)
            stale = own or stale_node(file.spec.get("containerEdits") or {}, "", numbers)
            if stale:
                yield f"{file.path} {stale}."


def check_dcgm(
    host: Host, devices: tuple[Device, ...], level: int, timeout: int | None, tested: list[Tested]
) -> Verdict:
    """Run DCGM's diagnostic. It covers all GPUs of the driver, so a stress level needs all of them to be free.

    It adds each GPU's result to `tested`.
    """
    if level >= STRESS_LEVEL:
        used = _describe_users(host, devices)
        if used:
            return FAILED, (
                f"Refusing to run dcgmi diag at level {level} while GPUs are in use ({'; '.join(used)}). Free them, or "
                "use level 1."
            )
        if any(not device.index and device.status == FAILED for device in devices):  # its users are unknown
            return NOT_TESTED, f"dcgmi diag is not run at level {level} while a GPU cannot be queried."
    try:
        results = dcgm.run_diagnostic(host, level, timeout)
    except dcgm.MigUnsupported as error:
        return NOT_TESTED, error.message
    for gpu in dict.fromkeys(device.gpu for device in devices):
        own = [result for result in results if result.gpu == gpu.index]
        failures = " ".join(dict.fromkeys(result.description for result in own if result.status == "fail"))
        if failures or any(result.status == "pass" for result in own):
            tested.append(result_of("dcgm", gpu, failures and DCGM_FAILED, failures)._replace(level=level))
    for status, verdict in (("fail", FAILED), ("warn", WARNING)):
        descriptions = dict.fromkeys(result.description for result in results if result.status == status)
        if descriptions:
            return verdict, " ".join(descriptions)
    passed = sum(result.status == "pass" for result in results)
    if not passed:
        return FAILED, f"dcgmi diag skipped every test of level {level}. Check that DCGM supports these GPUs."
    return PASSED, f"dcgmi diag level {level}: {passed} passed, {len(results) - passed} skipped."


def _describe_users(host: Host, devices: tuple[Device, ...]) -> list[str]:
    claims = [hold.description for hold in blockers(read_tenants(host, Action.TEST, HOLDS), Action.TEST)]
    others = (f"GPU {device.gpu.index}: {user}" for device in devices for user in device.users if user not in claims)
    return list(dict.fromkeys((*claims, *others)))
