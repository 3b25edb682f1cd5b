# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""k3s and RKE2 are restarted for the nvidia runtime, and a defaultRuntime that reaches no container waits."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.fakes.container_host import OLD
from tests.unit.fakes.containerd_sites import BINARY, OPERATOR_BINARY
from tests.unit.fakes.promises import check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.units.container_toolkit.docker_hosts import tenants_of
from tests.unit.units.container_toolkit.test_container_toolkit import host_with

ON = {"defaultRuntime": True, "cdiOnly": False}
K3S = {"/var/lib/rancher/k3s/agent/kubelet.kubeconfig": ""}
K3S_OPTION = "default-runtime: nvidia in /etc/rancher/k3s/config.yaml"
# For each: its files, the advice, and containerd's file and runtime once the advice is followed.
DISTRIBUTIONS = {
    "k3s": (K3S, K3S_OPTION, "/var/lib/rancher/k3s/agent/etc/containerd/config.toml", "nvidia"),
    "k3s with data-dir": (
        {
            "/etc/rancher/k3s/config.yaml": "data-dir: /data\n",
            "/data/agent/kubelet.kubeconfig": "",
            "/var/lib/kubelet/cpu_manager_state": "",
        },
        K3S_OPTION,
        "/data/agent/etc/containerd/config.toml",
        "nvidia",
    ),
    "k0s": ({"/var/lib/k0s/pki/ca.crt": ""}, "/etc/k0s/containerd.d", "/etc/k0s/containerd.d/gpu.toml", "nvidia"),
    "microk8s": (
        {"/var/snap/microk8s/current/credentials/kubelet.config": ""},
        "containerd-template.toml",
        "/var/snap/microk8s/current/args/containerd.toml",
        "nvidia-container-runtime",
    ),
    "rke2": (
        {"/var/lib/rancher/rke2/agent/kubelet.kubeconfig": ""},
        "default-runtime: nvidia in /etc/rancher/rke2/config.yaml",
        "/var/lib/rancher/rke2/agent/etc/containerd/config.toml",
        "nvidia",
    ),
}


@pytest.mark.parametrize("runtimes", [{}, {"docker": "28.5.2"}], ids=["alone", "beside docker"])
@pytest.mark.parametrize("name", DISTRIBUTIONS)
def test_every_run_names_the_distributions_option_until_it_is_set(name, runtimes):
    files, advice, config, runtime = DISTRIBUTIONS[name]
    host = host_with({**files, config: '# default_runtime_name = "nvidia"\n'}, True, **runtimes)
    for check in (True, False, False):
        outcome = converge_unit(UNIT, host, ON, check=check)
        [wait] = outcome.pending
        assert advice in wait.message
        assert "No container runtime" not in " ".join(outcome.notes)

    host.put(config, f'[plugins."{OLD}".containerd]\n  default_runtime_name = "{runtime}"\n')
    assert converge_unit(UNIT, host, ON).state == "converged"


def test_the_plan_shows_the_wait_before_the_toolkit_is_installed():
    assert K3S_OPTION in str(converge_unit(UNIT, host_with(K3S, False), ON, check=True).pending)


def test_a_default_runtime_only_for_docker_passes_beside_k3s():
    host = host_with(K3S, True, docker="28.5.2")
    assert converge_unit(UNIT, host, {**ON, "runtimes": ["docker"]}).state == "converged"


@pytest.mark.parametrize("option", ["container-runtime-endpoint: /run/containerd/containerd.sock", "docker: true"])
def test_k3s_on_the_hosts_own_runtime_gets_the_default(option):
    files = {**K3S, "/etc/rancher/k3s/config.yaml": f"{option}\n"}
    if "docker" in option:
        files["/run/k3s/cri-dockerd/cri-dockerd.sock"] = ""
    host = host_with(files, True, containerd="1.7.24", docker="28.5.2")
    assert converge_unit(UNIT, host, ON).state == "converged"


@pytest.mark.parametrize(
    ("installed", "settings"),
    [({}, {}), ({"podman": "5.4.0"}, {}), ({"docker": "28.5.2"}, {"runtimes": []})],
    ids=["no runtime", "podman", "none selected"],
)
def test_a_default_runtime_without_a_daemon_waits(installed, settings):
    outcome = converge_unit(UNIT, host_with({}, True, **installed), {**ON, **settings})
    assert "defaultRuntime has no effect" in outcome.pending[0].message


