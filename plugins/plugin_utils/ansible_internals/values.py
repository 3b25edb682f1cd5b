# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Unwrap the values that ansible-core keeps in private types."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from ansible.module_utils.common import json as ansible_json

from ..templates import is_plain


def to_json_types(args: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the arguments as a module receives them, with vault values decrypted, or None if they are not JSON."""
    try:
        if is_plain(args):
            text = json.dumps(args)
        elif hasattr(ansible_json, "get_module_encoder"):  # ansible-core 2.19 and newer
            encoder = ansible_json.get_module_encoder("legacy", ansible_json.Direction.CONTROLLER_TO_MODULE)
            text = json.dumps(args, cls=encoder)
        else:
            text = json.dumps(args, cls=ansible_json.AnsibleJSONEncoder, vault_to_text=True)
    except TypeError:
        return None
    converted: dict[str, Any] = json.loads(text)
    return converted


def warning_text(warning: Any) -> str:
    """Return the text of a result's warning. Since ansible-core 2.19, that of a module is an object."""
    return str(getattr(getattr(warning, "event", None), "msg", warning))


def read_decrypted(loader: Any, path: str) -> tuple[bytes, bool]:
    """Return the content of a file that may be a vault, and whether it was plain text.

    No public method returns decrypted bytes: get_text_file_contents (2.19) decodes them, and get_real_file writes them
    to disk.
    """
    content, is_plaintext = loader._get_file_contents(path)
    return bytes(content), is_plaintext
