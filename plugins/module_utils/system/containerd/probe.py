# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the files that containerd imports, in its order, and check whether its daemon answers."""

from __future__ import annotations

from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import Any

from ...engine.host import Host
from ...engine.observations import File
from ...engine.polling import poll
from ...engine.predicted_host import deferred
from ...errors import StepFailed, Unreadable
from ...formats import toml
from ..container_runtime import is_missing_binary
from ..systemd.model import ACTIVE_STATES, SYSTEMD_RUN_DIR
from ..systemd.probe import probe_service, unit_state
from .cni import folders_with_plugins
from .merge import BINARY_NAME, nvidia_options_in, spellings
from .model import (
    CHANGE_RECORD,
    CONFIG,
    CRI_VERSION_METHOD,
    DROP_IN_DIR,
    DROP_IN_NAME,
    IMPORT_GLOB,
    SOCKET,
    UNIT_FILE,
    Containerd,
    Daemon,
    DropIn,
)
from .restart import CHANGING, FILE, is_untouched

STARTUP_TIMEOUT = 20.0  # seconds
POLL_INTERVAL = 0.5  # seconds
CALL_TIMEOUT = 5.0
RECHECK_DELAY = 3.0  # seconds; a restarted daemon may answer at first and then exit because of its configuration
CGROUPFS_PODS = ("/sys/fs/cgroup/kubepods", "/sys/fs/cgroup/memory/kubepods")  # systemd's is kubepods.slice
NO_CRI = "unknown service"  # gRPC's error if the plugin is not loaded; waiting does not help


def probe_containerd(host: Host, daemon: bool = True) -> Containerd:
    """Read containerd's configuration and all its imports. Raises Refused for invalid TOML.

    The daemon is probed too if `daemon` is set or a change record exists.
    """
    text = host.read(CONFIG) or ""
    table = toml.parse(text, CONFIG)
    patterns = _imports(table)
    path = _imported_drop_in_path(patterns)
    imported = path is not None
    path = path or f"{DROP_IN_DIR}/{DROP_IN_NAME}"
    direct = _resolve_imports(host, CONFIG, patterns if imported else [*patterns, IMPORT_GLOB], path)
    before = direct if imported else _resolve_imports(host, CONFIG, patterns, "")
    direct = tuple(name for name in direct if name != CONFIG)  # already read by then
    record = host.read(CHANGE_RECORD)
    read, cyclic = _read_imports(host, direct, path)
    texts = [(CONFIG, text), *((drop_in.path, drop_in.text) for drop_in in read)]
    observed = Containerd(
        config=host.file(CONFIG),
        text=text,
        path=path,
        imports=direct,
        read=read,
        imported=imported,
        cyclic=cyclic,
        newly=tuple(name for name in direct if name not in before and name != path),
        ours=host.file(path),
        stale=_stale_drop_ins(host, path),
        systemd=bool(table) or (host.exists(SYSTEMD_RUN_DIR) and not has_cgroupfs_pods(host)),
        cni=folders_with_plugins(host, texts),
        address=_socket_address(texts),
        missing_binaries=_missing_binaries(host, texts),
        record=record,
    )
    if not daemon and record is None:
        return observed

    return with_daemon(host, observed)


def imported_files(host: Host, path: str, text: str) -> tuple[DropIn, ...]:
    """Return the files that a distribution's own configuration imports, in order. Raises Refused for invalid TOML."""
    direct = _resolve_imports(host, path, _imports(toml.parse(text, path)), "")
    return _read_imports(host, direct, path)[0]


def has_cgroupfs_pods(host: Host) -> bool:
    """Whether this boot's kubelet uses the cgroupfs driver. Its pods do not start in a runtime with the other one."""
    return any(host.exists(path) and not host.exists(f"{path}.slice") for path in CGROUPFS_PODS)


def _missing_binaries(host: Host, texts: Iterable[tuple[str, str]]) -> tuple[str, ...]:
    """Return the paths that the files name for the nvidia runtime and that do not exist, except the toolkit's own."""
    named: list[str] = []
    for path, text in texts:
        options = nvidia_options_in(toml.parse(text, path))
        named += [str(options[key]) for key in spellings(options, BINARY_NAME)]
    return tuple(path for path in named if is_missing_binary(host, path))


def _socket_address(texts: Iterable[tuple[str, str]]) -> str:
    """Return the socket that the files configure."""
    address = SOCKET
    for path, text in texts:
        grpc = toml.parse(text, path).get("grpc")
        configured = grpc.get("address") if isinstance(grpc, dict) else None
        address = configured if isinstance(configured, str) and configured else address
    return f"/run/{address[len('/var/run/') :]}" if address.startswith("/var/run/") else address


def _imports(table: dict[str, Any]) -> list[str]:
    imports = table.get("imports")
    return [word for word in imports if isinstance(word, str)] if isinstance(imports, list) else []


