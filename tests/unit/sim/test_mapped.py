# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Without a namespace, a simulated host still converges, and stays in its tree."""

from __future__ import annotations

import inspect
import json
import subprocess
import sys
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as engine_host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Ask
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.sim import controller, fleet, no_namespaces, played
from tests.sim.host import SimulatedHost
from tests.sim.mapped import commands
from tests.sim.mapped.host import mapped_host
from tests.sim.tree import PROFILES

# Methods of Host that need no mapping.
USE_OTHER_METHODS = {"act", "apply", "ask", "ask_privately", "boot_id", "download", "uptime", "_proxy_file"}
WITHOUT_IO = {"live", "clock", "predicts_output", "sleep", "time"}
SIMULATED_IN_BOTH_MODES = {"unary"}


@pytest.fixture
def node(make):
    return make(name="a node")


@pytest.fixture
def host(node):
    return played.played(engine_host, node.tree)()


@pytest.fixture
def outside(tmp_path, node):
    """A file of this machine. The host's /out is a link to its directory, and /link to the file."""
    file = tmp_path / "outside" / "file"
    file.parent.mkdir()
    file.write_text("real")
    Path(node.tree, "out").symlink_to(file.parent)
    Path(node.tree, "link").symlink_to(file)
    return file


def run_hooked(node, code):
    """Run Python as the connection runs a module."""
    variables = {**commands.environment(node.tree), "PYTHONPATH": f"{controller.HERE}/hook"}
    return subprocess.run([sys.executable, "-c", code], env=variables, check=False, capture_output=True, text=True)


@pytest.mark.quick
def test_every_method_of_host_is_mapped(node):
    methods = {name for name, value in vars(engine_host.Host).items() if inspect.isroutine(value)}
    unmapped = methods - set(vars(mapped_host(engine_host, node.tree))) - {"__annotate_func__"}
    assert unmapped == USE_OTHER_METHODS | WITHOUT_IO | SIMULATED_IN_BOTH_MODES, "Update tests/sim/mapped/host.py"


def test_queries_do_not_see_this_machine(host, node, outside):
    for path in (str(outside), "/out/file", "/link", "/../outside/file"):
        for query in (host.read, host.exists, host.size, host.modified, node.read):
            assert not query(path), (query, path)
        assert host.read_at(path, 0, 4) == b""
        assert host.ask(("cat", path)).rc == 1
    assert host.file("/out/file") is None
    assert host.names("/out") == ()


def test_changes_stay_in_the_tree(host, outside):
    host.write("/out/file", "1", 0o644)
    host.set("/out/file", "2")
    host.ask(("sh", "-c", 'echo 3 >>/link; echo 4 | tee -a "$1"', "sh", str(outside)))
    assert host.read(str(outside)) == "23\n4\n"
    assert host.ask(("mv", "/out/file", "/out/moved")).rc == 0
    host.remove("/out/file")
    assert outside.read_text() == "real"


@pytest.mark.parametrize("argv", [("id",), ("env", "/usr/bin/id"), ("sh", "-c", "id"), ("sh", "-c", "echo $x/y")])
def test_other_programs_and_computed_paths_are_refused(host, argv):
    assert host.ask(argv).rc == 127


def test_a_query_gets_its_files_and_variables(host):
    assert host.answer(Ask(("cat", "{input}"), (("input", "text"),))).out == "text"
    assert host.ask_privately(("env", "A=1", "sh", "-c", "echo $A$B"), {"B": "2"}, 60).out == "12\n"


def test_a_socket_is_answered_by_the_simulator(host, outside):
    with pytest.raises(StepFailed, match="dial unix"):
        host.unary(str(outside), "/List")


@pytest.mark.parametrize("code", ["open({})", "os.unlink({})", "socket.socket(socket.AF_UNIX).connect({})"])
def test_io_past_host_fails(node, outside, code):
    for path in (str(outside), f"{node.tree}/out/file"):
        assert "LeftTheTree" in run_hooked(node, "import os, socket; " + code.format(repr(path))).stderr
    assert outside.read_text() == "real"


def test_metrics_are_published_in_the_tree(node, outside):
    node.write(str(outside), "old")
    done = run_hooked(
        node,
        f"import sys; sys.path.append({controller.CHECKOUT!r}); from plugins.module_utils.engine import rootfs; "
        f"rootfs.publish({str(outside)!r}, b'new')",
    )
    assert node.read(str(outside)) == "new", done.stderr
    assert outside.read_text() == "real"


@pytest.mark.parametrize("like", no_namespaces.REFUSALS)
def test_each_kind_of_refusal_selects_the_mapped_mode(like):
    command = [*no_namespaces.prefix(like), sys.executable, "-m", "tests.sim.mode"]
    done = subprocess.run(command, check=True, capture_output=True, text=True, cwd=controller.CHECKOUT)
    assert done.stdout.startswith("simulated hosts are mapped into their trees")


@pytest.mark.matrix
def test_a_gpu_host_converges_and_holds_a_gpu(tmp_path):
    scratch = tmp_path / "a fleet"
    inventory = fleet.make(str(scratch), [fleet.Hosts("gpu", PROFILES["h100"])])
    node = SimulatedHost(str(scratch / "trees" / "gpu-01"))
    with node.gpus() as gpus:
        uuid = gpus.cards[0].uuid
    variables = {
        "sim_user": "admin",
        "ansible_become": True,
        "bcd_converge_units": {"container-toolkit": {}},
        "bcd_devices_assignments": [{"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": uuid}]}],
    }
    arguments = ("bettercompute.bcd.converge", "-e", json.dumps(variables))
    done = controller.playbook(str(scratch), inventory, *arguments, as_json=True, within=no_namespaces.prefix("ubuntu"))
    assert done.rc == 0, done.out + done.err
    assert [f"bcd.dev/gpu={uuid}"] in [task["result"].get("cdi_devices") for task in done.events()["tasks"]]
    assert node.calls("nvidia-ctk")
