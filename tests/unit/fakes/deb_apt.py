# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The apt and dpkg of every in-memory host. tests/real/packages/test_apt_stand_in.py compares them with the real ones.

apt = Apt(host, [*ubuntu_archive(), *nvidia_repository()], on_change=show_files).set_up(DGX_OS_7)
host.programs.update(apt.programs)

It follows dependencies, conflicts, holds and pins by version. It has one source, which no pin by origin or release
matches, and it counts every package as manually installed. A host with a `Shelf` gets it through `package_machine`.
"""

from __future__ import annotations

import fnmatch
import re
from functools import cache

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.fake_host import Killed

PROGRAMS = ("apt-get", "apt-cache", "apt-mark", "dpkg", "dpkg-query")
CONFFILES = "/DEBIAN/conffiles"
JOURNAL = "/var/lib/dpkg/updates"
SOURCE = "http://archive.example.org noble/main amd64 Packages"
OFFERED_PRIORITY, INSTALLED_PRIORITY, DOWNGRADE_PRIORITY = 500, 100, 1000


class AptError(Exception):
    """apt-get exits with 100. `unmet` is the line of the package that it cannot install."""

    def __init__(self, error, unmet=""):
        super().__init__(f"{error} {unmet}")
        self.answer = Answer(
            100, unmet and f"The following packages have unmet dependencies:\n {unmet}\n", f"E: {error}\n"
        )


class Apt:
    """`installed` maps a name, with ":i386" for a 32-bit package, to its `Deb`, and `index` maps it to a list.

    `on_change` gets `versions()` after a transaction. With `dies`, the next one is killed after its removals.
    """

    def __init__(self, host, packages, on_change=lambda versions: None):
        self.host, self.on_change = host, on_change
        self.index, self.installed, self.held = {}, {}, set()
        self.left = {}  # removed packages whose configuration files remain
        self.broken = set()  # half configured
        self.locked = ""  # by this process
        self.dies = False
        self.offer(packages)
        self.programs = dict(zip(PROGRAMS, (self.get, self.cache, self.mark, self.dpkg, self.query)))

    # -- what a test does

    def offer(self, packages):
        for package in packages:
            self.index.setdefault(package.name + _suffix(package), []).append(package)

    def set_up(self, commands):
        """Install each list of apt-get's package arguments, whatever is held."""
        for specs in commands:
            self._commit(self._resolve(specs, self._preferences(), frozen=set()))
        self.on_change(self.versions())
        return self

    def upgrade(self):
        return self.set_up([self._choose_updates(self._preferences(), self.held)])

    def versions(self):
        return {name: package.version for name, package in sorted(self.installed.items())}

    # -- the programs

    def query(self, _host, argv):
        """dpkg-query -W -f FORMAT [GLOB...]. Only a glob finds a held name that was never installed."""
        known = {**self.left, **self.installed}
        globs = argv[4:]
        if globs:
            known = {name: Deb(name, "") for name in self.held} | known
        shown, unmatched = _match(frozenset(package.name for package in known.values()), globs)
        row = argv[3].replace("db:Status-Abbrev", "Status").replace("$", "").replace("\\n", "\n")
        out = "".join(self._show(name, known[name], row) for name in sorted(known) if known[name].name in shown)
        err = "".join(f"dpkg-query: no packages found matching {glob}\n" for glob in unmatched)
        return Answer(1 if err else 0, out, err)

    def _show(self, name, package, row):
        status = "iF" if name in self.broken else "ii"
        if name not in self.installed:
            status = "rc" if name in self.left else "un"
        return row.format(
            Status=f"{'h' if name in self.held else status[0]}{status[1]} ",
            Package=package.name,
            Version=package.version,
            Depends=package.depends,
            Architecture=package.fields.get("Architecture", "all"),
        )

    def dpkg(self, _host, argv):
        if "--purge" in argv:
            return self._purge(_operands(argv), argv)
        assert argv[-2:] == ("--configure", "-a"), argv
        self.broken.clear()
        for name in self.host.names(JOURNAL):
            del self.host.files[f"{JOURNAL}/{name}"]
        return Answer(0, "")

    def _purge(self, names, argv):
        after = {name: package for name, package in self.installed.items() if name not in names}
        if any(any(_unmet(package, after)) for package in after.values()):
            return Answer(1, "", f"dpkg: dependency problems prevent removal of {names[0]}:\n")
        if "--dry-run" not in argv:
            self.broken.difference_update(names)
            self._run_dpkg(after, names, argv)
        return Answer(0, "")

    def mark(self, _host, argv):
        if argv[1] in ("hold", "unhold"):
            (self.held.update if argv[1] == "hold" else self.held.difference_update)(argv[2:])
        return Answer(0, "")

    def cache(self, _host, argv):
        verb, *specs = _operands(argv)
        if verb == "pkgnames":
            return Answer(0, "".join(f"{name}\n" for name in self.index if name.startswith(specs[0])))
        if verb == "policy":
            return Answer(0, "Pinned packages:\n" + "".join(self._list_pins(self._preferences(argv))))
        out = ""
        for name, _equals, version in (spec.partition("=") for spec in specs):
            for package in _newest_first(self.index.get(name, ())):
                if verb == "madison":
                    out += f"{name:>10} | {package.version:>10} | {SOURCE}\n"
                elif version in ("", package.version):
                    out += f"Package: {package.name}\nVersion: {package.version}\nDepends: {package.depends}\n\n"
        return Answer(0, out)

    def get(self, _host, argv):
        verb, *specs = _operands(argv)
        if verb in ("update", "clean", "autoremove"):
            return Answer(0, "")
        try:
            if "-s" not in argv:
                self._lock()
            return self._transact(verb, specs, argv)
        except AptError as error:
            return error.answer

    # -- a transaction

    def _lock(self):
        if self.locked:
            raise AptError(f"Could not get lock /var/lib/dpkg/lock-frontend. It is held by {self.locked}")
        if any(name.isdigit() for name in self.host.names(JOURNAL)):
            raise AptError("dpkg was interrupted, you must manually run 'dpkg --configure -a' to correct the problem.")

    def _transact(self, verb, specs, argv):
        assert verb in ("install", "remove", "purge", "dist-upgrade"), argv
        preferences = self._preferences(argv)
        frozen = set() if "--ignore-hold" in argv else self.held
        purged = specs if verb == "purge" else ()
        outdated = []
        if verb == "dist-upgrade":
            named = {spec.partition("=")[0] for spec in specs}
            frozen = frozen | named
            outdated = [name for name in self._outdated(preferences) if name not in named]
            specs = [*specs, *self._choose_updates(preferences, frozen)]
        elif verb != "install":
            specs = [f"{name}-" for name in specs]
        after = self._resolve(specs, preferences, frozen)
        gone = [name for name in self.installed if name not in after]
        come = {name: package for name, package in after.items() if package != self.installed.get(name)}
        older = [name for name, package in come.items() if _is_older(package, self.installed.get(name))]
        if older and "--allow-downgrades" not in argv:
            raise AptError("Packages were downgraded and -y was used without --allow-downgrades.")
        if self.held & {*come, *gone} and "--allow-change-held-packages" not in argv:
            raise AptError("Held packages were changed and -y was used without --allow-change-held-packages.")
        out = _listing("have been kept back", [name for name in outdated if name not in come and name in after])
        out += _listing("will be DOWNGRADED", older)
        if "-s" in argv:
            old = {name: f" [{package.version}]" for name, package in self.installed.items()}
            out += "".join(f"Remv {name}{old[name]}\n" for name in gone)
            out += "".join(f"Inst {name}{old.get(name, '')} ({it.version} x [amd64])\n" for name, it in come.items())
        elif "--download-only" not in argv:
            self._run_dpkg(after, purged, argv)
        return Answer(0, out)

    def _run_dpkg(self, after, purged, argv):
        dies, self.dies = self.dies, False
        if dies:
            after = {name: package for name, package in self.installed.items() if name in after}
        self._commit(after, purged)
        self.on_change(self.versions())
        if dies:
            raise Killed(" ".join(argv))

    def _commit(self, after, purged=()):
        """A package that changes loses its hold. Of its files, the host gets only those that configure apt."""
        for name, package in self.installed.items():
            if package != after.get(name):
                self.held.discard(name)
            if name not in after and CONFFILES in package.files:
                self.left[name] = package
        for name, package in after.items():
            if package != self.installed.get(name):
                self.left.pop(name, None)
                for path in _apt_files(package):
                    self.host.put(path, package.files[path])
        self.installed = after
        for name in self.left.keys() & purged:
            for path in _apt_files(self.left.pop(name)):
                if not any(path in package.files for package in after.values()):
                    self.host.files.pop(path, None)

    # -- preferences

    def _preferences(self, argv=()):
        """Return the text of all files with pins, in the order in which apt reads them."""
        options = dict(word.split("=", 1) for word in argv if word.startswith("Dir::Etc::Preferences"))
        folder = options.get("Dir::Etc::PreferencesParts", "/etc/apt/preferences.d")
        parts = [f"{folder}/{name}" for name in self.host.names(folder) if "." not in name or name.endswith(".pref")]
        paths = (options.get("Dir::Etc::Preferences", "/etc/apt/preferences"), *parts)
        return "\n\n".join(filter(None, map(self.host.text, paths)))

    def _builds(self, name):
        """Return the installed build and the offered ones, the newest first."""
        installed = [self.installed[name]] if name in self.installed else []
        return _newest_first([*installed, *self.index.get(name, ())])

    def _list_pins(self, preferences):
        for name in sorted({*self.index, *self.installed}) if preferences else ():
            for version in dict.fromkeys(package.version for package in self._builds(name)):
                if priority := _pinned_priority(preferences, name, version):
                    yield f"     {name} -> {version} with priority {priority}\n"

    def _candidate(self, name, preferences):
        """Return the newest build with the highest priority, or None if the pins forbid all."""
        offered = {package.version for package in self.index.get(name, ())}
        candidate, highest = None, 0
        for package in self._builds(name):
            default = OFFERED_PRIORITY if package.version in offered else INSTALLED_PRIORITY
            priority = _pinned_priority(preferences, name, package.version) or default
            if priority < DOWNGRADE_PRIORITY and _is_older(package, self.installed.get(name)):
                continue
            if priority > highest:
                candidate, highest = package, priority
        return candidate

    # -- the resolver

    def _outdated(self, preferences):
        return [name for name, it in self.installed.items() if self._candidate(name, preferences) not in (None, it)]

    def _choose_updates(self, preferences, frozen):
        """Choose as dist-upgrade does: keep back each package whose update needs a frozen or a forbidden one."""

        def removals(names):
            try:
                return self.installed.keys() - self._resolve(names, preferences, frozen).keys()
            except AptError:
                return None

        names = [name for name in self._outdated(preferences) if name not in frozen]
        if removals(names) is None:
            return [name for name in names if removals([name]) == set()]
        return names

    def _select(self, spec, preferences):
        """Return the build that an argument names. With a version, no pin counts."""
        name, _equals, version = spec.partition("=")
        builds = self._builds(name)
        if not builds:
            raise AptError(f"Unable to locate package {name}")
        if version:
            package = next((package for package in builds if package.version == version), None)
            error = f"Version '{version}' for '{name}' was not found"
        else:
            package = self._candidate(name, preferences)
            error = f"Package '{name}' has no installation candidate"
        if package is None:
            raise AptError(error)
        return package

    def _provider(self, name):
        """Return the package to install for a dependency, which may be a virtual one."""
        if name in self.index:
            return name
        offered = (it for builds in self.index.values() for it in builds)
        return next((it.name for it in offered if any(other == name for other, *_version in _provides(it))), name)

    def _resolve(self, specs, preferences, frozen):
        """Return what is installed afterwards, with the incoming packages last. Of `frozen`, only named ones change.

        Add the candidates of unmet dependencies, then remove what conflicts or is broken.
        """
        come = {spec.partition("=")[0]: self._select(spec, preferences) for spec in specs if spec[-1] != "-"}
        removed = {spec[:-1] for spec in specs if spec[-1] == "-"}
        state = {name: package for name, package in self.installed.items() if name not in removed} | come
        queue = list(come.values())
        for package in queue:
            for name in map(self._provider, list(_unmet(package, state))):
                is_decided = name in come or name in removed or name in frozen
                if not is_decided and (candidate := self._candidate(name, preferences)):
                    state[name] = come[name] = candidate
                    queue.append(candidate)
        broken = _conflicting(come, state)
        while broken := broken or [name for name, package in state.items() if any(_unmet(package, state))]:
            name = broken.pop()
            if name in come or name in frozen:
                unmet = ", ".join(_unmet(state[name], state))
                reason = f"Depends: {unmet}" if unmet else "Conflicts: another package"
                raise AptError("Unable to correct problems, you have held broken packages.", f"{name} : {reason}")
            del state[name]
        return {name: package for name, package in state.items() if name not in come} | come


