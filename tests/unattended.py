# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's settings for unattended runs, for the tests that start them with a timer or as AWX does."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import yaml

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.window import parse_windows
from tests.manual import FILES

RECIPE = ("group_vars/all/maintenance.yml", "group_vars/all/reset.yml")
SERVERS = "group_vars/servers/maintenance.yml"
[WINDOW] = parse_windows(yaml.safe_load(FILES[SERVERS])["bcd_patch_window"], "window")


def project_files(is_open: bool) -> dict[str, str]:
    """Return the settings by path, with a window that is open or closed for the next hours."""
    start = datetime.now(UTC) + timedelta(hours=-1 if is_open else 6)
    window = f"{start:%H:%M}-{start + timedelta(hours=6):%H:%M} UTC"
    files = {path: FILES[path] for path in RECIPE}
    return {**files, "group_vars/all/servers.yml": FILES[SERVERS].replace(WINDOW.text, window)}
