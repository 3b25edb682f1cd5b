# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Beside the driver's unit, the toolkit leaves a host without a GPU alone."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT as DRIVER_UNIT
from tests.unit.fakes.container_host import CONFIG, DAEMON, DROP_IN, OLD, PACKAGE, SPEC, dockerd
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import WholeHost
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.sections import apply

DRIVER = {"nvidia-driver": {"branch": "550", "repository": "vendor", "hold": True}, "fabric-manager": {}}
TOOLKIT = {"container-toolkit": {"cdiOnly": False}}
GROUP = {**DRIVER, "container-toolkit": {"repository": "vendor", "cdiOnly": False}}
SKIPPED = "Skipped the container toolkit"


@pytest.fixture
def host():
    host = WholeHost(switched=False, gpus=0)
    host.versions["docker"] = "26.1.5"
    host.programs["dockerd"] = dockerd
    host.services.add("docker.service", active=True)
    return host


@pytest.fixture
def admin(host, monkeypatch):
    return Administrator(host, monkeypatch)


def toolkit_of(result):
    return next(unit for unit in result["units"] if unit["unit"] == "container-toolkit")


def site_files(host):
    return {path: file for path, file in host.files.items() if not path.startswith(("/var/lib/bcd", "/run/bcd"))}


@pytest.mark.parametrize("options", [{}, {"only": ["container-toolkit"]}], ids=["section", "only"])
def test_nothing_is_installed_written_or_restarted(host, admin, options):
    before = site_files(host)
    for check in (True, False, False):
        result = admin.converge(GROUP, check, **options)
        assert result["section"]["state"] == "CONVERGED"
        assert not result["changed"]
        assert SKIPPED in toolkit_of(result)["notes"][0]
    assert site_files(host) == before
    assert host.restarts == []


def test_a_task_after_the_drivers_task_is_skipped_too(host):
    converge_unit(DRIVER_UNIT, host, {"branch": "550"})
    assert not converge_unit(UNIT, host, {}).changed
    assert PACKAGE not in host.shelf.installed


def test_the_unit_alone_installs(host, admin):
    apply(admin, GROUP)
    admin.converge({**TOOLKIT, "nvidia-driver": "unmanaged"})
    assert PACKAGE in host.shelf.installed
    assert "nvidia" in host.text(DAEMON)


def test_a_restart_that_an_earlier_pass_left_pending_is_dropped(host, admin):
    assert toolkit_of(admin.converge(TOOLKIT, max_disruption="none"))["pending"]
    host.services.jobs.clear()
    before = site_files(host)

    apply(admin, GROUP)

    assert site_files(host) == before
    assert host.restarts == []
    assert "container-toolkit" not in str(doctor_result()["findings"])


def test_a_docker_that_an_earlier_pass_left_down_is_started(host, admin):
    unit = host.services.path("docker.service")
    text = host.text(unit)
    host.put(unit, "[Service]\nExecStart=/usr/bin/broken\n")
    host.programs["broken"] = lambda _host, _argv: Answer(1, "")
    host.services.daemon_reload()
    admin.converge(TOOLKIT)
    assert "docker" not in host.running
    host.put(unit, text)
    host.services.daemon_reload()

    apply(admin, GROUP)

    assert "docker" in host.running


@pytest.mark.slow
def test_an_earlier_drop_in_that_hides_the_sites_edit_is_reported(host, admin):
    admin.converge(TOOLKIT)
    apply(admin, GROUP)
    assert DROP_IN not in str(admin.converge(GROUP).get("warnings"))

    host.put(CONFIG, host.text(CONFIG).replace('Root = ""', 'Root = "/run/site"'))

    assert f"move its {OLD} tables" in str(admin.converge(GROUP)["warnings"])


@pytest.mark.slow
def test_the_toolkit_follows_the_gpus_to_guests_and_back(monkeypatch):
    host = VfioHost(gpus=1)
    admin = Administrator(host, monkeypatch)
    units = {"nvidia-driver": {"branch": "550"}, **TOOLKIT}
    passed_through = {**units, "vfio": {"gpus": list(host.cards)}}
    apply(admin, passed_through)
    assert PACKAGE not in host.shelf.installed

    apply(admin, {**units, "vfio": "absent"})
    assert host.text(SPEC)

    apply(admin, passed_through)
    assert host.text(SPEC) is None
