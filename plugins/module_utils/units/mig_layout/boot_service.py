# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The boot service that recreates the layouts. Instances are lost at every boot, and from Hopper on so is the mode.

The service stays when the unit is removed. Each instance has its own command and placement. The service is skipped
while any GPU has an instance: compute instances cannot be placed explicitly, so a restart would add new ones beside
the existing ones. A GPU is named by its UUID, or by its PCI address while a lost GPU hides the UUID (see
Gpu.selector).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.file_steps import ensure_file, file_matches
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...nvidia.boot_service import MIG_SERVICE, not_before, render_boot_service
from ...nvidia.gpu import Gpu
from ...nvidia.mig.model import require_profile
from ...system.systemd import steps as systemd
from ...system.systemd.model import DAEMON_RELOAD
from .state import Instance, MigState, State

SERVICE = MIG_SERVICE
# The driver has a directory here for each GPU instance, and none before its module is loaded.
INSTANCES = "/proc/driver/nvidia/capabilities/gpu*/mig/gi*"

COMMAND_LINE = re.compile(
    r"ExecStart=-\S*nvidia-smi (?:mig )?-i (GPU-[0-9A-Fa-f-]+|[0-9A-F:]+\.[0-7])"
    r" (?:-mig 1|-cgi \S+(?: -C)?|-cci \S+ -gi \d+)"
)
INSTANCE_LINES = re.compile(r"-cgi ([^\s:]+)(?::(\d+))?(?:\n.* -cci (\S+))?")


class Target(NamedTuple):
    """A GPU's MIG mode and instances after a boot."""

    gpu: Gpu
    on: bool
    instances: tuple[Instance, ...] = ()


def plan_service(builder: PlanBuilder, observed: State, targets: tuple[Target, ...], history: History) -> None:
    """Plan the service for the targets. Any other GPU, such as a dead one, keeps its commands.

    These steps are outside any group and run after the GPUs' groups, because they may need the ids of new instances.
    Until a GPU instance exists, the service lacks the compute instances that need its id.
    """
    if not observed.systemd.running:
        if any(target.on for target in targets):
            builder.wait_for_site(
                f"{UNIT}: systemd is not running, so {SERVICE} cannot restore the MIG instances at the next boot.\n"
                "Run the host with systemd, or converge it after each boot with fail_on: failed.",
                in_spec="converged",
            )
        return
    by_gpu = {target.gpu.uuid: _target_commands(observed.program, target) for target in targets}
    lines = [line for observed_gpu in observed.gpus for line in by_gpu.get(observed_gpu.gpu.uuid, ())]
    if _has_commands(observed, lines) and DAEMON_RELOAD not in history.follow_ups:
        return

    _update_service(builder, observed, by_gpu, history)


def _target_commands(program: str, target: Target) -> tuple[str, ...]:
    if not target.on:
        return ()
    return layout_commands(program, target.gpu.selector, target.instances)


def layout_commands(program: str, selector: str, instances: Iterable[Instance]) -> tuple[str, ...]:
    """Return the commands that give one GPU its layout: the mode, then each instance."""
    lines = [f"ExecStart=-{program} -i {selector} -mig 1"]
    for instance in instances:
        profile = instance.name if instance.start is None else f"{instance.name}:{instance.start}"
        create = f"ExecStart=-{program} mig -i {selector} -cgi {profile}"
        if not instance.compute_instances:
            create += " -C"
        lines.append(create)
        if instance.compute_instances and instance.gi is not None:
            lines.append(
                f"ExecStart=-{program} mig -i {selector} -cci {','.join(instance.compute_instances)} -gi {instance.gi}"
            )
    return tuple(lines)


def _has_commands(observed: State, lines: list[str]) -> bool:
    """Return whether the service has exactly these commands or, if there are none, is absent."""
    if lines and _leaves_boot_to_site(observed):
        return file_matches(observed.service.file, render_service(lines, observed))
    if lines:
        return observed.service.is_kept(render_service(lines, observed))
    return not (observed.service.file or observed.service.enabled)


