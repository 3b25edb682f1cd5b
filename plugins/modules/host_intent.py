#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_intent
short_description: Verify a signed spec on a host and return its content
version_added: 0.1.0
description:
  - Verifies a signed spec against the host's pins, its join record and the last spec that it accepted, and returns the
    content. If the host would refuse the spec, the task fails with the same message.
  - Changes and stores nothing, so the host can still accept an older spec afterwards.
requirements:
  - The Python package C(cryptography), on the host.
extends_documentation_fragment:
  - bettercompute.bcd.attributes.read_only
options:
  signed_spec:
    description: The signed spec, as returned in RV(bettercompute.bcd.sign_spec#module:envelope).
    type: dict
    required: true
  max_disruption:
    description: Ignored. Accepted so that C(module_defaults) can set it for the action group C(bettercompute.bcd.all).
    type: str
    choices: [none, service, gpu]
    default: gpu
seealso:
  - module: bettercompute.bcd.sign_spec
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Verify the signed spec
  bettercompute.bcd.host_intent:
    signed_spec: "{{ bcd_converge_signed_spec }}"
  register: intent

- name: Show the units in the spec
  ansible.builtin.debug:
    msg: "generation {{ intent.generation }} has {{ intent.units | default({}, true) | list | join(', ') }}"
"""

RETURN = r"""
node_id:
  description: The ID of the node that the spec is for.
  returned: success
  type: str
  sample: node_01jz8k0a
generation:
  description: The generation of the spec.
  returned: success
  type: int
  sample: 42
units:
  description: The host's section, with canonical names. Null if the spec does not manage units.
  returned: success
  type: dict
  sample: {"sysctl": {"vm.swappiness": 10}}
devices:
  description: The assignments. Null if the spec does not manage holds. Only the keys of C(env) entries are shown.
  returned: success
  type: list
  elements: dict
reason:
  description: V(Refused) if the host would refuse the spec, or V(StepFailed) if the check could not be completed.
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

OPTIONS = {**GROUP_OPTIONS, "signed_spec": {"type": "dict", "required": True}}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.host_intent import intent_result

    module = create_module(OPTIONS)
    exit_with(module, intent_result(module.params["signed_spec"]))


if __name__ == "__main__":
    main()
