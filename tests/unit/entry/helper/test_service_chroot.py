# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper in its own root directory, with real sockets, forks, files and symbolic links."""

from __future__ import annotations

import contextlib
import importlib
import json
import os
import pkgutil
import shutil
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins import module_utils
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import rootfs
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import service as helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper.server import Bounds
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import PROTOCOL
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import (
    ROOT_DIRECTORIES,
)
from tests.unit.entry.helper.served import Served, answer, serving
from tests.unit.fakes.jail import enter, in_jail, require_jail

from .helped import SECTION, UNIT

TOKEN = "abcdef.0123456789abcdef"
OUR_BOUNDS = Bounds(read_timeout=1.0, idle=30.0)
LAY = {"op": "file.write", "kind": "k8s-token", "id": None, "content": TOKEN}
NOT_STARTED = "bcd helper cannot start. "
CONFIG = "/etc/bcd/config.toml must be a regular file root owns that no one else can write"
IS_ROOT = os.getuid() == 0
FILES = {
    "etc/bcd/config.toml": "[host]\nunits = true\n",
    "etc/group": "root:x:0:\nbcd:x:990:\n",
    "proc/sys/vm/swappiness": "60\n",
    "proc/sys/kernel/random/boot_id": "first-boot\n",
    "proc/sys/kernel/hostname": "node-1\n",
}
FOLDERS = (
    *("etc/sysctl.d", "etc/modprobe.d", "etc/modules-load.d", "etc/cdi", "run", "var/lib", "tmp", "elsewhere"),
    *("run/bcd/allocations", "var/lib/bcd-hostconfig/k8s", "var/lib/bcd-hostconfig/holds"),
)


@pytest.fixture(scope="module", autouse=True)
def _imported() -> None:
    """Load the lazy imports now, because the chroot does not contain them."""
    for found in pkgutil.walk_packages(module_utils.__path__, f"{module_utils.__name__}."):
        with contextlib.suppress(ImportError):
            importlib.import_module(found.name)


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """The root directory of a host."""
    require_jail()
    root = tmp_path / "root"
    for folder in FOLDERS:
        (root / folder).mkdir(parents=True)
    for name, text in FILES.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
        (root / name).chmod(0o644)
    for directory in (root, *(path for path in root.rglob("*") if path.is_dir())):
        directory.chmod(0o755)
    return root


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "log"


def served(tree: Path, log: Path, bounds: Bounds = OUR_BOUNDS) -> AbstractContextManager[Served]:
    """The helper over this tree."""

    def serve(listener: socket.socket) -> int:
        enter(tree)
        return helper.run(listener, bounds)

    return serving(serve, log)


@pytest.fixture
def service(tree: Path, log: Path) -> Iterator[Served]:
    with served(tree, log) as found:
        yield found
    assert found.status == 0
    assert "bug in bettercompute.bcd" not in log.read_text()


def ask(service: Served, sent: Any) -> Any:
    """Return the response to a request of this release, or to bytes."""
    response = service.ask({"protocol": PROTOCOL, **sent} if isinstance(sent, dict) else sent)
    assert response.pop("protocol") == PROTOCOL
    return response


def shown(folder: Path) -> dict[str, str]:
    """Every file below, with its text or where it leads."""
    found = (path for path in folder.rglob("*") if path.is_symlink() or path.is_file())
    return {
        path.relative_to(folder).as_posix(): os.readlink(path) if path.is_symlink() else path.read_text()
        for path in found
    }


# -- a host


@pytest.mark.slow
def test_a_unit_is_applied_and_removed_over_a_real_socket(service: Served, tree: Path, log: Path) -> None:
    result = ask(service, {**UNIT, "settings": {"vm.swappiness": 10}})
    assert result["state"] == "converged", result
    assert result["changed"] is True, result
    assert (tree / "proc/sys/vm/swappiness").read_text() == "10\n"
    assert "vm.swappiness = 10\n" in (tree / "etc/sysctl.d/90-bcd.conf").read_text()
    assert ask(service, {**UNIT, "settings": {"vm.swappiness": 10}})["changed"] is False
    assert ask(service, {**UNIT, "settings": None})["changed"] is True
    assert not (tree / "etc/sysctl.d/90-bcd.conf").exists()
    assert log.read_text().splitlines()[0] == "host.unit sysctl for uid 0: converged, changed"