def _operands(argv):
    return [word for before, word in zip(argv, argv[1:]) if before != "-o" and not word.startswith("-")]


@cache
def _match(names, globs):
    """Return the names that a glob matches, or all without a glob, and the globs that match none."""
    matches = {glob: fnmatch.filter(names, glob) for glob in globs}
    return set().union(*matches.values()) if globs else names, [glob for glob in globs if not matches[glob]]


def _listing(heading, names):
    return f"The following packages {heading}:\n  {' '.join(names)}\n" if names else ""


def _suffix(package):
    return ":i386" if package.fields.get("Architecture") == "i386" else ""


def _apt_files(package):
    return [path for path in package.files if path.startswith("/etc/apt/")]


@cache
def _order(version):
    """Return a key that sorts as deb-version(7) says: "~", then the end of a part, then letters, then other signs."""
    epoch, upstream, revision = re.fullmatch(r"(?:(\d+):)?(.*?)(?:-([^-]*))?", version).groups("0")

    def weigh(sign):
        return -1 if sign == "~" else ord(sign) + (0 if sign.isalpha() else 256)

    def split(part):
        return [([*map(weigh, signs), 0], int(digits or 0)) for signs, digits in re.findall(r"(\D*)(\d*)", part)]

    return int(epoch), split(upstream), split(revision)


