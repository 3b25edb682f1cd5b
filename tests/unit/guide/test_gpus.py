# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's example works on each kind of GPU host, and on one that already runs Docker."""

from __future__ import annotations

import re

import pytest

from tests.gpu.products import Product, products
from tests.manual import units_of
from tests.unit.guide.hosts import NewServer, pass_report
from tests.unit.lived_in import toolkit
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.docker_server import DockerServer

MORE_PRODUCTS = (
    Product("L4", "NVIDIA L4", "Ada", "0x27b8", 23034, (40, 72), True),
    Product("RTX-5090", "NVIDIA GeForce RTX 5090", "Blackwell", "0x2b85", 32607, (400, 575), False),
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("product", "switches"),
    [("RTX-4090", None), ("RTX-5090", None), ("L4", None), ("H100-80GB", "pci"), ("B200-180GB", "infiniband")],
)
def test_one_run_lets_a_container_use_the_gpu(monkeypatch, product, switches):
    for added in MORE_PRODUCTS:
        monkeypatch.setitem(products(), added.key, added)
    host, units = NewServer(product, switches), units_of("gpus.yml")
    admin = Administrator(host, monkeypatch)
    assert not host.has_driver()

    result = admin.converge(units)

    assert result["section"]["state"] == "CONVERGED", pass_report(result)
    assert host.machine.flavour == "open"
    assert bool(host.version_of("nvidia-fabricmanager")) == bool(switches)
    assert "docker" in host.restarts  # it looks for the toolkit's hook only when it starts
    assert toolkit.by_variable(host, "all") == host.machine.cards
    assert not admin.converge(units)["changed"]
    host.boot()
    assert toolkit.by_variable(host, "all") == host.machine.cards


@pytest.mark.slow
def test_a_host_with_nouveau_needs_a_reboot_and_a_second_run(monkeypatch):
    host, units = NewServer(), units_of("gpus.yml")
    admin = Administrator(host, monkeypatch)
    nouveau = {"/sys/module/nouveau/refcnt": "1\n", "/sys/module/nouveau/initstate": "live\n"}
    for path, text in nouveau.items():
        host.put(path, text)

    result = admin.converge(units)
    assert result["reboot_required"]
    assert "msg" not in result

    assert "blacklist nouveau" in host.text("/etc/modprobe.d/bcd-nouveau.conf")
    for path in nouveau:
        del host.files[path]
    host.boot()
    assert admin.converge(units)["section"]["state"] == "CONVERGED"
    assert toolkit.by_variable(host, "all") == host.machine.cards


def test_a_docker_host_keeps_its_containers(monkeypatch):
    host = DockerServer()
    admin, processes = Administrator(host, monkeypatch), dict(host.pids)
    units = units_of("gpus.yml")

    result = admin.converge(units)
    assert result["section"]["state"] == "CONVERGED"
    assert re.search(r"converged +nvidia-driver, container-toolkit +- +-", pass_report(result))

    units["container-toolkit"]["cdiOnly"] = True
    report = " ".join(pass_report(admin.converge(units)).split())
    assert "no GPU at their next start: Docker container notebook, Docker container llm-serve-1." in report
    assert "Set cdiOnly: false to keep them working." in report
    assert host.pids == processes
    assert host.faults() == []