# The tables that pkg/agent/templates of k3s-io/k3s writes for a runtime that it has found, and an older site's own.
CONTAINERD = "plugins.'io.containerd.cri.v1.runtime'.containerd"
NVIDIA_TABLES = [
    f"[{CONTAINERD}.runtimes.'nvidia'.options]\nBinaryName = '{BINARY}'\n",
    f'[plugins."{OLD}".containerd.runtimes."nvidia".options]\nBinaryName = "{BINARY}"\n',
    f"[plugins.cri.containerd.runtimes.nvidia.options]\nBinaryName = '{BINARY}'\n",
]
DROP_INS = "/var/lib/rancher/k3s/agent/etc/containerd/config-v3.toml.d"
DROP_IN = f"{DROP_INS}/50-site.toml"
IMPORTS = f'imports = ["{DROP_INS}/*.toml"]\n'
SERVICE = "k3s.service"
BASE = '{{ template "base" . }}'


def started_without_toolkit(name="k3s", service=SERVICE, **runtimes):
    """Like the real service, it generates its configuration at each start, with the runtime if it finds the program."""
    files, _advice, config, _runtime = DISTRIBUTIONS[name]
    host = host_with({**files, "/run/k3s/containerd/containerd.sock": ""}, False, **runtimes)

    def generate(unit, runs):
        if unit == service and runs:
            found = NVIDIA_TABLES[0] if host.exists("/usr/bin/nvidia-ctk") else ""
            base = f'{IMPORTS}[plugins."{OLD}".containerd.runtimes."nvidia-experimental"]\n{found}'
            host.put(config, (host.text(f"{config}.tmpl") or BASE).replace(BASE, base))

    host.services.listeners.append(generate)
    host.services.add(service, active=True)
    return host, config


def restarts(host, service=SERVICE):
    return host.services.jobs.count(("restart", service))


@pytest.mark.parametrize("runtimes", [{}, {"docker": "28.5.2"}], ids=["alone", "beside docker"])
@pytest.mark.parametrize(
    ("name", "service"),
    [("k3s", "k3s.service"), ("k3s with data-dir", "k3s-agent.service"), ("rke2", "rke2-server.service")],
)
def test_the_service_is_restarted_once_for_the_runtime(name, service, runtimes):
    host, config = started_without_toolkit(name, service, **runtimes)
    assert f"Restart {service}" in str(converge_unit(UNIT, host, {}, check=True).steps)
    outcome = check_is_truthful(UNIT, lambda: host, {})
    assert outcome.state == "converged"
    assert outcome.warnings == ()
    assert NVIDIA_TABLES[0] in host.text(config)
    second_pass_is_quiet(UNIT, host, {})
    assert restarts(host, service) == 1


@pytest.mark.parametrize("table", NVIDIA_TABLES)
def test_a_k3s_with_the_runtime_is_not_restarted(table):
    host, config = started_without_toolkit()
    host.put(config, table)
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert restarts(host) == 0


@pytest.mark.parametrize(("runtimes", "count"), [([], 0), (["docker"], 0), (["containerd"], 1)])
def test_runtimes_selects_k3s_as_containerd(runtimes, count):
    host, _config = started_without_toolkit(docker="28.5.2")
    assert converge_unit(UNIT, host, {"runtimes": runtimes}).state == "converged"
    assert restarts(host) == count


def test_the_restart_obeys_the_limit_and_the_doctor_names_it():
    host, _config = started_without_toolkit()
    [wait] = converge_unit(UNIT, host, {}, max_disruption="none").pending
    assert wait.reason == "HeldBack"
    assert restarts(host) == 0
    assert "systemctl restart k3s.service" in str(diagnose(PredictedHost(host))["findings"])
    converge_unit(UNIT, host, {})
    assert "systemctl restart k3s.service" not in str(diagnose(PredictedHost(host))["findings"])


def test_the_restart_waits_for_a_pod_that_a_new_kubelet_would_fail():
    host, _config = started_without_toolkit()
    pod = tenants_of(host).init_pod()
    [wait] = converge_unit(UNIT, host, {}).pending
    assert wait.reason == "Busy"
    assert pod in wait.message
    assert restarts(host) == 0


def test_a_stopped_k3s_finds_the_runtime_by_itself():
    host, _config = started_without_toolkit()
    host.services.stop(SERVICE)
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert SERVICE not in host.services.active


def test_the_sites_own_template_is_waited_for_without_a_restart():
    host, config = started_without_toolkit()
    host.put(f"{config}.tmpl", "version = 2\n")
    [wait] = converge_unit(UNIT, host, {}).pending
    assert f"Add it to your template {config}.tmpl" in wait.message
    assert wait.in_spec == "failed"
    assert restarts(host) == 0

    host.put(f"{config}.tmpl", f"version = 2\n{NVIDIA_TABLES[1]}")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert restarts(host) == 1


def test_a_template_that_extends_the_base_gets_the_runtime():
    host, config = started_without_toolkit()
    host.put(f"{config}.tmpl", f"{BASE}\n[debug]\n")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert NVIDIA_TABLES[0] in host.text(config)


