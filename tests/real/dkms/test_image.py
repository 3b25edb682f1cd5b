# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install Debian's driver into an image, on a builder that has no GPU and runs another kernel."""

from __future__ import annotations

import os
import shutil
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from tests.real.dkms.debian import Debian
from tests.real.dkms.host import PROGRAMS, REAL_PATHS, RealCommands

pytestmark = pytest.mark.matrix


class Builder(RealCommands):
    def __init__(self, debian):
        super().__init__("debian", {}, debian, PROGRAMS, (*REAL_PATHS, "/boot/"))
        self.files = {path: file for path, file in self.files.items() if not path.startswith("/sys/")}
        self.put("/proc/sys/kernel/osrelease", os.uname().release)

    def in_root(self, *argv):
        return super().in_root("env", *(f"{name}={value}" for name, value in self.environment.items()), *argv)


def test_the_driver_is_built_for_the_images_kernel(tmp_path, monkeypatch):
    debian = Debian(tmp_path)
    host = Builder(debian)
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    monkeypatch.setattr(session, "host_lock", lambda *_: nullcontext())
    params = {"units": {"nvidia-driver": {"version": debian.driver, "open": True}}, "target": "image"}

    result = section_result(params, False)

    assert "msg" not in result
    assert debian.check("dkms status") == f"nvidia-current-open/{debian.driver}, {debian.kernel}, x86_64: installed\n"
    assert debian.check("dpkg --audit") == ""
    assert any("Load" in line for line in result["deferred"])
    assert not host.loaded
    assert not section_result(params, False)["changed"]
    shutil.rmtree(tmp_path)
