# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's checks for GPUs and holds: the IOMMU, the driver, CDI specifications, holds and releases."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from ....engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT, NVIDIA_DRIVER
from ....formats.text import join_first
from ....health.description import describe
from ....health.verdicts import RESIZED
from ....holds.kubernetes_releases import STUCK_AFTER
from ....holds.plugin_status import NOT_RUNNING
from ....installation import HOLDS_SERVICE
from ....nvidia.gpu_operator import DEVICE_PLUGIN, DRIVER, MIG_MANAGER, TOOLKIT, describe_conflict
from .dcgm import dcgm
from .state import FAILURE, OK, WARNING, CheckResult, Snapshot

MANY_EVENTS = 1000


def iommu(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that a requested IOMMU is enabled, and that devices can be passed through if one is."""
    state = snapshot.iommu
    if not state.enabled:
        if state.asked:
            yield CheckResult(
                WARNING,
                "The section enables the IOMMU, but none is active. Reboot the host if its boot arguments changed; "
                "otherwise enable VT-d or AMD-Vi in the firmware.",
            )
    elif not state.vfio:
        yield CheckResult(
            WARNING,
            "An IOMMU is active, but the vfio-pci driver is not loaded, so no device can be passed through. Load "
            "vfio-pci with the kernel-modules unit.",
        )
    else:
        yield CheckResult(OK, "An IOMMU is active, and the vfio-pci driver is loaded.")


def gpus(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that an installed driver can compute, and that every GPU responds."""
    state = snapshot.gpus
    if state.fault:
        yield CheckResult(FAILURE, state.fault)
    for error in state.errors:
        if error != state.fault:
            yield CheckResult(WARNING, error)
    for note in state.console:
        yield CheckResult(OK, note)


def gpu_health(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Report the health findings of a host that is monitored or has a sick GPU."""
    health = snapshot.health
    if health is None:
        return
    for finding in health.findings:
        level = WARNING if finding.code == RESIZED else OK
        yield CheckResult(FAILURE if finding in health.fatal else level, describe(finding))
    if health.fault and health.fault != snapshot.gpus.fault:
        yield CheckResult(FAILURE, health.fault)
    for error in health.errors:
        if error != snapshot.gpus.fault:
            yield CheckResult(WARNING, f"The health check is incomplete. {error}")
    if not (health.findings or health.errors or health.fault):
        yield CheckResult(OK, "No GPU has a health finding.")


def secure_boot(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the kernel accepts the driver's module."""
    if snapshot.gpus.signature_warning:
        yield CheckResult(WARNING, snapshot.gpus.signature_warning)


def vendor_cdi(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that NVIDIA's CDI specification exists once, is valid and names only existing paths."""
    specs = snapshot.specs
    for problem in specs.duplicates:
        yield CheckResult(FAILURE, f"{problem} Converge container-toolkit with cdi: true, or keep only one file.")
    for path in specs.rivals:
        yield CheckResult(
            WARNING,
            f"{path} writes a second CDI specification at the next boot, after which no CDI container starts. Converge "
            "container-toolkit, which then shares that file.",
        )
    for path, error in (*specs.errors, *specs.broken):
        yield CheckResult(
            WARNING,
            f"Container runtimes ignore {path}, which is not a valid CDI specification ({error}). Converge "
            "container-toolkit with cdi: true, or remove the file if it is not NVIDIA's.",
        )
    for path, gone in specs.missing_paths:
        yield CheckResult(
            WARNING,
            f"{path} refers to missing paths ({join_first(gone, 3)}), which can happen after a driver or MIG "
            "layout change. Converge container-toolkit with cdi: true, or run nvidia-ctk cdi generate.",
        )
    is_missing = specs.toolkit and snapshot.gpus.driver and snapshot.gpus.number and not (specs.valid or specs.errors)
    if is_missing and TOOLKIT not in snapshot.operator.operands:  # that one writes specifications of other kinds
        yield CheckResult(
            WARNING,
            "There is no CDI specification for nvidia.com/gpu, so holds and containers cannot get a GPU. Converge "
            "container-toolkit with cdi: true.",
        )


def gpu_operator(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that bcd and NVIDIA's GPU Operator do different jobs."""
    operands, units, reservations = snapshot.operator
    results = [
        CheckResult(WARNING, describe_conflict(operand, unit))
        for operand, unit in ((DRIVER, NVIDIA_DRIVER), (TOOLKIT, CONTAINER_TOOLKIT), (MIG_MANAGER, MIG_LAYOUT))
        if operand in operands and unit in units
    ]
    if DEVICE_PLUGIN in operands and reservations:
        message = f"NVIDIA's device plugin {DEVICE_PLUGIN.job}, although {reservations}. Release those GPUs, or turn"
        results.append(CheckResult(FAILURE, f"{message} off the GPU Operator's plugin: {DEVICE_PLUGIN.advice}."))
    yield from results
    if operands and not results:
        yield CheckResult(OK, "NVIDIA's GPU Operator runs on this host, and does not overlap with bcd.")


def holds(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that every hold has its files, with the right owner and mode."""
    state = snapshot.holds
    for error in state.errors:
        yield CheckResult(FAILURE, error)
    for allocation, missing_file in state.incomplete:
        yield CheckResult(WARNING, f"Hold {allocation} has no {missing_file}. Converge the devices to restore it.")
    if state.lacks_boot_service:
        yield CheckResult(
            WARNING,
            f"The next boot will leave the holds without limits and env files. Converge the devices to install "
            f"{HOLDS_SERVICE}.",
        )
    for path in state.altered:
        yield CheckResult(
            WARNING,
            f"{path} has the wrong owner or mode, or is a symlink. Converge the devices to fix it.",
        )
    for advice in state.idle:
        yield CheckResult(OK, f"Hold {advice}")


def device_plugin(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the device plugin or DRA driver offers the Kubernetes holds."""
    for condition in snapshot.holds.plugin:
        yield CheckResult(FAILURE if condition == NOT_RUNNING else WARNING, condition.message)


def releases(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no release has waited long for its pods."""
    state = snapshot.holds
    if state.releases_error:
        yield CheckResult(FAILURE, state.releases_error)
    for allocation, requested_at in state.releases:
        if snapshot.time - requested_at > STUCK_AFTER:
            yield CheckResult(
                WARNING,
                f"{allocation} was released {(snapshot.time - requested_at) // 60} minutes ago, but its devices stay "
                "claimed while pods use them. Delete those pods, then converge the devices.",
            )


def events(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that hold events are being acknowledged."""
    if snapshot.holds.events > MANY_EVENTS:
        yield CheckResult(
            WARNING,
            f"{snapshot.holds.events} hold events are waiting to be acknowledged. Check that their consumer (role "
            "bcd_devices) receives them and passes their ids in acknowledge.",
        )


def training(name: str) -> Callable[[Snapshot], Iterable[CheckResult]]:
    """Return a check that verification shares, which has run with the probes."""
    return lambda snapshot: filter(None, [snapshot.training.get(name)])


GPU_CHECKS: dict[str, Callable[[Snapshot], Iterable[CheckResult]]] = {
    "iommu": iommu,
    "gpus": gpus,
    "gpu-health": gpu_health,
    "secure-boot": secure_boot,
    "dcgm": dcgm,
    **{name: training(name) for name in ("rdma", "memlock", "acs", "imex")},
    "vendor-cdi": vendor_cdi,
    "gpu-operator": gpu_operator,
    "holds": holds,
    "device-plugin": device_plugin,
    "releases": releases,
    "events": events,
}
