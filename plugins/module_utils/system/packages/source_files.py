# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files that define a package source: those that bcd writes, and the host's own definitions of the same source.

If two files give one address different Signed-By keys, apt stops reading all sources. An existing definition is
therefore used as it is and never duplicated. One that the site adds later from a vendor's guide is harmless,
because of `OWN_SUITE`. Sharing the guide's key file would not do: its `gpg --dearmor -o` stops at a file that exists.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.observations import File
from ..distribution import Distribution
from .model import Packages
from .repository import Repository

APT_LIST = "/etc/apt/sources.list"
APT_FOLDER = f"{APT_LIST}.d"
DNF_FOLDER = "/etc/yum.repos.d"
ZYPPER_FOLDER = "/etc/zypp/repos.d"
PINNED = "# Key fingerprint: "  # marks a source file that comes from the `repository` setting
DISABLED = ("no", "false", "without", "off", "0")
DEBIAN_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64el"}


class SourceLayout(NamedTuple):
    """Where a package manager keeps its sources and their keys."""

    folder: str
    suffixes: tuple[str, ...] = (".repo",)  # bcd's file has the first
    key_folder: str = "/etc/pki/rpm-gpg"
    main_files: tuple[str, ...] = ()  # read before the folder


APT_LAYOUT = SourceLayout(APT_FOLDER, (".list", ".sources"), "/etc/apt/keyrings", (APT_LIST,))
DNF_LAYOUT = SourceLayout(DNF_FOLDER)
ZYPPER_LAYOUT = SourceLayout(ZYPPER_FOLDER)


class ManagedSource(NamedTuple):
    """The names of a unit's source. `title` is for messages and dnf, and `excludes` are kept from dnf's updates.

    `group` is the step group of its steps.
    """

    unit: str
    id: str
    title: str
    excludes: str = ""
    group: str = "repository"
    key_hint: str = ""  # a clause on where to find a renewed key

    @property
    def follow_up(self) -> str:
        """The follow-up that refreshes the source's index."""
        return f"refresh {self.id}"

    def path(self, manager: str) -> str:
        """Return the path of the source file."""
        layout = _layout(manager)
        return f"{layout.folder}/{self.id}{layout.suffixes[0]}"

    def key_path(self, manager: str) -> str:
        """Return the path of the key file."""
        return f"{_layout(manager).key_folder}/{self.id}.asc"


class ExistingRepository(NamedTuple):
    """Another file that defines the repository, and the repository's id in it ("" for apt)."""

    path: str
    name: str = ""


def render_source(source: ManagedSource, repository: Repository, manager: str) -> str:
    """Return the source file. Without a fingerprint, dnf downloads the key by itself."""
    head = HEADER
    if repository.fingerprint:
        head += f"{PINNED}{repository.fingerprint}\n"
    if manager == "apt":  # the one-line format, which every apt reads
        suite = " ".join((repository.suite or "/", *repository.components))
        return f"{head}deb [signed-by={source.key_path(manager)}] {repository.url} {suite}\n"
    lines = [f"[{source.id}]", f"name={source.title}", f"baseurl={repository.url}", "enabled=1"]
    if repository.signs_metadata and manager != "zypper":
        lines += ["gpgcheck=0", "repo_gpgcheck=1"]
    else:
        lines.append("gpgcheck=1")
    if repository.fingerprint:
        lines.append(f"gpgkey=file://{source.key_path(manager)}")
    else:
        lines.append(f"gpgkey={repository.key}")
    if source.excludes:
        lines.append(f"exclude={source.excludes}")
    return head + "\n".join(lines) + "\n"


def find_existing(
    host: Host, source: ManagedSource, repository: Repository, packages: Packages
) -> ExistingRepository | None:
    """Return the first file, other than the managed one, that enables the repository."""
    for path, text in _other_sources(host, source, packages.manager):
        definition = find_definition(path, _with_architecture(text, packages.distribution), repository)
        if definition:
            return definition
    return None


