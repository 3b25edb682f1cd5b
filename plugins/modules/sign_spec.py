#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: sign_spec
short_description: Sign a host's desired state on the controller
version_added: 0.1.0
description:
  - Signs the desired state of one node, and returns an envelope to pass to other modules as C(signed_spec). A host that
    pins the signer's root CA applies only signed specs.
  - Run it on the machine that has the key, usually with C(delegate_to=localhost) and without C(become). It writes no
    files.
  - Refuses to sign a spec that no host would accept. This covers invalid settings or assignments, a broken certificate
    chain, and a certificate that has expired, lacks the required role or does not match the key.
  - The spec is signed but not encrypted. Anyone who has the envelope can read it. The signed body is limited to 1 MiB.
requirements:
  - The Python package C(cryptography), where the module runs.
options:
  node_id:
    description:
      - The ID of the node that the spec is for, up to 128 characters.
      - A host accepts specs for one node only. Its ID comes from the host's join record, or else from the first spec
        that the host accepted.
    type: str
    required: true
  generation:
    description:
      - The version number of the spec. Increase it with every change.
      - A host refuses a generation lower than the last one that it accepted, and the same generation with different
        content.
    type: int
    required: true
  host:
    description:
      - The host's complete section, in the format of O(bettercompute.bcd.host_section#module:units). Alternative
        spellings are normalized before signing, because hosts parse the signed body strictly.
      - V({}) removes all units. If omitted, the spec does not manage units, unless it is O(complete).
      - At least one of O(host) and O(devices) is required.
    type: dict
  devices:
    description:
      - The complete list of allocations to hold, in the format of O(bettercompute.bcd.cdi_holds#module:assignments).
      - V([]) releases all holds. If omitted, the spec does not manage holds, unless it is O(complete).
    type: list
    elements: dict
    suboptions:
      allocation_id:
        description: The name of the hold, up to 80 letters, digits or underscores. Must be unique in the list.
        type: str
        required: true
      reservation_id:
        description:
          - The ID of the reservation that the allocation belongs to. It is written to the CDI spec and the env file, so
            the restrictions on env file lines apply to it.
        type: str
      binding:
        description:
          - V(BINDING_HOLD) for a workload manager on the host, or V(BINDING_KUBERNETES) for the kubelet's device
            plugins.
        type: str
        required: true
      devices:
        description: The devices to hold.
        type: list
        elements: dict
        required: true
        suboptions:
          id:
            description:
              - The canonical device ID. This is the UUID for a GPU, C(<gpu>/gi<g>/ci<c>) for a MIG device, or
                C(<gpu>/s<k>) for a slot.
            type: str
            required: true
          device_class:
            description:
              - The kind of device, V(gpu), V(gpu.mig) or V(gpu.slot). Defaults to V(gpu), so set it for MIG devices and
                slots.
            type: str
      limits:
        description: Host resources to reserve with the devices. For V(BINDING_HOLD), a systemd slice enforces them.
        type: dict
        suboptions:
          cpus:
            description: The CPUs that the workload may use, as a CPU list such as V(0-15). At most 1,024 characters.
            type: str
          mems:
            description:
              - The NUMA nodes that the workload may allocate memory on, as a list such as V(0-1). At most 1,024
                characters.
            type: str
          cpu_millis:
            description: The CPU time limit, in thousandths of a CPU.
            type: int
          memory_bytes:
            description: The memory limit, in bytes.
            type: int
          hugepages_2mi:
            description: The number of 2 MiB huge pages.
            type: int
          hugepages_1gi:
            description: The number of 1 GiB huge pages.
            type: int
      env:
        description: Extra C(KEY=VALUE) lines for the env file. Anyone who has the envelope can read them.
        type: list
        elements: str
      instance_id:
        description: Accepted and ignored.
        type: str
  complete:
    description:
      - Whether to sign the spec as the node's whole desired state. B(An omitted section is then empty), so the host
        removes all its units or releases all its holds.
      - An invalid assignment is signed with a warning. It fails alone on the host, with V(invalid-assignment), and a
        hold of its ID stays. It must still have the required options and their types.
      - Adding this option changes the content, so increase O(generation).
    type: bool
    default: false
    version_added: 1.4.0
  private_key:
    description:
      - The signer's unencrypted private key, as PEM text (for example from a vaulted variable) or as the path of a PEM
        file.
      - The key must be Ed25519, ECDSA P-256, or RSA with 2048 to 8192 bits. RSA keys sign with PSS.
      - The key never appears in results or messages.
    type: str
    required: true
  certificates:
    description:
      - The certificate chain, as PEM texts or paths of PEM files. Each item can contain several certificates, up to 8
        in total.
      - List the signer's certificate first, then its issuers, and the root CA that hosts pin last.
      - The signer's certificate must have the subject alternative name V(bcd://role/worker), as a URI.
    type: list
    elements: str
    required: true
  trust_bundle:
    description:
      - The control plane's signed trust bundle, which lists the trusted root CAs. It is included in the envelope for
        hosts that pin the key of the join service.
      - It must contain the root CA of O(certificates).
    type: dict
extends_documentation_fragment: bettercompute.bcd.everywhere
attributes:
  check_mode:
    description: The module changes nothing, and also signs in check mode.
    support: full
  diff_mode:
    description: The module returns no diff.
    support: none
notes:
  - Hosts validate the chain as C(openssl verify) does, with the pinned certificate as the trust anchor. CA keys must be
    Ed25519, P-256, P-384, P-521 or RSA with 2048 to 8192 bits, and must sign with SHA-256, SHA-384 or SHA-512.
  - Name constraints on DNS names, URIs, email addresses, IP addresses and directory names are enforced. The host part
    of C(bcd://role/worker) is C(role), so a CA that restricts URIs must permit C(role).
  - A critical extended key usage must include C(codeSigning) or C(anyExtendedKeyUsage). Any certificate policy is
    accepted.
  - Some chains must also pass C(openssl verify -x509_strict), which requires key identifiers and a CA key usage. This
    applies to chains with name constraints, a critical extended key usage, critical policies, or RSA-PSS parameters
    other than one hash with a salt of the same size.
seealso:
  - module: bettercompute.bcd.host_config
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Sign the host's desired state
  bettercompute.bcd.sign_spec:
    node_id: "{{ inventory_hostname }}"
    generation: 42
    host:
      sysctl:
        vm.swappiness: 10
    private_key: "{{ vault_worker_key }}"
    certificates:
      - "{{ playbook_dir }}/pki/worker.pem"
      - "{{ playbook_dir }}/pki/root.pem"
  delegate_to: localhost
  become: false
  register: spec

- name: Converge the host to the signed spec
  bettercompute.bcd.host_section:
    signed_spec: "{{ spec.envelope }}"
"""

RETURN = r"""
envelope:
  description: The signed spec. Pass it to the C(signed_spec) option of a module, or to the corresponding role variable.
  returned: success
  type: dict
  contains:
    body:
      description: The signed content, as base64-encoded canonical JSON.
      type: str
    signature:
      description: The base64-encoded signature over C(desired-state), a newline and the bytes of the body.
      type: str
    certificates:
      description: The certificate chain, one certificate per item.
      type: list
      elements: str
    trust_bundle:
      description: The trust bundle, if O(trust_bundle) was given.
      type: dict
root_sha256:
  description:
    - The SHA-256 digest of the DER-encoded root CA certificate. Pin it on hosts with
      O(bettercompute.bcd.host_config#module:command_roots).
  returned: success
  type: str
  sample: 8f1c2b6e5d4a39781f60e5d4c3b2a19087f6e5d4c3b2a1908f7e6d5c4b3a2910
reason:
  description: Always V(Refused). The spec is invalid, or the key or a certificate cannot be used.
  returned: failure
  type: str
retryable:
  description: Always V(false).
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import (
    ASSIGNMENT_OPTIONS,
    GROUP_OPTIONS,
)

OPTIONS = {
    "node_id": {"type": "str", "required": True},
    "generation": {"type": "int", "required": True},
    "host": {"type": "dict"},
    "devices": {"type": "list", "elements": "dict", "options": ASSIGNMENT_OPTIONS},
    "complete": {"type": "bool", "default": False},
    "private_key": {"type": "str", "required": True, "no_log": True},
    "certificates": {"type": "list", "elements": "str", "required": True},
    "trust_bundle": {"type": "dict"},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.sign_spec import (
        is_key_file,
        sign_result,
    )

    module = create_module(OPTIONS, required_one_of=[["host", "devices"]])
    if is_key_file(module.params["private_key"]):
        # A file name is not a secret, and masking it would corrupt an envelope that happens to contain it.
        module.no_log_values.discard(module.params["private_key"])
    exit_with(module, sign_result(module.params))


if __name__ == "__main__":
    main()
