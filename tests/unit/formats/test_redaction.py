# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Secrets are removed in every spelling that a message gives them, and nothing else is."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.redaction import redact, strip_logins


def block(label, body):
    return f"-----BEGIN {label}-----\n{body}\n-----END {label}-----"


KEY = block("PRIVATE KEY", "c2VjcmV0+/==")
CERTIFICATE = block("CERTIFICATE", "cHVibGlj")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"{CERTIFICATE}\n{KEY}\n{CERTIFICATE}", f"{CERTIFICATE}\n********\n{CERTIFICATE}"),
        (block("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\n\nc2VjcmV0"), "********"),
        (block("OPENSSH PRIVATE KEY", "c2VjcmV0"), "********"),
        (f"key is {KEY!r}: no", "key is '********': no"),
        (f"key is {KEY[:33]!r}...: no", "key is '********'...: no"),
        (f"{KEY[:33]}..., {KEY}", "********"),
        ("kubeadm join --token abcdef.0123456789abcdef", "kubeadm join --token ********"),
        ('{"joinTokenRef": "abcdef.0123456789abcdef"}', '{"joinTokenRef": "********"}'),
        ("https://" + "me:word@example.com/a@b", "https://********@example.com/a@b"),
        ("https://" + "me:wo#rd@example.com", "https://********@example.com"),
        ("ro netroot=iscsi:me:word:it:word@san::::iqn.a", "ro netroot=iscsi:me:********@san::::iqn.a"),
        ("root=cifs://" + "me:word@nas:/root ro", "root=cifs://" + "me:********@nas:/root ro"),
        ('ARGS="rd.iscsi.password=w,o&rd cifspass=word"', 'ARGS="rd.iscsi.password=******** cifspass=********"'),
        ("tailscale.authkey=word k3s.token=word", "tailscale.authkey=******** k3s.token=********"),
        ('iscsi_in_password="two words" ro', "iscsi_in_password=******** ro"),
    ],
)
def test_a_secret_is_recognized_by_its_form(text, expected):
    assert redact({"msg": [text]}) == {"msg": [expected]}


@pytest.mark.parametrize(
    "text",
    [
        CERTIFICATE,
        "gpu001.internalnetworks",
        "https://example.com/a@b",
        "https://example.com?to=a@b",
        "token: vault:a",
        "ro netroot=iscsi:@san::3260::iqn.a:di@sk",
        "cifspass=a-setting",
    ],
)
def test_other_text_stays(text):
    assert redact(text, ["unrelated"]) == text


def test_a_secret_that_contains_another_is_removed_whole():
    assert redact(["x abc-def", True, None, 7], ["abc", "abc-def", "True"]) == ["x ********", True, None, 7]


@pytest.mark.parametrize("login", ["me:word", "me@corp.example:word", "me:wo@rd"])
def test_a_login_is_stripped_up_to_its_last_at_sign(login: str) -> None:
    assert strip_logins(f"from https://{login}@awx/a@b to me@c") == "from https://awx/a@b to me@c"
