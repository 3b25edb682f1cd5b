# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook converge with bcd_converge_target in a container."""

from __future__ import annotations

from tests.real.container import Container
from tests.real.systemd.playbooks import Login


def test_a_service_is_enabled_and_not_started():
    variables = {"bcd_converge_target": "image", "bcd_converge_units": {"hugepages": {"pages1g": 1}, "iommu": {}}}
    with Container() as container:
        first, second = (Login(container).play("converge", **variables) for _ in range(2))
        assert first.rc == 0, first.messages
        assert "hugepages: Allocate 1 pages of 1 GiB" in first.result["deferred"]
        assert container.run("systemctl is-enabled dev-hugepages1G.mount").stdout == "enabled\n"
        assert not container.exists("/dev/hugepages1G")
        assert not second.changed
