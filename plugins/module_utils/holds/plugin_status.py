# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The conditions that the running device plugin publishes, for the devices section to report.

systemd removes the file's directory when the service stops, so no condition outlives the plugin, and a missing
file means that it does not run.
"""

from __future__ import annotations

from collections.abc import Iterable

from ..engine.host import Host
from ..engine.outcome import Condition
from ..engine.state_format import Fields, StateFile
from ..errors import StepFailed
from ..tenants.pods import OWN_PLUGIN

STATUS = "/run/bcd-device-plugin/status.json"
SHAPE = {"conditions": [[str]]}
NOT_RUNNING = Condition(
    "KubernetesDevicesUnavailable",
    "true",
    "NotRunning",
    "bcd-device-plugin.service is not running, so pods get no devices and no release completes. Start it, and check "
    "journalctl -u bcd-device-plugin.",
)


def _decode(fields: Fields) -> tuple[Condition, ...]:
    return tuple(Condition(*row) for row in fields["conditions"] if len(row) == len(Condition._fields))


def _encode(conditions: Iterable[Condition]) -> Fields:
    return {"conditions": [list(condition) for condition in conditions]}


STATUS_FILE = StateFile(STATUS, shape=SHAPE, decode=_decode, encode=_encode, mode=0o644, disposable=True)


def read_conditions(host: Host) -> tuple[Condition, ...]:
    """Return the plugin's conditions. A damaged file has none: the plugin rewrites it within a second."""
    if not host.exists(STATUS) and host.exists(OWN_PLUGIN):
        return (NOT_RUNNING,)
    return read_published(host) or ()


def read_published(host: Host) -> tuple[Condition, ...] | None:
    """Return the plugin's conditions, or None if its file is missing, unreadable or damaged."""
    try:
        return STATUS_FILE.read(host)
    except StepFailed:
        return None
