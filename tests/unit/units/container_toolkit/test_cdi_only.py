# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Closing the other ways than CDI is guarded, announced and reversible. tests/real/docker has Docker's own files."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.entry.helper import helped
from tests.unit.fakes import hold_host
from tests.unit.fakes.container_host import DAEMON, PACKAGED, RUNTIME, read_toml
from tests.unit.fakes.promises import check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.fakes.tenants import POD_CGROUP, UID, start_container, start_process
from tests.unit.units.container_toolkit.docker_hosts import (
    ALL,
    CLOSED,
    CONFIGURED,
    GPUS_ALL,
    OPEN,
    VOID,
    create_container,
    docker_host,
    tenants_of,
)

VARIABLE = "accept-nvidia-visible-devices-envvar-when-unprivileged"
MOUNTS = "accept-nvidia-visible-devices-as-volume-mounts"
BY_CDI = {"DeviceRequests": [{"Driver": "cdi", "DeviceIDs": ["nvidia.com/gpu=0"]}]}


def is_open(host):
    return read_toml(host.text(RUNTIME), RUNTIME).get(VARIABLE, True)


def waits_for(host):
    users = converge_unit(UNIT, host, CLOSED).extra_results.get("non_cdi_users", [])
    assert is_open(host) == bool(users)
    return users


@pytest.mark.parametrize("version", ["26.1.5", "28.5.2"])
@pytest.mark.parametrize("check", [True, False])
def test_an_unused_host_is_closed_last_and_with_a_warning(version, check):
    host = docker_host(version)
    done = converge_unit(UNIT, host, CLOSED, check=check)
    assert done.pending == ()
    assert done.steps[-1][:2] == (f"Allow GPU requests only through CDI in {RUNTIME}", "service")
    assert all(words in done.warnings[0] for words in ("--gpus", "--device nvidia.com/gpu=all", "cdiOnly: false"))
    assert is_open(host) == check


def test_a_run_without_disruption_closes_nothing():
    host = docker_host()
    assert [wait.reason for wait in converge_unit(UNIT, host, CLOSED, max_disruption="none").pending] == ["HeldBack"]
    assert is_open(host)


@pytest.mark.parametrize(
    ("host_config", "depends"),
    [
        (GPUS_ALL, True),
        ({"DeviceRequests": [{"Driver": "nvidia", "Count": 1}]}, True),
        ({"Runtime": "nvidia"}, True),
        ({}, False),
        ({"Runtime": "nvidia", **BY_CDI}, False),
        ({"Privileged": True, **GPUS_ALL}, False),
        ({"CapAdd": ["CAP_SYS_ADMIN"], **GPUS_ALL}, False),
    ],
)
def test_a_stopped_docker_container_counts_if_it_needs_the_variable(host_config, depends):
    create_container(host := docker_host(), host_config)
    assert waits_for(host) == (["Docker container llm"] if depends else [])


def test_containers_are_found_under_another_data_root():
    create_container(host := docker_host(), root="/data/docker")
    host.put(DAEMON, '{"data-root": "/data/docker"}')
    assert waits_for(host) == ["Docker container llm"]


def test_a_service_counts_while_its_container_is_removed():
    host = docker_host()
    host.put("/etc/systemd/system/llm.service", "[Service]\nExecStart=/usr/bin/docker run --rm \\\n  --gpus all llm\n")
    host.put("/etc/systemd/system/web.service", "[Service]\nExecStart=/usr/bin/docker run web\n# --gpus all\n")
    assert waits_for(host) == ["llm.service"]


@pytest.mark.parametrize(
    ("environment", "cgroup", "capabilities", "users"),
    [
        (ALL, "/user.slice", "a80425fb", ["container of process 70 (jupyter)"]),
        (ALL, "/user.slice", "1ffffffffff", []),
        (VOID, "/user.slice", "a80425fb", []),
        (VOID, POD_CGROUP, "a80425fb", [f"pod {UID}"]),
        (f"{ALL}\0BCD_ALLOCATION_ID=a", POD_CGROUP, "a80425fb", []),
    ],
)
def test_the_running_containers_of_other_runtimes_count(environment, cgroup, capabilities, users):
    start_container(host := docker_host(), 70, "/dev/nvidia0", mounts=["/usr/lib/libcuda.so.1"], cgroup=cgroup)
    host.put("/proc/70/environ", environment)
    host.put("/proc/70/status", f"CapBnd:\t{capabilities}\n")
    assert waits_for(host) == users


@pytest.mark.parametrize(("strategy", "depends"), [("", True), ("envvar,cdi-cri", True), ("cdi-cri", False)])
def test_nvidias_plugin_counts_until_it_uses_cdi(strategy, depends):
    tenants_of(host := docker_host()).plugin()
    assert waits_for(host) == ["the device plugin of nvidia.com/gpu"]
    start_process(host, 80, "nvidia-device-plugin")
    host.put("/proc/80/environ", strategy and f"DEVICE_LIST_STRATEGY={strategy}")
    assert waits_for(host) == (["NVIDIA's device plugin"] if depends else [])


