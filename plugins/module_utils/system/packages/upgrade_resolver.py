# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the package manager what an update of the whole system would do, and what it would keep back.

No manager says reliably why it keeps a package back. So the update is resolved again without the restrictions, such as
locks. A package that then moves was kept back by them, directly or through a dependency. Any other has a conflict.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from ...engine.host import Host
from ...engine.observations import Answer
from ...engine.package_lock import WAIT_SECONDS
from ...errors import StepFailed
from ...formats.command_output import last_lines, with_output
from . import apt, dnf, zypper
from .backends import backend_for
from .index import offers_query
from .model import Package, Packages, Transaction, is_driver_version, upstream, without_zero_epoch
from .upgrade import Upgrade

WITHOUT_PHASING = ("-o", "APT::Get::Always-Include-Phased-Updates=true")
WITHOUT_HOLDS = (*WITHOUT_PHASING, "--ignore-hold", "--allow-change-held-packages", "--allow-remove-essential")
WITHOUT_PINS = (*WITHOUT_HOLDS, "-o", "Dir::Etc::Preferences=/dev/null", "-o", "Dir::Etc::PreferencesParts=/dev/null")
WITHOUT_EXCLUDES = {"dnf": (*dnf.disable_excludes("all"), *dnf.ALL_VERSIONS), "dnf5": dnf.ALL_VERSIONS5}
DNF_HAS_UPDATES = 100
# These debs are wanted even if they came as another's dependency.
DAEMONS = re.compile(r"(slurm-smd-)?slurmd|libvirt-daemon(-system)?|openssh-server")


class Obstacle(Enum):
    LOCK = "lock"  # or pin or exclusion, on the package itself
    OTHER_LOCK = "other lock"  # on a package that would have to change with it
    PHASING = "phasing"
    CONFLICT = "conflict"


class Resolution(NamedTuple):
    """The manager sees updates for `kept` and `phased`, and leaves them out. A pin would downgrade `pinned_down`."""

    transaction: Transaction
    kept: frozenset[str] = frozenset()
    phased: frozenset[str] = frozenset()
    pinned_down: frozenset[str] = frozenset()


class Resolver:
    """Reads only the cached index. The methods raise StepFailed if the manager cannot list its updates."""

    def __init__(self, host: Host, observed: Packages, upgrade: Upgrade) -> None:
        self.host = host
        self.observed = observed
        self.upgrade = upgrade

    def resolve(self) -> Resolution:
        """Resolve the update as it would run."""
        raise NotImplementedError

    def resolve_keeping(self, names: set[str]) -> tuple[Upgrade, Resolution]:
        """Resolve it so that these packages stay, if the manager can be told that. Return that update too."""
        return self.upgrade, self.resolve()

    def obstacles(self, actual: Resolution) -> dict[str, Obstacle]:
        """Return why that update leaves each package out."""
        raise NotImplementedError

    def without_locks(self) -> Transaction:
        """Resolve it as if nothing were locked."""
        raise NotImplementedError

    def builds_in_index(self, names: Sequence[str]) -> list[Package]:
        """Return every build of these packages that a source has."""
        return self._list_builds(offers_query(self.observed.manager, tuple(names)))

    def search(self, pattern: str) -> list[Package]:
        """Return at least the packages in the index whose names match a shell pattern."""
        return self.builds_in_index([pattern])

    def _list_builds(self, query: Sequence[str]) -> list[Package]:
        backend = backend_for(self.observed.manager)
        offers = backend.read_offers(self._list(*query, ok=backend.nothing))
        return [Package(offer.name, offer.version) for offer in offers]

    def _ask(self, *argv: str) -> Answer:
        return self.host.ask(argv, timeout=WAIT_SECONDS)

    def _list(self, *argv: str, ok: tuple[int, ...] = (0,)) -> str:
        answer = self._ask(*argv)
        if answer.rc not in ok:
            cause = f"Cannot list the updates: {argv[0]} exited with {answer.rc}"
            raise StepFailed(with_output(cause, last_lines(answer.err or answer.out)))
        return answer.out

    def _is_held(self, name: str) -> bool:
        package = self.observed.installed.get(name.partition(":")[0])  # without apt's ":i386"
        return package is not None and package.held

    def _offered(self, resolution: Resolution) -> set[str]:
        """Return the installed packages that have an update. rpm installs a new kernel beside the old one."""
        transaction = resolution.transaction
        incoming = {package.name for package in (*transaction.upgraded, *transaction.installed)}
        return (incoming & self.observed.installed.keys()) | resolution.kept | resolution.phased


