# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""From a host without NVIDIA's source to an installed and held driver, with a signed mirror and a real proxy."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.openpgp import armour, read_keys
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import (
    require_source,
    require_target,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.repository import Repository
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit import probe as toolkit_probe
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT as TOOLKIT
from tests.real import install
from tests.real.packages.hosts import DRIVER, GpuHost, administer, converge
from tests.real.packages.managers import Manager, driver_versions, on
from tests.real.packages.mirror import (
    FOLDERS,
    KERNELS,
    MANAGED_FILES,
    PASSWORD,
    StockManager,
    behind_proxy,
    fingerprint,
    key,
)
from tests.real.packages.repositories import NEW, NEWER, NEXT_KERNEL
from tests.real.packages.test_playbook import forwarding
from tests.sim import controller, fleet
from tests.sim.tree import PROFILES
from tests.unit.fakes import promises


@pytest.fixture
def manager(tmp_path, distribution):
    return StockManager(tmp_path / "manager", distribution)


def from_mirror(manager, trusted="mirror", **settings):
    """Return the driver's settings for a key file that holds both keys, of which one is pinned."""
    url = f"file:///repositories/{FOLDERS[manager.name]}"
    return {**settings, "repository": {"url": url, "key": key("both"), "fingerprint": fingerprint(trusted)}}


@pytest.mark.parametrize(
    ("distribution", "route"),
    [
        ("ubuntu", "environment"),
        pytest.param("ubuntu", "root", marks=pytest.mark.matrix),
        pytest.param("el9", "environment", marks=pytest.mark.matrix),
    ],
)
def test_a_playbook_installs_the_driver_through_a_proxy(tmp_path, manager, route):
    """A task with an environment runs as a module. Without one it runs through the program, with root's proxy."""
    machine = PROFILES["h100-bare" if manager.name == "apt" else "h100-el9"]._replace(
        kernel=manager.distribution.kernel
    )
    inventory = fleet.make(str(tmp_path / "fleet"), [fleet.Hosts("gpu", machine)])
    tree = Path(inventory).parent / "trees/gpu-01"
    with behind_proxy(tmp_path) as (plain, secure, ca, proxy), forwarding(tree, manager) as host:
        host.write("/etc/mirror-ca.pem", ca)
        host.write(f"/usr/lib/modules/{machine.kernel}/build/Makefile", "")
        play = {"hosts": "all", "gather_facts": False, "become": True, "tasks": []}
        source = {"url": f"{plain}/{FOLDERS[manager.name]}", "key": f"{secure}/mirror.asc"}
        if route == "environment":
            play["environment"] = {"http_proxy": proxy, "https_proxy": proxy, "SSL_CERT_FILE": "/etc/mirror-ca.pem"}
        else:
            source["key"] = key("mirror")
            play["tasks"].append({"bettercompute.bcd.host_config": {"proxy": proxy}, "diff": True})
        for name in ("other", "mirror", "mirror"):
            settings = {"branch": "580", "repository": {**source, "fingerprint": fingerprint(name)}}
            play["tasks"].append({"bettercompute.bcd.nvidia_driver": settings, "ignore_errors": name == "other"})
        (tmp_path / "play.yml").write_text(json.dumps([play]))
        played = controller.playbook(str(tmp_path), inventory, str(tmp_path / "play.yml"), as_json=True, timeout=1800)

    assert played.rc == 0, played.out[-3000:] + played.err
    wrong, first, second = [task["result"] for task in played.events()["tasks"]][-3:]
    assert wrong["reason"] == "Refused"
    assert wrong["changed"] is False
    assert wrong["steps"] == []
    assert f"has the fingerprint {fingerprint('mirror')}, but {fingerprint('other')} is expected" in wrong["msg"]
    assert [(result["state"], result["changed"]) for result in (first, second)] == [
        ("converged", True),
        ("converged", False),
    ]
    assert driver_versions(manager.installed()) == {NEWER}
    assert PASSWORD not in played.out + played.err


@on("ubuntu", "sles", matrix=["el9"])
def test_only_the_pinned_key_of_a_file_is_trusted(host, manager):
    if manager.name == "zypper":  # it cannot read an rpm database that has a key but no package
        administer(host, "zypper --non-interactive install dkms")
    outcome = promises.converge_unit(DRIVER, host, from_mirror(manager, "other", branch="580"))
    assert outcome.failure is not None, outcome
    assert not driver_versions(manager.installed())

    converge(host, from_mirror(manager, branch="580"))
    assert driver_versions(manager.installed()) == {NEWER}
    assert key("mirror") in map(host.text, MANAGED_FILES), "the key as gpg exports it"

    converge(host, {"branch": "580"})
    assert not any(map(host.text, MANAGED_FILES))


@on("ubuntu", matrix=["el9"])
def test_a_key_appended_as_an_unsigned_subkey_is_not_trusted(host, manager):
    [pinned], [extra] = (read_keys(key(name)).values() for name in ("other", "mirror"))
    assert extra[0] == 0x99  # a primary key with a two-byte length; 0xB9 makes it a subkey
    subkey = b"\xb9" + extra[1 : 3 + int.from_bytes(extra[1:3], "big")]
    settings = from_mirror(manager, "other", branch="580")
    settings["repository"]["key"] = armour(pinned + subkey)
    assert promises.converge_unit(DRIVER, host, settings).failure is not None
    assert not driver_versions(manager.installed())


@on(matrix=["el9"])
def test_the_vendors_toolkit_is_verified_by_its_metadata(host, manager, monkeypatch):
    manager.path("/etc/yum.repos.d/base.repo").write_text("[suse]\nname=-\nbaseurl=file:///repositories/suse\n")
    for name, installs in (("other", False), ("mirror", True)):
        vendor = Repository("file:///repositories/toolkit", key(name), fingerprint(name), signs_metadata=True)
        monkeypatch.setattr(toolkit_probe, "toolkit_repository", lambda _distribution, vendor=vendor: vendor)
        outcome = promises.converge_unit(TOOLKIT, host, {"repository": "vendor"})
        assert ("nvidia-container-toolkit" in dict(manager.installed())) is installs, outcome
        assert installs or "Cannot verify the signature" in outcome.failure.message


@on(matrix=["el9"])
def test_a_host_without_epel_is_told_to_enable_it(host, manager):
    with manager.path("/etc/yum.repos.d/base.repo").open("a") as base:
        base.write("exclude=dkms\n")
    assert "Enable EPEL" in promises.converge_unit(DRIVER, host, from_mirror(manager, branch="580")).failure.message
    assert not driver_versions(manager.installed())


def unattended_command(manager, origin):
    """Set up unattended-upgrades for the repositories that match `origin`, and return its command."""
    if not manager.path("/opt/unattended").exists():
        packages = ("unattended-upgrades", "python3-apt", "python3-distro-info", "distro-info-data", "lsb-release")
        files = install.debian_files("unattended-upgrades", "trixie", *packages, "python-apt-common")
        shutil.copytree(files / "usr", manager.path("/opt/unattended"), symlinks=True)
        manager.path("/var/log/unattended-upgrades").mkdir()
        manager.path("/var/run").symlink_to("../run")
    manager.write("/etc/apt/apt.conf.d/50unattended", f'Unattended-Upgrade::Origins-Pattern {{"{origin}";}};\n')
    variables = ("PYTHONPATH=/opt/unattended/lib/python3/dist-packages", "PATH=/usr/sbin:/usr/bin:/opt/unattended/bin")
    return ("env", *variables, "unattended-upgrade")


def unattended_upgrades(manager):
    """Return the packages that unattended-upgrade would upgrade."""
    done = manager.run(*unattended_command(manager, "origin=mirror"), "--dry-run", "--verbose")
    assert done.returncode == 0, done.stdout + done.stderr
    return (done.stdout + done.stderr).partition("Packages that will be upgraded:")[2].partition("\n")[0].split()


@on("ubuntu")
def test_unattended_upgrades_leave_a_held_driver_alone_and_bring_headers(host, manager):
    converge(host, from_mirror(manager, version=NEW))
    administer(host, f"apt-get -y install linux-image-generic={KERNELS[0]}")
    converge(host, from_mirror(manager, branch="580", hold=False))
    assert "libnvidia-compute-580-server" in unattended_upgrades(manager)

    held = from_mirror(manager, branch="580", hold=True)
    assert promises.check_is_truthful(DRIVER, lambda: host, held).state == "converged"
    assert ("linux-headers-generic", KERNELS[0]) in manager.installed()
    assert unattended_upgrades(manager) == ["linux-headers-generic", "linux-image-generic"]
    promises.second_pass_is_quiet(DRIVER, host, held)

    converge(host, {**held, "branch": "570"})
    assert manager.locked() == {name for name, _version in manager.installed() if "nvidia" in name}


@on(matrix=["el9"])
def test_a_held_driver_is_built_for_a_kernel_that_came_without_headers(tmp_path, distribution):
    host = GpuHost(Manager(tmp_path / "manager", distribution))
    held, kernel = {"branch": "580", "hold": True}, f"{NEXT_KERNEL}.x86_64"
    converge(host, held)
    assert host.real.locked() == {name for name, _version in host.real.installed() if "nvidia" in name}
    host.put(f"/lib/modules/{kernel}/modules.order", "")
    assert promises.check_is_truthful(DRIVER, lambda: host, held).state == "converged"
    assert host.module_files[kernel] == f"{NEWER} open"
    converge(host, {**held, "hold": False})
    assert not host.real.locked()


@on(matrix=["ubuntu", "el9", "sles"])
def test_a_rollout_tries_a_new_source_and_takes_it_out_again(host, manager):
    if manager.name == "zypper":
        administer(host, "zypper --non-interactive install dkms")
    with pytest.raises(StepFailed, match="No repository"):
        require_target(from_mirror(manager, version="580.1.2"), host, StateFiles(host))
    assert require_target(from_mirror(manager, branch="580"), host, StateFiles(host)).version == NEWER
    assert not any(map(host.text, MANAGED_FILES))
    assert not driver_versions(manager.installed())

    converge(host, from_mirror(manager, version=NEW))
    files = list(map(host.text, MANAGED_FILES))
    with pytest.raises(StepFailed, match="No repository"):
        require_target({"version": NEWER}, host, StateFiles(host))
    assert list(map(host.text, MANAGED_FILES)) == files
    require_source({"version": NEW, "flavour": "open"}, host, StateFiles(host))
