# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""bcd gets the same results from real apt, whichever solver the host selects."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages import apt
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Wanted
from tests.real.packages import test_year
from tests.real.packages.managers import on
from tests.real.packages.moving_archives import driver_of, kernel_of
from tests.real.packages.site_repository import offer, publish_debs
from tests.real.packages.test_patch_updates import causes, read
from tests.real.packages.test_year import assert_healthy, converge, units_for
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.maintenance import assert_done

make_site = test_year.make_site


@pytest.mark.matrix
@pytest.mark.parametrize("solver", ["3.0", "internal"])
def test_a_locked_prebuilt_module_is_rolled_out_and_patched(make_site, solver):
    site = make_site("ubuntu", secure_boot=True)
    host = site.host
    if solver == "3.0":
        host.real.select_solver3()
    converge(site, units_for(host, "580", hold=True))
    assert "linux-modules-nvidia-580-server-open-generic" in host.real.locked()

    assert_done(site.run("rollout", section=units_for(host, "595", hold=True)))
    assert_healthy(host, driver_of("595", 0))

    host.begin_month(1)
    assert "Conflict" not in causes(read(host))
    run = site.run("patch")
    assert_done(run)
    assert not run.stats["not_patched"]
    assert host.release == kernel_of("ubuntu", 1)
    assert_healthy(host, driver_of("595", 1))


@on("solver3", "ubuntu")
def test_the_reason_on_apts_indented_lines_is_kept(manager):
    offer(manager, "1-1", database="", plugin="database >= 2")
    manager.check("apt-get", "update")
    done = manager.run(*apt.simulation_query((Wanted("plugin"),), (), ignore_holds=False))
    problem = apt.parse_simulation(Answer(done.returncode, done.stdout, done.stderr)).problem
    assert problem.startswith("plugin : Depends: database (>= 2)")
    assert "but none of the choices are installable" in problem


@on("solver3", matrix=["ubuntu"])
def test_a_preview_leaves_no_crash_report(manager):
    """Solver 3 installs more for these packages than the classic one, which apt reports to Apport."""
    needs = {"apport": "", "x": "a | b", "y": "b | a", "a": "c", "b": "", "c": ""}
    publish_debs(manager, *(Deb(name, "1", depends) for name, depends in needs.items()))
    manager.check("apt-get", "update")
    manager.check("apt-get", "-y", "install", "apport")
    reports = manager.path("/var/crash")
    reports.mkdir()

    manager.check(*apt.simulation_query((Wanted("y"), Wanted("x")), (), ignore_holds=False))
    assert list(reports.iterdir()) == []

    manager.check("apt-get", "-s", "-o", "APT::Solver=internal", "install", "y", "x")
    assert [path.name for path in reports.iterdir()] == ["apt-edsp.0.crash"]
