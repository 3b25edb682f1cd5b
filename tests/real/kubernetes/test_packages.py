# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Real apt installs from a signed repository at pkgs.k8s.io, which the container serves itself."""

from __future__ import annotations

import pytest

from tests.real.container import Container, run_playbook
from tests.real.kubernetes.package_site import serve

pytestmark = pytest.mark.matrix

PIN = "4b1d" * 16
MANAGED_FILES = ("/etc/apt/sources.list.d/bcd-kubernetes.list", "/etc/apt/keyrings/bcd-kubernetes.asc")


@pytest.fixture
def host(tmp_path):
    with Container("worker") as running:
        serve(running, tmp_path, "1.34.3")
        running.write("/etc/bcd/config.toml", f'[kubernetes]\nallowed_clusters = "https://api.test#sha256:{PIN}"\n')
        yield running


def k8s_join(host, **arguments):
    task = {"bettercompute.bcd.k8s_join": arguments}
    run_playbook([{"hosts": "all", "gather_facts": False, "tasks": [task]}], host)


def test_packages_are_installed_and_held_until_the_unit_is_removed(host):
    k8s_join(host, api_server="https://api.test", ca_cert_sha256=PIN, kubernetes_version="1.34")  # waits for a token
    assert host.run("apt-mark showhold").stdout.split() == ["kubeadm", "kubectl", "kubelet"]
    assert all(map(host.exists, MANAGED_FILES))
    host.run("test -L /usr/bin/kubeadm; test -L /usr/bin/kubernetes-cni")
    k8s_join(host, state="absent")
    assert host.run("apt-mark showhold").stdout == ""
    assert not any(map(host.exists, MANAGED_FILES))
