# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files of the vfio unit: the boot service with its script, and the libvirt hook."""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.file_steps import HEADER
from ...installation import EXIT_START_REFUSED, SCRIPT
from ...nvidia.pci import BUS, NVIDIA, VFIO_SCRIPT
from ...nvidia.vfio import Taken

SERVICE, WANTED_BY = "bcd-vfio.service", "sysinit.target"
HOOK = "/etc/libvirt/hooks/qemu.d/bcd"

# Only these two services load drivers early, and a device with driver_override refuses every other driver.
SERVICE_TEXT = f"""{HEADER}[Unit]
Description=GPUs for virtual machines on vfio-pci
DefaultDependencies=no
Before=systemd-modules-load.service systemd-udev-trigger.service {WANTED_BY}

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutStartSec=2min
ExecStart=/bin/sh {VFIO_SCRIPT}

[Install]
WantedBy={WANTED_BY}
"""

BIND_FUNCTION = f"""status=0

driver_of() {{
    basename "$(readlink "$1/driver")"
}}

# bind ADDRESS DRIVER
bind() {{
    device={BUS}/$1
    if [ "$(cat "$device/vendor")" != {NVIDIA} ]; then
        echo "$1 is not an NVIDIA device any more." >&2
        return 1
    fi
    echo "$2" >"$device/driver_override" && modprobe "$2" || return
    if [ "$(driver_of "$device")" = nvidia ]; then
        # The initramfs has loaded the driver. Unbinding a GPU that is open hangs, but unloading only fails.
        for module in nvidia_drm nvidia_modeset nvidia_uvm nvidia_peermem nvidia; do
            [ ! -e "/sys/module/$module" ] || rmmod "$module" || return
        done
    fi
    case $(driver_of "$device") in
    "$2") return ;;
    nvidia) return 1 ;;
    ?*) echo "$1" >"$device/driver/unbind" ;;
    esac
    echo "$1" >"/sys/bus/pci/drivers/$2/bind"
}}

"""

# Any other failure, such as a missing program, must not keep virtual machines from starting.
HOOK_TEXT = f"""#!/bin/sh
{HEADER}[ "$2" = prepare ] || exit 0
timeout 120 {SCRIPT} libvirt-hook >&2
[ $? -ne {EXIT_START_REFUSED} ]
"""


def render_script(gpus: Iterable[Taken]) -> str:
    """Return the boot script. A device that fails does not stop the others."""
    lines = sorted(f"bind {address} {driver} || status=1\n" for gpu in gpus for address, driver in gpu.drivers.items())
    return f"{HEADER}{BIND_FUNCTION}{''.join(lines)}exit $status\n"