def removable_files(host: Host, source: ManagedSource, manager: str, files: Mapping[str, File]) -> Mapping[str, File]:
    """Return the source's files, without its key if another source file names that."""
    key_path = source.key_path(manager)
    if key_path in files and _is_key_shared(host, source, manager):
        return {path: file for path, file in files.items() if path != key_path}
    return files


def is_key_in_use(host: Host, source: ManagedSource, manager: str) -> bool:
    """Return whether the managed source exists, or another one names its key."""
    return host.exists(source.path(manager)) or _is_key_shared(host, source, manager)


def _is_key_shared(host: Host, source: ManagedSource, manager: str) -> bool:
    return any(source.key_path(manager) in text for _path, text in _other_sources(host, source, manager))


def _other_sources(host: Host, source: ManagedSource, manager: str) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each source file but the managed one."""
    layout = _layout(manager)
    for path in (*layout.main_files, *(f"{layout.folder}/{name}" for name in host.names(layout.folder))):
        if path.endswith(layout.suffixes) and path != source.path(manager):
            yield path, host.read(path) or ""


def find_definition(path: str, text: str, repository: Repository) -> ExistingRepository | None:
    """Return the definition if this source file enables the repository."""
    if path.endswith(".repo"):
        return _in_repo(path, text, _address(repository.url))
    addresses = _deb822_addresses(text) if path.endswith(".sources") else _list_addresses(text)
    return ExistingRepository(path) if _address(repository.url, repository.suite or "/") in addresses else None


def debian_architecture(distribution: Distribution) -> str:
    """Return dpkg's name for the host's architecture."""
    return DEBIAN_ARCHITECTURES.get(distribution.arch, distribution.arch)


def _layout(manager: str) -> SourceLayout:
    return {"apt": APT_LAYOUT, "zypper": ZYPPER_LAYOUT}.get(manager, DNF_LAYOUT)


def _with_architecture(text: str, distribution: Distribution) -> str:
    return text.replace("$(ARCH)", debian_architecture(distribution)).replace("$basearch", distribution.arch)


def _address(url: str, suite: str = "/") -> str:
    """Return the folder of a repository's index without the scheme and login, which apt ignores when it compares."""
    folder = f"{url}/{suite}" if suite.endswith("/") else f"{url}/dists/{suite}"
    return "/".join(part for part in re.sub(r"^\w+:(?://[^/]*@)?", "", folder).split("/") if part not in ("", "."))


def _list_addresses(text: str) -> set[str]:
    """Return the addresses of the `deb [options] url suite ...` lines."""
    lines = re.findall(r"^[ \t]*deb[ \t]+(?:\[[^\]]*\][ \t]*)?(\S+)[ \t]+(\S+)", text, re.MULTILINE)
    return {_address(url, suite) for url, suite in lines}


def _deb822_addresses(text: str) -> set[str]:
    """Return the addresses of the enabled binary-package stanzas. A value may continue on indented lines."""
    addresses: set[str] = set()
    for stanza in re.split(r"\n[ \t]*\n", re.sub(r"^#.*\n?", "", text, flags=re.MULTILINE)):
        fields = {
            name.lower(): value.split()
            for name, value in re.findall(r"^([A-Za-z-]+):(.*(?:\n[ \t]+\S.*)*)", stanza, re.MULTILINE)
        }
        if "deb" in fields.get("types", []) and " ".join(fields.get("enabled", [])).lower() not in DISABLED:
            addresses |= {_address(url, suite) for url in fields.get("uris", []) for suite in fields.get("suites", "/")}
    return addresses


def _in_repo(path: str, text: str, address: str) -> ExistingRepository | None:
    """Find an enabled `[id]` section with this base URL."""
    parts = re.split(r"^\[([^\]\n]+)\][ \t]*$", text, flags=re.MULTILINE)
    for name, body in zip(parts[1::2], parts[2::2]):
        values = dict(re.findall(r"^[ \t]*(\w+)[ \t]*=[ \t]*(.*(?:\n[ \t]+\S.*)*)", body, re.MULTILINE))
        addresses = set(map(_address, re.findall(r"[^\s,]+", values.get("baseurl", ""))))
        if address in addresses and values.get("enabled", "1").strip().lower() not in DISABLED:
            return ExistingRepository(path, name)
    return None
