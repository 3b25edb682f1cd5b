# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Import the modules of a program that was sent with its request. Compiling them takes most of such a request."""

from __future__ import annotations

import os
import sys
from zipimport import zipimporter


class SourceImporter(zipimporter):
    """Import sources from a zip, compiling each once. zipimporter compiles a second time, to learn the file name."""

    def get_filename(self, fullname: str) -> str:
        path = os.path.join(self.archive, *fullname.split("."))
        return f"{path}/__init__.py" if self.is_package(fullname) else f"{path}.py"


def use_source_importer(archive: str) -> None:
    """Use that importer for the packages in the zip at this path."""

    def open_package(path: str) -> SourceImporter:
        if not path.startswith(f"{archive}/"):
            raise ImportError(f"{path} is not part of the program")
        return SourceImporter(path)

    sys.path_hooks.insert(0, open_package)
    sys.path_importer_cache.clear()
