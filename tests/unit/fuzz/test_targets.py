# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fuzz targets on their seeds, on stretched and randomly edited seeds, and on inputs that once failed."""

from __future__ import annotations

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.fuzz.targets import TARGETS
from tests.unit.examples import examples

TOKENS = [bytes([byte]) for byte in b"\"'[]{},:=.#-+\\ \t\r\n0N\x00\x7f\xff"] + [b"", "é".encode(), "²".encode()]
EDITS = st.lists(st.tuples(st.integers(0, 4095), st.integers(0, 3), st.sampled_from(TOKENS)), min_size=1, max_size=4)

each_target = pytest.mark.parametrize("target", TARGETS.values(), ids=TARGETS)


@each_target
def test_seeds_are_accepted(target):
    for seed in target.seeds:
        target.check(seed if target.binary else seed.decode())


@each_target
def test_any_number_may_have_thousands_of_digits(target):
    for seed in target.seeds:
        for number in list(re.finditer(rb"[0-9]+", seed))[:40]:
            target.accepts(seed[: number.start()] + b"7" * 5000 + seed[number.end() :])


@each_target
@pytest.mark.parametrize("opening", [b"[", b"{a=", b"a.", b"- ", b"(", b"not "])
def test_nesting_may_be_thousands_deep(target, opening):
    for seed in target.seeds:
        for start in (0, seed.find(b"=") + 1, seed.find(b": ") + 2, seed.find(b'"Data"')):
            target.accepts(seed[:start] + opening * 2000 + seed[start:])


@each_target
@settings(max_examples=examples(60))
@given(choice=st.integers(0, 99), edits=EDITS)
def test_edited_seeds_do_not_crash(target, choice, edits):
    data = target.seeds[choice % len(target.seeds)]
    for position, removed, inserted in edits:
        start = position % (len(data) + 1)
        data = data[:start] + inserted + data[start + removed :]
    target.accepts(data)


@pytest.mark.parametrize(
    ("name", "data", "accepted"),
    [
        ("yaml_subset", b"---\n---\na: b\n", False),
        ("yaml_subset", b"k" * 1024 + b": v", True),
        ("yaml_subset", b"k" * 1025 + b": v", False),
        ("yaml_subset", b"a: {" + b"k" * 1025 + b": v}", False),
        ("toml_file", b"a = " + b"9" * 40, True),
        ("toml_file", b"a = " + b"9" * 41, False),
        ("toml_file", b"a = 0x" + b"f" * 5000, False),
        ("toml_file", b"[" + b"a." * 500 + b"a]", False),
        ("toml_file", b"a = " + (b"{" + b"a." * 90 + b"a = ") * 90 + b"1" + b"}" * 90, False),
        ("kernel_command_line", b'ro a="b', True),
        ("grub_defaults", b"GRUB_CMDLINE_LINUX='a=\"b'\n", True),
        ("unit_settings", b'{"nvidia-driver": {"version": "580.' + b"5" * 5000 + b'"}}', False),
    ],
    ids=lambda value: str(value)[:30],
)
def test_earlier_findings_stay_fixed(name, data, accepted):
    assert TARGETS[name].accepts(data) == accepted
