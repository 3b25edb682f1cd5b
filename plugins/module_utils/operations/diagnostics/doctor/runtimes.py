# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's check that bcd's files do not override the site's settings of containerd or CRI-O."""

from __future__ import annotations

from collections.abc import Sequence

from ....engine.host import Host
from ....engine.observations import Answer, Ask
from ....engine.plan import History, Question
from ....engine.unit_names import CONTAINER_TOOLKIT, K8S_JOIN
from ....system.containerd.drop_in import all_parts, dump_config, prepare_change
from ....system.containerd.merge import cri_of, uses_systemd_cgroup
from ....system.containerd.model import CONFIG, Containerd
from ....system.containerd.probe import has_cgroupfs_pods, probe_containerd
from ....units.container_toolkit import crio
from ....units.container_toolkit.probe import crio_files
from .state import FAILURE, WARNING, CheckResult

DRIVER_MISMATCH = (
    "containerd uses the systemd cgroup driver, but the kubelet uses cgroupfs, so no new pod can start. Drain the "
    "node, set cgroupDriver: systemd in the kubelet's configuration, and reboot the node."
)


def check_runtimes(host: Host) -> tuple[CheckResult, ...]:
    """Return a result for each drop-in of bcd whose effect differs from that of the one a pass would write."""
    return (*_check_containerd(host), *_check_crio(host))


def _check_containerd(host: Host) -> list[CheckResult]:
    if not host.exists(CONFIG) or host.which("containerd") is None:
        return []
    observed = probe_containerd(host, daemon=False)
    answers: dict[Ask, Answer] = {}
    while True:
        try:
            return _compare_dumps(observed, has_cgroupfs_pods(host), History(answers=answers))
        except Question as question:
            answers[question.ask] = host.answer(question.ask)


def _compare_dumps(observed: Containerd, cgroupfs_pods: bool, history: History) -> list[CheckResult]:
    parts = all_parts(observed)
    if observed.ours is None or not any(parts):
        return []
    unit = CONTAINER_TOOLKIT if parts.toolkit else K8S_JOIN
    change = prepare_change(unit, observed, parts, history)
    if change.changed_keys:
        return [_outdated(observed.path, unit, change.changed_keys)]
    if cgroupfs_pods and uses_systemd_cgroup(cri_of(dump_config(unit, observed, observed.ours.text, history)) or {}):
        return [CheckResult(FAILURE, DRIVER_MISMATCH)]
    return []


def _check_crio(host: Host) -> list[CheckResult]:
    text = host.read(crio.CRIO_DROP_IN)
    if text is None:
        return []
    observed = crio_files(host)
    wanted = crio.render_drop_in(observed, cdi=crio.CDI_KEY in text, default_runtime=crio.DEFAULT_KEY in text)
    keys = crio.changed_keys(observed, wanted)
    return [_outdated(crio.CRIO_DROP_IN, CONTAINER_TOOLKIT, keys)] if keys else []


def _outdated(path: str, unit: str, keys: Sequence[str]) -> CheckResult:
    return CheckResult(
        WARNING,
        f"{path} does not match the runtime's other files, so containers may start with the wrong settings. Converge "
        f"{unit}, which changes {', '.join(keys)} and restarts the runtime. Then restart the affected pods.",
    )
