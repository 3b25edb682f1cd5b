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
    """The join may wait for its token."""
    task = {"bettercompute.bcd.k8s_join": arguments, "register": "unit", "failed_when": "unit.reason is defined"}
    run_playbook([{"hosts": "all", "gather_facts": False, "tasks": [task]}], host)


def test_packages_are_installed_and_held_until_the_unit_is_removed(host):
    k8s_join(host, api_server="https://api.test", ca_cert_sha256=PIN, kubernetes_version="1.34")
    assert host.run("apt-mark showhold").stdout.split() == ["kubeadm", "kubectl", "kubelet"]
    assert all(map(host.exists, MANAGED_FILES))
    host.run("test -L /usr/bin/kubeadm; test -L /usr/bin/kubernetes-cni")
    k8s_join(host, state="absent")
    assert host.run("apt-mark showhold").stdout == ""
    assert not any(map(host.exists, MANAGED_FILES))


@pytest.mark.matrix
@pytest.mark.parametrize("is_of_1_3_0", [False, True])
def test_the_site_adds_the_list_of_the_guide_afterwards(host, is_of_1_3_0):
    settings = {"api_server": "https://api.test", "ca_cert_sha256": PIN, "kubernetes_version": "1.34"}
    source, key = MANAGED_FILES
    k8s_join(host, **settings)
    if is_of_1_3_0:
        host.write(source, host.read(source).replace(" ./\n", " /\n"))
    host.write("/etc/apt/keyrings/site.asc", host.read(key))
    line = "deb [signed-by=/etc/apt/keyrings/site.asc] https://pkgs.k8s.io/core:/stable:/v1.34/deb/ /\n"
    host.write("/etc/apt/sources.list.d/kubernetes.list", line)
    assert ("Conflicting values" in host.run("apt-get update", check=False).stderr) is is_of_1_3_0

    k8s_join(host, **settings)

    assert not host.exists(source)
    host.run("apt-get update --error-on=any")
