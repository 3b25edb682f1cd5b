# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entry point of `bcd`: dispatch the subcommand, write its output and return the exit status.

0: converged, or no findings. 1: failed, or a check failed. 2: progressing, or a warning. 64: usage error.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from ...converge.exit_status import CONVERGED, FAILED, INTERRUPTED, USAGE, UsageError
from ..console import OutputError, print_error, print_text, write_stream
from .unattended import SUBCOMMANDS, run_unattended


def main(argv: Sequence[str]) -> int:
    """Run the subcommand, flush all output and return the exit status."""
    for stream in (sys.stdout, sys.stderr):  # work in any locale; a closed stream is None
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(errors="backslashreplace")
    try:
        status = _dispatch(argv)
        print_text("")  # flush the output of argparse
    except OutputError as error:
        print_error(str(error))
        status = FAILED
    write_stream(sys.stderr, "")
    return status


def _dispatch(argv: Sequence[str]) -> int:
    try:
        if len(argv) == 1 and argv[0] in SUBCOMMANDS:  # the parser imports every subcommand
            return run_unattended(argv[0])
        from .parser import parser

        options = parser().parse_args(argv)
        status: int = options.run(options)
        return status
    except SystemExit as end:  # raised by argparse
        return end.code if isinstance(end.code, int) else CONVERGED
    except UsageError as error:
        print_error(str(error))
        return USAGE
    except KeyboardInterrupt:
        return INTERRUPTED
