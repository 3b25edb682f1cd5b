# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Select the hosts that have holds, for the filter hosts_that_hold."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ..roles.signed_spec import read_unverified, value_of


def hosts_with_holds(hosts: Iterable[str], variables: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Return the hosts whose variables define holds, as assignments or in a signed spec.

    A host whose bcd_devices variable cannot be evaluated is included, so that it fails with that error. A broken
    bcd_converge_signed_spec has already failed the host.
    """
    return [host for host in hosts if _defines_holds(variables[host])]


def _defines_holds(variables: Mapping[str, Any]) -> bool:
    if "bcd_devices_assignments" in variables:
        return True
    if "bcd_devices_signed_spec" in variables:
        body = read_unverified(value_of(variables, "bcd_devices_signed_spec"))
        return not body or "devices" in body
    return "devices" in read_unverified(value_of(variables, "bcd_converge_signed_spec"))