def _imported_drop_in_path(patterns: Iterable[str]) -> str | None:
    """Return a path for bcd's drop-in that an import already matches, preferring conf.d, or None."""
    places = []
    for pattern in patterns:
        folder, _slash, last = pattern.rpartition("/")
        if folder.startswith("/") and "*" not in folder and "*" in last and fnmatchcase(DROP_IN_NAME, last):
            places.append(f"{folder}/{DROP_IN_NAME}")
    preferred = f"{DROP_IN_DIR}/{DROP_IN_NAME}"
    if preferred in places:
        return preferred
    return next(iter(places), None)


def _resolve_imports(host: Host, parent: str, patterns: Iterable[str], drop_in_path: str) -> tuple[str, ...]:
    """Expand imports into unique paths, in order. bcd's drop-in is included even if it does not exist."""
    paths: list[str] = []
    for entry in patterns:
        pattern = entry if entry.startswith("/") else f"{parent.rpartition('/')[0]}/{entry}"
        if "*" in pattern:
            matches = set(_glob(host, pattern))
            if drop_in_path and fnmatchcase(drop_in_path, pattern) and drop_in_path.count("/") == pattern.count("/"):
                matches.add(drop_in_path)
            paths += sorted(matches)
        else:
            paths.append(pattern)
    return tuple(dict.fromkeys(paths))


def _glob(host: Host, pattern: str) -> list[str]:
    """Return the paths that match a pattern, component by component, like Go's filepath.Glob."""
    paths = [""]
    for part in pattern.strip("/").split("/"):
        if any(mark in part for mark in "*?["):
            paths = [f"{path}/{name}" for path in paths for name in host.names(path or "/") if fnmatchcase(name, part)]
        else:
            paths = [f"{path}/{part}" for path in paths]
    return [path for path in paths if host.exists(path)]


def _read_imports(host: Host, direct: tuple[str, ...], drop_in_path: str) -> tuple[tuple[DropIn, ...], str]:
    """Read every imported file except config.toml and bcd's drop-in, breadth first as containerd does.

    Also return the first file that itself imports one of those two, or "".
    """
    texts: dict[str, str] = {}
    cyclic = ""
    pending = list(direct)
    while pending:
        path = pending.pop(0)
        text = None if path in texts or path in (drop_in_path, CONFIG) else host.read(path)
        if text is not None:
            texts[path] = text
            nested = _resolve_imports(host, path, _imports(toml.parse(text, path)), drop_in_path)
            if not cyclic and (drop_in_path in nested or CONFIG in nested):
                cyclic = path
            pending += nested
    return tuple(DropIn(path, text, _is_world_readable(host, path)) for path, text in texts.items()), cyclic


def _is_world_readable(host: Host, path: str) -> bool:
    """Whether everyone may read the file. A symbolic link counts as readable."""
    file = host.file(path)
    return file is None or not file.regular or bool(file.mode & 0o004)


def _stale_drop_ins(host: Host, path: str) -> dict[str, File]:
    """Return bcd's drop-in in conf.d if the import has moved to another directory."""
    other = f"{DROP_IN_DIR}/{DROP_IN_NAME}"
    file = host.file(other) if other != path else None
    return {} if file is None else {other: file}


def with_daemon(host: Host, observed: Containerd) -> Containerd:
    """Add the daemon's state and, if a change record exists, the current files at the paths that it names.

    A daemon that a change restarted is checked twice.
    """
    if observed.record is None:
        return observed._replace(daemon=deferred(probe_daemon, host, observed.address))

    change = FILE.parse(observed.record)
    observed = observed._replace(former={name: host.file(name) for name in change.files})
    has_new_files = change.phase == CHANGING and not is_untouched(observed, change)
    recheck_after = RECHECK_DELAY if has_new_files else 0.0
    return observed._replace(daemon=deferred(probe_daemon, host, observed.address, recheck_after))


def probe_daemon(host: Host, address: str, recheck_after: float = 0.0) -> Daemon:
    """Read the service's state, waiting for a running or starting daemon to answer.

    With `recheck_after`, a daemon that answers is called again after that many seconds.
    """
    unit = probe_service(host, UNIT_FILE)
    problem = ""
    for attempt, _waited in enumerate(poll(host, STARTUP_TIMEOUT, POLL_INTERVAL)):
        if attempt:
            unit = unit._replace(active=unit_state(host, UNIT_FILE))
        problem = _cri_problem(host, unit.active, address)
        if not problem and recheck_after:
            host.sleep(recheck_after)
            unit = unit._replace(active=unit_state(host, UNIT_FILE))
            problem = _cri_problem(host, unit.active, address)
        may_answer = unit.active in ACTIVE_STATES or unit.active == "activating"
        if not problem or not may_answer or NO_CRI in problem:
            break
    return Daemon(unit.load, unit.active, unit.enabled, problem)


def _cri_problem(host: Host, active: str, address: str) -> str:
    """Return the reason that the CRI does not answer, or "" if it does."""
    if active not in ACTIVE_STATES:
        return f"its service is {active or 'not managed by systemd'}"
    try:
        host.unary(address, CRI_VERSION_METHOD, timeout=CALL_TIMEOUT)
    except Unreadable:
        raise
    except StepFailed as error:
        return error.message.partition(". Check ")[0]
    return ""
