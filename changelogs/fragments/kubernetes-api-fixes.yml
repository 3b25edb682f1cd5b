# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - k8s_join, kube_node - a request that the API server throttles with 429 is repeated as C(Retry-After) asks, within
    the
    request's time limit.
  - k8s_join, kube_node - pods are listed in pages, so a node whose pods exceed 8 MiB can be drained.
  - k8s_join, kube_node - C(kubelet.conf) may be JSON, and may have comments, flow collections and relative paths. Its
    C(client-key), C(client-certificate-data), C(client-key-data), C(token), C(tokenFile), C(tls-server-name) and
    C(proxy-url) (C(http) and C(socks5)) are used.
  - bcd_agent - a pending Kubernetes release is rechecked after 30 seconds instead of 10 minutes; C(bcd agent) exits
    with 2
    until the release is reported.