@pytest.mark.parametrize(
    "sent",
    [
        *({**UNIT, "unit": name, "settings": {}} for name in ("x" * 65, "../etc", "Sysctl", "", "sudoers")),
        {**UNIT, "settings": {"kernel.core_pattern": "|/tmp/x"}},
        {**UNIT, "settings": {"vm.swappiness": 10}, "busy_gpus": []},
        {**SECTION, "units": {"../etc": {}}},
        {**LAY, "content": "../../etc/shadow"},
        {**LAY, "kind": "cdi", "id": "../../../etc/cron.d/x"},
        {"op": "host.exec"},
        b'{"op": "host.info"} {}',
        b"x" * (2 * 1024 * 1024 + 1),
    ],
    ids=lambda sent: str(sent)[:60],
)
def test_a_refused_request_writes_nothing(service: Served, tree: Path, sent: Any) -> None:
    before = shown(tree)
    with service.connect() as client:
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            client.sendall(sent if isinstance(sent, bytes) else json.dumps(sent).encode())
            client.shutdown(socket.SHUT_WR)
        told = answer(client)
    assert told["reason"] == "Refused"
    assert told["changed"] is False
    after = shown(tree)
    after.pop("var/lib/bcd-hostconfig/lock", None)  # of a pass that came to its refusal
    assert after == before


