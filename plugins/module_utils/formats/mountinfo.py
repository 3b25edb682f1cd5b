# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse /proc/PID/mountinfo."""

from __future__ import annotations

from typing import NamedTuple


class Mount(NamedTuple):
    """A mount as one process sees it."""

    device: str  # major:minor
    root: str  # the directory of that device which is mounted
    kind: str
    is_writable: bool

    @property
    def source(self) -> tuple[str, ...]:
        return self.device, self.root, self.kind


def parse_mountinfo(text: str | None) -> dict[str, Mount]:
    """Return the topmost mount at each mount point. Paths keep the kernel's octal escapes."""
    mounts = {}
    for line in (text or "").split("\n"):
        mount, _separator, file_system = line.partition(" - ")
        fields = mount.split(" ")
        if len(fields) >= 5:
            is_writable = "".join(fields[5:]).startswith("rw")
            mounts[fields[4]] = Mount(fields[2], fields[3], file_system.partition(" ")[0], is_writable)
    return mounts
