# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The package managers of `driver_machine`: the parts of apt, dnf and zypper that a driver installation uses."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes.fake_host import FakeHost, Killed, Program
from tests.unit.fakes.package_machine import dnf, rpm, zypper, zypper_without_locks

if TYPE_CHECKING:
    from tests.unit.fakes.driver_machine import DriverMachine


def _machine(host: FakeHost) -> DriverMachine:
    return cast("DriverMachine", host)


def _matching(host: FakeHost, argv: tuple[str, ...]) -> list[str]:
    from tests.unit.fakes.driver_machine import matching

    return matching(_machine(host).packages, argv)


# -- apt


def find(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    return Answer(0, f"{argv[1]}\n") if argv[1] in host.files else Answer(1, "", "find: no such file\n")


def dpkg_query(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    machine = _machine(host)
    names = argv[4:] if argv[1] == "-W" else ("*",)
    rows = "".join(
        f"{'h' if name in machine.held else 'i'}{'F' if name in machine.broken else 'i'} "
        f"|{name}|{machine.packages[name]}\n"
        for name in _matching(host, names)
    )
    return Answer(0 if rows or names == ("*",) else 1, rows)


def apt_cache(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    source = "http://archive.example.org noble/main amd64 Packages"
    repo = _machine(host).repo
    return Answer(
        0, "".join(f" {name} | {version} | {source}\n" for name in argv[2:] for version in repo.get(name, ()))
    )


def apt_get(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    machine = _machine(host)
    if "install" not in argv or "--download-only" in argv:
        return Answer(0, "")
    specs = argv[argv.index("install") + 1 :]
    wanted = {}
    for spec in (spec for spec in specs if not spec.endswith("-")):
        name, _equals, version = spec.partition("=")
        offered = machine.repo.get(name, ())
        if not offered or (version and version not in offered):
            return Answer(100, "", f"E: Version '{version}' for '{name}' was not found\n")
        wanted[name] = version or offered[-1]
        have = machine.packages.get(name, "")
        is_older = have in offered and offered.index(wanted[name]) < offered.index(have)
        if is_older and "--allow-downgrades" not in argv:  # on paper too
            return Answer(100, "", "E: Packages were downgraded and -y was used without --allow-downgrades.\n")
    if "-s" in argv:
        olds = {name: f" [{version}]" for name, version in machine.packages.items()}
        return Answer(
            0, "".join(f"Inst {name}{olds.get(name, '')} ({new} x [amd64])\n" for name, new in wanted.items())
        )
    blocked = sorted(set(wanted) & machine.held)
    if blocked:
        return Answer(100, "", "E: Held packages were changed and -y was used without --allow-change-held-packages.\n")
    if machine.broken:
        return Answer(100, "", "E: dpkg was interrupted, you must manually run 'dpkg --configure -a'\n")
    for spec in specs:
        if spec.endswith("-"):
            machine.erase(spec[:-1])
    for count, (name, version) in enumerate(wanted.items(), 1):
        machine.unpack(name, version)
        if count == machine.killed_after:
            machine.killed_after = 0
            machine.broken.add(name)
            raise Killed(" ".join(argv))
    return Answer(0, "")


def dpkg(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert argv[-2:] == ("--configure", "-a")
    _machine(host).broken.clear()
    return Answer(0, "")


def apt_mark(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    held = _machine(host).held
    if argv[1] in ("hold", "unhold"):
        (held.update if argv[1] == "hold" else held.difference_update)(argv[2:])
    return Answer(0, "")


APT: dict[str, Program] = {
    "find": find,
    "dpkg-query": dpkg_query,
    "dpkg": dpkg,
    "apt-cache": apt_cache,
    "apt-get": apt_get,
    "apt-mark": apt_mark,
}
RPM: dict[str, Program] = {"find": find, "rpm": rpm}
PROGRAMS: dict[str, dict[str, Program]] = {
    "apt": APT,
    "dnf": {**RPM, "dnf": dnf},
    "zypper": {**RPM, "zypper": zypper, "env": zypper_without_locks},
}
