# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory folder for the shipped `Ledger`, whose files would take half the time of a run."""

from __future__ import annotations

from contextlib import nullcontext


class MemoryFolder:
    """The part of `Path` that the ledger and the keepers use on the folder."""

    def __init__(self):
        self.files = {}

    def __truediv__(self, name):
        return MemoryFile(self.files, name)

    def mkdir(self, **_options):
        """It exists while it has files."""

    def exists(self):
        return bool(self.files)

    def rmtree(self, **_options):
        self.files.clear()


class MemoryFile:
    """The part of `Path` that they use on a file."""

    def __init__(self, files, name):
        self.files, self.name = files, name

    def with_suffix(self, suffix):
        return MemoryFile(self.files, self.name + suffix)

    def exists(self):
        return self.name in self.files

    def read_bytes(self):
        if self.name not in self.files:
            raise FileNotFoundError(self.name)
        return self.files[self.name]

    def write_text(self, text, encoding):
        self.files[self.name] = text.encode(encoding)

    def replace(self, target):
        self.files[target.name] = self.files.pop(self.name)

    def open(self, _mode):
        """A file is opened only to be locked."""
        return nullcontext()
