# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - >-
    container_toolkit - ``cdiOnly: false`` gives CDI and keeps ``docker run --gpus`` and NVIDIA's device plugin working.
    It also repairs a host on which an earlier release turned them off. The helper accepts it in a signed spec, or with
    ``bcd_config_allow_non_cdi``.
  - host_doctor - the check ``gpu-requests`` names the containers and device plugins that get no GPU, and the fix.
  - gpu_reset - ``ignore_containers``, and ``bcd_reset_ignore_containers`` of the playbook, reset a GPU under an idle
    container.
bugfixes:
  - container_toolkit - making CDI the only way to request a GPU has the disruption ``service`` and prints a warning. It
    waits until the runtimes have CDI, and while anything uses another way. ``forceCdiOnly`` does not wait.
  - container_toolkit - the CDI spec has names such as ``nvidia.com/gpu=0`` beside the UUIDs, and Podman 4.9 can read
    that of toolkit 1.19.
  - container_toolkit - a site's own ``nvidia`` runtime in Docker stays. Docker 28.2 and later are not restarted for
    CDI, and neither is a Docker that has already loaded the change.
  - nvidia_driver - a dcgm-exporter that was started with ``docker run --gpus`` does not block a driver change.
breaking_changes:
  - >-
    container_toolkit - the next converge adds names by index to ``/etc/cdi/nvidia.json`` and
    ``nvidia-cdi-refresh.env``, and installs ``bcd-cdi.service``. Nothing restarts.
  - >-
    A unit whose setting is undone at boot by a file or service of yours now waits and names it, and ``rollout`` skips
    such a host. Run ``plan`` to find them. ``bcd_converge_only`` limits a rollout to the other units.
