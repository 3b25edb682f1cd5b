# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host on a branch that NVIDIA has ended, with nothing to install."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import support
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.system_update import publish_updates
from tests.unit.lived_in.workstation import Workstation


@pytest.fixture
def host():
    return Workstation()


def reports(site):
    """Return what patch, doctor and status print, each on one line."""
    patch = site.run("patch")
    assert not patch.has_failed, patch.summary
    printed = (patch.printed.splitlines(), doctor_result()["report"], status_result()["report"])
    return [" ".join(" ".join(lines).split()) for lines in printed]


@pytest.mark.slow
def test_patch_doctor_and_status_name_the_rollout_that_ends_their_warning(host, admin, site, monkeypatch):
    old, new = int(host.machine.library[:3]), int(host.next_branch)
    monkeypatch.setattr(support, "SUPPORTED_UNTIL", {old: "2020-06", new: "2099-01"})
    admin.converge({"nvidia-driver": {"branch": "auto", "hold": True}})
    publish_updates(host, driver=False)
    assert_done(site.run("patch"))  # the status repeats the warnings of this update

    for printed in reports(site):
        assert f"NVIDIA has ended driver branch {old}" in printed
        assert f"set branch to {new} on nvidia-driver, without version, and run rollout." in printed
        assert "repository" in printed

    assert_done(site.run("rollout", section={"nvidia-driver": {"branch": str(new), "hold": True}}))
    for printed in reports(site):
        assert "has ended" not in printed
