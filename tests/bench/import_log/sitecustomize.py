# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Log each Python module that the controller or one of its workers imports. The connection `held` adds the host's."""

from __future__ import annotations

import os
import sys


def log_import(event, arguments):
    if event == "exec" and arguments[0].co_filename.endswith(".py"):
        with open(os.environ["BENCH_IMPORT_LOG"], "a", encoding="utf-8") as log:
            log.write(f"controller {arguments[0].co_filename}\n")


sys.addaudithook(log_import)
