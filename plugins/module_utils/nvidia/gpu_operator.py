# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect the parts of NVIDIA's GPU Operator that do the job of a unit, and name the setting that turns each off.

The Operator's pods leave these files on the host, so nothing here needs the API server.
"""

from __future__ import annotations

from typing import NamedTuple

from ..engine.host import Host
from ..errors import Refused
from ..system.kubernetes.kubelet import DEVICE_PLUGINS
from ..system.processes import find_named

VALIDATIONS = "/run/nvidia/validations"  # all of its pods mount this directory


class Operand(NamedTuple):
    """A DaemonSet of the Operator, with the Helm key and the Node label that deploy it.

    It is active if one of the `files` exists and, for files that outlive it, its `program` runs.
    """

    job: str
    key: str
    label: str
    files: tuple[str, ...]
    program: str = ""  # the kernel's name, of up to 15 characters

    @property
    def advice(self) -> str:
        """Say how to take the job away from the Operator."""
        return (
            f"set its Helm value {self.key}.enabled=false, or label this Node nvidia.com/gpu.deploy.{self.label}=false"
        )


DRIVER = Operand("runs the driver in a container", "driver", "driver", ("/run/nvidia/nvidia-driver.pid",))
TOOLKIT = Operand(
    "configures the kubelet's container runtime",
    "toolkit",
    "container-toolkit",
    ("/run/nvidia/toolkit/toolkit.pid", "/run/nvidia/toolkit.pid"),
)
# It copies nvidia-mig-parted there once it has a layout to apply, which by default turns MIG off.
MIG_MANAGER = Operand(
    "applies its own MIG layout", "migManager", "mig-manager", ("/usr/local/nvidia/mig-manager",), "nvidia-mig-mana"
)
DEVICE_PLUGIN = Operand(
    "offers every GPU to pods", "devicePlugin", "device-plugin", (DEVICE_PLUGINS,), "nvidia-device-p"
)
OPERANDS = (DRIVER, TOOLKIT, MIG_MANAGER, DEVICE_PLUGIN)
TOOLKIT_RUNTIMES = ("containerd", "crio")


def is_active(host: Host, operand: Operand) -> bool:
    """Return whether the Operator does the operand's job on this host."""
    if not (host.exists(VALIDATIONS) and any(map(host.exists, operand.files))):
        return False
    return not operand.program or any(find_named(host, operand.program))


def describe_conflict(operand: Operand, unit: str) -> str:
    """Describe a unit and an operand that would undo each other's work."""
    return f"NVIDIA's GPU Operator {operand.job} on this host. Remove {unit}, or turn that off: {operand.advice}."


def refuse_beside(host: Host, operand: Operand, unit: str) -> None:
    """Raise Refused if the operand is active."""
    if is_active(host, operand):
        raise Refused(f"{unit}: {describe_conflict(operand, 'the unit')}")
