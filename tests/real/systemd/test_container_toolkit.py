# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The container toolkit beside real containerd 1.7 and podman. The tests depend on each other, in their order.

containerd 1.7 takes a plugin's whole table from the last file that has one, so a drop-in can erase others' settings.
"""

from __future__ import annotations

import json

import pytest

from tests.real.systemd import interrupts, podman
from tests.real.systemd.gpu_container import UUID, gpu_container
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import LIBRARIES, PROGRAMS

pytestmark = pytest.mark.matrix

CONFIG, FOREIGN = "/etc/containerd/config.toml", "/etc/containerd/conf.d/50-mirrors.toml"
CRI = "io.containerd.grpc.v1.cri"
RUNC = f'plugins."{CRI}".containerd.runtimes.runc'
# The administrator's file: a pause image, the systemd cgroup driver, and a key outside the plugin.
MAIN_TEXT = f"""\
version = 2
imports = ["/etc/containerd/conf.d/*.toml"]
oom_score = 100

[plugins."{CRI}"]
sandbox_image = "mirror.example/pause:3.9"
[{RUNC}]
runtime_type = "io.containerd.runc.v2"
[{RUNC}.options]
SystemdCgroup = true
"""
# Another tool's drop-in: its mirrors, in a complete CRI table, and a key of another plugin.
FOREIGN_TEXT = f"""\
version = 2
[plugins."io.containerd.gc.v1.scheduler"]
pause_threshold = 0.05
[plugins."{CRI}"]
sandbox_image = "mirror.example/pause:3.10"
[plugins."{CRI}".registry.mirrors."docker.io"]
endpoint = ["https://mirror.example"]
[{RUNC}]
runtime_type = "io.containerd.runc.v2"
[{RUNC}.options]
SystemdCgroup = true
"""
TOOLKIT_CONFIG = "/etc/nvidia-container-runtime/config.toml"
SWITCHES = ("accept-nvidia-visible-devices-as-volume-mounts", "accept-nvidia-visible-devices-envvar-when-unprivileged")
SECTION = {"nvidia-driver": {"branch": "580"}, "container-toolkit": {"cdiOnly": True}}


@pytest.fixture(scope="module")
def host():
    with gpu_container() as container:
        container.write(CONFIG, MAIN_TEXT)
        container.write(FOREIGN, FOREIGN_TEXT)
        container.run("systemctl restart containerd")
        yield container


def settings(host, command):
    """Return {key path: value} of the TOML that a command prints, as parsed by the container's Python."""

    def flatten(tree, path):
        if not (isinstance(tree, dict) and tree):
            return {path: tree}
        return {key: leaf for name, value in tree.items() for key, leaf in flatten(value, (*path, name)).items()}

    reader = "import json, sys, tomllib; print(json.dumps(tomllib.load(sys.stdin.buffer)))"
    return flatten(json.loads(host.run(f"{command} | python3 -c '{reader}'").stdout), ())


def invocation(host):
    return unit_property(host, "containerd", "InvocationID")


def starts(host):
    return host.run("journalctl --sync; journalctl --unit=containerd --output=cat").stdout.count("Started containerd")


def test_containerd_restarts_once_despite_a_kill_and_keeps_every_setting(host, root):
    before, started = settings(host, "containerd config dump"), starts(host)
    interrupts.schedule(host, ("SIGKILL", "/etc/containerd/*.toml"))
    killed = root.converge(SECTION)
    assert interrupts.remaining(host) == [], killed.messages
    assert starts(host) == started
    run = root.converge(SECTION)
    assert run.rc == 0, run.messages
    assert run.state == "CONVERGED", run.messages
    assert starts(host) == started + 1
    assert host.run("ctr plugins list id==cri").stdout.split()[-1] == "ok"
    after = settings(host, "containerd config dump")
    assert {path for path in before if after.get(path) != before[path]} == {
        ("plugins", CRI, "enable_cdi"),
        ("imports",),
    }
    assert after["plugins", CRI, "enable_cdi"] is True
    assert after["plugins", CRI, "sandbox_image"] == "mirror.example/pause:3.10"
    options = ("plugins", CRI, "containerd", "runtimes", "nvidia", "options")
    assert after[(*options, "BinaryName")] == "/usr/bin/nvidia-container-runtime"
    assert after[(*options, "SystemdCgroup")] is True
    assert host.read(FOREIGN) == FOREIGN_TEXT


def test_only_cdi_hands_out_gpus_and_the_rest_of_the_packaged_file_stays(host):
    found = settings(host, f"cat {TOOLKIT_CONFIG}")
    assert [found[(key,)] for key in SWITCHES] == [False, False]
    packaged = (PROGRAMS / "toolkit-config.toml").read_text().splitlines()
    rest = [line for line in packaged if not any(key in line for key in SWITCHES)]
    assert [line for line in host.read(TOOLKIT_CONFIG).splitlines() if line in rest] == rest


def test_a_second_pass_changes_and_restarts_nothing(host, root):
    before = invocation(host)
    run = root.converge(SECTION)
    assert run.rc == 0, run.messages
    assert run.changed == 0, run.messages
    assert invocation(host) == before


def test_podman_gets_the_gpu_and_the_library_of_a_driver_that_just_changed(host, root):
    before = invocation(host)
    run = root.converge({**SECTION, "nvidia-driver": {"branch": "590"}})
    assert run.rc == 0, run.messages
    assert run.state == "CONVERGED", run.messages
    assert invocation(host) == before
    seen = podman.inspect(host, f"nvidia.com/gpu={UUID}")
    assert seen.nodes["/dev/nvidia0"] == (195, 0)
    assert "ro" in seen.mounts[f"{LIBRARIES}/libnvidia-ml.so.590.44.01"]
