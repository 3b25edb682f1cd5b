# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of the action _report."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

from ansible_collections.bettercompute.bcd.plugins.action._report import ActionModule


def test_a_negative_number_of_runs_to_keep_is_refused(monkeypatch, tmp_path):
    monkeypatch.setattr(ActionBase, "run", lambda *_arguments: {})
    task = Mock(args={"step": "write", "source": "status", "path": str(tmp_path), "keep": -1})
    with pytest.raises(AnsibleActionFail, match="Invalid keep -1"):
        ActionModule(task, Mock(), Mock(), Mock(), Mock()).run(None, {})
