# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Share the cap on health cordons among the sick hosts of the inventory's pools, for the health playbook."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any

from ...module_utils.health.cap import allowed_cordons
from ...module_utils.health.verdicts import VERDICTS

PREDICTION = "bcd_health_due"  # the registered result of gpu_health in check mode


def capped_hosts(checked: Iterable[str], variables: Mapping[str, Any], targets: Iterable[str]) -> list[str]:
    """Return the hosts that must not cordon themselves. The worst verdicts get the free places.

    A pool includes the hosts that the run excludes. The `targets` without a pool form one together.
    """

    def pool_of(host: str) -> str:
        return str(variables[host].get("bcd_pool") or "")

    results = {host: variables[host].get(PREDICTION) or {} for host in checked}
    due = [host for host, result in results.items() if result.get("cordon_state") == "due"]
    if not due:
        return []
    sizes = Counter(filter(None, map(pool_of, variables)))
    sizes[""] = sum(not pool_of(host) for host in {*targets, *results})
    cordons: dict[str, int] = defaultdict(int)
    for host, result in results.items():
        if result.get("cordon_state") == "cordoned":
            cordons[pool_of(host)] += 1
    capped = []
    for host in sorted(due, key=lambda host: (-VERDICTS.index(results[host]["verdict"]), host)):
        pool = pool_of(host)
        if cordons[pool] < allowed_cordons(results[host]["max_cordons"], sizes[pool]):
            cordons[pool] += 1
        else:
            capped.append(host)
    return capped
