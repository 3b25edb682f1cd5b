# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The versions under comparison."""

from __future__ import annotations

import pytest

from tests.compat.marks import newest_in_ci
from tests.compat.versions import CHECKOUT, RELEASES, Version, extract_release

# The simulator caches compiled code here by its source text, so all versions share the folder.
COMPILED = ".build/compiled"


@pytest.fixture(scope="session", params=newest_in_ci(RELEASES))
def release(request, tmp_path_factory):
    scratch = tmp_path_factory.mktemp("release")
    source = extract_release(request.param, scratch / "source")
    (CHECKOUT / COMPILED).mkdir(parents=True, exist_ok=True)
    (source / ".build").mkdir()
    (source / COMPILED).symlink_to(CHECKOUT / COMPILED)
    version = Version(source, scratch, CHECKOUT / "tests/compat/release.cfg", request.param)
    # A simulated host cannot write bytecode next to the simulator's code, and would recompile it on every call.
    version.python("-m", "compileall", "-q", "-x", r"/test_\w+\.py$", "tests/sim", "tests/gpu", "tests/cluster")
    return version


@pytest.fixture(scope="session")
def current(tmp_path_factory):
    return Version(CHECKOUT, tmp_path_factory.mktemp("current"), CHECKOUT / "ansible.cfg")
