# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Import the modules of a program that was sent with its request. Compiling them takes most of such a request."""

from __future__ import annotations

import os
import sys
from functools import cache
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType
from zipimport import zipimporter

from .protocol import CACHE


@cache
def compile_module(path: str, source: bytes) -> CodeType:
    """Return the code of a file in the zip, for the request and for the program's cache entry alike."""
    return compile(source, f"{CACHE}/{path}", "exec", dont_inherit=True)


class SourceImporter(zipimporter):
    """Import sources from a zip, compiling each once. zipimporter compiles a second time, to learn the file name."""

    def get_filename(self, fullname: str) -> str:
        path = os.path.join(self.archive, *fullname.split("."))
        return f"{path}/__init__.py" if self.is_package(fullname) else f"{path}.py"

    def get_code(self, fullname: str) -> CodeType:
        path = self.get_filename(fullname)
        return compile_module(os.path.relpath(path, self.archive), self.get_data(path))

    # Without these two, Python 3.9 would not call get_code.

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        exec(self.get_code(module.__name__), vars(module))  # noqa: S102


def use_source_importer(archive: str) -> None:
    """Use that importer for the packages in the zip at this path."""

    def open_package(path: str) -> SourceImporter:
        if not path.startswith(f"{archive}/"):
            raise ImportError(f"{path} is not part of the program")
        return SourceImporter(path)

    sys.path_hooks.insert(0, open_package)
    sys.path_importer_cache.clear()
