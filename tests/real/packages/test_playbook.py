# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pin and change the driver through ansible-playbook, on a simulated host with a real package manager."""

from __future__ import annotations

import json
import socketserver
import threading
import uuid
from contextlib import contextmanager
from pathlib import Path

from tests.real.packages.hosts import CHANGES_PACKAGES, ZYPP_CONF
from tests.real.packages.managers import driver_versions, kernel_module, on
from tests.real.packages.repositories import NEW, OLD
from tests.sim import controller, fleet, packages
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

# The simulated host cannot see the manager's chroot, so its programs forward their command line to the test.
FORWARDER = """#!/.sim/python -IS
import json, os, socket, sys

with socket.socket(socket.AF_UNIX) as connection:
    connection.connect({address!r})
    proxies = dict(item for item in os.environ.items() if item[0].lower().endswith("_proxy"))
    zypp_conf = open(os.environ["ZYPP_CONF"]).read() if "ZYPP_CONF" in os.environ else None
    connection.sendall(json.dumps([proxies, zypp_conf, os.path.basename(sys.argv[0]), *sys.argv[1:]]).encode() + b"\\n")
    status, out, err = json.load(connection.makefile())
sys.stdout.write(out)
sys.stderr.write(err)
sys.exit(status)
"""
STORY = [{"version": NEW}, {"branch": "570"}]


@contextmanager
def forwarding(tree, manager):
    """Replace the package manager of a simulated host with a real one."""
    host = SimulatedHost(str(tree))

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            manager.variables, zypp_conf, *argv = json.loads(self.rfile.readline())
            if zypp_conf is not None:
                manager.variables["ZYPP_CONF"] = "/tmp/zypp.conf"
                manager.write("/tmp/zypp.conf", zypp_conf)
            done = manager.run_for(argv, host.read, host.write)
            if CHANGES_PACKAGES & set(argv) and (module := kernel_module(manager.installed())):
                packages.show_driver(str(tree), {"library": module[0], f"module:{module[1]}": module[0]})
            self.wfile.write(json.dumps([done.returncode, done.stdout, done.stderr]).encode())

    address = f"\0bcd-packages-{uuid.uuid4()}"
    host.write("/etc/os-release", manager.distribution.os_release)
    if manager.name == "zypper":
        host.write(ZYPP_CONF, manager.read(ZYPP_CONF))
    for name in manager.programs:
        program = tree / "usr/local/sbin" / name
        program.unlink(missing_ok=True)
        if (manager.name, name) == ("dnf5", "dnf"):
            program.symlink_to("dnf5")
            program = program.with_name("dnf5")
        program.write_text(FORWARDER.format(address=address))
        program.chmod(0o755)
    with socketserver.UnixStreamServer(address, Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield host
        finally:
            server.shutdown()


# In CI, test_sources.py runs a playbook with apt, and test_driver.py makes these changes with apt, dnf and zypper.
@on(matrix=["fedora", "sles"])
def test_playbook_installs_pins_and_changes_branch(tmp_path, manager):
    machine = PROFILES["h100-el9"]._replace(kernel=manager.distribution.kernel)
    inventory = fleet.make(str(tmp_path / "fleet"), [fleet.Hosts("gpu", machine)])
    tasks = []
    for settings in STORY:
        tasks += [{"bettercompute.bcd.nvidia_driver": settings}] * 2
        tasks.append({"ansible.builtin.command": "cat /proc/driver/nvidia/version"})
    playbook = tmp_path / "story.yml"
    playbook.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))

    with forwarding(Path(inventory).parent / "trees/gpu-01", manager):
        played = controller.playbook(str(tmp_path), inventory, str(playbook), as_json=True, timeout=1800)

    assert played.rc == 0, played.out[-3000:] + played.err
    results = [task["result"] for task in played.events()["tasks"]]
    assert [(result["state"], result["changed"]) for result in results[::3]] == [("converged", True)] * len(STORY)
    assert [(result["state"], result["changed"]) for result in results[1::3]] == [("converged", False)] * len(STORY)
    for result, version in zip(results[2::3], (NEW, OLD)):
        assert version in result["stdout"]
    assert driver_versions(manager.installed()) == {OLD}
