# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ubuntu retires a driver branch, with real apt."""

from __future__ import annotations

import pytest

from tests.real.packages import stock_host, test_year
from tests.real.packages.hosts import DRIVER, administer, converge
from tests.real.packages.managers import is_transitional
from tests.real.packages.moving_archives import driver_of, kernel_of
from tests.real.packages.packager_archives import archives, publish
from tests.real.packages.test_year import assert_healthy, left_out
from tests.unit.fakes import promises
from tests.unit.fakes.driver_archives import R570, R580
from tests.unit.lived_in.maintenance import assert_done

make_site = test_year.make_site
matrix = pytest.mark.matrix
ADVICE = "To move on, set branch to 595 on nvidia-driver, and roll out the change."


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setattr(stock_host, "archives", archives)
    stock_host.trust_test_key(monkeypatch)
    return stock_host.StockHost(tmp_path / "manager", "ubuntu", without=("restricted", "multiverse"))


def test_a_bare_host_is_told_of_the_retirement_and_gets_nvidias_build(host):
    publish(host, R580, retired=[R570])
    refusal = promises.converge_unit(DRIVER, host, {"branch": "570"}).failure.message
    assert "Driver branch 570 is retired" in refusal
    assert "Use branch 580, or set repository" in refusal

    converge(host, {"branch": "570", "repository": "vendor", "hold": True})

    assert host.machine.loaded == R570
    assert not [name for name, _version in host.packages if "580" in name]


def units(settings):
    return {"nvidia-driver": settings, **({"fabric-manager": {}} if settings.get("hold") else {})}


def in_service(make_site, settings, secure_boot=False):
    """Return a site whose host runs branch 580 when Ubuntu retires that and publishes a kernel."""
    site = make_site("ubuntu", secure_boot)
    site.host.real.select_solver3()
    if not settings.get("hold"):  # Fabric Manager would lock the driver
        site.host.remove_nvswitches()
    test_year.converge(site, units({**settings, "branch": "580"}))
    site.host.retire_branch(1)
    site.host.shell("apt-get update")
    return site


@matrix
@pytest.mark.parametrize(
    ("settings", "secure_boot"),
    [
        pytest.param({"branch": "580"}, True, id="prebuilt"),
        pytest.param({"branch": "580"}, False, id="dkms"),
        pytest.param({"branch": "580", "hold": True}, True, id="prebuilt, held"),
        pytest.param({"branch": "580", "hold": True}, False, id="dkms, held"),
        pytest.param({"branch": "auto", "hold": True}, True, id="prebuilt, auto"),
        pytest.param({"branch": "auto", "hold": True}, False, id="dkms, auto"),
    ],
)
def test_a_working_driver_stays_until_the_advised_rollout(make_site, settings, secure_boot):
    site = in_service(make_site, settings, secure_boot)
    host = site.host
    host.put("/var/lib/apt/lists/lock", "")
    host.mtimes["/var/lib/apt/lists"] = 1
    result = test_year.converge(site, units(settings))
    assert not result["changed"]
    assert ADVICE in str(result)

    run = site.run("patch")

    assert ADVICE in run.printed
    assert host.release == kernel_of("ubuntu", 0 if secure_boot else 1)
    assert ("KernelLock" in left_out(host).values()) == secure_boot
    assert_healthy(host, driver_of("580", 0))

    assert_done(site.run("rollout", section=units({**settings, "branch": "595", "allowNewKernel": True})))
    assert_healthy(host, driver_of("595", 1))


@matrix
@pytest.mark.parametrize("secure_boot", [True, False])
def test_an_unlocked_driver_without_a_named_branch_follows_the_archive(make_site, secure_boot):
    site = in_service(make_site, {"branch": "580"}, secure_boot)
    assert not test_year.converge(site, units({"branch": "auto"}))["changed"]

    run = site.run("patch")

    assert_done(run)
    assert "The driver is not updated" not in run.printed
    assert_healthy(site.host, driver_of("595", 1))
    assert not test_year.converge(site, units({"branch": "auto"}))["changed"]


@matrix
def test_a_host_that_apt_has_moved_on_returns_to_a_real_build(host):
    publish(host, R570)
    converge(host, {"branch": "570", "components": ["video", "graphics"]})
    publish(host, R580, retired=[R570])
    host.update_system()
    host.boot()
    assert not converge(host, {"branch": "580", "components": ["video", "graphics"]}).changed

    publish(host, R570, R580, retired=[R570])  # the archive's first build of a branch stays
    administer(host, "apt-get update")
    converge(host, {"branch": "570"})

    assert host.machine.loaded == R570
    assert ("libnvidia-gl-570-server", f"{R570}-0ubuntu0.24.04.1") in host.packages
    assert not [name for name, version in host.packages if is_transitional(version)]
