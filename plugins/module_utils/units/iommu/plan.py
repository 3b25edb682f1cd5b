# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the kernel arguments that enable the IOMMU."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.plan import History, Plan, PlanBuilder
from ...engine.unit_names import IOMMU as UNIT
from ...errors import Refused
from ...formats.cmdline import flatten_groups, words
from ...system.boot.arguments import STEP_GROUP, Arguments, ensure_arguments, read_record
from ...system.boot.loader import Boot
from .settings import Settings

INTEL_ON = "intel_iommu=on"  # the other vendors' IOMMUs are enabled without an argument
X86_PASSTHROUGH = "iommu=pt"
ARM_PASSTHROUGH = "iommu.passthrough=1"
PASSTHROUGH = frozenset((X86_PASSTHROUGH, ARM_PASSTHROUGH))
# The arguments by the CPU's vendor_id. An Arm CPU has no vendor_id, and its SMMU is enabled by default.
VENDOR_ARGUMENTS = {
    "GenuineIntel": (INTEL_ON,),
    "AuthenticAMD": ("amd_iommu=on",),
    "HygonGenuine": ("amd_iommu=on",),
    "": (),
}


class State(NamedTuple):
    """The observed state of the iommu unit."""

    vendor: str  # the CPU's vendor_id; "" on Arm
    iommus: tuple[str, ...]  # the entries of /sys/class/iommu
    has_groups: bool
    command_line: str  # of the running kernel
    boot: Boot
    guests: tuple[str, ...] = ()  # the virtual machines with PCI devices; read only for a removal
    is_passthrough: bool = False  # devices bypass the IOMMU, by an argument or by the kernel's default

    @property
    def is_enabled(self) -> bool:
        """Whether there is an IOMMU with groups. Without groups, no device can be passed through."""
        return bool(self.iommus) and self.has_groups


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the kernel arguments. Ask for a reboot if the IOMMU is not enabled, or not in the requested mode."""
    builder = PlanBuilder()
    wanted = iommu_arguments(settings, observed.vendor)
    boot_arguments = ensure_arguments(builder, UNIT, wanted, observed.boot, history)
    if not boot_arguments.loader or STEP_GROUP in history.failed:
        return builder.plan()  # the boot loader is unknown or was not updated, so a reboot would not help
    if observed.is_enabled:
        _report_next_boot(builder, settings, wanted, boot_arguments, observed)
        return builder.plan()
    message = (
        f"{UNIT}: the IOMMU is on from the next boot ({' '.join(wanted) or 'no argument needed'}): reboot the node; "
        "check the firmware enables VT-d or AMD-Vi"
    )
    if boot_arguments.booted_without:
        message += (
            f". The kernel booted without the argument, although {boot_arguments.loader} was configured before this "
            "boot."
        )
    elif boot_arguments.active and wanted:
        message += ". The kernel booted with the arguments but reports no IOMMU, so it is disabled in the firmware."
    ineffective = boot_arguments.booted_without or (boot_arguments.active and bool(wanted))
    builder.wait("RebootRequired", message, ineffective)
    return builder.plan()


def plan_image(settings: Settings, observed: State, history: History) -> Plan:
    """Plan arguments for any CPU of the image's architecture. AMD's IOMMU needs none, and ignores Intel's."""
    builder = PlanBuilder()
    is_arm = history.ask(("uname", "-m")).out.strip() == "aarch64"
    ensure_arguments(builder, UNIT, iommu_arguments(settings, "" if is_arm else "GenuineIntel"), observed.boot, history)
    builder.defer("Enable the IOMMU")
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Remove the kernel arguments. The running kernel keeps them until the next boot."""
    builder = PlanBuilder()
    if observed.is_enabled and INTEL_ON in read_record(observed.boot).owned and observed.guests:
        builder.wait_for_site(
            f"{UNIT}: Not removing {INTEL_ON}, because these virtual machines need the IOMMU for their PCI devices: "
            f"{', '.join(observed.guests)}. Keep the unit, or remove those devices from them.",
            "Busy",
            in_spec="progressing",
        )
        return builder.plan()
    if set(words(observed.command_line)) & {*PASSTHROUGH, *flatten_groups(VENDOR_ARGUMENTS.values())}:
        builder.advise(f"{UNIT}: The IOMMU is unchanged at least until the next boot.")
    ensure_arguments(builder, UNIT, (), observed.boot, history)
    return builder.plan()


def iommu_arguments(settings: Settings, vendor: str) -> tuple[str, ...]:
    """Return the kernel arguments for the CPU vendor. Raise Refused for an unknown vendor."""
    if vendor not in VENDOR_ARGUMENTS:
        raise Refused(
            f"{UNIT}: Unsupported CPU vendor {vendor}: bcd can enable the IOMMU only on "
            f"{', '.join(sorted(filter(None, VENDOR_ARGUMENTS)))} and Arm. Remove the unit from this host."
        )
    passthrough = X86_PASSTHROUGH if vendor else ARM_PASSTHROUGH
    return (*VENDOR_ARGUMENTS[vendor], *((passthrough,) if settings.passthrough else ()))


def _report_next_boot(
    builder: PlanBuilder, settings: Settings, wanted: tuple[str, ...], boot_arguments: Arguments, observed: State
) -> None:
    """Report the arguments that an enabled IOMMU lacks. Only a mode that the settings name is worth a reboot."""
    running = PASSTHROUGH.intersection(words(observed.command_line))
    coming = PASSTHROUGH.intersection((*wanted, *words(" ".join(boot_arguments.lines))))
    if running and boot_arguments.lines and not coming:
        builder.wait("RebootRequired", f"{UNIT}: {min(running)} stays in effect until the next boot: reboot the node")
    if boot_arguments.active:
        return
    arguments = " ".join(wanted)
    booted_without = (
        f"The kernel booted without the argument {arguments}, although {boot_arguments.loader} was configured before "
        "this boot. Check which boot loader and entry the node uses."
    )
    if settings.passthrough and settings.is_explicit and not (observed.is_passthrough or running):
        message = f"{UNIT}: The IOMMU is enabled, but {wanted[-1]} takes effect at the next boot: reboot the node"
        if boot_arguments.booted_without:
            message += f". {booted_without}"
        builder.wait("RebootRequired", message, boot_arguments.booted_without)
    elif boot_arguments.booted_without:
        builder.warn(f"{UNIT}: {booted_without}")
    else:
        builder.note(f"{UNIT}: The IOMMU is enabled. {arguments} takes effect at the next boot.")
