# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The sysctl unit: sets kernel parameters now and at early boot."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import SYSCTL
from .plan import absent, plan
from .probe import probe
from .settings import FIELDS, check
from .sharing import SHARING


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(SYSCTL, FIELDS, check, probe, plan, absent, _gather, sharing=SHARING, image_plan=plan)
