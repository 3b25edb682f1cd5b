# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take every installed package of the driver to the new version, or refuse the change.

A package moves to its successor: the same name in the new branch, from the same packager. One without a successor may
go only if the host loses nothing by that. The transaction may remove nothing else.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

from ...engine.plan import History, follow_up, follow_ups
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.companions import COMPANIONS, GLOBS, LIBRARIES
from ...nvidia.packages.lineage import METAPACKAGES, RPM_X_DRIVER, SIGNED_MODULES, stem_of, successor_names
from ...nvidia.packages.names import NVIDIA, PIN, suse_generation, ubuntu_packager
from ...system.packages.backends import backend_for
from ...system.packages.index import offers
from ...system.packages.inventory import Inventory, read_inventory
from ...system.packages.model import Offer, Package, Packages, Wanted, is_driver_version, upstream, version_key
from ...system.packages.transitional import leads_on
from .companions import Companions
from .target import branch_of, has_proprietary_module

# A package belongs to the driver if it matches one of these and has a driver's version.
DRIVER_GLOBS = (
    "*nvidia*",
    "libnv*",
    "libcuda*",
    "cuda-drivers*",
    "cuda-cloud*",
    "nvlink5*",
    "libxnvctrl*",
    "nv-prefer-*",
)
CUDA = "cuda*"
# Every package set has its own kernel module, and the resolver replaces what belongs to that.
MODULE = r"dkms|kmod-nvidia|open-kmod|-kmp-(?!meta)|kernel-(source|support|open)|firmware|headless"
# Every set has these contents, although not under the same names.
BASICS = r"nvidia-(smi|(compute-)?utils|cuda-mps|driver-(cuda|devel)$|(kernel|suspend)-common)"
METAPACKAGE = r"^(nvidia-open|cuda-(drivers|cloud)|nvidia-drivers|nv-prefer)|-meta"  # its dependencies move one by one
TOOLS = r"(?i)settings|xconfig|xnvctrl|modprobe|persistenced|detect"  # they work with other versions too
SEPARATE = r"fabric|fmdrv|nscq|imex|nvsdm|nvlink|settings|xconfig|xnvctrl|modprobe"  # they fit any packager's driver
# What one packager ships separately and another includes, and the signed modules of the old driver.
MAY_GO = (
    "nvidia-persistenced",
    "nvidia-*-common",
    "nvidia-support",
    "libnvidia-egl-*",
    "linux-*s-nvidia-[0-9][0-9][0-9]-*",
)
FIRMWARE = "nvidia-firmware"
KEEP = "keep"  # a follow-up for each package of the old driver, which an interrupted transaction may have removed


class _OldDriver(NamedTuple):
    """The driver's packages before a change, including those that an interrupted transaction has removed."""

    inventory: Inventory  # the installed packages that match DRIVER_GLOBS
    remembered: dict[str, str]  # the versions before an unfinished change
    versions: dict[str, str]  # of both, by name
    names: list[str]  # those of them that belong to any driver
    current: set[str]  # those that belong to the installed driver
    transitional: list[str]  # the empty packages of a retired branch, which are not among `names`

    @property
    def in_use(self) -> set[str]:
        """The packages of the driver that the host had when the change began."""
        return set(self.remembered) or self.current

    @property
    def modules(self) -> list[str]:
        return [name for name in self.names if re.search(MODULE, name)]


def _remembered(history: History) -> dict[str, str]:
    entries = (entry.partition("=") for entry in follow_ups(history.follow_ups, KEEP))
    return {name: version for name, _equals, version in entries}


def versions_before_change(packages: Packages, history: History) -> dict[str, str]:
    """Return the driver's package versions by name: the installed ones, or those before an unfinished change."""
    return _remembered(history) or {name: package.version for name, package in packages.installed.items()}


