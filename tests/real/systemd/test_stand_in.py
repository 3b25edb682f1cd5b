# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The in-memory hosts' systemd answers as the real one does. Each case has a unit of its own, which @ stands for."""

from __future__ import annotations

import re
import shlex

import pytest

from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.systemd import ETC, GENERATOR, USR, Systemd

INSTALL = "[Install]\nWantedBy=multi-user.target\n"
STATIC = "[Service]\nExecStart=/bin/sleep inf\n"
ONESHOT = "[Service]\nType=oneshot\nExecStart=/bin/true\n"
FILES = {
    "daemon": (f"{USR}/@", STATIC + INSTALL),
    "own": (f"{ETC}/@", STATIC + INSTALL),
    "static": (f"{USR}/@", STATIC),
    "empty": (f"{USR}/@", ""),
    "generated": (f"{GENERATOR}/@", STATIC),
    "oneshot": (f"{USR}/@", ONESHOT),
    "dependent": (f"{USR}/other-@", f"[Unit]\nRequires=@\n{STATIC}"),
    "remains": (f"{ETC}/@.d/a.conf", "[Service]\nRemainAfterExit=yes\n"),
    "fails": (f"{ETC}/@.d/a.conf", "[Service]\nExecStartPre=/bin/false\n"),
    "may-fail": (f"{ETC}/@.d/a.conf", "[Service]\nExecStartPre=-/bin/false\n"),
    "reloads": (f"{ETC}/@.d/a.conf", "[Service]\nExecReload=/bin/true\n"),
    "environment": (f"{ETC}/@.d/a.conf", "[Service]\nEnvironment=A=1\nEnvironment=B=2\nEnvironmentFile=-/etc/none\n"),
    "unless-flag": (f"{ETC}/@.d/a.conf", "[Unit]\nConditionPathExists=!/srv/@/flag\n"),
    "if-flag": (f"{ETC}/@.d/a.conf", "[Unit]\nConditionPathExistsGlob=/srv/@/f*\n"),
    "flag": ("/srv/@/flag", ""),
}
# "put NAME" and "rm NAME" change one of FILES. Any other step is a command line of systemctl.
# After `enable --no-reload`, systemd 257 wants a reload for every unit, which the stand-in leaves out.
CASES = {
    "missing": "start @; stop @; restart @; enable --root=/ @; disable @; reset-failed @",
    "jobs": "put daemon; start @; start @; restart @; stop @; stop @; restart @; stop @; start --no-block @",
    "reload": "put daemon; put reloads; reload @; start @; reload @",
    "enable": "put own; enable --root=/ @; daemon-reload; reset-failed @; disable --root=/ @; daemon-reload",
    "now": "put daemon; enable --now @; disable --now @",
    "static": "put static; enable --root=/ @; disable --root=/ @",
    "empty": "put empty; start @",
    "mask": "put daemon; mask --root=/ @; start @; stop @; enable --root=/ @; unmask --root=/ @; start @",
    "mask-running": "put daemon; start @; mask --root=/ @; daemon-reload; restart @; stop @",
    "mask-enabled": "put daemon; enable --now @; mask --now @; disable @; unmask @",
    "mask-own": "put own; mask --root=/ @; unmask --root=/ @",
    "oneshot": "put oneshot; start @; put remains; start @; stop @",
    "failure": "put daemon; put fails; start @; is-system-running; stop @; reset-failed @; put may-fail; start @",
    "condition": "put daemon; put unless-flag; start @; put flag; restart @",
    "glob": "put daemon; put if-flag; start @; put flag; start @",
    "stale": "put daemon; start @; put fails; restart @; daemon-reload; restart @; reset-failed @",
    "stale-enabled": "put daemon; enable @; put fails; start @; rm fails; stop @",
    "removed": "put own; start @; rm own; daemon-reload; stop @",
    "dependent": "put daemon; put dependent; start @; start other-@; show --property=RequiredBy --value @",
    "launch": "put daemon; put environment; show --property=Environment,EnvironmentFiles,MainPID @",
    "several": "put daemon; start @; show --property=ActiveState -- @ none.service @",
}
SLICE = (
    "start @; list-units --type=slice --state=active --plain --no-legend case*.slice; "
    "set-property --runtime @ CPUQuota=0%; set-property --runtime @ MemoryMax=1073741824; stop @; "
    "list-units --type=slice --state=active --plain --no-legend case*.slice; --no-reload revert @"
)
QUERIES = ("is-active @", "is-enabled @", "show --property=ActiveState,LoadState,NeedDaemonReload -- @")


def on_real(host, steps):
    """Run the steps in one shell, and return the exit status and the output of each command."""
    script = []
    for verb, *words in steps:
        if verb == "put":
            path, text = words
            script.append(f"mkdir -p {path.rpartition('/')[0]}; printf %s {shlex.quote(text)} >{path}")
        elif verb == "rm":
            script.append(f"rm {words[0]}")
        else:
            script.append(f"systemctl {shlex.join([verb, *words])} && echo '<0>' || echo \"<$?>\"")
    output = host.run("\n".join(script)).stdout
    return [(int(rc), out) for out, rc in re.findall(r"(?s)(.*?)<(\d+)>\n", output)]


def on_stand_in(steps):
    host = FakeHost()
    Systemd(host, execute=lambda argv, _environment: argv != ("/bin/false",))
    for verb, *words in steps:
        if verb == "put":
            host.put(*words)
        elif verb == "rm":
            host.remove(words[0])
        else:
            answer = host.ask(("systemctl", verb, *words))
            yield answer.rc, answer.out


def expand(case, unit, queries):
    """Yield the words of each step, and of the queries after it."""
    for step in case.split("; "):
        for line in (step, *queries):
            verb, *words = line.split()
            if verb in ("put", "rm"):
                words = FILES[words[0]]
            yield [verb, *(word.replace("@", unit) for word in words)]


def compare(host, steps):
    """The product reads properties in any order, and only the first word of any other line."""
    commands = [" ".join(step) for step in steps if step[0] not in ("put", "rm")]

    def parse(answers):
        return [
            (command, rc, sorted(line if "=" in line else line.partition(" ")[0] for line in out.splitlines()))
            for command, (rc, out) in zip(commands, answers, strict=True)
        ]

    assert parse(on_stand_in(steps)) == parse(on_real(host, steps))


@pytest.mark.parametrize("name", CASES)
def test_a_service_goes_through_the_same_states(host, name):
    compare(host, list(expand(CASES[name], f"case-{name}.service", QUERIES)))


def test_a_generated_unit_has_the_same_enablement(host):
    compare(host, list(expand("put generated", "case-generated.service", ["is-enabled @"])))


def test_a_slice_goes_through_the_same_states(host):
    compare(host, list(expand(SLICE, "case.slice", ["is-active @"])))
