# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pack one of bcd's modules with all that it imports into one script, for a host that may not have the bcd program.

The sources come from whatever loaded this code: Ansible's payload, the cached program or the installed one. Unlike
bytecode, they outlast an upgrade of Python.
"""

from __future__ import annotations

import base64
import json
import re
import zlib
from collections.abc import Iterator
from functools import cache
from importlib.util import find_spec, resolve_name
from typing import Any

from ..errors import StepFailed
from .file_steps import HEADER

ROOT = __name__.rsplit(".", 2)[0]
RELATIVE_IMPORT = re.compile(r"^ *from (\.[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)
SCRIPT = '''\
import base64, json, sys, zlib
from importlib.machinery import ModuleSpec

class Importer:
    def find_spec(self, name, path, target=None):
        if name in SOURCES:
            return ModuleSpec(name, self, is_package=not SOURCES[name])

    def create_module(self, spec):
        return None

    def exec_module(self, module):
        exec(compile(SOURCES[module.__name__], module.__name__, "exec"), vars(module))

SOURCES = json.loads(zlib.decompress(base64.b64decode("""
{sources}""")))
sys.meta_path.insert(0, Importer())
from {module} import main
sys.exit(main())
'''


@cache
def render_script(module: str) -> str:
    """Return a script that calls the module's `main`. Raises StepFailed."""
    sources = {ROOT: ""}  # packages are empty
    pending = [module]
    while pending:
        name = pending.pop()
        if name in sources:
            continue
        package = name.rpartition(".")[0]
        sources[name] = _read_source(name)
        pending += [package, *_imported_modules(sources[name], package)]
    renamed = {_name_in_script(name): source for name, source in sorted(sources.items())}
    packed = base64.encodebytes(zlib.compress(json.dumps(renamed).encode())).decode()
    return HEADER + SCRIPT.format(sources=packed, module=_name_in_script(module))


def _name_in_script(name: str) -> str:
    return "bcd" + name.removeprefix(ROOT)


def _imported_modules(source: str, package: str) -> Iterator[str]:
    for relative, names in RELATIVE_IMPORT.findall(source):
        target = resolve_name(relative, package)
        if _is_package(target):
            yield from (f"{target}.{name}" for name in re.findall(r"(?:^|[(,])\s*(\w+)", re.sub("#.*", "", names)))
        else:
            yield target


def _is_package(name: str) -> bool:
    return _find(name).submodule_search_locations is not None


def _read_source(name: str) -> str:
    if _is_package(name):
        return ""
    source = _find(name).loader.get_source(name)
    if isinstance(source, bytes):  # from Ansible's collection loader
        return source.decode()
    return str(source)


def _find(name: str) -> Any:
    spec = find_spec(name)
    if spec is None or not hasattr(spec.loader, "get_source"):
        raise StepFailed(f"Cannot read the source of {name}. Run this task with one of Ansible's own strategies.")
    return spec
