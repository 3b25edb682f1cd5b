# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site's service writes its own CDI spec at each boot. tests/real/docker tests bcd-cdi-watch.path."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result

from . import toolkit

pytestmark = pytest.mark.parametrize("host", ["docker"], indirect=True)
UNITS = {"container-toolkit": {"cdiOnly": False}}
YAML, RUN = "/etc/cdi/nvidia.yaml", "/run/cdi/nvidia.yaml"


def assert_boots_without_drift(host, admin, units):
    host.boot()
    assert host.faults() == []
    result = admin.converge(units)
    assert result["section"]["state"] == "CONVERGED"
    assert [step["action"] for unit in result["units"] for step in unit["steps"]] == []


@pytest.mark.parametrize(
    ("path", "order"),
    [
        (YAML, "After"),
        (YAML, "Before"),
        ("/etc/cdi/gpus.json", "After"),
        ("/etc/cdi/nvidia.json", "After"),
        (RUN, "After"),
    ],
)
def test_containers_start_after_a_boot_and_after_the_units_removal(host, admin, path, order):
    toolkit.add_spec_writer(host, path, order)
    admin.converge(UNITS)
    assert host.faults() == []
    assert_boots_without_drift(host, admin, UNITS)
    admin.converge({})
    assert_boots_without_drift(host, admin, {})


@pytest.mark.safeguard
@pytest.mark.parametrize("path", [YAML, RUN])
@pytest.mark.parametrize(
    "change", [{"nvidia-driver": {"branch": "580"}}, {"mig-layout": {"layout": "all-1g.10gb"}}], ids=["driver", "mig"]
)
def test_the_sites_spec_does_not_outlive_a_change_of_the_gpus(host, admin, path, change):
    admin.converge(UNITS)
    toolkit.add_spec_writer(host, path)
    units = {**UNITS, **change}
    admin.finish(units, admin.converge(units))
    assert host.faults() == []
    assert not host.exists(RUN) or host.boots > 1
    assert_boots_without_drift(host, admin, units)


@pytest.mark.slow
def test_the_doctor_finds_two_specs_and_its_advice_lasts(host, admin):
    admin.converge(UNITS)
    toolkit.add_spec_writer(host)
    host.boot()
    assert host.faults() == ["transcoder has no GPU"]
    assert f"cannot resolve it: /etc/cdi/nvidia.json, {YAML}. Converge" in str(doctor_result())
    admin.inspect()
    admin.converge(UNITS)
    assert toolkit.by_cdi(host, "0")
    assert_boots_without_drift(host, admin, UNITS)
    admin.inspect()


def test_a_system_update_of_the_driver_and_the_toolkit_is_no_drift_after_the_boot(host, admin):
    admin.converge(UNITS)
    host.upgrade_driver()
    host.machine.toolkit = "1.18.2"
    assert_boots_without_drift(host, admin, UNITS)
