# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the parts of the container toolkit's setup that are already as bcd would make them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...errors import BcdError
from ...formats import toml
from ...nvidia.cdi.boot_order import VENDOR_SERVICE
from ...nvidia.packages.repositories import toolkit_repository
from ...system.container_runtime import NVIDIA, installed
from ...system.containerd.merge import cri_of, default_runtime
from ...system.distribution import distribution
from ...system.docker import CONFIG as DOCKER_CONFIG
from ...system.docker import daemon_option
from ...system.packages.gathering import gather_locks, gather_repository
from ...system.packages.locks import packages_with_locks
from . import crio, docker
from .config import CONFIG, ENVIRONMENT, OUTPUT, is_cdi_only
from .device_links import DEV_CHAR, UDEV_RULE
from .embedded import probe_embedded
from .gpus_hook import describe_rejected_mode
from .locks import PACKAGES, installed_names
from .plan import PROGRAM, SOURCE
from .probe import crio_files
from .spec_path import WATCH


def gather(host: Host, applied: Applied) -> Findings:
    """Propose CDI, each runtime and the default one, the locks and the source, if the toolkit is installed."""
    findings = Findings(harmless=(UDEV_RULE, DEV_CHAR, VENDOR_SERVICE, WATCH))
    if not host.exists(PROGRAM) and host.which("nvidia-ctk") is None:
        return findings
    has_cdi = applied is not None and applied.get("cdi") is not False
    if has_cdi:  # these are already bcd's to keep up to date
        findings = findings._replace(harmless=(*findings.harmless, ENVIRONMENT, OUTPUT))
    cdi = Part("cdi", {"cdi": True, "cdiOnly": False})
    if describe_rejected_mode(host):
        cdi = Part("cdi", {"cdi": True})
    if is_cdi_only(host.read(CONFIG) or ""):
        cdi = Part("cdi and cdiOnly", {"cdi": True, "cdiOnly": True}, adds_to_applied=has_cdi)
    runtimes = (Part(name, {"runtimes": [name]}) for name in installed(host))
    proposed = ("hold", "version", "cdiOnly", "forceCdiOnly", "defaultRuntime")
    kept = {name: value for name, value in (applied or {}).items() if name not in proposed}
    findings = findings._replace(base={**kept, "cdi": False, "runtimes": []}, parts=(cdi, *runtimes))
    return findings.plus(_gather_default_runtime(host, applied), *_gather_packages(host, applied))


def _gather_packages(host: Host, applied: Applied) -> Iterator[Findings]:
    """The last applied settings are the site's choice of a source, so that then needs no note."""
    if not distribution(host).is_known:
        return
    packages = packages_with_locks(host, PACKAGES, SOURCE.unit)
    yield gather_locks(packages, installed_names(packages), applied)
    if applied is None:
        yield gather_repository(host, SOURCE, toolkit_repository(packages.distribution), packages)
    elif "version" in applied:
        yield Findings((Part("version", {"version": applied["version"]}),))


def _gather_default_runtime(host: Host, applied: Applied) -> Findings:
    """The setting covers every runtime of the unit, so the plan rejects it if only some have that default."""
    findings = Findings()
    embedded = probe_embedded(host)
    if embedded and embedded.has_nvidia_default:
        reason = f"Set it in the configuration of {embedded.distribution} on a new host."
        findings = Findings(notes=(left_out(f"the default runtime of {embedded.distribution}", reason),))
    runtimes = [name for name in installed(host) if _default_runtime(host, name) == NVIDIA]
    if not runtimes:
        return findings
    settings = {"defaultRuntime": True, "runtimes": runtimes} if applied is None else {"defaultRuntime": True}
    return findings._replace(parts=(Part("defaultRuntime", settings, adds_to_applied=True),))


def _default_runtime(host: Host, runtime: str) -> object:
    """Return the runtime's configured default, or None."""
    with suppress(BcdError, ValueError, AttributeError):  # the runtime's own part reports an invalid configuration
        if runtime == "docker":
            config = json.loads(host.read(DOCKER_CONFIG) or "{}")
            return daemon_option(host, "--default-runtime") or config.get(docker.DEFAULT_KEY)
        if runtime == "containerd":
            dump = toml.parse(host.ask(("containerd", "config", "dump")).out, "containerd's configuration")
            return default_runtime(cri_of(dump) or {})
        if runtime == "crio":
            return crio.configured_default(crio_files(host))
    return None
