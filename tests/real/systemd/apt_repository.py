# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Build Debian packages and a flat apt repository from plain values."""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from tests.real import install


class File(NamedTuple):
    """A file of a package, or a symbolic link if `link` is given."""

    path: str
    content: bytes = b""
    link: str = ""
    mode: int = 0o644


class Package(NamedTuple):
    """A binary package, with extra control fields and maintainer scripts by name."""

    name: str
    version: str
    files: tuple[File, ...] = ()
    fields: Mapping[str, str] = {}
    scripts: Mapping[str, str] = {}

    def control(self):
        fields = {
            "Package": self.name,
            "Version": self.version,
            "Architecture": "amd64",
            "Maintainer": "Tests <root@localhost>",
            "Description": "test package",
            **self.fields,
        }
        return "".join(f"{name}: {value}\n" for name, value in fields.items())


def publish(packages, folder, origin):
    """Write the packages and their index into a new folder."""
    folder.mkdir(parents=True)
    index = "\n".join(_index_entry(package, _build(package, folder)) for package in packages)
    (folder / "Packages").write_text(index)
    digest = hashlib.sha256(index.encode()).hexdigest()
    (folder / "Release").write_text(
        f"Origin: {origin}\nLabel: {origin}\nSuite: test\nCodename: test\nDate: Sat, 01 Nov 2025 00:00:00 UTC\n"
        f"Architectures: amd64\nSHA256:\n {digest} {len(index)} Packages\n"
    )


def _build(package, folder):
    settings = "".join(f"{file.path}\n" for file in package.files if file.path.startswith("/etc/"))
    control = (
        File("/DEBIAN/control", package.control().encode()),
        File("/DEBIAN/conffiles", settings.encode()),
        *(File(f"/DEBIAN/{name}", text.encode(), mode=0o755) for name, text in package.scripts.items()),
    )
    archive = folder / f"{package.name}_{package.version}_amd64.deb"
    with tempfile.TemporaryDirectory() as tree:
        Path(tree).chmod(0o755)
        for file in (*package.files, *control):
            path = Path(tree, file.path.lstrip("/"))
            path.parent.mkdir(parents=True, exist_ok=True)
            if file.link:
                path.symlink_to(file.link)
            else:
                path.write_bytes(file.content)
                path.chmod(file.mode)
        install.run("dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, archive)
    return archive


def _index_entry(package, archive):
    content = archive.read_bytes()
    digest = hashlib.sha256(content).hexdigest()
    return f"{package.control()}Filename: ./{archive.name}\nSize: {len(content)}\nSHA256: {digest}\n"
