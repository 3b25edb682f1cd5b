# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fields that carry a run's options in a request to the helper."""

from __future__ import annotations

from typing import Any

from ...converge.option_records import Declared, declared
from ...converge.options import HoldsOptions, SectionOptions, SingleUnitRequest

PROTOCOL_FIELD = "protocol"  # in every request and response


def request_options(record: type) -> dict[str, Declared]:
    """Return the options that a request may have."""
    return {name: option for name, option in declared(record).items() if not option.local}


def request_fields(options: SectionOptions | HoldsOptions | SingleUnitRequest) -> dict[str, Any]:
    """Return the options as the fields of a request."""
    values = options._asdict()
    return {
        name: option.default if values[name] is None else values[name]
        for name, option in request_options(type(options)).items()
    }