def _freed(actual: Resolution, unrestricted: Resolution) -> frozenset[str]:
    return frozenset() if unrestricted.transaction.problem else actual.kept - unrestricted.kept


class AptResolver(Resolver):
    def resolve(self, *options: str) -> Resolution:
        answer = self._ask(*self.upgrade.program, "-s", "--allow-downgrades", *options, *self.upgrade.action)

        def listed(heading: str) -> frozenset[str]:
            rows = "".join(re.findall(rf"{heading}:\n((?: .*\n)*)", answer.out))
            return frozenset(re.sub(r"\(.*?\)", "", rows).split())  # APT::Get::Show-Versions adds the parentheses

        return Resolution(
            apt.parse_simulation(answer),
            kept=listed("kept back"),
            phased=listed("due to phasing"),
            pinned_down=listed("DOWNGRADED"),
        )

    def resolve_keeping(self, names: set[str]) -> tuple[Upgrade, Resolution]:
        """A pin prevents no removal, but naming a package does. --only-upgrade keeps its mark as automatic."""
        resolution = self.resolve()
        if names.isdisjoint(resolution.transaction.outgoing):
            return self.upgrade, resolution
        builds = (f"{name}={self.observed.version(name)}" for name in sorted(names))
        upgrade = self.upgrade._replace(action=("--only-upgrade", *self.upgrade.action, *builds))
        return upgrade, AptResolver(self.host, self.observed, upgrade).resolve()

    def obstacles(self, actual: Resolution) -> dict[str, Obstacle]:
        found = dict.fromkeys(actual.phased, Obstacle.PHASING)
        found.update(dict.fromkeys(filter(self._is_held, actual.kept), Obstacle.LOCK))
        for options, obstacle in (
            (WITHOUT_PHASING, Obstacle.PHASING),
            (WITHOUT_HOLDS, Obstacle.OTHER_LOCK),
            (WITHOUT_PINS, Obstacle.OTHER_LOCK),
        ):
            if actual.kept.difference(found):
                found = dict.fromkeys(_freed(actual, self.resolve(*options)), obstacle) | found
        found.update(dict.fromkeys(self._pinned(actual), Obstacle.LOCK))
        return dict.fromkeys(actual.kept, Obstacle.CONFLICT) | found

    def without_locks(self) -> Transaction:
        return self.resolve(*WITHOUT_HOLDS).transaction

    def search(self, pattern: str) -> list[Package]:
        prefix = re.split(r"[*?]", pattern)[0]
        return [Package(name, "") for name in self._list("apt-cache", "pkgnames", prefix).split()]

    def _pinned(self, actual: Resolution) -> list[str]:
        """Return the packages whose own pin hides an update. The priority of a whole source is no such pin."""
        pins = re.findall(r"^ +(\S+) -> ", self._list("apt-cache", "policy"), re.MULTILINE)
        pinned = (self.observed.installed.keys() & pins) - self._offered(actual)
        if not pinned:
            return []
        updates = self.resolve(*WITHOUT_PINS).transaction.upgraded
        return [update.name for update in updates if update.name in pinned and not self._is_other_branch(update)]

    def _is_other_branch(self, update: Package) -> bool:
        """NVIDIA's pinning packages do the job of dnf's module streams."""
        branch = upstream(self.observed.version(update.name)).partition(".")[0]
        return is_driver_version(update.version) and not upstream(update.version).startswith(branch)