def with_successors(
    choice: Choice, is_open: bool, packages: Packages, library: str | None, companions: Companions, history: History
) -> tuple[Choice, list[str]]:
    """Return the choice with the successors of the installed packages, and the packages that would be lost.

    `library` is the installed driver's version. The installed `companions` are left to `with_companions`.
    """
    old = _read_old_driver(packages, library, history)
    installed = old.inventory.packages
    moving = _moving_names(old, choice, companions)
    successors = find_successors(moving, choice, is_open, packages._replace(installed=installed), history)
    orphans = [name for name in moving if name in installed and name not in successors and not re.search(TOOLS, name)]

    lost = [name for name in _losses(orphans, old.names, old.inventory) if name in old.in_use]
    successors.update(_merged_rpms(lost, choice.version, packages, history))
    lost = [name for name in lost if name not in successors]
    metapackages, lost_metapackages = _module_metapackages(choice, old.versions, packages, history)
    if library != choice.version:
        lost += lost_metapackages

    replaced = (*successors, *_obsolete_names(old, orphans, choice.version))
    if packages.distribution.is_ubuntu:
        replaced += _other_packagers_firmware(installed, choice.set.packager)
    metapackages += _transitional_metapackage(choice, packages, history)
    extended = _with_replacements(choice, (*successors.values(), *metapackages), replaced)
    may_go: tuple[str, ...] = (*old.modules, *old.transitional, *orphans, *MAY_GO)
    if companions.leaves_fabric:
        may_go += GLOBS
    extended = extended._replace(may_go=may_go, installed=installed, follow_ups=_keep_follow_ups(old, orphans))
    return extended, sorted(lost)


def without_tool_downgrades(choice: Choice, library: str | None, manager: str) -> Choice:
    """Return the choice so that, within a branch, it leaves the tools that are newer than the driver.

    NVIDIA's debs accept any later nvidia-modprobe, so apt takes the newest, and would again after a downgrade. Only a
    pinning package keeps the tools with their driver.
    """
    if manager != "apt" or choice.set.first or not library or branch_of(library) != branch_of(choice.version):
        return choice
    newest = max(version_key(library), version_key(choice.version))
    tools = (package for name, package in choice.installed.items() if re.search(TOOLS, name))
    newer = {tool.name for tool in tools if version_key(upstream(tool.version)) > newest}
    return choice._replace(
        wanted=tuple(want for want in choice.wanted if want.name not in newer),
        unlocked=tuple(want for want in choice.unlocked if want.name not in newer),
    )


def _read_old_driver(packages: Packages, library: str | None, history: History) -> _OldDriver:
    inventory = read_inventory(packages, history, DRIVER_GLOBS)
    remembered = _remembered(history)
    installed = {name: package.version for name, package in inventory.packages.items()}
    versions = {**remembered, **installed}
    if "xorg-x11-server-Xorg" in inventory.depends.get("nvidia-driver", ()):
        versions[RPM_X_DRIVER] = installed["nvidia-driver"]
    names = [name for name in versions if is_driver_version(versions[name]) and not name.startswith(PIN)]
    current = {name for name in names if library in (None, upstream(versions[name]))}
    transitional = [name for name in names if name not in current and leads_on(name, inventory.depends.get(name, ()))]
    names = [name for name in names if name not in transitional]
    return _OldDriver(inventory, remembered, versions, names, current, transitional)


def _moving_names(old: _OldDriver, choice: Choice, companions: Companions) -> list[str]:
    """Return the packages that need a successor, because nothing else takes care of them."""
    settled = {*old.modules, *dict(choice.wanted)}
    if companions.packages:
        for companion in COMPANIONS:
            settled |= {package.name for package in companion.installed(old.inventory.packages)} - set(LIBRARIES)
    if choice.set.packager != NVIDIA:
        settled |= {name for name in old.names if re.search(TOOLS, name)} - old.in_use
    return [name for name in old.names if name not in settled]


def _obsolete_names(old: _OldDriver, orphans: list[str], version: str) -> list[str]:
    """Return the packages to remove without a successor. An earlier driver's orphans go only if they are in the way."""
    obsolete = [name for name in orphans if name in old.current or re.search(METAPACKAGE, name)]
    return obsolete + [name for name in old.modules if _is_of_other_branch(name, version)]


def _other_packagers_firmware(installed: Mapping[str, Package], packager: str) -> tuple[str, ...]:
    """Return the firmware whose files this packager ships too, now or with an update. Nothing declares that."""
    firmware = [package for package in installed.values() if package.name.startswith(FIRMWARE)]
    return tuple(package.name for package in firmware if ubuntu_packager(package.name, package.version) != packager)


