# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rollbacks and changes of packager on stock images, with the shipped rollout and real apt and dnf."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.openpgp import read_keys
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import rollout_state
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import rollout_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import packages, successors
from tests.real.packages import stock_host
from tests.real.packages.hosts import administer, converge
from tests.real.packages.packager_archives import archives, publish
from tests.unit.fakes.driver_archives import R580, R580_UPDATE, R595
from tests.unit.fakes.driver_machine import STAMP
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.playbooks import Site

pytestmark = pytest.mark.matrix
BUILD = "-0ubuntu0.24.04.1"


@pytest.fixture
def stock(tmp_path, monkeypatch):
    """Return a function that gives the site of one stock host."""
    monkeypatch.setattr(stock_host, "archives", archives)

    def make(name, driver=""):
        host = stock_host.StockHost(tmp_path / "manager", name, without=("restricted", "multiverse"))
        host.settle = lambda: None
        if name == "ubuntu":
            move_on(host, R580)
        if driver:
            administer(host, f"apt-get -y install {driver}")
            host.boot()
        return Site(host, Administrator(host, monkeypatch), tmp_path)

    return make


def move_on(host, *versions):
    publish(host, *versions)
    administer(host, "apt-get update")
    host.files.pop(STAMP, None)


def mirror(host):
    key = (archives() / "key.asc").read_text()
    [fingerprint] = read_keys(key)
    folder = "ubuntu" if host.real.name == "apt" else "rpm"
    return {"url": f"file:///repositories/nvidia/{folder}", "key": key, "fingerprint": fingerprint}


def section(host, branch):
    return {"nvidia-driver": {"branch": branch, "hold": True, "repository": mirror(host)}, "fabric-manager": {}}


def converge_section(site):
    result = site.admin.converge(section(site.host, "580"))
    assert result["section"]["state"] == "CONVERGED", result.get("msg")
    return result


def roll_out_595(site, **options):
    def break_cuda(_name, perform):
        machine = site.host.machine
        machine.cards[0].cuda = "46" if machine.loaded == R595 else ""
        return perform()

    return site.run("rollout", section=section(site.host, "595"), hook=break_cuda, **options)


def fail_and_roll_back(site, when):
    if when != "at once":
        assert {"bcd_rollout_rollback": "true"} in roll_out_595(site).advice
        assert site.host.machine.loaded == R595
    if when == "after 1.3.0":
        record = json.loads(site.host.text(rollout_record.PATH))
        released = {key: value for key, value in record.items() if key not in ("packager", "substitute")}
        site.host.put(rollout_record.PATH, json.dumps(released))
        if site.host.real.name == "apt":  # that release left Ubuntu's firmware also beside NVIDIA's packages
            site.host.real.check("sh", "-c", f"dpkg -i /repositories/ubuntu/{R580}/nvidia-firmware-580-server-*")
    run = roll_out_595(site, rollback=True)
    assert run.stats["rolled_back"], run.summary
    return run


def assert_healthy(host, version):
    administer(host, "apt-get -y autoremove" if host.real.name == "apt" else "dnf -y autoremove")
    if host.real.name == "apt":
        host.real.check("apt-get", "check")
        assert all(row[1] in "icn" for row in host.real.check("dpkg-query", "-Wf", "${db:Status-Abbrev}\n").split())
        assert host.real.path(f"/opt/firmware/{version}/gsp_ga10x.bin").exists()
        assert host.real.path(f"/opt/gpucomp.so.{version}").exists()
    else:
        host.real.check("dnf", "check")
    host.boot()
    assert host.modules[host.kernels()[-1]][0] == version
    assert host.machine.loaded == host.machine.library == version


@pytest.mark.parametrize(
    ("archive", "when"),
    [((R580_UPDATE, R595), "later"), ((R580_UPDATE,), "at once"), ((R580_UPDATE,), "after 1.3.0")],
    ids=["ubuntus 595, later", "nvidias 595, at once", "nvidias 595, after 1.3.0"],
)
def test_a_rollback_takes_ubuntus_newest_for_a_superseded_driver(stock, archive, when):
    site = stock("ubuntu")
    converge_section(site)
    move_on(site.host, *archive)

    run = fail_and_roll_back(site, when)

    assert R580_UPDATE in " ".join(run.plan["lines"])
    assert R580_UPDATE in run.summary
    assert ("nvidia-headless-580-server-open", R580_UPDATE + BUILD) in site.host.packages
    assert not [name for name, _version in site.host.packages if "pinning" in name]
    assert not converge_section(site)["changed"]
    assert_healthy(site.host, R580_UPDATE)


def test_a_rollback_repairs_a_host_on_which_the_firmware_has_collided(stock, monkeypatch):
    site = stock("ubuntu")
    converge_section(site)
    move_on(site.host, R580_UPDATE, R595)
    with monkeypatch.context() as released:  # as in 1.3.0
        released.setattr(rollout_state, "read_packager", lambda *_args: "")
        released.setattr(rollout_state, "_prepare_rollback", lambda record, *_args: (record, ""))
        released.setattr(successors, "_other_packagers_firmware", lambda *_args: ())
        released.setattr(packages, "OVERWRITE", ())
        assert "The rollback failed too" in roll_out_595(site, rollback=True).summary
    assert site.host.real.run("apt-get", "check").returncode

    assert roll_out_595(site, rollback=True).stats["rolled_back"]
    assert_healthy(site.host, R580)


def test_a_rollback_returns_from_nvidias_packages_to_the_same_build(stock):
    site = stock("ubuntu", "nvidia-driver-580-open")
    converge_section(site)
    before = set(site.host.packages)
    fail_and_roll_back(site, "at once")
    assert before <= set(site.host.packages)
    assert_healthy(site.host, R580)


def test_a_rollback_changes_the_packager_that_has_dropped_the_whole_branch(stock):
    site = stock("ubuntu")
    converge_section(site)
    move_on(site.host, R595)
    assert "packager" in " ".join(fail_and_roll_back(site, "later").plan["lines"])
    assert_healthy(site.host, R580)


@pytest.mark.parametrize("when", ["at once", "after 1.3.0"])
def test_dnf_rolls_back_to_the_same_packages(stock, when):
    site = stock("rocky")
    converge(site.host, {"version": R580, "repository": mirror(site.host)})
    converge_section(site)
    before = site.host.packages
    fail_and_roll_back(site, when)
    assert site.host.packages == before
    assert_healthy(site.host, R580)


@pytest.mark.parametrize("package", ["nvidia-driver-580", "nvidia-driver-580-server"])
def test_a_change_of_packager_takes_over_the_shared_files(stock, package):
    host = stock("ubuntu", f"{package}-open").host
    move_on(host, R580_UPDATE)
    converge(host, {"version": R580_UPDATE})
    converge(host, {"version": R580, "repository": mirror(host)})
    assert not [name for name, version in host.packages if version.endswith(BUILD)]
    assert_healthy(host, R580)


def test_the_desktop_series_gets_nvidias_fabric_manager(stock):
    site = stock("ubuntu", "nvidia-driver-580-open")
    before = set(site.host.packages)
    refusal = site.admin.converge({"nvidia-driver": {"branch": "580"}, "fabric-manager": {}})["msg"]

    converge_section(site)

    assert "Set repository in nvidia-driver" in refusal
    assert set(site.host.packages) == {*before, ("nvidia-fabricmanager", f"{R580}-1")}
    assert not converge_section(site)["changed"]
    site.host.update_system()
    assert_healthy(site.host, R580)
