# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kubelet's --node-ip, which selects the Node's address on a machine with several interfaces."""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.predicted_host import is_known
from ...engine.step import Effect, write
from ...engine.unit_names import K8S_JOIN as UNIT
from ...errors import NotReady, StepFailed
from ...system.drop_ins import drop_ins
from ...system.kubernetes.kubelet import UNIT_FOLDERS, find_kubelet
from ...system.kubernetes.model import KUBELET_FLAGS, SERVICE
from ...system.processes import read_command
from ...system.systemd.model import Service
from ...system.systemd.steps import control

NODE_IP_GROUP = "node address"
RESTART = follow_up("restart", SERVICE)
ADDRESSES_QUERY = ("ip", "-o", "address", "show")
ARGUMENTS = re.compile(r'^KUBELET_KUBEADM_ARGS="([^"\n]*)"$', re.MULTILINE)
FLAG = re.compile(r"(?<!\S)--node-ip[= ](\S*)")
ANY_FLAG = re.compile(r"""--node[-_]ip[= ]["']?([^\s"'\\]*)""")  # also in an environment file or a unit
# kubeadm's service puts KUBELET_EXTRA_ARGS from one of these files after its own arguments, and the last flag wins.
EXTRA_ARGS = ("/etc/default/kubelet", "/etc/sysconfig/kubelet")
DROP_IN_FOLDERS = tuple(f"{folder}/{SERVICE}.d" for folder in UNIT_FOLDERS)


class NodeIpState(NamedTuple):
    """The site's flags with another address, the running kubelet, and the mode of the file with kubeadm's flags."""

    overrides: tuple[str, ...] = ()
    pid: int = 0
    running: str | None = None  # its --node-ip, "" if it has none, and None without a process
    mode: int = 0o644


def probe_node_ip(host: Host, addresses: tuple[str, ...]) -> NodeIpState:
    """Read the address that a member's kubelet has now, and the files that would give it another at its next start."""
    observed = NodeIpState(find_overrides(host, addresses))
    file = host.file(KUBELET_FLAGS)
    if file is not None and file.regular:
        observed = observed._replace(mode=file.mode)
    kubelet = find_kubelet(host)
    if kubelet and kubelet.pid and (command_line := read_command(host, kubelet.pid)):
        values = ANY_FLAG.findall(command_line.replace("\0", " "))
        observed = observed._replace(pid=kubelet.pid, running=values[-1] if values else "")
    return observed


def find_overrides(host: Host, addresses: tuple[str, ...]) -> tuple[str, ...]:
    """Describe the site's flags with another address. One with a variable is judged by the running kubelet."""
    if not addresses:
        return ()
    overrides = []
    for path in (*EXTRA_ARGS, *drop_ins(host, DROP_IN_FOLDERS)):
        values = ANY_FLAG.findall(re.sub(r"(?m)^\s*[#;].*", "", host.read(path) or ""))
        if values and "$" not in values[-1] and values[-1].lower() != ",".join(addresses):
            overrides.append(f"--node-ip={values[-1]} in {path}")
    return tuple(overrides)


def wait_for_overrides(builder: PlanBuilder, overrides: tuple[str, ...]) -> bool:
    """Wait if the site gives the kubelet another address, and return whether it does."""
    if not is_known(overrides) or not overrides:
        return False
    builder.wait_for_site(
        f"{UNIT}: nodeIp is overridden by {' and '.join(overrides)}. Remove that flag, or change nodeIp to match."
    )
    return True


def require_local(addresses: tuple[str, ...], history: History) -> None:
    """Raise NotReady if no interface has one of the addresses: the kubelet would leave the Node without any."""
    if not addresses:
        return
    answer = history.ask(ADDRESSES_QUERY)
    if not is_known(answer) or answer.rc:
        return
    local = re.findall(r"\binet6? ([0-9a-f:.]+)\S* .*?scope global", answer.out)
    missing = [address for address in addresses if not re.search(rf"\binet6? {re.escape(address)}[/ ]", answer.out)]
    if missing:
        raise NotReady(
            f"{UNIT}: No interface of this machine has the nodeIp {' or '.join(missing)}. Bring the interface up, or "
            f"use one of its addresses: {', '.join(local[:8]) or 'none'}."
        )


def plan_node_ip(
    builder: PlanBuilder,
    addresses: tuple[str, ...],
    flags: str,
    observed: NodeIpState,
    kubelet: Service,
    history: History,
) -> None:
    """Set the flag in the arguments that kubeadm wrote for a member, and restart its kubelet. Pods keep running."""
    if wait_for_overrides(builder, observed.overrides):
        return
    wanted = ",".join(addresses)
    arguments = ARGUMENTS.search(flags)
    changes = bool(wanted) and (arguments is None or FLAG.findall(arguments[1]) != [wanted])
    if changes:
        if arguments is None:
            raise StepFailed(
                f"{UNIT}: Cannot set nodeIp: {KUBELET_FLAGS} has no KUBELET_KUBEADM_ARGS line. Remove nodeIp, and pass "
                "--node-ip to the kubelet yourself.",
                retryable=False,
            )
        require_local(addresses, history)
        words = " ".join((*FLAG.sub("", arguments[1]).split(), f"--node-ip={wanted}"))
        text = flags[: arguments.start(1)] + words + flags[arguments.end(1) :]
        action = f"Set --node-ip={wanted} in {KUBELET_FLAGS}"
        builder.add(write(KUBELET_FLAGS, text, action, mode=observed.mode, disruption="service", schedules=(RESTART,)))
    if not kubelet.runs:
        return
    effects = (Effect("gone", f"/proc/{observed.pid}"),) if observed.pid else ()
    restart = control("restart", SERVICE, completes=(RESTART,), barrier=True, effects=effects)
    if changes or RESTART in history.follow_ups:
        builder.add(restart)
    elif observed.running is not None and observed.running.lower() != wanted:
        attempt = f"restart {SERVICE} with {wanted}"
        if attempt in history.tried:
            builder.wait_for_site(
                f"{UNIT}: The kubelet's --node-ip is {observed.running or 'unset'}, although {KUBELET_FLAGS} has "
                f"{wanted}. Correct the flag in the files that systemctl cat kubelet names, and restart the kubelet."
            )
            return
        require_local(addresses, history)
        builder.add(restart._replace(action=f"Restart {SERVICE} to apply --node-ip={wanted}", tries=attempt))
