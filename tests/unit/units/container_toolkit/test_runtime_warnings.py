# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The waits and warnings for a runtime's setup that only the site can complete."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.fakes.container_host import DROP_IN, PACKAGED, RUNTIME
from tests.unit.fakes.promises import check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.units.container_toolkit.test_site_runtimes import host_with


@pytest.mark.parametrize(("version", "warns"), [("1.7.24", True), ("2.1.9", False)])
def test_the_removal_warns_of_a_drop_in_that_hides_later_edits(version, warns):
    host = host_with({}, containerd=version)
    converge_unit(UNIT, host, {})
    assert (DROP_IN in str(converge_unit(UNIT, host, None).warnings)) is warns


@pytest.mark.parametrize("settings", [{}, {"defaultRuntime": True, "cdiOnly": True}])
def test_the_nvidia_runtime_gets_crios_own_crun(settings):
    host = host_with({"/usr/libexec/crio/crun": ""}, crio="1.31.0")
    del host.programs["crun"]
    assert check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    assert 'runtimes = ["runc", "crun", "/usr/libexec/crio/crun"]\n' in host.text(RUNTIME)
    second_pass_is_quiet(UNIT, host, settings)


def test_a_crun_in_the_path_needs_no_setting():
    host = host_with({"/usr/libexec/crio/crun": ""}, crio="1.31.0")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.text(RUNTIME) == PACKAGED


def test_a_crun_in_another_place_has_to_be_named():
    host = host_with({"/opt/crio/crun": ""}, crio="1.31.0")
    del host.programs["crun"]
    [wait] = converge_unit(UNIT, host, {}).pending
    assert "neither runc nor crun" in wait.message
    host.put(RUNTIME, '[nvidia-container-runtime]\nruntimes = ["/opt/crio/crun"]\n')
    assert converge_unit(UNIT, host, {}).state == "converged"


@pytest.mark.parametrize("name", ["defaultRuntime", "cdiOnly"])
def test_a_setting_that_misses_dockers_snap_waits(name):
    host = host_with({"/snap/bin/docker": ""}, containerd="2.1.9")
    assert converge_unit(UNIT, host, {}).state == "converged"
    [wait] = converge_unit(UNIT, host, {name: True}).pending
    assert f"so {name} does not reach it" in wait.message
    assert converge_unit(UNIT, host, {name: True, "runtimes": ["containerd"]}).state == "converged"


@pytest.mark.parametrize(
    ("settings", "others", "waits"),
    [
        ({"runtimes": ["containerd"]}, {}, True),
        ({"defaultRuntime": True}, {}, True),
        ({}, {}, False),
        ({"runtimes": ["containerd", "docker"], "defaultRuntime": True}, {"docker": "28.5.2"}, False),  # Docker's own
    ],
)
def test_a_setting_for_a_containerd_without_cri_waits(settings, others, waits):
    config = "/etc/containerd/config.toml"
    host = host_with({config: 'disabled_plugins = ["cri"]\n'}, containerd="1.7.27", **others)
    converge_unit(UNIT, host, settings)
    assert ("Cannot configure containerd" in str(converge_unit(UNIT, host, settings).pending)) is waits
    if waits:
        host.put(config, "")
        outcome = converge_unit(UNIT, host, settings)
        assert outcome.state == "converged"
        assert outcome.warnings == ()
        assert host.text(DROP_IN) is not None
