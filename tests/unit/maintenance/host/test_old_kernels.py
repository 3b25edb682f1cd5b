# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An update never removes the running or the default kernel, even if the package manager offers to."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.exclusions import (
    find_old_kernels,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.distribution import Distribution
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import (
    Package,
    Packages,
    Transaction,
)
from tests.unit.fakes.fake_host import FakeHost

OLDEST, OLD, NEWEST = 11, 12, 13
each_need = pytest.mark.parametrize(("running", "default"), [(OLDEST, NEWEST), (NEWEST, OLDEST)])


def host_with(running, default, **programs):
    files = {
        "/proc/sys/kernel/osrelease": f"{running}\n",
        "/proc/cmdline": f"BOOT_IMAGE=/boot/vmlinuz-{running} ro\n",
        "/boot/grub/grub.cfg": f"menuentry 'Linux' {{\n\tlinux\t/boot/vmlinuz-{default} ro\n}}\n",
        f"/lib/modules/{running}/modules.order": "",
        f"/lib/modules/{default}/modules.order": "",
    }
    return FakeHost(files, programs)


def debs(number):
    return [Package(f"linux-{part}-6.8.0-{number}-generic", f"6.8.0-{number}.1") for part in ("image", "modules")]


def red_hat_rpms(number):
    return [Package(name, f"5.14.0-{number}.el9") for name in ("kernel-core", "kernel-modules")]


def suse_rpms(number):
    return [Package(name, f"6.4.0-150600.23.{number}.1") for name in ("kernel-default", "kernel-default-extra")]


@each_need
def test_apt_keeps_the_needed_kernel(running, default):
    def apt_get(_host, argv):
        unused = [it for it in (*debs(OLDEST), *debs(OLD)) if "autoremove" in argv or it.name in argv]
        return Answer(0, "".join(f"Remv {it.name} [{it.version}]\n" for it in unused))

    host = host_with(f"6.8.0-{running}-generic", f"6.8.0-{default}-generic", **{"apt-get": apt_get})
    installed = {it.name: it for it in (*debs(OLDEST), *debs(OLD), *debs(NEWEST))}
    observed = Packages("apt", Distribution("ubuntu"), installed=installed)

    old = find_old_kernels(host, observed, Transaction(installed=tuple(debs(14))), exclude=())

    assert old.packages == debs(OLD)


@each_need
@pytest.mark.parametrize("manager", ["dnf", "dnf5"])
def test_dnf_keeps_the_needed_kernel_also_during_the_update(manager, running, default):
    host = host_with(f"5.14.0-{running}.el9.x86_64", f"5.14.0-{default}.el9.x86_64")
    observed = Packages(manager, Distribution("rocky", arch="x86_64"))
    update = Transaction(installed=tuple(red_hat_rpms(14)), removed_builds=(*red_hat_rpms(OLDEST), *red_hat_rpms(OLD)))

    old = find_old_kernels(host, observed, update, exclude=())

    assert old.packages == red_hat_rpms(OLD)
    assert old.options == ("--setopt=installonly_limit=0",)


@each_need
def test_zypper_keeps_the_needed_kernel(running, default):
    def purge_kernels(_host, _argv):
        unused = (*suse_rpms(OLDEST), *suse_rpms(OLD))
        solvables = "".join(f'<solvable type="package" name="{it.name}" edition="{it.version}"/>' for it in unused)
        return Answer(0, f"<install-summary><to-remove>{solvables}</to-remove></install-summary>")

    host = host_with(f"6.4.0-150600.23.{running}-default", f"6.4.0-150600.23.{default}-default", zypper=purge_kernels)
    observed = Packages("zypper", Distribution("sles"))

    old = find_old_kernels(host, observed, Transaction(installed=tuple(suse_rpms(14))), exclude=())

    assert old.packages == suse_rpms(OLD)
    assert old.options == ()
