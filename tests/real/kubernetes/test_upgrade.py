# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's Kubernetes upgrade, with real apt, kubeadm and kubelets, from the release before the control plane's."""

from __future__ import annotations

import secrets

import pytest

from tests.manual import FILES, commands
from tests.real import install
from tests.real.container import SHUTDOWN, run_playbook, run_with_reboots
from tests.real.kubernetes.control_plane import VERSION, programs
from tests.real.kubernetes.package_site import PROGRAMS, minor_of, serve
from tests.real.kubernetes.worker import Worker

PREVIOUS = "1.33.4"
KUBE = ["kubeadm", "kubectl", "kubelet"]
SOURCE = "/etc/apt/sources.list.d/bcd-kubernetes.list"


@pytest.fixture
def worker(control_plane, tmp_path):
    """An enrolled worker on which bcd has installed the previous release, and joined."""
    packages = [f"kubernetes-{part}={PREVIOUS}" for part in ("server", "node", "client")]
    previous = install.conda("kubernetes-previous", *packages) / "bin"
    host = Worker(f"worker-{secrets.token_hex(3)}", control_plane)
    for program in KUBE:
        del host.binds[f"/usr/bin/{program}"]
    host.binds.update({f"{PROGRAMS}/{PREVIOUS}": str(previous), f"{PROGRAMS}/{VERSION}": str(programs())})
    with host:
        host.run("rm /usr/sbin/shutdown")  # a link to systemctl
        host.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        serve(host, tmp_path, PREVIOUS, VERSION)
        play(host, "enroll", PREVIOUS)
        host.run("systemctl disable --now bcd-agent.timer")
        play(host, "converge", PREVIOUS)
        yield host
    control_plane.kubectl("delete", f"node/{host.name}")


def play(worker, playbook, version, *options, rc=0):
    """Run a playbook with this release in the inventory, and return its output in one line."""
    cluster = worker.cluster
    join = {"apiServer": worker.url, "caCertSha256": cluster.pin, "kubernetesVersion": minor_of(version)}
    variables = {"bcd_converge_units": {"k8s-join": join}, "bcd_converge_join_token": cluster.token}
    name = f"bettercompute.bcd.{playbook}"
    done = run_with_reboots(
        lambda: run_playbook(name, worker, variables=variables, options=options, check=False), worker
    )
    assert done.returncode == rc, done.stdout + done.stderr
    return " ".join((done.stdout + done.stderr).split())


def upgrade(worker, folder, in_inventory, rc=0):
    """Run the manual's command and task file."""
    (folder / "kubernetes.yml").write_text(FILES["tasks/kubernetes.yml"], encoding="utf-8")
    _converge, words = commands("kubernetes: Upgrade Kubernetes", "ansible-playbook")
    options = [word.replace("1.37.4", VERSION).replace("=tasks/", f"={folder}/") for word in words[4:]]
    return play(worker, words[3].rpartition(".")[2], in_inventory, *options, rc=rc)


def installed(worker):
    return worker.run("dpkg-query", "--show", "--showformat=${db:Status-Abbrev}${Version}\n", *KUBE).stdout.splitlines()


def locked(*versions):
    return [f"hi {version}-1.1" for version in versions]


def tick(worker):
    worker.run("systemctl start bcd-agent.service")
    assert worker.run("systemctl show --value --property=ExecMainStatus bcd-agent.service").stdout == "0\n"


def assert_upgraded(worker):
    assert installed(worker) == locked(VERSION, VERSION, VERSION)
    assert f"/v{minor_of(VERSION)}/" in worker.read(SOURCE)
    assert worker.node()["status"]["nodeInfo"]["kubeletVersion"] == f"v{VERSION}"
    assert not worker.node()["spec"].get("unschedulable")


def test_the_recipe_upgrades_a_worker_after_a_failure_and_its_pod_returns(worker, tmp_path):
    worker.deploy(
        "Deployment", "web", worker.pod_spec({"command": ["sleep", "999999"]}, terminationGracePeriodSeconds=1)
    )
    before = worker.wait_for_pod("web")["metadata"]["uid"]

    assert "is not finished" in play(worker, "converge", VERSION)
    worker.run("apt-get dist-upgrade -y")
    assert installed(worker) == locked(PREVIOUS, PREVIOUS, PREVIOUS)

    kubelet = f"/srv/site/core:/stable:/v{minor_of(VERSION)}/deb/kubelet.deb"
    worker.run("mv", kubelet, "/srv/away.deb")
    assert "Upgrade the kubelet and kubectl" in upgrade(worker, tmp_path, VERSION, rc=2)
    assert installed(worker) == locked(VERSION, PREVIOUS, PREVIOUS)
    assert worker.node()["spec"]["unschedulable"]
    tick(worker)

    worker.run("mv", "/srv/away.deb", kubelet)
    assert "Rebooted and verified (1)" in upgrade(worker, tmp_path, VERSION)
    assert_upgraded(worker)
    assert worker.wait_for_pod("web")["metadata"]["uid"] != before

    tick(worker)
    output = play(worker, "converge", VERSION)
    assert "changed=0" in output
    assert "is not finished" not in output
    assert_upgraded(worker)


@pytest.mark.matrix
def test_an_upgrade_that_the_inventory_does_not_know_fails_nothing(worker, tmp_path):
    worker.run(f"sed -i s/v{minor_of(PREVIOUS)}/v{minor_of(VERSION)}/ {SOURCE}")
    tick(worker)

    assert "Rebooted and verified (1)" in upgrade(worker, tmp_path, PREVIOUS)

    tick(worker)
    assert f"Set it to {minor_of(VERSION)}" in play(worker, "converge", PREVIOUS)
    assert_upgraded(worker)
