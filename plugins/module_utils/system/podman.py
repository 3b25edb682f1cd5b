# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read Podman's containers: root's, and given ones of another account."""

from __future__ import annotations

import json
from collections.abc import Sequence

from ..engine.host import Host
from ..engine.polling import poll
from ..errors import StepFailed
from .docker import Container, Installation, to_container

PODMAN = Installation("podman", pid_file="", config="", data_root="")
ALIVE = "/run/libpod/alive"  # from the first command after a boot; a query would create Podman's storage
RUNNING_QUERY = ("podman", "ps", "--quiet", "--no-trunc")
BOOT_SERVICE = "podman-restart.service"  # starts the containers that have the policy always
BOOT_SECONDS = 30  # for a boot to start the systemd of a lingering user


def running_containers(host: Host) -> list[Container]:
    """Return the containers that run. Raises StepFailed."""
    if not (host.exists(ALIVE) and host.which("podman")):
        return []
    answer = host.ask(RUNNING_QUERY)
    if answer.rc:
        raise StepFailed(f"Cannot list Podman's containers: {answer.err.strip()}")
    return inspect(host, answer.out.split())


def account_name(host: Host, uid: str) -> str:
    """Return the name of a local or a directory's account. Raises StepFailed."""
    return _look_up(host, uid, "--user", "--name")


def _look_up(host: Host, uid: str, *options: str) -> str:
    answer = host.ask(("id", *options, uid))
    if answer.rc:
        raise StepFailed(f"Cannot look up user {uid}: {answer.err.strip()}")
    return answer.out.strip()


def of_user(host: Host, uid: str) -> Installation:
    """Return an account's Podman, which gets none of root's environment. Raises StepFailed until it can be used."""
    runtime = f"/run/user/{uid}"
    if not any(host.exists(f"{runtime}/systemd") for _waited in poll(host, BOOT_SECONDS, 1)):
        raise StepFailed(f"Cannot reach the containers of user {uid}. Check systemctl status user@{uid}.")
    account = ("setpriv", f"--reuid={uid}", f"--regid={_look_up(host, uid, '--group')}", "--init-groups", "--reset-env")
    return PODMAN._replace(owner=uid, as_owner=(*account, "env", "--chdir=/", f"XDG_RUNTIME_DIR={runtime}"))


def inspect(host: Host, identifiers: Sequence[str], installation: Installation = PODMAN) -> list[Container]:
    """Return those of the containers that exist. Raises StepFailed, without the output, which has their secrets."""
    if not (identifiers and host.which("podman")):
        return []
    answer = host.ask((*installation.command, "container", "inspect", "--", *identifiers))
    try:
        documents = json.loads(answer.out)
    except ValueError:
        raise StepFailed(f"Cannot inspect Podman's containers: {answer.err.strip()}") from None
    return [to_container(it["Id"], it, it.get("HostConfig") or {}, installation) for it in documents]
