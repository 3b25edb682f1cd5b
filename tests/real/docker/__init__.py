# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection on a Docker host with cgroup v2.

Real: Debian's Docker, Compose, containerd and runc, systemd, the kernel's device rules and nvidia-smi.
Stand-ins: NVML, NVIDIA's container toolkit, and the GPUs in /sys and /proc. No driver answers the device nodes.
"""
