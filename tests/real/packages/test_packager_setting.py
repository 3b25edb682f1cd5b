# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The setting `packager`, and apt's priorities without it, on stock images with real apt and dnf."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import archive_pin
from tests.real.packages import test_packagers, test_stock_images, upstream_archives
from tests.real.packages.hosts import DRIVER, GpuHost, administer, converge
from tests.real.packages.repositories import NEW
from tests.real.packages.site_repository import publish_debs
from tests.real.packages.test_almalinux import MODULE, AlmaHost
from tests.real.packages.test_driver_620 import RememberingManager, use_sources
from tests.real.packages.test_packagers import BUILD, assert_healthy, mirror, move_on
from tests.unit.fakes import promises
from tests.unit.fakes.branch_dates import lasting_595  # noqa: F401
from tests.unit.fakes.driver_archives import R580, R580_UPDATE, R595, canonical_driver

stock = test_packagers.stock
image = test_stock_images.stock
matrix = pytest.mark.matrix
NVIDIAS = ("nvidia-dkms-580-open", f"{R580}-0ubuntu1")
DESKTOP = ("nvidia-dkms-580-open", R580 + BUILD)
SERVER = ("nvidia-dkms-580-server-open", R580 + BUILD)


def add_nvidias_source(host, priority):
    """Do what cuda-keyring does, which sets 600."""
    host.real.write("/etc/apt/sources.list.d/cuda.list", "deb [trusted=yes] file:/repositories/nvidia/ubuntu ./\n")
    pin = f"Package: *\nPin: release l=NVIDIA CUDA\nPin-Priority: {priority}\n"
    host.real.write("/etc/apt/preferences.d/cuda-repository-pin-600", pin)
    administer(host, "apt-get update")


def section(host, **driver):
    settings = {"branch": "auto", "hold": True, "repository": mirror(host), **driver}
    return {"nvidia-driver": settings, "fabric-manager": {}}


def converge_section(site, units):
    result = site.admin.converge(units)
    assert result["section"]["state"] == "CONVERGED", result.get("msg")
    return result


def refusal(host, settings):
    before = host.packages
    message = promises.converge_unit(DRIVER, host, settings).failure.message
    assert host.packages == before
    assert not [path for path in host.files if "bcd-nvidia-driver" in path or "nouveau" in path]
    return message


def install_nvlink_and_cuda(host):
    before = set(host.packages)
    administer(host, "apt-get -y install nvlink5-580 cuda-toolkit-13-0")
    assert before < set(host.packages)


@pytest.mark.matrix
def test_a_bare_host_follows_the_priority_of_nvidias_source_and_can_add_nvlink(stock):
    host = stock("ubuntu").host
    add_nvidias_source(host, 600)
    converge(host, {"branch": "580", "hold": True})
    assert ("nvidia-dkms-580-open", f"{R580_UPDATE}-0ubuntu1") in host.packages
    install_nvlink_and_cuda(host)


@matrix
@pytest.mark.parametrize(
    ("priority", "settings", "package"),
    [
        (600, {"branch": "auto"}, ("nvidia-dkms-open", f"{R595}-1ubuntu1")),
        (600, {"version": R580}, NVIDIAS),
        (600, {"branch": "auto", "packager": "distribution"}, SERVER),
        (600, {"branch": "580", "packager": "ubuntu-desktop"}, DESKTOP),
        (500, {"branch": "580"}, SERVER),
        (100, {"branch": "auto"}, SERVER),
    ],
)
def test_the_setting_and_then_the_priorities_decide_for_a_bare_host(stock, priority, settings, package):
    host = stock("ubuntu").host
    add_nvidias_source(host, priority)
    converge(host, settings)
    assert package in host.packages


@matrix
@pytest.mark.parametrize("is_source_later", [False, True])
def test_ubuntus_desktop_packages_stay_beside_nvidias_source_and_get_their_updates(stock, is_source_later):
    host = stock("ubuntu").host
    settings = {"branch": "580", "packager": "ubuntu-desktop", "components": ["video"]}
    if is_source_later:
        converge(host, settings)
    add_nvidias_source(host, 600)
    if not is_source_later:
        converge(host, settings)
    before = set(host.packages)

    host.update_system()

    assert DESKTOP in host.packages
    assert {it for it in before if "nvidia" in it[0]} <= set(host.packages)
    move_on(host, R580_UPDATE)
    host.update_system()
    assert ("nvidia-dkms-580-open", R580_UPDATE + BUILD) in host.packages
    assert not [name for name, version in host.packages if version.endswith("ubuntu1")]


@matrix
def test_ubuntus_desktop_packages_stay_if_one_server_mirrors_both_sources(stock):
    host = stock("ubuntu").host
    converge(host, {"branch": "580", "packager": "ubuntu-desktop"})
    add_nvidias_source(host, 500)
    names = " ".join(name for name, version in host.packages if version.endswith(BUILD))
    host.real.write(archive_pin.PATH, f'Package: {names}\nPin: origin ""\nPin-Priority: 99\n')
    host.update_system()
    assert DESKTOP in host.packages


