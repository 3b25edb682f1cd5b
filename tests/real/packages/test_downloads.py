# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout and its rollback finish although the mirror goes away once the drain has begun."""

from __future__ import annotations

import http.server
import json
import threading
from functools import partial
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.real.packages.hosts import DRIVER, GpuHost, administer, attach, converge
from tests.real.packages.managers import Manager, driver_versions, on
from tests.real.packages.mirror import FOLDERS, StockManager, fingerprint, key
from tests.real.packages.repositories import NEW, NEWER, OLD, fabric_manager
from tests.real.packages.test_playbook import forwarding
from tests.real.packages.test_successors import archives
from tests.sim import controller, fleet
from tests.sim.driver_rollout import MACHINE, stats
from tests.unit.fakes import promises
from tests.unit.fakes.driver_archives import DGX_OS_7, PIN_FILE, R595, UBUNTU_FULL
from tests.unit.fakes.driver_machine import STAMP
from tests.unit.fakes.packaged_host import PackagedHost
from tests.unit.maintenance.host.test_downloads import prepare, set_phase
from tests.unit.units.nvidia_driver.test_successors import SIGNED

# As in Debian's and Ubuntu's container images.
CLEANING_HOOK = 'DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb || true"; };\n'


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.server.refuses(self.path):
            self.server.refused.append(self.path)
            self.send_error(404)
        else:
            super().do_GET()

    def log_message(self, *_arguments):
        """Do not log."""


@pytest.fixture
def serve():
    """Return a function that moves a manager's repositories to an HTTP server. Their indexes expire at once."""
    servers = []

    def start(manager):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=manager.repositories))
        server.refuses, server.refused = lambda _path: False, []
        server.url = f"http://127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        servers.append(server)
        manager.namespaces = ("--mount",)
        for path in manager.path("/etc").glob("**/*.repo"):
            text = path.read_text().replace("file:///repositories", server.url)
            path.write_text(text + ("autorefresh=1\n" if manager.name == "zypper" else "metadata_expire=1\n"))
        if manager.name == "zypper":
            manager.write("/etc/zypp/zypp.conf", manager.read("/etc/zypp/zypp.conf") + "repo.refresh.delay = 0\n")
        if manager.name == "apt":
            sources = manager.read("/etc/apt/sources.list")
            manager.write("/etc/apt/sources.list", sources.replace("file:/repositories", server.url))
            manager.write("/etc/apt/apt.conf.d/site", CLEANING_HOOK + 'Acquire::Retries "0";\n')
            manager.write("/etc/dpkg/dpkg.cfg", "force-unsafe-io\n")
        return server

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


def cached(manager):
    return [path.name for path in manager.path("/var/cache").rglob("*") if path.suffix in (".deb", ".rpm")]


def share_cache(host, manager):
    """Let the host in memory list and delete the files in the manager's /var/cache."""
    names, remove = host.names, host.remove

    def shared_names(path):
        if path.startswith("/var/cache/"):
            return tuple(entry.name for entry in manager.path(path).glob("*"))
        return names(path)

    host.names = shared_names
    host.remove = lambda path: manager.path(path).unlink() if path.startswith("/var/cache/") else remove(path)
    host.programs["rm"] = lambda _host, argv: Answer(manager.run(*argv).returncode, "")


def drain_for_long(host, mirror):
    mirror.refuses = lambda _path: True
    host.sites.clear()
    del host.files[STAMP]
    if host.real.name == "apt":
        host.real.check("apt-get", "clean")
    set_phase(host, "applying", drained=True)


def change_and_roll_back(host, mirror, settings, version):
    manager, old = host.real, host.running
    share_cache(host, manager)

    def state():
        return manager.installed(), manager.locked(), manager.read("/var/lib/apt/extended_states")

    before = state()
    prepare(host, settings)
    assert state() == before

    drain_for_long(host, mirror)
    converge(host, settings)
    assert host.running == f"{version} open"
    units = set_phase(host, "rolling_back")["units"]
    assert {unit["state"] for unit in units} == {"converged"}, json.dumps(units)
    assert host.running == old

    assert "warnings" not in set_phase(host, "rolled_back")
    assert not mirror.refused
    assert not cached(manager)


