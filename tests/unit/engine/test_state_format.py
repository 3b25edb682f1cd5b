# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A declared state file: its bytes, its mode, and what a damaged or newer one reads as."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import (
    STATE,
    VISIBLE_NAMES,
    StateFile,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NewerState, StepFailed
from tests.unit.fakes.fake_host import FakeHost

PATH = f"{STATE}/counter"


def counter(**options: Any) -> StateFile[int]:
    return StateFile(
        PATH,
        shape={"count": int},
        is_valid=lambda fields: fields["count"] >= 0,
        decode=lambda fields: fields["count"],
        encode=lambda count: {"count": count},
        if_lost="it restarts at 0",
        **options,
    )


def test_only_none_removes_the_file() -> None:
    host, file = FakeHost({}), counter()
    file.save(host, 0)
    saved = host.file(PATH)
    assert saved is not None
    assert saved.text == '{\n "version": 1,\n "count": 0\n}\n'
    assert saved.mode == 0o600
    assert file.read(host) == 0
    file.save(host, None)
    assert file.read(host) is None


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", StepFailed),
        ('{"version": 1}', StepFailed),
        ('{"version": 1, "count": -1}', StepFailed),
        ('{"version": true, "count": 1}', StepFailed),
        ('{"version": 2}', NewerState),
    ],
)
def test_an_unusable_file_is_an_error_unless_it_is_disposable(text: str, error: type[StepFailed]) -> None:
    host = FakeHost({PATH: text})
    with pytest.raises(error, match=f"{PATH} .*it restarts at 0") as raised:
        counter().read(host)
    assert raised.type is error
    assert not raised.value.retryable
    assert counter(disposable=True).read(host) is None


def test_a_file_in_a_directory_is_reported_by_its_own_path() -> None:
    host = FakeHost({f"{PATH}/a": "", f"{PATH}/.b.new": ""})
    (file,) = counter(names=VISIBLE_NAMES).files(host)
    with pytest.raises(StepFailed, match=f"{PATH}/a is not"):
        file.read(host)
