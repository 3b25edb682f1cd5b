#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: k8s_join
short_description: Join a host to a Kubernetes cluster as a worker, or remove it
version_added: 0.1.0
description:
  - Prepares the host and joins it to an existing cluster with kubeadm, then keeps the kubelet running and the Node's
    labels up to date.
  - Joining gives the cluster root access to the host, so the cluster must be listed in C(allowed_clusters) under
    C([kubernetes]) in C(/etc/bcd/config.toml). See O(bettercompute.bcd.host_config#module:allowed_clusters).
  - If packages are missing, adds the repository for O(kubernetes_version), and installs and locks kubeadm, kubelet and
    kubectl. Installs containerd if there is no other runtime package. The Debian and RHEL families are supported. The
    module never upgrades these packages.
  - Loads the required kernel modules and disables swap, both persistently. Swap is left alone if the cluster's kubelet
    configuration allows it.
  - Configures containerd with the systemd cgroup driver, and CDI if supported. A change that would alter other settings
    is refused, and a change after which containerd does not respond is rolled back.
  - Joins if C(/etc/kubernetes/kubelet.conf) does not exist, with a timeout for each stage. The join is complete when
    the kubelet's credentials can read the Node. A failed join is cleaned up. Leftovers of a join by another tool are
    refused.
  - With O(state=absent), a host that this module joined is drained and reset, and its swap and package locks are
    restored. This is blocked while a device is held or a volume with data is mounted. A C(subPath) of a pod's own
    ConfigMap, Secret or emptyDir does not count as data.
options:
  api_server:
    description:
      - The URL of the cluster's API server, C(https://host) or C(https://host:port).
      - For an IPv6 address, the module sets C(net.ipv6.conf.default.forwarding), as kubeadm requires, unless the host
        already joined without it. Interfaces created later then ignore router advertisements unless their C(accept_ra)
        is 2.
      - A new address does not move a member. The task fails until you have put it into
        C(/etc/kubernetes/kubelet.conf).
      - Required unless the host already has it, or O(state=absent) or O(signed_spec) is given.
    type: str
    aliases: [apiServer]
  ca_cert_sha256:
    description:
      - The SHA-256 hash of the cluster CA's public key, as 64 hex digits with an optional V(sha256:) prefix. C(kubeadm
        token create --print-join-command) prints it.
      - The hash identifies the cluster, regardless of its address.
      - Required unless the host already has it, or O(state=absent) or O(signed_spec) is given.
    type: str
    aliases: [caCertSha256]
  token:
    description:
      - A bootstrap token. It is used only when the host needs to join, and the task then fails without it.
      - The token is passed to kubeadm in a root-only file that is deleted when kubeadm exits. It never appears in
        output. The helper also keeps it in a root-only file during the pass.
      - Set C(ansible_pipelining=true) on the task, as the C(bcd_converge) role does. Without pipelining, Ansible can
        copy the module and its options to a file on the host, which remains if the run is killed.
    type: str
  join_token_ref:
    description:
      - The name of the token in your secret store. This module only stores the name. The C(bcd_converge) role uses it
        to look up the token.
    type: str
    aliases: [joinTokenRef]
  labels:
    description:
      - Labels for the Node. Values must be strings, so quote booleans and numbers. Names and values have at most 63
        characters, and prefixes at most 253.
      - Keys under C(kubernetes.io) and C(k8s.io) are refused, except those that a kubelet may set, such as
        V(topology.kubernetes.io/zone). The kubelet resets these to their values at join time whenever it starts, and
        the next run corrects them.
      - The module also sets C(bcd.dev/gpu.count), C(bcd.dev/gpu.product) and C(bcd.dev/gpu.driver) when they are known.
        Labels set by others are preserved.
    type: dict
  taints:
    description:
      - Taints to register the Node with, each as C(key=value:Effect) or C(key:Effect).
      - A kubelet cannot change its taints after registration. If they differ later, the condition
        V(KubernetesTaintsDrift) gives the command for a cluster administrator to run. The task fails until then, unless
        the Node only lacks a taint with which it joined.
    type: list
    elements: str
  kubernetes_version:
    description:
      - The Kubernetes version, as a quoted string of the form V(1.NN) or V(1.NN.P). Packages are installed from this
        minor release, which must be the cluster's or up to three releases older.
      - Required if the packages are not installed.
      - On a member, the next minor release moves the package repository and leaves the upgrade to you. The unit waits
        for that upgrade, or for one to a later patch release, but the task passes.
      - A member that already has a newer release keeps it, with a warning.
    type: raw
    aliases: [kubernetesVersion]
  node_ip:
    description:
      - The Node's IP address on a machine with several interfaces, or one IPv4 and one IPv6 address, as a list or
        separated by a comma. The unit waits until an interface has each of them.
      - It becomes the kubelet's C(--node-ip). Changing it on a member restarts the kubelet, which has the disruption
        V(service). If you later omit the option, the flag stays.
      - The unit waits while another C(--node-ip), as in C(KUBELET_EXTRA_ARGS), overrides it.
    type: raw
    aliases: [nodeIp]
    version_added: 1.0.0
  node_id:
    description: The control plane's ID for this node, set as the Node label C(bcd.dev/node-id).
    type: str
  site:
    description: The site that the node belongs to, set as the Node label C(bcd.dev/site).
    type: str
  force_leave:
    description:
      - With O(state=absent), whether to reset the host even if its pods could not be evicted. Eviction is still tried
        first. The reset kills the remaining pods and ignores their PodDisruptionBudgets.
      - Held devices and mounted volumes still block the reset.
      - Applies to this run only. The agent never forces a reset.
    type: bool
    default: false
    version_added: 1.0.0
