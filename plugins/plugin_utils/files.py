# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write files on the controller."""

from __future__ import annotations

import contextlib
import json
import os
import tempfile
from pathlib import Path
from typing import Any

# File modes.
PRIVATE = 0o600
PUBLIC = 0o644


def write_atomically(path: Path, content: str | bytes, mode: int) -> None:
    """Replace a file atomically. Raises OSError."""
    handle, new = tempfile.mkstemp(prefix=".bcd-", dir=path.parent)  # mkstemp's mode is PRIVATE
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(content.encode() if isinstance(content, str) else content)
        if mode != PRIVATE:
            os.chmod(new, mode)
        os.replace(new, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(new)
        raise


def as_json(value: Any) -> str:
    """Serialize a value so that equal values give equal bytes."""
    return json.dumps(value, indent=2, sort_keys=True) + "\n"