def _newest_first(packages):
    return sorted(packages, key=lambda package: _order(package.version), reverse=True)


def _is_older(package, installed):
    return installed is not None and _order(package.version) < _order(installed.version)


@cache
def _pinned_priority(preferences, name, version):
    """Return the priority of the first pin that matches, or 0. A 32-bit package needs a pattern with a suffix."""
    stem, _colon, architecture = name.partition(":")
    for stanza in preferences.split("\n\n"):
        fields = dict(re.findall(r"(?m)^([\w-]+): *(.*)$", stanza))
        kind, _space, versions = fields.get("Pin", "").partition(" ")
        if kind != "version" or fields["Package"] == "*" or not _matches(version, versions):
            continue
        for glob, _colon, suffix in (pattern.partition(":") for pattern in fields["Package"].split()):
            if suffix in ("any", architecture) and _matches(stem, glob):
                return int(fields["Pin-Priority"])
    return 0


def _matches(text, pattern):
    """A pin has a glob, or a regular expression between slashes."""
    return re.search(pattern[1:-1], text) if pattern.startswith("/") else fnmatch.fnmatchcase(text, pattern)


@cache
def _relations(depends):
    return re.findall(r"([^\s,]+)(?: \((\S+) (\S+)\))?", depends)


def _unmet(package, state):
    """Yield the names of a package's dependencies that `state` does not satisfy."""
    for name, relation, version in _relations(package.depends):
        found = state.get(name + _suffix(package))
        if found and _admits(relation, version, found.version):
            continue
        provided = (number for it in state.values() for other, _equals, number in _provides(it) if other == name)
        if not any(_admits(relation, version, number) for number in provided):
            yield name + _suffix(package)


def _admits(relation, bound, version):
    if not (bound and version):
        return not bound
    if relation == "<=":
        return _order(version) <= _order(bound)
    return version == bound if relation == "=" else _order(version) >= _order(bound)


def _provides(package):
    return _relations(package.fields.get("Provides", ""))


def _conflicting(come, state):
    """Return the packages that have the slot of an incoming one, or are in a Conflicts with it in either direction."""
    owners = {package.slot: package[:2] for package in come.values() if package.slot}
    named = {name for package in come.values() for name in _conflicts(package)}
    return [
        name
        for name, package in state.items()
        if owners.get(package.slot, package[:2]) != package[:2] or name in named or come.keys() & _conflicts(package)
    ]


def _conflicts(package):
    return [name for name, _relation, _version in _relations(package.fields.get("Conflicts", ""))]
