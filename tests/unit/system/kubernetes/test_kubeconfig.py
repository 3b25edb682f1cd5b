# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parsing valid and invalid kubeconfig files."""

from __future__ import annotations

import base64

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.kubeconfig import Kubeconfig, read
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import KUBELET_CONF

CA = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
CURRENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
WRITTEN = f"""apiVersion: v1
clusters:
- cluster:
    certificate-authority-data: {base64.b64encode(CA.encode()).decode()}
    server: https://10.77.0.1:6443
  name: default-cluster
contexts:
- context:
    cluster: default-cluster
    namespace: default
    user: default-auth
  name: default-context
current-context: default-context
kind: Config
preferences: {{}}
users:
- name: default-auth
  user:
    client-certificate: {CURRENT}
    client-key: {CURRENT}
"""


def test_the_kubelets_own_format_is_read() -> None:
    found = read(WRITTEN, KUBELET_CONF)
    assert found == Kubeconfig("https://10.77.0.1:6443", ca=CA, certificate_file=CURRENT, key_file=CURRENT)


def test_file_paths_and_inline_data_are_distinguished() -> None:
    data = base64.b64encode(b"PEM").decode()
    text = WRITTEN.replace(f"client-certificate: {CURRENT}", f"client-certificate-data: {data}")
    line = next(line for line in WRITTEN.splitlines() if "certificate-authority-data" in line)
    text = text.replace(line, "    certificate-authority: /etc/kubernetes/pki/ca.crt")
    found = read(text, KUBELET_CONF)
    assert found.ca == ""
    assert found.ca_file == "/etc/kubernetes/pki/ca.crt"
    assert found.certificate == "PEM"
    assert found.certificate_file == ""


def test_the_current_context_is_used() -> None:
    other = WRITTEN.replace("contexts:\n", "contexts:\n- context:\n    cluster: gone\n    user: gone\n  name: old\n", 1)
    assert read(other, KUBELET_CONF).server == "https://10.77.0.1:6443"


@pytest.mark.parametrize(
    ("before", "after", "said"),
    [
        ("current-context: default-context\n", "", "has no current-context"),
        ("current-context: default-context", "current-context: other", "has no context named 'other'"),
        ("    server: https://10.77.0.1:6443\n", "", "has no server"),
        ("  name: default-cluster", "  name: another", "has no cluster named 'default-cluster'"),
        ("certificate-authority-data: ", "certificate-authority-data: =", "line 4 is invalid or unsupported YAML"),
        ("certificate-authority-data: ", "certificate-authority-data: x.", "is not base64"),
        (f"client-key: {CURRENT}", "client-key: [a]", "client-key that is not a string"),
        ("apiVersion: v1", "apiVersion: &a v1", "line 1 is invalid or unsupported YAML"),
        (WRITTEN, "", "line 1"),
        (WRITTEN, "- a\n", "is not a mapping"),
        (WRITTEN, "{", "is not valid JSON"),
    ],
)
def test_an_invalid_kubeconfig_is_refused(before: str, after: str, said: str) -> None:
    assert before in WRITTEN
    with pytest.raises(Refused) as refusal:
        read(WRITTEN.replace(before, after, 1), KUBELET_CONF)
    assert said in refusal.value.message
    assert KUBELET_CONF in refusal.value.message
    assert "nvidia" not in refusal.value.message


def test_a_syntax_error_and_the_repr_quote_no_secret():
    with pytest.raises(Refused, match="line 21 ") as refusal:
        read(WRITTEN + "    token: 's3cret\n", KUBELET_CONF)
    assert "s3cret" not in refusal.value.message
    assert "s3cret" not in repr(read(WRITTEN + "    token: s3cret\n", KUBELET_CONF))
