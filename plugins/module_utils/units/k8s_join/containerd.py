# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Configure containerd for the kubelet: systemd cgroups in every runc-type runtime, CDI, and a responding CRI.

This unit and container-toolkit share one drop-in file. system/containerd validates a candidate configuration and
rolls a change back if the daemon stops responding.
"""

from __future__ import annotations

import re

from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, Step, fail
from ...engine.unit_names import CONTAINER_TOOLKIT
from ...engine.unit_names import K8S_JOIN as UNIT
from ...errors import Refused
from ...formats import toml
from ...system.containerd.drop_in import (
    CONVERT,
    all_parts,
    carry_out,
    cni_override,
    cni_search_path,
    disables_cri,
    dump_site_config,
    ensure_drop_in,
    finish_restart,
    go_on,
    note_hidden,
    other_files,
    refuse_version_1,
    removals,
    warn_of_unmanaged_drop_in,
)
from ...system.containerd.merge import (
    Table,
    cri_changes,
    cri_of,
    is_v2,
    supports_cdi,
    uses_systemd_cgroup,
)
from ...system.containerd.model import (
    CNI,
    CONFIG,
    CRI_VERSION_CALL,
    SOCKET,
    UNIT_FILE,
    Containerd,
    Daemon,
    Parts,
)
from ...system.containerd.validation import drop_ins_with_cri
from ...system.kubernetes.model import KUBELET_CONFIG
from ...system.systemd.model import ACTIVE_STATES
from ...system.systemd.steps import control

CGROUPFS_PODS = (
    f"{UNIT}: The running kubelet uses the cgroupfs driver. containerd was not changed, because no pod would start if "
    f"it used the systemd driver. Drain the node, set SystemdCgroup = true for the default runtime in {CONFIG}, "
    "remove any --cgroup-driver flag from the kubelet, reboot the node, and run again."
)


def plan(
    builder: PlanBuilder, observed: Containerd, history: History, cgroupfs: bool = False, cgroupfs_pods: bool = False
) -> None:
    """Plan the kubelet's part of the drop-in, and a containerd that is enabled, running and responding.

    `cgroupfs` means that this is a member whose kubelet is configured for cgroupfs; containerd 2.x tells the kubelet
    its own driver, but only when the kubelet starts. `cgroupfs_pods` means that a member's kubelet has started with
    cgroupfs. Raises Refused, naming the file, if the configuration cannot be read or extended or has no CRI.
    """
    if not go_on(builder, UNIT, observed, history):
        return
    main = toml.parse(observed.text, CONFIG)
    _refuse_unusable_files(observed, main)
    refuse_version_1(UNIT, main, " and run again")
    base = dump_site_config(UNIT, observed, history)
    cri = cri_of(base)
    if cri is None or disables_cri(base) or observed.address != SOCKET:
        raise _no_cri_error(observed, cri is not None and not disables_cri(base))
    if cgroupfs and not is_v2(base):
        builder.add(_fail_cgroupfs())
        return
    if cgroupfs_pods and not (all_parts(observed).kube or uses_systemd_cgroup(cri)):
        builder.add(fail("Configure containerd", CGROUPFS_PODS, retryable=False))
        return
    if main and base.get("version") == 3:
        _refuse_mixed_versions(observed, main)
    note_hidden(builder, observed, is_v2(base))
    _note_limitations(builder, observed, base, cri)
    _plan_enable(builder, observed.daemon)
    if _plan_files(builder, observed, base, cri, history):
        _plan_start(builder, observed.daemon)


def _refuse_unusable_files(observed: Containerd, main: Table) -> None:
    """Raise Refused if a file disables the CRI plugin, or if config.toml has settings but no version."""
    for path, text in other_files(observed):
        if disables_cri(toml.parse(text, path)):
            raise _cri_disabled_error(path, text)
    if main and "version" not in main:
        raise Refused(
            f"{UNIT}: {CONFIG} has settings but no version, so containerd reads it as version 1, which drop-ins "
            f"cannot extend. {CONVERT}, and run again."
        )


def _cri_disabled_error(path: str, text: str) -> Refused:
    """Return the error for a file that disables the CRI plugin, as Docker's packaged one does."""
    span = toml.document(text, path).values[("disabled_plugins",)]
    line = text.count("\n", 0, span[0]) + 1
    return Refused(
        f"{UNIT}: {path} line {line} disables containerd's CRI plugin, which the kubelet needs "
        f"({' '.join(text.splitlines()[line - 1].split())}). Remove the plugin from that list, or remove the line "
        "if it lists nothing else, and run again."
    )


def _no_cri_error(observed: Containerd, has_cri: bool) -> Refused:
    """Return the error for a CRI that is missing or listens on a socket that the kubelet does not use."""
    if not has_cri:
        return Refused(
            f"{UNIT}: This containerd has no CRI plugin, which the kubelet needs. Install a build that includes it."
        )
    return Refused(
        f"{UNIT}: containerd listens on {observed.address}, but the kubelet uses {SOCKET}. Set address in [grpc] "
        f"of {CONFIG} to that socket, and run again."
    )


