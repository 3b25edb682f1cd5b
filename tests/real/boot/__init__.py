# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot loaders, kernel parameters and module aliases, on Debian 13's programs in a mount and network namespace.

Real: the collection's units with their real Host, bootctl, kernel-install, ukify, update-grub, depmod, modprobe's name
resolution, systemd-sysctl, sysctl, and the running kernel's net.* parameters.

Not real: nothing boots and no module is loaded. The ESP is a tmpfs, /sys and the EFI variables are plain files,
/proc/cmdline and /proc/cpuinfo are written by the tests, and grub-probe gives fixed answers.
"""
