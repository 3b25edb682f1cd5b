# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one list of the programs that keep GPUs open without computing on them, and of how bcd gets each to let go."""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum
from typing import NamedTuple

from ..engine.unit_names import FABRIC_MANAGER, GPU_SHARING

KERNEL_NAME_LENGTH = 15


class Role(Enum):
    """Units stop and start the services of the first four roles. Maintenance pauses monitors and agents."""

    MPS = "mps"  # it computes on behalf of its clients
    FABRIC = "fabric"  # jobs fail when it stops, and a board with NVSwitches needs it to reset a single GPU
    DAEMON = "daemon"  # it restarts without loss, but the test of the GPUs may need it
    MONITOR = "monitor"  # NVIDIA's monitors and plugins
    AGENT = "agent"  # a general monitoring agent, which matters only if it has a GPU open
    TOOL = "tool"  # it is never stopped


class KnownClient(NamedTuple):
    """A client with its usual services. `unit` is the unit that restarts them, if any."""

    role: Role
    programs: tuple[str, ...]
    services: tuple[str, ...] = ()
    unit: str = ""


# Services start in this order. NVIDIA's script runs nvlsm within Fabric Manager's service, but some sites give it one.
CLIENTS = (
    KnownClient(Role.MPS, ("nvidia-cuda-mps-control", "nvidia-cuda-mps-server"), ("bcd-mps",), GPU_SHARING),
    KnownClient(Role.DAEMON, ("nv-hostengine",), ("nvidia-dcgm", "dcgm")),
    KnownClient(Role.FABRIC, ("nvlsm",), ("nvidia-nvlsm",)),
    KnownClient(Role.FABRIC, ("nv-fabricmanager", "nvlsm"), ("nvidia-fabricmanager",), FABRIC_MANAGER),
    KnownClient(Role.DAEMON, ("nvidia-persistenced",), ("nvidia-persistenced",)),
    KnownClient(Role.FABRIC, ("nvidia-imex",), ("nvidia-imex",)),
    KnownClient(Role.MONITOR, ("dcgm-exporter",), ("dcgm-exporter", "nvidia-dcgm-exporter")),
    KnownClient(Role.MONITOR, ("nvidia-device-plugin", "gpu-feature-discovery", "mps-control-daemon")),
    KnownClient(Role.MONITOR, ("gpu-kubelet-plugin", "compute-domain-kubelet-plugin")),  # NVIDIA's DRA driver
    KnownClient(Role.MONITOR, ("nvidia-powerd",)),
    KnownClient(Role.TOOL, ("nvidia-smi", "nvidia-mig-manager", "nvidia-validator")),
    KnownClient(Role.AGENT, ("netdata",), ("netdata",)),
    KnownClient(Role.AGENT, ("nvidia_gpu_exporter", "telegraf", "collectd", "gmond", "zabbix_agent2", "beszel-agent")),
    KnownClient(Role.AGENT, (), ("amazon-cloudwatch-agent", "google-cloud-ops-agent-opentelemetry-collector")),
    KnownClient(Role.AGENT, (), ("datadog-agent", "glances", "nvsm", "nvsm-core", "pmcd")),
)
# A DaemonSet that selects one of these Node labels leaves the Node while the label is not "true". The GPU Operator
# keeps a value that someone else has set. The last label is for the site's own DaemonSets.
DEPLOY = "nvidia.com/gpu.deploy."
OPERANDS = (
    *("device-plugin", "gpu-feature-discovery", "dcgm-exporter", "dcgm", "nvsm", "operator-validator", "mig-manager"),
    *("dra-driver", "dra-validator", "dcgm-dra", "dcgm-exporter-dra"),
)
DRA_LABEL = f"{DEPLOY}dra-driver"
MIG_MANAGER_LABEL = f"{DEPLOY}mig-manager"
SITE_LABEL = f"{DEPLOY}client"
PAUSE_LABELS = (*(DEPLOY + operand for operand in OPERANDS), SITE_LABEL)


def programs_of(*roles: Role) -> frozenset[str]:
    """Return the programs that have these roles."""
    return frozenset(program for client in CLIENTS if client.role in roles for program in client.programs)


def services_of(*roles: Role) -> dict[str, KnownClient]:
    """Return the clients that have these roles by their services, which have no suffix, in the order of their start."""
    return {service: client for client in CLIENTS if client.role in roles for service in client.services}


def is_among(program: str, programs: Collection[str]) -> bool:
    """Return whether the program is one of these. The kernel's shortened name matches too."""
    if len(program) == KERNEL_NAME_LENGTH:
        return any(name.startswith(program) for name in programs)
    return program in programs


# Programs that monitor or serve GPUs without computing on them. They do not block a layout change.
SERVICE_PROGRAMS = programs_of(Role.FABRIC, Role.DAEMON, Role.MONITOR, Role.TOOL)


def is_service_program(program: str) -> bool:
    """Return whether the program only monitors or serves GPUs. The kernel's 15-character name matches too."""
    return is_among(program, SERVICE_PROGRAMS)
