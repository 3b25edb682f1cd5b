# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's example on stock images whose kernel is one update old, and the advice where it cannot converge."""

from __future__ import annotations

import re

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import require_source
from tests.manual import readme_units, units_of
from tests.real.packages.hosts import DRIVER, administer, converge
from tests.real.packages.repositories import KERNEL, NEW, NEWER, NEXT_KERNEL
from tests.real.packages.stock_archives import DEBIAN_KERNELS, EARLY_595, LATE_595, SUSE_KERNELS, UBUNTU_KERNELS
from tests.real.packages.stock_host import StockHost, trust_test_key
from tests.tools.paths import TOP
from tests.unit.converge.test_whole_host import run_pass, states
from tests.unit.fakes import promises

MIG = {"gpu-settings": {"powerLimitWatts": 500}, "mig-layout": {"layout": "all-1g.10gb"}}
ALLOW = {"allowNewKernel": True}
VENDOR = {"repository": "vendor"}


@pytest.fixture
def stock(tmp_path, monkeypatch):
    trust_test_key(monkeypatch)
    return lambda name, **options: StockHost(tmp_path / "manager", name, **options)


def example(name):
    """Return the README's units with a number for `branch`. The test's copy of Ubuntu's archive has only 580."""
    return readme_units("580" if name == "ubuntu" else "595")


def driver_versions(host):
    return {version.removesuffix("-1") for _name, version in host.packages if re.match(r"\d{3}\.", version)}


def assert_example_converges(host, units, version):
    result = run_pass(host, units)
    assert states(result) == dict.fromkeys(units, "converged"), result["msg"]
    assert '"0"' in host.text("/etc/cdi/nvidia.json")

    units = {**units, **MIG}
    partitioned = run_pass(host, units)
    assert states(partitioned) == dict.fromkeys(units, "converged"), partitioned["msg"]
    calls = len(host.calls)
    again = run_pass(host, units)
    assert again["changed"] is False
    assert states(again) == states(partitioned)
    assert host.calls[calls:] == []
    machine = host.machine
    assert machine.loaded == version
    assert machine.library == version
    assert host.modules[host.kernels()[-1]][0] == version
    assert [(card.power, card.persistence) for card in machine.cards] == [(500, True)] * 2
    assert [machine.instances(index) for index in (0, 1)] == [["1g.10gb"] * 7] * 2
    assert "nv-fabricmanager" in machine.clients
    assert "nvidia.com/gpu" in host.text("/etc/cdi/nvidia.json")
    assert host.real.locked() >= {name for name, installed in host.packages if version in installed}
    assert not [name for name, _version in host.packages if "xserver" in name]
    return result


def assert_boots_a_new_kernel(host, version):
    assert host.kernels()[-1] != host.release
    host.boot()
    assert host.machine.loaded == host.machine.library == version


def assert_asks_for_the_option(host, settings, kernel):
    before = host.packages
    message = promises.converge_unit(DRIVER, host, settings).failure.message
    assert f"Kernel {kernel} can have driver" in message
    assert "set allow_new_kernel (allowNewKernel in a section) to true" in message
    assert host.packages == before
    return message


def assert_waits_for_reboot(host, outcome, kernel):
    assert outcome.failure is None
    assert [wait.reason for wait in outcome.pending] == ["RebootRequired"]
    assert kernel in outcome.pending[0].message
    assert host.kernels()[-1] == kernel
    assert kernel in host.modules


@pytest.mark.parametrize(
    "name",
    ["ubuntu", pytest.param("rocky", marks=pytest.mark.matrix), pytest.param("amazon", marks=pytest.mark.matrix)],
)
def test_the_example_converges_on_the_running_kernel(stock, name):
    host = stock(name)
    version = NEWER  # of 580, because 595 has under six months left
    assert_example_converges(host, units_of("gpus.yml"), version)
    assert host.kernels() == [host.release]
    host.update_system()
    assert_boots_a_new_kernel(host, version)


@pytest.mark.matrix
def test_the_pin_of_gpu_server_admits_the_dkms_that_nvidias_driver_needs(stock):
    host = stock("ubuntu")
    tasks = yaml.safe_load((TOP / "docs/examples/gpu_server.yml").read_text())[0]["tasks"]
    [pin] = [task["ansible.builtin.copy"] for task in tasks if "ansible.builtin.copy" in task]
    host.real.write(pin["dest"], pin["content"])
    assert_example_converges(host, readme_units("595"), LATE_595)


