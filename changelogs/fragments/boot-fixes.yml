# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - >-
    cpu, hugepages, iommu - grubby no longer edits ``/etc/default/grub``. On RHEL 9 it replaced
    ``GRUB_CMDLINE_LINUX_DEFAULT`` with a second ``GRUB_CMDLINE_LINUX``. If a host has such a duplicate line, restore
    the lost arguments from a backup or from ``grubby --info=ALL``.
  - >-
    cpu, hugepages, iommu - boot arguments reach later kernels when ``/etc/default/grub`` has no ``GRUB_CMDLINE_LINUX``,
    sets it conditionally or sources another file. They are also found and removed when a later assignment extends it.
  - >-
    cpu, hugepages, iommu - a unified kernel image of another system, or of a removed kernel, no longer fails every run.
  - >-
    hugepages - a ``hugepages=`` without a size in ``GRUB_CMDLINE_LINUX_DEFAULT`` keeps its pages beside a reservation
    of 1 GiB pages. Other huge page arguments that the kernel ignores are reported.
  - >-
    hugepages - on a kernel that has no 2 MiB pool beside ``default_hugepagesz=1G``, the pages get boot arguments and
    the unit reports ``RebootRequired`` instead of ``NotReady``.
  - hugepages - page counts stay with their sizes when rpm-ostree or grubby changes the arguments.
  - >-
    iommu - Arm hosts get ``iommu.passthrough=1``. An ``iommu=pt`` written by an earlier release, which Arm kernels
    ignore, is replaced. No reboot is requested; passthrough begins at the next boot unless ``passthrough`` is false.
  - kernel_modules - an alias in ``load``, such as ``ip_conntrack``, no longer fails every run.
  - >-
    sysctl - parameters that reset or limit each other, such as ``net.ipv4.ip_forward`` and
    ``net.ipv4.conf.default.forwarding``, are set and written in an order that works. Other files are unchanged.
  - >-
    sysctl - a value that sets only the first numbers of a parameter (``kernel.printk: 3``), a CPU mask and a set of
    names are compared as the kernel reads them.
