# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parsing, writing and editing TOML."""

from __future__ import annotations

import math
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.toml import (
    parse,
    render,
    value_text,
    with_key,
    with_table_key,
)
from tests import captures

WORDS = st.text("abz-_. \"'#=[]\\\n\té☃𝄞", max_size=8)
NUMBERS = st.integers(-(2**63), 2**63 - 1) | st.floats(allow_nan=False)
VALUES = st.recursive(
    st.booleans() | NUMBERS | WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(WORDS, inner, max_size=3),
    max_leaves=12,
)
TABLES = st.dictionaries(WORDS, VALUES, max_size=5)


@pytest.mark.parametrize(
    ("text", "table"),
    [
        ("", {}),
        ("# nothing\n\n", {}),
        ("a = 1\nb-c = 'x'\n", {"a": 1, "b-c": "x"}),
        ("a.b.c = 1\na.b.d = 2", {"a": {"b": {"c": 1, "d": 2}}}),
        ('"a.b"."c d" = true', {"a.b": {"c d": True}}),
        (
            '[plugins."io.containerd.grpc.v1.cri".cni]\nx=1',
            {"plugins": {"io.containerd.grpc.v1.cri": {"cni": {"x": 1}}}},
        ),
        ("[plugins . 'io.x']\n[plugins]\ny=1", {"plugins": {"io.x": {}, "y": 1}}),
        ("a = [1, 2,\n  # two\n  3, # three\n]", {"a": [1, 2, 3]}),
        ("a = [[1], [], ['x']]", {"a": [[1], [], ["x"]]}),
        ("a = { b = 1, c.d = 'x' }", {"a": {"b": 1, "c": {"d": "x"}}}),
        ("a = {}", {"a": {}}),
        ("[[a.b]]\nx=1\n[[a.b]]\n[a.b.c]\ny=2", {"a": {"b": [{"x": 1}, {"c": {"y": 2}}]}}),
        (
            "a = 0x1F\nb = 0o17\nc = 0b11\nd = 1_000\ne = -17\nf = +0",
            {"a": 31, "b": 15, "c": 3, "d": 1000, "e": -17, "f": 0},
        ),
        ("a = 0.02\nb = -1e3\nc = 6.02E+23\nd = inf", {"a": 0.02, "b": -1000.0, "c": 6.02e23, "d": math.inf}),
        (r'a = "x\ty\u00e9\U0001D11E\\\""', {"a": 'x\tyé𝄞\\"'}),
        ("a = 'C:\\x'", {"a": "C:\\x"}),
        ('a = """\nx\\\n   y\n""z"""', {"a": 'xy\n""z'}),
        ("a = '''\nx\n''y'''", {"a": "x\n''y"}),
        ("a = 'x'\r\n[b]\r\nc = 1\r\n", {"a": "x", "b": {"c": 1}}),
    ],
)
def test_valid_toml_is_parsed(text: str, table: dict[str, Any]) -> None:
    assert parse(text, "x.toml") == table


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("a = 1\na = 2", 2),
        ("[a]\n[b]\n[a]", 3),
        ("a.b = 1\n[a]", 2),
        ("a = {b = 1}\n[a.c]", 2),
        ("a = {b = 1}\na.c = 1", 2),
        ("a = [1]\n[[a]]", 2),
        ("[[a]]\n[a]", 2),
        ("[a.b]\n[a]\nb.c = 1", 3),
        ("\na = 1 2", 2),
        ("a = [1 2]", 1),
        ("a = {b = 1,}", 1),
        ("a = {b = 1\n}", 1),
        ("a = 1979-05-27", 1),
        ("a = 07:32:00", 1),
        ("a = 010", 1),
        ("a = 1__0", 1),
        ("a = .5", 1),
        ("a = yes", 1),
        ("a =", 1),
        ("a", 1),
        ("= 1", 1),
        ("[a", 1),
        ("[a]]", 1),
        ("a = 'x", 1),
        ('a = "x\ny"', 1),
        (r'a = "\x"', 1),
        (r'a = "\ud800"', 1),
        ('a = """x', 1),
        ("a = 'x\x00'", 1),
        ("a = 1 # \x01", 1),
        ("a = 1\rb = 2", 1),
        ("a = " + "[" * 500, 1),
        pytest.param(" " * 100_000 + "?", 1, id="many spaces, in linear time"),
    ],
)
def test_an_error_names_the_file_and_line(text: str, line: int) -> None:
    with pytest.raises(Refused) as refused:
        parse(text, "/etc/x.toml")
    assert refused.value.message.startswith(f"/etc/x.toml line {line}: ")


