# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Kubernetes worker with the host's driver, and the GPU Operator's toolkit, plugin, GFD and dcgm-exporter.

The Operator's files are those of converge/test_gpu_operator.py. Its toolkit has a config.toml of its own.
"""

from __future__ import annotations

from tests.unit.fakes.container_host import CONFIG
from tests.unit.fakes.containerd_sites import OPERATOR_BINARY

from .kube_worker import CONTAINERD, KubeWorker

OPERANDS = ("container-toolkit", "device-plugin", "gpu-feature-discovery", "dcgm-exporter", "operator-validator")
LABELS = {f"nvidia.com/gpu.deploy.{name}": "true" for name in OPERANDS}


class OperatorWorker(KubeWorker):
    """It also needs the Node labels that deploy the Operator's pods."""

    runtime_files = (
        (CONFIG, CONTAINERD.replace("/usr/bin/nvidia-container-runtime", OPERATOR_BINARY)),
        (OPERATOR_BINARY, ""),
    )
    installations = (("nvidia-driver-570-server-open",),)
    has_own_toolkit = True

    def __init__(self, cluster):
        super().__init__(cluster)
        self.mig_strategy = "single"  # the chart's default
        self.labels.update(LABELS)
        self.settle()

    def node_selector(self, daemon_set):
        return {f"nvidia.com/gpu.deploy.{daemon_set.removeprefix('nvidia-')}": "true"}

    def boot(self):
        super().boot()
        self.put("/run/nvidia/validations/driver-ready", "")
        self.put("/run/nvidia/toolkit/toolkit.pid", str(self.spawn("nvidia-toolkit")))

    def workload_faults(self):
        yield from super().workload_faults()
        if not LABELS.items() <= self.labels.items():
            yield "the Operator's pods are not deployed"
