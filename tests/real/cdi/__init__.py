# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The CDI specs of holds, read by real Podman 4.3 (Debian 12) and 5.4 (Debian 13) to start real containers.

The holds are planned on a simulated host, from the stand-in nvidia-ctk's spec. The device nodes are real, but no driver
is behind them, and the libraries are empty files. No registry has nvidia-ctk.
"""
