# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""bcd-cdi.service, which generates NVIDIA's CDI spec again at boot, before the runtimes start.

A boot can change device numbers and the driver. Toolkits before 1.18 have no nvidia-cdi-refresh, and no runtime waits
for it.
"""

from __future__ import annotations

from ...engine.plan import PlanBuilder
from ...formats.version import release_in
from ...nvidia.cdi.boot_order import CREATE_NODES, OrderedService, plan_ordered_service, render_ordered_service
from ...nvidia.cdi.spec import VENDOR_KIND
from .cdi_spec import SpecState
from .config import ENVIRONMENT, NAME_STRATEGIES

SEVERAL_NAMES_SINCE = (1, 15)  # an older nvidia-ctk would drop the names by index


def plan_boot_service(builder: PlanBuilder, service: OrderedService, spec: SpecState) -> None:
    """Keep the service. If nvidia-ctk fails there, the old spec stays."""
    if not service.has_systemd:
        return
    lines = [f"ExecStart=-/bin/sh -c '{CREATE_NODES}'"]
    if (release_in(spec.toolkit) or ()) >= SEVERAL_NAMES_SINCE:
        names = " ".join(f"--device-name-strategy={strategy}" for strategy in spec.strategies)
        lines += [
            f"EnvironmentFile=-{ENVIRONMENT}",
            f"UnsetEnvironment={NAME_STRATEGIES}",
            f"ExecStart=nvidia-ctk cdi generate --format=json {names} --output={spec.path}",
        ]
    else:
        builder.advise(
            "This toolkit cannot refresh the spec at boot. Upgrade it to 1.15, or converge after each driver update."
        )
    text = render_ordered_service("CDI spec of the NVIDIA GPUs", lines, condition=f"ConditionPathExists={spec.path}")
    plan_ordered_service(builder, service, text, f"{VENDOR_KIND}=")
