# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give the package manager another index or exclusions. Only options name their files, so a leftover has no effect."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import NamedTuple
from uuid import uuid4

from ...engine.cached_host import CachedHost
from ...engine.host import QUERY_TIMEOUT, Host
from ...engine.observations import Answer, Ask
from ...engine.step import Step, run, strip_env, write
from . import zypper
from .index import AGE_QUERY, STAMP
from .model import Package, Packages
from .upgrade import Upgrade

PROGRAMS = ("apt-get", "apt-cache", "dnf", "zypper")
ANY_STATUS = tuple(range(256))
APT_INDEX = """\
Dir::State::Lists "{0}/lists";
Dir::Cache "{0}";
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
"""
APT_PIN = "Package: {name} {name}:any\nPin: version {version}\nPin-Priority: -1\n\n"


class Major(NamedTuple):
    """A major version of a package, with any epoch: "610" or "3:610"."""

    name: str
    number: str


class RefreshedHost(CachedHost):
    """A host whose index a unit need not refresh. Each command of its package manager gets the `options`."""

    def __init__(self, real: Host, *options: str) -> None:
        super().__init__(real)
        self._options = options

    def _with_options(self, argv: tuple[str, ...]) -> tuple[str, ...]:
        command = strip_env(argv)
        if not command or command[0] not in PROGRAMS:
            return argv
        added = (option for option in self._options if option not in argv)
        return (*argv[: -len(command)], command[0], *added, *command[1:])

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        if argv == AGE_QUERY:
            return Answer(0, STAMP)
        return self._real.ask(self._with_options(argv), timeout, stdin)

    def answer(self, question: Ask) -> Answer:
        return super().answer(question._replace(argv=self._with_options(question.argv)))

    def apply(self, step: Step) -> Answer | None:
        return super().apply(step._replace(argv=self._with_options(step.argv)))

    def act(self, step: Step) -> Answer:
        return super().act(step._replace(argv=self._with_options(step.argv)))


@contextmanager
def private_folder(host: Host) -> Iterator[str]:
    """Yield the path for the files below, and remove it afterwards."""
    folder = f"/var/cache/bcd-patch-{uuid4().hex}"
    try:
        yield folder
    finally:
        if host.exists(folder):
            host.apply(run(("rm", "-rf", folder), f"Remove {folder}", ok=ANY_STATUS))


def private_index(host: Host, manager: str, folder: str) -> tuple[str, ...]:
    """Return the options for an index in the folder."""
    if manager == "zypper":
        return (f"--cache-dir={folder}",)
    if manager != "apt":
        return (f"--setopt=cachedir={folder}", f"--setopt=system_cachedir={folder}", f"--setopt=logdir={folder}")
    configuration = _save(host, f"{folder}/apt.conf", APT_INDEX.format(folder))
    # With the old index, apt downloads less, and notices a changed label.
    host.apply(run(("cp", "-a", "/var/lib/apt/lists/.", f"{folder}/lists"), "Copy the package index", ok=ANY_STATUS))
    return (f"--config-file={configuration}",)


def excluding(
    host: Host,
    observed: Packages,
    upgrade: Upgrade,
    patterns: Collection[str],
    folder: str,
    majors: Collection[Major] = (),
) -> Upgrade:
    """Return the update that installs no package of these patterns, and none of these major versions."""
    if observed.manager == "apt":
        versions = [*((it, "*") for it in patterns), *((it.name, f"{it.number}.*") for it in majors)]
        pins = "".join(APT_PIN.format(name=name, version=version) for name, version in versions)
        path = _save(host, f"{folder}/preferences", pins + (host.read("/etc/apt/preferences") or ""))
        return upgrade._replace(program=(*upgrade.program, "-o", f"Dir::Etc::Preferences={path}"))
    if observed.manager == "zypper":
        text = zypper.lock(observed.locks, tuple(Package(it, "") for it in patterns))
        for major in majors:
            text = zypper.lock(text, (Package(major.name, ""),)) + f"version: >= {major.number}\n"
        locks = _save(host, f"{folder}/locks", text)
        path = _save(host, f"{folder}/zypp.conf", f"{observed.configuration}\n[main]\nlocksfile.path = {locks}\n")
        return upgrade._replace(program=("env", f"ZYPP_CONF={path}", *upgrade.program))
    specs = (*patterns, *(f"{it.name}-{it.number}.*" for it in majors))
    return upgrade._replace(program=(*upgrade.program, f"--exclude={','.join(specs)}"))


def _save(host: Host, path: str, text: str) -> str:
    host.apply(write(path, text, f"Write {path}", mode=0o600))
    return path
