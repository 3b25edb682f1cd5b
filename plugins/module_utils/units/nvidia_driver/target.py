# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The requested driver, the module file on disk, and the branches and flavours that a host's GPUs support."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused, StepFailed
from ...nvidia.chips import UNKNOWN, PciGpu, describe_pci_gpu, generation
from ...nvidia.console_cards import can_drive, compute_gpus, old_display_cards
from ...nvidia.driver import LAST_PROPRIETARY_BRANCH, OPEN, PROPRIETARY, Loaded
from .site_choice import SiteChoice

# Debian's own packages rename the module's file (see `module_file_names`).
MODULE_NAMES = ("nvidia", "nvidia-current", "nvidia-current-open")
INSTALL_FOLLOW_UP = "packages"  # pending while an installation may be incomplete
UNINSTALLER = "/usr/bin/nvidia-uninstall"  # only a .run file installs it
FAILS_UNTIL_REBOOT = "Until the reboot, nvidia-smi and new GPU programs fail."
FULL_VERSION = re.compile(r"[1-9][0-9]{0,3}(?:\.[0-9]{1,9}){1,3}")

FIRST_OPEN_BRANCH = 515  # the first branch that has open modules
OPEN_BY_DEFAULT_SINCE = 560


class ModuleFile(NamedTuple):
    """The driver's module file for the running kernel. `signer` is "" if the file is not signed."""

    version: str
    flavour: str
    path: str = ""
    signer: str = ""


class Target(NamedTuple):
    """The requested driver: its branch, flavour and exact version ("" for any version of the branch).

    `hold` means that its packages are locked at whichever version is installed. The branch is "" while the package
    index offers none for `branch: auto`.
    """

    branch: str
    flavour: str
    version: str = ""
    hold: bool = False
    allow_new_kernel: bool = False
    components: tuple[str, ...] = ()
    is_default_flavour: bool = False  # `open` is omitted
    is_update: bool = False  # the newest release is wanted, although another is installed
    packagers: tuple[str, ...] = ()  # those that the setting `packager` allows; empty if it is omitted
    site: SiteChoice = SiteChoice()  # only for a first driver, a change of version and an update

    @property
    def request(self) -> str:
        """The request for a message: "version 580.95.05" or "branch 580"."""
        return f"version {self.version}" if self.version else f"branch {self.branch}"

    @property
    def description(self) -> str:
        """The driver for a message: "580.95.05 (open)" or "580 (open)"."""
        return f"{self.version or self.branch} ({self.flavour})"

    def accepts(self, version: str, flavour: str) -> bool:
        """Return whether a driver satisfies the request."""
        matches = version == self.version if self.version else branch_of(version) == self.branch
        return matches and flavour == self.flavour


class Flavour(NamedTuple):
    """The flavour to install, "open" or "proprietary", and notes on the choice."""

    name: str
    notes: tuple[str, ...] = ()


class BranchRange(NamedTuple):
    """The first and the last driver branch that a host can use, each 0 for no limit."""

    first: int = 0
    last: int = 0

    def contains(self, branch: int) -> bool:
        return self.first <= branch and (not self.last or branch <= self.last)

    @property
    def words(self) -> str:
        """The stricter limit for a message: "branch 580 or earlier", or "" if there is none."""
        if self.last:
            return f"branch {self.last} or earlier"
        return f"branch {self.first} or later" if self.first else ""


def branch_of(version: str) -> str:
    """Return "580" for "580.95.05"."""
    return version.partition(".")[0]


def has_proprietary_module(branch: str | int) -> bool:
    return int(branch) <= LAST_PROPRIETARY_BRANCH


