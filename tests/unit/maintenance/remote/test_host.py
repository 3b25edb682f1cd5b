# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The controller and the host agree on the requests of the module _maintenance."""

from __future__ import annotations

import ast
import inspect

from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import request
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.remote.host import RemoteHost

ANSWERS = [*request.QUERIES.items(), *request.RECORDS.items(), *request.CHANGES.items()]


def sent_requests():
    """Yield the name of each request in `RemoteHost`, with the names of its arguments."""
    for node in ast.walk(ast.parse(inspect.getsource(RemoteHost))):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("self._send", "self._send_leased"):
            yield ast.literal_eval(node.args[0]), [keyword.arg for keyword in node.keywords]


def test_the_controller_sends_exactly_the_requests_that_the_host_answers():
    sent = {name for name, _arguments in sent_requests()}
    assert sorted(sent) == sorted(name for name, _answer in ANSWERS)


def test_the_host_accepts_the_arguments_of_each_request():
    for name, arguments in sent_requests():
        inspect.signature(dict(ANSWERS)[name]).bind("host", **dict.fromkeys(arguments))
