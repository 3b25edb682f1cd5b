# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What Ansible would work out anew in the process of every host, done once in the process that they are forked from."""

from __future__ import annotations

import gc
import os
from contextlib import suppress


def prepare_workers() -> None:
    """Spare the workers what follows. It changes no result, and raises nothing.

    A worker inherits that a garbage collection is nearly due, and would then go through the results of all hosts before
    it, and copy their pages: so it looks for garbage only among what it has made itself.

    2.21 evaluates the type hints of its class of results when a process first reads a module's result, and again for
    an action's: a fifth of what a host's process costs. The main process reads none, so no worker inherits them.
    """
    os.register_at_fork(after_in_child=gc.freeze)
    with suppress(Exception):  # it is no public interface: where it is otherwise, each worker does as it would
        from ansible._internal._task import UnifiedTaskResult

        for is_module in (True, False):
            UnifiedTaskResult.get_result_key_to_resolved_field_mapping(source_is_module=is_module)