def _leaves_boot_to_site(observed: State) -> bool:
    """Return whether the service stays disabled, as it would race with the site's. It still records the instances."""
    return bool(observed.site.boot_conflicts) and not observed.service.enabled


def render_service(lines: Iterable[str], observed: State) -> str:
    """Return the unit file."""
    condition = f"ConditionPathExistsGlob=!{INSTANCES}"
    description = "MIG instances of the NVIDIA GPUs"
    text = render_boot_service(description, lines, observed.kubelets, condition=condition, minutes=10)
    return not_before(text, observed.early)


def _update_service(
    builder: PlanBuilder, observed: State, by_gpu: Mapping[str, tuple[str, ...]], history: History
) -> None:
    """Rewrite the service with `by_gpu`, the commands by UUID. Other GPUs keep their commands."""
    existing = dict(_parse_commands(observed.service.file))
    lines: list[str] = []
    for gpu, _mig in observed.gpus:
        previous = (*existing.pop(gpu.uuid, ()), *existing.pop(gpu.pci, ()))
        lines += by_gpu.get(gpu.uuid, previous)
    lines += [line for selector in sorted(existing) for line in existing[selector]]
    if _has_commands(observed, lines) and DAEMON_RELOAD not in history.follow_ups:
        return
    service = observed.service
    text = render_service(lines, observed)
    if lines and _leaves_boot_to_site(observed):
        needs_reload = ensure_file(builder, service.path, text, service.file, schedules=(DAEMON_RELOAD,))
    elif lines:
        needs_reload = systemd.ensure_unit(builder, service, text)
    else:
        needs_reload = systemd.remove_unit(builder, service)
    systemd.plan_daemon_reload(builder, observed.systemd, (service,), needs_reload, history, optional=True)


def _parse_commands(observed: File | None) -> Mapping[str, tuple[str, ...]]:
    """Return the service's commands by UUID or PCI address. Other lines are not preserved."""
    by_gpu: dict[str, tuple[str, ...]] = {}
    for line in (observed.text if observed is not None and observed.regular else "").splitlines():
        match = COMMAND_LINE.fullmatch(line)
        if match:
            by_gpu[match.group(1)] = (*by_gpu.get(match.group(1), ()), line)
    return by_gpu


def former_instances(observed: State, gpu: Gpu) -> tuple[Instance, ...]:
    """Return the instances that the GPU last had: before its reset, or else according to the service."""
    if gpu.uuid in observed.before_reset:
        return observed.before_reset[gpu.uuid]
    commands = _parse_commands(observed.service.file)
    text = "\n".join((*commands.get(gpu.uuid, ()), *commands.get(gpu.pci, ())))
    instances = []
    for name, start, names in INSTANCE_LINES.findall(text):
        compute_instances = tuple(names.split(",")) if names else ()
        instances.append(Instance(name, int(start) if start else None, compute_instances))
    return tuple(instances)


def current_instances(mig: MigState, explicit_starts: bool = True) -> tuple[Instance, ...]:
    """Return the GPU's current instances for the boot service, or none if MIG mode is off.

    If the driver takes no explicit starts, the largest come first, so that its own placement leaves room for all.
    """
    if not mig.on:
        return ()
    gis = sorted(mig.gis, key=lambda gi: gi.start)
    if not explicit_starts:
        gis.sort(key=lambda gi: -gi.size)
    instances = []
    for gi in gis:
        profile = require_profile(gi.profile_name)
        names = tuple(ci.profile_name for ci in mig.compute_instances_of(gi))
        is_filled = not names or [require_profile(name).compute for name in names] == [profile.slices]
        instances.append(
            Instance(gi.profile_name, gi.start if explicit_starts else None, () if is_filled else names, gi.id)
        )
    return tuple(instances)
