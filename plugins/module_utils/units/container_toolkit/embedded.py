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
from ...errors import BcdError, Refused, StepFailed
from ...formats import toml
from ...nvidia import gpu_operator
from ...system.container_runtime import NVIDIA, NVIDIA_RUNTIME_BINARY, is_missing_binary
from ...system.containerd.merge import BINARY_NAME, PLAIN_BINARIES, RUNC, RUNC_TYPES, spellings, table_at
from ...system.containerd.probe import imported_files
from ...system.containerd.restart import RESTART_TIMEOUT
from ...system.kubernetes.kubelet import Kubelet, find_kubelet
from ...system.kubernetes.layouts import LAYOUTS, RANCHER_SOCKET, SNAP_DATA
from ...system.systemd.model import active_query
from ...system.systemd.probe import is_active
from ...system.systemd.steps import control

K0S_DROP_INS = "/etc/k0s/containerd.d"
RANCHER_RUN_DIR = "/run/k3s"  # of RKE2 too
K3S_ON_DOCKER = f"{RANCHER_RUN_DIR}/cri-dockerd/cri-dockerd.sock"
DEFAULT_RUNTIME = r"""(?m)^[^#\n]*\bdefault_runtime_name"? *= *["']([^"']*)"""
HAS_NVIDIA = r"""(?m)^[^#\n]*\.["']?runtimes["']?\.["']?nvidia["']?[].]"""
NVIDIA_BINARY = rf"""{HAS_NVIDIA}[^[]*?(?i:BinaryName)"? *= *["']?([^"'\n]*)"""  # a template is no TOML
LISTS_RUNTIMES = r'template\s+"base"|\.ExtraRuntimes'  # in a template that gets the runtimes which k3s finds
START_SECONDS = 60.0  # for the configuration to appear, if systemd does not wait for the service
HOW_TO_SET_DEFAULT = {
    "k3s": "set default-runtime: nvidia in /etc/rancher/k3s/config.yaml",
    "rke2": "set default-runtime: nvidia in /etc/rancher/rke2/config.yaml",
    "k0s": f'add the nvidia runtime and default_runtime_name = "nvidia" to a file in {K0S_DROP_INS}',
    "microk8s": f'set default_runtime_name = "nvidia-container-runtime" in {SNAP_DATA}/args/containerd-template.toml',
}


Files = dict[str, str]  # the text by path, in containerd's order


class MissingRuntime(NamedTuple):
    """A running k3s or RKE2 without a working nvidia runtime.

    `config` is the file that it generates, and `inputs` the text of the site's template and drop-ins. `edit` is the
    change to one of those without which a restart cannot help.
    """

    service: str
    config: str
    inputs: str = ""
    edit: str = ""


class EmbeddedContainerd(NamedTuple):
    """The containerd that a distribution starts for its pods."""

    distribution: str
    has_nvidia_default: bool
    services: tuple[str, ...] = ()
    missing: MissingRuntime | None = None
    other_default: str = ""  # the drop-in that sets another default runtime


def probe_embedded(host: Host) -> EmbeddedContainerd | None:
    """Return None unless the kubelet uses its distribution's own containerd. Raises StepFailed for invalid TOML."""
    kubelet = _find_embedding_kubelet(host)
    if kubelet is None:
        return None
    files = {path: text for path in _config_paths(host, kubelet) if (text := host.read(path)) is not None}
    if kubelet.runtime_socket != RANCHER_SOCKET or not files:
        return EmbeddedContainerd(kubelet.distribution, _has_nvidia_default(files), kubelet.services)
    [(config, text)] = files.items()
    try:
        drop_ins = {file.path: file.text for file in imported_files(host, config, text)}
    except Refused as error:  # which would also stop the other runtimes
        raise StepFailed(error.message) from None
    files.update(drop_ins)
    started = host.modified(config) or 0  # it is generated at each start
    loaded = {path: files[path] for path in files if not started < (host.modified(path) or 0) <= host.time()}
    source, default = _default_runtime(drop_ins)
    return EmbeddedContainerd(
        kubelet.distribution,
        _has_nvidia_default(files) and _has_nvidia_default(loaded),
        kubelet.services,
        _find_missing(host, kubelet, files, loaded),
        other_default="" if default.startswith(NVIDIA) else source,
    )


def _default_runtime(files: Files) -> tuple[str, str]:
    """Return the last file that names a default runtime, and that name. Both are "" if none does."""
    found = [(path, name) for path, text in files.items() for name in re.findall(DEFAULT_RUNTIME, text)]
    return found[-1] if found else ("", "")


