# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A file that decides what root does is trusted only if no other account could have written it."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.root_config import read_root_file
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from tests.unit.fakes.fake_host import FakeHost

PATH = "/var/lib/bcd-hostconfig/join-record.json"


def test_a_file_owned_by_root_is_read() -> None:
    assert read_root_file(FakeHost({PATH: "{}"}), PATH) == "{}"
    assert read_root_file(FakeHost(), PATH) is None


@pytest.mark.parametrize("seen", [File("{}", 0o664), File("{}", 0o602), File("{}", uid=1000), File("", regular=False)])
def test_a_file_that_others_could_have_written_is_refused(seen: File) -> None:
    host = FakeHost()
    host.files[PATH] = seen
    with pytest.raises(Refused, match=f"^{PATH} must be a regular file root owns that no one else can write$"):
        read_root_file(host, PATH)


def test_a_symbolic_link_is_refused() -> None:
    with pytest.raises(Refused, match="must be a regular file root owns"):
        read_root_file(FakeHost({"/root/x": "{}"}, links={PATH: "/root/x"}), PATH)


@pytest.mark.parametrize("directory", ["/", "/var", "/var/lib", "/var/lib/bcd-hostconfig"])
@pytest.mark.parametrize("there", [True, False])
def test_a_parent_directory_that_others_can_write_is_refused(directory: str, there: bool) -> None:
    host = FakeHost({PATH: "{}"} if there else {})
    for seen in (File("", 0o775, regular=False), File("", 0o757, regular=False), File("", 0o755, 1000, regular=False)):
        host.files[directory] = seen
        with pytest.raises(Refused) as raised:
            read_root_file(host, PATH)
        assert raised.value.message == (
            f"{directory} is not a directory only root can write, and {PATH} controls the actions of root. Make root "
            "its owner, and remove write permission for group and others."
        )
    host.files[directory] = File("", 0o755, regular=False)
    assert read_root_file(host, PATH) == ("{}" if there else None)
