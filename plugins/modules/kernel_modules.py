#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: kernel_modules
short_description: Load, configure and blacklist kernel modules
version_added: 0.1.0
description:
  - Loads kernel modules immediately and at every boot, sets their options, and blacklists others.
  - Writes C(/etc/modules-load.d/bcd.conf) and C(/etc/modprobe.d/bcd.conf), and rebuilds the initramfs if these files
    affect it. With dracut, C(/etc/dracut.conf.d/bcd.conf) puts the latter into every initramfs.
  - A loaded module whose parameters differ from O(options) is reloaded if it is unused. Otherwise the task reports that
    a reboot is required and names the module's users.
  - Adds to the modules and options of other tasks. The options of one module merge by name.
  - With O(state=absent), the modules in O(load) and O(blacklist) and the options in O(options) are removed. An empty
    string selects all options of a module. With none of these, the files are removed. Loaded modules stay loaded.
options:
  load:
    description: The modules to load now and at every boot, by name or alias. A name has at most 64 characters.
    type: list
    elements: str
  options:
    description:
      - A dictionary of module names and their options, one line per module, such as V(nested=1).
      - Each option must be ASCII, in the form C(name), C(name=value) or C(name="a value with spaces"). Ambiguous text
        is refused.
    type: dict
  blacklist:
    description:
      - The modules to block, both from automatic loading and from C(modprobe). A blacklisted module that is loaded is
        unloaded if it is unused.
      - Use the module's real name. Blacklisting an alias does not block the module.
    type: list
    elements: str
extends_documentation_fragment:
  - bettercompute.bcd.unit
notes:
  - If a module was loaded without an option that the kernel does not expose, the option counts as different until the
    module is reloaded or the host reboots. NVIDIA driver options are read from C(/proc/driver/nvidia/params).
  - The unit waits for an option without effect, such as one that a loaded module does not have, or
    C(NVreg_EnableGpuFirmware=0) for NVIDIA's open modules.
  - In a section with C(nvidia-driver), the modules that come with the driver or need it, such as C(nvidia_peermem), are
    loaded after the driver. With separate tasks, put M(bettercompute.bcd.nvidia_driver) first.
  - The unit waits while a later C(modprobe.d) file or a kernel argument overrides an option, or another file disables a
    module in O(load).
  - C(br_netfilter) is not loaded while the firewall would then drop the traffic of bridged virtual machines.
  - Only the named modules are unloaded, not their dependencies.
seealso:
  - module: bettercompute.bcd.sysctl
  - module: bettercompute.bcd.host_section
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Load the modules for KVM with nested virtualization
  bettercompute.bcd.kernel_modules:
    load: [kvm_amd, vhost_net, tun, br_netfilter]
    options:
      kvm_amd: nested=1

- name: Load vfio-pci and blacklist nouveau
  bettercompute.bcd.kernel_modules:
    load: [vfio-pci]
    blacklist: [nouveau]

- name: Stop loading one module at boot, and keep the others
  bettercompute.bcd.kernel_modules:
    load: [nfs]
    state: absent

- name: Stop managing kernel modules and leave them loaded
  bettercompute.bcd.kernel_modules:
    state: absent
"""

RETURN = r"""
gathered:
  description: The current settings, as options of this module. Null if the host has none that the unit can take over.
  returned: with O(state=gathered)
  type: dict
  version_added: 1.0.0
unit:
  description: The name of the unit, as used in a section.
  returned: always
  type: str
  sample: kernel-modules
state:
  description:
    - The state of the unit. V(converged) if the host matches the settings, V(progressing) if the unit is waiting or a
      retry may help, otherwise V(failed).
  returned: always
  type: str
  sample: converged
absent:
  description: Whether the unit is being removed.
  returned: always
  type: bool
removal:
  description:
    - The progress of the removal. One of V(done), V(planned) in check mode, V(waiting) (see RV(pending)) or V(failed).
      A removal that is V(done) may still need a reboot.
    - Null if the unit is not being removed or was not present.
  returned: always
  type: str
pending:
  description:
    - The reasons why the unit is waiting. Each entry has a C(message) and a C(reason), which is V(RebootRequired),
      V(Busy), V(NotReady) or V(HeldBack).
    - An entry may have C(details), its message after the cause, and C(drainable) if a rollout can end it.
  returned: always
  type: list
  elements: dict
reboot_required:
  description: Whether RV(pending) has an entry with the reason V(RebootRequired).
  returned: always
  type: bool
reboot_now:
  description:
    - Whether to reboot now. Unlike RV(reboot_required), it is false if the next boot is broken, if the last reboot had
      no effect, while steps are held back, or while a reboot would end running work, which C(running_work) in
      RV(pending) names.
  returned: always
  type: bool
  version_added: 1.7.0
conditions:
  description:
    - Problems for an operator or a control plane to act on. Each entry has a C(type), C(status), C(reason) and
      C(message).
  returned: always
  type: list
  elements: dict
steps:
  description:
    - The steps that were run or planned, in order. Each entry has an C(action), its C(disruption) level and a C(done)
      flag.
    - In check mode, a step that cannot be predicted also has C(known_after), the event that it depends on.
  returned: always
  type: list
  elements: dict
removed_settings:
  description: The names of the settings that this run removed from the unit, or would remove in check mode.
  returned: if there are any; for a whole unit, only those of other writers
  type: list
  elements: str
  version_added: 3.0.0
notes:
  description: Informational messages that do not affect RV(state), such as files that a removal leaves in place.
  returned: always
  type: list
  elements: str
deferred:
  description: The work that is left to the image's boot, or to the first run after it. None of it has been verified.
  returned: with O(target=image)
  type: list
  elements: str
  version_added: 1.2.0
advice:
  description: The RV(notes) that need attention, which are printed as warnings.
  returned: when there are any, but a mere caveat only until the host has converged
  type: list
  elements: str
  version_added: 1.2.0
reason:
  description: V(Refused) if nothing was written and a retry cannot help, otherwise V(StepFailed).
  returned: failure
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import unit_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
