# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Real dracut and lsinitrd on a running host with a generic initramfs, as dracut-config-generic sets it up."""

from __future__ import annotations

import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT
from tests.real.dkms.debian import Debian
from tests.real.dkms.host import OPTIONS, DracutHost
from tests.unit.fakes import promises


@pytest.mark.matrix
def test_the_blacklist_of_an_earlier_release_reaches_this_initramfs_and_the_next(tmp_path):
    debian = Debian(tmp_path)
    debian.add_programs("dracut-core", "ostree-boot", "systemd-sysv")
    module = debian.check("find /lib/modules/*/kernel/crypto -name '*.ko*' -printf '%f\\n'").partition(".")[0]
    site = f'hostonly=no\nadd_drivers+=" {module} "\ncompress=cat\ndracutmodules="base kernel-modules"\n'
    debian.write("/etc/dracut.conf.d/site.conf", site)
    debian.check(f"depmod {debian.kernel}")
    host = DracutHost(debian)
    settings = {"blacklist": [module]}
    dracut = host.programs.pop("dracut")
    promises.converge_unit(UNIT, host, settings)
    del host.programs["update-initramfs"]
    host.programs["dracut"] = dracut

    def copy():
        return debian.check(f"lsinitrd --file {OPTIONS} --kver {debian.kernel}")

    def update_kernel():
        assert host.in_root("dracut", "--force", "--kver", debian.kernel).rc == 0

    update_kernel()
    assert copy() == ""
    assert promises.converge_unit(UNIT, host, settings).state == "converged"
    assert copy() == host.text(OPTIONS)
    update_kernel()
    assert copy() == host.text(OPTIONS)

    del host.files[DracutHost.CONFIG]
    assert promises.lines(promises.converge_unit(UNIT, host, settings)) == [f"Write {DracutHost.CONFIG}"]
    shutil.rmtree(tmp_path)
