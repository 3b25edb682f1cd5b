# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""In-memory hosts whose package managers behave like apt, dnf and zypper: an index, versions, holds and conflicts.

shelf = Shelf({"nvidia-utils-580-server": ["580.95.05-0ubuntu0.24.04.1"]})
host = apt_host(shelf)
"""

from __future__ import annotations

import re
from collections.abc import Callable
from fnmatch import fnmatchcase
from typing import Optional

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.sim import previews
from tests.unit.fakes import deb_apt, package_sources
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.package_sources import Repository

STAMP = "/var/lib/bcd-hostconfig/package-index"
OS_RELEASE = {
    "ubuntu": 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\nVERSION_CODENAME=noble\n',
    "debian": 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n',
    "rocky9": 'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.4"\n',
    "rocky10": 'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="10.0"\n',
    "fedora": "ID=fedora\nVERSION_ID=44\n",
    "leap": 'ID="opensuse-leap"\nID_LIKE="suse opensuse"\nVERSION_ID="15.6"\n',
}
Installing = Optional[Callable[["PackageHost", str], None]]


class Shelf:
    """What the repositories carry, oldest first of each name, and what is installed of it.

    `carried` becomes the index at a refresh, and what those of `net` carry (repositories by address) which a file of
    the host names. `conflicts` are names that go when one comes; `exact` what a package depends on at its own version;
    `streams` of the dnf module nvidia-driver map to the marks that a listing shows; `needs_stream` says which stream a
    package is only offered by. With `ignores_sources`, apt does not read the host's source files.
    """

    def __init__(self, carried: dict[str, list[str]], fresh: bool = True, ignores_sources: bool = False) -> None:
        self.carried = carried
        self.ignores_sources = ignores_sources
        self.index = {name: list(versions) for name, versions in carried.items()} if fresh else {}
        self.fresh = fresh
        self.installed: dict[str, str] = {}
        self.held: set[str] = set()
        self.broken: set[str] = set()
        self.conffiles: dict[str, tuple[str, str]] = {}  # a path and its text, which outlive their package
        self.left: dict[str, str] = {}  # versions of packages of which those are left
        self.locked = ""  # who has the database
        self.conflicts: dict[str, tuple[str, ...]] = {}
        self.exact: dict[str, tuple[str, ...]] = {}
        self.streams: dict[str, str] = {}
        self.needs_stream: dict[str, str] = {}
        self.lies = False  # exit 0, nothing done
        self.net: dict[str, Repository] = {}
        self.read: set[str] = set()  # the addresses whose index is there

    def add(self, name: str, version: str) -> None:
        self.installed[name] = version
        self.broken.discard(name)
        self.left.pop(name, None)

    def refresh(self, whole: bool) -> None:
        """Take what was read into the index, and all that is `carried` too."""
        if whole:
            self.index = {name: list(versions) for name, versions in self.carried.items()}
        for address in sorted(self.read):
            for name, versions in self.net[address].carried.items():
                self.index[name] = list(dict.fromkeys((*versions, *self.carried.get(name, []))))


class PackageHost(FakeHost):
    """A host with a shelf; `on_install` is what a package brings to the host besides itself."""

    def __init__(self, shelf: Shelf, distribution: str, on_install: Installing = None) -> None:
        super().__init__({"/etc/os-release": OS_RELEASE[distribution], "/proc/sys/kernel/arch": "x86_64\n"})
        self.shelf = shelf
        self.on_install = on_install
        self.programs["find"] = find
        if shelf.fresh:
            self.put(STAMP, "The package index was refreshed when this file was written.\n")

    def write(self, path: str, text: str, mode: int) -> None:
        super().write(path, text, mode)
        if path == STAMP:
            self.shelf.fresh = True

    def come(self, name: str, version: str) -> None:
        """Install a package as somebody else would."""
        self.shelf.add(name, version)
        if name in self.shelf.conffiles:
            self.put(*self.shelf.conffiles[name])
        if self.on_install:
            self.on_install(self, name)


def find(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """`find PATH -newer LOCK`: the path while the shelf is fresh."""
    shelf = of(host)
    return Answer(0, f"{argv[1]}\n" if shelf.fresh else "") if host.exists(argv[1]) else Answer(1, "", "no such file")


def of(host: FakeHost) -> Shelf:
    """The host's shelf."""
    return host.shelf


