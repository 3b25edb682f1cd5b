# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The system update under real systemd, with packages whose scripts start their services."""

from __future__ import annotations

import pytest

from tests.real.container import CHECKOUT, Container
from tests.real.systemd.host_state import unit_property

UPDATE = """
import sys
sys.path.insert(0, "/opt/plugins")
from module_utils.maintenance.update.patch import install_updates, read_updates
from module_utils.engine.host import Host
from module_utils.engine.state_files import StateFiles
from module_utils.system.maintenance.updates import Scope
read_updates(Host(), StateFiles(Host()), Scope(), refreshes=True, downloads=True, is_preview=False)
print(install_updates(Host(), StateFiles(Host()), Scope())["update"])
"""
POSTINST = "#!/bin/sh -e\nsystemctl enable --now agent.service\n"
AGENT = "[Service]\nExecStart=/bin/sleep inf\n[Install]\nWantedBy=multi-user.target\n"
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
    with Container(binds={"/opt/plugins": CHECKOUT / "plugins"}) as started:
        yield started


def publish(host, name, version, postinst="#!/bin/sh\n"):
    host.write(f"/srv/{name}/DEBIAN/control", f"Package: {name}\nVersion: {version}\nArchitecture: all\n")
    host.write(f"/srv/{name}/DEBIAN/postinst", postinst, 0o755)
    host.run(PUBLISH.format(name))


def test_a_packages_script_may_enable_and_start_its_service(host):
    host.write("/etc/systemd/system/agent.service", AGENT)
    publish(host, "agent", 1)
    host.run("dpkg -i /srv/archive/agent.deb")
    publish(host, "agent", 2, POSTINST)

    assert "1 package" in host.run("python3", "-c", UPDATE).stdout
    assert unit_property(host, "agent", "ActiveState") == "active"


@pytest.mark.matrix
def test_an_updated_systemd_is_executed_again(host):
    host.run(REPACK.format("systemd") + PUBLISH.format("systemd"))

    assert "1 package" in host.run("python3", "-c", UPDATE).stdout
    assert "deleted" not in host.run("readlink /proc/1/exe").stdout
