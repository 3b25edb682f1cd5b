# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The host_labels lookup."""

from __future__ import annotations

DOCUMENTATION = r"""
name: host_labels
short_description: Add a host's discovered labels to its typed labels
version_added: 1.0.0
description:
  - The P(bettercompute.bcd.fleet#inventory) inventory defines C(bcd_fleet_labels) with this lookup.
  - The discovered labels come from C(bcd_discovery), the registered result of M(bettercompute.bcd.host_info) with
    O(bettercompute.bcd.host_info#module:labels=true). A typed label wins over a discovered one.
  - It fails if a C(when) in C(bcd_profile_config) depends on a discoverable label that is neither typed nor discovered,
    or if a GPU that is missing from the PCI bus could be the reason why an applied unit no longer matches.
  - On a host that release 0.1.0 set up, a discovered label alone adds and removes no unit. The label
    C(bcd.dev/when.<unit>) then has the result of the unit's C(when). It also has it where a discovered 0 is false.
  - With C(bcd_fleet_discovery=true), every host follows its discovered labels. With V(false), none is discovered.
notes:
  - C(cpu.vendor) is V(intel), V(amd) or V(hygon), or on Arm the designer of the cores, such as V(arm), V(ampere) or
    V(nvidia). C(cpu.arch) is what C(uname -m) prints.
  - C(cpu.count) and C(cpu.isolated) count the online and the isolated CPUs. Do not make the C(cpu) unit depend on the
    latter, which it changes. C(numa.nodes) counts the nodes that have both CPUs and memory.
  - C(os.id) and C(os.version) are C(ID) and C(VERSION_ID) of os-release. C(os.family) is V(debian), V(rhel), V(fedora)
    or V(suse), and is missing for other distributions.
  - C(gpu.count) counts the NVIDIA GPUs on the PCI bus. C(gpu.product) is the name of a data center GPU, such as
    V(NVIDIA-H100-80GB-HBM3), and C(gpu.device) is the PCI device ID, such as V(0x2330). Both are missing without GPUs,
    and unknown if the GPUs differ. Installing a driver, enabling MIG or binding a GPU to vfio-pci changes no label.
  - The role C(bcd_converge) and the playbooks discover labels themselves. Run the example before a task of your own
    that reads or signs C(bcd_converge_units). Only a discovery of the same run counts, not one from a fact cache.
  - Connection variables are needed before discovery. Let them read C(bcd_labels), not C(bcd_fleet_labels).
options:
  _terms:
    description: The typed labels, as one mapping. Not used with O(needed).
    required: false
  needed:
    description:
      - With V(true), return whether a C(when) of the host's profile depends on a discoverable label that is not typed,
        instead of the labels.
    type: bool
    default: false
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Discover the labels of the hosts that need them
  bettercompute.bcd.host_info:
    labels: true
  register: bcd_discovery
  when: lookup('bettercompute.bcd.host_labels', needed=true)
"""

RETURN = r"""
_raw:
  description: One mapping of labels. With O(needed), one boolean.
  type: list
  elements: raw
"""

from collections.abc import Mapping
from typing import Any

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase

from ..plugin_utils.fleet.discovery import needs_discovery, with_discovered
from ..plugin_utils.variables import InvalidVariable, Variables


class LookupModule(LookupBase):
    """Return the host's labels."""

    def run(self, terms: list[Any], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the typed and discovered labels, or whether discovery is needed."""
        host = Variables(variables, self._templar)
        if kwargs.get("needed"):
            return [needs_discovery(host)]
        if len(terms) != 1 or not isinstance(terms[0], Mapping):
            raise AnsibleLookupError("The host_labels lookup takes one mapping of labels, or needed=true.")
        try:
            return [with_discovered(terms[0], host)]
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
