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
      - V(present) applies the settings. Settings that are omitted are not managed.
      - V(absent) stops managing the whole unit and needs no other option. It does not restore the host's earlier
        configuration. RV(ignore:notes) lists anything that is left in place.
      - V(gathered) changes nothing, takes no lock and ignores the other options. It returns the host's current
        settings in RV(ignore:gathered), as options that can be passed back to the module without changing a live value.
        RV(ignore:notes) lists what was left out. It needs root, and was added in version 1.0.0.
    type: str
    choices: [present, absent, gathered]
    default: present
  exclusive:
    description:
      - If V(true), a section that lacks the unit removes it, such as that of the C(bcd_converge) role. If the removal
        would disturb workloads, it waits until it is asked for by name.
      - If V(false), such a section leaves the unit alone unless it is signed, and only O(state=absent) removes it.
      - In both cases the task replaces all settings of the unit, and so does a section that lists it. With V(false),
        the task warns of those that it drops.
    type: bool
    default: true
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
