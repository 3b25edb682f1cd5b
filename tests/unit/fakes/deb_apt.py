# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An apt in memory that follows the relations of `driver_archives`. tests/real/packages runs the same cases on apt.

apt = Apt([*ubuntu_archive(), *nvidia_repository()], on_change=show_files).set_up(DGX_OS_7)
host.programs.update(apt.programs)
"""

from __future__ import annotations

import re
from copy import copy
from fnmatch import fnmatchcase
from functools import cache

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes.driver_packages import find
from tests.unit.fakes.fake_host import Killed


class Unresolvable(Exception):
    pass


@cache
def _numbers(version):
    return [int(number) for number in re.findall(r"\d+", version)]


def _suffix(package):
    return ":i386" if package.fields.get("Architecture") == "i386" else ""


def _unmet(package, state):
    """Yield the names of a package's dependencies that `state` does not satisfy."""
    for name, relation, version in re.findall(r"([^\s,]+)(?: \((\S+) (\S+)\))?", package.depends):
        found = state.get(name + _suffix(package))
        if found is None and any(it.fields.get("Provides") == f"{name} (= {version})" for it in state.values()):
            continue
        if not found or _numbers(found.version) < _numbers(version) or (relation == "=" and found.version != version):
            yield name + _suffix(package)


class Apt:
    """`installed` maps a name, with ":i386" for a 32-bit package, to its `Deb`.

    `on_change` gets `versions()` after a transaction. With `dies`, the next one is killed after its removals.
    """

    def __init__(self, packages, on_change=lambda versions: None):
        self.index, self.installed, self.held = {}, {}, set()
        self.on_change, self.dies = on_change, False
        self.left = set()  # removed packages whose configuration files remain
        self.offer(packages)
        self.programs = {"dpkg-query": self.query, "apt-cache": self.cache, "apt-get": self.get, "apt-mark": self.mark}
        self.programs["find"] = find

    def offer(self, packages):
        for package in packages:
            self.index.setdefault(package.name + _suffix(package), []).append(package)

    def set_up(self, commands):
        for specs in commands:
            self.installed = self._resolve(specs)
        self.on_change(self.versions())
        return self

    def upgrade(self):
        return self.set_up([self._upgradable()])

    def _upgradable(self):
        """Choose as dist-upgrade does: keep back each package whose update would change a held one."""
        updates = [name for name, package in self.installed.items() if self._is_outdated(name, package)]
        names = [name for name in updates if name not in self.held]
        if not self._spares(names):
            names = [name for name in names if self._spares([name], may_remove=False)]
        return names

    def _is_outdated(self, name, package):
        return name in self.index and _numbers(self._candidate(name, "").version) > _numbers(package.version)

    def _spares(self, names, may_remove=True):
        try:
            after = self._resolve(names)
        except Unresolvable:
            return False
        if not may_remove and self.installed.keys() - after.keys():
            return False
        return all(after.get(name) == self.installed.get(name) for name in self.held)

    def versions(self):
        return {name: package.version for name, package in sorted(self.installed.items())}

    def query(self, _host, argv):
        out = ""
        for name, package in sorted(self.installed.items()):
            if any(fnmatchcase(package.name, glob) for glob in argv[4:] or ("*",)):
                fields = {"Package": package.name, "Version": package.version, "Depends": package.depends}
                fields["Architecture"] = package.fields.get("Architecture", "all")
                fields["Status"] = "hi " if name in self.held else "ii "
                out += argv[3].replace("db:Status-Abbrev", "Status").replace("$", "").format(**fields)
        for name in sorted(self.left):
            if "${Architecture}" not in argv[3] and any(fnmatchcase(name, glob) for glob in argv[4:]):
                out += f"rc |{name}|0\n"
        for name in sorted(self.held - self.installed.keys()):
            if "${Architecture}" not in argv[3] and any(fnmatchcase(name, glob) for glob in argv[4:]):
                out += f"hn |{name}|\n"
        return Answer(0 if out else 1, out.replace("\\n", "\n"))

    def cache(self, _host, argv):
        argv = [word for word in argv if not word.startswith("--config-file=")]
        if argv[1] == "pkgnames":
            return Answer(0, "".join(f"{name}\n" for name in self.index if name.startswith(argv[2])))
        out = ""
        for spec in argv[2:]:
            name = spec.partition("=")[0]
            for package in self._builds(spec):
                if argv[1] == "show":
                    out += f"Package: {package.name}\nVersion: {package.version}\nDepends: {package.depends}\n\n"
                else:
                    out += f"{name} | {package.version} | http://archive.example.org ./ Packages\n"
        return Answer(0, out)

    def mark(self, _host, argv):
        if argv[1] in ("hold", "unhold"):
            (self.held.update if argv[1] == "hold" else self.held.difference_update)(argv[2:])
        return Answer(0, "")

    def get(self, _host, argv):
        if argv[-1] == "dist-upgrade":
            return self._dist_upgrade(argv[:-1])
        verb = next(word for word in argv if word in ("install", "remove", "purge", "update", "clean", "autoremove"))
        if verb in ("update", "clean", "autoremove"):
            return Answer(0, "")
        specs = [spec if verb == "install" else f"{spec}-" for spec in argv[argv.index(verb) + 1 :]]
        preferences = ""
        has_pins = any(re.search("::Preferences=(?!/dev/null)", word) for word in argv)
        if specs and has_pins:  # a fake host passes on no files
            preferences = f"Pin: version {specs[0].partition('=')[2].partition('-')[0]}*\n"
        try:
            after = self._resolve(specs, preferences)
        except Unresolvable as error:
            return Answer(100, f"The following packages have unmet dependencies:\n {error}\n", "E: Broken packages\n")
        gone = [name for name in self.installed if name not in after]
        come = [name for name in after if after[name] != self.installed.get(name)]
        if "-s" in argv:
            old = {name: f" [{version}]" for name, version in self.versions().items()}
            lines = [f"Remv {name}{old[name]}\n" for name in gone]
            lines += [f"Inst {name}{old.get(name, '')} ({after[name].version} x [amd64])\n" for name in come]
            return Answer(0, "".join(lines))
        if self.held & {*come, *gone} and "--allow-change-held-packages" not in argv:
            return Answer(100, "", "E: Held packages were changed and -y was used\n")
        if "--download-only" in argv:
            return Answer(0, "")
        if self.dies:
            self.dies = False
            self.installed = {name: package for name, package in self.installed.items() if name not in gone}
            self.on_change(self.versions())
            raise Killed(" ".join(argv))
        self.left = {*self.left, *(name for name in gone if self.installed[name].files)} - after.keys()
        if verb == "purge":
            self.left -= set(argv)
        self.installed = after
        self.on_change(self.versions())
        return Answer(0, "")

    def _dist_upgrade(self, options):
        apt = self
        if "--ignore-hold" in options:  # only simulations have it
            apt = copy(self)
            apt.held = set()
        names = apt._upgradable()
        kept = [name for name, it in self.installed.items() if name not in names and self._is_outdated(name, it)]
        answer = apt.get(None, (*options, "install", *names))
        heading = f"The following packages have been kept back:\n  {' '.join(kept)}\n" if kept else ""
        return answer._replace(out=heading + answer.out)

    def _builds(self, spec):
        name, _equals, version = spec.partition("=")
        return [package for package in self.index.get(name, ()) if version in ("", package.version)]

    def _candidate(self, spec, preferences):
        """Return the newest build, among those that the first pin matches if there are any."""
        preferences += "".join(text for package in self.installed.values() for text in package.files.values())
        pin = next(iter(re.findall(r"Pin: version (\S+)", preferences)), "*")
        if not self._builds(spec):
            raise Unresolvable(f"{spec} is not installable")
        return max(self._builds(spec), key=lambda it: (fnmatchcase(it.version, pin), _numbers(it.version)))

    def _resolve(self, specs, preferences=""):
        """Add the candidates of unmet dependencies, then remove what conflicts or is broken."""
        come = {spec.partition("=")[0]: self._candidate(spec, preferences) for spec in specs if spec[-1] != "-"}
        state = {name: package for name, package in self.installed.items() if f"{name}-" not in specs} | come
        queue = list(come.values())
        for package in queue:
            for name in list(_unmet(package, state)):
                if name not in come and f"{name}-" not in specs:
                    state[name] = come[name] = self._candidate(name, preferences)
                    queue.append(come[name])
        owners = {package.slot: package[:2] for package in come.values() if package.slot}
        broken = [name for name, package in state.items() if owners.get(package.slot, package[:2]) != package[:2]]
        while broken := broken or [name for name, package in state.items() if any(_unmet(package, state))]:
            if broken[-1] in come:
                raise Unresolvable(f"{broken[-1]} : Depends: {come[broken[-1]].depends}")
            del state[broken.pop()]
        return state
