# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the RunContext, which holds a run's secrets and node identity, from a section's options.

Secrets are stripped, because a file, a vaulted string or a program's output usually ends with a newline.
"""

from __future__ import annotations

from typing import Any

from ..engine.secret import RunContext, Secret
from ..engine.settings import WORDS
from ..errors import Refused
from .options import SectionOptions
from .policy import Policy


def section_context(options: SectionOptions, policy: Policy) -> RunContext:
    """Return the context of a run. Raises Refused, without showing it, for a secret that is no string."""
    secrets = options.secrets or {}
    wrong = {name: value for name, value in secrets.items() if not (isinstance(value, str) and value.strip())}
    errors = [f"{name!r} is {_describe_type(value)}" for name, value in wrong.items()]
    if errors:
        raise Refused(
            f"Invalid secrets: {', '.join(errors)}. Each secret must be a non-empty string; check its lookup."
        )
    stripped = {str(name): Secret(value.strip()) for name, value in secrets.items()}
    context = RunContext(stripped, options.node_id or "", options.site or "")
    return context._replace(
        force_leave=options.force_leave,
        is_spec=policy.is_spec,
        is_maintenance=options.ignore_rollout,
        option="token" if policy.is_module else "",
    )


def _describe_type(value: Any) -> str:

    if value is None:
        return "null"
    return "empty" if isinstance(value, str) else WORDS.get(type(value), "a value")
