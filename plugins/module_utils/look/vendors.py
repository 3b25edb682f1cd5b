# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NVIDIA's CDI specifications as holds take edits from them."""

from __future__ import annotations

from typing import Any

from ..core.host import Host
from ..plan.cdi_nodes import host_path
from ..plan.devices_seen import Vendor
from ..plan.hold_edits import with_edits
from .cdi import gone, vendor_specs


def vendors(host: Host) -> tuple[Vendor, ...]:
    """NVIDIA's specifications in both folders and formats, the outranking one last, with what of each is gone.

    A runtime drops a file in which a device has no edit; what holds take of the other devices is sound all the same.
    """
    found = vendor_specs(host, with_edits)
    return tuple(
        Vendor(*each) if each.spec is None else Vendor(*each, gone(host, each.spec), _modes(host, each.spec))
        for each in found
    )


def _modes(host: Host, spec: Any) -> dict[str, int]:
    """Return the modes that decide whether a container needs the spec's additionalGids; none if it has none."""
    layers = [spec.get("containerEdits") or {}, *(device["containerEdits"] for device in spec["devices"])]
    if not any(edits.get("additionalGids") for edits in layers):
        return {}
    nodes = (node for edits in layers for node in edits.get("deviceNodes") or ())
    paths = sorted({host_path(node) for node in nodes if "fileMode" not in node})
    return {path: file.mode for path in paths if (file := host.file(path)) is not None}