@matrix
def test_a_patch_updates_ubuntus_desktop_packages_beside_nvidias_source(stock):
    site = stock("ubuntu")
    add_nvidias_source(site.host, 600)
    converge_section(site, {"nvidia-driver": {"branch": "580", "packager": "ubuntu-desktop"}, "fabric-manager": {}})
    move_on(site.host, R580_UPDATE)
    run = site.run("patch")
    assert not run.has_failed, run.summary
    assert ("nvidia-dkms-580-open", R580_UPDATE + BUILD) in site.host.packages


@matrix
def test_nvidias_packages_stay_when_ubuntu_is_ahead(stock):
    host = stock("ubuntu").host
    add_nvidias_source(host, 500)
    converge(host, {"branch": "580", "packager": "nvidia"})
    ahead = [it for it in canonical_driver("580.126.09") if it.fields.get("Architecture") != "i386"]
    publish_debs(host.real, *ahead)

    host.update_system()

    assert ("nvidia-dkms-580-open", f"{R580_UPDATE}-0ubuntu1") in host.packages
    assert not [name for name, version in host.packages if version.endswith(BUILD)]


@matrix
def test_debians_packages_stay_beside_nvidias_source(tmp_path):
    manager = RememberingManager(tmp_path / "manager", "ubuntu", upstream_archives.debian_12())
    manager.distribution = manager.distribution._replace(os_release="ID=debian\nVERSION_ID=12\n")
    use_sources(manager, "debian", "nvidia")
    host = GpuHost(manager)
    converge(host, {"branch": "auto", "open": True, "packager": "distribution"})
    before = {it for it in manager.installed() if it[0] != "dkms"}
    manager.upgrade_everything()
    assert before <= set(manager.installed())


def under_secure_boot(image, source="earlier"):
    """Return a bare host with cuda-keyring. The source `earlier` has a signed module for its running kernel."""
    host = image("ubuntu", secure_boot=True, without=("restricted", "multiverse"))
    host.real.enable(source)
    add_nvidias_source(host, 600)
    return host


@matrix
@pytest.mark.parametrize("branch", ["auto", "580"])
def test_a_signed_module_wins_over_the_priorities(image, branch):
    host, settings = under_secure_boot(image), {"branch": branch, "hold": True, "repository": "vendor"}
    outcome = converge(host, settings)
    assert host.modules[host.release] == (NEW, "Canonical Ltd.")
    assert host.machine.loaded == NEW
    assert "For NVIDIA's packages, set packager to nvidia and enroll a key." in " ".join(outcome.warnings)
    assert not converge(host, settings).changed


@matrix
def test_a_signed_module_for_a_newer_kernel_wins_too(image):
    host = under_secure_boot(image, "restricted")
    assert "set allow_new_kernel" in refusal(host, {"branch": "auto"})


@matrix
def test_a_host_with_its_own_key_follows_the_priorities(image):
    host = under_secure_boot(image)
    host.has_own_key = True
    host.put("/etc/dkms/framework.conf", "mok_certificate=/root/mok.der\n")
    converge(host, {"branch": "auto"})
    assert "nvidia-dkms-open" in dict(host.packages)


@matrix
def test_the_advice_leads_from_nvidias_rejected_module_to_ubuntus(image):
    host = under_secure_boot(image)
    rejected = promises.converge_unit(DRIVER, host, {"branch": "auto", "packager": "nvidia"})
    assert "set packager to ubuntu-server" in rejected.failure.message
    lacking = promises.converge_unit(DRIVER, host, {"branch": "auto", "packager": "ubuntu-server"})
    assert "Available branches: 580. Set branch to one of them." in lacking.failure.message
    assert "change packager" not in lacking.failure.message
    converge(host, {"branch": "580", "packager": "ubuntu-server"})
    assert host.modules[host.release] == (NEW, "Canonical Ltd.")


@matrix
def test_a_host_in_service_ignores_the_priorities(stock):
    host = stock("ubuntu", "nvidia-headless-580-server-open nvidia-utils-580-server").host
    add_nvidias_source(host, 600)
    converge(host, {"branch": "580"})
    assert SERVER in host.packages


@matrix
def test_nvidias_source_is_added_although_ubuntu_has_the_driver(stock):
    site = stock("ubuntu")
    units = section(site.host, branch="580", packager="nvidia")
    assert "nvidia" in refusal(site.host, {"branch": "580", "packager": "nvidia"}).lower()
    converge_section(site, units)
    assert not [name for name, version in site.host.packages if version.endswith(BUILD)]
    install_nvlink_and_cuda(site.host)
    installed = site.host.packages
    converge_section(site, units)
    assert site.host.packages == installed


def roll_out(site, packager, bad_package=None, **options):
    def break_cuda(_name, perform):
        site.host.machine.cards[0].cuda = "46" if bad_package in site.host.packages else ""
        return perform()

    return site.run("rollout", section=section(site.host, packager=packager), hook=break_cuda, rollback=True, **options)


