# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write to the standard output and error of `bcd`, which may be closed or full."""

from __future__ import annotations

import json
import os
import sys
from typing import Any

from ..converge.result import as_valid_utf8
from ..formats.text import printable_text


class OutputError(Exception):
    """Standard output cannot be written."""


def print_text(text: str) -> None:
    """Write to standard output. Ignores a broken pipe, and raises OutputError for any other error."""
    error = write_stream(sys.stdout, text)
    if error is not None and not isinstance(error, BrokenPipeError):
        raise OutputError(f"Cannot write to standard output: {error.strerror}. Check where it is redirected.")


def write_stream(stream: Any, text: str) -> OSError | None:
    """Write and flush the text. On an error, redirect the stream to /dev/null and return the error."""
    if stream is None:
        return None
    try:
        stream.write(text)
        stream.flush()
    except OSError as error:
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())  # or Python reports the error again at exit
        return error
    return None


def print_json(value: Any) -> None:
    """Print a result as JSON, in ASCII."""
    print_text(json.dumps(as_valid_utf8(value), indent=1) + "\n")


def print_error(text: str) -> None:
    """Print an error message to standard error."""
    write_stream(sys.stderr, f"bcd: {printable_text(text)}\n")
