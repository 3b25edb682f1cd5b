# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The playbook tests notice a deprecation warning, whichever callback prints the results."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller

ACTION = """
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        self._display.deprecated("This is outdated.", version="99.0", collection_name="bettercompute.bcd")
        return {}
"""


@pytest.mark.matrix
@pytest.mark.newest_core
@pytest.mark.parametrize(("as_json", "loop"), [(False, {}), (True, {}), (True, {"loop": [1], "no_log": True})])
def test_a_deprecation_warning_fails_the_test(tmp_path, as_json, loop):
    (tmp_path / "action_plugins").mkdir()
    (tmp_path / "action_plugins/outdated.py").write_text(ACTION)
    play = {"hosts": "localhost", "gather_facts": False, "tasks": [{"outdated": {}, **loop}]}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    with pytest.raises(AssertionError, match="This is outdated"):
        controller.playbook(str(tmp_path), "localhost,", "play.yml", as_json=as_json)
