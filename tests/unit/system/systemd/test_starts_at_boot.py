# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether a boot starts a unit. tests/real/systemd/test_starts_at_boot.py compares it with a real boot."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.boot import starts_at_boot
from tests.unit.fakes.fake_host import FakeHost

ETC, USR, GENERATED = "/etc/systemd/system", "/usr/lib/systemd/system", "/run/systemd/generator"
UNIT = "web.service"


def host_with(*links, files=(), unit=UNIT):
    host = FakeHost({f"{USR}/web.service": "[Service]\n", f"{USR}/web@.service": "[Service]\n", **dict(files)})
    for link in links:
        folder, _slash, name = link.rpartition("/")
        host.links[f"{folder}/{name or unit}"] = f"{USR}/{name or UNIT}"
    return host


STARTED = {
    "multi-user.target": host_with(f"{ETC}/multi-user.target.wants/"),
    "default.target": host_with(f"{ETC}/default.target.wants/"),
    "required": host_with(f"{ETC}/graphical.target.requires/"),
    "static": host_with(f"{USR}/sysinit.target.wants/"),
    "a generator's": host_with(f"{GENERATED}/multi-user.target.wants/"),
    "a part of an enabled service": host_with(
        f"{GENERATED}/all.service.wants/",
        f"{ETC}/multi-user.target.wants/all.service",
        files={f"{USR}/all.service": ""},
    ),
    "named in an enabled target": host_with(
        f"{ETC}/multi-user.target.wants/app.target",
        files={f"{ETC}/app.target": "[Unit]\nWants=db.service web.service\n"},
    ),
}
NOT_STARTED = {
    "disabled": host_with(),
    "enabled until the boot": host_with("/run/systemd/system/multi-user.target.wants/"),
    "for a suspend": host_with(f"{ETC}/suspend.target.wants/"),
    "in a disabled target": host_with(f"{ETC}/app.target.wants/", files={f"{ETC}/app.target": ""}),
    "in a cycle": host_with(f"{ETC}/web.service.wants/"),
    "uninstalled": FakeHost(links={f"{ETC}/multi-user.target.wants/{UNIT}": f"{USR}/{UNIT}"}),
}


@pytest.mark.parametrize("name", [*STARTED, *NOT_STARTED])
def test_files_decide(name):
    host = {**STARTED, **NOT_STARTED}[name]
    assert starts_at_boot(host, UNIT) is (name in STARTED)
    assert host.asked == []


@pytest.mark.parametrize("target", ["multi-user", "default"])
def test_a_masked_unit_does_not_start(target):
    host = host_with(f"{ETC}/{target}.target.wants/")
    host.links[f"{ETC}/{UNIT}"] = "/dev/null"
    assert not starts_at_boot(host, UNIT)


def test_each_instance_has_its_own_link():
    host = host_with(f"{ETC}/default.target.wants/", unit="web@a.service")
    assert starts_at_boot(host, "web@a.service")
    assert not starts_at_boot(host, "web@b.service")
