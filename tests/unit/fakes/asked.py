# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and edit a host's asked.json as text, without bcd's record."""

from __future__ import annotations

import json

ASKED = "/var/lib/bcd-hostconfig/asked.json"


def read_asked(host):
    return json.loads(host.read(ASKED) or '{"version": 2, "units": {}}')


def edit_asked(host, /, **parts):
    host.write(ASKED, json.dumps({**read_asked(host), **parts}), 0o600)
