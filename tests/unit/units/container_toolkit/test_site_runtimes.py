# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The site's own settings of containerd and CRI-O stay. tests/real has the same sites on the real containerd."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.runtimes import (
    check_runtimes,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.gpu.model import Machine
from tests.unit.fakes import containerd_sites as sites
from tests.unit.fakes.container_host import CONFIG, DROP_IN, ContainerHost, containerd, read_toml
from tests.unit.fakes.promises import check_is_truthful, converge_unit, lines, second_pass_is_quiet

VERSIONS = ("1.7.24", "2.1.9")
OUR_HEADER = f"# For container-toolkit.\n{sites.VERSION}"
POD_CGROUP = "/sys/fs/cgroup/kubepods/cgroup.procs"
CRIO = "/etc/crio/crio.conf.d/99-zz-bcd-nvidia.conf"
CRIO_SITE = "/etc/crio/crio.conf.d/10-crio.conf"
CONMON = 'monitor_path = "/usr/libexec/crio/conmon"\n'
CRIO_NVIDIA = f'[crio.runtime.runtimes.nvidia]\nruntime_path = "{sites.BINARY}"\nruntime_type = "oci"\n'


def host_with(files, **runtimes):
    return ContainerHost(Machine.from_products(["H100-80GB"]), runtimes, files)


def converge(host):
    outcome = check_is_truthful(UNIT, lambda: host, {})
    assert outcome.failure is None
    second_pass_is_quiet(UNIT, host, {})
    assert check_runtimes(host) == ()
    return outcome


def runtimes(host):
    return host.cri()["containerd"]["runtimes"]


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("site", sites.SITES)
def test_existing_runtimes_are_unchanged(version, site):
    host = host_with(sites.SITES[site], containerd=version)
    before = runtimes(host)
    converge(host)
    assert {name: runtimes(host)[name] for name in before} == before
    assert "nvidia" in before or runtimes(host)["nvidia"]["options"]["SystemdCgroup"] is True


@pytest.mark.parametrize("options", ['binaryName = "/usr/bin/runc"', f'binaryName = "{sites.OPERATOR_BINARY}"'])
def test_a_runtime_that_cannot_give_a_gpu_is_completed(options):
    host = host_with({CONFIG: sites.VERSION + sites.RUNC + sites.runtime("nvidia", options)}, containerd="2.1.9")
    converge(host)
    wanted = {"BinaryName": sites.BINARY, "binaryName": sites.BINARY, "SystemdCgroup": True}
    assert runtimes(host)["nvidia"]["options"] == wanted


def test_a_repair_does_not_turn_the_systemd_driver_off():
    own = sites.runtime("nvidia", f'BinaryName = "{sites.BINARY}", SystemdCgroup = false')
    files = {CONFIG: sites.VERSION + sites.IMPORTS + sites.RUNC + own, DROP_IN: OUR_HEADER + sites.nvidia()}
    host = host_with(files, containerd="2.1.9")
    converge(host)
    assert runtimes(host)["nvidia"]["options"]["SystemdCgroup"] is True
    assert host.restarts == []


def test_a_redundant_drop_in_is_removed_without_a_restart():
    host = host_with({**sites.SITES["nvidia-ctk drop-in"], DROP_IN: OUR_HEADER + sites.nvidia()}, containerd="2.1.9")
    assert check_runtimes(host) == ()
    converge(host)
    assert host.text(DROP_IN) is None
    assert host.restarts == []


@pytest.mark.slow
def test_a_new_password_that_the_drop_in_hides_is_named_but_not_shown():
    host = host_with(sites.SITES["kubespray"], containerd="1.7.24")
    converge_unit(UNIT, host, {})
    assert host.files[DROP_IN].mode == 0o600
    host.put(CONFIG, host.text(CONFIG).replace(sites.PASSWORD, "rotated"))
    [finding] = check_runtimes(host)
    assert "changes registry.configs.registry.example.auth.password and restarts" in finding.message
    assert f"Update {DROP_IN} (changes registry.configs.registry.example.auth.password)" in lines(converge(host))


def test_a_first_configuration_keeps_the_driver_of_a_cgroupfs_kubelet():
    host = host_with({POD_CGROUP: ""}, containerd="2.1.9")
    converge_unit(UNIT, host, {})
    assert [runtime["options"]["SystemdCgroup"] for runtime in runtimes(host).values()] == [False, False]


def test_the_doctor_finds_a_kubelet_with_the_other_driver():
    host = host_with({}, containerd="1.7.24")
    converge(host)
    host.put(POD_CGROUP, "")
    [finding] = check_runtimes(host)
    assert "the kubelet uses cgroupfs" in finding.message


def test_containerd_2_4_has_cdi_without_the_key():
    def without_key(host, argv):
        answer = containerd(host, argv)
        return answer._replace(out=re.sub(r".*enable_cdi.*\n", "", answer.out))

    host = host_with({CONFIG: "version = 3\n"}, containerd="2.4.0")
    host.programs["containerd"] = without_key
    assert converge_unit(UNIT, host, {"runtimes": ["containerd"]}).state == "converged"
    assert "nvidia" in runtimes(host)
    assert "enable_cdi" not in host.text(DROP_IN)


