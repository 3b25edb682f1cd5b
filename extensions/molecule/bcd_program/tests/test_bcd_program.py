# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every account can run the program, and only root can change it."""

from __future__ import annotations

import re


def test_it_runs_as_a_service_without_root_or_a_shell_environment(host):
    version = host.check_output("systemd-run --wait --pipe --quiet --uid=nobody /usr/local/sbin/bcd --version")
    assert re.search(r"\d+\.\d+\.\d+", version)


def test_only_root_can_change_its_files(host):
    assert host.check_output("find /usr/lib/bcd /usr/local/sbin/bcd ! -type l '(' ! -user root -o -perm /022 ')'") == ""