@pytest.mark.matrix
def test_a_change_of_packager_waits_for_a_rollout_which_rolls_back(stock):
    site = stock("ubuntu")
    host = site.host
    converge_section(site, section(host, branch="580"))
    before = set(host.packages)
    host.machine.occupy(0, 4242, "python3")
    host.sync()

    result = site.admin.converge(section(host, packager="nvidia"))

    assert result["section"]["state"] != "CONVERGED"
    assert "keeps Ubuntu's server packages" in result["msg"]
    assert "python3" in result["msg"]
    assert set(host.packages) == before

    host.boot()
    run = roll_out(site, "nvidia", bad_package=NVIDIAS)

    assert run.stats["rolled_back"], run.summary
    assert before <= set(host.packages)
    assert NVIDIAS not in host.packages
    assert not [name for name, _version in host.packages if "pinning" in name]
    assert_healthy(host, R580)


@matrix
@pytest.mark.parametrize(
    ("first", "second", "driver", "fabric"),
    [
        ("ubuntu-server", "nvidia", NVIDIAS, ("nvidia-fabricmanager", f"{R580}-1")),
        ("ubuntu-desktop", "nvidia", NVIDIAS, ("nvidia-fabricmanager", f"{R580}-1")),
        ("nvidia", "ubuntu-server", SERVER, ("nvidia-fabricmanager-580", R580 + BUILD)),
    ],
)
def test_a_rollout_changes_the_packager_of_the_driver_its_companions_and_its_updates(
    stock, first, second, driver, fabric
):
    site = stock("ubuntu")
    host = site.host
    units = section(host, packager=first, version=R580)
    del units["nvidia-driver"]["branch"]
    converge_section(site, units)
    converge_section(site, section(host, packager=first))
    before = set(host.packages)
    failed = roll_out(site, second, bad_package=driver)
    assert failed.stats["rolled_back"], failed.summary
    assert {name for name, _version in before - set(host.packages)} <= {"nvidia-open-580"}  # only NVIDIA has it

    run = roll_out(site, second, retry=True)

    assert not run.has_failed, run.summary
    assert {driver, fabric} <= set(host.packages)
    assert {driver[0], fabric[0]} <= host.real.locked()
    assert "nv-fabricmanager" in host.machine.clients
    assert not converge_section(site, section(host, packager=second))["changed"]
    assert_healthy(host, R580)

    move_on(host, R580_UPDATE)
    assert not site.run("patch").has_failed
    assert (driver[0], driver[1].replace(R580, R580_UPDATE)) in host.packages


@matrix
def test_dnf_has_only_nvidias_packages(image):
    host = image("rocky")
    settings = {"branch": "595", "repository": "vendor"}
    for packager in ("ubuntu-server", "distribution"):
        assert "set packager to nvidia, or leave it unset" in refusal(host, {**settings, "packager": packager})
    converge(host, {**settings, "packager": "nvidia"})
    assert "kmod-nvidia-open-dkms" in dict(host.packages)


@matrix
def test_almalinux_changes_between_its_module_and_nvidias(tmp_path):
    host = AlmaHost(tmp_path, 10, has_nvidia=True).set_up()
    converge(host, {"branch": "auto", "packager": "nvidia"})
    assert MODULE not in host.packages
    assert NEW in host.packages["kmod-nvidia-open-dkms"]
    converge(host, {"branch": "auto", "packager": "distribution"})
    assert NEW in host.packages[MODULE]
    assert "kmod-nvidia-open-dkms" not in host.packages


@matrix
@pytest.mark.parametrize("priority", [500, 100])
def test_debian_follows_the_priorities_and_refuses_a_packager_without_the_branch(tmp_path, priority):
    manager = RememberingManager(tmp_path / "manager", "ubuntu", upstream_archives.debian_12())
    manager.distribution = manager.distribution._replace(os_release="ID=debian\nVERSION_ID=12\n")
    use_sources(manager, "debian", "nvidia")
    pin = f"Package: nvidia-driver-cuda nvidia-kernel-open-dkms\nPin: version *\nPin-Priority: {priority}\n"
    manager.write("/etc/apt/preferences.d/site", pin)
    host = GpuHost(manager)
    converge(host, {"branch": "auto", "open": True})
    assert ("nvidia-driver-cuda" if priority == 500 else "nvidia-smi") in dict(manager.installed())
    other = "distribution" if priority == 500 else "nvidia"
    assert (
        "Available branches"
        in promises.converge_unit(DRIVER, host, {"branch": "auto", "packager": other}).failure.message
    )


@matrix
def test_debian_gets_nvidias_packages_and_no_source_for_its_own(image):
    host = image("debian")
    settings = {"branch": "595", "repository": "vendor"}
    assert "distribution or nvidia" in refusal(host, {**settings, "packager": "ubuntu-desktop"})
    assert "from Debian's packages" in refusal(host, {**settings, "packager": "distribution"})
    converge(host, {**settings, "packager": "nvidia"})
    assert "nvidia-driver-cuda" in dict(host.packages)
