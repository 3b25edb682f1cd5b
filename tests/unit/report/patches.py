# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state files of hosts in the middle of the request 2026-11, and the patch state that is read from them."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from unittest.mock import patch

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import STATE, render
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.patch_status import read_patch_status
from tests.unit.fakes.fake_host import FakeHost

File = tuple[str, str]  # path and text


def at(day: str) -> int:
    return int(datetime.fromisoformat(f"{day}T02:00+00:00").timestamp())


def record(*requests: str, **more: Any) -> File:
    """A record as release 1.3.0 wrote it."""
    fields = {"phase": "idle", "request": "", "boot_id": "", "driver": "", "causes": [], "finished": requests}
    return f"{STATE}/patch.json", render({**fields, **more})


def finished(month: str, **more: Any) -> File:
    return record(month, finished_at=at(f"{month}-24"), patched_at=at(f"{month}-24"), **more)


def watch(request: str = "2026-11", **more: Any) -> File:
    fields = {"since": at("2026-01-01"), "overdue_days": 45, "expects_patch": True, "code": "", "message": ""}
    return f"{STATE}/patch-watch.json", render({**fields, "request": request, **more})


def drain(awaited: str = "Slurm job 7009", **more: Any) -> File:
    fields = {"playbook": "reboot", "settings": ["bcd_reboot_request=2026-11"], "since": at("2026-11-28")}
    return f"{STATE}/kept-drain.json", render({**fields, "awaited": awaited, **more})


def notes(host: str, **more: Any) -> File:
    note = {"noted_at": 1, "is_in_maintenance": False, "unpatched_since": 0, "gave_way_at": 0}
    return f"{STATE}/pool-notes.json", render({"hosts": {host: {**note, **more}}})


def live_run() -> File:
    return lease.PATH, lease.FILE.render(lease.Lease("run", "ops@admin", at("2026-12-01"), 600))


def state(*files: File) -> dict[str, Any]:
    """Return the key `patch` of a host with these files on 2026-12-01."""
    host = FakeHost(dict(files))
    with patch.object(host, "time", lambda: at("2026-12-01")):
        return dict(read_patch_status(host))