@pytest.mark.parametrize(("settings", "stays_open"), [(OPEN, True), ({"forceCdiOnly": True}, False)])
def test_each_setting_ends_the_wait(settings, stays_open):
    create_container(host := docker_host())
    [wait] = converge_unit(UNIT, host, CLOSED).pending
    assert "Set cdiOnly: false" in wait.message
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert is_open(host) == stays_open
    second_pass_is_quiet(UNIT, host, settings)


def test_nothing_is_closed_until_docker_has_restarted_by_any_hand():
    tenants_of(host := docker_host("26.1.5")).container()
    assert [wait.reason for wait in converge_unit(UNIT, host, CLOSED).pending] == ["Busy"]
    assert is_open(host)
    host.ask(("systemctl", "restart", "docker"))
    assert converge_unit(UNIT, host, CLOSED).state == "converged"
    assert host.restarts == ["docker"]
    assert not is_open(host)


@pytest.mark.parametrize(("version", "advice"), [("24.0.7", "Upgrade it"), ("26.1.5", "Restart it")])
def test_a_configured_docker_without_cdi_keeps_its_gpus(version, advice):
    host = docker_host(version)
    host.put(DAEMON, json.dumps({**json.loads(CONFIGURED), "features": {"cdi": True}}))
    assert advice in converge_unit(UNIT, host, CLOSED).pending[0].message
    assert is_open(host)


@pytest.mark.parametrize("has_kubelet", [True, False])
def test_an_old_containerd_matters_only_under_a_kubelet(has_kubelet):
    host = docker_host(containerd="1.6.33")
    if has_kubelet:
        hold_host.add_kubelet(host)
    converge_unit(UNIT, host, CLOSED)
    assert is_open(host) == has_kubelet


@pytest.mark.parametrize("text", [CONFIGURED, '{"runtimes": {"nvidia": {"path": "/opt/site/wrapper"}}}'])
def test_a_docker_that_has_cdi_by_default_is_left_alone(text):
    tenants_of(host := docker_host()).container()
    host.put(DAEMON, text)
    assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert host.text(DAEMON) == text
    assert host.text(RUNTIME) == PACKAGED


def test_a_runtime_on_dockers_command_line_is_not_repeated_in_its_file():
    host = docker_host("26.1.5")
    host.remove(DAEMON)
    host.put("/run/docker.pid", "90")
    start_process(host, 90, "dockerd", argv=("--add-runtime", "nvidia=/usr/bin/nvidia-container-runtime"))
    assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert json.loads(host.text(DAEMON)) == {"features": {"cdi": True}}


def harmed_host():
    create_container(host := docker_host("26.1.5"))
    tenants_of(host).container()
    converge_unit(UNIT, host, {"forceCdiOnly": True})
    spec = host.spec()
    host.put("/etc/cdi/nvidia.json", json.dumps({**spec, "devices": spec["devices"][1:]}))
    return host


def test_the_doctor_finds_each_harm_and_its_advice_works():
    def findings():
        return [it["message"] for it in diagnose(PredictedHost(host))["findings"] if it["check"] == "gpu-requests"]

    host = harmed_host()
    docker, indexes, users = findings()
    assert "nvidia.com/gpu=0" in indexes
    assert "Docker has CDI off" in docker
    assert "Docker container llm. Converge container-toolkit with cdiOnly: false" in users
    converge_unit(UNIT, host, OPEN, max_disruption="none")
    assert is_open(host)
    assert findings() == []


@pytest.mark.slow
def test_cdi_false_names_the_way_back():
    host = harmed_host()
    assert "cdiOnly: false" in converge_unit(UNIT, host, {"cdi": False}).warnings[0]
    assert not is_open(host)
    converge_unit(UNIT, host, {"cdi": False, **OPEN})
    assert is_open(host)
    check_is_truthful(UNIT, harmed_host, OPEN)


def test_a_site_that_requests_gpus_by_mounts_keeps_its_policy():
    host, policy = docker_host(), f"{VARIABLE} = false\n{MOUNTS} = true\n"
    host.put(RUNTIME, policy)
    assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert host.text(RUNTIME) == policy


@pytest.mark.parametrize("settings", [{"cdi": False, "cdiOnly": True}, {**OPEN, "forceCdiOnly": True}])
def test_contradicting_settings_are_refused(settings):
    assert converge_unit(UNIT, docker_host(), settings).failure.reason == "Refused"


def test_the_helper_and_the_agent_reopen_only_while_root_consents(monkeypatch):
    host = helped.stand_in(monkeypatch, docker_host())
    converge_unit(UNIT, host, CLOSED)
    closed = host.text(RUNTIME)
    assert "[containers] allow_non_cdi = true" in helped.ask(helped.UNIT, unit=UNIT.name, settings=OPEN)["msg"]
    assert not is_open(host)
    host.put(helped.CONFIG, "[containers]\nallow_non_cdi = true\n")
    helped.ask(helped.SECTION, units={UNIT.name: OPEN})
    assert is_open(host)
    host.put(helped.CONFIG, "")
    host.put(RUNTIME, closed)
    assert "allow_non_cdi" in " ".join(run_agent(host))
    assert not is_open(host)
