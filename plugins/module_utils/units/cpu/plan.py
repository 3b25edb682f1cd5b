# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the CPU frequency governor and the kernel arguments that isolate CPUs."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.step import Effect, Step, set_value
from ...engine.unit_names import CPU as UNIT
from ...errors import Refused
from ...formats import cpulist
from ...system.boot.arguments import STEP_GROUP, Arguments, ensure_arguments
from ...system.boot.loader import Boot
from .settings import Settings

CPUS = "/sys/devices/system/cpu"
# systemd-tmpfiles applies this file at every boot, so the governor is restored without a pass.
TMPFILES_CONFIG = "/etc/tmpfiles.d/bcd-cpu.conf"
POWER_PROFILES = "power-profiles-daemon"
# Services that also set governors.
GOVERNOR_SERVICES = ("tuned", POWER_PROFILES)


class Policy(NamedTuple):
    """CPUs that share one frequency. `available` lists their driver's governors, or is None if that is not known."""

    cpus: tuple[int, ...]
    governor: str
    available: tuple[str, ...] | None = None


class State(NamedTuple):
    """The observed state of the cpu unit."""

    policies: tuple[Policy, ...] = ()
    present: tuple[int, ...] = ()
    online: tuple[int, ...] = ()
    isolated: str = ""
    nohz_full: str | None = None  # None if the kernel does not support it
    governor_services: tuple[str, ...] = ()  # active services that also set governors
    command_line: str = ""  # of the running kernel
    boot: Boot | None = None  # None if no kernel argument is involved
    tmpfiles_config: File | None = None
    systemd: bool = False  # whether systemd is running
    boot_override: str = ""  # a message if a service sets another governor at boot
    has_energy_preference: bool = False  # only then does power-profiles-daemon set the governor
    is_bare_metal: bool = False  # read only if no CPU has a governor


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the governor, then the kernel arguments."""
    builder = PlanBuilder()
    cpus = _cpus_to_isolate(settings, observed)
    if settings.governor:
        _plan_governor(builder, settings.governor, observed)
    else:
        ensure_absent(builder, TMPFILES_CONFIG, observed.tmpfiles_config, group=TMPFILES_CONFIG)
    if observed.boot is not None:
        boot_arguments = ensure_arguments(builder, UNIT, isolation_arguments(cpus), observed.boot, history)
        if cpus and boot_arguments.loader and STEP_GROUP not in history.failed:
            _report_pending_isolation(builder, cpus, observed, boot_arguments)
    if not cpus:
        _note_remaining_isolation(builder, observed)
    return builder.plan()


def plan_image(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the files without knowing the CPUs. A list that counts from the last CPU has to wait for the host."""
    builder = PlanBuilder()
    if settings.governor:
        ensure_file(builder, TMPFILES_CONFIG, render_tmpfiles_config(settings.governor), observed.tmpfiles_config)
        builder.defer(f"Set the governor to {settings.governor}")
    else:
        ensure_absent(builder, TMPFILES_CONFIG, observed.tmpfiles_config)
    if settings.isolate:
        builder.defer(f"Isolate CPUs {settings.isolate}")
    if observed.boot is not None and "N" not in settings.isolate:
        cpus = cpulist.render(cpulist.parse(settings.isolate))
        ensure_arguments(builder, UNIT, isolation_arguments(cpus), observed.boot, history)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Remove the kernel arguments and the tmpfiles.d file. The current governor stays until the next boot."""
    builder = PlanBuilder()
    if observed.boot is not None:
        ensure_arguments(builder, UNIT, (), observed.boot, history)
    _note_remaining_isolation(builder, observed)
    ensure_absent(builder, TMPFILES_CONFIG, observed.tmpfiles_config, group=TMPFILES_CONFIG)
    builder.advise(f"{UNIT}: The governor is unchanged until the next boot.")
    return builder.plan()


def _cpus_to_isolate(settings: Settings, observed: State) -> str:
    """Return the CPU list to isolate. Raise Refused if it names a missing CPU or leaves none for the host."""
    if not settings.isolate:
        return ""
    last = max(observed.present, default=0)
    try:
        cpus = cpulist.parse(settings.isolate, last)
    except ValueError as error:
        raise Refused(f"{UNIT}: Invalid isolate: {error}. Use a CPU list such as 4-63,68-127.") from None
    if 0 in cpus:
        raise Refused(f"{UNIT}: isolate must not include CPU 0, which the kernel needs. Remove it from the list.")
    missing = sorted(set(cpus) - set(observed.present))
    if missing:
        raise Refused(
            f"{UNIT}: isolate includes {cpulist.render(missing)}, but this host has only CPUs "
            f"{cpulist.render(observed.present)}. Remove the missing CPUs from the list."
        )
    if set(observed.online) <= set(cpus):
        raise Refused(f"{UNIT}: isolate {settings.isolate} leaves no CPU for the host. Isolate fewer CPUs.")
    return cpulist.render(cpus)


def _plan_governor(builder: PlanBuilder, governor: str, observed: State) -> None:
    """Set the governor of each policy in its own step group. Persist it only after every policy has accepted it."""
    differing = [policy for policy in observed.policies if policy.governor != governor]
    _refuse_unsupported(governor, differing)
    for policy in differing:
        builder.add(_set_governor(policy, governor))
    if observed.policies and observed.systemd and not differing:
        ensure_file(
            builder, TMPFILES_CONFIG, render_tmpfiles_config(governor), observed.tmpfiles_config, group=TMPFILES_CONFIG
        )
    elif not observed.policies:
        ensure_absent(builder, TMPFILES_CONFIG, observed.tmpfiles_config, group=TMPFILES_CONFIG)
    _report_unapplied_governor(builder, governor, observed)
    _report_governor_services(builder, governor, observed)


def _refuse_unsupported(governor: str, policies: list[Policy]) -> None:
    unsupported = [policy for policy in policies if policy.available is not None and governor not in policy.available]
    if unsupported:
        cpus = cpulist.render(cpu for policy in unsupported for cpu in policy.cpus)
        available = " ".join(unsupported[0].available or ()) or "none"
        raise Refused(
            f"{UNIT}: The driver of CPU {cpus} does not support the governor {governor}. Available governors: "
            f"{available}."
        )


def _set_governor(policy: Policy, governor: str) -> Step:
    """Return the step that writes the governor of the policy's first CPU, which its siblings follow."""
    first_cpu, *siblings = policy.cpus
    return set_value(
        f"{CPUS}/cpu{first_cpu}/cpufreq/scaling_governor",
        governor,
        f"Set the governor of CPU {cpulist.render(policy.cpus)} to {governor} (now: {policy.governor})",
        group=f"cpu{first_cpu}",
        effects=tuple(Effect("file", f"{CPUS}/cpu{cpu}/cpufreq/scaling_governor", governor + "\n") for cpu in siblings),
    )


