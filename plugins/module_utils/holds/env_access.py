# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who may read a hold's env file. An assignment's own lines may be secrets, so only root and one group get those.

A write leaves the file to root, and the group follows in a step of its own. So no other account can ever read it.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..engine.host import Host
from ..engine.root_config import read_host_config
from ..engine.step import Effect, Step, command_line, run, write
from ..errors import Refused, StepFailed
from ..installation import CONFIG
from ..trust.config import ENV_GROUP_KEY
from .env_privacy import PRIVATE_MODE, env_mode, env_path
from .state import EnvAccess

DEFAULT_GROUP = "docker"
ROOT_GID = "0"


def read_env_access(host: Host, allocations: Sequence[str]) -> EnvAccess:
    """Return the group for private env files, and the one that these allocations' files have. Raises StepFailed.

    One query finds the files that have that group. Check mode can predict only the query of a single file.
    """
    gid = _read_wanted_gid(host)
    lines: set[str] = set()
    if len(allocations) > 1:
        lines.update(host.ask(("stat", "-c", "%g %n", "--", *map(env_path, allocations))).out.splitlines())
    current = {allocation: gid for allocation in allocations if f"{gid} {env_path(allocation)}" in lines}
    answers = {allocation: host.ask(_gid_query(allocation)) for allocation in allocations if allocation not in current}
    return EnvAccess(gid, current | {name: answer.out.strip() for name, answer in answers.items() if not answer.rc})


def _read_wanted_gid(host: Host) -> str:
    try:
        named = read_host_config(host).get("containers", {}).get(ENV_GROUP_KEY)
    except Refused as error:
        raise StepFailed(error.message, retryable=False) from None
    answer = host.ask(("getent", "group", str(named or DEFAULT_GROUP)))
    fields = answer.out.split(":")
    if not answer.rc and len(fields) > 2:
        return fields[2].strip()
    if named:
        raise StepFailed(
            f"Group {named} does not exist, so only root could read a hold's env file. Create the group, or correct "
            f"{ENV_GROUP_KEY} in {CONFIG}."
        )
    return ROOT_GID


def _gid_query(allocation: str) -> tuple[str, ...]:
    return ("stat", "-c", "%g", "--", env_path(allocation))


def group_steps(allocation: str, access: EnvAccess, *, is_rewritten: bool) -> list[Step]:
    """Return the step that gives a private env file its group, unless it has that."""
    current = ROOT_GID if is_rewritten else access.current.get(allocation, ROOT_GID)
    if current == access.gid:
        return []
    path = env_path(allocation)
    effect = Effect("answers", command_line(_gid_query(allocation)), access.gid)
    argv = ("chgrp", "--no-dereference", access.gid, path)
    return [run(argv, f"Allow group {access.gid} to read {path}", effects=(effect,))]


def write_env_file(host: Host, allocation: str, text: str) -> bool:
    """Give an env file its text, mode and group outside a pass. Return whether it changed. Raises StepFailed."""
    path = env_path(allocation)
    mode = env_mode(text)
    file = host.file(path)
    is_rewritten = file is None or not file.regular or (file.text, file.mode, file.uid) != (text, mode, 0)
    if is_rewritten:
        host.apply(write(path, text, f"Write {path}", mode=mode))
    if mode != PRIVATE_MODE:
        return is_rewritten
    steps = group_steps(allocation, read_env_access(host, [allocation]), is_rewritten=is_rewritten)
    for step in steps:
        host.apply(step)
    return is_rewritten or bool(steps)
