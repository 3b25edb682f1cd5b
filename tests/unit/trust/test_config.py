# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""config.toml is parsed strictly, and trusted only if no other account could have written it."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import config_file
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.config_file import parse_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.config import (
    config_warnings,
    read_pins,
    require_managed_host,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.pins import Pins, parse_pins
from tests.unit.fakes.fake_host import FakeHost

OUTSIDE = "host.unit: this host's configuration is managed outside bcd ([host] units = false in root's config.toml)"


def test_strings_integers_and_booleans_are_parsed() -> None:
    text = """
# a comment
join_signing_key_pin = "sha256/ab+/="  # kept out of band
command_root_sha256 = 'x'

[host]
units = true
[kubernetes]
allowed_clusters = "https://a:6443#sha256:00"
retries = 3
"""
    assert parse_config(text) == {
        "": {"join_signing_key_pin": "sha256/ab+/=", "command_root_sha256": "x"},
        "host": {"units": True},
        "kubernetes": {"allowed_clusters": "https://a:6443#sha256:00", "retries": 3},
    }


@pytest.mark.parametrize(
    "line",
    [
        "units",
        "units = ",
        "units = flase",
        'units = "a',
        "units = true false",
        "[host",
        "[[host]]",
        "units = [1",
        "a = [{b = 1}]",
        "a = 1979-05-27",
        "a = 0x" + "f" * 5000,
        "a = " + "[" * 2000,
        "a = 1\na = 2",
        "a = " + "1" * 5000,
        "[a]\n[a]",
        "[]",
        "a = 1 b = 2",
        "a = 007",
        "\u00a0a = 1",
        'a = "\x01"',
        "host = 1\n[host]",
        "# \rhost.units = false",
        "a = " + "[" * 150 + "]" * 150,
        # TOML 1.1, which tomllib reads from Python 3.15 on
        "host = {units = false,}",
        'a = "\\e"',
        'a = "\\x41"',
    ],
    ids=lambda line: line[:20],
)
def test_invalid_syntax_is_refused_with_its_line(line: str) -> None:
    with pytest.raises(Refused) as refused:
        parse_config("\n" + line)
    assert refused.value.message.startswith(f"{CONFIG} line {2 + line.count(chr(10))}: ")


def test_an_externally_managed_host_is_left_alone() -> None:
    with pytest.raises(Refused) as refused:
        require_managed_host(FakeHost({CONFIG: "[host]\nunits = false\n"}))
    assert refused.value.message == OUTSIDE
    require_managed_host(FakeHost({CONFIG: "[host]\nunits = true\n"}))
    require_managed_host(FakeHost({CONFIG: ""}))
    require_managed_host(FakeHost())
    with pytest.raises(Refused, match="must be true or false"):
        require_managed_host(FakeHost({CONFIG: "[host]\nunits = 0\n"}))


@pytest.mark.parametrize("directory", ["/", "/etc", "/etc/bcd"])
@pytest.mark.parametrize("seen", [File("", 0o777, regular=False), File("", 0o755, uid=1000, regular=False)])
@pytest.mark.parametrize("there", [True, False])
def test_a_directory_in_which_others_could_have_swapped_it_is_refused(directory: str, seen: File, there: bool) -> None:
    host = FakeHost({CONFIG: "[host]\nunits = false\n"} if there else {})
    host.files[directory] = seen
    with pytest.raises(Refused, match=f"^{directory} is not a directory only root can write"):
        require_managed_host(host)
    host.files[directory] = File("", 0o755, regular=False)
    if not there:
        require_managed_host(host)


@pytest.mark.parametrize(
    "seen", [File("", mode=0o664), File("", mode=0o646), File("", uid=1000), File("", regular=False)]
)
def test_a_configuration_that_others_could_have_written_is_refused(seen: File) -> None:
    host = FakeHost()
    host.files[CONFIG] = seen
    with pytest.raises(Refused) as refused:
        require_managed_host(host)
    assert refused.value.message == f"{CONFIG} must be a regular file root owns that no one else can write"


def test_pins_are_read_from_the_configuration() -> None:
    digest, key = "0f" * 32, "sha256/" + "A" * 43 + "="
    text = f'command_root_sha256 = "{digest}"\n[helper]\njoin_signing_key_pin = "{key}"\n'
    assert read_pins(FakeHost({CONFIG: text})) == Pins(frozenset({digest}), key)
    assert (
        read_pins(FakeHost())
        == read_pins(FakeHost({CONFIG: 'command_root_sha256 = ""\n[host]\nunits = true\n'}))
        == Pins()
    )


def test_a_malformed_pin_stops_everything() -> None:
    for text in (
        'command_root_sha256 = "00"\n',
        "command_root_sha256 = 0\n",
        'join_signing_key_pin = "sha256/ab+/="\n',
    ):
        with pytest.raises(Refused, match=f"^{CONFIG}: .*. Fix it as root.$"):
            read_pins(FakeHost({CONFIG: text}))


@pytest.mark.parametrize("seen", [File("", mode=0o664), File("", uid=1000), File("", regular=False)])
def test_pins_that_others_could_have_written_are_refused(seen: File) -> None:
    host = FakeHost()
    host.files[CONFIG] = seen
    with pytest.raises(Refused, match=r"must be a regular file root owns that no one else can write$"):
        read_pins(host)


@pytest.mark.slow
@given(st.text(st.sampled_from("abkru =\"'[]#\\\n.0123456789-_\t\u2028\udc80é") | st.characters(), max_size=200))
def test_any_text_is_parsed_or_refused(text: str) -> None:
    try:
        tables = parse_config(text)
        parse_pins(tables)
    except Refused as fault:
        message = fault.message
    else:
        message = CONFIG
    assert message.startswith(CONFIG)


STRINGS = st.text(st.characters(exclude_categories=["Cs", "Cc"]), max_size=20)
VALUES = st.booleans() | st.integers(-(10**17), 10**17) | STRINGS
KEYS = st.text("abz_-09", min_size=1, max_size=8)


@given(
    st.dictionaries(KEYS, VALUES, max_size=4),
    st.dictionaries(KEYS.map("table{}".format), st.dictionaries(KEYS, VALUES, max_size=3), max_size=3),
)
def test_values_match_their_toml_meaning(top: dict[str, Any], tables: dict[str, dict[str, Any]]) -> None:
    """Written by the rules of TOML 1.0: basic strings, decimal integers, booleans, tables."""
    lines = [f"{key} = {_toml(value)}" for key, value in top.items()]
    for name, table in tables.items():
        lines += [f"[{name}]  # a table", *(f"{key} = {_toml(value)}" for key, value in table.items())]
    assert parse_config("\n".join(lines)) == {"": top, **tables}


def _toml(value: Any) -> str:
    if isinstance(value, str):
        return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
    return str(value).lower()


@pytest.mark.parametrize(
    "text",
    [
        "[host]\nunits = false\n[kubernetes]\nallowed_clusters = [\n  \"a\",  # first\n  'b',\n]\n",
        '\ufeff[host]\r\nunits = false\r\n[kubernetes]\r\nallowed_clusters = "a, b"\r\n',
        'host.units = false\n"kubernetes".allowed_clusters = """\r\n  a,\r\n  b\r\n"""',
        'host = {units = false}\nkubernetes = {allowed_clusters = "\\u0061,b"}',
    ],
)
def test_every_spelling_of_toml_means_the_same(text):
    tables = parse_config(text)
    assert tables["host"] == {"units": False}
    assert config_file.list_entries(tables["kubernetes"]["allowed_clusters"]) == ["a", "b"]
    assert parse_config(config_file.render_config(tables)) == tables


WRITTEN = (
    "# Kept by bettercompute.bcd (host_config): root's own values stay until it is given others, comments do not.\n"
)


@pytest.mark.parametrize(
    ("text", "tables"),
    [
        ('a = "\x01\\\\\udce9"\n', {"": {"a": "\x01\\\udce9"}}),
        ("host = 1\n\n[host]\nunits = false\n", {"": {"host": 1}, "host": {"units": False}}),
        ('a = ["\\n"]\n\n[a]\nb = 1\n', {"": {"a": ["\n"]}, "a": {"b": 1}}),
        ("\n[a..b]\nc = 1\n", {"": {}, "a..b": {"c": 1}}),
    ],
)
def test_a_file_that_a_release_wrote_need_not_be_toml(text, tables):
    assert parse_config(WRITTEN + text) == tables
    assert parse_config(config_file.render_config(tables)) == tables


@pytest.mark.parametrize(
    "edit", ["units = true", "[host]", "[[host]]", '["host"]', "units.a = 1", "a = 007", "a = {b = 1,}"]
)
def test_an_error_in_such_a_file_is_still_refused(edit):
    with pytest.raises(Refused, match="line 4: "):
        parse_config(f"{WRITTEN}[host]\nunits = false\n{edit}\n")


def test_pinned_roots_may_be_an_array_but_not_of_blanks():
    assert parse_pins(parse_config(f'a.b.command_root_sha256 = ["{"0F" * 32}"]')).roots == {"0f" * 32}
    for value in ('[""]', "[1]", '[["x"]]'):
        with pytest.raises(Refused, match="command_root_sha256"):
            parse_pins(parse_config(f"command_root_sha256 = {value}"))


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("[extras]", "unknown table [extras] is ignored"),
        ("[host]\ncolour = 1", "the key 'colour' in [host] is ignored. Remove it"),
        ("[host]\nsigning_key = '/k'", "Did you mean signing_key?"),
        ("sysctl.allowed_keys = true", "allowed_keys is True and allows nothing"),
    ],
)
def test_text_without_effect_gives_a_warning(text, warning):
    (given_warning,) = config_warnings(FakeHost({CONFIG: text}))
    assert warning in given_warning


def test_known_keys_give_no_warning():
    text = "# a\r\nsigning_key = '/k'\r\n[host]\r\n[helper]\r\ncommand_root_sha256 = ''\r\n"
    assert config_warnings(FakeHost({CONFIG: text})) == []
