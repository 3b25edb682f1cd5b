# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan an uninstallation, in an order that leaves a working host after a kill at any step.

There is no daemon-reload, which could cut containers off from their GPUs: systemd forgets a removed unit without one.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from ...engine.host import Host
from ...engine.plan import Plan, PlanBuilder
from ...engine.state_files import APPLIED
from ...engine.state_format import STATE
from ...engine.step import Step, remove, run
from ...errors import Refused, StepFailed
from ...installation import CONFIG, GROUP
from ...system.processes import list_pids, read_identity
from ...system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR
from ...system.systemd.steps import control
from . import files
from .locks import plan_locks
from .obstacles import find_obstacle

ACCOUNT = "bcd"
HOME = "/var/lib/bcd"
NO_SUCH_GROUP = 6  # userdel may have removed it


def plan_uninstall(host: Host) -> Plan:
    """Return the steps and the notes. Raises Refused if bcd has to stay, and StepFailed if a probe fails."""
    if host.exists(STATE) and (obstacle := find_obstacle(host)):
        raise Refused(obstacle)
    builder = PlanBuilder()
    _remove_services(builder, host, files.PASS_SERVICES)  # first, or the agent would set the locks again
    locks = plan_locks(host)
    builder.add(*(step for step in locks.steps if step.kind != "record"))
    builder.note(*locks.notes)
    _remove_services(builder, host, files.BOOT_SERVICES)  # a locked Fabric Manager needs its service
    _remove_trees(builder, host, files.removed_paths(host))
    _remove_account(builder, host)
    _remove_trees(builder, host, files.config_paths(host))
    if host.exists(APPLIED.path):  # without the record of locks, this file would make the site's count as bcd's
        builder.add(remove(APPLIED.path, f"Remove {APPLIED.path}"))
    _remove_trees(builder, host, files.find(host, STATE))
    return builder.plan()


def _remove_services(builder: PlanBuilder, host: Host, names: tuple[str, ...]) -> None:
    for name in names:
        path = f"{ADMIN_UNIT_DIR}/{name}"
        if host.exists(path) and host.exists(SYSTEMD_RUN_DIR):
            builder.add(control("stop", name))
            # A failed unit would stay in systemctl --failed. Any other may be unloaded by now, which is an error.
            builder.add(control("reset-failed", name, f"Forget any failure of {name}")._replace(ok=(0, 1)))
        for found in (*files.find(host, f"{ADMIN_UNIT_DIR}/*.wants/{name}"), *files.find(host, path)):
            builder.add(remove(found, f"Remove {found}"))


def _remove_trees(builder: PlanBuilder, host: Host, paths: Iterable[str]) -> None:
    """An empty folder may be a mount point, so its removal is neither required nor a change."""
    for path in paths:
        step = run(("rm", "-rf", path), f"Remove {path}", retry=_is_empty_folder(host, path))
        builder.add(step._replace(call=partial(_remove_tree, step)))


def _remove_tree(step: Step, host: Host) -> None:
    try:
        host.apply(step)
    except StepFailed:
        if not _is_empty_folder(host, step.argv[-1]):
            raise


def _is_empty_folder(host: Host, path: str) -> bool:
    return host.exists(f"{path}/.") and not host.names(path)


def _remove_account(builder: PlanBuilder, host: Host) -> None:
    """Remove the account and the group that enrolment created.

    The home goes first and the configuration later, so that a repeated run still recognizes both as bcd's.
    """
    accounts = _entries(host, "/etc/passwd")
    own = accounts.pop(ACCOUNT) if accounts.get(ACCOUNT, [])[5:6] == [HOME] else None
    if own and _has_processes(host, own[2]):
        builder.note(
            f"The account {ACCOUNT}, its group and {HOME} stay, because it is logged in. Once it has logged out, run "
            "uninstall again as another account."
        )
        return
    if own and host.exists(HOME):
        builder.add(run(("rm", "-rf", HOME), f"Remove {HOME}"))
    if own:
        builder.add(run(("userdel", ACCOUNT), f"Remove the account {ACCOUNT}"))
    group = _entries(host, "/etc/group").get(GROUP)
    if not group or not (own or host.exists(CONFIG)):
        return
    if users := [name for name, fields in accounts.items() if fields[3:4] == group[2:3]]:
        builder.note(f"The group {GROUP} stays, because it is the primary group of {', '.join(users)}.")
    else:
        builder.add(run(("groupdel", GROUP), f"Remove the group {GROUP}", ok=(0, NO_SUCH_GROUP)))


def _entries(host: Host, path: str) -> dict[str, list[str]]:
    rows = (line.split(":") for line in (host.read(path) or "").splitlines())
    return {fields[0]: fields for fields in rows}


def _has_processes(host: Host, uid: str) -> bool:
    return any(uid in read_identity(host, pid).uids[:1] for pid in list_pids(host))
