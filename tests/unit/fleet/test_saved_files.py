# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A file as an editor or PowerShell saves it gives the result of a clean one, or a message that names the cause."""

from __future__ import annotations

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.config_file import parse_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.spec_file import parse_spec_file
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.text import printable_text
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.yaml_subset import parse_json_or_yaml
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import kubeconfig
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.document import decode
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.errors import InvalidInput

KUBECONFIG = """\
current-context: c
contexts:
- {name: c, context: {cluster: c}}
clusters:
- {name: c, cluster: {server: Zürich}}
"""


def on_host(data):
    return data.decode("utf-8", "surrogateescape")


# The text of each input, and how to read "Zürich" from its bytes.
INPUTS = {
    "spec": ('{\n"site": "Zürich"\n}\n', lambda data: parse_spec_file(data)["site"]),
    "fleet": ("version: 1\nsite: Zürich\n", lambda data: yaml.safe_load(decode(data))["site"]),
    "config.toml": ('# Zürich\nsite = "Z\\u00fcrich"\n', lambda data: parse_config(on_host(data))[""]["site"]),
    "kubeconfig": (KUBECONFIG, lambda data: kubeconfig.read(on_host(data), "/kubeconfig").server),
    "CDI spec": ("kind: a\nsite: Zürich\n", lambda data: parse_json_or_yaml(on_host(data), "/a.yaml")["site"]),
}
REFUSED = {
    "utf-16": ("config.toml", "kubeconfig", "CDI spec"),
    "latin-1": ("spec", "fleet", "kubeconfig", "CDI spec"),
}


@pytest.mark.parametrize("newline", ["\n", "\r\n"], ids=["LF", "CRLF"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "latin-1"])
@pytest.mark.parametrize("name", INPUTS)
def test_a_saved_file_is_read_or_its_encoding_is_named(name, encoding, newline):
    text, read = INPUTS[name]
    data = text.replace("\n", newline).encode(encoding)
    if name in REFUSED.get(encoding, ()):
        with pytest.raises((InvalidInput, Refused, ValueError), match=r"(?i)utf-8"):
            read(data)
    else:
        assert read(data) == "Zürich"


def test_a_latin_1_key_is_named_as_such():
    with pytest.raises(Refused, match="line 1: invalid UTF-8"):
        parse_config(on_host("größe = 1\n".encode("latin-1")))


def test_the_spaces_of_other_languages_stay_text():
    assert printable_text("Paris\u00a0Nord 東京\u3000西\u202e") == "Paris\u00a0Nord 東京\u3000西\\u202e"
