# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - >-
    cdi_holds - a pod that has succeeded or failed, such as that of a completed Job, no longer blocks the release of a
    Kubernetes hold.
  - >-
    cdi_holds - on cgroup v1, an empty ``kubepods`` cgroup no longer blocks a release.
  - >-
    k8s_join - an IPv6 ``api_server`` can be joined. The unit sets ``net.ipv6.conf.default.forwarding``; existing
    members are not changed.
  - >-
    k8s_join - a ``subPath`` of a pod's own ConfigMap, Secret, emptyDir or projected volume, and an emptyDir of huge
    pages, no longer block leaving the cluster.
  - >-
    k8s_join - leaving starts a stopped containerd, and fails if pods still run after ``kubeadm reset``. Before, it
    reported success and the pods kept running.
  - >-
    k8s_join - joining again while the machine's former Node is still Ready is retryable, and the join lifts the cordon
    that the collection set. For this, a machine that has left keeps ``/var/lib/bcd-hostconfig/k8s-left.json``.
  - >-
    k8s_join - notes report a Node without an IP address, and a ``resolvConf`` path that the worker lacks.
  - >-
    kube_node - ``state=drained`` waits only for the pods that it evicted, so a Deployment that tolerates the cordon no
    longer makes it give up.
  - >-
    All units - a pass that ran a program and then ended with an error or had to wait reports ``changed``.
