# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
release_summary: >-
  Hosts that already run Docker, a device plugin, Slurm or a GPU monitor keep working after a run. Release 1.1.0 could
  break ``docker run --gpus``, strand a host in a rollout, and put passwords into reports. If you ran it, run
  ``ansible-playbook -i INVENTORY bettercompute.bcd.doctor`` and follow the porting guide. Playbooks written for earlier
  releases keep working.
major_changes:
  - >-
    ``rollout``, ``reboot`` and ``reset`` skip a host that cannot finish before they drain it, pause its GPU monitors,
    and verify that it can do all that it could before.
  - The playbook ``reboot`` runs a patch day, with a canary, your update tasks and a check of the next kernel.
  - A control plane can send each host a NodeSpec as JSON, and gets a NodeStatus back.
  - >-
    ``target: image`` prepares containers and machine images, so a role that uses the modules can pass
    ``molecule test``.
breaking_changes:
  - >-
    **If containers or pods get no GPU** through ``docker run --gpus`` or NVIDIA's device plugin, add
    ``cdiOnly: false`` to ``container-toolkit``, run ``converge``, and restart them. ``doctor`` names them.
  - >-
    **If a rollout left a host drained and without a working driver**, run ``rollout`` with
    ``-e bcd_rollout_retry=true``.
  - >-
    **If a driver change on Ubuntu removed NVENC, Vulkan or the X driver**, run ``doctor``, add the ``components`` that
    it prints to ``nvidia-driver``, and run ``converge``. Reinstall 32-bit libraries yourself.
  - >-
    **If GPU pods fail on EKS, kubespray or CRI-O**, run ``converge``, which restores your runtime's settings, such as
    ``SystemdCgroup``. It rewrites or removes ``99-zz-bcd.toml`` or ``99-zz-bcd-nvidia.conf``, and restarts the runtime
    only if a setting changes. ``doctor`` names those hosts.
  - >-
    **If a container with a hold starts at boot**, it may run without its limits and env file. Run ``converge``, which
    installs ``bcd-holds.service``, and restart the container.
  - >-
    **If the role removed a unit that your own task had applied**, such as ``k8s_join``, run that task again with
    ``exclusive: false``. A worker needs a valid join token for that.
  - >-
    **If you kept or shared a report, a capture or a job log**, it may have the passwords and tokens of containerd's
    ``config.toml``, Docker's ``daemon.json`` or a package source. Delete it, and replace those credentials.
minor_changes:
  - >-
    Tables and the HTML report call a unit that waits ``progressing``, as results do, and add the cause. The summary
    table and a rollout's progress wrap at 120 columns, and the HTML report fits a window of 1280 pixels.
security_fixes:
  - awx_setup - an error no longer shows the password in ``bcd_awx_url`` when the login contains an ``@``.
bugfixes:
  - On dnf 4 without the versionlock plugin, a failed transaction reports dnf's error instead of a ``RecursionError``.
