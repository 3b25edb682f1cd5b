# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Warn of the site's own CDI specs after a change that outdates them. bcd does not know how they were generated."""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.predicted_host import deferred, is_known
from ...engine.state_files import StateFiles
from ...engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT, NVIDIA_DRIVER


def outdated_site_specs(outcomes: Iterable[Outcome], host: Host, records: StateFiles) -> list[str]:
    """Return a warning for each spec that names the old driver's libraries or the old layout's devices."""
    changed = [outcome for outcome in outcomes if outcome.changed and outcome.unit in (NVIDIA_DRIVER, MIG_LAYOUT)]
    steps = (step for outcome in changed for step in outcome.steps if step.done or host.predicted)
    if not any(step.disruption == "gpu" for step in steps):
        return []
    toolkit = records.applied().get(CONTAINER_TOOLKIT)
    if toolkit is not None and toolkit.get("cdi") is not False:
        return []
    from ...nvidia.cdi.probe import FOLDER, vendor_specs  # not for a converged pass

    specs = deferred(vendor_specs, host)
    if not is_known(specs):
        return []
    paths, event = [spec.path for spec in specs if spec.spec], "change"
    if any(wait.reason == "RebootRequired" for outcome in changed for wait in outcome.pending):
        paths, event = [path for path in paths if path.startswith(FOLDER)], "reboot"  # which empties /run
    return [
        f"Containers cannot start from the CDI spec {path} with another driver or MIG layout. After the {event}, run "
        f"nvidia-ctk cdi generate --output={path}, or let {CONTAINER_TOOLKIT} keep the spec current with cdi: true and "
        "cdiOnly: false."
        for path in paths
    ]
