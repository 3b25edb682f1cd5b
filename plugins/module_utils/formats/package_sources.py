# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse the files that define package sources, and find the ones that a package manager's error is about."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import product
from typing import NamedTuple
from urllib.parse import unquote

from .redaction import MASK, URL

APT_LIST = "/etc/apt/sources.list"
APT_FOLDER = f"{APT_LIST}.d"
DNF_FOLDER = "/etc/yum.repos.d"
ZYPPER_FOLDER = "/etc/zypp/repos.d"
DISABLED = ("no", "false", "without", "off", "0")
TOKEN = r"[A-Za-z0-9]{16,}"


class SourceLayout(NamedTuple):
    """Where a package manager keeps its sources and their keys."""

    folder: str
    suffixes: tuple[str, ...] = (".repo",)  # bcd's file has the first
    key_folder: str = "/etc/pki/rpm-gpg"
    main_files: tuple[str, ...] = ()  # read before the folder

    def paths(self, names: tuple[str, ...]) -> list[str]:
        """Return the source files, given the entries of the folder."""
        return [*self.main_files, *(f"{self.folder}/{name}" for name in names if name.endswith(self.suffixes))]


class AptSource(NamedTuple):
    """An enabled source. `kind` is "deb" or "deb-src"."""

    kind: str
    url: str
    suite: str


def layout_of(manager: str) -> SourceLayout:
    """Return the layout of a package manager, which may be named by its program."""
    if manager in ("apt", "apt-get"):
        return SourceLayout(APT_FOLDER, (".list", ".sources"), "/etc/apt/keyrings", (APT_LIST,))
    return SourceLayout(ZYPPER_FOLDER if manager == "zypper" else DNF_FOLDER)


def index_address(url: str, suite: str = "/") -> str:
    """Return the folder of a repository's index without the scheme and login, which apt ignores when it compares."""
    folder = f"{url}/{suite}" if suite.endswith("/") else f"{url}/dists/{suite}"
    return "/".join(part for part in re.sub(r"^\w+:(?://[^/]*@)?", "", folder).split("/") if part not in ("", "."))


def apt_sources(path: str, text: str) -> list[AptSource]:
    """Parse a deb822 file, or else lines of `deb [options] url suite ...`."""
    if path.endswith(".sources"):
        return list(_deb822_sources(text))
    lines = re.findall(r"^[ \t]*(deb|deb-src)[ \t]+(?:\[[^\]]*\][ \t]*)?(\S+)[ \t]+(\S+)", text, re.MULTILINE)
    return [AptSource(*line) for line in lines]


def _deb822_sources(text: str) -> Iterator[AptSource]:
    """A value may continue on indented lines."""
    for stanza in re.split(r"\n[ \t]*\n", re.sub(r"^#.*\n?", "", text, flags=re.MULTILINE)):
        fields = {
            name.lower(): value.split()
            for name, value in re.findall(r"^([A-Za-z-]+):(.*(?:\n[ \t]+\S.*)*)", stanza, re.MULTILINE)
        }
        if " ".join(fields.get("enabled", [])).lower() not in DISABLED:
            combinations = product(fields.get("types", []), fields.get("uris", []), fields.get("suites", ["/"]))
            yield from map(AptSource._make, combinations)


def rpm_sources(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the id and the base URLs of each enabled section of a .repo file."""
    for name, body in _rpm_sections(text):
        values = dict(re.findall(r"^[ \t]*(\w+)[ \t]*=[ \t]*(.*(?:\n[ \t]+\S.*)*)", body, re.MULTILINE))
        if values.get("enabled", "1").strip().lower() not in DISABLED:
            yield name, re.findall(r"[^\s,]+", values.get("baseurl", ""))


def with_all_enabled(path: str, text: str) -> str:
    """Return a source file as it would be if none of its sources were turned off."""
    if path.endswith(".list"):
        return re.sub(r"^[ \t]*#[# \t]*(?=deb[ \t])", "", text, flags=re.MULTILINE)
    return re.sub(r"^[ \t]*enabled[ \t]*[:=].*\n?", "", text, flags=re.MULTILINE | re.IGNORECASE)


def _rpm_sections(text: str) -> Iterator[tuple[str, str]]:
    parts = re.split(r"^\[([^\]\n]+)\][ \t]*$", text, flags=re.MULTILINE)
    return zip(parts[1::2], parts[2::2])


def masked_ids(text: str) -> dict[str, str]:
    """Return the ids in a .repo file that contain a secret, each with a masked form, which dnf accepts as a pattern.

    dnf config-manager names a source and its file after the URL, with the password and any token, but without the
    punctuation by which a URL's secrets are otherwise recognized.
    """
    masked = {name: _mask_id(name, body) for name, body in _rpm_sections(text)}
    return {name: shown for name, shown in masked.items() if shown != name}


def _mask_id(name: str, body: str) -> str:
    for url in re.finditer(URL, body):
        before, server, after = name.partition(url["host"].partition(":")[0].removeprefix("www.") or "/")
        if not server:
            continue
        login = url["login"] or ""
        if any(part in before for part in re.findall(r"[A-Za-z0-9]+", login)):
            before = MASK
        return before + server + re.sub(TOKEN, MASK, after)
    return name


def mask_ids(text: str, files: Iterable[str]) -> str:
    """Return a message or a path without the secrets in the ids of these .repo files' texts."""
    masked = {name: shown for file in files for name, shown in masked_ids(file).items()}
    for name in sorted(masked, key=len, reverse=True):  # one id may contain another
        text = text.replace(name, masked[name])
    return text


def failing_files(program: str, err: str, files: Mapping[str, str]) -> list[str]:
    """Return the files whose sources made apt-get, dnf or zypper fail. `err` must have its whole URLs."""
    if program == "apt-get":
        return sorted({path for address in _failed_addresses(err) for path in _closest_files(address, files)})
    failed = _failed_ids(program, err)
    return [path for path, text in files.items() if any(name in failed for name, _urls in rpm_sources(text))]


def _failed_addresses(err: str) -> Iterator[str]:
    """apt names either a source as 'URL SUITE Release', or a file's URL. A line with W: is only a warning."""
    for line in re.findall(r"^E: .*", err, re.MULTILINE):
        if source := re.search(r"'(\S+) (\S*) (?:In)?Release'", line):
            yield index_address(source[1], source[2] or "/")
        elif file := re.search(r"(?:Failed to fetch|Release file for) (\S+)", line):
            yield index_address(file[1])


def _closest_files(address: str, files: Mapping[str, str]) -> set[str]:
    """Sources may share a server and even a URL, so the longest match decides. A package is not below the index."""
    by_length: dict[int, set[str]] = {}
    for path, text in files.items():
        for source in apt_sources(path, text):
            for folder in (index_address(source.url, source.suite), index_address(source.url)):
                pattern = "[^/]+".join(map(re.escape, unquote(folder).split("$(ARCH)")))
                if found := re.match(f"{pattern}/", f"{unquote(address)}/"):
                    by_length.setdefault(found.end(), set()).add(path)
    return by_length[max(by_length)] if by_length else set()


def _failed_ids(program: str, err: str) -> list[str]:
    if program == "zypper":  # outside a refresh, it only warns of a repository
        is_refresh = re.search("not been refreshed|Could not refresh", err)
        return re.findall(r"^\[([^|\s]+)\|", err, re.MULTILINE) if is_refresh else []
    if "Ignoring repositories" in err:  # dnf 4 prints the same error for one that it may skip, and then goes on
        return []
    return re.findall(r"""Failed to download metadata .*?for repo(?:sitory)? ['"]([^'"]+)""", err)[-1:]