class DnfResolver(Resolver):
    def resolve(self, *options: str) -> Resolution:
        answer = self._ask(*dnf.preview_query(self.upgrade.command, *options).argv)
        transaction = dnf.parse_preview(answer)
        skips = re.search(r"^ ?(Problem|Skipping packages)", f"{answer.out}\n{answer.err}", re.MULTILINE)
        if transaction.problem or not skips:
            return Resolution(transaction)
        # The table of skipped packages has only those that the solver needs to explain its problems.
        query = (*self.upgrade.program, "-q", "-C", "--setopt=color=never", *options, "check-update")
        listing = self._list(*query, ok=(0, DNF_HAS_UPDATES)).partition("Obsoleting")[0]
        rows = re.findall(r"^(\S+)\.(?!src\b)\w+\s+(\S+-\S+)\s", listing, re.MULTILINE)
        offered = {Package(name, without_zero_epoch(version)) for name, version in rows}
        kept = frozenset(package.name for package in offered.difference(transaction.incoming))
        return Resolution(transaction, kept.intersection(self.observed.installed).difference(transaction.outgoing))

    def obstacles(self, actual: Resolution) -> dict[str, Obstacle]:
        unlocked = self.resolve(*WITHOUT_EXCLUDES[self.observed.manager])
        return {
            **dict.fromkeys(actual.kept, Obstacle.CONFLICT),
            **dict.fromkeys(_freed(actual, unlocked), Obstacle.OTHER_LOCK),
            **dict.fromkeys(self._offered(unlocked) - self._offered(actual), Obstacle.LOCK),
        }

    def without_locks(self) -> Transaction:
        return self.resolve(*WITHOUT_EXCLUDES[self.observed.manager]).transaction


class ZypperResolver(Resolver):
    def resolve(self) -> Resolution:
        return Resolution(zypper.parse_preview(self._ask(*self._dry_run())))

    def obstacles(self, actual: Resolution) -> dict[str, Obstacle]:
        listing = self._list(*self.upgrade.program, "--xmlout", "list-updates", "--all")
        newer = set(re.findall(r'<update [^>]*?\bname="([^"]+)"', listing))
        newer -= {*self._offered(actual), *actual.transaction.outgoing}
        if not newer:
            return {}
        freed = newer & self._offered(Resolution(self.without_locks()))
        found = dict.fromkeys(freed, Obstacle.OTHER_LOCK)
        found.update(dict.fromkeys(self._candidates(sorted(newer - freed)), Obstacle.CONFLICT))
        return found | dict.fromkeys(filter(self._is_held, found), Obstacle.LOCK)

    def without_locks(self) -> Transaction:
        return zypper.parse_preview(self._unlocked())

    def search(self, pattern: str) -> list[Package]:
        return self._list_builds([word for word in zypper.offers_query((pattern,)) if word != "--match-exact"])

    def _candidates(self, names: list[str]) -> list[str]:
        """Drop those whose newer version has another vendor or a lower priority, which zypper does not even try."""
        if not names:
            return []
        answer = self._unlocked(*names)
        if zypper.parse_preview(answer) == Transaction():
            return []
        if len(names) == 1 or "update candidate" not in answer.out:
            return names
        half = len(names) // 2
        return self._candidates(names[:half]) + self._candidates(names[half:])

    def _dry_run(self, *names: str) -> tuple[str, ...]:
        verb, *arguments = self.upgrade.action  # no option may follow a package
        return (*self.upgrade.program, "--xmlout", verb, "--dry-run", *arguments, *names)

    def _unlocked(self, *names: str) -> Answer:
        return self.host.answer(zypper.without_locks(self._dry_run(*names), self.observed.configuration))


def resolver_for(host: Host, observed: Packages, upgrade: Upgrade) -> Resolver:
    """Return the resolver of a host whose packages are all `observed`."""
    resolvers = {"apt": AptResolver, "dnf": DnfResolver, "dnf5": DnfResolver, "zypper": ZypperResolver}
    return resolvers[observed.manager](host, observed, upgrade)


def lost_packages(host: Host, manager: str, transaction: Transaction, names: Sequence[str]) -> set[str]:
    """Return those of the outgoing packages that were installed on purpose, and that nothing replaces.

    Only apt's update removes packages to solve a conflict.
    """
    if manager != "apt" or not names:
        return set()
    wanted = {*host.ask(apt.manual_query(names)).out.split(), *filter(DAEMONS.fullmatch, names)}
    if not (wanted and transaction.incoming):
        return wanted
    records = host.ask(apt.depends_query(transaction.incoming_builds), timeout=WAIT_SECONDS).out
    provides = ",".join(re.findall(r"^Provides: (.*)", records, re.MULTILINE))
    replaces = ",".join(re.findall(r"^Replaces: (.*)", records, re.MULTILINE))
    replaced_whole = map(str.strip, replaces.split(","))  # one with a version takes over only some files
    return wanted.difference(re.findall(r"(?:^|,) *([\w.+-]+)", provides), replaced_whole)
