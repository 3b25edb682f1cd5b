# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection against NVIDIA's nvidia-smi 535 and 550.

The program is real, so its options, output and exit statuses are NVIDIA's. The library below it is the mock in nvml/,
so the behaviour of the driver and the GPUs is our reading of NVIDIA's documentation and of public logs. The rest of
each host is simulated: packages, systemd, Fabric Manager, the MPS daemon and nvidia-ctk.
"""
