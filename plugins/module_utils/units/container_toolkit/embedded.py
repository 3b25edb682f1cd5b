# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The containerd of a Kubernetes distribution, which generates that configuration itself.

k3s and RKE2 look for NVIDIA's runtime only when they start. Their pods outlive a restart, like those of containerd.
"""

from __future__ import annotations

import posixpath
import re
from hashlib import sha256
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.step import Effect
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import BcdError
from ...nvidia import gpu_operator
from ...system.containerd.restart import RESTART_TIMEOUT
from ...system.kubernetes.kubelet import Kubelet, find_kubelet
from ...system.kubernetes.layouts import LAYOUTS, RANCHER_SOCKET, SNAP_DATA
from ...system.systemd.model import active_query
from ...system.systemd.probe import is_active
from ...system.systemd.steps import control

K0S_DROP_INS = "/etc/k0s/containerd.d"
RANCHER_RUN_DIR = "/run/k3s"  # of RKE2 too
K3S_ON_DOCKER = f"{RANCHER_RUN_DIR}/cri-dockerd/cri-dockerd.sock"
NVIDIA_IS_DEFAULT = r"""(?m)^[^#\n]*\bdefault_runtime_name"? *= *["']nvidia"""
HAS_NVIDIA = r"""(?m)^[^#\n]*\.["']?runtimes["']?\.["']?nvidia["']?[].]"""
LISTS_RUNTIMES = r'template\s+"base"|\.ExtraRuntimes'  # in a template that gets the runtimes which k3s finds
START_SECONDS = 60.0  # for the configuration to appear, if systemd does not wait for the service
HOW_TO_SET_DEFAULT = {
    "k3s": "set default-runtime: nvidia in /etc/rancher/k3s/config.yaml",
    "rke2": "set default-runtime: nvidia in /etc/rancher/rke2/config.yaml",
    "k0s": f'add the nvidia runtime and default_runtime_name = "nvidia" to a file in {K0S_DROP_INS}',
    "microk8s": f'set default_runtime_name = "nvidia-container-runtime" in {SNAP_DATA}/args/containerd-template.toml',
}


class MissingRuntime(NamedTuple):
    """A running k3s or RKE2 without the nvidia runtime. `template` is the site's, from which `config` is generated."""

    service: str
    config: str
    template: str = ""
    template_text: str = ""

    @property
    def restart_can_help(self) -> bool:
        text = self.template_text
        return not self.template or bool(re.search(LISTS_RUNTIMES, text) or re.search(HAS_NVIDIA, text))


class EmbeddedContainerd(NamedTuple):
    """The containerd that a distribution starts for its pods."""

    distribution: str
    has_nvidia_default: bool
    services: tuple[str, ...] = ()
    missing: MissingRuntime | None = None


def probe_embedded(host: Host) -> EmbeddedContainerd | None:
    """Return None unless the kubelet uses its distribution's own containerd."""
    kubelet = _find_embedding_kubelet(host)
    if kubelet is None:
        return None
    texts = (host.read(path) or "" for path in _config_paths(host, kubelet))
    has_nvidia_default = any(re.search(NVIDIA_IS_DEFAULT, text) for text in texts)
    return EmbeddedContainerd(kubelet.distribution, has_nvidia_default, kubelet.services, _find_missing(host, kubelet))


def plan_embedded(
    builder: PlanBuilder, observed: EmbeddedContainerd, history: History, *, default_runtime: bool
) -> None:
    """Restart k3s or RKE2 if it lacks the nvidia runtime, and wait for what only the site's files can set."""
    name = observed.distribution
    if down := _left_down(observed, history):
        builder.wait("NotReady", f"{UNIT}: {down} has not started since its restart.\nCheck journalctl -u {down}.")
    elif observed.missing:
        _plan_restart(builder, name, observed.missing, history)
    if default_runtime and not observed.has_nvidia_default:
        builder.wait_for_site(
            f"{UNIT}: defaultRuntime does not reach the pods of {name}, which configures its own containerd.\n"
            f"With the toolkit installed, {HOW_TO_SET_DEFAULT[name]}, and restart {name}.\n"
            "If the setting is not for those pods, list the other runtimes in runtimes."
        )


def _plan_restart(builder: PlanBuilder, name: str, missing: MissingRuntime, history: History) -> None:
    """Restart once in a boot, and again after an edit of the template or a restart that has failed."""
    service = missing.service
    attempt = f"{follow_up('restart', service)} {sha256(missing.template_text.encode()).hexdigest()[:12]}"
    is_ineffective = history.tried.get(attempt) == "" or attempt in history.failed_attempts
    if missing.restart_can_help and not is_ineffective:
        effects = (Effect("unknown", missing.config, f"{service} has restarted"),)
        action = f"Restart {service} to add the nvidia runtime"
        step = control("restart", service, action, barrier=True, settle=START_SECONDS, tries=attempt, effects=effects)
        builder.add(step._replace(timeout=RESTART_TIMEOUT))
        return
    fix = f"Check that nvidia-container-runtime is in the PATH of {service}, and restart it"
    may_retry = False
    if not missing.restart_can_help:
        fix = f"Add it to your template {missing.template}"
    elif error := history.tried.get(attempt):
        fix = f"{error.rstrip('.')}. Run again to retry"
        may_retry = True
    builder.wait_for_site(
        f"{UNIT}: {name} has no nvidia runtime for its pods.\n{fix}.\n"
        "If the pods need none, list the other runtimes in runtimes, or set that to [].",
        in_spec="progressing" if may_retry else "failed",
    )


def _left_down(observed: EmbeddedContainerd, history: History) -> str:
    """Return the service that has failed since bcd restarted it, or "". One that was stopped since does not count."""
    for service in observed.services:
        was_restarted = any(attempt.startswith(f"{follow_up('restart', service)} ") for attempt in history.tried)
        if was_restarted and history.ask(active_query(service)).out.strip() in ("failed", "activating"):
            return service
    return ""


def missing_runtime_warnings(host: Host) -> tuple[str, ...]:
    """Warn if k3s or RKE2 runs without the nvidia runtime."""
    observed = probe_embedded(host) if host.exists(RANCHER_RUN_DIR) else None
    if observed is None or observed.missing is None or gpu_operator.is_active(host, gpu_operator.TOOLKIT):
        return ()
    fix = f"Converge container-toolkit, or run systemctl restart {observed.missing.service}."
    if not observed.missing.restart_can_help:
        fix = f"Add it to your template {observed.missing.template}, and restart {observed.missing.service}."
    return (f"{observed.distribution} has no nvidia runtime for its pods. {fix}",)


def _find_missing(host: Host, kubelet: Kubelet) -> MissingRuntime | None:
    if kubelet.runtime_socket != RANCHER_SOCKET:
        return None
    [path] = _config_paths(host, kubelet)
    text = host.read(path)
    if text is None or re.search(HAS_NVIDIA, text):
        return None
    service = next((name for name in kubelet.services if is_active(host, name)), None)
    if service is None:
        return None
    for template in (f"{posixpath.dirname(path)}/config-v3.toml.tmpl", f"{path}.tmpl"):  # the first one wins
        if (template_text := host.read(template)) is not None:
            return MissingRuntime(service, path, template, template_text)
    return MissingRuntime(service, path)


def _find_embedding_kubelet(host: Host) -> Kubelet | None:
    try:
        kubelet = find_kubelet(host)
    except BcdError:  # only messages depend on the answer
        return None
    if kubelet is None or kubelet.distribution not in HOW_TO_SET_DEFAULT:
        return None
    layout = next(layout for layout in LAYOUTS if layout.name == kubelet.distribution)
    if kubelet.runtime_socket != layout.runtime_socket or host.exists(K3S_ON_DOCKER):
        return None
    return kubelet


def _config_paths(host: Host, kubelet: Kubelet) -> list[str]:
    if kubelet.distribution == "microk8s":
        return [f"{SNAP_DATA}/args/containerd.toml"]
    if kubelet.distribution == "k0s":
        drop_ins = [f"{K0S_DROP_INS}/{name}" for name in host.names(K0S_DROP_INS) if name.endswith(".toml")]
        return ["/etc/k0s/containerd.toml", *drop_ins]
    agent_folder = posixpath.dirname(kubelet.kubeconfig)  # data-dir moves it
    return [f"{agent_folder}/etc/containerd/config.toml"]
