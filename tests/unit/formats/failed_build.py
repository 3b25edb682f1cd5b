# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The output of apt 3.0 and DKMS 3.2 when Debian 13's driver 550 fails to build."""

from __future__ import annotations

LOG = "/var/lib/dkms/nvidia-current-open/550.163.01/build/make.log"
DKMS = f"""
Error! Bad return status for module build on kernel: 6.12.117+deb13-cloud-amd64 (x86_64)
Consult {LOG} for more information.
"""
APT = f"""Building module(s)...(bad exit status: 2)
Failed command:
env NV_VERBOSE=1 make -j1 modules KERNEL_UNAME=6.12.117+deb13-cloud-amd64
{DKMS}dpkg: error processing package nvidia-open-kernel-dkms (--configure):
 installed nvidia-open-kernel-dkms package post-installation script subprocess returned error exit status 10
Processing triggers for libc-bin (2.41-12+deb13u5) ...
Errors were encountered while processing:
 nvidia-open-kernel-dkms
""".replace("\n", "\r\n")
