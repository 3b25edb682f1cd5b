# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver that `branch: auto` gives a bare host, with real package managers. The hosts' date is 15 January 2027."""

from __future__ import annotations

import pytest

from tests.real.packages.hosts import STAMP, converge
from tests.real.packages.repositories import NEWER
from tests.real.packages.stock_archives import LATE_595
from tests.real.packages.stock_host import StockHost, trust_test_key
from tests.real.packages.test_auto_branch import Site, debians, nvidias_rpms, publish
from tests.unit.fakes.driver_archives import canonical_driver
from tests.unit.units.nvidia_driver.test_console_cards import A100, GT710, SECOND, plug
from tests.unit.units.nvidia_driver.test_supported_branch import table_of_december_2026  # noqa: F401

R470, R550, R580, R595, R610 = "470.256.02", "550.163.01", "580.95.05", "595.71.05", "610.43.02"
AUTO = {"branch": "auto", "hold": True}


def matrix(*values):
    return [pytest.param(value, marks=pytest.mark.matrix) for value in values]


@pytest.mark.matrix
@pytest.mark.parametrize("source", ["el9", "ubuntu", "debian", "nvidia", "el10"])
def test_no_feature_branch_ending_branch_or_card_for_the_console_decides(tmp_path, monkeypatch, source):
    site = Site(tmp_path / "manager", source, monkeypatch)
    plug(site.host, "0000:01:00.0", A100)
    plug(site.host, SECOND, GT710)
    site.offer(R470, R580, R595, R610)

    advice = " ".join(site.converge(AUTO)["units"][0]["advice"])

    site.assert_runs(R580)
    assert "Branch 580 is the newest supported one" in advice
    assert f"does not support GPU {SECOND}" in advice
    assert not site.converge(AUTO)["changed"]


@pytest.mark.parametrize("source", matrix("ubuntu", "debian", "el9"))
def test_an_ended_branch_is_the_last_resort(tmp_path, monkeypatch, source):
    site = Site(tmp_path / "manager", source, monkeypatch)
    site.offer(R610)
    assert "Branch 610 is the last resort" in " ".join(site.converge(AUTO)["units"][0]["advice"])
    site.assert_runs(R610)


def test_ubuntus_packages_tell_of_branches_that_are_newer_than_the_table(tmp_path, monkeypatch):
    site = Site(tmp_path / "manager", "ubuntu", monkeypatch)
    kinds = {R595: "PB", "630.10.01": "PB", "640.10.01": "NFB"}
    packages = [
        it._replace(fields={**it.fields, "Support": kind}) if it.name.startswith("nvidia-driver-") else it
        for version, kind in kinds.items()
        for it in canonical_driver(version, server=True)
    ]
    publish(site.manager, packages)
    site.converge(AUTO)
    site.assert_runs("630.10.01")


@pytest.mark.parametrize("image", ["debian", *matrix("rocky")])
def test_the_hosts_own_550_gives_way_to_nvidias_repository(tmp_path, monkeypatch, image):
    trust_test_key(monkeypatch)
    host = StockHost(tmp_path / "manager", image)
    publish_own = debians if image == "debian" else nvidias_rpms
    publish_own(host.real, (R550,), "")
    host.files.pop(STAMP, None)

    outcome = converge(host, {**AUTO, "repository": "vendor"})

    assert host.machine.loaded == {"debian": LATE_595, "rocky": NEWER}[image]  # only Rocky is offered 580
    assert "last resort" not in " ".join(outcome.notes)
    assert not [name for name, version in host.packages if version.startswith("550")]
