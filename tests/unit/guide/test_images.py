# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The example in docs/images.md defers what the page shows."""

from __future__ import annotations

import yaml

from tests.manual import texts
from tests.shown_output import assert_shown
from tests.unit.guide.hosts import NewServer
from tests.unit.lived_in.administrator import Administrator


def test_the_example_installs_the_driver_without_loading_it(monkeypatch):
    [playbook] = texts("images", "yaml")
    [role] = yaml.safe_load(playbook)[0]["roles"]
    host = NewServer()

    result = Administrator(host, monkeypatch).converge(role["bcd_converge_units"], target=role["bcd_converge_target"])

    assert "msg" not in result
    assert host.machine.disk
    assert host.machine.loaded is None
    assert_shown("image-deferred", "\n".join(result["deferred"]))