def packaged_host(tmp_path, serve, commands):
    host = PackagedHost()
    host.real = manager = Manager(tmp_path / "manager", "ubuntu")
    manager.repositories = archives()
    manager.write("/etc/apt/sources.list", "deb [trusted=yes] file:/repositories/debs ./\n")
    if commands != DGX_OS_7:  # the repository also has NVIDIA's builds of Ubuntu's names
        manager.write("/etc/apt/preferences.d/site", "Package: *nvidia*:any\nPin: version *ubuntu1\nPin-Priority: -1\n")
    mirror = serve(manager)
    manager.check("sh", "-c", "dpkg --add-architecture i386 && apt-get update")
    return attach(host, manager, host.show_packages).set_up(commands), mirror


@pytest.mark.matrix
@pytest.mark.parametrize("commands", [DGX_OS_7, UBUNTU_FULL, SIGNED], ids=["dgx", "full", "signed"])
def test_apt_needs_no_mirror_for_the_pin_the_companions_or_the_components(tmp_path, serve, commands):
    host, mirror = packaged_host(tmp_path, serve, commands)
    converge(host, {"branch": "580", "hold": True})
    change_and_roll_back(host, mirror, {"branch": "595", "hold": True}, R595)


@pytest.mark.matrix
@pytest.mark.parametrize("commands", [DGX_OS_7, SIGNED], ids=["dgx", "signed"])
@pytest.mark.parametrize("earlier", [None, {"branch": "580"}, {"branch": "580", "hold": True}], ids=str)
def test_a_rollback_restores_apts_locks_and_pin(tmp_path, serve, commands, earlier):
    host, mirror = packaged_host(tmp_path, serve, commands)
    if earlier:
        converge(host, earlier)
    locks, pin = host.real.locked(), host.real.read(PIN_FILE)
    change_and_roll_back(host, mirror, {"branch": "595", "hold": True}, R595)
    assert host.real.locked() == locks
    assert host.real.read(PIN_FILE) == pin


@on(matrix=["el9", "fedora", "sles"])
def test_a_rollback_restores_the_locks_of_rpm_managers(manager, serve):
    mirror, host = serve(manager), GpuHost(manager)
    converge(host, {"branch": OLD.partition(".")[0]})
    locks = manager.locked()
    change_and_roll_back(host, mirror, {"version": NEW}, NEW)
    assert manager.locked() == locks


@on(matrix=["el9", "el10", "fedora", "sles"])
def test_rpm_managers_need_no_mirror_after_the_drain(manager, serve):
    mirror, host = serve(manager), GpuHost(manager)
    converge(host, {"version": OLD})
    command = "zypper --non-interactive install {}={}" if manager.name == "zypper" else "dnf -y install {}-{}"
    administer(host, command.format(fabric_manager(OLD), OLD))
    host.add_service("nvidia-fabricmanager", "disabled")
    change_and_roll_back(host, mirror, {"version": NEW}, NEW)
    assert (fabric_manager(OLD), f"{OLD}-1") in manager.installed()


@on(matrix=["ubuntu", "el9"])
def test_a_new_source_and_its_key_are_needed_only_before_the_drain(tmp_path, distribution, serve):
    manager = StockManager(tmp_path / "manager", distribution)
    mirror, host = serve(manager), GpuHost(manager)
    source = {"url": f"{mirror.url}/{FOLDERS[manager.name]}", "key": "https://mirror.example.org/key.asc"}
    host.sites[source["key"]] = Answer(200, key("mirror"))
    settings = {"branch": "580", "repository": {**source, "fingerprint": fingerprint("mirror")}}
    prepare(host, settings)

    drain_for_long(host, mirror)
    converge(host, settings)
    assert driver_versions(manager.installed()) == {NEWER}


