# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The collection's Host on a simulated machine, with kernel files that behave like real ones and with fault injection.

/etc/sim/faults.json holds one fault or a list of them:

    {"at_step": 3, "do": "kill", "when": "after"}        the third change to the machine; "before" is the default
    {"path": "/sys/*/nr_hugepages", "do": "EIO"}         every change to a matching path (or matching command line)
    {"read": "/proc/cmdline", "do": "EIO"}               every read of a matching path

`do` is kill (SIGKILL to the module), lie (report success and do nothing), hang (take an hour; a program times out after
`timeout` seconds), or an error name (EIO, ENOSPC, EACCES, EINVAL). Changes are counted across all modules in
/var/log/sim/mutations.jsonl, until a test removes that file.
"""

from __future__ import annotations

import errno
import fnmatch
import json
import os
import re
import signal
import sys
import time
import types
from itertools import dropwhile
from types import SimpleNamespace
from typing import Any

from . import gpu, kernel, kube_repository, kubernetes, standins
from .machine import append, at, drop, put, read, there
from .mapped.host import map_rootfs, mapped_host

MUTATIONS = "/var/log/sim/mutations.jsonl"
LOOPBACK = r"https://(127\.0\.0\.1|localhost)[:/]"
# Stand-ins whose queries use neither standard streams nor the environment, and start no program.
QUERIED = (
    *("apt-cache", "apt-get", "apt-mark", "dnf", "dpkg", "dpkg-query", "rpm"),
    *("journalctl", "modinfo", "systemctl", "systemd-detect-virt", "uname"),
    *("containerd", "nvidia-ctk", "nvidia-smi", "podman", "scontrol", "squeue"),
)


def stand_behind(module: types.ModuleType, root: str) -> None:
    """Put the simulated machine behind `engine.host`, or behind `engine.rootfs` where the tree is not the root."""
    if module.__name__.endswith(".rootfs"):
        map_rootfs(module, root)
    else:
        module.Host = played(module, root)  # type: ignore[attr-defined]


def played(module: Any, root: str) -> Any:
    """The class Host of `module` (`engine.host`) on the machine in `root`, mapped into it unless that is "/"."""
    base: Any = module.Host if root == "/" else mapped_host(module, root)

    class Host(base):  # type: ignore[misc]
        """Host whose changes are counted, may fail, and reach the simulated kernel."""

        def read(self, path: str) -> str | None:
            """Read a file, or fail as a test asked."""
            for fault in standins.faults(root):
                if fnmatch.fnmatch(path, str(fault.get("read", ""))):
                    number = getattr(errno, str(fault["do"]))
                    raise module.Unreadable(
                        f"Cannot read {path}: {os.strerror(number)}.", denied=number == errno.EACCES
                    )
            found: str | None = super().read(path)
            return found

        def ask(self, argv: tuple[str, ...], timeout: float = 60.0, stdin: str = "") -> Any:
            """Run a query. The simulated GPUs answer the CUDA test, unless the tree has a compiled libcuda."""
            words = _without_env(argv)
            if not stdin and _needs_no_process(root, self.which(words[0])):
                return module.Answer(*_play_here(root, words))
            if "libcuda.so.1" not in stdin or read(root, gpu.REAL_CUDA) is not None:
                return super().ask(argv, timeout, stdin)
            answer = gpu.cuda_test(root, argv)
            if answer is None:
                raise sys.modules[_failure(module).__module__].Hung(
                    f"{' '.join(argv)} did not end within {timeout:g} seconds."
                )
            return module.Answer(*answer)

        def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
            """Call a daemon of the machine: it answers with nothing, or is not there."""
            fault = kubernetes.silence(root, path)
            if fault:
                raise _failure(module)(f"Cannot call {method} on {path}: {fault}. Check that the server is running.")
            return b""

        def get(self, url: str, timeout: float, ca: str = "", certificate: str = "", **options: str) -> Any:
            """Ask a server of the test's own, on this machine, or the repository of Kubernetes: there is no other."""
            if re.match(LOOPBACK, url):
                return super().get(url, timeout, ca=ca, certificate=certificate, **options)
            code, text = kube_repository.answer(url)
            return module.Answer(code, text, "OK" if code == 200 else "Forbidden")

        def send(self, method: str, url: str, timeout: float, **options: str) -> Any:
            """Change something on a server of the test's own."""
            if not re.match(LOOPBACK, url):
                raise _failure(module)(f"Request to {url} failed: a simulated host reaches only 127.0.0.1.")
            return super().send(method, url, timeout, **options)

        def write(self, path: str, text: str, mode: int) -> None:
            """Replace a file."""
            strike(root, "write", path, lambda: super(Host, self).write(path, text, mode))

        def remove(self, path: str) -> None:
            """Remove a file."""
            strike(root, "remove", path, lambda: super(Host, self).remove(path))

        def set(self, path: str, value: str) -> None:
            """Write a kernel value: the simulated kernel answers."""
            if kernel.plays(path):
                strike(root, "set", path, lambda: kernel.write(root, path, value))
            else:
                strike(root, "set", path, lambda: super(Host, self).set(path, value))

        def act(self, step: Any) -> Any:
            """Run a program. One that a fault skips has no output."""
            answers = [SimpleNamespace(rc=0, out="", err="")]
            hang = strike(
                root, "run", " ".join(step.argv), lambda: answers.append(super(Host, self).act(step)), can_hang=True
            )
            if hang:
                put(root, standins.HANG, "")
                try:
                    super().act(step._replace(timeout=float(str(hang.get("timeout", 1)))))
                finally:
                    drop(root, standins.HANG)
            return answers[-1]

    return Host


