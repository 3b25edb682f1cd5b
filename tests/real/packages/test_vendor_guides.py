# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site also adds NVIDIA's repositories as NVIDIA's guides say, before or after bcd."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages import repositories as vendor
from tests.real.packages.mirror import MANAGED_FILES
from tests.real.packages.stock_host import ImageManager, StockHost, trust_test_key
from tests.real.packages.test_kernel_updates import converge_all
from tests.real.packages.test_stock_images import example
from tests.unit.converge.test_whole_host import run_pass

pytestmark = pytest.mark.matrix
LISTS = "/etc/apt/sources.list.d"


class SiteManager(ImageManager):
    """A package manager that also loses the sources that bcd removes."""

    def run_for(self, argv, read, write):
        for path in MANAGED_FILES:
            if self.read(path) and not read(path):
                self.path(path).unlink()
                self.answers.clear()
        return super().run_for(argv, read, write)


@pytest.fixture
def stock(tmp_path, monkeypatch):
    trust_test_key(monkeypatch)
    return lambda name: StockHost(tmp_path / "manager", name, manager=SiteManager)


def add_list(host, name, key, url, folder):
    """Write a source as the guides do. The real apt finds the repository in a local folder."""
    host.put(f"{LISTS}/{name}.list", f"deb [signed-by={key}] {url} /\n")
    host.real.write(f"{LISTS}/{name}.list", f"deb [signed-by={key}] file:///repositories/{folder} /\n")


def dearmor(host, name):
    """Write a key as the guides do, and return its path. The test's /usr/share/keyrings is read-only."""
    path = f"/etc/apt/{name}.gpg"
    host.real.check("gpg", "--batch", "--dearmor", "-o", path, "/repositories/key.asc")
    return path


def add_toolkit(host, key=""):
    key = key or dearmor(host, "nvidia-container-toolkit-keyring")
    add_list(host, "nvidia-container-toolkit", key, f"{vendor.TOOLKIT}/stable/deb/$(ARCH)", "toolkit/deb")


def add_cuda(host):
    url = f"{vendor.CUDA}/{host.real.image.cuda[0]}/x86_64/"
    add_list(host, "cuda", dearmor(host, "cuda-archive-keyring"), url, f"nvidia/{host.real.folder}")


def managed_files(host):
    return list(filter(host.text, MANAGED_FILES))


def write_like_1_3_0(host):
    for path in managed_files(host):
        host.put(path, host.text(path).replace(" ./\n", " /\n"))
    assert apt_errors(host) == ""


def apt_errors(host):
    return host.real.run_for(("apt-get", "update"), host.text, host.put).stderr


def removal_of(units):
    return dict.fromkeys(units, "unmanaged")


def assert_only_the_sites_sources_remain(host, units):
    converge_all(host, units)
    assert managed_files(host) == []
    assert not converge_all(host, units)["changed"]
    run_pass(host, removal_of(units))
    assert apt_errors(host) == ""


@pytest.mark.parametrize("first", ["the site", "bcd", "an upgraded bcd"])
def test_either_order_works(stock, first):
    host, units = stock("debian"), example("debian")
    if first != "the site":
        converge_all(host, units)
    if first == "an upgraded bcd":
        write_like_1_3_0(host)
        converge_all(host, units)

    add_cuda(host)
    add_toolkit(host)

    assert apt_errors(host) == ""
    assert_only_the_sites_sources_remain(host, units)


@pytest.mark.parametrize(
    ("name", "guides"),
    [("debian", [add_cuda, add_toolkit]), ("debian", [add_toolkit]), ("ubuntu", [add_toolkit])],
    ids=["debian both", "debian toolkit", "ubuntu toolkit"],
)
def test_one_pass_repairs_an_apt_that_is_already_broken(stock, name, guides):
    host, units = stock(name), example(name)
    converge_all(host, units)
    write_like_1_3_0(host)
    for follow in guides:
        follow(host)
    assert "Conflicting values set for option Signed-By" in apt_errors(host)

    converge_all(host, units)

    assert apt_errors(host) == ""
    assert not converge_all(host, units)["changed"]


@pytest.mark.parametrize("keeps_units", [True, False])
def test_a_key_stays_while_the_sites_list_names_it(stock, keeps_units):
    host, units = stock("ubuntu"), example("ubuntu")
    key = "/etc/apt/keyrings/bcd-nvidia-container-toolkit.asc"
    converge_all(host, units)
    add_toolkit(host, key)

    run_pass(host, units if keeps_units else removal_of(units))

    assert managed_files(host) == [key]
    assert apt_errors(host) == ""


def test_dnf_takes_the_guides_repository_beside_that_of_bcd(stock):
    host, units = stock("rocky"), example("rocky")
    converge_all(host, units)
    path, text = "/etc/yum.repos.d/cuda-rhel9.repo", "[cuda-rhel9-x86_64]\nname=cuda\nbaseurl={}\n"
    host.put(path, text.format(f"{vendor.CUDA}/rhel9/x86_64"))
    host.real.write(path, text.format("file:///repositories/nvidia/rpm"))
    host.real.check("dnf", "-y", "makecache")

    converge_all(host, units)

    assert host.text("/etc/yum.repos.d/bcd-nvidia-driver.repo") is None
    assert not converge_all(host, units)["changed"]
