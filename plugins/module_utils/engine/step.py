# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Steps: the closed set of changes that a unit can make to a host, as plain values.

A planner returns steps, the reconcile loop applies them, and check mode predicts them. Build one with `write`,
`remove`, `set_value` or `run`. Their keyword arguments tell the loop how to treat the step:

Step groups (`group`)
    Independent work, such as each GPU or each kernel parameter, goes in its own group. A step that fails or is held
    back ends its group for this pass, and the other groups continue. A step without a group is a prerequisite of all
    later steps: if it fails, they all stop. Planners usually set the group with `PlanBuilder.group`.

Barriers (`barrier`, `settle`)
    After a barrier, the loop probes and plans again before it continues with that group. Use one when later steps
    depend on the result. The loop polls for up to `settle` seconds, until the step is no longer planned and its group
    is no longer NotReady. A later step without a group waits for every group that is paused at a barrier.

Follow-ups (`schedules`, `completes`)
    A probe cannot see that a file is up to date but its service was never restarted. So the write names the restart in
    `schedules`, and the loop saves that name on disk before it writes. The name stays in `History.follow_ups`, even if
    the pass is killed, until a step that `completes` it succeeds. A planner must plan the follow-up whenever its name
    is there. If the result can be probed, such as a generated grub.cfg, probe it as well.

Shared follow-ups (`is_shared`)
    If several units of a pass plan the same command, one run completes it for all that have reached it. Until then
    their follow-ups stay saved, and they neither converge nor ask for a reboot. See converge/order.py.

Tries (`tries`, `retry`)
    Some steps may legitimately fall short: the kernel allocates fewer huge pages than requested, or a GPU reset fails.
    With `tries`, that is not a failure. The loop saves the result with the boot ID, and the planner finds it in
    `History.tried` and decides whether to wait or try again. So a host that needs a reboot is not disturbed on every
    pass. A repeated attempt sets `retry`, and counts as a change only if the value that is read back has changed.

Failures that leave a change (`watch`, `after_failure`)
    A package transaction can fail halfway. If a step fails and the output of its query `watch` differs from before,
    the unit has changed. The loop then plans again, and still applies the steps of the failed group that are marked
    `after_failure`. A planner marks a step so only if `History.failed` has its group.

Effects (`effects`)
    Check mode predicts the direct result of a write, remove or set step by itself. Every other consequence, and so all
    that a run step does, must be declared as an `Effect`. See predicted_host.py.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from .codes import Disruption, EffectKind, StepKind

TIMEOUT = 1200.0  # the default for a run step, in seconds

StepKey = tuple[object, ...]


class Effect(NamedTuple):
    """A consequence of a step, declared so that check mode can predict it.

    These kinds state the result:

    * `file`: the file or kernel parameter `path` contains `value`.
    * `gone`: `path` and everything below it is absent.
    * `answers`: the command `path` (see `command_line`) prints `value` and exits with 0.
    * `fails`: the command `path` prints `value` and exits with 1.

    These state that the result cannot be predicted. `value` completes the phrase "known after", for example with "the
    initramfs is rebuilt":

    * `unknown`: the content of `path` changes.
    * `appears`: files that are now absent may appear at or below `path`.
    * `program`: the output of every command that begins with `path` ("modinfo", "nvidia-smi -L") changes.
    """

    kind: EffectKind
    path: str
    value: str = ""


class Step(NamedTuple):
    """One change to a host. The module's docstring explains groups, barriers, follow-ups, tries and effects."""

    kind: StepKind
    action: str  # the description, in the imperative: "Load kernel module tun"
    path: str = ""  # write, remove, set: the file
    text: str = ""  # write: the content; set: the value; run: standard input; fail: the message; later: the event
    mode: int = 0o644  # write
    argv: tuple[str, ...] = ()  # run
    ok: tuple[int, ...] = (0,)  # run: the exit statuses that mean success
    timeout: float = TIMEOUT  # run: seconds
    in_background: bool = False  # run: it yields to the host's workloads
    disruption: Disruption = "none"  # the step is held back if this exceeds max_disruption
    group: str = ""
    barrier: bool = False
    settle: float = 0.0  # seconds
    schedules: tuple[str, ...] = ()
    completes: tuple[str, ...] = ()
    is_shared: bool = False
    effects: tuple[Effect, ...] = ()
    secret: str = ""  # run: the reference of the secret that replaces secret.SLOT in `text`
    tries: str = ""  # the key of this step's result in `History.tried`
    # set: a change only if the value changes; run: never a change, like a package index refresh; fail: retryable
    retry: bool = False
    watch: tuple[str, ...] = ()
    after_failure: bool = False
    targets: tuple[str, ...] = ()  # the objects that it acts on, for later plans in this pass (`History.targets`)
    interrupts: tuple[str, ...] = ()  # the services that it may restart or remove, for `Unit.guard`
    reloads: bool = False  # it may reload systemd, for `Unit.guard`
    changes_driver: bool = False  # it is part of replacing the loaded NVIDIA driver, for `Unit.guard`
    resets_gpu: bool = False  # which undoes gpu-settings
    writes_menu: bool = False  # it is part of a change that generates the boot entries, for `Unit.menu_guard`
    optional: bool = False  # nothing waits for it if `Unit.guard` objects, or if it is a try that fails
    note: str = ""  # reported once the step is applied, whereas a plan's notes are replaced by the next plan's
    warning: str = ""  # like `note`, but Ansible shows it without any callback
    diff: tuple[str, str, str] | None = None  # run: a heading, and the text before and after
    download: tuple[str, ...] = ()  # run: a command that fetches its packages ahead of time, and installs nothing
    transaction: Any = None  # run: the package manager's preview of it
    causes: tuple[tuple[str, str], ...] = ()  # words of a terse error, each with the sentences that explain it
    private: tuple[str, ...] = ()  # run: the site's words in `argv`, which its error must not quote
    # run: a function of the host that takes the program's place, for requests to an API. `argv` then only identifies it
    call: Callable[[Any], None] | None = None

    @property
    def phrase(self) -> str:
        """The description in lower case, to follow words such as "Cannot"."""
        return self.action[:1].lower() + self.action[1:]

    @property
    def key(self) -> StepKey:
        """The identity of the change, without its description. The read-back check compares steps by it."""
        return (self.kind, self.path, self.text, self.mode, self.argv)