@pytest.mark.matrix
def test_the_example_on_debian_shows_the_kernel_that_its_headers_bring(stock):
    host, (old, new) = stock("debian"), DEBIAN_KERNELS
    result = assert_example_converges(host, example("debian"), LATE_595)
    assert host.release == old
    assert host.kernels() == [old, new]
    assert f"linux-image-{new}" in " ".join(note for unit in result["units"] for note in unit["notes"])


@pytest.mark.matrix
def test_hold_brings_no_kernel_on_debian_if_that_is_forbidden(stock):
    host = stock("debian")
    outcome = converge(host, {**example("debian")["nvidia-driver"], "allowNewKernel": False})
    assert host.kernels() == [host.release]
    assert "Skipped linux-headers-amd64" in " ".join(outcome.notes)


@pytest.mark.matrix
def test_the_example_with_secure_boot_needs_the_next_kernel(stock):
    host, units, (_old, new) = stock("ubuntu", secure_boot=True), example("ubuntu"), UBUNTU_KERNELS
    assert "No signed module" in assert_asks_for_the_option(host, units["nvidia-driver"], new)

    units["nvidia-driver"].update(ALLOW)
    for result in (run_pass(PredictedHost(host), units), run_pass(host, units)):
        assert not [unit for unit in result["units"] if "reason" in unit]
        assert [unit["unit"] for unit in result["units"] if unit["reboot_required"]] == ["nvidia-driver"]
    expected = (f"linux-modules-extra-{new}", "linux-generic", "linux-modules-nvidia-580-server-open-generic")
    assert {(name, UBUNTU_KERNELS[new]) for name in expected} <= set(host.packages)
    assert {name for name in host.real.locked() if name.startswith("linux-")} == {"linux-image-generic", *expected[1:]}
    assert_waits_for_reboot(host, promises.second_pass_is_quiet(DRIVER, host, units["nvidia-driver"]), new)
    assert_waits_for_reboot(host, promises.converge_unit(DRIVER, host, example("ubuntu")["nvidia-driver"]), new)

    host.boot()
    assert_example_converges(host, units, NEWER)
    assert "dkms" not in dict(host.packages)
    assert f"Available versions: {NEWER}" in promises.converge_unit(DRIVER, host, {"version": NEW}).failure.message


@pytest.mark.matrix
def test_updating_the_kernel_oneself_works_too(stock):
    host, new = stock("ubuntu", secure_boot=True), max(UBUNTU_KERNELS)
    assert "Or update the kernel and boot it" in assert_asks_for_the_option(host, {"branch": "580"}, new)
    administer(host, "apt-get -y install linux-generic")
    host.boot()
    converge(host, {"branch": "580"})


@pytest.mark.matrix
def test_a_signed_driver_stays_on_its_kernel_until_a_version_needs_the_next(stock):
    host, new = stock("ubuntu", secure_boot=True), max(UBUNTU_KERNELS)
    host.real.enable("previous")
    converge(host, {"branch": "580", "hold": True, **ALLOW})
    assert host.machine.loaded == NEW
    assert host.kernels() == [host.release]

    before, update = host.packages, {"version": NEWER, **ALLOW}
    [wait] = promises.converge_unit(DRIVER, host, update, max_disruption="service").pending
    assert wait.reason == "HeldBack"
    assert host.packages == before
    assert_waits_for_reboot(host, promises.check_is_truthful(DRIVER, lambda: host, update), new)
    assert host.machine.loaded == NEW
    before = host.packages
    assert_waits_for_reboot(host, promises.converge_unit(DRIVER, host, {"branch": "580", "hold": True}), new)
    message = promises.converge_unit(DRIVER, host, {"version": NEW}).failure.message
    assert f"kernel {new}, which would boot next" in message
    assert f"Boot that kernel and use driver {NEWER}" in message
    assert host.packages == before
    host.boot()
    converge(host, update)
    assert host.machine.loaded == NEWER

    before = host.packages
    assert "No signed module" in promises.converge_unit(DRIVER, host, {"version": NEW, **ALLOW}).failure.message
    assert host.packages == before
    assert host.machine.loaded == NEWER
    require_source({"version": NEWER, "flavour": "open"}, host, StateFiles(host))
    with pytest.raises(StepFailed, match="could not roll back"):
        require_source({"version": NEW, "flavour": "open"}, host, StateFiles(host))


def test_a_signed_driver_is_not_replaced_by_one_that_the_kernel_would_reject(stock):
    host = stock("ubuntu", secure_boot=True)
    host.real.enable("previous")
    converge(host, {"branch": "580"})
    before = host.packages
    assert (
        "would reject the one that DKMS"
        in promises.converge_unit(DRIVER, host, {"branch": "595", **VENDOR}).failure.message
    )
    assert host.packages == before
    assert host.machine.loaded == NEW
    host.put("/etc/dkms/framework.conf", "mok_certificate=/root/mok.der\n")
    assert "Install" in " ".join(
        promises.lines(promises.converge_unit(DRIVER, host, {"branch": "595", **VENDOR}, check=True))
    )


