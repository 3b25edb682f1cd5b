#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: kube_node
short_description: Cordon, drain or uncordon a worker's Kubernetes Node
version_added: 0.1.0
description:
  - Cordons, drains or uncordons the host's own Node, using the kubelet's credentials and no kubectl. It works
    with kubeadm, kubespray, RKE2, k3s, k0s, MicroK8s and EKS, and runs the C(exec) plugin of a kubeconfig.
  - Does nothing on a host without a running kubelet, pods or a kubeconfig. If a kubelet or pods run but their
    kubeconfig or Node is not found, it fails before any change.
    Set O(bettercompute.bcd.host_config#module:kubelet) then.
  - Removes only a cordon that bcd set. The cordon is tracked in a state file on the host, so this also works after a
    killed run or a reboot.
  - A Node that someone else cordoned is left unchanged. The result has an entry in RV(pending) and
    RV(cordoned_by=others). O(state=drained) then fails at once unless RV(pods) is empty.
  - A cordon of M(bettercompute.bcd.gpu_health) is shared, and stays until both have lifted it.
  - Requires root, and does not use the helper.
options:
  state:
    description:
      - V(cordoned) marks the Node unschedulable.
      - V(drained) also evicts its pods, except DaemonSet pods and static pods. Data in emptyDir volumes is lost.
        It evicts no job, and waits for those as O(wait_for_jobs) describes.
      - A drain waits only for the pods that existed when it began. A replacement that lands on the same Node, for
        example because it tolerates the cordon, stays and is listed in RV(notes).
      - While a PodDisruptionBudget or a webhook refuses the eviction of a pod, the Node's other pods stay.
      - If pods remain after O(timeout), the Node is uncordoned and the task fails. RV(pending) names the protected
        pods, or else all that remain. It fails at once if the API server refuses an eviction with another status than
        429, as for a pod under two budgets.
      - V(schedulable) removes a cordon that bcd set. RV(pending) has an entry until the kubelet has reported
        the Node as Ready in this boot.
    type: str
    choices: [cordoned, drained, schedulable]
    required: true
  timeout:
    description:
      - The number of seconds to wait for jobs to finish and pods to be evicted with O(state=drained).
      - A refused eviction is repeated until then. A duration such as V(10m) is accepted too.
    type: int
    default: 300
  wait_for_jobs:
    description:
      - With O(state=drained), let jobs finish within O(timeout) and evict only the other pods. V(false) evicts both.
      - A job is a pod of a Job, another pod whose C(restartPolicy) is C(Never) or C(OnFailure), or a pod without a
        controller. One that starts despite the cordon is waited for too. Longhorn's instance manager is not a job.
      - Any pod is a job while it runs a training launcher, a notebook cell, or a user's program that works (RV(work)).
      - To keep the Node cordoned through a long wait, repeat O(state=cordoned) until RV(jobs) is empty, and then drain.
    type: bool
    default: true
    version_added: 1.1.0
  servers:
    description:
      - The pods that are no jobs, as shell patterns of C(namespace/name). A pattern without a slash matches no pod.
      - A pattern such as C(process:main.py) names a program that makes no pod a job.
      - The label C(bcd.dev/workload=server) declares a pod too. With any other value, it makes the pod a job.
    type: list
    elements: str
    default: []
    version_added: 1.5.0
  jobs:
    description: More pods that are jobs, in the same form. It wins over O(servers), and implies O(wait_for_jobs).
    type: list
    elements: str
    default: []
    version_added: 1.5.0
  keep_cordon:
    description: With O(state=drained), leave the Node cordoned if the drain fails or times out.
    type: bool
    default: false
    version_added: 1.1.0
  evict_at_once:
    description:
      - With O(state=drained), evict the other pods even while one is protected, as C(kubectl drain) does.
      - Use it if a PodDisruptionBudget blocks until other pods have left the Node, as that of a storage system may.
    type: bool
    default: false
    version_added: 1.4.0
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes
notes:
  - The kubelet's kubeconfig, root directory and runtime socket are taken from C([kubelet]) in C(/etc/bcd/config.toml),
    else from the running kubelet, else from the distribution's option files, else from its defaults.
  - The Node's name is C(--hostname-override), else the name in the kubelet's certificate, else the host name.
  - An C(exec) plugin runs as root, also in check mode, and only if the kubeconfig is a regular file that only root can
    write. It gets 30 seconds and the kubeconfig's C(env), not that of the kubelet's service. Its output is not shown,
    so run a failing plugin by hand. Under the device plugin it cannot write to C(/root).
  - A drain finds the protected pods with a server-side dry run, and repeats their real eviction. Pods that share a
    controller go next, because a dry run does not show that their budget allows only some of them. The rest go last.
  - An evicted pod of a Job counts against its C(backoffLimit). A job that does not end, such as a notebook without a
    controller, keeps the Node from being drained until it is in O(servers).
seealso:
  - module: bettercompute.bcd.k8s_join
  - module: bettercompute.bcd.host_info
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Drain the Node
  bettercompute.bcd.kube_node:
    state: drained
    timeout: 600
  become: true

- name: Cordon the Node and wait up to eight hours for its jobs
  bettercompute.bcd.kube_node:
    state: cordoned
  register: node
  become: true
  until: node.jobs == []
  retries: 480
  delay: 60

- name: Uncordon the Node and wait until it is Ready
  bettercompute.bcd.kube_node:
    state: schedulable
  register: node
  become: true
  until: node is not failed and node.pending == []
  retries: 30
  delay: 10
"""

RETURN = r"""
node:
  description: The name of the Node. Null if the host is not in a cluster or the API server does not return it.
  returned: always
  type: str
  sample: gpu-01
cordoned_by:
  description:
    - Who cordoned the Node. V(us) is this module, V(health) a health check alone, and V(others) anyone else. Null if it
      is not cordoned.
  returned: always
  type: str
  sample: us
jobs:
  description:
    - The Node's unfinished jobs, as O(wait_for_jobs) defines them, whether or not it is set. Null if the pods cannot be
      listed.
  returned: always
  type: list
  elements: str
  sample: [default/train-0]
  version_added: 1.1.0
declared_jobs:
  description: Those of RV(jobs) that O(jobs) or their label declares. Null if the pods cannot be listed.
  returned: always
  type: list
  elements: str
  sample: ["default/queue-0"]
  version_added: 1.5.0
work:
  description: The programs that make a controller's pod one of RV(jobs). Null if the pods cannot be listed.
  returned: always
  type: list
  elements: str
  sample: ["torchrun in pod team/lab-0 (process 4242 of user 1000 looks like a training run)"]
  version_added: 3.0.0
possible_servers:
  description: Patterns for O(servers) of the other RV(jobs), except a Job's pods. Null if the pods cannot be listed.
  returned: always
  type: list
  elements: str
  sample: ["default/virt-launcher-web-?????"]
  version_added: 1.5.0
pods:
  description:
    - The pods that a drain would still evict or wait for. Null if the pods cannot be listed.
    - In check mode, this and RV(jobs) describe the Node as it is.
  returned: always
  type: list
  elements: str
  sample: [default/train-0, default/web-5d8f7]
  version_added: 1.1.0
rejected_pods:
  description:
    - The Node's pods that have failed with C(UnexpectedAdmissionError). After a reboot, the kubelet fails each pod
      whose device plugin has not registered yet. Null if the pods cannot be listed.
    - O(state=schedulable) waits as V(NotReady) until the kubelet has started or failed each pod with such devices.
  returned: always
  type: list
  elements: str
  sample: [default/train-0]
unit:
  description: Always V(kube-node).
  returned: always
  type: str
  sample: kube-node
state:
  description: V(converged), V(progressing) if a retry may help, or V(failed).
  returned: always
  type: str
  sample: converged
pending:
  description:
    - The reasons why the task is waiting, each with a C(reason) and a C(message).
    - V(Busy) means that someone else cordoned the Node or that pods were not evicted. V(NotReady) means that the API
      server does not respond or the Node is not Ready.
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
notes:
  description: Informational messages that do not affect RV(state).
  returned: always
  type: list
  elements: str
advice:
  description: The RV(notes) that need attention, which are printed as warnings.
  returned: when there are any, but a mere caveat only until the host has converged
  type: list
  elements: str
  version_added: 1.2.0
reason:
  description: V(Refused) if nothing was written and a retry cannot help, otherwise V(StepFailed).
  returned: failure, unless the task only has entries in RV(pending)
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: with RV(reason)
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "state": {"type": "str", "choices": ["cordoned", "drained", "schedulable"], "required": True},
    "timeout": {"type": "int", "default": 300},
    "keep_cordon": {"type": "bool", "default": False},
    "evict_at_once": {"type": "bool", "default": False},
    "wait_for_jobs": {"type": "bool", "default": True},
    "servers": {"type": "list", "elements": "str", "default": []},
    "jobs": {"type": "list", "elements": "str", "default": []},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.kube_node import node_result

    module = create_module(OPTIONS)
    exit_with(module, node_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
