# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the names of variables in the files of one version of the collection."""

from __future__ import annotations

import re

from tests.unit.roles.name_check import check

NAME = r"\bbcd_[a-z0-9_]*[a-z0-9]\b"
MANUAL = ("README.md", "docs/**/*", "roles/*/README.md", "roles/*/meta/*", "plugins/inventory/*.py")
METRICS = ("plugins/module_utils/*/metrics*.py", "plugins/module_utils/*/metrics/*.py")
# Groups, and the results that the manual's examples register.
NO_VARIABLE = re.compile(r"bcd_(?!pool_config$)(?:(?:pool|site|class|adopted)_\w+|mig_gate|info|cpu|sysctl|k8s_join)")


def search(top, pattern, globs):
    """Return the matches of a pattern in the files below `top` that the globs select."""
    files = [path for glob in globs for path in top.glob(glob) if path.is_file()]
    return {word for path in files for word in re.findall(pattern, path.read_text("utf-8", errors="replace"))}


def documented_names(top, globs=MANUAL):
    """Return the names in the documentation, except those of metrics and roles."""
    roles = {role.name for role in (top / "roles").iterdir()}
    return search(top, NAME, globs) - search(top, NAME, METRICS) - roles


def warnings_about(names):
    """Return the warnings of a playbook of the working tree that is given these variables."""
    return check({name: False for name in names if not NO_VARIABLE.fullmatch(name)})
