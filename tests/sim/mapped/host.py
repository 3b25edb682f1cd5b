# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The collection's `Host` and `rootfs`, with every path in the tree."""

from __future__ import annotations

import os
import tempfile
from typing import Any

from tests.sim.machine import at, drop, put
from tests.sim.paths import inside

from . import commands


def mapped_host(module: Any, root: str) -> Any:
    """Return a subclass of the Host of `module` (`engine.host`). played.py adds the kernel and the daemons."""
    real = module.Host()
    commands.prepare(root)

    class Mapped(module.Host):
        def read(self, path):
            return real.read(inside(root, path))

        def read_at(self, path, offset, size):
            return real.read_at(inside(root, path), offset, size)

        def file(self, path):
            found = real.file(at(root, path))
            if found and found.regular:
                found = found._replace(text=self.read(path) or "")  # which a test can make fail
            return found and found._replace(uid=0)

        def names(self, path):
            return real.names(inside(root, path))

        def exists(self, path):
            return real.exists(inside(root, path))

        def link(self, path):
            return real.link(at(root, path))

        def links_in(self, path):
            return real.links_in(inside(root, path))

        def size(self, path):
            return real.size(inside(root, path))

        def modified(self, path):
            return real.modified(inside(root, path))

        def which(self, program):
            return commands.which(root, program)

        def answer(self, question):
            with tempfile.TemporaryDirectory(dir=at(root, "/tmp")) as directory:
                argv = question.argv
                for name, text in question.files:
                    path = f"{directory.removeprefix(root)}/{name}"
                    put(root, path, text)
                    argv = tuple(word.replace(f"{{{name}}}", path) for word in argv)
                return self.ask(argv)

        def get(self, url, timeout, **options):
            return real.get(url, timeout, **_map_credentials(root, options))

        def send(self, method, url, timeout, **options):
            return real.send(method, url, timeout, **_map_credentials(root, options))

        def uid(self):
            return int(os.environ.get("SIM_UID", "0"))

        def write(self, path, text, mode):
            put(root, f"{path}.bcd-new", text, mode)
            os.replace(at(root, f"{path}.bcd-new"), at(root, path))

        def remove(self, path):
            drop(root, path)

        def set(self, path, value):
            real.set(at(root, path), value)

        def _spawn(self, argv, timeout, stdin, *variables):
            if self.which(argv[0]) is None:
                return module.Answer(127, "", f"{argv[0]}: command not found")
            command = commands.command(root, *argv)
            try:
                return real._spawn(command, timeout, stdin, *variables)
            except module.Unreadable.__base__ as error:
                message = str(error).replace(module.short_command(command), module.short_command(argv), 1)
                raise type(error)(message) from None

    return Mapped


def _map_credentials(root: str, options: dict[str, str]) -> dict[str, str]:
    paths = {name: inside(root, options[name]) for name in ("certificate", "key") if options.get(name)}
    return {**options, **paths}


def map_rootfs(module: Any, root: str) -> None:
    """Map `engine.rootfs`, through which the collection opens its locks and publishes its metrics."""

    def open_directory(path: str, create: bool = False) -> int:
        where = inside(root, path)
        if create:
            os.makedirs(where, exist_ok=True)
        return os.open(where, os.O_RDONLY | os.O_DIRECTORY)

    def publish(path: str, data: bytes) -> None:
        directory, name = os.path.split(path)
        module._replace(open_directory(directory), name, data, 0o644)

    module.open_directory, module.publish = open_directory, publish
