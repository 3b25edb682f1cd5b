# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documentation shared by the unit modules."""

from __future__ import annotations


class ModuleDocFragment:
    """The options and attributes of the unit modules."""

    DOCUMENTATION = r"""
options:
  state:
    description:
      - V(present) adds the settings to those that the host has from other tasks and from its inventory. If two differ
        on a setting, the later one wins. An empty C(gpus) removes the entries of all writers.
      - A task that fails keeps only the settings that are in effect, and one that is killed keeps none.
      - V(absent) removes the settings that the task names, whatever their values, or else the whole unit. It does not
        restore the host's earlier configuration. RV(ignore:notes) lists anything that is left in place.
      - V(unmanaged) takes the place of V(absent) in the modules that leave their work on the host. Those are
        C(nvidia_driver), C(fabric_manager), C(gpu_settings), C(mig_layout), C(container_toolkit) and C(hugepages). It
        was added in version 2.0.0.
      - V(gathered) changes nothing, takes no lock and ignores the other options. It returns the host's current
        settings in RV(ignore:gathered), as options that can be passed back to the module without changing a live value.
        RV(ignore:notes) lists what was left out. It needs root.
    type: str
    choices: [present, absent, unmanaged, gathered]
    default: present
  exclusive:
    description:
      - If V(true), the task replaces all settings of the unit, or removes the whole unit, apart from what a NodeSpec
        has brought.
      - If V(false), the task's settings also outlast a section with C(keep_units=false), and an unsigned NodeSpec.
    type: bool
    version_added: 1.2.0
  max_disruption:
    description:
      - The most disruptive kind of step that may run. Steps above this level are planned but not run, and are reported
        with the reason V(HeldBack).
      - V(none) allows writing files and kernel parameters, loading kernel modules, installing packages and starting
        stopped services.
      - V(service) also allows restarting services, reloading kernel modules and turning swap off.
      - V(gpu) also allows replacing the driver, resetting GPUs, and changing MIG and compute modes.
      - No level reboots the host.
    type: str
    choices: [none, service, gpu]
    default: gpu
  target:
    description:
      - V(host) configures the running machine.
      - V(image) prepares a container, a chroot or an image builder's virtual machine. It writes files, installs
        packages and enables services, and neither reads nor changes the running kernel or a GPU. RV(ignore:deferred)
        lists the remaining work, and a unit that has any is V(progressing).
      - V(image) needs root. It is refused with a signed spec, and on a host in service, such as one that has booted and
        loaded the NVIDIA driver.
    type: str
    choices: [host, image]
    default: host
    version_added: 1.2.0
  signed_spec:
    description:
      - A signed spec for this host, as returned in RV(bettercompute.bcd.sign_spec#module:envelope). The unit takes its
        settings from the spec. Settings that are also given as options must match it.
      - The spec must include the unit, or omit it if O(state=absent).
      - Required if C(/etc/bcd/config.toml) on the host pins a signer, and refused if it does not.
      - Requires the Python package C(cryptography) on the host.
    type: dict
attributes:
  check_mode:
    description: Reports the planned steps without changing the host.
    support: full
  diff_mode:
    description: Shows changes to files and kernel parameters.
    support: full
"""
