# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What the guest's image contains. Most of it is there to save time under emulation."""

from __future__ import annotations

from tests.real.systemd.nvidia_packages import OPEN, PROPRIETARY, Driver

SUITE = "trixie"
HOSTNAME = "lab"

# The fixed address of QEMU's user network: nothing waits for DHCP.
ADDRESS = "10.0.2.15/24"

DISK_BYTES = 6 * 1024**3
PARTITION_START = 1024**2

# `nokaslr` keeps the kernel out of the gigabytes that a boot reservation is to find; `mitigations=off` and
# `no_timer_check` save time under emulation; `net.ifnames=0` lets one unit file name the interface.
# `norandmaps`: the emulator translates a library anew for each address that it is loaded at, so with random ones for
# each process. Without them a shell script such as update-grub takes a third of the time.
KERNEL_ARGUMENTS = (
    "console=ttyS0 loglevel=6 nokaslr mitigations=off no_timer_check random.trust_cpu=on 8250.nr_uarts=1 net.ifnames=0 "
    "norandmaps cryptomgr.notests nowatchdog init_on_alloc=0"
)

PACKAGES = (
    "dbus",
    "grub-pc",
    "initramfs-tools",
    "iproute2",
    "kmod",
    "linux-image-amd64",
    "openssh-server",
    "pciutils",
    "procps",
    "python3",
    "sudo",
    "systemd-sysv",
    "udev",
)

# The parts of an initramfs that this machine boots without; each costs seconds, under emulation, whenever one is made.
# Without udev there is nobody in it who knows a file system by its UUID: the kernel's root is named by its device.
ROOT_DEVICE = "/dev/vda1"
NOT_IN_INITRAMFS = (
    *(f"hooks/{name}" for name in ("dmsetup", "fsck", "keymap", "resume", "thermal", "udev")),
    *("scripts/init-bottom/udev", "scripts/init-top/keymap", "scripts/init-top/udev", "scripts/local-premount/resume"),
)

# The kernel's modules that the image has, with those that they stand on: depmod, which each installation of a module
# runs, reads all there are, and udev loads at each boot whatever fits the machine.
MODULES = (
    *("autofs4", "button", "crc32c_generic", "dm-mod", "ext4", "virtio-rng", "virtio_blk", "virtio_net"),
    *("br_netfilter", "kvm-amd", "kvm-intel", "nouveau", "tun", "vfio-pci", "vfio_iommu_type1", "vhost_net"),
    *("9p", "9pnet_virtio", "crc32_generic", "dummy", "overlay", "rdma_rxe"),
)
# A module of more bytes than this lies there unpacked; the others stay compressed, as Debian has them.
LARGE_MODULE = 60_000

# The bulk of the others is not even installed: the kernel's package runs depmod too.
NO_MODULES = ("sound", "net/wireless", "net/mac80211", "net/bluetooth")
NO_DRIVERS = (
    *("accessibility", "ata", "atm", "bluetooth", "comedi", "firewire", "hid", "hwmon", "iio", "input"),
    *("infiniband/hw", "infiniband/sw/rdmavt", "infiniband/ulp"),
    *("isdn", "leds", "media/common", "media/dvb-core", "media/dvb-frontends", "media/i2c", "media/pci", "media/radio"),
    *("media/tuners", "media/usb", "media/v4l2-core", "message", "mfd", "mmc", "mtd", "net/can", "net/ethernet"),
    *("net/phy", "net/usb", "net/wireless", "nfc", "power", "scsi", "staging", "thermal", "usb", "w1", "watchdog"),
    *("gpu/drm/amd", "gpu/drm/i915", "gpu/drm/radeon", "gpu/drm/xe"),
)

# An initramfs with what this machine's disk needs and nothing else.
INITRAMFS_MODULES = ("virtio_pci", "virtio_blk", "virtio_net", "ext4")

