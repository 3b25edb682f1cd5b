# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernels and headers that bcd installs go with apt's autoremove, but not while the host needs them."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from tests.real.packages.ageing_host import AgeingHost
from tests.real.packages.hosts import DRIVER, converge
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import Killed
from tests.updates import update_driver

matrix = pytest.mark.matrix
HELD = {"branch": "580", "hold": True}


@pytest.fixture
def debian(tmp_path):
    return AgeingHost(tmp_path, "debian")


def settings_for(host, **settings):
    return {"branch": "595", "repository": host.mirror(), **settings}


def manual_kernel_packages(host):
    return set(host.real.check("apt-mark", "showmanual").split()) & set(dict(host.kernel_packages()))


def update(host, month):
    host.begin_month(month)
    host.update_by_hand()
    host.autoremove()


def test_the_first_headers_stay_as_long_as_their_kernel_runs(debian):
    converge(debian, settings_for(debian))
    first = debian.kernel_packages()
    for month in (1, 2):
        update(debian, month)
    assert first <= debian.kernel_packages()

    debian.boot()
    update(debian, 3)
    assert first.isdisjoint(debian.kernel_packages())


@matrix
@pytest.mark.parametrize("mark", ["manual", "hold"])
def test_a_kernel_that_the_site_keeps_also_keeps_its_headers(debian, mark):
    debian.shell(f"apt-mark {mark} linux-image-{debian.release}")
    converge(debian, settings_for(debian))
    first = debian.kernel_packages()
    for month in (1, 2):
        update(debian, month)
        debian.boot()
    assert first <= debian.kernel_packages()


@matrix
def test_the_driver_update_leaves_only_the_sites_marks(tmp_path):
    host = AgeingHost(tmp_path, "ubuntu", secure_boot=True)
    converge(host, HELD)
    host.begin_month(12)
    update_driver(host, only_checks=False)
    assert manual_kernel_packages(host) == set()

    host.boot()
    module = f"linux-modules-nvidia-580-server-open-{host.release}"
    host.shell(f"apt-mark manual {module}")
    host.begin_month(13)
    update_driver(host, only_checks=False)
    assert dict(host.packages)[module].endswith("+1")
    assert manual_kernel_packages(host) == {module}


@matrix
@pytest.mark.parametrize("hold", [True, False])
@pytest.mark.parametrize("is_first_install", [True, False])
def test_the_plan_names_the_marks_and_a_killed_run_loses_none(debian, hold, is_first_install):
    settings = settings_for(debian, hold=hold)
    if is_first_install:
        promises.converge_unit(
            DRIVER, debian, {"version": "595.1.1", "repository": debian.mirror()}
        )  # adds only the source
    else:
        converge(debian, settings)
        debian.begin_month(1)
        debian.shell("apt-get update && apt-get install linux-image-amd64 linux-headers-amd64-")
    plan = promises.lines(promises.converge_unit(DRIVER, debian, settings, check=True))
    assert f"Mark linux-headers-{debian.kernels()[-1]} as automatically installed" in " ".join(plan)
    apt_mark = debian.programs["apt-mark"]

    def killed(host, argv):
        if "auto" in argv:
            raise Killed
        return apt_mark(host, argv)

    debian.programs["apt-mark"] = killed
    with pytest.raises(Killed):
        promises.converge_unit(DRIVER, debian, settings)
    debian.programs["apt-mark"] = apt_mark
    converge(debian, settings)
    assert manual_kernel_packages(debian) == set()


@matrix
def test_the_doctors_advice_removes_the_kernels_that_have_piled_up(tmp_path):
    def warnings():
        return [it["message"] for it in diagnose(PredictedHost(host))["findings"] if it["check"] == "old-kernels"]

    host = AgeingHost(tmp_path, "ubuntu", secure_boot=True)
    converge(host, HELD)
    for month in range(1, 5):
        host.begin_month(month)
        update_driver(host, only_checks=False)
        host.shell(f"apt-mark manual {' '.join(dict(host.kernel_packages()))}")  # release 1.3.0 left most so
        host.boot()
    held, first, second, previous, running = host.kernels()
    host.shell(f"apt-mark hold linux-image-{held}")

    [warning] = warnings()
    assert f"{first}, {second}." in warning
    host.shell(re.search("apt-mark auto .*", warning)[0])
    assert host.kernels() == [held, previous, running]
    assert running in host.modules
    assert warnings() == []
    assert "linux-generic" in dict(host.packages)
