# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The system update under real systemd, with packages whose scripts restart their services."""

from __future__ import annotations

import pytest

from tests.real.container import CHECKOUT, Container, root_with
from tests.real.systemd.host_state import unit_property

pytestmark = pytest.mark.matrix

UPDATE = """
import sys
sys.path.insert(0, "/opt/plugins")
from module_utils.app.maintenance.system_update import update_system
from module_utils.engine.host import Host
print(update_system(Host(), only_checks=False)["update"])
"""
# debhelper's two ways, and that of rpm's macros and of handwritten scripts.
POSTINST = """#!/bin/sh -e
systemctl daemon-reload
deb-systemd-invoke restart runtime.service
invoke-rc.d runtime restart
systemctl try-restart runtime.service
"""
PUBLISH = """
set -e
mkdir -p /srv/archive; cd /srv/archive
dpkg-deb -Znone --build /srv/{0} {0}.deb
(dpkg-deb --field {0}.deb; echo Filename: ./{0}.deb; stat -c 'Size: %s' {0}.deb) > Packages
echo SHA256: $(sha256sum {0}.deb | cut -c-64) >> Packages
rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*
echo 'deb [trusted=yes] file:/srv/archive ./' > /etc/apt/sources.list
"""
# An installed package, with its real files and scripts, at a higher version.
REPACK = """
set -e
mkdir -p /srv/{0}/DEBIAN; cd /srv/{0}
dpkg -L {0} | grep ^/ | tar -c --no-recursion --ignore-failed-read -T - | tar -x
for part in preinst postinst prerm postrm templates config; do cp /var/lib/dpkg/info/{0}.$part DEBIAN/$part || :; done
dpkg-query -W -f 'Package: {0}\\nVersion: ${{Version}}+1\\nArchitecture: ${{Architecture}}\\n' {0} > DEBIAN/control
dpkg-query -W -f 'Provides: {0} (= ${{Version}})\\n' {0} >> DEBIAN/control
"""


@pytest.fixture(scope="module")
def host():
    with Container(binds={"/opt/plugins": CHECKOUT / "plugins"}, root=root_with("ssh", "openssh-server")) as started:
        yield started


def publish(host, name, version, postinst="#!/bin/sh\n"):
    host.write(f"/srv/{name}/DEBIAN/control", f"Package: {name}\nVersion: {version}\nArchitecture: all\n")
    host.write(f"/srv/{name}/DEBIAN/postinst", postinst, 0o755)
    host.run(PUBLISH.format(name))


def test_a_packages_script_restarts_its_service_only_outside_the_update(host):
    host.write("/etc/systemd/system/runtime.service", "[Service]\nExecStart=/bin/sleep inf\n")
    publish(host, "runtime", 1, POSTINST)
    host.run("systemctl start runtime; dpkg -i /srv/archive/runtime.deb")
    before = unit_property(host, "runtime", "MainPID")

    publish(host, "runtime", 2, POSTINST)
    assert "1 package" in host.run("python3", "-c", UPDATE).stdout
    assert unit_property(host, "runtime", "MainPID") == before

    host.run("systemctl reset-failed; dpkg -i /srv/archive/runtime.deb")
    assert unit_property(host, "runtime", "MainPID") != before


def test_an_updated_sshd_is_restarted(host):
    host.run("getent passwd sshd || useradd --system sshd; touch /etc/ssh/sshd_config")
    host.run("ssh-keygen -A; systemctl reset-failed; systemctl restart ssh")
    before = unit_property(host, "ssh", "MainPID")
    publish(host, "openssh-server", "1:10.1")  # the real server's files are only unpacked
    host.run("dpkg -i /srv/archive/openssh-server.deb")
    publish(host, "openssh-server", "1:10.2")

    assert "1 package" in host.run("python3", "-c", UPDATE).stdout
    assert unit_property(host, "ssh", "MainPID") not in (before, "0")


def test_an_updated_systemd_is_executed_again(host):
    host.run(REPACK.format("systemd") + PUBLISH.format("systemd"))

    assert "1 package" in host.run("python3", "-c", UPDATE).stdout
    assert "deleted" not in host.run("readlink /proc/1/exe").stdout