# Units that cost time at boot, or that change the disk or the clock at a moment of their own choice.
MASKED = (
    "apt-daily-upgrade.timer",
    "apt-daily.timer",
    "dev-mqueue.mount",
    "dpkg-db-backup.timer",
    "e2scrub_all.timer",
    "e2scrub_reap.service",
    "fstrim.timer",
    "getty-static.service",
    "getty@tty1.service",
    "grub-common.service",
    "ldconfig.service",
    "modprobe@configfs.service",
    "modprobe@dm_mod.service",
    "modprobe@drm.service",
    "modprobe@efi_pstore.service",
    "modprobe@fuse.service",
    "modprobe@loop.service",
    "proc-sys-fs-binfmt_misc.automount",
    "serial-getty@ttyS0.service",
    "sshd-unix-local.socket",
    "sshd-vsock.socket",
    "sys-fs-fuse-connections.mount",
    "sys-kernel-config.mount",
    "sys-kernel-debug.mount",
    "sys-kernel-tracing.mount",
    "systemd-binfmt.service",
    "systemd-firstboot.service",
    "systemd-hwdb-update.service",
    "systemd-journal-catalog-update.service",
    "systemd-networkd-wait-online.service",
    "systemd-networkd.service",
    "systemd-networkd.socket",
    "systemd-pcrmachine.service",
    "systemd-pcrphase-sysinit.service",
    "systemd-pcrphase.service",
    "systemd-pstore.service",
    "systemd-random-seed.service",
    "systemd-sysusers.service",
    "systemd-timesyncd.service",
    "systemd-tpm2-setup-early.service",
    "systemd-tpm2-setup.service",
    "systemd-udev-load-credentials.service",
    "systemd-update-done.service",
    "systemd-update-utmp.service",
)

# What each daemon-reload, update-grub or login would run, for things that this machine has not.
IDLE_GENERATORS = ("debug", "getty", "hibernate-resume", "rc-local", "run", "ssh", "system-update", "tpm2")
IDLE_PROGRAMS = (
    *(f"/usr/lib/systemd/system-generators/systemd-{name}-generator" for name in IDLE_GENERATORS),
    *(f"/etc/grub.d/{name}" for name in ("05_debian_theme", "20_linux_xen", "30_os-prober", "30_uefi-firmware")),
    "/etc/update-motd.d/10-uname",
)

# The devices that udev is told of at a boot: most of the others are terminals, blocks of memory and ACPI's.
COLDPLUGGED = ("block", "cpu", "drivers", "mem", "misc", "module", "net", "pci", "virtio")
COLDPLUG = f"""\
[Service]
ExecStart=
ExecStart=-udevadm trigger --type=all --action=add {" ".join(f"--subsystem-match={name}" for name in COLDPLUGGED)}
"""

# The drivers in the guest's only apt repository, and a program that keeps the device nodes in its arguments open.
DRIVERS = (Driver("590.44.01", OPEN), Driver("580.95.05", PROPRIETARY), Driver("580.95.05", OPEN))
REPOSITORY = "/srv/lab/nvidia"
JOB = "/srv/lab/job"

NETWORK_UNIT = f"""\
[Unit]
Description=The lab's one fixed address
BindsTo=sys-subsystem-net-devices-eth0.device
After=sys-subsystem-net-devices-eth0.device
Before=network.target
Wants=network.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/ip address replace {ADDRESS} dev eth0
ExecStart=/usr/sbin/ip link set eth0 up

[Install]
WantedBy=multi-user.target
"""

GRUB_DEFAULTS = f"""\
GRUB_DEFAULT=0
GRUB_TIMEOUT=0
GRUB_DISTRIBUTOR=Debian
GRUB_CMDLINE_LINUX_DEFAULT=""
GRUB_CMDLINE_LINUX="{KERNEL_ARGUMENTS}"
GRUB_TERMINAL=serial
GRUB_SERIAL_COMMAND="serial --unit=0 --speed=115200"
GRUB_DISABLE_RECOVERY=true
GRUB_DISABLE_OS_PROBER=true
GRUB_DISABLE_LINUX_UUID=true
"""

FILES = {
    "/etc/apt/sources.list": f"deb [trusted=yes] file:{REPOSITORY} ./\n",
    "/etc/fstab": f"{ROOT_DEVICE} / ext4 defaults 0 0\n",
    # One H100. udev loads nouveau for it, as on any new GPU host.
    "/etc/modules-load.d/lab.conf": "lab_gpus\n",
    "/etc/modprobe.d/lab.conf": "options lab_gpus devices=0x2330\n",
    "/etc/hostname": f"{HOSTNAME}\n",
    "/etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {HOSTNAME}\n::1 localhost ip6-localhost ip6-loopback\n",
    # On a busy machine, udev can take more than the default 90 seconds to find the network device.
    "/etc/systemd/system.conf.d/lab.conf": "[Manager]\nDefaultDeviceTimeoutSec=900\nDefaultTimeoutStartSec=900\n",
    "/etc/systemd/system/lab-network.service": NETWORK_UNIT,
    "/etc/systemd/system/systemd-udev-trigger.service.d/lab.conf": COLDPLUG,
    "/etc/default/grub": GRUB_DEFAULTS,
    "/etc/ssh/sshd_config.d/10-lab.conf": (
        "UseDNS no\nPasswordAuthentication no\nPrintLastLog no\nPrintMotd no\nMaxStartups 100\nMaxSessions 100\n"
        "HostKey /etc/ssh/ssh_host_ed25519_key\nKexAlgorithms curve25519-sha256\n"
    ),
}