def _with_replacements(choice: Choice, new: tuple[Wanted, ...], replaced: tuple[str, ...]) -> Choice:
    """Return the choice so that it also installs `new`, and removes the `replaced` names that it does not install.

    Where the choice has one of `new` at an exact version, that version stays.
    """
    chosen = dict(choice.wanted)
    carried = [want for want in new if not chosen.get(want.name)]
    wanted = tuple(want for want in choice.wanted if want.name not in dict(carried))
    incoming = dict((*wanted, *carried))
    conflicts = [name for name in (*choice.set.conflicts, *replaced) if name not in incoming]
    return choice._replace(
        set=choice.set._replace(conflicts=tuple(dict.fromkeys(conflicts))),
        wanted=wanted,
        unlocked=tuple(dict.fromkeys((*choice.unlocked, *carried))),
    )


def _keep_follow_ups(old: _OldDriver, orphans: list[str]) -> tuple[str, ...]:
    """Return the follow-ups that record the old driver's packages. Those of an unfinished change stay as they are."""
    kept = old.remembered
    if not kept:
        continued = {*old.names, *(companion.daemon for companion in COMPANIONS)} - set(orphans)
        kept = {
            name: version
            for name, version in old.versions.items()
            if name in continued or name.startswith(SIGNED_MODULES)
        }
    return tuple(follow_up(KEEP, f"{name}={version}") for name, version in kept.items())


def find_successors(
    names: Iterable[str], choice: Choice, is_open: bool, packages: Packages, history: History
) -> dict[str, Wanted]:
    """Return the package that each name has in the chosen driver, if that is offered or installed."""
    candidates = {}
    for name in names:
        plain, colon, architecture = name.partition(":")
        new_names = successor_names(plain, choice.set.packager, branch_of(choice.version), is_open)
        candidates[name] = [new_name + colon + architecture for new_name in new_names]
    available = available_builds([name for options in candidates.values() for name in options], packages, history)
    fitting = [offer for offer in available if _fits(offer, choice, packages)]
    successors = {}
    for name, options in candidates.items():
        for option in options:
            builds = [offer.version for offer in fitting if offer.name == option]
            if builds:
                preferred = (choice.wanted[0].version, packages.version(option), max(builds, key=version_key))
                successors[name] = Wanted(option, next(build for build in preferred if build in builds))
                break
    return successors


def _merged_rpms(names: list[str], version: str, packages: Packages, history: History) -> dict[str, Wanted]:
    """Return the rpm of a driver version that provides each name, as nvidia-driver-common does from branch 610."""
    if not packages.manager.startswith("dnf"):
        return {}
    merged = {}
    for name in names:
        plain, colon, architecture = name.partition(":")
        providers = offers(packages, history, (f"--whatprovides={plain}",))
        fitting = [offer for offer in providers if upstream(offer.version) == version]
        if fitting:
            merged[name] = Wanted(fitting[0].name + colon + architecture, fitting[0].version)
    return merged


def available_builds(names: list[str], packages: Packages, history: History) -> list[Offer]:
    """Return the offered and the installed builds. Only apt lists those of each architecture separately."""
    if not names:
        return []
    listed_as = {name: backend_for(packages.manager).offered_as(name) for name in names}
    offered = offers(packages, history, tuple(dict.fromkeys(listed_as.values())))
    builds = [Offer(name, offer.version) for name in listed_as for offer in offered if offer.name == listed_as[name]]
    return builds + [Offer(name, package.version) for name, package in packages.installed.items()]


def _fits(offer: Offer, choice: Choice, packages: Packages) -> bool:
    if upstream(offer.version) != choice.version:
        return False
    if not packages.distribution.is_ubuntu or re.search(SEPARATE, offer.name):
        return True
    return ubuntu_packager(*offer) == choice.set.packager


def _losses(orphans: list[str], driver: list[str], inventory: Inventory) -> list[str]:
    """Return those packages without a successor that the host has for their own sake.

    Packagers split and merge the others between versions, so their dependents' successors bring what replaces them.
    """
    continued = [name for name in driver if name not in orphans or re.search(BASICS, name)]
    covered = {*inventory.required_by(continued), *LIBRARIES}  # a library serves only its companion's daemon
    return [name for name in orphans if name not in covered and not re.search(METAPACKAGE, name)]


def _is_of_other_branch(name: str, version: str) -> bool:
    """Return whether a name has another branch. One with a full version is meant to stay beside other drivers."""
    series = re.search(r"-(\d{3}|G0\d)(-|$)", name)
    if series is None or "." in name:
        return False
    return series[1] not in (branch_of(version), suse_generation(branch_of(version)))


