# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The packages of fabric-manager, container-toolkit and k8s-join with real package managers."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.names import TOOLKIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Settings
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.probe import probe_packages
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit import (
    plan as container_toolkit_install,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.unit import UNIT as FABRIC_MANAGER
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages import plan as kube_packages
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.probe import probe_software
from tests.real.packages.hosts import DRIVER, administer, attach, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.repositories import NEW, OLD
from tests.unit.fakes import nvswitch_host, promises
from tests.unit.fakes.fake_host import FakeHost


def nvswitch_server(manager):
    server = nvswitch_host.nvswitch(version=OLD)
    return attach(server, manager, lambda _installed: server.services.add(nvswitch_host.SERVICE))


@on(matrix=["el10", "fedora", "sles"])
def test_fabric_manager_follows_the_driver_across_its_rename(manager):
    server = nvswitch_server(manager)
    old, new = "nvidia-fabric-manager", "nvidia-fabricmanager"
    for version, name in ((OLD, old), (NEW, new), (OLD, old)):
        nvswitch_host.load(server, version)
        converge(server, {}, FABRIC_MANAGER)
        assert [package for package in manager.installed() if "fabric" in package[0]] == [(name, f"{version}-1")]
        assert manager.locked() == {name}


@on("ubuntu", matrix=["solver3", "el9"])
def test_driver_changes_branch_under_a_locked_fabric_manager(host, manager):
    """Both units act on one host's packages and state files. On Ubuntu, Fabric Manager depends on the driver."""
    server = nvswitch_server(manager)
    for version in (OLD, NEW):
        converge(host, {"version": version})
        server.files.update({path: file for path, file in host.files.items() if path.startswith(("/var", "/etc"))})
        nvswitch_host.load(server, version)
        converge(server, {}, FABRIC_MANAGER)
        shared = ("/var", "/etc", "/usr/lib/systemd")  # the driver finds Fabric Manager by its unit file
        host.files.update({path: file for path, file in server.files.items() if path.startswith(shared)})
    assert driver_versions(manager.installed()) == {NEW}
    assert [version for name, version in manager.installed() if "fabric" in name] == [f"{NEW}-1"]
    assert manager.locked() == {name for name, _version in manager.installed() if "nvidia" in name}


@on("ubuntu")
def test_apt_does_not_remove_fabric_manager_under_a_job(host, manager):
    converge(host, {"version": OLD})
    administer(host, f"apt-get -y install nvidia-fabricmanager-{OLD[:3]}")
    host.serve("nvidia-fabricmanager").open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    installed_before = manager.installed()
    locked_before = manager.locked()
    [wait] = promises.converge_unit(DRIVER, host, {"version": NEW}).pending
    assert wait.reason == "Busy"
    assert "process 4242" in wait.message
    assert manager.installed() == installed_before
    assert manager.locked() == locked_before
    host.end(4242)
    promises.converge_unit(DRIVER, host, {"version": NEW})
    assert driver_versions(manager.installed()) == {NEW}
    assert [version for name, version in manager.installed() if "fabric" in name] == [f"{NEW}-1"]


def package_stage(name, look, plan):
    """Wrap the package stage of a unit, whose later stages need programs that empty packages lack."""

    def plan_stage(_settings, state, history):
        todo = PlanBuilder()
        plan(todo, state, history)
        return todo.plan()

    return Unit(name, (), dict, lambda host, _settings, history: look(host, history), plan_stage, None)


@on(matrix=["sles", "el9", "fedora"])
def test_container_toolkit_is_installed_without_a_lock(manager):
    def plan(todo, state, history):
        if not container_toolkit_install.is_fully_installed(state):
            container_toolkit_install.plan_install(todo, state, history)

    unit = package_stage(
        "container-toolkit", lambda host, _past: probe_packages(host, TOOLKIT, "container-toolkit"), plan
    )
    converge(attach(FakeHost(), manager), {}, unit)
    assert [name for name, _unused in manager.installed()] == [
        "nvidia-container-toolkit",
        "nvidia-container-toolkit-base",
    ]
    assert manager.locked() == set()


@on(matrix=["el9", "fedora"])
def test_kubernetes_packages_are_installed_and_excluded_from_upgrades(manager):
    want = Settings(api_server="", endpoint="", pin="", minor="1.32", version="1.32.3")
    unit = package_stage(
        "k8s-join",
        lambda host, history: probe_software(host, want, history),
        lambda todo, state, history: kube_packages.plan(todo, want, state, history),
    )
    worker = attach(FakeHost(), manager)
    converge(worker, {}, unit)
    administer(worker, "dnf -y upgrade")
    installed = dict(manager.installed())
    assert {installed[name] for name in ("kubeadm", "kubectl", "kubelet")} == {"1.32.3-150500.1.1"}
    assert {"containerd.io", "cri-tools", "iptables-nft"} <= set(installed)
