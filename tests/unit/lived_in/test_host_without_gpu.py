# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's inventory on a Docker server without a GPU, and the GPU units on such a host."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.docker_server import Container, DockerServer
from tests.unit.lived_in.host import TOOLKIT, LivedInHost
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import apply, readme
from tests.unit.lived_in.workstation import Workstation

DRIVER = {"nvidia-driver": {"branch": "auto"}}
GPU_UNITS = {
    "kernel-modules": {"load": ["nvidia-peermem", "gdrdrv"]},
    "fabric-manager": {},
    "gpu-settings": {"ecc": True, "gpus": [{"select": {"index": 1}, "powerLimitWatts": 300}]},
    "mig-layout": {"layout": "all-1g.10gb"},
    "gpu-sharing": {"mode": "mps", "replicas": 2},
    "container-toolkit": {},
}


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
    patch = site.run("patch", section=units)

    assert_done(patch)
    assert "Warning" not in patch.printed
    assert "nginx" in host.pids
    assert host.version_of(TOOLKIT.name) is None
    assert admin.module("host_status")["section"]["state"] == "CONVERGED"
    assert site.run_module("gpu_verify", False, {})["state"] == "no_gpus"
    problems = {finding["check"] for finding in doctor_result()["findings"] if finding["level"] != "ok"}
    assert problems == {"iommu"}  # on every host that has one, without vfio-pci


@pytest.mark.parametrize("source", [{}, {"node_spec": "given"}], ids=["inventory", "NodeSpec"])
def test_every_gpu_unit_skips_the_host_with_the_driver(host, admin, source):
    units = {**DRIVER, **GPU_UNITS}
    for check in (True, False):
        result = admin.converge(units, check, **source)
        assert result["section"]["state"] == "CONVERGED"
        assert not result["changed"]
        assert all("Skipped" in unit["advice"][0] for unit in result["units"])
    assert not host.exists("/etc/modules-load.d/bcd.conf")
    assert admin.module("host_status")["section"]["state"] == "CONVERGED"
    assert admin.converge({}, keep_units=False, **source)["section"]["state"] == "CONVERGED"


def test_a_units_own_task_skips_it_after_the_drivers(site):
    limit = {"power_limit_watts": 300}
    assert site.run_module("gpu_settings", False, limit)["failed"]
    site.run_module("nvidia_driver", False, {"branch": "auto"})
    assert site.run_module("gpu_settings", False, limit)["state"] == "converged"


def test_invalid_settings_are_still_refused(admin):
    assert admin.converge({**DRIVER, "gpu-settings": {"powerLimitWatts": 0}})["section"]["state"] == "FAILED"


def test_gpus_that_the_site_has_given_to_vfio_are_skipped(host, admin):
    folder = "/sys/bus/pci/devices/0000:17:00.0"
    for name, value in {"vendor": "0x10de", "class": "0x030200", "device": "0x2330"}.items():
        host.put(f"{folder}/{name}", f"{value}\n")
    host.links[f"{folder}/driver"] = "../../../bus/pci/drivers/vfio-pci"
    assert admin.converge({**DRIVER, **GPU_UNITS})["section"]["state"] == "CONVERGED"


def test_a_gpu_that_has_left_the_bus_under_the_driver_is_not_skipped(monkeypatch):
    host = Workstation()
    admin = Administrator(host, monkeypatch)
    units = {**DRIVER, "gpu-settings": {"powerLimitWatts": 300}}
    apply(admin, units)
    host.machine.cards.clear()
    result = admin.converge(units)
    assert "gpu-settings" in result["unconverged"]
    assert "msg" in result
