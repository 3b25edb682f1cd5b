#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_config
short_description: Manage a host's trust and policy configuration
version_added: 0.1.0
description:
  - Manages C(/etc/bcd/config.toml), which defines who may sign specs for the host, and what the modules, the helper and
    the agent may do as root. Only root can write the file and its directory. Members of O(group) can read it.
  - Omitted options keep their current values. To remove a setting, pass an empty value.
  - Unknown or misplaced keys are preserved, with a warning. Lists written as TOML arrays remain arrays. Comments are
    not preserved.
  - The file is TOML 1.0 without dates or arrays of tables. A list is an array or a comma-separated string. A syntax
    error or a misspelled pin stops every run.
  - Requires root, and does not use the helper, so that an unprivileged account cannot change the trusted signers.
options:
  allowed_clusters:
    description:
      - The Kubernetes clusters that the host may join, each as C(https://host[:port]#sha256:<64 hex digits>). The two
        parts are the API server and the SHA-256 hash of the cluster CA's public key.
      - Stored as C(allowed_clusters) under C([kubernetes]). V([]) allows no cluster.
    type: list
    elements: str
  allowed_sysctls:
    description:
      - Hardening parameters that the sysctl unit may lower on this host, such as C(kernel.perf_event_paranoid) for GPU
        profilers. Use full names, without wildcards.
      - Parameters that run a program as root, such as C(kernel.core_pattern), cannot be allowed.
      - Stored as C(allowed_keys) under C([sysctl]). V([]) allows none. Removing a name does not revert the parameter's
        value.
    type: list
    elements: str
    version_added: 1.0.0
  allowed_sources:
    description:
      - The values of C(repository) that the helper accepts without a signed spec. Each is V(vendor), a mirror as
        C(URL#FINGERPRINT), or C(vendor#FINGERPRINT) for the vendor's repository with that key.
      - Stored as C(allowed_sources) under C([packages]). V([]) allows none. Removing an entry does not remove a source
        that was already added.
    type: list
    elements: str
    version_added: 1.0.0
  allowed_kernel_arguments:
    description:
      - The arguments of M(bettercompute.bcd.kernel_arguments) that the helper accepts without a signed spec, besides
        its built-in list.
      - A name such as V(console) allows every value. C(name=value) allows that value, and C(pci=disable_acs_redir) that
        option with any value that has no comma. An entry cannot have a comma.
      - Stored as C(allowed_arguments) under C([kernel]). V([]) allows none. Removing an entry does not remove an
        argument that was already added. A run that only inherits it from a task with C(exclusive=false) is refused.
    type: list
    elements: str
    version_added: 1.1.0
  proxy:
    description:
      - The proxy for package managers and key downloads, as C(host:port) or a URL. A login goes before the host, as
        C(user:password@), with special characters percent-encoded.
      - The helper and the agent use it, and so does any task whose C(environment) has no proxy variables.
      - Stored in C(/etc/bcd/proxy.env), which only root can read. An empty string or V(false) removes it.
    type: str
    version_added: 1.0.0
  no_proxy:
    description:
      - The hosts and domains to reach without O(proxy). Stored in the same file. V([]) removes the list.
    type: list
    elements: str
    version_added: 1.0.0
  kubelet:
    description:
      - Overrides what bcd finds from the running kubelet and the paths of its Kubernetes distribution.
      - Stored under C([kubelet]). An omitted key keeps its value, and an empty string removes it.
    type: dict
    version_added: 1.0.0
    suboptions:
      kubeconfig:
        description: The path of the kubeconfig with which bcd reads, cordons and drains the host's Node.
        type: str
      node_name:
        description: The name of the host's Node.
        type: str
      root_dir:
        description: The kubelet's root directory.
        type: str
      runtime_socket:
        description: The path of the container runtime's socket.
        type: str
  metrics_directory:
    description:
      - The directory of node_exporter's textfile collector. After each pass, except in check mode, the host writes its
        Prometheus metrics there as C(bcd.prom). The directory must exist by then, and may belong to any account.
      - Stored as C(textfile_directory) under C([metrics]). An empty string turns metrics off and removes the file.
    type: str
    version_added: 1.0.0
  allow_non_cdi:
    description:
      - Whether an unsigned request to the helper may set C(cdiOnly) of C(container-toolkit) to V(false), with which
        any container can take any GPU. Off until it is set.
      - Stored as C(allow_non_cdi) under C([containers]).
    type: bool
    version_added: 1.2.0
  env_file_group:
    description:
      - The group that may read the env file of a hold with an C(env), beside root. Defaults to C(docker), if that
        exists. The next pass over the holds applies it.
      - Stored as C(env_file_group) under C([containers]). An empty string removes it.
    type: str
    version_added: 2.0.0
  condition_events:
    description:
      - Whether the host journals each change of a condition as an event of type C(node.condition.changed), which
        M(bettercompute.bcd.cdi_holds) returns with the events of holds. Off until it is set.
      - Stored as C(conditions) under C([events]).
    type: bool
    version_added: 1.1.0
  health:
    description:
      - The settings of GPU health checks. They replace all earlier ones, and V({}) removes them. Any setting turns
        monitoring on, as does the first run of M(bettercompute.bcd.gpu_health).
      - Stored under C([health]) and C([health.verdicts]).
    type: dict
    version_added: 1.0.0
    suboptions:
      monitor:
        description:
          - Whether passes and the agent check the GPUs. With V(false), holds, the device plugin and the doctor
            ignore findings.
        type: bool
      cordon:
        description:
          - Whether to cordon the host's Kubernetes Node and drain its Slurm node during the conditions C(GpuUnhealthy),
            C(FabricManagerDown) and C(MPSDown). Running work is not evicted. Off if omitted.
        type: bool
      max_cordons:
        description:
          - How many hosts of a pool health checks may cordon, as a number or a percentage, which is rounded down to
            at least one host. V(50%) if omitted.
        type: str
        version_added: 1.1.0
      allow_holds:
        description: Whether a sick GPU may get new holds. Off if omitted.
        type: bool
      verdicts:
        description:
          - Overrides of the verdict table. Each key is the code of a finding, such as C(xid-48) or C(link-width), and
            each value is V(ignore), V(reset), V(reboot) or V(replace). A number is an Xid, and case is ignored.
        type: dict
  host_units:
    description:
      - Whether units may be applied to the host. If V(false), every unit is refused, but holds still work.
      - Stored as C(units) under C([host]). Units are allowed if the key is not set.
    type: bool
  command_roots:
    description:
      - The SHA-256 digests, in hex, of the DER-encoded root CA certificates that signed specs must chain to. Once a
        root CA is pinned, the host refuses unsigned changes.
      - Stored as C(command_root_sha256). V([]) removes the pin.
    type: list
    elements: str
  join_pin:
    description:
      - The public key that signs trust bundles and join records, as C(sha256/) followed by the base64 SHA-256 digest of
        its SubjectPublicKeyInfo.
      - Stored as C(join_signing_key_pin). An empty string removes the pin and the join record.
    type: str
  join_record:
    description:
      - The signed envelope from the control plane that assigns the host its node ID. It is stored in
        C(/var/lib/bcd-hostconfig/join-record.json).
      - The record is verified against the new or existing join pin. If verification fails, nothing is written.
      - A record for a different node rebinds the host to that node and resets the generations.
      - V({}) removes the record.
    type: dict
  signing_key:
    description:
      - The path on the host of the node's private key, which the helper may use to sign reports.
      - Stored as C(signing_key). An empty string removes the setting.
    type: str
  group:
    description:
      - The group whose members may read the configuration and use the helper. It is created if it does not exist.
    type: str
    default: bcd
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes
seealso:
  - module: bettercompute.bcd.sign_spec
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Require signed specs and allow one cluster
  bettercompute.bcd.host_config:
    command_roots:
      - 0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0
    allowed_clusters:
      - https://10.0.0.1:6443#sha256:00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff

- name: Bind the host to its node ID
  bettercompute.bcd.host_config:
    join_pin: sha256/LCa0a2j/xo/5m0U8HTBBNBNCLXBkg7+g+YpeiGJm564=
    join_record: "{{ lookup('ansible.builtin.file', 'join/' ~ inventory_hostname ~ '.json') | from_json }}"

- name: Refuse all units on this host
  bettercompute.bcd.host_config:
    host_units: false
"""

RETURN = r"""
pins:
  description: The signers that the host now trusts.
  returned: when the configuration could be planned
  type: dict
  contains:
    command_roots:
      description: The digests of the pinned root CAs.
      type: list
      elements: str
    join_pin:
      description: The pinned join key, or an empty string.
      type: str
node_id:
  description: The node ID in O(join_record).
  returned: when a join record was given and verified
  type: str
  sample: node-7
unit:
  description: Always V(host-config).
  returned: always
  type: str
  sample: host-config
state:
  description: V(converged), V(progressing) if a retry may help, or V(failed).
  returned: always
  type: str
  sample: converged
steps:
  description:
    - The steps that were run or planned, in order. Each entry has an C(action), its C(disruption) level and a C(done)
      flag.
    - In check mode, a step that cannot be predicted also has C(known_after), the event that it depends on.
  returned: always
  type: list
  elements: dict
notes:
  description: Informational messages that do not affect RV(state).
  returned: always
  type: list
  elements: str
reason:
  description: V(Refused) if nothing was written and a retry cannot help, otherwise V(StepFailed).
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

OPTIONS = {
    "allowed_clusters": {"type": "list", "elements": "str"},
    "allowed_sysctls": {"type": "list", "elements": "str"},
    "allowed_sources": {"type": "list", "elements": "str"},
    "allowed_kernel_arguments": {"type": "list", "elements": "str"},
    "proxy": {"type": "str", "no_log": True},
    "no_proxy": {"type": "list", "elements": "str"},
    "metrics_directory": {"type": "str"},
    "allow_non_cdi": {"type": "bool"},
    "env_file_group": {"type": "str"},
    "condition_events": {"type": "bool"},
    "kubelet": {
        "type": "dict",
        "options": {name: {"type": "str"} for name in ("kubeconfig", "node_name", "root_dir", "runtime_socket")},
    },
    "health": {
        "type": "dict",
        "options": {
            "monitor": {"type": "bool"},
            "cordon": {"type": "bool"},
            "max_cordons": {"type": "str"},
            "allow_holds": {"type": "bool"},
            "verdicts": {"type": "dict"},
        },
    },
    "host_units": {"type": "bool"},
    "command_roots": {"type": "list", "elements": "str"},
    "join_pin": {"type": "str"},
    "join_record": {"type": "dict"},
    "signing_key": {"type": "str", "no_log": False},
    "group": {"type": "str", "default": "bcd"},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.host_config import config_result

    module = create_module(OPTIONS)
    exit_with(module, config_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
