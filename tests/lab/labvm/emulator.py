# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""How QEMU is called: the machine's shape, and a bounded probe for an accelerator that really boots a kernel."""

from __future__ import annotations

import os
import subprocess
import tempfile
import time
from pathlib import Path

QEMU = "qemu-system-x86_64"
NODES = 2
CPUS_PER_NODE = 2
# 1 GiB pages reserved at boot come from whole, untouched gigabytes: a node needs more of them than a test asks for.
# Memory is taken from this machine only as the guest touches it (about 0.5 GiB after a boot).
MEMORY_PER_NODE_MIB = 5 * 1024

KVM = ("-accel", "kvm", "-cpu", "host")
# What is off would only slow the emulation down: measured, a boot takes a seventh less and a Python start a quarter.
# One thread runs the processors in turn: with one each and fewer cores than that, they spin for the one that has none.
TCG = (
    "-accel",
    "tcg,thread=single",
    "-cpu",
    "max,la57=off,avx=off,avx2=off,xsave=off,smap=off,smep=off,pku=off,umip=off,erms=off,fsrm=off",
)

# A PCIe root port, which has ACS, and below it two functions that no driver takes.
ROOT_PORT, BELOW_ROOT_PORT = "0000:00:10.0", ("0000:01:00.0", "0000:01:00.1")
PCIE = (
    *("-device", "pcie-root-port,id=rp0,chassis=1,addr=0x10,hotplug=off"),
    *("-device", "pci-testdev,bus=rp0,addr=0.0,multifunction=on"),
    *("-device", "pci-testdev,bus=rp0,addr=0.1"),
)

PROBE_LIMIT = 8.0
# Printed once the kernel has its processors, memory and initcalls; without a root it then panics and reboots.
PROBE_MARKER = b"Kernel panic - not syncing: VFS"
PROBE_FAILURES = (b"KVM internal error", b"Assertion", b"error:")


def shape() -> tuple[str, ...]:
    """The arguments that make the machine what its guest sees, less accelerator, disk and network."""
    count = NODES * CPUS_PER_NODE
    argv = [
        "-nodefaults",
        "-no-user-config",
        "-display",
        "none",
        "-vga",
        "none",
        "-M",
        "q35,kernel-irqchip=split,sata=off,smbus=off,usb=off,vmport=off",
        "-smp",
        f"{count},sockets={NODES},cores={CPUS_PER_NODE}",
        "-m",
        str(NODES * MEMORY_PER_NODE_MIB),
    ]
    for node in range(NODES):
        first = node * CPUS_PER_NODE
        argv += [
            "-object",
            f"memory-backend-ram,id=m{node},size={MEMORY_PER_NODE_MIB}M",
            "-numa",
            f"node,nodeid={node},cpus={first}-{first + CPUS_PER_NODE - 1},memdev=m{node}",
        ]
    return (*argv, "-device", "intel-iommu", "-device", "virtio-rng-pci", *PCIE)


def devices(disk: Path, port: int, console: Path) -> tuple[str, ...]:
    """Return the arguments for the disk, the console, and a network that carries only ssh."""
    return (
        "-drive",
        f"file={disk},if=virtio,format=raw,cache=unsafe",
        "-nic",
        f"user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:22",
        "-chardev",
        f"file,id=console,path={console},append=on",
        "-serial",
        "chardev:console",
    )


def accelerator(kernel: Path) -> tuple[str, ...]:
    """Return KVM if the kernel boots under it, else emulation. Nested machines may offer a /dev/kvm that fails."""
    return KVM if os.access("/dev/kvm", os.R_OK | os.W_OK) and kvm_boots(kernel) else TCG


def kvm_boots(kernel: Path, limit: float = PROBE_LIMIT) -> bool:
    """Boots the kernel under KVM without a disk and waits for its own words, at most `limit` seconds."""
    with tempfile.TemporaryDirectory(prefix="bcd-lab-kvm-") as name:
        output = Path(name) / "output"
        argv = (
            QEMU,
            "-nodefaults",
            "-no-user-config",
            "-display",
            "none",
            *KVM,
            "-M",
            "q35,kernel-irqchip=split",
            "-smp",
            "2",
            "-m",
            "512",
            "-no-reboot",
            "-serial",
            f"file:{name}/console",
            "-kernel",
            str(kernel),
            "-append",
            "console=ttyS0 panic=-1",
        )
        with output.open("wb") as stream:
            child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=stream, stderr=stream)
        try:
            return _reaches_marker(child, Path(name) / "console", output, time.monotonic() + limit)
        finally:
            child.kill()
            child.wait()


def _reaches_marker(child: subprocess.Popen[bytes], console: Path, output: Path, end: float) -> bool:
    while time.monotonic() < end:
        ended = child.poll() is not None
        if console.exists() and PROBE_MARKER in console.read_bytes():
            return True
        if ended or any(word in output.read_bytes() for word in PROBE_FAILURES):
            return False
        time.sleep(0.1)
    return False