def test_a_new_crio_runtime_uses_the_conmon_of_the_default_runtime():
    """Without it, CRI-O does not start: nvidia-container-toolkit#681."""
    packaged = f'[crio.runtime]\ndefault_runtime = "crun"\n[crio.runtime.runtimes.crun]\n{CONMON}'
    host = host_with({CRIO_SITE: packaged}, crio="1.31.0")
    assert f"Write {CRIO} (changes runtimes.nvidia)" in lines(converge(host))
    assert read_toml(host.text(CRIO), CRIO) == read_toml(CRIO_NVIDIA + CONMON, CRIO)


def test_the_sites_crio_runtime_is_restored():
    own = '[crio.runtime]\ncdi_spec_dirs = ["/run/cdi"]\n' + CRIO_NVIDIA.replace(sites.BINARY, sites.WRAPPER) + CONMON
    host = host_with({CRIO_SITE: own, CRIO: CRIO_NVIDIA, sites.WRAPPER: ""}, crio="1.31.0")
    [finding] = check_runtimes(host)
    assert "runtimes.nvidia.monitor_path, runtimes.nvidia.runtime_path" in finding.message
    converge(host)
    assert read_toml(host.text(CRIO), CRIO) == {"crio": {"runtime": {"cdi_spec_dirs": ["/run/cdi", "/etc/cdi"]}}}
    assert host.restarts == ["crio"]


def test_a_crio_runtime_whose_program_is_gone_is_completed():
    """CRI-O ignores such a runtime, or does not start if it is the default: ValidateRuntimes in pkg/config."""
    host = host_with({CRIO_SITE: CRIO_NVIDIA.replace(sites.BINARY, sites.OPERATOR_BINARY) + CONMON}, crio="1.31.0")
    converge(host)
    assert read_toml(host.text(CRIO), CRIO) == read_toml(CRIO_NVIDIA + CONMON, CRIO)
    assert host.restarts == ["crio"]


@pytest.mark.parametrize("files", [{}, {CRIO_SITE: CRIO_NVIDIA}], ids=["new", "configured"])
@pytest.mark.parametrize("state", ["failed", "activating"])  # its service has Restart=on-failure
def test_a_failing_crio_is_waited_for(state, files):
    host = host_with(files, crio="1.31.0")
    host.services.state["crio.service"] = state
    for check in (True, False, False):
        [wait] = converge_unit(UNIT, host, {}, check=check).pending
        assert "journalctl -u crio" in wait.message
        assert "systemctl restart crio" in wait.message

    host.ask(("systemctl", "restart", "crio.service"))
    assert converge_unit(UNIT, host, {}).state == "converged"


def test_a_failed_crio_on_a_docker_server_is_a_leftover():
    host = host_with({}, crio="1.31.0", docker="28.5.2")
    host.services.state["crio.service"] = "failed"
    assert converge(host).state == "converged"


def test_a_stopped_crio_stays_stopped():
    host = host_with({}, crio="1.31.0")
    host.services.stop("crio.service")
    assert converge(host).state == "converged"
    assert "crio" not in host.running


@pytest.mark.parametrize(
    ("runtime", "settings", "state"),
    [
        ("containerd", {}, "converged"),
        ("containerd", {"runtimes": ["crio"]}, "progressing"),
        ("crio", {}, "progressing"),
        ("crio", {"runtimes": []}, "converged"),
    ],
)
def test_a_failed_crio_counts_if_the_kubelet_or_the_settings_name_it(runtime, settings, state):
    kubelet = {
        "/etc/kubernetes/kubelet.conf": "",
        "/var/lib/kubelet/kubeadm-flags.env": f"--container-runtime-endpoint=unix:///run/{runtime}/{runtime}.sock\n",
        "/run/containerd/containerd.sock": "",
    }
    host = host_with(kubelet, crio="1.31.0", containerd="2.1.9")
    host.services.state["crio.service"] = "failed"
    assert converge_unit(UNIT, host, settings).state == state


def fail_to_start(host, service, is_broken):
    def fail(unit, runs):
        if unit == f"{service}.service" and runs and is_broken():
            host.services.state[unit] = "failed"

    host.services.listeners.append(fail)


def test_a_crio_that_does_not_start_runs_without_the_drop_in_until_its_files_change():
    host = host_with({}, crio="1.31.0")
    fail_to_start(host, "crio", lambda: host.exists(CRIO) and not host.exists(CRIO_SITE))
    assert converge_unit(UNIT, host, {}).failure
    assert "crio" in host.running
    again = converge_unit(UNIT, host, {})
    assert "did not start" in again.failure.message
    assert not again.changed
    host.put(CRIO_SITE, f"[crio.runtime.runtimes.crun]\n{CONMON}")
    converge(host)
    assert host.exists(CRIO)


def test_a_docker_that_the_restart_left_down_is_never_converged():
    host = host_with({"/broken": ""}, docker="26.1.5")
    fail_to_start(host, "docker", lambda: host.exists("/broken"))
    assert converge_unit(UNIT, host, {}).failure
    assert converge_unit(UNIT, host, {}).failure
    del host.files["/broken"]
    assert converge_unit(UNIT, host, {}).failure is None
    assert "docker" in host.running


def test_containerds_logged_structures_stay_out_of_the_error():
    host = host_with({}, containerd="2.1.9")
    host.breaks = lambda _host: "dies" if host.exists(DROP_IN) else ""
    host.programs["journalctl"] = lambda _host, _argv: Answer(0, 'level=fatal msg="bad config {Auth:hunter2}"\n')
    outcome = converge_unit(UNIT, host, {})
    assert "bad config" in outcome.failure.message
    assert "hunter2" not in str(outcome)
