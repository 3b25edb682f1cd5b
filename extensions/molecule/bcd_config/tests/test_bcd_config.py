# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Root's configuration is readable by the group bcd and writable only by root."""

from __future__ import annotations

PIN = "0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"


def test_a_service_of_a_member_reads_the_configuration(host):
    config = host.check_output("systemd-run --wait --pipe --quiet --uid=daemon cat /etc/bcd/config.toml")
    assert config.splitlines()[1:] == [f'command_root_sha256 = "{PIN}"']


def test_owners_and_modes(host):
    modes = {"/etc/bcd": 0o750, "/etc/bcd/config.toml": 0o640, "/var/lib/bcd/.ssh/authorized_keys": 0o640}
    for path, mode in modes.items():
        file = host.file(path)
        assert file.mode == mode, path
        assert file.user == "root", path
        assert file.group == "bcd", path


def test_the_account_has_no_other_group(host):
    assert host.user("bcd").groups == ["bcd"]
