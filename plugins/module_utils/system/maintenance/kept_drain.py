# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of a host that a run has left drained, so that its jobs can end or its Gres can be edited."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import NamedTuple

from ...engine.state_format import STATE, Fields, StateFile, is_unix_time

SHAPE = {"playbook": str, "settings": [str], "awaited": str, "since": int}
UPDATES = ("bcd_reboot_update_system", "bcd_reboot_update_driver")


class KeptDrain(NamedTuple):
    """`settings` made the playbook take the host, each as NAME=VALUE. `awaited` is as of its last run."""

    playbook: str
    settings: Sequence[str]
    awaited: str
    since: int = 0
    windows: Sequence[str] = ()  # of that playbook

    @property
    def request(self) -> str:
        """The name of the reboot request that it is kept for, or ""."""
        for setting in self.settings:
            name, _equals, value = setting.partition("=")
            if name == "bcd_reboot_request":
                return value
        return ""

    def describe(self) -> str:
        """Say since when the host waits, and for what."""
        since = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(self.since))
        return f"A {self.playbook} has kept the host drained since {since}. Its last run waited for {self.awaited}."


def _decode(fields: Fields) -> KeptDrain:
    drain = KeptDrain(**{name: fields[name] for name in SHAPE}, windows=fields.get("windows") or ())
    # Up to release 1.7.0, reboot also kept hosts drained for updates, with only the options that it named.
    omitted = [name for name in UPDATES if f"{name}=true" not in drain.settings]
    if drain.playbook == "reboot" and len(omitted) < len(UPDATES):
        return drain._replace(playbook="patch", settings=[*drain.settings, *(f"{name}=false" for name in omitted)])
    return drain


FILE = StateFile(
    f"{STATE}/kept-drain.json",
    shape={**SHAPE, "windows": ([str], None)},
    is_valid=lambda fields: is_unix_time(fields["since"]),
    decode=_decode,
    encode=KeptDrain._asdict,
    if_lost="the drain then counts as that of an interrupted run",
)
