# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
bugfixes:
  - k8s_join, kube_node - a request that the API server throttles with 429 is repeated as ``Retry-After`` asks, within
    the
    request's time limit.
  - k8s_join, kube_node - pods are listed in pages, so a node whose pods exceed 8 MiB can be drained.
  - k8s_join, kube_node - ``kubelet.conf`` may be JSON, and may have comments, flow collections and relative paths. Its
    ``client-key``, ``client-certificate-data``, ``client-key-data``, ``token``, ``tokenFile``, ``tls-server-name`` and
    ``proxy-url`` (``http`` and ``socks5``) are used.
  - bcd_agent - a pending Kubernetes release is rechecked after 30 seconds instead of 10 minutes; ``bcd agent`` exits
    with 2
    until the release is reported.