@pytest.mark.matrix
def test_a_host_with_an_enrolled_key_builds_its_own_module(stock):
    host, certificate = stock("ubuntu", secure_boot=True), "/var/lib/shim-signed/mok/MOK.der"
    host.put(certificate, "")
    host.put("/var/lib/shim-signed/mok/MOK.priv", "")
    host.programs["mokutil"] = lambda *_: Answer(
        0, f"{certificate} is {'already' if host.has_own_key else 'not'} enrolled"
    )
    assert_asks_for_the_option(host, {"branch": "580"}, max(UBUNTU_KERNELS))
    host.has_own_key = True
    converge(host, {"branch": "580", **ALLOW})
    assert host.modules == {host.release: (NEWER, "DKMS")}


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("name", "branch", "kernel", "whole"),
    [
        ("debian", "595", max(DEBIAN_KERNELS), {("linux-image-amd64", max(DEBIAN_KERNELS.values()))}),
        ("rocky", "580", f"{NEXT_KERNEL}.x86_64", {("kernel", NEXT_KERNEL), ("kernel-modules", NEXT_KERNEL)}),
        ("suse", "580", f"{SUSE_KERNELS[1]}-default", {("kernel-default", f"{SUSE_KERNELS[1]}.2")}),
    ],
    ids=["debian", "rocky", "suse"],
)
def test_a_kernel_that_the_repositories_have_left_behind_is_replaced_whole(stock, name, branch, kernel, whole):
    host, settings = stock(name, without=("previous",)), {"branch": branch, **(VENDOR if name != "suse" else {})}
    assert_asks_for_the_option(host, settings, kernel)
    assert_waits_for_reboot(host, promises.converge_unit(DRIVER, host, {**settings, **ALLOW}), kernel)
    assert whole <= set(host.packages)
    host.boot()
    converge(host, settings)


@pytest.mark.matrix
def test_suse_takes_the_module_that_fits_the_running_kernel(stock):
    host = stock("suse")
    host.real.enable("previous")
    converge(host, {"branch": "580"})
    assert host.machine.loaded == NEW
    assert host.kernels() == [host.release]


@pytest.mark.matrix
def test_dkms_brings_no_kernel_to_an_image_with_headers_once_epel_is_enabled(stock):
    host, settings = stock("rocky", without=("epel",)), {"branch": "580", **VENDOR}
    administer(host, f"dnf -y install kernel-devel-{KERNEL}")
    assert "Enable EPEL" in promises.converge_unit(DRIVER, host, settings).failure.message
    host.real.enable("epel")
    administer(host, "dnf makecache")
    assert promises.converge_unit(DRIVER, host, settings).state == "converged"
    assert host.kernels() == [host.release]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("name", "unit", "component"),
    [
        ("debian", "nvidia-driver", "contrib"),
        ("ubuntu", "nvidia-driver", "restricted"),
        ("ubuntu", "fabric-manager", "multiverse"),
    ],
)
def test_a_missing_component_is_named(stock, name, unit, component):
    host = stock(name, without=(component,))
    units = {"nvidia-driver": example(name)["nvidia-driver"], "fabric-manager": {}}
    [message] = [result["msg"] for result in run_pass(host, units)["units"] if result["unit"] == unit]
    assert re.search(f"components .*{component}.* add them and run apt-get update", message)
    host.real.enable(component)
    administer(host, "apt-get update")
    assert states(run_pass(host, units)) == dict.fromkeys(units, "converged")


@pytest.mark.matrix
def test_nvidia_s_ubuntu_driver_comes_at_its_version_and_without_an_x_server(stock):
    host = stock("ubuntu")
    converge(host, {"version": EARLY_595, **VENDOR})
    assert driver_versions(host) == {EARLY_595}
    assert not [name for name, _version in host.packages if "xserver" in name]


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ubuntu", "debian"])
def test_an_installed_metapackage_moves_with_its_driver(stock, name):
    host = stock(name)
    converge(host, {"branch": "595", **VENDOR})
    administer(host, "apt-get -y install nvidia-open")
    for version in (EARLY_595, LATE_595):
        converge(host, {"version": version, **VENDOR})
        assert driver_versions(host) == {version}
        assert {"nvidia-open", "xserver-xorg-video-nvidia"} <= set(dict(host.packages))
