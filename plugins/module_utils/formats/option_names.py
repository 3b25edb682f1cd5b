# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name a module's options in its messages as the user typed them: as a role's variables, or as flags of `bcd`."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

MESSAGE_KEYS = ("msg", "message", "details", "notes", "advice", "warnings")
VERBATIM_KEYS = ("invocation", "diff")
# A name with an underscore that is not quoted, part of a path or a key of config.toml ("[table] key", "the key");
# or any name in "Invalid name" and in Ansible's "argument 'name'".
NAME = re.compile(
    r"(?<![\w'\"/.=-])(?<!\] )(?<!the )[a-z]+(?:_[a-z0-9]+)+(?![\w'\"/=-])"
    r"|(?<=Invalid )\w+(?= ['\"\d-]|:|\[)|(?<=argument ')\w+(?=')"
)
QUOTED = re.compile(r"(?<!argument )'(\w+)'")  # the user's own text


def rename_options(result: Any, names: Mapping[str, str], is_message: bool = False) -> Any:
    """Return a copy of a result whose messages have `names` in place of the options. One that has both is kept."""
    if isinstance(result, Mapping):
        return {
            key: value if key in VERBATIM_KEYS else rename_options(value, names, key in MESSAGE_KEYS)
            for key, value in result.items()
        }
    if isinstance(result, list):
        return [rename_options(item, names, is_message) for item in result]
    if not (is_message and result and isinstance(result, str)):
        return result
    quoted = QUOTED.findall(result)
    renamed = NAME.sub(lambda it: it[0] if it[0] in quoted or names.get(it[0], "") in result else names[it[0]], result)
    return result if renamed == result else renamed
