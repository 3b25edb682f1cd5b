# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - kernel_arguments, cpu, iommu - a unit is no longer converged while another value on the command line overrides its
    argument. With ``update-grub``, a last drop-in makes the argument win at the next boot. If the other value still
    wins, the unit fails and says where it is set.
  - kernel_arguments - ``iommu=off``, ``default_hugepagesz=1G`` and similar arguments are refused only if they
    contradict another unit of the host. The helper still needs them in ``allowed_arguments``.
  - kernel_arguments - a note no longer advises removing another value of a name that may repeat, such as the root
    volume's ``rd.lvm.lv``.
  - Removing a unit keeps a boot argument that the host already ran with, even if some boot entries lacked it.
