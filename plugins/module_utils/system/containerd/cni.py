# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Point containerd at /opt/cni/bin if the directories that its files name have no CNI plugins.

The packages of Kubernetes and a cluster's network add-on install their plugins there, whereas a distribution's
configuration names its own directory.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ...engine.host import Host
from ...formats import toml
from .merge import NEW_CRI, OLD_CRI, Table, strings, table_at
from .model import CNI

DISTRIBUTION_FOLDERS = ("/usr/lib/cni", "/usr/libexec/cni")  # of Debian's packages, and of Fedora's
KEYS = ("bin_dir", "bin_dirs")


class SearchPath(NamedTuple):
    """The key with which the files name the directories of CNI plugins, and those directories as written."""

    key: str = ""
    entries: tuple[str, ...] = ()

    @property
    def folders(self) -> set[str]:
        return set(map(posixpath.normpath, self.entries))

    @property
    def omits_standard(self) -> bool:
        return bool(self.entries) and CNI not in self.folders


def folders_with_plugins(host: Host, files: Iterable[tuple[str, str]]) -> tuple[str, ...]:
    """Return those of /opt/cni/bin and the directories in these (path, text) pairs that have plugins."""
    named = (_search_path(keys).folders for path, text in files for keys in _cni_keys(toml.parse(text, path)))
    return tuple(folder for folder in sorted({CNI}.union(*named)) if _has_plugins(host, folder))


def _has_plugins(host: Host, folder: str) -> bool:
    """A package's directory needs the standard plugins. In the site's own, any file counts."""
    if folder in (CNI, *DISTRIBUTION_FOLDERS):
        return host.exists(f"{folder}/loopback")
    return bool(host.names(folder))


def search_path(files: Iterable[tuple[str, str]], *, merges_keys: bool) -> SearchPath:
    """Return the directories that these files name. containerd 2 `merges_keys`, and 1.x takes the last CRI table.

    The key comes from the files, because containerd 2.1 dumps `bin_dir` as `bin_dirs` and does not start with both.
    """
    settings: Table = {}
    for path, text in files:
        for keys in _cni_keys(toml.parse(text, path)):
            settings = {**settings, **keys} if merges_keys else keys
    return _search_path(settings)


def cni_override(configured: SearchPath, with_plugins: Iterable[str], drop_in: Table) -> Table:
    """Return the CRI settings that make containerd search /opt/cni/bin, if it needs them.

    The override of a distribution's directory stays, because any package may fill that while the cluster's plugins
    are in /opt/cni/bin. The site's own directory counts as soon as it has plugins.
    """
    filled = set(with_plugins)
    if not configured.omits_standard or CNI not in filled:
        return {}
    usable = configured.folders & filled
    if any(CNI in _search_path(keys).folders for keys in _cni_keys(drop_in)):
        usable -= set(DISTRIBUTION_FOLDERS)
    if usable:
        return {}
    return {"cni": {configured.key: CNI if configured.key == "bin_dir" else [*configured.entries, CNI]}}


def _cni_keys(config: Table) -> Iterator[Table]:
    """Yield the keys for the plugins' directories in each CRI table of a file."""
    for name in (OLD_CRI, NEW_CRI):
        if (cri := table_at(config, "plugins", name)) is not None:
            cni = table_at(cri, "cni") or {}
            yield {key: cni[key] for key in KEYS if key in cni}


def _search_path(keys: Table) -> SearchPath:
    folder = keys.get("bin_dir")
    if folder and isinstance(folder, str):
        return SearchPath("bin_dir", (folder,))
    return SearchPath("bin_dirs", tuple(strings(keys.get("bin_dirs"))))
