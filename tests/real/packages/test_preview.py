# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of a transaction, against what the real package manager then does."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages import dnf, zypper
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Wanted
from tests.real.packages.hosts import attach
from tests.real.packages.managers import DISTRIBUTIONS, Manager, on
from tests.real.packages.preview_packages import VERSIONS, repository
from tests.sim import previews
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.system.packages.test_install import installer


@pytest.fixture
def host(tmp_path, distribution):
    manager = Manager(tmp_path / "manager", distribution)
    manager.repositories = repository()
    host = attach(FakeHost(), manager)
    host.real = manager
    host.kernel = {"apt": "linux-image-6.8.0-90-generic", "zypper": "kernel-default"}.get(manager.name, "kernel-core")
    if manager.name.startswith("dnf"):  # none of these may run or hide the transaction
        manager.write(
            "/etc/dnf/dnf.conf", manager.read("/etc/dnf/dnf.conf") + "assumeyes=1\ndebuglevel=0\ncolor=always\n"
        )
    return host


def install_package(host, name, version="", check=False, **terms):
    before = host.real.installed()
    outcome = promises.converge_unit(installer(Wanted(name, version), **terms), host, {}, check=check)
    assert host.real.installed() == before or not (check or outcome.failure)
    return outcome


@on("ubuntu", matrix=["el10", "sles", "solver3", "fedora"])
def test_the_plan_names_all_that_a_transaction_does(host):
    old, new = VERSIONS
    said = f"The {host.real.name} transaction"
    assert install_package(host, "tool", new, hold=True).state == "converged"
    assert install_package(host, "nvidia-rival", old).state == "converged"

    terms = {"hold": True, "instead_of": ("nvidia-rival",)}
    expected = f"{said} installs helper {old}; downgrades below to {old}, tool to {old}; removes nvidia-rival."
    planned = install_package(host, "tool", old, check=True, **terms)
    assert planned.notes == (expected,)
    assert [(it["before"], it["after"]) for it in planned.diff if it["after_header"].startswith("packages")] == [
        (f"below {new}\nnvidia-rival {old}\ntool {new}\n", f"below {old}\nhelper {old}\ntool {old}\n")
    ]
    assert install_package(host, "tool", old, **terms).notes == (expected,)
    assert {("helper", old), ("below", old), ("tool", old)} <= set(host.real.installed())
    assert "nvidia-rival" not in dict(host.real.installed())
    assert install_package(host, "tool", new, check=True, hold=True).notes == (
        f"{said} upgrades below to {new}, tool to {new}.",
    )


@on("ubuntu", "solver3", matrix=["el10", "fedora", "sles"])
def test_a_harmful_transaction_does_not_run_unnoticed(host):
    old = VERSIONS[0]
    assert f"would add a kernel: {host.kernel} {old}." in install_package(host, "nvidia-prebuilt", old).failure.message
    assert "bring a kernel" in install_package(host, "nvidia-prebuilt", old, may_add_kernel=True).warnings[0]
    assert (
        "bring nvidia-driver-open 595.91.07-1, which"
        in install_package(host, "nvidia-open", "595.58.03-1").failure.message
    )
    assert "no-such-package" in install_package(host, "nvidia-broken", old).failure.message
    assert "bring an X server" in install_package(host, "nvidia-desktop", old).warnings[0]


@on("ubuntu", "solver3", matrix=["el10", "fedora"])
def test_a_package_that_needs_the_replaced_one_is_not_removed_with_it(host):
    old = VERSIONS[0]
    assert install_package(host, "foreign", old).state == "converged"
    assert "would remove foreign." in install_package(host, "tool", old, instead_of=("nvidia-rival",)).failure.message
    assert install_package(host, "tool", old, instead_of=("nvidia-rival",), may_go=("foreign",)).state == "converged"


@on(matrix=["el10", "fedora", "sles"])
def test_an_obsoleted_package_goes_and_is_named(host):
    old = VERSIONS[0]
    assert install_package(host, "nvidia-former", old).state == "converged"
    assert (
        install_package(host, "nvidia-renamed", old)
        .notes[0]
        .endswith(f"installs nvidia-renamed {old}; removes nvidia-former.")
    )


@on(matrix=["el10", "sles"])
def test_the_stand_ins_print_what_the_real_programs_do(host, distribution):
    old, new = VERSIONS
    install_package(host, "tool", new)
    tool, stand_in = (
        (zypper, previews.zypper) if DISTRIBUTIONS[distribution].manager == "zypper" else (dnf, previews.dnf)
    )
    real = host.answer(tool.preview_query(tool.install((Wanted("tool", old),), ())))
    made = Answer(*stand_in(dict(host.real.installed()), dict.fromkeys(("below", "helper", "tool"), old), ()))
    assert made.rc == real.rc
    without_sizes = tool.parse_preview(real)._replace(download_size=0, growth=None)  # a simulated package has none
    assert tool.parse_preview(made) == without_sizes


@on(matrix=["el10", "sles"])
def test_a_plan_without_root_says_that_it_has_no_preview(host):
    install_package(host, "below", VERSIONS[1])
    run = host.real.run
    host.real.root.chmod(0o755)
    host.real.path("/var/tmp").chmod(0o1777)
    nobody = ("chroot", "--userspec=65534:65534", "/")
    host.real.run = lambda *argv: run(*(nobody if {"--assumeno", "--dry-run"} & set(argv) else ()), *argv)
    planned = install_package(host, "tool", VERSIONS[1], check=True)
    assert planned.failure is None
    assert "known only to root" in planned.notes[0]