@on("ubuntu", matrix=["el9", "fedora", "sles"])
def test_a_failed_download_changes_nothing(manager, serve):
    mirror, host = serve(manager), GpuHost(manager)
    share_cache(host, manager)
    converge(host, {"version": OLD})
    installed_before = manager.installed()
    locked_before = manager.locked()
    for version in (NEW, OLD):
        mirror.refuses = lambda path, version=version: version in path and "common" in path
        with pytest.raises(StepFailed, match=f"Cannot download driver {version}"):
            prepare(host, {"version": NEW})
        assert manager.installed() == installed_before
        assert manager.locked() == locked_before
        assert not cached(manager)


@pytest.mark.matrix
def test_a_converge_that_cannot_download_leaves_the_pin(tmp_path, serve):
    host, mirror = packaged_host(tmp_path, serve, DGX_OS_7)
    mirror.refuses = lambda path: "nvidia-dkms" in path
    outcome = promises.converge_unit(DRIVER, host, {"branch": "595"})
    assert "version 580*" in host.real.read(PIN_FILE)
    assert "Cannot download" in outcome.failure.message


@on(matrix=["el9"])
def test_a_converge_that_cannot_download_leaves_the_stream(manager, serve):
    mirror, host = serve(manager), GpuHost(manager)
    converge(host, {"branch": "570"})
    mirror.refuses = lambda path: "kmod-common" in path
    assert promises.converge_unit(DRIVER, host, {"branch": "580"}).failure
    assert "stream=570-open" in manager.read("/etc/dnf/modules.d/nvidia-driver.module")

    mirror.refuses = lambda _path: False
    converge(host, {"branch": "580"})
    assert not cached(manager)


@on(matrix=["ubuntu"])
def test_the_playbook_rolls_back_and_out_without_its_mirror(tmp_path, manager, serve):
    mirror, drained = serve(manager), tmp_path / "drained"
    machine = MACHINE._replace(kernel=manager.distribution.kernel)
    inventory = fleet.make(str(tmp_path / "fleet"), [fleet.Hosts("gpu", machine)])
    tree = Path(inventory).parent / "trees/gpu-01"
    drain = f"touch {drained} && touch -d yesterday {tree}{STAMP}"
    (tmp_path / "drain.yml").write_text(json.dumps([{"debug": {"msg": f"{{{{ lookup('pipe', '{drain}') }}}}"}}]))

    def roll_out(version):
        drained.unlink(missing_ok=True)
        given = {"bcd_converge_units": {"nvidia-driver": {"version": version, "open": True}}}
        given.update(bcd_rollout_rollback=True, bcd_rollout_retry=True, bcd_rollout_drain_tasks="drain.yml")
        words = ("bettercompute.bcd.rollout", "-e", json.dumps(given))
        return stats(controller.playbook(str(tmp_path), inventory, *words, as_json=True))

    manager.check("apt-get", "update")
    manager.check("apt-get", "-y", "install", "nvidia-headless-580-server-open", "nvidia-utils-580-server")
    with forwarding(tree, manager) as host:
        host.write(f"/usr/lib/modules/{machine.kernel}/build/Makefile", "")
        with host.gpus() as gpus:
            gpus.cards[0].cuda = f"802@{NEW}"

        mirror.refuses = lambda path: path.endswith(".deb")
        assert "Cannot download" in roll_out(NEW)["failed"]["gpu-01"]
        assert not drained.exists()

        mirror.refuses, mirror.refused = lambda _path: drained.exists(), []
        result = roll_out(NEW)
        assert result["rolled_back"] == ["gpu-01"], result
        assert "802" in result["failed"]["gpu-01"]
        assert driver_versions(manager.installed()) == {NEWER}

        result = roll_out(OLD)
        assert result["changed"] == ["gpu-01"], result
    assert drained.exists()
    assert driver_versions(manager.installed()) == {OLD}
    assert not mirror.refused
    assert not cached(manager)
