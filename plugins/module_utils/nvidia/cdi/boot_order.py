# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install a service that refreshes CDI specs at boot, after the GPUs are set up and before their containers start.

Nothing requires such a service, so its failure stops no runtime. It never waits for nvidia-cdi-refresh, which some
toolkits order after multi-user.target: systemd would break that cycle by dropping a job, possibly Docker's.

Quadlets and a site's own units have arbitrary names, and are usually written after the last pass. So a systemd
generator finds them at each boot, by the devices that they name.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...engine.step import remove
from ...system.systemd.model import SYSTEMD_RUN_DIR, UnitFile
from ...system.systemd.probe import probe_unit_file
from ...system.systemd.steps import enable_managed
from ..boot_service import KUBELETS, MIG_SERVICE, WANTED_BY, early_services, not_before, render_boot_service

VENDOR_SERVICE = "bcd-cdi.service"
USERS = (*KUBELETS, "snap.docker.dockerd.service", "bcd-agent.service", "bcd-device-plugin.service")
# A shell script. The driver's nodes appear on first use, and nvidia-ctk omits those that do not exist yet.
CREATE_NODES = (
    "nvidia-smi -L; "
    "[ -e /sys/module/nvidia_modeset ] && nvidia-modprobe -m; "
    "[ ! -e /dev/nvidia-uvm ] && nvidia-modprobe -u -c 0; "
    "[ ! -e /dev/nvidia-uvm ] && [ -e /dev/nvidiactl ] && "
    "nvidia-ctk system create-device-nodes --control-devices --load-kernel-modules"
)
# A .kube file has its devices in the file that Yaml= names.
GENERATOR = r"""#!/bin/sh
{header}# Orders the Quadlets and services that need {service} after it.
grep -RlsE -D skip '{pattern}|^Yaml=' /etc/containers/systemd /usr/share/containers/systemd /etc/systemd/system |
while read -r file; do
    case $file in *.d/*.conf) file=${{file%.d/*}} ;; esac
    case $file in *.container | *.kube | *.service) ;; *) continue ;; esac
    name=$(grep -s '^ServiceName=' "$file" | tail -n 1 | cut -d = -f 2)
    [ -n "$name" ] || name=$(basename "${{file%.*}}")
    mkdir -p "$1/$name.service.d"
    printf '[Unit]\nAfter={service}\n' >"$1/$name.service.d/{service}.conf"
done
"""
# Docker before 28.2 applies restart policies before it has loaded its CDI driver, and never tries again (moby#49989).
# This part of the generator adds a service that starts exactly the containers that failed so.
DOCKER_RETRY = r"""
mkdir -p "$1/docker.service.wants"
ln -sf ../bcd-docker-retry.service "$1/docker.service.wants/"
cat >"$1/bcd-docker-retry.service" <<'END'
[Unit]
Description=Start the containers that Docker tried to restart before it had loaded CDI
After=docker.service
DefaultDependencies=no
[Service]
Type=oneshot
TimeoutStartSec=5min
ExecStart=/bin/sh -c 'docker ps --quiet --filter status=exited | \
    xargs -r docker inspect --format "{{.Id}} {{.HostConfig.RestartPolicy.Name}} {{.State.Error}}" | \
    grep -E "^[0-9a-f]+ (always|unless-stopped|on-failure) could not select device driver .cdi." | \
    cut -d " " -f 1 | xargs -r docker start'
END
"""


class OrderedService(NamedTuple):
    """A service's unit file and generator, and whether systemd is PID 1."""

    unit: UnitFile = UnitFile(VENDOR_SERVICE, WANTED_BY)
    generator: File | None = None
    has_systemd: bool = False
    early: frozenset[str] = frozenset()  # see early_services


def generator_path(name: str) -> str:
    return f"/etc/systemd/system-generators/{name.removesuffix('.service')}-generator"


def probe_ordered_service(host: Host, name: str) -> OrderedService:
    """Read the service's files, without running a program."""
    unit = probe_unit_file(host, name, WANTED_BY)
    return OrderedService(unit, host.file(generator_path(name)), host.exists(SYSTEMD_RUN_DIR), early_services(host))


def render_ordered_service(
    description: str, lines: Iterable[str], after: tuple[str, ...] = (), condition: str = ""
) -> str:
    """Return the unit file. A process that hangs in the driver ignores signals, so systemd hardly waits for it."""
    return render_boot_service(
        description, ("TimeoutStopSec=5", *lines), USERS, (MIG_SERVICE, *after), condition, minutes=2
    )


def plan_ordered_service(builder: PlanBuilder, service: OrderedService, text: str, pattern: str) -> None:
    """Keep the service, ahead of the units whose files match the regular expression. This needs no daemon-reload."""
    unit = service.unit
    script = GENERATOR.format(header=HEADER, service=unit.name, pattern=pattern) + DOCKER_RETRY
    ensure_file(builder, generator_path(unit.name), script, service.generator, mode=0o755)
    ensure_file(builder, unit.path, not_before(text, service.early), unit.file)
    if not unit.enabled:
        builder.add(enable_managed(unit))


def remove_ordered_service(builder: PlanBuilder, service: OrderedService) -> None:
    unit = service.unit
    if unit.enabled:
        builder.add(remove(unit.link, f"Disable {unit.name}"))
    ensure_absent(builder, unit.path, unit.file)
    ensure_absent(builder, generator_path(unit.name), service.generator)
