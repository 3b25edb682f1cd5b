# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fields that carry a run's options in a request to the helper."""

from __future__ import annotations

from typing import Any

from ..run.option_records import Declared, declared
from ..run.options import HoldsOptions, SectionOptions

# The helper of release 0.1.0 requires these fields and refuses all others, so this list never changes.
# Any other option is sent only if it is set.
REQUIRED = {
    SectionOptions: "units wire_units known generation only fail_on fail_on_secrets label node_id site signed_spec "
    "max_disruption".split(),
    HoldsOptions: "assignments generation passthrough instances max_cdi_version slot_count acknowledge signing_key "
    "node_id signed_spec max_disruption".split(),
}


def request_options(record: type) -> dict[str, Declared]:
    """Return the options that a request may have."""
    return {name: option for name, option in declared(record).items() if not option.local}


def request_fields(options: SectionOptions | HoldsOptions) -> dict[str, Any]:
    """Return the options as the fields of a request."""
    values = options._asdict()
    required = REQUIRED[type(options)]
    return {
        name: values[name]
        for name, option in request_options(type(options)).items()
        if name in required or values[name] not in (None, option.default)
    }