def age(host: PackageHost) -> None:
    """The index is that of an earlier pass."""
    host.shelf.fresh = False


def _transact(host: FakeHost, come: dict[str, str], gone: list[str]) -> None:
    shelf = of(host)
    if shelf.lies:
        return
    for name in gone:
        shelf.installed.pop(name, None)
        shelf.held.discard(name)
    for name, version in come.items():
        host.come(name, version)


# -- apt


def apt_host(shelf: Shelf, distribution: str = "ubuntu", on_install: Installing = None) -> PackageHost:
    """A host of the Debian family."""
    host = PackageHost(shelf, distribution, on_install)
    host.programs.update(APT)
    return host


def apt(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """Run a program of `deb_apt` on the host's shelf."""
    shelf = of(host)
    reads_index = argv[0] in ("apt-get", "apt-cache")
    if reads_index and not shelf.ignores_sources and (refusal := package_sources.conflict(host)):
        return refusal
    if argv[-1] == "update":
        answer = (
            Answer(0, "") if shelf.ignores_sources else package_sources.apt_update(host, argv, shelf.net, shelf.read)
        )
        shelf.refresh(whole="SourceList" not in " ".join(argv))
        return answer

    def store(versions: dict[str, str]) -> None:
        come = {name: it.version for name, it in tool.installed.items() if shelf.installed.get(name) != it.version}
        shelf.left = {name: package.version for name, package in tool.left.items()}
        _transact(host, come, [name for name in shelf.installed if name not in versions])

    offered = (_deb(shelf, name, version) for name, versions in shelf.index.items() for version in versions)
    tool = deb_apt.Apt(host, offered if reads_index else (), on_change=store)
    tool.installed = {name: _deb(shelf, name, version) for name, version in shelf.installed.items()}
    tool.left = {name: _deb(shelf, name, version) for name, version in shelf.left.items()}
    tool.held, tool.broken, tool.locked = shelf.held, shelf.broken, shelf.locked
    return tool.programs[argv[0]](host, argv)


APT = dict.fromkeys(deb_apt.PROGRAMS, apt)


def _deb(shelf: Shelf, name: str, version: str) -> Deb:
    depends = ", ".join(f"{below} (= {version})" for below in shelf.exact.get(name, ()))
    package = Deb(name, version, depends, fields={"Conflicts": ", ".join(shelf.conflicts.get(name, ()))})
    if name not in shelf.conffiles:
        return package
    path, text = shelf.conffiles[name]
    return package._replace(files={path: text, deb_apt.CONFFILES: path})


# -- rpm


def rpm(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """`rpm -qa --qf FORMAT GLOBS`."""
    shelf = of(host)
    rows = [
        f"{name}|{version if ':' in version else '0:' + version}\n"
        for name, version in sorted(shelf.installed.items())
        if any(fnmatchcase(name, glob) for glob in argv[4:])
    ]
    return Answer(0, "".join(rows))


def dnf_host(shelf: Shelf, distribution: str = "rocky9", on_install: Installing = None) -> PackageHost:
    """A host of the Red Hat family; Fedora has the fifth generation."""
    host = PackageHost(shelf, distribution, on_install)
    host.programs.update({"rpm": rpm, "dnf": dnf})
    if distribution == "fedora":
        host.links["/usr/bin/dnf"] = "dnf5"
    return host


def dnf(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    shelf = of(host)
    words = [word for word in argv[1:] if not word.startswith("-")]
    unknown = [word for word in argv if word.startswith(("--disableexcludes", "--showduplicates"))]
    if _is_five(host) and unknown:
        return Answer(2, "", f'Unknown argument "{unknown[0]}" for command "{words[0]}".\n')
    if words[0] == "makecache":
        answer = package_sources.dnf_makecache(host, argv, shelf.net, shelf.read)
        shelf.refresh(whole="--repo=" not in " ".join(argv))
        return answer
    if words[0] == "repoquery":
        if not shelf.index and "-C" in argv:
            return Answer(1, "", "Error: Cache-only enabled but no cache for 'cuda-rhel9-x86_64'\n")
        return _repoquery(host, argv, words[2:])
    if words[0] == "module":
        return _module(shelf, words[1:])
    if words[0] == "versionlock":
        return _versionlock(host, words[1], words[2:])
    if words[0] == "upgrade":
        words = ["install", *_upgradable(host, argv)]
    if words[0] == "swap":
        return _dnf_install(host, argv, words[2:], removed=words[1:2])
    assert words[0] in ("install", "reinstall"), argv
    return _dnf_install(host, argv, words[1:])


ANY_STREAM = "--setopt=*.module_hotfixes=1"
LOCKS_ASIDE = {"--disableplugin=versionlock", "--setopt=disable_excludes=*"}


def _is_five(host: FakeHost) -> bool:
    return host.links.get("/usr/bin/dnf") == "dnf5"


def _repoquery(host: FakeHost, argv: tuple[str, ...], names: list[str]) -> Answer:
    shelf, rows = of(host), ""
    for name in names:
        if name in package_sources.dnf_excluded(host, argv, _is_five(host)):
            continue
        stream = shelf.needs_stream.get(name)
        if stream and "[e]" not in shelf.streams.get(stream, "") and "--disable-modular-filtering" not in argv:
            continue
        for version in shelf.index.get(name, []):
            if _is_locked(host, name, version) and not LOCKS_ASIDE & {*argv}:
                continue
            rows += f"{name}|{version if ':' in version else '0:' + version}|cuda-rhel9-x86_64\n\n"
    return Answer(0, rows)


def _upgradable(host: FakeHost, argv: tuple[str, ...]) -> list[str]:
    """Return the installed packages whose newest version no lock, exclude or stream hides."""
    shelf = of(host)
    visible = _repoquery(host, argv, list(shelf.installed)).out.replace("|0:", "|")
    return [name for name in shelf.installed if shelf.index.get(name) and f"{name}|{shelf.index[name][-1]}|" in visible]


def _module(shelf: Shelf, words: list[str]) -> Answer:
    if words[0] == "list":
        if not shelf.streams:
            return Answer(1, "", "Error: No matching Modules to list\n")
        rows = [
            f"{'nvidia-driver':<16}{f'{name} {marks}'.strip():<20}default [d], fm, ks, src   Nvidia driver for {name}\n"
            for name, marks in shelf.streams.items()
        ]
        head = "cuda-rhel9-x86_64\nName            Stream              Profiles                  Summary\n"
        return Answer(0, head + "".join(rows) + "\nHint: [d]efault, [e]nabled, [x]disabled, [i]nstalled\n")
    if words[0] == "reset":
        shelf.streams.update({name: re.sub(r" ?\[[ex]\]", "", marks) for name, marks in shelf.streams.items()})
        return Answer(0, "")
    wanted = words[1].partition(":")[2]
    if any("[e]" in marks for name, marks in shelf.streams.items() if name != wanted):
        return Answer(
            1, "", "Error: It is not possible to switch enabled streams of a module unless explicitly enabled\n"
        )
    shelf.streams[wanted] += "[e]"
    return Answer(0, "")


def _spec(shelf: Shelf, spec: str) -> tuple[str, str]:
    """A name, or name-epoch:version-release."""
    if spec in shelf.index:
        return spec, shelf.index[spec][-1]
    for name, versions in shelf.index.items():
        for version in versions:
            if spec in (f"{name}-{version}", f"{name}-0:{version}"):
                return name, version
    return "", ""


def _with_dependencies(shelf: Shelf, wanted: dict[str, str]) -> dict[str, str]:
    """Return the packages that change: the wanted ones, and what they need at their own version."""
    come, queue = {}, list(wanted.items())
    while queue:
        name, version = queue.pop(0)
        if shelf.installed.get(name) != version:
            come[name] = version
        queue += [(below, version) for below in shelf.exact.get(name, ())]
    return come


def _dnf_install(host: FakeHost, argv: tuple[str, ...], specs: list[str], removed=()) -> Answer:
    shelf = of(host)
    wanted = {}
    for spec in specs:
        name, version = _spec(shelf, spec)
        stream = shelf.needs_stream.get(name)
        if name in package_sources.dnf_excluded(host, argv, _is_five(host)):
            return Answer(1, "", f"All matches were filtered out by exclude filtering for argument: {spec}\n")
        if not name or (stream and "[e]" not in shelf.streams.get(stream, "") and ANY_STREAM not in argv):
            return Answer(1, "", f"No match for argument: {spec}\nError: Unable to find a match: {spec}\n")
        wanted[name] = version
    come = _with_dependencies(shelf, wanted)
    for name, version in come.items():
        if _is_locked(host, name, version) and not LOCKS_ASIDE & {*argv}:
            return Answer(1, "", f"Error: package {name}-{version} is filtered out by exclude filtering\n")
    gone = [other for name in come for other in shelf.conflicts.get(name, ()) if other in shelf.installed]
    if gone and "--allowerasing" not in argv and not removed:
        return Answer(1, "", "Error: Problem: conflicting requests (try to add '--allowerasing')\n")
    if "--assumeno" in argv:
        return Answer(*previews.dnf(shelf.installed, come, [*gone, *removed]))
    if "--downloadonly" not in argv:
        _transact(host, come, [*gone, *removed])
    return Answer(0, "")


def _locks(host: FakeHost) -> tuple[str, str]:
    path = "/etc/dnf/versionlock.toml" if host.links.get("/usr/bin/dnf") else "/etc/dnf/plugins/versionlock.list"
    return path, host.text(path) or ""


def _is_locked(host: FakeHost, name: str, version: str) -> bool:
    """Whether a lock keeps this version of the name out."""
    path, text = _locks(host)
    if path.endswith(".toml"):
        found = re.findall(rf'name = "{re.escape(name)}"[^\[]*\[\[packages.conditions\]\][^\[]*value = "([^"]*)"', text)
        return bool(found) and version not in found
    found = re.findall(rf"^{re.escape(name)}-(\d+:\S+?)\.\*$", text, re.MULTILINE)
    return bool(found) and (version if ":" in version else f"0:{version}") not in found


def _versionlock(host: FakeHost, verb: str, specs: list[str]) -> Answer:
    path, text = _locks(host)
    if path.endswith(".list") and "python3-dnf-plugin-versionlock" not in of(host).installed:
        return Answer(1, "", "No such command: versionlock. It could be a DNF plugin command\n")
    for spec in specs:
        if verb == "delete" and path.endswith(".list"):
            text = re.sub(rf"(?m)^(!?{re.escape(spec)}-\d+:.*|#.*|)\n", "", text)  # comments go too
        elif verb == "delete":
            text = re.sub(rf'\n?\[\[packages\]\]\nname = "{re.escape(spec)}"\n(?:(?!\[\[packages\]\]).*\n?)*', "", text)
        elif path.endswith(".list"):
            name, version = _spec(of(host), spec)
            version = version if ":" in version else f"0:{version}"
            text += f"\n# Added lock on Mon Nov 30 10:00:00 2026\n{name}-{version}.*\n"
        else:
            name, version = _spec(of(host), spec)
            text = text or 'version = "1.0"\n'
            text += f'\n[[packages]]\nname = "{name}"\ncomment = "Added by \'versionlock add\' command"\n\n'
            text += f'[[packages.conditions]]\nkey = "evr"\ncomparator = "="\nvalue = "{version}"\n'
    host.put(path, text)
    return Answer(0, "")


def zypper_host(shelf: Shelf, on_install: Installing = None) -> PackageHost:
    """A host of the SUSE family."""
    host = PackageHost(shelf, "leap", on_install)
    host.programs.update({"rpm": rpm, "zypper": zypper, "env": zypper_without_locks})
    return host


def zypper_without_locks(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert argv[1].startswith("ZYPP_CONF="), argv
    return zypper(host, argv[2:], has_locks=False)


def zypper(host: FakeHost, argv: tuple[str, ...], has_locks: bool = True) -> Answer:
    shelf = of(host)
    words = [word for word in argv[1:] if not word.startswith("-")]
    verb, specs = words[0], words[1:]
    if verb == "refresh":
        shelf.index = {name: list(versions) for name, versions in shelf.carried.items()}
    elif verb == "search":
        return _search(shelf, [spec for spec in specs if spec != "package"])
    elif verb == "addlock":
        text = host.text("/etc/zypp/locks") or ""
        for name in specs:
            text += f"\ntype: package\nmatch_type: glob\ncase_sensitive: on\nsolvable_name: {name}\n"
        host.put("/etc/zypp/locks", text)
    elif verb == "removelock":
        text = host.text("/etc/zypp/locks") or ""
        for name in specs:
            text = text.replace(f"\ntype: package\nmatch_type: glob\ncase_sensitive: on\nsolvable_name: {name}\n", "")
        host.put("/etc/zypp/locks", text)
    elif verb == "install":
        return _zypper_install(host, argv, specs, has_locks)
    return Answer(0, "")


def _search(shelf: Shelf, names: list[str]) -> Answer:
    rows = ""
    for name in names:
        if name in shelf.installed and shelf.installed[name] not in shelf.index.get(name, []):
            rows += _solvable("installed", name, shelf.installed[name], "(System Packages)")
        for version in shelf.index.get(name, []):
            status = "installed" if shelf.installed.get(name) == version else "other-version"
            rows += _solvable(status, name, version, "cuda-sles15-x86_64")
    xml = f"<?xml version='1.0'?>\n<stream>\n<search-result version=\"0.0\">\n<solvable-list>\n{rows}</solvable-list>\n"
    return Answer(0 if rows else 104, f"{xml}</search-result>\n</stream>\n")


def _solvable(status: str, name: str, edition: str, repository: str) -> str:
    return (
        f'<solvable status="{status}" name="{name}" kind="package" edition="{edition}" arch="x86_64" '
        f'repository="{repository}"/>\n'
    )


def _is_older(shelf: Shelf, name: str, version: str) -> bool:
    """Whether a version comes before the installed one on the shelf, which has the oldest first."""
    known = shelf.index[name]
    have = shelf.installed.get(name, "")
    return have in known and known.index(version) < known.index(have)


def _zypper_install(host: FakeHost, argv: tuple[str, ...], specs: list[str], has_locks: bool) -> Answer:
    shelf, downgrades = of(host), "--allow-downgrade" in argv
    locks = re.findall(r"^solvable_name: (\S+)$", host.text("/etc/zypp/locks") or "", re.MULTILINE)
    wanted, gone = {}, [spec[1:].partition("=")[0] for spec in specs if spec.startswith("!")]
    for name, _equals, version in (spec.partition("=") for spec in specs if not spec.startswith("!")):
        if name not in shelf.index or (version and version not in shelf.index[name]):
            return Answer(104, "", f"No provider of '{name}={version}' found.\n")
        wanted[name] = version or shelf.index[name][-1]
    come = _with_dependencies(shelf, wanted)
    for name in (*come, *gone):
        if has_locks and any(fnmatchcase(name, lock) for lock in locks):
            return Answer(4, f"Problem: the package {name} is locked\n")
    for name, version in come.items():
        if name not in wanted and not downgrades and _is_older(shelf, name, version):
            return Answer(4, f"Problem: {name} = {version} cannot be provided\n")
        if any(other in shelf.installed and other not in gone for other in shelf.conflicts.get(name, ())):
            return Answer(4, f"Problem: {name} conflicts with something that is installed\n")
    if "--dry-run" in argv:
        return Answer(*previews.zypper(shelf.installed, come, gone))
    _transact(host, come, gone)
    return Answer(102, "Reboot is suggested to ensure that your system benefits from these updates.\n")