@pytest.mark.slow
def test_slow_clients_do_not_block_a_hundred_others(service: Served, tree: Path) -> None:
    slow = [service.connect() for _client in range(20)]
    for client in slow:
        client.send(b"{")
    told: list[Any] = [None] * 100

    def ask_as(at: int) -> None:
        told[at] = ask(service, {**UNIT, "settings": {"vm.swappiness": 10}, "check": True})

    threads = [threading.Thread(target=ask_as, args=(at,)) for at in range(len(told))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert {one["state"] for one in told} == {"progressing"}
    for client in slow:
        assert "still incomplete" in answer(client)["msg"]
        client.close()


@pytest.mark.slow
def test_concurrent_passes_are_serialized(service: Served, tree: Path) -> None:
    told: list[Any] = []
    threads = [
        threading.Thread(
            target=lambda value=value: told.append(ask(service, {**UNIT, "settings": {"vm.swappiness": value}}))
        )
        for value in (10, 20) * 4
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert [one["state"] for one in told] == ["converged"] * 8
    live = (tree / "proc/sys/vm/swappiness").read_text().strip()
    assert f"vm.swappiness = {live}\n" in (tree / "etc/sysctl.d/90-bcd.conf").read_text()


def test_only_root_can_read_the_token(service: Served, tree: Path, log: Path) -> None:
    assert ask(service, LAY) == {"changed": True}
    laid = tree / "var/lib/bcd-hostconfig/k8s/bootstrap-token"
    assert laid.read_text() == f"{TOKEN}\n"
    assert laid.stat().st_mode & 0o7777 == 0o600
    assert TOKEN.rpartition(".")[2] not in log.read_text()


# -- links that somebody planted

TUN = {**UNIT, "unit": "kernel-modules", "settings": {"load": ["tun"], "options": {"tun": "x=1"}}}
SYSCTL = {**UNIT, "settings": {"vm.swappiness": 10}}
ENV = {"op": "file.write", "kind": "allocation-env", "id": "a", "content": "BCD_ALLOCATION_ID=a\n"}
CDI = {"op": "file.write", "kind": "cdi", "id": "a", "content": None}
PLACES: dict[str, dict[str, Any]] = {
    "/etc/sysctl.d": SYSCTL,
    "/etc/modprobe.d": TUN,
    "/etc/modules-load.d": TUN,
    "/etc/cdi": CDI,
    "/run/bcd": ENV,
    "/run/bcd/allocations": ENV,
    "/var/lib/bcd-hostconfig": SYSCTL,
    "/var/lib/bcd-hostconfig/k8s": LAY,
    "/var/lib": LAY,
}
VICTIMS = ("90-bcd.conf", "bcd.conf", "bcd-a.json", "a.env", "bootstrap-token", "lock", "applied.json")


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("how", ["link", "open", *(["another's"] if IS_ROOT else [])])  # root can give one away
def test_root_does_not_write_into_a_directory_of_another_account(
    service: Served, tree: Path, place: str, how: str
) -> None:
    folder, elsewhere = tree / place.lstrip("/"), tree / "elsewhere"
    for name in VICTIMS:
        (elsewhere / name).write_text("theirs")
    if how == "link":
        folder.rename(tree / "moved")
        folder.symlink_to("/elsewhere")
    else:
        if place == "/etc/cdi":
            (folder / "bcd-a.json").write_text("{}")
        if how == "open":
            folder.chmod(0o777)
        else:
            os.chown(folder, 1000, 1000)
    before = shown(elsewhere)
    told = ask(service, PLACES[place])
    assert f"{place} is not a directory only root can write: bcd will not write as root under it" in told["msg"]
    assert told["reason"] == "StepFailed"
    assert told["retryable"] is (place == "/etc/modules-load.d")  # where a module cannot be loaded here either
    assert shown(elsewhere) == before
    if how == "link":
        assert folder.is_symlink()


@pytest.mark.safeguard
@pytest.mark.parametrize("written", ROOT_DIRECTORIES)
def test_a_link_in_place_of_any_parent_directory_is_refused(tree: Path, written: str) -> None:
    """Return the directories that root writes under and their parents, as the doctor checks them."""
    (tree / "elsewhere/90-bcd.conf").write_text("theirs")
    for depth in range(1, written.count("/") + 1):
        place = "/".join(written.split("/")[: depth + 1])
        moved = tree / "tmp" / f"before-{depth}"
        folder = tree / place.lstrip("/")
        folder.mkdir(parents=True, exist_ok=True)
        folder.rename(moved)
        folder.symlink_to("/elsewhere")
        rest = written.removeprefix(place).lstrip("/")
        (tree / "elsewhere" / rest).mkdir(parents=True, exist_ok=True)
        before = shown(tree / "elsewhere")
        for change in (Host().remove, partial(Host().write, text="ours", mode=0o644)):
            with pytest.raises(StepFailed, match=f"^{place} is not a directory only root can write: "):
                in_jail(tree, change, f"{written}/90-bcd.conf")
        assert shown(tree / "elsewhere") == before
        folder.unlink()
        moved.rename(folder)


def test_a_link_at_the_destination_is_replaced_and_its_target_kept(service: Served, tree: Path) -> None:
    (tree / "etc/passwd").write_text("root\n")
    for name in ("etc/sysctl.d/90-bcd.conf", "etc/sysctl.d/.90-bcd.conf.bcd-new", "run/bcd/allocations/a.env"):
        (tree / name).symlink_to("/etc/passwd")
    (tree / "var/lib/bcd-hostconfig/k8s/bootstrap-token").symlink_to("/etc/passwd")
    assert ask(service, SYSCTL)["state"] == "converged"
    assert ask(service, ENV) == {"changed": True}
    assert ask(service, LAY) == {"changed": True}
    assert (tree / "etc/passwd").read_text() == "root\n"
    assert not any(path.is_symlink() for path in tree.rglob("*"))


def test_swapping_a_directory_cannot_redirect_a_write(tree: Path) -> None:
    """While the directory and a link are swapped rapidly, a write lands in the directory or nowhere."""
    over = threading.Event()
    swapping = threading.Thread(target=swap, args=(tree / "etc/sysctl.d", tree / "etc/moved", over))
    swapping.start()
    try:
        done, refused = in_jail(tree, hammer)
    finally:
        over.set()
        swapping.join()
    assert min(done, refused) >= ENOUGH
    assert shown(tree / "elsewhere") == {}


ENOUGH = 50


def swap(folder: Path, moved: Path, over: threading.Event) -> None:
    while not over.is_set():
        try:
            folder.rename(moved)
            folder.symlink_to("/elsewhere")
            time.sleep(0)
            folder.unlink()
            moved.rename(folder)
        except OSError:  # root has made the directory where it found none
            with contextlib.suppress(OSError):
                shutil.rmtree(folder)
                moved.rename(folder)


def hammer() -> tuple[int, int]:
    """Write until enough was written, and enough refused."""
    done = refused = 0
    end = time.monotonic() + 120
    while min(done, refused) < ENOUGH and time.monotonic() < end:
        try:
            rootfs.write("/etc/sysctl.d/90-bcd.conf", b"ours\n", 0o644)
            done += 1
        except (StepFailed, OSError):
            refused += 1
    return done, refused


# -- the start


def _link(config: Path) -> None:
    config.rename(config.with_name("real"))
    config.symlink_to("real")


STARTS: dict[str, tuple[Any, str]] = {
    "a link": (_link, CONFIG),
    "the group can write it": (lambda config: config.chmod(0o664), CONFIG),
    "it is not there": (lambda config: config.unlink(), CONFIG),
    "it is a directory": (lambda config: (config.unlink(), config.mkdir()), CONFIG),
    "its directory is open": (
        lambda config: config.parent.chmod(0o777),
        "/etc/bcd is not a directory only root can write",
    ),
    "a pin is malformed": (
        lambda config: config.write_text('command_root_sha256 = "x"\n'),
        "/etc/bcd/config.toml: command_root_sha256 must list comma-separated SHA-256 digests of 64 hex digits, not 'x'",
    ),
}
if IS_ROOT:
    STARTS["the account owns it"] = (lambda config: os.chown(config, 990, 990), CONFIG)


@pytest.mark.parametrize("name", STARTS)
def test_an_unsafe_configuration_prevents_startup_and_is_reported_to_clients(tree: Path, log: Path, name: str) -> None:
    change, why = STARTS[name]
    change(tree / "etc/bcd/config.toml")
    before = shown(tree)
    told: list[Any] = []

    def serve(listener: socket.socket) -> int:
        enter(tree)
        listener.setblocking(True)
        os.read(begun[0], 1)  # somebody waits
        return helper.run(listener, OUR_BOUNDS)

    begun = os.pipe()
    with serving(serve, log) as found, found.connect() as client:
        client.sendall(b'{"op": "host.info"}')
        client.shutdown(socket.SHUT_WR)
        os.write(begun[1], b"x")
        told.append(answer(client))
        assert found.ended() == 1
    for end in begun:
        os.close(end)
    assert told[0]["reason"] == "Refused"
    assert told[0]["msg"].startswith(NOT_STARTED + why)
    assert log.read_text().splitlines()[0].startswith(NOT_STARTED + why)
    assert shown(tree) == before


def test_a_configuration_change_takes_effect_without_a_restart(service: Served, tree: Path) -> None:
    assert ask(service, SYSCTL)["state"] == "converged"
    config = tree / "etc/bcd/config.toml"
    config.write_text("[host]\nunits = false\n")
    assert ask(service, {**UNIT, "settings": None})["msg"].startswith("host.unit: this host's configuration is managed")
    config.chmod(0o666)
    assert ask(service, {**UNIT, "settings": None})["msg"] == CONFIG
    assert (tree / "etc/sysctl.d/90-bcd.conf").exists()


def test_the_helper_serves_the_socket_passed_by_systemd(tree: Path, log: Path) -> None:
    def serve(listener: socket.socket) -> int:
        enter(tree)
        os.umask(0)
        os.chdir("/elsewhere")
        os.dup2(listener.fileno(), helper.LISTEN_FD)
        os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS="1")
        return helper.serve()

    with serving(serve, log) as found:
        assert ask(found, SYSCTL)["state"] == "converged"
        # Commands inherit the umask and the working directory, so neither may come from the caller.
        assert "Umask:\t0022\n" in Path(f"/proc/{found.process}/status").read_text()
        assert Path(f"/proc/{found.process}/cwd").resolve() == tree.resolve()
    assert found.status == 0


@pytest.mark.parametrize("what", ["a file", "a socket that does not listen", "a datagram socket"])
def test_the_passed_descriptor_must_be_a_listening_socket(tree: Path, log: Path, what: str) -> None:
    def serve(_listener: socket.socket) -> int:
        enter(tree)
        kind = socket.SOCK_DGRAM if what == "a datagram socket" else socket.SOCK_STREAM
        other = socket.socket(socket.AF_UNIX, kind)
        os.dup2(os.open("/etc/group", os.O_RDONLY) if what == "a file" else other.fileno(), helper.LISTEN_FD)
        os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS="1")
        return helper.serve()

    with serving(serve, log) as found:
        assert found.ended() == 1
    assert log.read_text().startswith(
        f"{NOT_STARTED}The {'file descriptor' if what == 'a file' else 'socket'} from systemd is not a "
    )


