# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probing a worker's packages: versions, runtimes, tools and the key download."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import is_known
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Settings
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.source_files import (
    ExistingRepository,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.plan import PACKAGES_GROUP
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.probe import probe_software
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.state import UNFINISHED
from tests.unit.fakes.fake_host import FakeHost, Program
from tests.unit.fakes.package_machine import PackageHost, Shelf, apt_host, dnf_host
from tests.unit.fakes.package_sources import KEY

WANT = Settings("https://c:6443", "c:6443", "0" * 64, minor="1.31")
URL = "https://pkgs.k8s.io/core:/stable:/v1.31/deb/Release.key"
KUBE = ("kubeadm", "kubectl", "kubelet")


def says(text: str, rc: int = 0) -> Program:
    return lambda _host, _argv: Answer(rc, text)


def debian(*names: str, version: str = "1.31.14-1.1") -> PackageHost:
    host = apt_host(Shelf({}), "debian")
    for name in names:
        host.come(name, version)
    host.sites[URL] = Answer(200, KEY, "OK")
    return host


def asked(host: FakeHost) -> list[str]:
    return [argv[0] for argv in host.asked]


def test_upstream_versions_come_from_packages_and_programs() -> None:
    host = debian("kubelet", "containerd")
    host.programs["kubeadm"] = says("v1.31.13\n")
    host.programs["kubectl"] = says("Unable to connect", 1)
    now = probe_software(host, WANT, History())
    assert now.versions == {"kubelet": "1.31.14", "kubeadm": "1.31.13", "kubectl": ""}
    assert now.kubeadm == "1.31.13"
    assert now.missing == ()
    assert now.has_containerd is True


def test_epoch_and_build_are_not_part_of_the_upstream_version() -> None:
    host = dnf_host(Shelf({}), "rocky9")
    host.come("kubeadm", "0:1.31.14-150500.1.1")
    assert probe_software(host, WANT, History()).kubeadm == "1.31.14"


def test_packaged_programs_are_not_run() -> None:
    host = debian(*KUBE, "containerd")
    now = probe_software(host, WANT, History())
    assert now.missing == ()
    assert now.tools == ()
    assert now.fetched == ""
    assert asked(host) == ["dpkg-query"]


def test_the_key_is_fetched_only_where_it_is_needed() -> None:
    assert probe_software(debian(), WANT, History()).fetched == KEY
    assert "GET" not in asked(_looked(debian(*KUBE)))
    assert "GET" not in asked(_looked(debian(), WANT._replace(minor="")))
    assert "GET" not in asked(_looked(debian(), WANT._replace(minor="1.23")))
    host = dnf_host(Shelf({}), "rocky9")
    assert "GET" not in asked(_looked(host)), "dnf fetches it by itself"
    assert "GET" not in asked(_looked(debian(), None))


def _looked(host: PackageHost, want: Settings | None = WANT) -> PackageHost:
    probe_software(host, want, History())
    return host


def test_a_key_that_cannot_be_fetched_fails_only_what_uses_it() -> None:
    host = debian()
    host.sites.clear()
    now = probe_software(host, WANT, History())
    assert now.missing == KUBE
    assert not is_known(now.fetched)
    with pytest.raises(StepFailed, match=r"Release\.key failed: Connection refused"):
        str(now.fetched)


def test_the_network_is_waited_for_once_per_pass() -> None:
    host = debian()
    now = probe_software(host, WANT, History(failed=frozenset((PACKAGES_GROUP,))))
    assert "GET" not in asked(host)
    assert not is_known(now.fetched)


def test_a_mirror_is_queried_only_without_the_managed_source() -> None:
    host = debian()
    host.shelf.index = {name: ["1.31.14-1.1"] for name in KUBE}
    assert probe_software(host, WANT, History()).mirrored
    host.put("/etc/apt/sources.list.d/bcd-kubernetes.list", "")
    assert not probe_software(host, WANT, History()).mirrored
    host = debian()
    host.shelf.index = {name: ["1.30.1-1.1"] for name in KUBE}
    assert not probe_software(host, WANT, History()).mirrored


def test_only_unmanaged_source_files_are_searched() -> None:
    host = debian()
    line = "deb https://pkgs.k8s.io/core:/stable:/v1.31/deb/ /\n"
    for name in ("bcd-kubernetes.list", "k.list.save", "README"):
        host.put(f"/etc/apt/sources.list.d/{name}", line)
    assert probe_software(host, WANT, History()).elsewhere is None
    host.put("/etc/apt/sources.list.d/k.list", line)
    assert probe_software(host, WANT, History()).elsewhere == ExistingRepository("/etc/apt/sources.list.d/k.list")


@pytest.mark.parametrize(
    ("program", "there"), [("containerd", ("containerd",)), ("crio", ("crio",)), ("dockerd", ("dockerd",))]
)
def test_runtimes_are_known_by_their_programs_too(program: str, there: tuple[str, ...]) -> None:
    host = debian(*KUBE)
    host.programs[program] = says("")
    now = probe_software(host, WANT, History())
    assert now.runtimes == there
    assert now.has_containerd == (program == "containerd")


@pytest.mark.parametrize(("minor", "tools"), [("1.31", ("conntrack", "iptables")), ("1.32", ("iptables",))])
def test_tools_are_probed_with_missing_or_unfinished_packages(minor: str, tools: tuple[str, ...]) -> None:
    want = WANT._replace(minor=minor)
    assert probe_software(debian("containerd"), want, History()).tools == tools
    whole = debian(*KUBE, "containerd", version=f"{minor}.1-1.1")
    assert probe_software(whole, want, History()).tools == ()
    assert probe_software(whole, want, History(follow_ups=frozenset((UNFINISHED,)))).tools == tools
    whole.programs["iptables"] = says("")
    assert "iptables" not in probe_software(whole, want, History(follow_ups=frozenset((UNFINISHED,)))).tools


def test_a_damaged_hold_record_is_reported() -> None:
    host = debian()
    host.put("/var/lib/bcd-hostconfig/k8s-packages.json", '{"version": 1, "held": "kubelet"}')
    with pytest.raises(StepFailed, match="kubeadm, kubectl and kubelet then stay on hold"):
        probe_software(host, None, History())