def _has_nvidia_default(files: Files) -> bool:
    return _default_runtime(files)[1].startswith(NVIDIA)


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
        fix = HOW_TO_SET_DEFAULT[name]
        if observed.other_default:
            fix += f", remove default_runtime_name from {observed.other_default}"
        builder.wait_for_site(
            f"{UNIT}: defaultRuntime does not reach the pods of {name}, which configures its own containerd.\n"
            f"With the toolkit installed, {fix}, and restart {name}.\n"
            "If the setting is not for those pods, list the other runtimes in runtimes."
        )


def _plan_restart(builder: PlanBuilder, name: str, missing: MissingRuntime, history: History) -> None:
    """Restart once in a boot, and again after an edit of the site's files or a restart that has failed."""
    service = missing.service
    attempt = f"{follow_up('restart', service)} {sha256(missing.inputs.encode()).hexdigest()[:12]}"
    is_ineffective = history.tried.get(attempt) == "" or attempt in history.failed_attempts
    if not (missing.edit or is_ineffective):
        effects = (Effect("unknown", missing.config, f"{service} has restarted"),)
        action = f"Restart {service} to add the nvidia runtime"
        step = control("restart", service, action, barrier=True, settle=START_SECONDS, tries=attempt, effects=effects)
        builder.add(step._replace(timeout=RESTART_TIMEOUT))
        return
    fix = f"Check that nvidia-container-runtime is in the PATH of {service}, and restart it"
    may_retry = False
    if missing.edit:
        fix = f"{missing.edit}, and restart {service}"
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
    if observed.missing.edit:
        fix = f"{observed.missing.edit}, and restart {observed.missing.service}."
    return (f"{observed.distribution} has no nvidia runtime for its pods. {fix}",)


def _find_missing(host: Host, kubelet: Kubelet, files: Files, loaded: Files) -> MissingRuntime | None:
    """`files` begins with the generated one, and `loaded` omits the drop-ins that have changed since the start."""
    source, binary = _nvidia_binary(files)
    works_after_restart = _gives_gpus(host, binary)
    if works_after_restart and _gives_gpus(host, _nvidia_binary(loaded)[1]):
        return None
    service = next((name for name in kubelet.services if is_active(host, name)), None)
    if service is None:
        return None
    config, *drop_ins = files
    template, text = _read_template(host, config)
    missing = MissingRuntime(service, config, "".join((text, *(files[path] for path in drop_ins))))
    set_binary = f"Set its {BINARY_NAME} to {NVIDIA_RUNTIME_BINARY} in"
    if works_after_restart:
        return missing
    if source in drop_ins:
        return missing._replace(edit=f"{set_binary} {source}")
    if re.search(HAS_NVIDIA, text):
        is_corrected = _gives_gpus(host, "".join(re.findall(NVIDIA_BINARY, text)[-1:]))
        return missing if is_corrected else missing._replace(edit=f"{set_binary} {template}")
    if template and not re.search(LISTS_RUNTIMES, text):
        return missing._replace(edit=f"Add it to your template {template}")
    return missing


def _read_template(host: Host, config: str) -> tuple[str, str]:
    """Return the path and the text of the site's template. Both are "" if it has none."""
    for path in (f"{posixpath.dirname(config)}/config-v3.toml.tmpl", f"{config}.tmpl"):  # the first one wins
        if (text := host.read(path)) is not None:
            return path, text
    return "", ""


def _nvidia_binary(files: Files) -> tuple[str, str]:
    """Return the last file that names the nvidia runtime's program, and that program. Both are "" if none does."""
    found = ("", "")
    for path, text in files.items():
        plugins = table_at(toml.parse(text, path), "plugins") or {}
        for plugin in plugins:
            runtime = table_at(plugins, plugin, "containerd", "runtimes", NVIDIA) or {}
            options = table_at(runtime, "options") or {}
            shim = str(runtime.get("runtime_type") or RUNC)
            if not shim.startswith(RUNC_TYPES):  # which has no such option
                found = (path, shim)
            elif keys := spellings(options, BINARY_NAME):
                found = (path, str(options[keys[-1]]))
    return found


def _gives_gpus(host: Host, binary: str) -> bool:
    return posixpath.basename(binary) not in PLAIN_BINARIES and not is_missing_binary(host, binary)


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
