# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""dracut's configuration lists the managed modprobe.d files. tests/real/dkms/test_dracut.py shows the effect."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as MODULES
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, running
from tests.unit.system.test_bootc import BLACKLIST, EACH_UNIT

FOLDER = "/etc/dracut.conf.d"


def with_dracut(host, is_generic=True, module="nouveau"):
    def lsinitrd(_host, argv):
        if "--file" not in argv:
            return Answer(0, f"drm/{module}.ko.xz\n")
        return Answer(0, "" if is_generic else host.text(argv[2]))

    del host.programs["update-initramfs"]
    host.programs.update(dracut=lambda *_: Answer(0, ""), lsinitrd=lsinitrd)
    return host


@EACH_UNIT
@pytest.mark.parametrize(
    ("is_generic", "module", "rebuilds"), [(True, "nouveau", 1), (False, "nouveau", 0), (True, "virtio", 0)]
)
def test_a_converged_host_rebuilds_only_an_initramfs_that_needs_the_file(unit, settings, is_generic, module, rebuilds):
    host = running(NEW, "-open")
    promises.converge_unit(unit, host, settings)
    assert host.names(FOLDER) == ()
    with_dracut(host, is_generic, module)

    assert promises.check_is_truthful(unit, lambda: host, settings).state == "converged"
    assert sum(call.startswith("dracut") for call in host.calls) == rebuilds
    [name] = host.names("/etc/modprobe.d")
    assert f'install_optional_items+=" /etc/modprobe.d/{name} "' in host.text(f"{FOLDER}/{name}")
    host.asked.clear()
    assert not promises.converge_unit(unit, host, settings).changed
    assert "lsinitrd" not in str(host.asked)


def test_the_entry_comes_and_goes_with_the_file_where_update_initramfs_wraps_dracut():
    host = running()
    host.programs["dracut"] = lambda *_: Answer(0, "")
    promises.converge_unit(MODULES, host, BLACKLIST)
    assert host.names(FOLDER) == ("bcd.conf",)
    promises.converge_unit(MODULES, host, None)
    assert host.names(FOLDER) == ()
