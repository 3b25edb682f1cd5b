# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the role bcd_device_plugin checks before it turns DRA on, or removes the service."""

from __future__ import annotations

from typing import Any

from ...converge.result import error_result
from ...engine import host as machine
from ...errors import BcdError, Refused
from ...formats.version import release_in
from ...system.kubernetes import api, dra
from ...system.kubernetes import probe as kubernetes
from ...system.kubernetes.kubelet import find_kubelet
from ...system.kubernetes.node import node_url, parse_kubelet_version

FIRST_KUBELET = (1, 34)


def check_result(is_removal: bool) -> dict[str, Any]:
    """Return the result of the module _dra_check."""
    try:
        (require_no_claims if is_removal else require_dra)(machine.open_machine())
    except BcdError as error:
        return error_result(error)
    return {"changed": False}


def require_dra(host: machine.Host) -> None:
    """Raise BcdError unless the host's cluster and kubelet have DRA, or it has yet to join one."""
    joined = kubernetes.find_cluster(host, find_kubelet(host))
    if joined is None:
        return
    if not dra.is_served(host, joined):
        raise Refused(f"The cluster at {joined.server} does not serve ResourceSlices. {dra.NEEDS}")
    dra.list_slices(host, joined)
    version = parse_kubelet_version(api.get(host, node_url(joined.server, joined.node), joined.kubeconfig).out)
    if (release_in(version) or FIRST_KUBELET) < FIRST_KUBELET:
        raise Refused(f"The kubelet has version {version}. {dra.NEEDS}")


def require_no_claims(host: machine.Host) -> None:
    """Raise BcdError if pods depend on the driver."""
    kubelet = find_kubelet(host)
    if kubelet and dra.has_claims(host, kubelet):
        raise Refused(
            f"Pods have claims of {dra.DRIVER}, and could neither end nor start again without the service. Drain the "
            "Node or release its Kubernetes holds first."
        )
