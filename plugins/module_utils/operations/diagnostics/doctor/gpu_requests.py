# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's checks that containers get the GPUs that they request and keep them, and their probes."""

from __future__ import annotations

from collections.abc import Iterator

from ....engine.host import Host
from ....nvidia.cdi.probe import vendor_specs
from ....nvidia.cdi.spec import device_names
from ....nvidia.skip import lacks_gpu
from ....system import docker
from ....system.systemd.probe import is_active
from ....tenants.device_rules import cut_off_containers
from ....tenants.gpu_requests import non_cdi_users
from ....units.container_toolkit.cdi_only import AFFECTED, USE_CDI, describe_users
from ....units.container_toolkit.cdi_spec import STAMP
from ....units.container_toolkit.config import CONFIG, is_cdi_only
from ....units.container_toolkit.embedded import missing_runtime_warnings
from ....units.container_toolkit.gpus_hook import cgroup_warnings, hook_failures, is_in_user_namespace
from .state import OK, WARNING, CheckResult, GpuRequests, Snapshot

REOPEN = "Converge container-toolkit with cdiOnly: false"


def probe_gpu_requests(host: Host) -> GpuRequests:
    """Find the ways to request a GPU that give none."""
    if lacks_gpu(host):
        return GpuRequests()
    names = [name for _path, spec, _error in vendor_specs(host) if spec for name in device_names(spec)]
    lacks_indexes = bool(names) and host.exists(STAMP) and not any(name[0].isdigit() for name in names)
    warnings = cgroup_warnings(host)
    if host.which("nvidia-ctk"):
        warnings += missing_runtime_warnings(host)
    if not is_cdi_only(host.read(CONFIG) or ""):
        return GpuRequests(lacks_indexes=lacks_indexes, warnings=(*warnings, *hook_failures(host)))
    runs_docker = host.which("dockerd") is not None and is_active(host, f"{docker.SERVICE}.service")
    docker_lacks_cdi = runs_docker and docker.reads_cdi(host.ask(docker.CDI_QUERY)) is False
    return GpuRequests(True, non_cdi_users(host), docker_lacks_cdi, lacks_indexes, warnings)


def gpu_requests(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that nobody depends on a way to request a GPU that the host has lost."""
    observed = snapshot.gpu_requests
    if observed.users:
        yield CheckResult(
            WARNING,
            f"These start without a GPU, because {CONFIG} accepts only CDI: {describe_users(observed.users)}. "
            f"{REOPEN}, then restart them.",
        )
    elif observed.is_cdi_only:
        yield CheckResult(OK, f"Containers get GPUs only through CDI. For {AFFECTED}, set cdiOnly: false.")
    if observed.docker_lacks_cdi:
        yield CheckResult(
            WARNING,
            f"Docker's containers get no GPU: {CONFIG} accepts only CDI, and the running Docker has CDI off. {REOPEN}.",
        )
    for warning in observed.warnings:
        yield CheckResult(WARNING, warning)
    if observed.lacks_indexes:
        yield CheckResult(
            WARNING,
            "The CDI spec lacks names such as nvidia.com/gpu=0. Converge container-toolkit with cdi: true to add them.",
        )


def probe_cut_off(host: Host) -> tuple[str, ...]:
    """Name the containers that a reload of systemd cuts off. In a user namespace, systemd applies no device rules."""
    return () if is_in_user_namespace(host) else cut_off_containers(host)


def daemon_reload(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the running containers keep their GPUs when systemd reloads."""
    if snapshot.cut_off_by_reload:
        yield CheckResult(
            WARNING,
            f"These containers lose their GPUs at every systemctl daemon-reload, which package updates run too: "
            f'{describe_users(snapshot.cut_off_by_reload)}. They then report "Failed to initialize NVML: Unknown '
            f'Error" until they restart. To prevent that, converge container-toolkit, and recreate them with '
            f"{USE_CDI}.",
        )