extends_documentation_fragment:
  - bettercompute.bcd.unit
  - bettercompute.bcd.repository
notes:
  - A host that belongs to another cluster or runs a control plane is refused and never reset.
  - A worker of another distribution, such as RKE2, is refused and never reset. An expired kubelet certificate is
    reported, and the host does not rejoin by itself.
  - The Node's name is the hostname in lower case, with V(_) replaced by V(-), at most 63 bytes.
  - Without O(repository), the source is C(pkgs.k8s.io), and its key is not pinned. With it, a source is still added
    only if packages are missing.
  - The module downloads repository keys itself, so apt's and dnf's own proxy settings do not apply to them.
  - containerd 1.x reads its CRI settings only from the last file that has any. The bcd drop-in therefore contains all
    of them, and another tool's change takes effect after the next run.
  - If an existing member uses containerd 1.x with a cgroupfs kubelet, containerd is not changed, and the result
    explains how to migrate.
  - If containerd looks for CNI plugins only in directories that have none, it is pointed at C(/opt/cni/bin).
  - RV(notes) reports a Node without an IP address. The unit waits while the host lacks the cluster's C(resolvConf).
  - Before a reset, a stopped containerd is started. The task fails if pods still run afterwards. An etcd on the host is
    not touched.
  - If a pod cannot be evicted, or pods are running and the API server is unreachable, the host is not reset. The Node
    stays cordoned, and RV(pending) has V(Busy) with the pods. The first drain waits 300 seconds, and later drains in
    the same boot wait 60. Check mode assumes that evictions succeed.
  - The Node object remains after the host leaves, and shows as Ready for about a minute. Until then a new join fails
    with a retryable error. Rejoining lifts a cordon set by this module or by M(bettercompute.bcd.kube_node).
seealso:
  - module: bettercompute.bcd.kube_node
  - module: bettercompute.bcd.host_config
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Allow the cluster, which gets root access to the host
  bettercompute.bcd.host_config:
    allowed_clusters:
      - https://10.0.0.1:6443#sha256:8a1f0c3e5b7d9f2a4c6e8b0d1f3a5c7e9b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a

- name: Join a GPU worker to the cluster
  bettercompute.bcd.k8s_join:
    api_server: https://10.0.0.1:6443
    ca_cert_sha256: 8a1f0c3e5b7d9f2a4c6e8b0d1f3a5c7e9b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a
    token: "{{ lookup('ansible.builtin.env', 'JOIN_TOKEN') }}"
    kubernetes_version: "1.34"
    labels:
      example.com/pool: gpu
    taints:
      - nvidia.com/gpu=present:NoSchedule

- name: Maintain a worker that has already joined, without a token
  bettercompute.bcd.k8s_join:
    api_server: https://10.0.0.1:6443
    ca_cert_sha256: 8a1f0c3e5b7d9f2a4c6e8b0d1f3a5c7e9b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a
    max_disruption: none

- name: Remove the host from the cluster
  bettercompute.bcd.k8s_join:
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
  sample: k8s-join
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
token_rejected:
  description: V(true) if the join failed because the cluster does not accept the bootstrap token.
  returned: when that is the cause of the failure
  type: bool
  version_added: 1.1.0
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.settings import FIELDS

OPTIONS = unit_options(
    FIELDS,
    token={"type": "str", "no_log": True},
    node_id={"type": "str"},
    site={"type": "str"},
    force_leave={"type": "bool", "default": False},
)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