def _fail_cgroupfs() -> Step:
    """Return the failure that replaces a change of cgroup driver under running pods.

    containerd 1.x does not tell the kubelet its driver. No pod starts if the two differ, and changing either on a
    node with pods is unsafe: https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/configure-cgroup-driver/
    """
    message = (
        f"{UNIT}: The kubelet uses the cgroupfs driver ({KUBELET_CONFIG}). containerd was not changed, because no "
        "pod would start if it used the systemd driver. Drain the node, set cgroupDriver to systemd in that file "
        "and in the cluster's kubelet-config ConfigMap, restart the kubelet, and run again."
    )
    return fail("Configure containerd", message, retryable=False)


def _refuse_mixed_versions(observed: Containerd, main: Table) -> None:
    """Refuse mixed file versions: containerd 2.0 to 2.2 ignores version 2 tables if any file has version 3 tables."""
    main_version = main.get("version", 2)
    for path in drop_ins_with_cri(observed):
        other = next(toml.parse(file.text, file.path).get("version", 1) for file in observed.read if file.path == path)
        if (main_version >= 3) != (other >= 3):
            raise Refused(
                f"{UNIT}: {path} is version {other} but {CONFIG} is version {main_version}, and this containerd "
                f"reads the tables of only one of them. Convert the drop-in to version {main_version}, or "
                "regenerate it with the tool that created it."
            )


def _note_limitations(builder: PlanBuilder, observed: Containerd, base: Table, cri: Table) -> None:
    """Note a containerd without CDI, and CNI plugins in a directory that containerd does not search."""
    if not supports_cdi(cri):
        builder.advise(
            "This containerd does not support CDI (added in 1.7). Pods can get GPUs only through the nvidia "
            "runtime, not from drivers or plugins that use CDI."
        )
    configured = cni_search_path(observed, base)
    if configured.omits_standard and CNI in observed.cni and not cni_override(observed, base):
        builder.advise(
            f"{CONFIG} makes containerd search only {', '.join(configured.entries)} for CNI plugins, but there are "
            f"also some in {CNI}, where cluster networks install them. Set {configured.key} to the directory that "
            "your network plugin uses."
        )


def _plan_enable(builder: PlanBuilder, daemon: Daemon) -> None:
    """Enable containerd at boot. Fail if its unit is missing or masked."""
    load = daemon.load
    enabled = daemon.enabled
    message = ""
    if load == "not-found":
        message = f"{UNIT}: {UNIT_FILE} does not exist. Install the containerd package."
    elif enabled.startswith("masked"):
        message = f"{UNIT}: {UNIT_FILE} is masked. Run systemctl unmask containerd, and run again."
    if message:
        builder.add(fail("Start containerd", message, retryable=False))
    elif enabled == "disabled":
        builder.add(control("enable", UNIT_FILE, "Enable containerd at boot"))


def _plan_files(builder: PlanBuilder, observed: Containerd, base: Table, cri: Table, history: History) -> bool:
    """Plan the kubelet's part of the drop-in if it exists or is needed. Return whether nothing is left to do."""
    parts = all_parts(observed)
    is_configured = not cri_changes(cri, Parts(kube=True))
    if parts.kube or not is_configured or cni_override(observed, base) or not toml.parse(observed.text, CONFIG):
        return ensure_drop_in(builder, UNIT, observed, parts._replace(kube=True), history, start=True)
    return finish_restart(builder, UNIT, observed, history, start=True)


def _plan_start(builder: PlanBuilder, daemon: Daemon) -> None:
    """Start containerd. Fail if it is running but its CRI does not respond."""
    if daemon.active not in ACTIVE_STATES:
        effects = (Effect("answers", CRI_VERSION_CALL),)
        builder.add(control("start", UNIT_FILE, "Start containerd", barrier=True, effects=effects))
    elif daemon.silent:
        message = (
            f"{UNIT}: containerd is running, but its CRI, which the kubelet needs, does not respond "
            f"({daemon.silent.rstrip('.')}). Check journalctl -u containerd, and run again."
        )
        builder.add(fail("Query containerd's version", message))


def absent(builder: PlanBuilder, observed: Containerd, history: History) -> None:
    """Remove the kubelet's part of the drop-in. Another unit's part stays, and so does containerd."""
    if not go_on(builder, UNIT, observed, history):
        return
    parts = all_parts(observed)
    if not parts.toolkit:
        carry_out(builder, UNIT, observed, removals(observed), (observed.text, ""), history, False)
    elif parts.kube and observed.daemon.load != "not-found":
        ensure_drop_in(builder, UNIT, observed, parts._replace(kube=False), history)
    else:
        finish_restart(builder, UNIT, observed, history)
    if parts.toolkit and CONTAINER_TOOLKIT not in history.applied:
        warn_of_unmanaged_drop_in(builder, UNIT, observed, history)
    if observed.config is not None:
        builder.note(f"{CONFIG} is unchanged, and containerd stays installed and enabled.")


def uses_cgroupfs(config: str) -> bool:
    """Return whether a kubelet configuration (YAML as kubeadm writes it) selects the cgroupfs driver."""
    return re.search(r"""^cgroupDriver:[ ]+["']?cgroupfs\b""", config, re.MULTILINE) is not None
