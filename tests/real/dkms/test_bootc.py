# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Real dracut and lsinitrd in a root with bootc's layout. bootc itself is a stand-in."""

from __future__ import annotations

import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT
from tests.real.dkms.debian import Debian
from tests.real.dkms.host import DracutHost
from tests.unit.fakes import promises
from tests.unit.fakes.bootc import as_bootc, build_image


@pytest.mark.matrix
def test_a_host_waits_until_its_image_has_the_blacklist(tmp_path):
    debian = Debian(tmp_path)
    debian.add_programs("dracut-core", "ostree-boot", "systemd-sysv")
    module = debian.check("find /lib/modules/*/kernel/crypto -name '*.ko*' -printf '%f\\n'").partition(".")[0]
    debian.write("/etc/dracut.conf.d/site.conf", f'add_drivers+=" {module} "\ncompress=cat\n')
    debian.check(f"depmod {debian.kernel}")
    builder, host = as_bootc(DracutHost(debian)), as_bootc(DracutHost(debian))
    settings = {"blacklist": [module]}

    build_image(builder, UNIT, {"blacklist": ["floppy"]})
    assert "ostree-prepare-root" in debian.check(f"lsinitrd /usr/lib/modules/{debian.kernel}/initramfs.img")
    assert promises.converge_unit(UNIT, host, {"blacklist": ["nouveau"]}).state == "converged"  # not in the initramfs
    assert "bootc upgrade" in promises.converge_unit(UNIT, host, settings).pending[0].message

    build_image(builder, UNIT, settings)
    assert promises.converge_unit(UNIT, host, settings).state == "converged"
    shutil.rmtree(tmp_path)
