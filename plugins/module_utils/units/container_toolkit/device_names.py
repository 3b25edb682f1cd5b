# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names by index that the CDI spec has beside the UUIDs, such as nvidia.com/gpu=0 and nvidia.com/gpu=0:1.

bcd adds them itself, because nvidia-ctk writes only one kind of name before version 1.15.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from ...nvidia.cdi.versions import VERSIONS
from ...nvidia.gpu import ListedGpu
from .config import NAME_STRATEGIES, list_variable

DEFAULT_STRATEGIES = ("index", "uuid")  # as nvidia-ctk calls them
TYPE_INDEX = "type-index"
TYPE_INDEX_NAME = re.compile(r"gpu\d+|mig\d+:\d+")
DIGITS_SINCE = "0.5.0"  # the first CDI version in which a name may begin with a digit


def name_strategies(existing_names: Iterable[str], environment: str) -> tuple[str, ...]:
    """Return the kinds of names to provide. A site that uses names such as gpu0 keeps them."""
    if TYPE_INDEX in list_variable(environment, NAME_STRATEGIES) or any(map(TYPE_INDEX_NAME.fullmatch, existing_names)):
        return (TYPE_INDEX, *DEFAULT_STRATEGIES)
    return DEFAULT_STRATEGIES


def with_index_names(spec: Any, gpus: Iterable[ListedGpu], strategies: tuple[str, ...]) -> Any:
    """Return the spec with a copy of each device under the names by index that it lacks."""
    devices = {device["name"]: device for device in spec["devices"]}
    uuids: dict[str, str] = {}
    for gpu in gpus:
        uuids[str(gpu.index)] = gpu.uuid
        uuids.update({f"{gpu.index}:{mig.index}": mig.uuid for mig in gpu.devices})
        if TYPE_INDEX in strategies:
            uuids[f"gpu{gpu.index}"] = gpu.uuid
            uuids.update({f"mig{gpu.index}:{mig.index}": mig.uuid for mig in gpu.devices})
    added = [{**devices[uuid], "name": name} for name, uuid in uuids.items() if uuid in devices and name not in devices]
    if not added:
        return spec
    version = spec["cdiVersion"]
    if version in VERSIONS[: VERSIONS.index(DIGITS_SINCE)]:
        version = DIGITS_SINCE
    return {**spec, "cdiVersion": version, "devices": [*added, *spec["devices"]]}
