# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - >-
    The units' modules, ``host_section`` and ``host_plan`` take ``target: image``, and the role ``bcd_converge`` takes
    ``bcd_converge_target``. It prepares a container, a chroot or an image builder's virtual machine without touching
    the running kernel or a GPU, installs the driver for the image's kernel, and lists the rest in ``deferred``.
