# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files that define a package source: those that bcd writes, and the host's own definitions of the same source.

If two files give one address different Signed-By keys, apt stops reading all sources. An existing definition is
therefore used as it is and never duplicated. One that the site adds later from a vendor's guide is harmless,
because of `OWN_SUITE`. Sharing the guide's key file would not do: its `gpg --dearmor -o` stops at a file that exists.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.observations import File
from ...formats.package_sources import apt_sources, index_address, layout_of, mask_ids, rpm_sources, with_all_enabled
from ..distribution import Distribution
from .model import Packages
from .repository import Repository

PINNED = "# Key fingerprint: "  # marks a source file that comes from the `repository` setting
DEBIAN_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64el"}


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

    def describe_off(self, path: str) -> str:
        """Return a sentence, without its full stop, on the file that turns the source off."""
        return f"The {self.title} repository is turned off in {path}"

    def path(self, manager: str) -> str:
        """Return the path of the source file."""
        layout = layout_of(manager)
        return f"{layout.folder}/{self.id}{layout.suffixes[0]}"

    def key_path(self, manager: str) -> str:
        """Return the path of the key file."""
        return f"{layout_of(manager).key_folder}/{self.id}.asc"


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
        definition = find_definition(path, _with_variables(text, packages.distribution), repository)
        if definition:
            return definition
    return None


def find_turned_off(host: Host, source: ManagedSource, repository: Repository, packages: Packages) -> str:
    """Return a file that defines the repository, if the site has turned off every definition. bcd's own comes last."""
    if not repository.url or find_existing(host, source, repository, packages):
        return ""
    files = dict(_other_sources(host, source, packages.manager))
    own_path = source.path(packages.manager)
    own_text = host.read(own_path) or ""
    if not find_definition(own_path, own_text, repository):
        files[own_path] = own_text
    for path, text in files.items():
        enabled = with_all_enabled(path, _with_variables(text, packages.distribution))
        if definition := find_definition(path, enabled, repository):
            return definition.path
    return ""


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
    layout = layout_of(manager)
    for path in layout.paths(host.names(layout.folder)):
        if path != source.path(manager):
            yield path, host.read(path) or ""


def find_definition(path: str, text: str, repository: Repository) -> ExistingRepository | None:
    """Return the definition if this source file enables the repository."""
    if path.endswith(".repo"):
        address = index_address(repository.url)
        names = [name for name, urls in rpm_sources(text) if address in map(index_address, urls)]
        return ExistingRepository(mask_ids(path, [text]), mask_ids(names[0], [text])) if names else None
    addresses = [index_address(it.url, it.suite) for it in apt_sources(path, text) if it.kind == "deb"]
    return ExistingRepository(path) if index_address(repository.url, repository.suite or "/") in addresses else None


def debian_architecture(distribution: Distribution) -> str:
    """Return dpkg's name for the host's architecture."""
    return DEBIAN_ARCHITECTURES.get(distribution.arch, distribution.arch)


def _with_variables(text: str, distribution: Distribution) -> str:
    text = text.replace("$releasever/", f"{distribution.major}/")
    return text.replace("$(ARCH)", debian_architecture(distribution)).replace("$basearch", distribution.arch)
