#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: sysctl
short_description: Manage kernel parameters
version_added: 0.1.0
description:
  - Sets kernel parameters under C(/proc/sys) and persists them in C(/etc/sysctl.d/90-bcd.conf).
  - Each value is applied to the running kernel first. If the kernel rejects or alters it, the task fails and the value
    is not persisted. The other parameters are still set.
  - A parameter that the kernel does not have is persisted and waits as V(NotReady), which fails the task. Load the
    module that provides it with M(bettercompute.bcd.kernel_modules).
  - With O(state=absent), the parameters in O(values) leave the file, whatever their values. Without O(values), the file
    is removed. The running values stay until the next reboot.
options:
  values:
    description:
      - A dictionary of parameters and their values.
      - Names can use dots or slashes, and the first separator sets the style. In dotted names a slash stands for a
        literal dot, as in C(net.ipv4.conf.eth0/100.forwarding). The slash form of this name is
        C(net/ipv4/conf/eth0.100/forwarding).
      - A value is an integer, a boolean (V(true) is 1, V(false) is 0), or one line of up to 4,096 characters, in which
        whitespace is collapsed. Fractional numbers are refused. Strings are never converted to booleans.
      - For a parameter with several numbers, such as C(kernel.printk), a shorter value sets only the leading numbers.
    type: dict
extends_documentation_fragment:
  - bettercompute.bcd.unit
seealso:
  - module: bettercompute.bcd.kernel_modules
notes:
  - Parameters that run a program as root or give away control of the host are always refused. These include
    C(kernel.core_pattern), C(kernel.modprobe), C(kernel.modules_disabled), C(kernel.usermodehelper.*),
    C(fs.binfmt_misc.*) and C(kernel.kexec_*).
  - Hardening parameters, such as C(kernel.kptr_restrict) and C(net.ipv4.conf.*.accept_redirects), accept only plain
    decimal integers that keep the protection on. To lower one, list it in
    O(bettercompute.bcd.host_config#module:allowed_sysctls).
  - The file is sorted by name, except where that order would lose a value at boot. For example, C(net.ipv4.ip_forward)
    resets forwarding on each interface, and C(net.ipv4.ip_unprivileged_port_start) limits
    C(net.ipv4.ip_local_port_range).
  - If a later C(sysctl.d) file, ufw or Apport overrides a managed parameter at boot, the module sets the live value and
    waits until you change that. If only C(sysctl --system) reads the other value, RV(notes) names the file.
  - A boot skips the parameters of a module that loads late, such as C(nf_conntrack), C(br_netfilter) or C(sunrpc). The
    module therefore lists it in C(/etc/modules-load.d/90-bcd-sysctl.conf), unless the host already loads it in time or
    runs C(sysctl) for it.
  - The unit waits if a running kubelet replaces a value. RV(notes) names values that kube-proxy may replace, and common
    ones that containers do not inherit.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Set kernel parameters
  bettercompute.bcd.sysctl:
    values:
      vm.swappiness: 10
      net.ipv4.ip_forward: true
      net.ipv4.tcp_rmem: 4096 131072 6291456

- name: Enable forwarding on an interface whose name contains a dot
  bettercompute.bcd.sysctl:
    values:
      net.ipv4.conf.eth0/100.forwarding: 1

- name: Add a parameter and keep those of other roles
  bettercompute.bcd.sysctl:
    values:
      vm.max_map_count: 262144

- name: Remove only that parameter from the file
  bettercompute.bcd.sysctl:
    values:
      vm.max_map_count: 262144
    state: absent

- name: Stop managing kernel parameters
  bettercompute.bcd.sysctl:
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
  sample: sysctl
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
