# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files that an error is about. tests/real/packages/test_dead_source.py has the real programs."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.package_sources import failing_files, mask_ids

APT_FILES = {
    "a.list": "deb [signed-by=/a.asc] https://me@ppa.example/a/ubuntu/ noble main\n",
    "old.list": "# deb https://ppa.example/b/ubuntu noble main\ndeb-src https://ppa.example/a/ubuntu jammy main\n",
    "b.sources": "Types: deb\nURIs: https://ppa.example/b/ubuntu\nSuites: noble\n noble-updates\nComponents: main\n",
    "off.sources": "Types: deb\nURIs: https://ppa.example/b/ubuntu\nSuites: noble\nEnabled: no\n",
    "flat.list": "deb https://ppa.example/to%2Bken/$(ARCH) /\n",
}
NO_RELEASE = "E: The repository 'https://ppa.example/{} Release' does not have a Release file.\n"
NO_METADATA = "Error: Failed to download metadata for repo '{}': Cannot download repomd.xml\n"


@pytest.mark.parametrize(
    ("err", "paths"),
    [
        (NO_RELEASE.format("a/ubuntu noble"), ["a.list"]),
        (NO_RELEASE.format("a/ubuntu jammy"), ["old.list"]),
        (NO_RELEASE.format("b/ubuntu noble") + NO_RELEASE.format("to+ken/amd64 "), ["b.sources", "flat.list"]),
        (NO_RELEASE.format("b/ubuntu2 noble"), []),
        ("E: Failed to fetch https://ppa.example/b/ubuntu/dists/noble-updates/InRelease  403", ["b.sources"]),
        ("E: Failed to fetch https://ppa.example/b/ubuntu/pool/main/e/editor_2_all.deb  404", ["b.sources"]),
        ("W: Failed to fetch https://ppa.example/a/ubuntu/dists/noble/InRelease  503\nE: No space", []),
    ],
)
def test_apt(err: str, paths: list[str]) -> None:
    assert failing_files("apt-get", err, APT_FILES) == paths


@pytest.mark.parametrize(
    ("err", "paths"),
    [
        (NO_METADATA.format("optional") + NO_METADATA.format("dead"), ["dead.repo"]),
        (NO_METADATA.format("optional") + "Ignoring repositories: optional\nError: Unable to find a match: x\n", []),
    ],
)
def test_a_repository_that_dnf_skips_is_not_named(err: str, paths: list[str]) -> None:
    files = {f"{name}.repo": f"[{name}]\nbaseurl=https://el.example/{name}\n" for name in ("optional", "dead")}
    assert failing_files("dnf", err, files) == paths


@pytest.mark.parametrize(
    ("url", "name", "shown"),
    [
        ("site:s3cr%40t@el.example/9/os", "s3cr40tel.example_9_os", "***el.example_9_os"),
        ("site:s3cr%40t@el.example/9/os", "s3cr_2540t_40el.example_9_os", "***el.example_9_os"),
        ("el.example:8443/9", "el.example_8443_9", "el.example_8443_9"),
        ("t0ken@www.el.example/9", "t0kenwww.el.example_9", "***el.example_9"),
        ("el.example/Zx81kQ0pLm3VbT7a/rpm", "el.example_Zx81kQ0pLm3VbT7a_rpm", "el.example_***_rpm"),
        ("site:s3cret@mirror/9", "rocky-mirror", "rocky-mirror"),
    ],
)
def test_the_secrets_in_an_id_that_dnf_made_from_a_url_are_masked(url: str, name: str, shown: str) -> None:
    assert mask_ids(f"repo '{name}'", [f"[{name}]\nbaseurl=https://{url}\n"]) == f"repo '{shown}'"
