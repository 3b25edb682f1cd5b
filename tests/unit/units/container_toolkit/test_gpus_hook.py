# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run sets no-cgroups where docker run --gpus needs it, and names a mode of the site that breaks it.

Sources: cmd/nvidia-container-runtime-hook and internal/modifier of NVIDIA/nvidia-container-toolkit 1.17.8 and 1.18.0.
"""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose, propose
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify.run import Options, verify
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.gpu.model import Machine
from tests.unit.fakes.container_host import PACKAGED, RUNTIME, ContainerHost
from tests.unit.fakes.promises import check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.units.container_toolkit.docker_hosts import OPEN, docker_host

CDI_MODE = PACKAGED.replace('mode = "auto"', 'mode = "cdi"')
NO_CGROUPS = PACKAGED.replace("-cli]\n", "-cli]\nno-cgroups = true\n")
LXC = "         0     100000      65536\n"
METAL = "         0          0 4294967295\n"


def site(config, uid_map=METAL, docker="28.5.2", default="runc", toolkit="1.18.1"):
    host = docker_host(docker)
    host.machine.toolkit = toolkit
    host.put(RUNTIME, config)
    host.put("/proc/1/uid_map", uid_map)
    host.programs["nvidia-cdi-hook"] = host.programs["nvidia-ctk"]
    info = host.programs["docker"]
    answers = {"{{.ServerVersion}}": Answer(0, docker), "{{.DefaultRuntime}}": Answer(0, default)}
    host.programs["docker"] = lambda _host, argv: answers.get(argv[-1]) or info(host, argv)
    return host


def warnings(host, settings=OPEN):
    """Return the warnings of a converged pass, which the plan and the doctor must share."""
    assert converge_unit(UNIT, host, settings).state == "converged"
    printed = converge_unit(UNIT, host, settings).warnings
    assert converge_unit(UNIT, host, settings, check=True).warnings == printed
    findings = [it for it in diagnose(PredictedHost(host))["findings"] if it["check"] == "gpu-requests"]
    assert [it["message"] for it in findings if it["level"] != "ok"] == list(printed)
    return printed


def test_the_cdi_mode_is_named_until_it_is_changed():
    host = site(CDI_MODE)
    [warning] = warnings(host, {})
    assert f'{RUNTIME} has mode = "cdi". Set mode = "auto"' in warning
    assert host.text(RUNTIME) == CDI_MODE
    host.put(RUNTIME, PACKAGED)
    assert warnings(host) == ()


def test_a_request_to_allow_the_hook_waits_for_the_mode():
    host = site(CDI_MODE)
    [wait] = converge_unit(UNIT, host, OPEN).pending
    assert 'Set mode = "auto"' in wait.message
    host.put(RUNTIME, PACKAGED)
    assert warnings(host) == ()


def test_a_host_with_the_cdi_mode_is_gathered_with_its_spec():
    converge_unit(UNIT, host := site(CDI_MODE), {})
    settings, _notes = choose(UNIT, host, propose(UNIT, host, None), None)
    assert settings["cdi"] is True
    assert converge_unit(UNIT, host, settings).state == "converged"


@pytest.mark.parametrize("options", [{}, {"default": "nvidia", "toolkit": "1.17.8"}])
def test_a_user_namespace_gets_no_cgroups_and_is_never_advised_against_it(options):
    host = site(PACKAGED, LXC, **options)
    assert "Converge container-toolkit to set no-cgroups" in str(diagnose(PredictedHost(host))["findings"])
    check_is_truthful(UNIT, lambda: host, {})
    assert host.text(RUNTIME) == NO_CGROUPS
    second_pass_is_quiet(UNIT, host, {})
    assert warnings(host) == ()
    assert "no-cgroups" not in str(verify(host, Options())["checks"])


def test_no_cgroups_is_set_in_the_pass_that_installs_the_toolkit():
    host = ContainerHost(Machine.from_products(["H100-80GB"]), {"docker": "28.5.2"}, toolkit=False)
    host.put("/proc/1/uid_map", LXC)
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.text(RUNTIME) == NO_CGROUPS


def test_a_stopped_docker_gets_no_cgroups_too():
    host = site(PACKAGED, LXC)
    host.services.stop("docker.service")
    converge_unit(UNIT, host, {})
    assert host.text(RUNTIME) == NO_CGROUPS


def test_the_variable_and_no_cgroups_are_allowed_together():
    variable = "accept-nvidia-visible-devices-envvar-when-unprivileged"
    host = site(f"{variable} = false\n{PACKAGED}", LXC)
    assert check_is_truthful(UNIT, lambda: host, OPEN).state == "converged"
    assert host.text(RUNTIME) == f"{variable} = true\n{NO_CGROUPS}"


def test_a_host_outside_a_user_namespace_keeps_its_cgroups():
    assert warnings(host := site(PACKAGED)) == ()
    assert host.text(RUNTIME) == PACKAGED


@pytest.mark.parametrize("options", [{"docker": "29.2.0"}, {"default": "nvidia"}], ids=str)
@pytest.mark.parametrize(("config", "uid_map"), [(CDI_MODE, METAL), (PACKAGED, LXC)], ids=["mode", "lxc"])
def test_a_docker_that_does_not_use_the_hook_is_not_warned(config, uid_map, options):
    assert warnings(host := site(config, uid_map, **options)) == ()
    assert host.text(RUNTIME) == config


def test_a_hook_that_ignores_the_mode_is_not_warned():
    assert warnings(site(f"{CDI_MODE}[nvidia-container-runtime-hook]\nskip-mode-detection = true\n")) == ()


def test_a_site_that_allows_only_cdi_is_not_warned():
    assert warnings(site(CDI_MODE, LXC), {"cdiOnly": True}) == ()