def parse_modinfo(text: str) -> ModuleFile | None:
    """Parse modinfo's output for the nvidia module. Return None if it has no version.

    The licence gives the flavour: "Dual MIT/GPL" is open and "NVIDIA" is proprietary.
    """
    fields: dict[str, str] = {}
    for line in text.splitlines():
        name, colon, value = line.partition(":")
        if colon:
            fields.setdefault(name.strip(), value.strip())
    version = fields.get("version", "")
    if not version:
        return None
    licence = fields.get("license", "")
    if licence not in ("NVIDIA", "Dual MIT/GPL"):
        raise StepFailed(
            "Cannot determine whether the nvidia module is open or proprietary: modinfo reports the license "
            f"{licence!r} for {fields.get('filename', 'its file')}. Reinstall the driver."
        )
    return ModuleFile(
        version,
        PROPRIETARY if licence == "NVIDIA" else OPEN,
        fields.get("filename", ""),
        fields.get("signer", ""),
    )


def host_gpus(gpus: Sequence[PciGpu]) -> tuple[PciGpu, ...]:
    """Return the GPUs that the NVIDIA driver is for: those that are not passed through to guests."""
    return tuple(gpu for gpu in gpus if not gpu.is_on_vfio)


def flavour_for(branch: int, want_open: bool | None, gpus: Sequence[PciGpu], version: str = "") -> Flavour:
    """Return the flavour that `want_open` requests or, if it is None, the one that the GPUs need.

    `version` is the requested version, for messages. Raise Refused if the branch or the flavour cannot run one of
    the GPUs.
    """
    for gpu in gpus:
        kind = generation(gpu.device)
        if branch < kind.first or (kind.last and branch > kind.last):
            raise _unsupported_branch_error(gpu, branch, version)
    flavour = _choose_flavour(branch, want_open, gpus)
    if flavour == OPEN and branch < FIRST_OPEN_BRANCH:
        raise _no_open_modules_error(branch, version, FIRST_OPEN_BRANCH)
    if flavour == PROPRIETARY and not has_proprietary_module(branch):
        raise Refused(
            f"{UNIT}: Branch {branch} has no proprietary kernel modules. Set open to true, or use branch "
            f"{LAST_PROPRIETARY_BRANCH} or earlier."
        )
    unknown = [gpu for gpu in gpus if generation(gpu.device) is UNKNOWN]
    if unknown:
        return Flavour(flavour, (_unknown_gpus_note(unknown, flavour),))
    return Flavour(flavour)


def supported_branches(want_open: bool | None, gpus: Sequence[PciGpu]) -> BranchRange:
    """Return the branches that drive all the GPUs in the requested flavour. Raise Refused if there are none."""
    kinds = {gpu: generation(gpu.device) for gpu in gpus}
    first = max((kind.first for kind in kinds.values()), default=0)
    lasts = [kind.last for kind in kinds.values() if kind.last]
    if lasts and min(lasts) < first:
        oldest = next(gpu for gpu, kind in kinds.items() if kind.last == min(lasts))
        newest = next(gpu for gpu, kind in kinds.items() if kind.first == first)
        raise Refused(
            f"{UNIT}: No branch drives both GPU {describe_pci_gpu(oldest)} and GPU {describe_pci_gpu(newest)}. Pass "
            "one GPU through to a virtual machine, or remove it."
        )
    flavour = _choose_flavour(OPEN_BY_DEFAULT_SINCE, want_open, gpus)
    if flavour == PROPRIETARY:
        lasts.append(LAST_PROPRIETARY_BRANCH)
    elif want_open or _first_limited_to(OPEN, gpus):
        first = max(first, FIRST_OPEN_BRANCH)
    return BranchRange(first, min(lasts, default=0))


def flavour_on_host(
    branch: int, want_open: bool | None, gpus: Sequence[PciGpu], driver: Loaded | None, *, keep: str, version: str
) -> Flavour:
    """Return the flavour for as many of the GPUs that compute as the request can drive.

    `driver` is the host's present one, and `keep` the flavour that should stay if `want_open` is None. Raise Refused
    if a GPU would lose its driver, or a bare host's GPU that has no outputs would get none.
    """

    def flavour_of(cards: Sequence[PciGpu]) -> Flavour:
        is_open = keeps_open(keep, branch, cards) if keep and want_open is None else want_open
        return flavour_for(branch, is_open, cards, version)

    computing = compute_gpus(gpus, driver)
    needed = tuple(gpu for gpu in computing if can_drive(gpu, driver)) if driver else without_old_displays(computing)
    with suppress(Refused):
        return flavour_of(computing)
    return flavour_of(needed or computing)


