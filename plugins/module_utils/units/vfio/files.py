# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files of the vfio unit: the boot service with its script, the libvirt hook, and the scripts that a pass runs."""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.file_steps import HEADER
from ...installation import EXIT_START_REFUSED, SCRIPT
from ...nvidia.pci import BUS, NVIDIA, VFIO_SCRIPT
from ...nvidia.vfio import Taken

SERVICE = "bcd-vfio.service"
WANTED_BY = "sysinit.target"
RELOAD_LIBVIRT = "reload libvirt"  # a follow-up: it looks for hooks only when it starts or reloads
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

# The serial number is the PCI Express extended capability 3. Those form a list from offset 256 of the configuration
# space: a header has the ID in its low 16 bits and the next offset in its high 12. A lost device reads as all ones.
IDENTITY_FUNCTION = f"""# dword ADDRESS OFFSET
dword() {{
    dd if="{BUS}/$1/config" bs=4 skip=$(($2 / 4)) count=1 status=none | od -An -tx4 | tr -d ' '
}}

# identity ADDRESS: print the device ID, and the serial number if the device has one
identity() {{
    serial='' at=256 left=480
    while [ $at -ge 256 ] && [ $((left -= 1)) -ge 0 ]; do
        header=$(dword "$1" $at)
        case $header in
        '' | ffffffff) break ;;
        ????0003) serial=-$(dword "$1" $((at + 8)))$(dword "$1" $((at + 4))) ;;
        esac
        at=$((0x$header >> 20))
    done
    echo "$(cat "{BUS}/$1/device")$serial"
}}

"""

# Takes the node of an IOMMU group, and addresses. Unbinding a device asks its guest to give it up. But the kernel lets
# only one user have a group, through its node or a device's, so no guest has it or gets it while the node is open here.
UNBIND_SCRIPT = (
    '[ ! -e "$1" ] || exec 3<"$1"; shift; '
    f'for address; do echo "$address" >"{BUS}/$address/driver/unbind" || exit; done'
)

BIND_FUNCTION = f"""status=0

# is_gpu ADDRESS IDENTITY
is_gpu() {{
    found=$(identity "$1")
    [ "$found" != "$2" ] || return 0
    echo "$1 is not the recorded GPU: its identity is '$found', not '$2'. Converge the vfio unit." >&2
    status=1
    return 1
}}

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
    blocks = []
    for gpu, drivers, identity in sorted(gpus, key=lambda taken: taken.gpu.pci):
        binds = "".join(f"    bind {address} {drivers[address]} || status=1\n" for address in sorted(drivers))
        blocks.append(f"if is_gpu {gpu.pci} {identity}; then\n{binds}fi\n")
    return f"{HEADER}{IDENTITY_FUNCTION}{BIND_FUNCTION}{''.join(blocks)}exit $status\n"