def strip_env(argv: tuple[str, ...]) -> tuple[str, ...]:
    """Return a command without its `env NAME=value ...` prefix."""
    if argv[:1] != ("env",):
        return argv
    index = next((index for index, word in enumerate(argv[1:], 1) if "=" not in word), len(argv))
    return argv[index:]


def command_line(argv: tuple[str, ...], stdin: str = "") -> str:
    """Return the text by which an effect names a command: its arguments, then " <" and its input if it has any."""
    return " ".join(argv) + (f" <{stdin.strip()}" if stdin else "")


def write(
    path: str,
    text: str,
    action: str,
    *,
    mode: int = 0o644,
    group: str = "",
    disruption: Disruption = "none",
    barrier: bool = False,
    settle: float = 0.0,
    schedules: tuple[str, ...] = (),
    completes: tuple[str, ...] = (),
    effects: tuple[Effect, ...] = (),
) -> Step:
    """Return a step that replaces a whole file atomically."""
    return Step(
        "write",
        action,
        path=path,
        text=text,
        mode=mode,
        group=group,
        disruption=disruption,
        barrier=barrier,
        settle=settle,
        schedules=schedules,
        completes=completes,
        effects=effects,
    )


def remove(
    path: str,
    action: str,
    *,
    group: str = "",
    disruption: Disruption = "none",
    schedules: tuple[str, ...] = (),
    completes: tuple[str, ...] = (),
) -> Step:
    """Return a step that removes a file. It succeeds if the file is already absent."""
    return Step(
        "remove",
        action,
        path=path,
        group=group,
        disruption=disruption,
        schedules=schedules,
        completes=completes,
    )


def set_value(
    path: str,
    value: str,
    action: str,
    *,
    tries: bool = False,
    retry: bool = False,
    group: str = "",
    disruption: Disruption = "none",
    schedules: tuple[str, ...] = (),
    effects: tuple[Effect, ...] = (),
) -> Step:
    """Return a step that writes a value to a file in /proc or /sys."""
    return Step(
        "set",
        action,
        path=path,
        text=value,
        tries=f"{path}={value}" if tries else "",
        retry=retry,
        group=group,
        disruption=disruption,
        schedules=schedules,
        effects=effects,
    )


def run(
    argv: tuple[str, ...],
    action: str,
    *,
    ok: tuple[int, ...] = (0,),
    timeout: float = TIMEOUT,
    stdin: str = "",
    secret: str = "",
    tries: str = "",
    retry: bool = False,
    group: str = "",
    disruption: Disruption = "none",
    barrier: bool = False,
    settle: float = 0.0,
    schedules: tuple[str, ...] = (),
    completes: tuple[str, ...] = (),
    effects: tuple[Effect, ...] = (),
) -> Step:
    """Return a step that runs a command, and fails if the exit status is not in `ok`.

    `secret` is the reference of the secret that replaces secret.SLOT in `stdin`. If the run was not given that
    secret, the unit waits and lists the reference in `Outcome.needs`.

    With `tries`, a failure ends the step group without failing it. The planner finds the error under that name in
    `History.tried`, and reports what the unit waits for.
    """
    return Step(
        "run",
        action,
        argv=argv,
        ok=ok,
        timeout=timeout,
        text=stdin,
        secret=secret,
        tries=tries,
        retry=retry,
        group=group,
        disruption=disruption,
        barrier=barrier,
        settle=settle,
        schedules=schedules,
        completes=completes,
        effects=effects,
    )


def record(path: str, text: str) -> Step:
    """Return a step that writes a state file. It is not reported and does not count as a change."""
    return Step("record", f"Write {path}", path=path, text=text)


def fail(action: str, message: str, *, group: str = "", retryable: bool = True) -> Step:
    """Return a step that cannot be done on this host. It fails its group with the message."""
    return Step("fail", action, text=message, group=group, retry=retryable)


def unknown_step(what: str, after: str, *, group: str = "") -> Step:
    """Return the check mode line "<what>: known after <after>", which ends its group."""
    return Step("later", f"{what}: known after {after}", path=what, text=after, group=group)
