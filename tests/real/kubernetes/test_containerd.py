# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A worker's containerd that others have configured. No token is given, so each pass stops before the join."""

from __future__ import annotations

import pytest
import tomllib

pytestmark = pytest.mark.matrix

CONFIG = "/etc/containerd/config.toml"
TOOLKIT_DROP_IN = "/etc/containerd/conf.d/99-nvidia.toml"
CRI = ("plugins", "io.containerd.grpc.v1.cri")
RUNTIMES = (*CRI, "containerd", "runtimes")
CRI_TABLE = """\
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "mirror.example/pause:3.8"
registry.config_path = "/etc/containerd/certs.d"
cni.bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd]
default_runtime_name = "nvidia"
runtimes.runc.runtime_type = "io.containerd.runc.v2"
runtimes.nvidia.runtime_type = "io.containerd.runc.v2"
runtimes.nvidia.options.BinaryName = "/usr/local/bin/nvidia-container-runtime"
"""
FILES = {
    CONFIG: f'version = 2\nimports = ["/etc/containerd/conf.d/*.toml"]\n[debug]\nlevel = "warn"\n{CRI_TABLE}',
    TOOLKIT_DROP_IN: f"version = 2\n{CRI_TABLE}",  # nvidia-ctk copies the whole table
}


def flatten(table, path=()):
    for key, value in table.items():
        yield from flatten(value, (*path, key)) if isinstance(value, dict) else [((*path, key), value)]


def effective_configuration(worker):
    found = dict(flatten(tomllib.loads(worker.run("containerd config dump").stdout)))
    del found[("imports",)]  # the files that it has read
    return found


def test_settings_of_others_are_kept_and_a_second_pass_restarts_nothing(worker):
    for path, text in FILES.items():
        worker.write(path, text)
    worker.run("systemctl restart containerd")
    worker.run("mv /usr/lib/cni /opt/unused; mkdir -p /opt/cni; cp -a /opt/unused /opt/cni/bin")  # as kubernetes-cni
    before, started = effective_configuration(worker), worker.start_times()
    assert worker.join(token=None)["changed"]
    assert effective_configuration(worker) == {
        **before,
        (*CRI, "enable_cdi"): True,
        (*CRI, "cdi_spec_dirs"): ["/etc/cdi", "/var/run/cdi"],
        (*CRI, "cni", "bin_dir"): "/opt/cni/bin",
        (*RUNTIMES, "runc", "options", "SystemdCgroup"): True,
        (*RUNTIMES, "nvidia", "options", "SystemdCgroup"): True,
    }
    assert {path: worker.read(path) for path in FILES} == FILES
    assert worker.run("ctr plugins list id==cri").stdout.split()[-1] == "ok"
    assert not worker.exists("/var/lib/bcd-hostconfig/containerd-before.json")
    restarted = worker.start_times()
    assert restarted != started
    assert not worker.join(token=None)["changed"]
    assert worker.start_times() == restarted
