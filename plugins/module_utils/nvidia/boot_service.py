# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The services that give GPUs their settings at boot, after NVIDIA's daemons and before anything uses a GPU.

They run only nvidia-smi, so they work without Ansible or Python. A failed command stops neither the others nor the
boot.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from ..engine.file_steps import HEADER, ensure_absent, ensure_file
from ..engine.host import Host
from ..engine.plan import PlanBuilder
from ..engine.step import remove
from ..system.kubernetes.layouts import LAYOUTS
from ..system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR, UnitFile
from ..system.systemd.probe import has_unit, probe_unit_file
from ..system.systemd.steps import enable_managed
from ..system.systemd.unit_text import read_assignments
from .smi.client import SMI

MIG_SERVICE = "bcd-mig.service"
WANTED_BY = "multi-user.target"
DAEMONS = ("nvidia-persistenced.service", "nvidia-fabricmanager.service")
AFTER = ("systemd-modules-load.service", "systemd-udev-trigger.service", *DAEMONS)
# Services that open or describe GPUs.
BEFORE = ("nvidia-cdi-refresh.service", "bcd-mps.service", "nvidia-dcgm.service", "dcgm.service",
          "dcgm-exporter.service", "containerd.service", "docker.service", "crio.service", "podman.service",
          "podman-restart.service", "k3s.service", "k3s-agent.service", "kubelet.service", "libvirtd.service",
          "slurmd.service")  # fmt: skip
KUBELETS = tuple(service for layout in LAYOUTS for service in layout.services)
NVIDIA_SERVICE = re.compile(r"((?:nvidia-|dcgm)[\w-]*\.service)(?:\.d)?")  # its unit file or its drop-ins


class BootService(NamedTuple):
    """A boot service's files, the path of nvidia-smi, and whether systemd is PID 1."""

    unit: UnitFile
    program: str = ""
    has_systemd: bool = False
    early: frozenset[str] = frozenset()  # see early_services


def smi_path(host: Host) -> str:
    """Return the absolute path of nvidia-smi, for a unit file."""
    return host.which(SMI) or f"/usr/bin/{SMI}"


def probe_boot_service(host: Host, name: str, removes: bool = False) -> BootService:
    """Read a service for `plan_boot_service`, without running a program."""
    service = BootService(probe_unit_file(host, name, WANTED_BY), has_systemd=host.exists(SYSTEMD_RUN_DIR))
    return service if removes else service._replace(program=smi_path(host), early=early_services(host))


def early_services(host: Host) -> frozenset[str]:
    """Return the units that the site's files for NVIDIA's services start ahead of one of the DAEMONS."""
    order = {pair for name in host.names(ADMIN_UNIT_DIR) for pair in _read_order(host, name)}
    ordered_daemons = {second for _first, second in order if second in DAEMONS}
    found = {name for name in ordered_daemons if has_unit(host, name) and not _is_masked(host, name)}
    early: set[str] = set()
    while found:
        found = {first for first, second in order if second in found} - early
        early |= found
    return frozenset(early)


def _read_order(host: Host, entry: str) -> Iterator[tuple[str, str]]:
    """Yield the pairs of units, in their order, that the service of this directory entry declares."""
    match = NVIDIA_SERVICE.fullmatch(entry)
    if match is None:
        return
    for line in read_assignments(host, match[1]):
        if line.key == "Before":
            yield from ((match[1], other) for other in line.value.split())
        elif line.key == "After":
            yield from ((other, match[1]) for other in line.value.split())


def _is_masked(host: Host, name: str) -> bool:
    return host.link(f"{ADMIN_UNIT_DIR}/{name}") == "/dev/null"


def not_before(text: str, early: Collection[str]) -> str:
    """Return a unit file without the `early_services` in its Before=.

    A service cannot both follow a daemon and precede these. systemd would drop any job of that cycle at each boot.
    """

    def without_early(line: re.Match[str]) -> str:
        return f"Before={' '.join(name for name in line[1].split() if name not in early)}"

    return re.sub(r"(?m)^Before=(.*)", without_early, text)


def render_boot_service(
    description: str,
    lines: Iterable[str],
    before: Iterable[str],
    after: tuple[str, ...] = (),
    condition: str = "",
    minutes: int = 3,
) -> str:
    """Return the unit file with these ExecStart lines. `before` and `after` add to the usual order.

    A command that hangs delays the boot by `minutes`.
    """
    followers = [name for name in dict.fromkeys((*BEFORE, *before)) if name not in after]
    return HEADER + "\n".join(
        (
            "[Unit]",
            f"Description={description}",
            f"After={' '.join((*AFTER, *after))}",
            f"Before={' '.join(followers)}",
            *filter(None, [condition]),
            "",
            "[Service]",
            "Type=oneshot",
            "RemainAfterExit=yes",
            f"TimeoutStartSec={minutes}min",
            *lines,
            "",
            "[Install]",
            f"WantedBy={WANTED_BY}",
            "",
        )
    )


def plan_boot_service(builder: PlanBuilder, service: BootService, what: str, commands: Iterable[str]) -> None:
    """Keep a service that runs nvidia-smi with each of `commands`, or remove it if there are none.

    It follows the MIG service, which may reset a GPU. Only the next boot needs it, so there is no daemon-reload, which
    could cut running containers off from their GPUs.
    """
    unit = service.unit
    lines = [f"ExecStart=-{service.program} {command}" for command in commands]
    if not lines:
        if unit.enabled:
            builder.add(remove(unit.link, f"Disable {unit.name}"))
        ensure_absent(builder, unit.path, unit.file)
    elif not service.has_systemd:
        builder.advise(f"systemd is not running, so {unit.name} was not installed. A boot resets the {what}.")
    else:
        text = render_boot_service(f"{what.capitalize()} of the NVIDIA GPUs", lines, KUBELETS, (MIG_SERVICE,))
        ensure_file(builder, unit.path, not_before(text, service.early), unit.file)
        if not unit.enabled:
            builder.add(enable_managed(unit))
