# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the host with its own programs and /proc. None of bcd's probes is used."""

from __future__ import annotations

import re
from typing import NamedTuple

from testinfra.host import Host

BOOT_ID = "/proc/sys/kernel/random/boot_id"
VERSION_COMMANDS = {
    "OS": '. /etc/os-release; echo "$PRETTY_NAME"',
    "Kernel": "uname -rm",
    "Driver": "head -n 1 /proc/driver/nvidia/version | grep -oE 'NVIDIA [^.]*[.][0-9.]+'",
    "GPUs": 'names=$(nvidia-smi --query-gpu=name --format=csv,noheader) && echo "$names" | sort | uniq -c',
    "Toolkit": "nvidia-ctk --version | head -n 1",
    "Docker": "docker version --format '{{.Server.Version}}'",
}


class Gpu(NamedTuple):
    """A row of nvidia-smi. `mig_mode` is Enabled, Disabled, or [N/A] for a GPU without MIG."""

    uuid: str
    driver: str
    mig_mode: str


def list_gpus(host: Host) -> list[Gpu]:
    rows = host.check_output("nvidia-smi --query-gpu=uuid,driver_version,mig.mode.current --format=csv,noheader")
    return [Gpu(*row.split(", ")) for row in rows.splitlines()]


def count_pci_gpus(host: Host) -> int:
    devices = host.check_output("for it in /sys/bus/pci/devices/*; do echo $(cat $it/vendor $it/class); done")
    return devices.count("0x10de 0x03")  # NVIDIA's display controllers


def smallest_mig_profile(host: Host, uuid: str) -> tuple[str, int] | None:
    """Return the profile's name and how many instances fit, or None if nvidia-smi lists no profiles."""
    table = host.run("nvidia-smi mig -lgip -i %s", uuid).stdout
    row = re.search(r"MIG (\d+g\.\d+gb) +\d+ +\d+/(\d+)", table)
    return (row[1], int(row[2])) if row else None


def list_mig_devices(host: Host) -> list[str]:
    """Return the profile of each MIG device."""
    return re.findall(r"MIG (\S+) +Device", host.check_output("nvidia-smi -L"))


def list_container_gpus(host: Host, image: str, option: str) -> list[str]:
    """Return the UUIDs that nvidia-smi shows in a container with this option of `docker run`."""
    shown = host.check_output("docker run --rm --network=none %s %s nvidia-smi -L", option, image)
    return re.findall(r"UUID: (GPU-[\w-]+)", shown)


def read_versions(host: Host) -> dict[str, str]:
    return {name: " ".join(host.run(command).stdout.split()) or "none" for name, command in VERSION_COMMANDS.items()}
