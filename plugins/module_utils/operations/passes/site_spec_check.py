# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check that the site's CDI spec matches the driver or the MIG layout, and have it generated again if not."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.unit_names import CONTAINER_TOOLKIT, NVIDIA_DRIVER
from ...nvidia.cdi.probe import FOLDER, missing_paths, vendor_specs
from ...nvidia.cdi.spec import host_paths
from ...nvidia.driver import driver_gpus
from ...nvidia.gpu_users import mig_nodes
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.steps import control
from ...units.container_toolkit.config import REFRESH_SERVICE


class SiteSpec(NamedTuple):
    """The spec that takes precedence."""

    path: str
    is_current: bool
    can_refresh: bool  # NVIDIA's service writes it, with the site's options


def read_spec(host: Host, unit: str) -> SiteSpec | None:
    """Judge only the part that the unit changes: the driver's files, or the nodes of the MIG devices."""
    specs = [spec for spec in vendor_specs(host) if spec.spec]
    if not specs:
        return None
    path, spec, _error = specs[-1]
    if unit == NVIDIA_DRIVER:
        is_current = all(name.startswith(("/dev/", "/run/", "/var/run/")) for name in missing_paths(host, spec))
    else:
        nodes = {node for gpu in driver_gpus(host) if gpu.minor is not None for node in mig_nodes(host, gpu.minor)}
        is_current = nodes == {name for name in host_paths(spec) if name.startswith("/dev/nvidia-caps/")}
    return SiteSpec(path, is_current, not path.startswith(FOLDER) and starts_at_boot(host, REFRESH_SERVICE))


def _plan(unit: str, spec: SiteSpec | None, history: History) -> Plan:
    builder = PlanBuilder()
    if spec is None or spec.is_current:
        return builder.plan()
    if spec.can_refresh and REFRESH_SERVICE not in history.failed_attempts:
        action = f"Run {REFRESH_SERVICE} to update {spec.path}"
        builder.add(control("restart", REFRESH_SERVICE, action, disruption="none", tries=REFRESH_SERVICE))
    else:
        builder.wait(
            "NotReady",
            f"{unit}: The CDI spec {spec.path} is outdated, so containers get no GPU from it.\n"
            f"Run nvidia-ctk cdi generate --output={spec.path}, or remove the file if it is unused.\n"
            f"To keep it current from now on, set cdi: true in {CONTAINER_TOOLKIT}.",
            in_spec="progressing" if spec.can_refresh else "failed",
        )
    return builder.plan()


UNIT = Unit(
    "site-cdi-spec",
    (),
    check=lambda settings: settings["after"],
    probe=lambda host, unit, _history: read_spec(host, unit),
    plan=_plan,
    absent=lambda _spec, _history: Plan(),
    recorded=False,
)
