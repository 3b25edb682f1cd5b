# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The `repository` setting of k8s-join."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.repository import Repository
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.state import KEY as KEY_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.state import REPO, SOURCE
from tests.unit.fakes import promises
from tests.unit.fakes.package_sources import FINGERPRINT, KEY

from .test_packages import DEB, KEY_URL, RPM, converge_packages, machine, refused, unit, versions

URL = "https://mirror.example/kubernetes"
MIRRORED = {"minor": "1.31", "repository": Repository(URL, KEY, FINGERPRINT)}


def mirrored(distribution):
    host = machine(distribution)
    host.shelf.net = {URL: host.shelf.net[DEB if distribution == "debian" else RPM]}
    return host


def bcd_files(host):
    return [path for path in host.files if "bcd-kubernetes" in path]


@pytest.mark.parametrize("trunk", [False, True])
@pytest.mark.parametrize("distribution", ["debian", "rocky9"])
@pytest.mark.parametrize("afterwards", [None, {"minor": "1.31"}])
def test_a_mirror_is_added_and_removed_again(distribution, trunk, afterwards):
    host = mirrored(distribution)
    assert promises.check_is_truthful(unit(trunk), lambda: host, MIRRORED).state == "converged"
    assert len(versions(host)) == 3
    assert URL in (host.text(SOURCE) or host.text(REPO))
    assert not converge_packages(host, MIRRORED).changed
    assert promises.converge_unit(unit(), host, afterwards).state == "converged"
    assert not bcd_files(host)


def test_vendor_pins_the_key_and_the_default_does_not():
    assert "DE15B14486CD377B9E876E1A234654DA9A296436 is expected" in refused(
        machine("debian"), {"minor": "1.31", "repository": Repository()}
    )
    host = machine("debian")
    host.sites[KEY_URL] = Answer(200, KEY + "\n", "OK")
    converge_packages(host)
    header = "# Managed by bettercompute.bcd: local edits are replaced.\n"
    assert host.text(KEY_FILE) == KEY + "\n"
    assert host.text(SOURCE) == f"{header}deb [signed-by={KEY_FILE}] {DEB}/ ./\n"


def test_an_installed_worker_gives_way_to_the_sites_list_and_leaves_it_the_key():
    host = machine("debian")
    converge_packages(host)
    host.put("/etc/apt/sources.list.d/kubernetes.list", f"deb [signed-by={KEY_FILE}] {DEB}/ /\n")
    assert converge_packages(host).state == "converged"
    assert bcd_files(host) == [KEY_FILE]
    assert not converge_packages(host).changed
    assert promises.converge_unit(unit(), host, None).state == "converged"
    assert bcd_files(host) == [KEY_FILE]


def test_a_worker_moves_from_the_default_to_a_mirror():
    host = machine("debian")
    converge_packages(host)
    host.shelf.net[URL] = host.shelf.net[DEB]
    assert converge_packages(host, MIRRORED).state == "converged"
    assert URL in host.text(SOURCE)
