# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's inventory on a Docker server without a GPU, through the playbooks."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.diagnostics.doctor.run import doctor_result
from tests.unit.lived_in.docker_server import Container, DockerServer
from tests.unit.lived_in.host import TOOLKIT, LivedInHost
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import apply, readme


class WebServer(DockerServer):
    def __init__(self):
        LivedInHost.__init__(self, {"docker": "26.1.5"}, products=())
        self.move_in(installations=())
        del self.programs["nvidia-smi"]
        self.put("/etc/docker/daemon.json", "{}")
        self.containers = [Container("web", "nginx", "", "")]
        self.programs["docker"] = self._docker
        self.add_daemon("docker.service", self._run_dockerd)
        self.boot()


@pytest.fixture
def host():
    return WebServer()


@pytest.mark.slow
def test_every_playbook_is_content(host, admin, site):
    units = readme(admin)
    pids = dict(host.pids)
    assert admin.plan(units)["section"]["state"] == "CONVERGED"
    apply(admin, units)
    rollout = site.run("rollout", section=units)
    assert not rollout.has_failed
    assert host.pids == pids

    host.upgrade_kernel()
    patch = site.run("patch", section=units, restart_workloads=True)

    assert_done(patch)
    assert "Warning" not in patch.printed
    assert "nginx" in host.pids
    assert host.version_of(TOOLKIT.name) is None
    assert admin.module("host_status")["section"]["state"] == "CONVERGED"
    assert site.run_module("gpu_verify", False, {})["state"] == "no_gpus"
    problems = {finding["check"] for finding in doctor_result()["findings"] if finding["level"] != "ok"}
    assert problems == {"iommu"}  # on every host that has one, without vfio-pci