def _without_env(argv: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(dropwhile(lambda word: "=" in word, argv[1:])) if argv[0] == "env" else argv


def _needs_no_process(root: str, program: str | None) -> bool:
    """Whether a query may call its stand-in as a function, which takes a tenth of the time of starting Python.

    A program that can hang or fail on request gets a process, so that the collection's own timeouts and retries run.
    """
    if program is None or os.path.basename(program) not in QUERIED:
        return False
    if root == "/" and not there(root, "/.sim/brief"):  # a benchmark, whose other side has no such shortcut
        return False
    link = at(root, program)
    if not os.path.islink(link) or os.readlink(link) != standins.DISPATCHER:  # a test's own script
        return False
    return not standins.faults(root) and not gpu.may_hang(root)


def _play_here(root: str, argv: tuple[str, ...]) -> standins.Answer:
    try:
        return standins.play(root, os.path.basename(argv[0]), list(argv[1:]))
    except Exception:  # noqa: BLE001  (as its process would end)
        import traceback

        return 1, "", traceback.format_exc()


def _failure(module: Any) -> Any:
    """The class StepFailed of the same version as `module`."""
    return module.Unreadable.__base__


def strike(root: str, kind: str, what: str, change: Any, can_hang: bool = False) -> dict[str, Any] | None:
    """Count a change, make it, and let the faults that a test asked for happen; a hanging program is the caller's."""
    number = len((read(root, MUTATIONS) or "").splitlines()) + 1
    append(root, MUTATIONS, json.dumps({"step": number, "kind": kind, "what": what, "process": os.getpid()}) + "\n")
    fault = next((fault for fault in standins.faults(root) if _meant(fault, number, what)), None)
    do = str(fault["do"]) if fault else ""
    if fault is None:
        change()
    elif do == "kill":
        if fault.get("when") == "after":
            change()
        os.kill(os.getpid(), signal.SIGKILL)
    elif do == "hang":
        if can_hang:
            return fault
        time.sleep(3600)
    elif do != "lie":
        code = getattr(errno, do)
        raise OSError(code, os.strerror(code), what)
    return None


def _meant(fault: dict[str, Any], number: int, what: str) -> bool:
    if "at_step" in fault:
        return bool(fault["at_step"] == number)
    return "path" in fault and fnmatch.fnmatch(what, str(fault["path"]))


def mutations(root: str) -> list[dict[str, Any]]:
    """The changes so far: step, kind (write, remove, set, run), what, process."""
    return [json.loads(line) for line in (read(root, MUTATIONS) or "").splitlines()]