def _report_unapplied_governor(builder: PlanBuilder, governor: str, observed: State) -> None:
    """Report a governor that cannot be set or restored. That is normal for a virtual machine, which converges."""
    if observed.policies:
        if not observed.systemd:
            builder.advise(f"{UNIT}: systemd is not running, so the governor is lost at each boot until the next pass.")
        return
    problem = f"{UNIT}: The governor {governor} is not set, because no CPU has a frequency driver."
    if observed.is_bare_metal:
        fix = "Let the operating system control the frequency in the firmware, or remove governor."
        builder.wait_for_site(f"{problem} {fix}", in_spec="converged")
    else:
        builder.advise(f"{problem} In a virtual machine, set it on the hypervisor.")


def _report_governor_services(builder: PlanBuilder, governor: str, observed: State) -> None:
    """Report the site's services that set governors too."""
    if observed.policies and observed.boot_override:
        builder.wait_for_site(f"{UNIT}: {observed.boot_override}", in_spec="converged")
    for service in observed.governor_services:
        if service == POWER_PROFILES and observed.has_energy_preference and governor != "powersave":
            # D-Bus would start it if it were only disabled.
            builder.wait_for_site(
                f"{UNIT}: {service} resets the governor at every boot, usually to powersave. To keep {governor}, run "
                f"systemctl mask --now {service}.",
                in_spec="converged",
            )
            continue
        builder.advise(
            f"{UNIT}: {service} is active and also sets governors. Configure it for {governor}, or disable it with "
            f"systemctl disable --now {service}."
        )


def render_tmpfiles_config(governor: str) -> str:
    """Return a tmpfiles.d file that writes the governor to every CPU that has one."""
    return HEADER + f"w {CPUS}/cpu*/cpufreq/scaling_governor - - - - {governor}\n"


def isolation_arguments(cpus: str) -> tuple[str, ...]:
    """Return the kernel arguments that isolate the CPUs from the scheduler, the timer tick and RCU callbacks."""
    return (f"isolcpus=managed_irq,domain,{cpus}", f"nohz_full={cpus}", f"rcu_nocbs={cpus}") if cpus else ()


def _report_pending_isolation(builder: PlanBuilder, cpus: str, observed: State, boot_arguments: Arguments) -> None:
    """Wait for a reboot if the running kernel lacks part of the isolation."""
    wanted = cpulist.parse(cpus)
    is_isolated = cpulist.parse(observed.isolated) == wanted
    if is_isolated and boot_arguments.active:
        if observed.nohz_full is None or cpulist.parse(_without_null(observed.nohz_full)) != wanted:
            if observed.nohz_full is None:
                detail = "does not support it"
            else:
                detail = f'reports nohz_full "{observed.nohz_full}"'
            builder.advise(
                f"{UNIT}: The kernel booted with nohz_full={cpus} but {detail}, so those CPUs keep their timer tick. "
                "To stop it, boot a kernel with CONFIG_NO_HZ_FULL."
            )
        return
    if is_isolated:
        message = (
            f"{UNIT}: CPUs {cpus} are isolated, but nohz_full={cpus} rcu_nocbs={cpus} take effect only at the next "
            "boot: reboot the node"
        )
    else:
        now = f'"{observed.isolated}"' if observed.isolated else "none"
        message = f"{UNIT}: CPUs {cpus} are isolated from the next boot (now: {now}): reboot the node"
    if boot_arguments.booted_without:
        message += (
            f". The kernel booted without the argument, although {boot_arguments.loader} was configured before this "
            "boot. Check which boot loader and entry the node uses."
        )
    elif boot_arguments.active:
        message += ". The kernel booted with the argument. Check its command line for another isolcpus."
    builder.wait("RebootRequired", message, ineffective=boot_arguments.booted_without or boot_arguments.active)


def _without_null(text: str) -> str:
    """Return the CPU list. The kernel prints "(null)" for a mask that it never allocated."""
    return "" if text == "(null)" else text


def _note_remaining_isolation(builder: PlanBuilder, observed: State) -> None:
    """Report CPUs that the running kernel still isolates after the arguments were removed."""
    if observed.isolated and f" {' '.join(isolation_arguments(observed.isolated))} " in f" {observed.command_line} ":
        builder.advise(f"{UNIT}: CPUs {observed.isolated} stay isolated at least until the next boot.")
