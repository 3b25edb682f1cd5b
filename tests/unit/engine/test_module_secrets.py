# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Modules never print or log the secrets that they are given."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.needs_ansible

CHECKOUT = Path(__file__).resolve().parents[3]
TOKEN = "abcdef.0123456789abcdef"
PIN = "8a1f0c3e5b7d9f2a4c6e8b0d1f3a5c7e9b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a"
# Runs a module with its log sent to standard error, and without systemd's library.
LOGGED = """
import runpy, sys, syslog
sys.modules["systemd"] = None
syslog.syslog = lambda *words: print("LOG", *words, file=sys.stderr)
runpy.run_module("ansible_collections.bettercompute.bcd.plugins.modules." + sys.argv.pop(), run_name="__main__")
"""


def run(module: str, options: dict[str, Any]) -> tuple[dict[str, Any], str]:
    """The result of a module in check mode on this machine, and all that it printed and logged."""
    from ansible.module_utils.common.parameters import PASS_VARS

    given = {**options, "_ansible_check_mode": True, "_ansible_diff": True, "_ansible_verbosity": 4}
    if "inject_invocation" in PASS_VARS:  # an older core always shows the options
        given["_ansible_inject_invocation"] = True
    ran = subprocess.run(
        [sys.executable, "-c", LOGGED, module],
        input=json.dumps({"ANSIBLE_MODULE_ARGS": given}),
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
        env={**os.environ, "PYTHONPATH": str(CHECKOUT / ".build")},
    )
    assert "LOG" in ran.stderr, ran.stderr
    result = json.loads(ran.stdout)
    # ansible-core 2.22 tells the controller here what to mask, and the controller removes the key.
    result.pop("_ansible_new_secrets", None)
    return result, json.dumps(result) + ran.stderr


@pytest.mark.slow
@pytest.mark.parametrize("api_server", ["https://127.0.0.1:6443", f"https://{TOKEN}", "no address"])
def test_a_token_is_in_no_result_and_no_log(api_server: str) -> None:
    options = {"api_server": api_server, "ca_cert_sha256": PIN, "token": TOKEN, "join_token_ref": "vault:gpu-pool"}
    result, shown = run("k8s_join", options)
    assert TOKEN not in shown
    assert "0123456789abcdef" not in shown
    assert result["unit"] == "k8s-join"
    assert result["invocation"]["module_args"]["token"] == "VALUE_SPECIFIED_IN_NO_LOG_PARAMETER"
    # The reference is not a secret.
    assert result["invocation"]["module_args"]["join_token_ref"] == "vault:gpu-pool"


@pytest.mark.safeguard
@pytest.mark.parametrize("module", ["host_section", "host_plan"])
@pytest.mark.parametrize("secret", [TOKEN, {"data": {"token": TOKEN}}, [TOKEN]])
def test_secrets_are_in_no_result_and_no_log(module: str, secret: Any) -> None:
    result, shown = run(module, {"units": {}, "secrets": {"vault:gpu-pool": secret}, "fail_on": "never"})
    assert TOKEN not in shown
    assert "0123456789abcdef" not in shown
    if secret == TOKEN:
        assert "vault:gpu-pool" not in result["section"]["message"]
    else:
        assert result["section"]["state"] == "FAILED"
        assert "vault:gpu-pool" in result["section"]["message"]


@pytest.mark.slow
def test_a_token_given_as_its_reference_is_in_no_result_and_no_log():
    _result, shown = run(
        "k8s_join", {"api_server": "https://192.0.2.1", "ca_cert_sha256": PIN, "join_token_ref": TOKEN}
    )
    assert "0123456789abcdef" not in shown