def without_old_displays(gpus: Sequence[PciGpu]) -> tuple[PciGpu, ...]:
    old = old_display_cards(gpus)
    return tuple(gpu for gpu in gpus if gpu not in old)


def keeps_open(installed: str, branch: int, gpus: Sequence[PciGpu]) -> bool | None:
    """Return the value of `open` that keeps the installed flavour, or None if the branch or a GPU lacks it."""
    is_offered = branch >= FIRST_OPEN_BRANCH if installed == OPEN else has_proprietary_module(branch)
    if is_offered and all(installed in generation(gpu.device).flavours for gpu in gpus):
        return installed == OPEN
    return None


def _choose_flavour(branch: int, want_open: bool | None, gpus: Sequence[PciGpu]) -> str:
    """Return the flavour that a GPU needs, or else the requested one, or else the branch's default."""
    needs_open = _first_limited_to(OPEN, gpus)
    needs_proprietary = _first_limited_to(PROPRIETARY, gpus)
    if needs_open and needs_proprietary:
        raise _mixed_flavours_error(needs_open, needs_proprietary)
    if needs_open:
        if want_open is False:
            raise _wrong_flavour_error(needs_open, OPEN, want_open)
        return OPEN
    if needs_proprietary:
        if want_open:
            raise _wrong_flavour_error(needs_proprietary, PROPRIETARY, want_open)
        return PROPRIETARY
    if want_open is None:
        want_open = branch >= OPEN_BY_DEFAULT_SINCE
    return OPEN if want_open else PROPRIETARY


def _first_limited_to(flavour: str, gpus: Sequence[PciGpu]) -> PciGpu | None:
    return next((gpu for gpu in gpus if generation(gpu.device).flavours == (flavour,)), None)


def _unsupported_branch_error(gpu: PciGpu, branch: int, version: str) -> Refused:
    """Return the error for a branch that is too old or too new for the GPU."""
    kind = generation(gpu.device)
    given = f"version is {version}" if version else f"branch is {branch}"
    if branch < kind.first:
        supported = f"branch {kind.first} or later"
        limit = kind.first
        other = "later"
    else:
        supported = f"branch {kind.last} or earlier"
        limit = kind.last
        other = "earlier"
    return Refused(
        f"{UNIT}: GPU {describe_pci_gpu(gpu)} needs {supported}, but {given}. {_branch_advice(limit, version)} or "
        f"{other}."
    )


def _no_open_modules_error(branch: int, version: str, first: int) -> Refused:
    given = f"Version {version}" if version else f"Branch {branch}"
    return Refused(f"{UNIT}: {given} has no open kernel modules. {_branch_advice(first, version)} or later.")


def _branch_advice(branch: int, version: str) -> str:
    """Return how to fix the settings."""
    return f"Use a version from branch {branch}" if version else f"Set branch to {branch}"


def _mixed_flavours_error(needs_open: PciGpu, needs_proprietary: PciGpu) -> Refused:
    return Refused(
        f"{UNIT}: GPU {describe_pci_gpu(needs_open)} needs the open kernel modules and GPU "
        f"{describe_pci_gpu(needs_proprietary)} needs the proprietary ones, but a host can load only one kind. Pass "
        "one GPU through to a virtual machine, or remove it."
    )


def _wrong_flavour_error(gpu: PciGpu, needed: str, want_open: bool) -> Refused:
    return Refused(
        f"{UNIT}: GPU {describe_pci_gpu(gpu)} needs the {needed} kernel modules, but open is {str(want_open).lower()}. "
        f"Leave open unset, or set it to {str(not want_open).lower()}."
    )


def _unknown_gpus_note(gpus: list[PciGpu], flavour: str) -> str:
    """Return a note on GPUs that are missing from the table of generations."""
    listed = ", ".join(f"{gpu.address} (device {gpu.device:04x})" for gpu in gpus)
    note = f"This release does not recognize GPU {listed} and uses the {flavour} kernel modules for it."
    return f"{note} Set open if it needs the other kind."
