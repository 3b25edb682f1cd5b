# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`target: image`: change a root file system that boots later, on other hardware.

`ImageHost` hides the builder's kernel, devices and services from every probe. `for_image` takes each step that is not
known to be offline out of a unit's plans, and lists it as deferred. Both work from allow-lists, so a new unit, step or
program does nothing to an image until it is added.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ..errors import StepFailed
from .cached_host import CachedHost
from .host import QUERY_TIMEOUT, Host
from .observations import Answer, Ask, File
from .plan import Hook, Plan, Unit
from .step import Step, strip_env

BUILDER_FOLDERS = ("/proc/", "/sys/", "/dev/", "/run/", "/var/run/")
KERNEL_RELEASE = "/proc/sys/kernel/osrelease"
# The first words of the commands that use only files.
OFFLINE_STEPS = (
    *("apt-get", "apt-mark", "dpkg", "dnf", "rpm", "zypper", "dkms"),
    *("update-initramfs", "dracut", "update-grub", "grub-mkconfig", "grub2-mkconfig", "grubby"),
    *("systemctl enable", "systemctl disable"),
)
OFFLINE_QUERIES = (
    *("apt-get", "apt-mark", "apt-cache", "apt-config", "dpkg", "dpkg-query", "dnf", "rpm", "zypper", "find"),
    *("modinfo -k", "lsinitramfs", "lsinitrd", "grubby", "uname -m", "systemctl is-enabled"),
    *("containerd", "dockerd", "crio", "podman --version"),
)
# For packages' scripts, so that they start no service and load no module.
OFFLINE_VARIABLES = {"SYSTEMD_OFFLINE": "1", "MODPROBE_OPTIONS": "--dry-run"}
NOT_RUN = Answer(127, "", "not available in an image")
WHOLE_UNIT = "Apply the unit, which needs the running host"


class ImageHost(CachedHost):
    """The machine as if it were switched off. `find_kernel` returns the release that the image boots, or ""."""

    is_image = True

    def __init__(self, real: Host, find_kernel: Callable[[Host], str]) -> None:
        super().__init__(real)
        self._find_kernel = find_kernel

    def read(self, path: str) -> str | None:
        if path == KERNEL_RELEASE:
            return self._find_kernel(self)
        return None if _is_builders(path) else super().read(path)

    def read_at(self, path: str, offset: int, size: int) -> bytes:
        return b"" if _is_builders(path) else super().read_at(path, offset, size)

    def file(self, path: str) -> File | None:
        return None if _is_builders(path) else super().file(path)

    def names(self, path: str) -> tuple[str, ...]:
        return () if _is_builders(path) else super().names(path)

    def exists(self, path: str) -> bool:
        return not _is_builders(path) and super().exists(path)

    def link(self, path: str) -> str | None:
        return None if _is_builders(path) else super().link(path)

    def links_in(self, path: str) -> frozenset[str]:
        return frozenset() if _is_builders(path) else super().links_in(path)

    def size(self, path: str) -> int | None:
        return None if _is_builders(path) else super().size(path)

    def modified(self, path: str) -> int | None:
        return None if _is_builders(path) else super().modified(path)

    def boot_id(self) -> str:
        return ""

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        return super().ask(argv, timeout, stdin) if _is_among(argv, OFFLINE_QUERIES) else NOT_RUN

    def answer(self, question: Ask) -> Answer:
        return super().answer(question) if _is_among(question.argv, OFFLINE_QUERIES) else NOT_RUN

    def ask_privately(self, argv: tuple[str, ...], variables: Mapping[str, str], timeout: float) -> Answer:
        return NOT_RUN

    def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
        raise StepFailed(f"Cannot call {path}: no service runs in an image.")

    def apply(self, step: Step) -> Answer | None:
        if not is_offline(step, self):
            raise StepFailed(f"Cannot {step.phrase} in an image. Converge the host after its boot.", retryable=False)
        return super().apply(step)


def is_offline(step: Step, host: Host) -> bool:
    """Return whether the step changes nothing but the image's files."""
    if step.kind == "set" or step.call:
        return False
    if step.kind != "run":
        return not _is_builders(step.path)
    if step.argv[0] == "systemctl" and not host.which("systemctl"):  # most containers have no systemd
        return False
    return _is_among(step.argv, OFFLINE_STEPS)


def for_image(unit: Unit, host: Host) -> Unit:
    """Return the unit as it applies to an image. Without `image_plan`, it only checks its settings and saves none."""
    image_plan = unit.image_plan
    if image_plan is None:
        deferred = Plan(deferred=(WHOLE_UNIT,))
        return Unit(
            unit.name, unit.fields, unit.check, lambda *_: None, lambda *_: deferred, lambda *_: Plan(), recorded=False
        )
    return unit._replace(plan=image_plan, guard=None).with_hook(_DeferOnlineSteps(host))


class _DeferOnlineSteps(Hook):
    """Defers the reboots, the steps that need the running host, and the later steps of their groups."""

    def __init__(self, host: Host) -> None:
        self._host = host

    def revise_plan(self, plan: Plan) -> Plan:
        steps = []
        deferred = []
        ended: set[str] = set()
        for step in plan.steps:
            is_reached = ended.isdisjoint(("", step.group))
            if step.kind == "fail" or (is_reached and is_offline(step, self._host)):
                steps.append(step)
            else:
                deferred.append(step.action)
                ended.add(step.group)
        deferred += [wait.message for wait in plan.pending if wait.reason == "RebootRequired"]
        pending = tuple(wait for wait in plan.pending if wait.reason != "RebootRequired")
        return plan._replace(steps=tuple(steps), pending=pending, conditions=(), deferred=(*deferred, *plan.deferred))


def _is_builders(path: str) -> bool:
    return f"{path}/".startswith(BUILDER_FOLDERS)


def _is_among(argv: tuple[str, ...], commands: tuple[str, ...]) -> bool:
    words = strip_env(argv)
    return words[0] in commands or " ".join(words[:2]) in commands
