# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's cluster, on bare hosts with real apt and systemd. tests/real/packages has Ubuntu's relations."""

from __future__ import annotations

import json
import re

from tests.manual import FILES, commands
from tests.real.docker.test_gpu_server import URL, Project, bare_host, publish_cuda
from tests.real.systemd.apt_repository import Package
from tests.real.systemd.driver_state import assert_installed
from tests.real.systemd.nvidia_packages import OPEN, Driver

DRIVER, NEWER = Driver("580.105.08", OPEN), Driver("595.58.03", OPEN)
NVLINK = Package("nvlink5-580", "580.105.08-1", fields={"Depends": "nvidia-kernel-open-dkms (<< 581)"})
CUDA = Package("cuda-toolkit-13-0", "13.0.2-1")


def packages(host):
    return host.run("dpkg-query --show --showformat='${Package} '").stdout.split()


def test_one_play_gives_every_node_cuda_and_only_gpu_nodes_a_driver(tmp_path):
    publish_cuda(tmp_path / "debian13/x86_64", (DRIVER, NEWER), more=(NVLINK, CUDA))
    with bare_host(tmp_path) as gpu, bare_host(tmp_path, name="login-01", device=None) as login:
        project = Project(tmp_path / "project", gpu, login)
        for host in project.hosts:  # a container has no boot loader and no governor
            variables = {**host.variables(), "bcd_converge_overrides_gpu_nodes": {}}
            (project.folder / f"host_vars/{host.name}.json").write_text(json.dumps(variables))
        (project.folder / "nodes.yml").write_text(FILES["nodes.yml"])
        (project.folder / "cuda.yml").write_text(re.sub(r"https://\S+/", URL, FILES["cuda.yml"]))
        set_up, _reboot = commands("gpus: Set up a cluster", "ansible-playbook")

        project.run([*set_up, "--limit", "gpu_nodes,login_nodes"])

        assert_installed(gpu, DRIVER)
        assert {NVLINK.name, CUDA.name} <= set(packages(gpu))
        assert CUDA.name in packages(login)
        assert [name for name in packages(login) if name.startswith(("nvidia", "nvlink"))] == []