# -- peer credentials


@pytest.mark.slow
@pytest.mark.skipif(not IS_ROOT, reason="only root can ask as several accounts")
@pytest.mark.parametrize(
    ("uid", "gid", "groups", "is_served"),
    [
        (1000, 1000, [990], True),
        (1000, 990, [], True),
        (1000, 1000, [], False),
        (1000, 1000, [0, 4, 27], False),
        (0, 1000, [], True),
    ],
)
def test_peer_credentials_admit_root_and_the_group(
    service: Served, tree: Path, uid: int, gid: int, groups: list[int], is_served: bool
) -> None:
    told = asked_as(service, uid, gid, groups)
    assert ("msg" not in told) is is_served
    if not is_served:
        assert told["msg"] == f"uid {uid} is neither root nor a member of group bcd. Add the account to the group."
        assert told["reason"] == "Refused"
    assert (tree / "etc/sysctl.d/90-bcd.conf").exists() is is_served


def asked_as(service: Served, uid: int, gid: int, groups: list[int]) -> Any:
    """The answer to a process of this account."""
    ours, theirs = os.pipe()
    process = os.fork()
    if not process:
        try:
            os.setgroups(groups)
            os.setresgid(gid, gid, gid)
            os.setresuid(uid, uid, uid)
            os.write(theirs, json.dumps(ask(service, SYSCTL)).encode())
        finally:
            os._exit(0)
    os.close(theirs)
    with os.fdopen(ours, "rb") as told:
        found = told.read()
    os.waitpid(process, 0)
    return json.loads(found)
