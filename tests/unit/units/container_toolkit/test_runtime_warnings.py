# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The warnings about a runtime's setup that only the site can complete."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.fakes.container_host import DROP_IN, RUNTIME
from tests.unit.fakes.promises import converge_unit
from tests.unit.units.container_toolkit.test_site_runtimes import host_with


@pytest.mark.parametrize(("version", "warns"), [("1.7.24", True), ("2.1.9", False)])
def test_the_removal_warns_of_a_drop_in_that_hides_later_edits(version, warns):
    host = host_with({}, containerd=version)
    converge_unit(UNIT, host, {})
    assert (DROP_IN in str(converge_unit(UNIT, host, None).warnings)) is warns


def test_crios_own_crun_has_to_be_named():
    host = host_with({"/usr/libexec/crio/crun": ""}, crio="1.31.0")
    assert "neither runc nor crun" in str(converge_unit(UNIT, host, {}).warnings)
    host.put(RUNTIME, '[nvidia-container-runtime]\nruntimes = ["/usr/libexec/crio/crun"]\n')
    assert "neither runc nor crun" not in str(converge_unit(UNIT, host, {}).warnings)


@pytest.mark.parametrize(
    ("settings", "others", "warns"),
    [
        ({"runtimes": ["containerd"]}, {}, True),
        ({"defaultRuntime": True}, {}, True),
        ({}, {}, False),
        ({"runtimes": ["containerd", "docker"], "defaultRuntime": True}, {"docker": "28.5.2"}, False),  # Docker's own
    ],
)
def test_a_setting_for_a_containerd_without_cri_is_a_warning(settings, others, warns):
    config = "/etc/containerd/config.toml"
    host = host_with({config: 'disabled_plugins = ["cri"]\n'}, containerd="1.7.27", **others)
    converge_unit(UNIT, host, settings)
    assert ("Skipped containerd" in str(converge_unit(UNIT, host, settings).warnings)) is warns
    if warns:
        host.put(config, "")
        outcome = converge_unit(UNIT, host, settings)
        assert outcome.state == "converged"
        assert outcome.warnings == ()
        assert host.text(DROP_IN) is not None
