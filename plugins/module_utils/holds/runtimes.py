# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether a new hold has to wait for Docker, whose daemon enables CDI only when it starts."""

from __future__ import annotations

from ..engine.host import Host
from ..engine.plan import History
from ..engine.unit_names import CONTAINER_TOOLKIT
from ..formats.version import release_in
from ..nvidia.cdi.spec import highest_cdi_version
from ..system.container_runtime import versions
from ..system.docker import CDI_QUERY, reads_cdi
from ..system.systemd.probe import is_active
from ..units.container_toolkit.config import ACCEPT_VARIABLE, CONFIG, parse_toolkit_config


def docker_obstacle(host: Host, history: History) -> str:
    """Return why the running Docker could not give a container a hold, and the fix; or "".

    A Docker that is not meant to have CDI can use the env file, for as long as the toolkit accepts its variable.
    """
    toolkit = history.applied.get(CONTAINER_TOOLKIT)
    named = (toolkit or {}).get("runtimes")
    release = release_in(versions(host).get("docker", ""))
    if not release or (named is not None and "docker" not in named):
        return ""
    is_closed = parse_toolkit_config(host.read(CONFIG) or "").get(ACCEPT_VARIABLE) is False
    supports_cdi = bool(highest_cdi_version("docker", release))
    awaits_cdi = supports_cdi and toolkit is not None and toolkit.get("cdi") is not False
    if not (is_closed or awaits_cdi) or not is_active(host, "docker.service"):
        return ""
    if not supports_cdi:
        return "This Docker does not support CDI. Upgrade it, or set cdiOnly: false in container-toolkit."
    if reads_cdi(host.ask(CDI_QUERY)) is not False:
        return ""
    if awaits_cdi:
        return "The running Docker has CDI off. Restart Docker, or stop its containers, and converge again."
    return "The running Docker has CDI off. Converge container-toolkit with cdi: true."


def has_other_runtime(host: Host, history: History) -> bool:
    """Return whether another runtime could use a hold. Docker brings a containerd, which counts only if it is used."""
    names = {name for name, text in versions(host).items() if highest_cdi_version(name, release_in(text) or ())}
    named = history.applied.get(CONTAINER_TOOLKIT, {}).get("runtimes") or ()
    if "containerd" in names and ("containerd" in named or host.which("nerdctl") or host.which("kubelet")):
        return True
    return "podman" in names or "crio" in names
