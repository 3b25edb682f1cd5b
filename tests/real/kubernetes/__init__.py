# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The collection against a real Kubernetes cluster.

Real: etcd, the API server, the controller manager, the scheduler, kubeadm, kubectl, the kubelet, containerd, runc,
systemd and the pods. Workers are containers that share this machine's kernel and its cgroup version. They run
containerd 2 in test_lifecycle.py, and 1.7 elsewhere.

Not real: the GPU (device nodes without a driver, and a stand-in nvidia-smi) and the contents of the
Kubernetes packages; the real programs are mounted into the workers. Swap and kernel modules are not tested here.
"""