@pytest.mark.parametrize("template", [None, IMPORTS])
def test_a_runtime_from_a_drop_in_needs_no_restart(template):
    host, config = started_without_toolkit()
    if template:
        host.put(f"{config}.tmpl", template)
    host.put(DROP_IN, f'[{CONTAINERD}]\ndefault_runtime_name = "nvidia"\n{NVIDIA_TABLES[0]}')
    assert converge_unit(UNIT, host, ON).state == "converged"
    assert restarts(host) == 0
    assert "no nvidia runtime" not in str(diagnose(PredictedHost(host))["findings"])


def test_a_drop_in_that_k3s_does_not_import_has_no_effect():
    host, config = started_without_toolkit()
    host.put(config, "version = 3\n")
    host.put(DROP_IN, NVIDIA_TABLES[0])
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert restarts(host) == 1


def test_a_drop_in_from_after_the_start_is_loaded_by_a_restart():
    host, config = started_without_toolkit()
    host.put(f"{config}.tmpl", IMPORTS)
    host.put(DROP_IN, NVIDIA_TABLES[0])
    host.mtimes.update({config: host.time() - 60, DROP_IN: host.time() - 30})
    host.services.listeners.append(lambda _unit, _runs: host.mtimes.update({config: host.time()}))
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert restarts(host) == 1


def test_an_invalid_drop_in_is_named_and_stops_no_other_runtime():
    host, _config = started_without_toolkit(docker="28.5.2")
    host.put(DROP_IN, "[plugins")
    assert converge_unit(UNIT, host, {"runtimes": ["docker"]}).state == "converged"
    assert DROP_IN in converge_unit(UNIT, host, {}).failure.message
    assert restarts(host) == 0


def test_a_drop_in_with_another_default_runtime_wins():
    host, config = started_without_toolkit()
    host.put(config, f'{IMPORTS}[{CONTAINERD}]\ndefault_runtime_name = "nvidia"\n{NVIDIA_TABLES[0]}')
    host.put(DROP_IN, f'[{CONTAINERD}]\ndefault_runtime_name = "crun"\n')
    [wait] = converge_unit(UNIT, host, ON).pending
    assert f"remove default_runtime_name from {DROP_IN}" in wait.message

    host.put(DROP_IN, "")
    assert converge_unit(UNIT, host, ON).state == "converged"


@pytest.mark.parametrize("binary", ["runc", OPERATOR_BINARY])
@pytest.mark.parametrize("in_template", [True, False], ids=["template", "drop-in"])
def test_the_sites_runtime_that_gives_no_gpu_is_named(in_template, binary):
    host, config = started_without_toolkit()
    path = f"{config}.tmpl" if in_template else DROP_IN
    host.put(path, NVIDIA_TABLES[0].replace(BINARY, binary))
    host.services.restart(SERVICE)
    before = restarts(host)
    [wait] = converge_unit(UNIT, host, {}).pending
    assert f"Set its BinaryName to {BINARY} in {path}" in wait.message
    assert f"in {path}" in str(diagnose(PredictedHost(host))["findings"])
    assert restarts(host) == before

    host.put(path, NVIDIA_TABLES[0])
    assert converge_unit(UNIT, host, {}).state == "converged"


@pytest.mark.parametrize(("files", "count"), [([], 1), ([OPERATOR_BINARY], 0)], ids=["gone", "present"])
def test_k3s_is_restarted_if_the_program_that_it_found_is_gone(files, count):
    host, config = started_without_toolkit()
    host.put(config, NVIDIA_TABLES[0].replace(BINARY, OPERATOR_BINARY))
    for path in files:
        host.put(path, "")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert restarts(host) == count


def test_a_restart_without_effect_is_not_repeated():
    host, _config = started_without_toolkit()
    generate = host.services.listeners.pop()
    for _pass in range(2):
        [wait] = converge_unit(UNIT, host, {}).pending
        assert "in the PATH of k3s.service" in wait.message
    assert restarts(host) == 1

    generate(SERVICE, True)
    assert converge_unit(UNIT, host, {}).state == "converged"


def test_a_k3s_that_does_not_start_again_is_not_converged():
    host, _config = started_without_toolkit()
    host.put(host.services.path(SERVICE), "[Service]\nExecStart=/usr/bin/k3s\n")
    host.programs["k3s"] = lambda _host, _argv: Answer(1, "")
    host.services.daemon_reload()
    for _pass in range(2):
        [wait] = converge_unit(UNIT, host, {}).pending
        assert "journalctl -u k3s.service" in wait.message

    host.programs["k3s"] = lambda _host, _argv: Answer(0, "")
    host.services.start(SERVICE)
    assert converge_unit(UNIT, host, {}).state == "converged"
