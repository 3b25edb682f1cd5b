# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - cdi_holds - without ``max_cdi_version``, a hold has a CDI version that the installed container runtimes read. Podman
    before 5.1 used to reject holds that were reported as bound.
  - cdi_holds - a hold is not bound while its container would lack ``/dev/nvidia-uvm``, a MIG capability node, the MPS
    pipe, the group that may open the GPU, or, on a host that uses only CDI, any device at all; nor from a vendor
    specification with outdated device numbers. Such a specification no longer replaces that of a bound hold.
  - cdi_holds - a Kubernetes hold on a slot gets the MPS pipe even if the host has no plain hold.
  - container_toolkit - the vendor specification is regenerated when ``nvidia-cdi-refresh.env``, the toolkit's
    ``config.toml``, the driver's libraries or the device numbers change, or when it lacks ``/dev/nvidia-uvm``.
  - container_toolkit - a note lists the CDI device names, such as ``nvidia.com/gpu=0``, that go away with a removed or
    replaced specification.
