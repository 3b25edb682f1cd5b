# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reasons not to start. Nothing here changes a host."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path

from testinfra.host import Host

from extensions.molecule.hardware.machine import BOOT_ID, count_pci_gpus
from tests.manual import units_of

ALLOCATION = "hardware_test"
FIRST_DOCKER_WITH_CDI = 25
APPLIED = "/var/lib/bcd-hostconfig/applied.json"
# The process names of schedulers, virtual machines and Podman's containers.
WORKLOAD_PROGRAMS = re.compile(r"(?m)^(?:kubelet|kubelite|k3s.*|slurmd|qemu-system.*|qemu-kvm|kvm|conmon)$")


class Refused(Exception):
    """The message names the problem and the fix."""


def confirmed_host(environment: Mapping[str, str]) -> str:
    """Return the host's ssh name, which its owner must have given twice."""
    name = environment.get("BCD_HARDWARE_HOST", "")
    if not name:
        raise Refused("No host is named. Set BCD_HARDWARE_HOST to the ssh name of a spare GPU host.")
    if not re.fullmatch(r"(\w[\w.-]*@)?\w[\w.-]*", name):
        raise Refused(
            f"Invalid BCD_HARDWARE_HOST {name!r}: use one NAME or USER@NAME, and put a port in ~/.ssh/config."
        )
    if environment.get("BCD_HARDWARE_CONFIRM") != name:
        raise Refused(
            f"This test installs a driver and system updates on {name}, restarts its Docker, repartitions a GPU and "
            f"reboots it. To allow that, set BCD_HARDWARE_CONFIRM={name}."
        )
    return name


def check_host(host: Host) -> None:
    """Raise Refused unless the host is another machine, has what the test needs, and is idle."""
    _check_login(host)
    if not count_pci_gpus(host):
        raise Refused("The host has no NVIDIA GPU on its PCI bus. Name a host that has one.")
    _check_docker(host)
    _check_units(host)
    _check_containers(host)
    _check_idle(host)


def _check_login(host: Host) -> None:
    try:
        boot = host.run("cat %s", BOOT_ID)
    except RuntimeError as error:  # testinfra's answer to a failure of ssh itself
        raise Refused(f"Cannot log in with ssh, which must work without a prompt: {error.args[0].stderr}") from None
    if boot.failed:
        raise Refused(f"Cannot become root on the host. Allow sudo without a password: {boot.stderr}")
    if Path(BOOT_ID).exists() and boot.stdout == Path(BOOT_ID).read_text(encoding="utf-8"):
        raise Refused("The host is the machine that runs this test, so it cannot be rebooted. Run it from another one.")


def _check_docker(host: Host) -> None:
    version = host.run("docker version --format '{{.Server.Version}}'").stdout.strip()
    major = version.partition(".")[0]
    if not major.isdigit() or int(major) < FIRST_DOCKER_WITH_CDI:
        raise Refused(
            f"The test needs Docker {FIRST_DOCKER_WITH_CDI} or newer, and the host runs {version or 'none'}. "
            "Install it, and run systemctl enable --now docker."
        )
    if host.check_output("docker info --format '{{.DockerRootDir}}'").startswith("/var/snap/"):
        raise Refused("Docker is a snap, whose toolkit bcd does not manage. Install Docker from a package instead.")


def _check_units(host: Host) -> None:
    """Another unit, such as k8s-join or gpu-sharing, shows that the host is no spare one."""
    applied = json.loads(host.run("cat %s", APPLIED).stdout or "{}").get("units", {})
    if others := sorted(applied.keys() - {*units_of("gpus.yml"), "mig-layout"}):
        raise Refused(
            f"bcd manages {', '.join(others)} on the host, so it may be in use. Remove those units, or "
            "run the uninstall playbook, which leaves their settings in place."
        )


def _check_containers(host: Host) -> None:
    if containers := host.check_output("docker ps --format '{{.Names}}'").split():
        raise Refused(f"The host runs containers: {', '.join(containers)}. Stop them, because the test reboots it.")
    query = "docker ps -aq | xargs -r docker inspect --format '{{.Name}} {{.HostConfig.RestartPolicy.Name}}'"
    if names := re.findall(r"(?m)^/(\S+) always$", host.check_output(query)):
        raise Refused(f"The reboot would start {', '.join(names)}. Run docker update --restart=no {' '.join(names)}.")


def _check_idle(host: Host) -> None:
    if programs := set(WORKLOAD_PROGRAMS.findall(host.run("cat /proc/[0-9]*/comm").stdout)):
        raise Refused(f"The host runs {', '.join(sorted(programs))}, so it may get or have workloads. Disable those.")
    if host.run("grep -l 0x10de /sys/bus/pci/drivers/vfio-pci/*/vendor").stdout:
        raise Refused("A GPU is bound to vfio-pci, and the test needs all GPUs on the host. Unbind it.")
    holds = host.run("ls /etc/cdi/bcd-*.json").stdout.split()
    if others := [path for path in holds if path != f"/etc/cdi/bcd-{ALLOCATION}.json"]:
        raise Refused(f"The host has holds, and the test needs all its GPUs: {', '.join(others)}. Release them first.")
    processes = host.run("nvidia-smi --query-compute-apps=pid --format=csv,noheader")
    if processes.succeeded and (pids := processes.stdout.split()):
        raise Refused(f"These processes use a GPU: {', '.join(pids)}. Stop them, because the test reboots the host.")
    if "Enabled" in host.run("nvidia-smi --query-gpu=mig.mode.current --format=csv,noheader").stdout:
        raise Refused("A GPU is in MIG mode, and the test needs whole GPUs. Remove its instances, and turn MIG off.")
