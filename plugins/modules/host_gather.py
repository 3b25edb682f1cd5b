#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_gather
short_description: Read the section that describes a configured host
version_added: 1.0.0
description:
  - Gathers all units in one task, as their modules do with C(state=gathered). The C(adopt) playbook uses it.
  - Changes nothing and takes no lock. It needs root, and does not use the helper.
  - Settings that bcd would refuse, and settings that could not be applied without changing a live value or rebooting,
    are left out and listed in RV(notes).
  - A unit that bcd manages keeps its last applied settings if removing it would disturb the host.
  - V(kernel-modules) and V(sysctl) come from the files below C(/etc) and C(/usr/local/lib), so they include the
    settings of other roles. V(iommu), V(kernel-arguments) and isolated CPUs come from the running kernel, without the
    arguments of the installation itself, such as C(root), C(console) and C(crashkernel).
  - V(hugepages) has the pools that have pages, and a transparent policy that is on the command line or is not the
    default. V(cpu) has a governor other than V(schedutil), V(ondemand) or V(powersave), unless tuned or
    power-profiles-daemon runs.
  - V(nvidia-driver) has the loaded driver's branch, flavor and components. V(gpu-settings) has ECC modes and power
    limits that differ from the default. V(mig-layout), V(fabric-manager) and V(container-toolkit) are gathered if they
    are in use.
  - Locked packages become C(hold), and NVIDIA's own source C(repository=vendor).
  - V(k8s-join) has the API server, the CA pin and C(nodeIp), if root allows the cluster and the worker needs no change.
    No token is read.
  - V(vfio), V(gpu-sharing), a mirror, a version, C(persistenceMode), and a worker's labels and taints are gathered only
    if bcd applied them. Otherwise a note names them.
  - Also left out are values that differ from their file, text that Ansible would treat as a template, and secrets.
    Those are settings with names such as C(key), C(secret) or C(password), and the options in a C(modprobe.d) file that
    is not world-readable. An unknown kernel argument or module option is gathered only with a number or a switch as its
    value.
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes.read_only
seealso:
  - module: bettercompute.bcd.host_section
  - module: bettercompute.bcd.save_inventory
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Read the host's settings
  bettercompute.bcd.host_gather:
  register: current

- name: Manage them from now on
  bettercompute.bcd.host_section:
    units: "{{ current.units }}"
"""

RETURN = r"""
units:
  description: The section, in the form of O(bettercompute.bcd.host_section#module:units).
  returned: success
  type: dict
  sample: {"sysctl": {"vm.swappiness": 10}, "hugepages": {"pages2m": 512}}
notes:
  description: The settings that were left out, and why. Each note starts with the name of its unit.
  returned: success
  type: list
  elements: str
reason:
  description: V(Refused) if the host has a unit that this version lacks, otherwise V(StepFailed).
  returned: failure
  type: str
retryable:
  description: Whether a retry may succeed.
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {**GROUP_OPTIONS}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather_section import (
        gathered_section_result,
    )
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with

    exit_with(create_module(OPTIONS), gathered_section_result())


if __name__ == "__main__":
    main()
