# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's checks for the host itself: its cluster, state files, directories, disks, clock and pending reboots."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from ....errors import Refused
from ....installation import CONFIG
from ....system.kubernetes.address import address
from ....system.kubernetes.model import KUBELET_CONF
from ....trust.allowed_clusters import KEY, NEEDED, parse_allowed_clusters
from .state import FAILURE, OK, WARNING, CheckResult, Disk, Snapshot

DAY = 86_400  # seconds
EXPIRY_WARNING_SECONDS = 7 * DAY  # as in k8s-join: a healthy kubelet renews its one-year certificate much earlier
OLD_REBOOT = 3 * DAY
LONG_PASS = 2 * 3600  # seconds: even a driver installation takes only minutes
MIB = 1 << 20
# Required free bytes: an initramfs with the driver's firmware in /boot, packages below /var.
REQUIRED_FREE_BYTES = {"/boot": 200 * MIB, "/var/lib": 1024 * MIB}
MIN_FREE_BYTES = 16 * MIB  # below this, even state files may not fit


def allowed_clusters(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that root's configuration allows the cluster that this machine belongs to."""
    if snapshot.config.error:
        return  # the config check reports it
    joined = snapshot.cluster.joined
    try:
        allowed = parse_allowed_clusters(snapshot.config.tables.get("kubernetes", {}).get("allowed_clusters", ""))
    except Refused as error:
        yield CheckResult(FAILURE, error.message)
        return
    if joined is None:
        return
    entry = f"{joined.server}#sha256:{joined.pins[0] if joined.pins else '<its CA>'}"
    if not allowed and snapshot.cluster.joined_by_bcd:
        yield CheckResult(FAILURE, f"{NEEDED}, and this host is a member of {entry}. Add that entry to {CONFIG}.")
    elif not snapshot.cluster.joined_by_bcd:
        yield CheckResult(
            OK, f"This host was joined to {joined.server} outside bcd, so bcd does not manage its membership."
        )
    elif not any((_address(joined.server), pin) in allowed for pin in joined.pins):
        yield CheckResult(
            WARNING,
            f"This host is a member of {entry}, which is not in {KEY} in {CONFIG}. Add it there, or leave the "
            "cluster with k8s-join: absent.",
        )
    else:
        yield CheckResult(OK, f"{KEY} includes this host's cluster, {joined.server}.")


def _address(server: str) -> str:
    try:
        return address(server)
    except ValueError:
        return server


def kubelet(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that a kubelet's credentials were found, and show what was found."""
    cluster = snapshot.cluster
    if cluster.error:
        yield CheckResult(FAILURE, cluster.error)
    elif cluster.kubelet and cluster.joined:
        found = cluster.kubelet
        yield CheckResult(
            OK,
            f"The kubelet ({found.distribution}) has the Node {cluster.joined.node or '(unknown)'}, the kubeconfig "
            f"{found.kubeconfig}, the root directory {found.root_dir} and the runtime socket {found.runtime_socket}.",
        )


def kubelet_certificate(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the kubelet's client certificate is valid and being renewed."""
    joined = snapshot.cluster.joined
    if joined is None or not joined.uses_certificate:
        return
    file = joined.certificate or "The kubelet's certificate file"
    left = joined.expires - snapshot.time
    if not joined.expires:
        yield CheckResult(WARNING, f"{file} contains no readable certificate. Check journalctl -u kubelet.service.")
    elif left <= 0:
        fix = "To rejoin, converge with k8s-join: absent, and then with its settings."
        if joined.kubeconfig != KUBELET_CONF:
            fix = "Renew it with the tools of its Kubernetes distribution."
        yield CheckResult(
            FAILURE, f"{file} expired {-left // DAY} days ago, so the cluster no longer accepts this host. {fix}"
        )
    elif left < EXPIRY_WARNING_SECONDS:
        yield CheckResult(
            WARNING,
            f"{file} expires in {left // DAY} days and has not been renewed. Check that the cluster approves the "
            "kubelet's certificate signing requests.",
        )
    else:
        yield CheckResult(OK, f"{file} is valid for {left // DAY} more days.")


def swap(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that swap is off, unless the kubelet tolerates it."""
    cluster = snapshot.cluster
    if cluster.joined is not None and cluster.swap and not cluster.swap_allowed:
        yield CheckResult(
            WARNING,
            f"Swap is on ({', '.join(cluster.swap)}), but this cluster's kubelets do not start with swap. Converge "
            "the host, or run swapoff -a.",
        )


def records(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the state files are readable."""
    for error in snapshot.records.errors:
        yield CheckResult(FAILURE, error)


def pending_follow_ups(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no pass died between a step and its follow-up."""
    for unit, follow_ups in sorted(snapshot.records.follow_ups.items()):
        yield CheckResult(
            WARNING,
            f"{unit}: An earlier pass left follow-ups pending ({', '.join(follow_ups)}). Converge the host to run "
            "them.",
        )


def reboot(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no reboot has been pending for days."""
    waits = snapshot.records.reboot
    if not waits:
        return
    age = snapshot.records.reboot_age
    reasons = " ".join(waits[unit] for unit in sorted(waits))
    if age is not None and age > OLD_REBOOT:
        fix = "Run the reboot playbook on this host."
        yield CheckResult(WARNING, f"A reboot has been pending for {age // DAY} days. {fix} {reasons}")
    else:
        yield CheckResult(OK, f"A reboot is pending. {reasons}")


def rollout(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no maintenance is unfinished or has failed."""
    if snapshot.rollout:
        yield CheckResult(FAILURE if snapshot.rollout["state"] == "failed" else WARNING, snapshot.rollout["message"])


def root_directories(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that root writes only under directories that no other account can write."""
    for path in snapshot.files.unsafe_directories:
        yield CheckResult(
            FAILURE,
            f"{path} is not a directory only root can write: bcd will not write as root under it. Run chown root and "
            "chmod go-w on it, or replace it with a directory if it is a symlink.",
        )


def secrets(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that only root can read secrets."""
    for path, mode in snapshot.files.readable:
        yield CheckResult(
            FAILURE,
            f"{path} has mode {mode:04o}, so accounts other than root can read it. Run chmod 0600 {path} and rotate "
            "the secrets in it.",
        )


def disk(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that there is space for state files, packages and boot images."""
    for file_system in snapshot.disks:
        left = f"{file_system.path} has {file_system.free // MIB} MiB free of {file_system.size // MIB} MiB"
        if file_system.free < MIN_FREE_BYTES:
            yield CheckResult(FAILURE, f"{left}. Free some space, or passes will fail.")
        elif file_system.free < _required_free_bytes(file_system):
            yield CheckResult(WARNING, f"{left}. Free some space before packages or boot images are written there.")


def _required_free_bytes(file_system: Disk) -> int:
    """Return the required free bytes. A tenth of a small file system is enough."""
    return min(REQUIRED_FREE_BYTES.get(file_system.path, MIN_FREE_BYTES), file_system.size // 10)


def lock(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no pass has been running for hours."""
    if snapshot.lock.seconds > LONG_PASS:
        yield CheckResult(
            WARNING,
            f"The holder of the host lock ({snapshot.lock.holder}) has been running for "
            f"{snapshot.lock.seconds // 3600} hours. Check why it is blocked (ps --forest) before you kill it.",
        )


def clock(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the clock, on which certificate validity depends, is synchronised."""
    if snapshot.clock == "no":
        yield CheckResult(
            WARNING,
            "The clock is not synchronised, which can break certificate validation. Enable a time service such as "
            "chrony or systemd-timesyncd.",
        )
    elif snapshot.clock == "yes":
        yield CheckResult(OK, "The clock is synchronised.")


def boot_services(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that none of bcd's boot services has failed."""
    for name in snapshot.failed:
        yield CheckResult(WARNING, f"{name} has failed. Check journalctl -u {name}, then converge the host.")


HOST_CHECKS: dict[str, Callable[[Snapshot], Iterable[CheckResult]]] = {
    "allowed-clusters": allowed_clusters,
    "kubelet": kubelet,
    "kubelet-certificate": kubelet_certificate,
    "swap": swap,
    "records": records,
    "debts": pending_follow_ups,
    "reboot": reboot,
    "rollout": rollout,
    "root-directories": root_directories,
    "secrets": secrets,
    "disk": disk,
    "lock": lock,
    "clock": clock,
    "boot-services": boot_services,
}
