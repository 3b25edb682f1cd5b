# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Control which strings Ansible evaluates as templates.

Before ansible-core 2.19, every string is a template unless it is marked unsafe. From 2.19 on, only strings that are
marked as trusted are. This module supports both.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

try:
    from ansible.template import trust_as_template

    HAS_TRUST_TAGS = True
except ImportError:  # before 2.19
    from ansible.utils.unsafe_proxy import wrap_var

    HAS_TRUST_TAGS = False

DELIMITERS = ("{{", "{%", "{#")
BRACE = re.compile(r"\{(?=[{%#])")
HEADER = re.compile(r"\A#(?=jinja2:)")  # this header can redefine the delimiters


def is_plain(value: Any) -> bool:
    """Return whether the value has only JSON types and nothing that Ansible could evaluate as a template."""
    if isinstance(value, str):
        return not any(start in value for start in DELIMITERS) and not value.startswith("#jinja2:")
    if isinstance(value, dict):
        return all(map(is_plain, value.values())) and all(isinstance(key, str) for key in value)
    if isinstance(value, list):
        return all(map(is_plain, value))
    return value is None or isinstance(value, (bool, int, float))


def as_template(text: str) -> str:
    """Return the text as a string that Ansible evaluates."""
    return str.__str__(text) if not HAS_TRUST_TAGS else trust_as_template(text)


def as_data(value: Any) -> Any:
    """Return a host's answer in a form that Ansible never evaluates, for use as a variable."""
    return value if HAS_TRUST_TAGS else wrap_var(value)  # pylint: disable=used-before-assignment


def defuse_templates(value: Any) -> Any:
    """Return a copy of the value with every template delimiter broken up by a space.

    Use it for data that a filter reads from `hostvars`. Before 2.19, Ansible cannot tell from the filter's arguments
    that the data came from hosts, so it trusts the output and evaluates it once it becomes a fact.
    """
    if isinstance(value, Mapping):
        return {defuse_templates(key): defuse_templates(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [defuse_templates(item) for item in value]
    if not isinstance(value, str):
        return value
    return HEADER.sub("# ", BRACE.sub("{ ", str.__str__(value)))
