# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The services that give GPUs their settings at boot, after NVIDIA's daemons and before anything uses a GPU.

They run only nvidia-smi, so they work without Ansible or Python. A failed command stops neither the others nor the
boot.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ..engine.file_steps import HEADER, ensure_absent, ensure_file
from ..engine.host import Host
from ..engine.plan import PlanBuilder
from ..engine.step import remove
from ..system.kubernetes.layouts import LAYOUTS
from ..system.systemd.model import SYSTEMD_RUN_DIR, UnitFile
from ..system.systemd.probe import probe_unit_file
from ..system.systemd.steps import enable_managed
from .smi.client import SMI

MIG_SERVICE = "bcd-mig.service"
WANTED_BY = "multi-user.target"
AFTER = ("systemd-modules-load.service", "systemd-udev-trigger.service", "nvidia-persistenced.service",
         "nvidia-fabricmanager.service")  # fmt: skip
# Services that open or describe GPUs.
BEFORE = ("nvidia-cdi-refresh.service", "bcd-mps.service", "nvidia-dcgm.service", "dcgm.service",
          "dcgm-exporter.service", "containerd.service", "docker.service", "crio.service", "podman.service",
          "podman-restart.service", "k3s.service", "k3s-agent.service", "kubelet.service", "libvirtd.service",
          "slurmd.service")  # fmt: skip
KUBELETS = tuple(service for layout in LAYOUTS for service in layout.services)


class BootService(NamedTuple):
    """A boot service's files, the path of nvidia-smi, and whether systemd is PID 1."""

    unit: UnitFile
    program: str = ""
    has_systemd: bool = False


def smi_path(host: Host) -> str:
    """Return the absolute path of nvidia-smi, for a unit file."""
    return host.which(SMI) or f"/usr/bin/{SMI}"


def probe_boot_service(host: Host, name: str, removes: bool = False) -> BootService:
    """Read a service for `plan_boot_service`, without running a program."""
    program = "" if removes else smi_path(host)
    return BootService(probe_unit_file(host, name, WANTED_BY), program, host.exists(SYSTEMD_RUN_DIR))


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
        ensure_file(builder, unit.path, text, unit.file)
        if not unit.enabled:
            builder.add(enable_managed(unit))