@given(TABLES)
def test_rendered_toml_round_trips(table: dict[str, Any]) -> None:
    assert parse(render(table), "x.toml") == table
    assert parse(f"a = {value_text(table)}\n", "x.toml") == {"a": table}


@given(TABLES, st.booleans() | st.lists(WORDS, max_size=3))
def test_a_key_is_set_and_nothing_else_changes(table: dict[str, Any], value: Any) -> None:
    text = render(table)
    edited = with_key(text, "imports", value, "x.toml")
    assert parse(edited, "x.toml") == {**table, "imports": value}
    assert with_key(edited, "imports", value, "x.toml") == edited
    if "imports" not in table:
        line = f"imports = {value_text(value)}\n"
        assert edited.replace(line, "", 1) in (text, text + "\n")


@pytest.mark.parametrize(
    ("text", "after"),
    [
        ("", "k = false\n"),
        ("a = 1", "a = 1\nk = false\n"),
        ("a = 1\n\n[t]\nk = 2\n", "a = 1\nk = false\n\n[t]\nk = 2\n"),
        ("  k   =   true  # yes\n", "  k   =   false  # yes\n"),
        ("k = [\n 1, # one\n]\nb = 2\n", "k = false\nb = 2\n"),
        ("# k is\n#k = true\nb = 2\n", "# k is\n#k = true\nk = false\nb = 2\n"),
        ("[t]\n#k = true\n", "k = false\n[t]\n#k = true\n"),
        ('a = """\n#k = 1\n"""\n', 'a = """\n#k = 1\n"""\nk = false\n'),
    ],
)
def test_a_new_key_is_inserted_at_the_expected_place(text: str, after: str) -> None:
    assert with_key(text, "k", False, "x.toml") == after


def test_the_container_toolkit_config_can_be_edited() -> None:
    texts = [
        command.text for command in captures.session("ctk_config_set") if "nvidia-ctk config default" in command.line
    ]
    table = parse(texts[0], "config.toml")
    assert table["nvidia-container-cli"] == {"environment": [], "ldconfig": "@/sbin/ldconfig", "load-kmods": True}
    assert table["nvidia-container-runtime"]["modes"]["cdi"]["spec-dirs"] == ["/etc/cdi", "/var/run/cdi"]
    key = "accept-nvidia-visible-devices-envvar-when-unprivileged"
    edited = with_key(texts[0], key, False, "config.toml")
    assert edited.splitlines()[1:3] == [f"#{key} = true", f"{key} = false"]
    assert edited.replace(f"\n{key} = false", "") == texts[0]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("[t]\nk = false  # why\n", "[t]\nk = true  # why\n"),
        ("k = 1\n[t]  # why\n#k = false\n[u]\n", "k = 1\n[t]  # why\nk = true\n#k = false\n[u]\n"),
        ('[ "t" ]', '[ "t" ]\nk = true'),
        ("[t.inner]\na = 1", "[t.inner]\na = 1\n[t]\nk = true\n"),
        ("a = '''\n[t]\n'''\n", "a = '''\n[t]\n'''\n\n[t]\nk = true\n"),
        ("t.k = false\n", "t.k = true\n"),
    ],
)
def test_a_key_of_a_table_is_set_and_the_rest_stays(before: str, after: str) -> None:
    assert with_table_key(before, "t", "k", True, "config.toml") == after


@pytest.mark.parametrize("text", ["t = {a = 1}\n", "t.a = 1\n"])
def test_a_table_without_a_header_gets_no_key(text: str) -> None:
    with pytest.raises(Refused, match="Set k = true in it"):
        with_table_key(text, "t", "k", True, "config.toml")
