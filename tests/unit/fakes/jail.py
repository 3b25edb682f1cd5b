# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a function as root with a test directory as /, so that code that writes to / meets a real kernel's rules."""

from __future__ import annotations

import ctypes
import multiprocessing
import os
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from tests.unit import real_machine

# pylint: disable=unused-import

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

NEWUSER = 0x10000000


def in_jail(tree: Path, call: Callable[..., Any], *given: Any) -> Any:
    """The result of the call in a child process whose root is the tree, or the exception that it raised."""
    require_jail()
    return _call_in_child(tree, call, given)


def require_jail() -> None:
    """Skip the test if this account cannot change its root directory."""
    if _refusal():
        pytest.skip(f"A chroot needs root or a user namespace: {_refusal()}.")


@cache
def _refusal() -> str:
    try:
        _call_in_child(Path("/"), os.getuid, ())
    except OSError as error:
        return os.strerror(error.errno)
    return ""


def _call_in_child(tree: Path, call: Callable[..., Any], given: tuple[Any, ...]) -> Any:
    forks = multiprocessing.get_context("fork")
    answers, answering = forks.Pipe(duplex=False)
    child = forks.Process(target=_answer, args=(answering, tree, call, given))
    child.start()
    answering.close()
    raised, value = answers.recv()
    child.join()
    if raised:
        raise value
    return value


def _answer(answering: Connection, tree: Path, call: Callable[..., Any], given: tuple[Any, ...]) -> None:
    try:
        enter(tree)
        answering.send((False, call(*given)))
    except Exception as fault:  # noqa: BLE001 - whatever it is, the parent raises it
        answering.send((True, fault))


def enter(tree: Path) -> None:
    """Make the tree this process's root directory, and this process root in it; there is no way back."""
    uid, gid = os.getuid(), os.getgid()
    if uid:
        if ctypes.CDLL(None, use_errno=True).unshare(NEWUSER):
            raise OSError(ctypes.get_errno(), "cannot make a user namespace")
        for name, text in (("setgroups", "deny"), ("uid_map", f"0 {uid} 1"), ("gid_map", f"0 {gid} 1")):
            Path("/proc/self", name).write_text(text)
    os.chroot(tree)
    os.chdir("/")
    real_machine.is_allowed = True