def loses_metapackage(choice: Choice, packages: Packages, history: History) -> bool:
    """Return whether future kernels would lose their signed module. The archive follows only its newest kernel."""
    _successors, lost = _module_metapackages(choice, versions_before_change(packages, history), packages, history)
    return bool(lost)


def _module_metapackages(
    choice: Choice, versions: Mapping[str, str], packages: Packages, history: History
) -> tuple[list[Wanted], list[str]]:
    """Return the successors of the metapackages that give Ubuntu's future kernels a signed module, and the lost ones.

    A build must be that of a chosen module, or it would bring the image of another kernel.
    """
    if not choice.set.follows:
        return [], []
    successors = []
    lost = []
    chosen = {want.version for want in choice.unlocked if want.name.startswith(SIGNED_MODULES)}
    for name in versions:
        match = re.fullmatch(rf"{SIGNED_MODULES}\d+(?:-server)?(?:-open)?-(?!server|open)([a-z].*)", name)
        if match is None:
            continue
        new_name = f"{choice.set.follows}-{match[1]}"
        available = available_builds([new_name], packages, history)
        builds = [offer for offer in available if offer.name == new_name and offer.version in chosen]
        if builds:
            successors.append(Wanted(*builds[0]))
        elif name in packages.installed and new_name not in dict(choice.wanted):
            lost.append(name)
    return successors, lost


def _transitional_metapackage(choice: Choice, packages: Packages, history: History) -> list[Wanted]:
    """Return the proprietary driver's metapackage where it fits the open one. CUDA's metapackages may depend on it."""
    name = METAPACKAGES[False]
    if name not in packages.installed or has_proprietary_module(branch_of(choice.version)):
        return []
    return list(find_successors([name], choice, False, packages, history).values())


def not_offered_again(choice: Choice, version: str, is_open: bool, packages: Packages, history: History) -> list[str]:
    """Return the packages of the installed `version` that a later return to the chosen driver would lose."""
    inventory = read_inventory(packages, history, DRIVER_GLOBS)
    driver = [name for name, package in inventory.packages.items() if upstream(package.version) == version]
    names = [name for name in driver if not any(re.search(kind, name) for kind in (MODULE, TOOLS, SEPARATE, PIN))]
    successors = find_successors(names, choice, is_open, packages._replace(installed={}), history)
    return _losses([name for name in names if name not in successors], driver, inventory)


def describe_losses(lost: list[str], choice: Choice, manager: str) -> str:
    """Explain which installed packages the chosen driver lacks, and how to proceed."""
    command = " ".join(backend_for(manager).remove(lost))
    fix = "Set another version instead of branch, or add them to a repository."
    if any(name.startswith(SIGNED_MODULES) for name in lost):
        fix = "Update the kernel and boot it, and choose the branch's newest driver."
    return (
        f"Driver {choice.version} from {choice.set.repository} has no successor for these installed packages: "
        f"{', '.join(lost)}. {fix} If the host does not need them, run: {command}"
    )


def removal_advice(choice: Choice, packages: Packages, history: History, removed: list[str]) -> str:
    """Return advice on the packages that the choice would remove, or "" unless they are CUDA's metapackages."""
    if not all(fnmatchcase(name, CUDA) for name in removed):
        return ""
    inventory = read_inventory(packages, history, (CUDA, "nvidia-*"))
    required = {name for package in removed for name in inventory.depends.get(package, ())}
    kept = sorted(required.intersection(inventory.packages).difference(removed))
    if not kept:
        return ""
    advice = "They depend on the installed driver."
    incoming = {stem_of(want.name) for want in (*choice.wanted, *choice.unlocked)}
    for is_open, metapackage in METAPACKAGES.items():
        changes_flavour = metapackage in map(stem_of, kept) and METAPACKAGES[not is_open] in incoming
        if changes_flavour and has_proprietary_module(branch_of(choice.version)):
            advice += f" To keep its kind of kernel module, set open: {str(is_open).lower()}."
    backend = backend_for(packages.manager)
    command = " ".join(backend.remove(removed))
    if backend.mark_manual:  # or else the toolkit and the driver would go as unused dependencies
        command = f"{' '.join((*backend.mark_manual, *kept))} && {command}"
    return f"{advice} To remove only them and keep the CUDA toolkit, run: {command}"
