# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`systemctl show` for several units, built on in-memory hosts that report one unit at a time."""

from __future__ import annotations

from collections.abc import Callable

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer


def shown_units(
    argv: tuple[str, ...], state: Callable[[str], str], behind: Callable[[str], bool] = lambda name: False
) -> Answer:
    """As systemctl(1) prints properties: a line each, `Name=value`, and an empty line between two units."""
    (wanted,) = (word.partition("=")[2].split(",") for word in argv if word.startswith("--property="))
    blocks = []
    for name in argv[argv.index("--") + 1 :]:
        known = {"ActiveState": state(name), "NeedDaemonReload": "yes" if behind(name) else "no"}
        known.update(SubState="", NRestarts="0", InactiveExitTimestampMonotonic="1")
        known.update(WantedBy="", Job="", ConditionTimestampMonotonic="1")
        blocks.append("".join(f"{key}={known[key]}\n" for key in wanted))
    return Answer(0, "\n".join(blocks))
