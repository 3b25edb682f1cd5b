# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A member's packages, source and locks while its site upgrades Kubernetes. tests/real/kubernetes runs the recipe."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.success import describe_unmet
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes import promises
from tests.unit.fakes.package_sources import KEY, OTHER_KEY, UNREACHABLE, Repository
from tests.unit.units.k8s_join.test_packages import (
    DEB,
    KEY_FILE,
    KEY_URL,
    KUBE,
    REPO,
    RPM,
    SOURCE,
    machine,
    message,
    of_kube,
    touched,
    unit,
    versions,
    without,
)
from tests.unit.units.k8s_join.test_packages_source import MIRRORED, URL, mirrored

MEMBER = unit(is_member=True)
OLD, NEXT = {"minor": "1.31"}, {"minor": "1.32"}
BUILD = "1.32.3-1.1"
DISTRIBUTIONS = pytest.mark.parametrize("distribution", ["debian", "rocky9"])


def following(url):
    return url.replace("v1.31", "v1.32")


def upgrade_packages(host, asked):
    host.calls.clear()
    return promises.converge_unit(MEMBER, host, asked)


def waits_only_for_the_upgrade(outcome):
    """Such a wait fails no task."""
    waits = ["is not finished" in wait.message for wait in outcome.pending]
    return waits == [True] and outcome.failure is None and describe_unmet([outcome]) == ""


def worker(distribution="debian", upgraded=()):
    """Return a host on which bcd installed 1.31, and the site then upgraded some packages."""
    host = machine(distribution)
    assert upgrade_packages(host, OLD).state == "converged"
    for url in (DEB, RPM):
        host.shelf.net[following(url)] = Repository(of_kube([BUILD]))
    host.sites[following(KEY_URL)] = Answer(200, KEY, "OK")
    host.shelf.installed.update(dict.fromkeys(upgraded, BUILD))
    host.calls.clear()
    return host


def source(host):
    return host.text(SOURCE) or host.text(REPO)


@DISTRIBUTIONS
@pytest.mark.parametrize(
    ("asked", "upgraded", "report"),
    [
        (NEXT, (), "The upgrade to Kubernetes 1.32 is not finished"),
        (NEXT, ("kubeadm",), "The upgrade to Kubernetes 1.32 is not finished"),
        (OLD, ("kubeadm",), "The upgrade to Kubernetes 1.32 is not finished"),
        (OLD, KUBE, "Set it to 1.32"),
        ({**OLD, "version": "1.31.14"}, KUBE, "Set it to 1.32"),
    ],
)
def test_the_source_follows_an_upgrade_and_the_packages_stay(distribution, asked, upgraded, report):
    host = worker(distribution, upgraded)
    versions_before = versions(host)
    held_before = set(host.shelf.held)
    expected_source = source(host).replace("1.31", "1.32")

    outcome = upgrade_packages(host, asked)

    assert outcome.state == ("converged" if upgraded == KUBE else "progressing")
    assert describe_unmet([outcome]) == ""
    assert versions(host) == versions_before
    assert host.shelf.held == held_before
    assert source(host) == expected_source
    again = upgrade_packages(host, asked)
    assert touched(host) == []
    [text] = (*again.warnings, *(wait.message for wait in again.pending))
    assert report in text


@pytest.mark.slow
@DISTRIBUTIONS
def test_moving_the_source_is_predicted_and_survives_a_kill(distribution):
    promises.check_is_truthful(MEMBER, lambda: worker(distribution), NEXT)
    promises.a_kill_loses_nothing(MEMBER, lambda: worker(distribution), NEXT, source)


def test_a_finished_upgrade_gives_no_warning():
    outcome = upgrade_packages(worker(upgraded=KUBE), NEXT)
    assert outcome.state == "converged"
    assert outcome.warnings == ()


def test_a_later_patch_release_waits_for_the_upgrade_and_an_earlier_one_changes_nothing():
    host = worker(upgraded=KUBE)
    outcome = upgrade_packages(host, {**NEXT, "version": "1.32.10"})
    assert waits_only_for_the_upgrade(outcome)
    assert outcome.pending[0].in_spec == "converged"
    outcome = upgrade_packages(host, {**NEXT, "version": "1.32.1"})
    assert outcome.state == "converged"
    assert "Set it to 1.32.3" in outcome.warnings[0]


def test_the_next_release_brings_its_key():
    host = worker()
    host.sites[following(KEY_URL)] = Answer(200, OTHER_KEY, "OK")
    upgrade_packages(host, NEXT)
    assert host.text(KEY_FILE) == OTHER_KEY


def test_a_release_that_does_not_exist_leaves_the_source():
    host = worker()
    host.sites[following(KEY_URL)] = Answer(403, "", "Forbidden")
    assert "released minor version" in message(upgrade_packages(host, NEXT))
    assert DEB in source(host)


@DISTRIBUTIONS
def test_an_unreachable_repository_is_waited_for(distribution):
    host = worker(distribution)
    net = host.shelf.net
    host.shelf.net = {url: repository._replace(wrong=UNREACHABLE) for url, repository in net.items()}
    assert describe_unmet([upgrade_packages(host, NEXT)])
    host.shelf.net = net
    assert waits_only_for_the_upgrade(upgrade_packages(host, NEXT))


def test_a_source_that_the_site_moved_ahead_stays():
    host = worker()
    host.put(SOURCE, following(source(host)))
    assert upgrade_packages(host, OLD).state == "converged"
    assert touched(host) == []


def test_the_sites_own_source_replaces_the_old_one_and_keeps_the_key():
    host = worker(upgraded=KUBE)
    host.put("/etc/apt/sources.list.d/kubernetes.list", following(source(host)))
    assert upgrade_packages(host, OLD).state == "converged"
    assert SOURCE not in host.files
    assert host.text(KEY_FILE) == KEY


def test_a_mirror_moves_with_its_url():
    host = mirrored("debian")
    upgrade_packages(host, MIRRORED)
    before = versions(host)
    host.shelf.net[f"{URL}/next"] = Repository(of_kube([BUILD]))
    moved = {**NEXT, "repository": MIRRORED["repository"]._replace(url=f"{URL}/next")}
    assert waits_only_for_the_upgrade(upgrade_packages(host, moved))
    assert f"{URL}/next" in source(host)
    assert versions(host) == before


@DISTRIBUTIONS
def test_the_vendors_pinned_source_does_not_return_to_the_old_release(distribution):
    host = worker(distribution, KUBE)
    vendor = {**OLD, "repository": MIRRORED["repository"]._replace(url="")}
    assert upgrade_packages(host, vendor).state == "converged"
    assert "/v1.32/" in source(host)
    assert vendor["repository"].fingerprint in source(host)


def test_a_removed_package_returns_at_the_upgraded_version():
    host = without(worker(upgraded=KUBE), "kubectl")
    assert upgrade_packages(host, OLD).state == "converged"
    assert versions(host) == dict.fromkeys(KUBE, BUILD)
    assert host.shelf.held == set(KUBE)


def test_the_source_does_not_move_ahead_of_an_unlocked_package():
    host = worker()
    host.shelf.held.discard("kubelet")
    assert "Run apt-mark hold kubelet first" in message(upgrade_packages(host, NEXT))
    assert host.calls == []
    host.shelf.held.add("kubelet")
    assert waits_only_for_the_upgrade(upgrade_packages(host, NEXT))


def test_a_minor_release_cannot_be_skipped():
    host = worker()
    assert "one minor release at a time" in message(upgrade_packages(host, {"minor": "1.33"}))
    assert host.calls == []
