# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lived-in hosts as fixtures. A test selects one by parametrizing `host` indirectly."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.kube_worker import KubeWorker
from tests.unit.lived_in.operator_worker import OperatorWorker
from tests.unit.lived_in.playbooks import Site
from tests.unit.lived_in.slurm_node import SlurmNode
from tests.unit.lived_in.workstation import Workstation
from tests.unit.maintenance.support.controller import Action


@pytest.fixture(params=["docker", "kubernetes", "operator", "slurm", "workstation"])
def host(request, tmp_path):
    makers = {
        "docker": DockerServer,
        "kubernetes": lambda: KubeWorker(request.getfixturevalue("cluster")),
        "operator": lambda: OperatorWorker(request.getfixturevalue("cluster")),
        "slurm": lambda: SlurmNode(tmp_path),
        "workstation": Workstation,
    }
    host = makers[request.param]()
    assert host.faults() == []
    host.interrupted.clear()  # by its first boot
    return host


@pytest.fixture
def admin(host, monkeypatch):
    return Administrator(host, monkeypatch)


@pytest.fixture
def site(host, admin, tmp_path):
    return Site(host, admin, tmp_path)


@pytest.fixture
def local_connection(monkeypatch):
    def connect_locally(action, run, initialize=Action.__init__):
        initialize(action, run)
        action._connection.transport = "local"

    monkeypatch.setattr(Action, "__init__", connect_locally)
