# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Move NVIDIA's pinning package with the driver. It makes apt prefer one branch, or one version."""

from __future__ import annotations

import re

from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, command_line, run
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.names import PIN
from ...system.packages.apt import LOCK_TIMEOUT, SOLVER
from ...system.packages.index import offers
from ...system.packages.install import InstallRequest, install_packages, is_blocked
from ...system.packages.locks import is_installed_by_bcd, locks_of
from ...system.packages.model import InstallOutcome, Lock, Packages, Wanted, dpkg_query
from ...system.packages.repair import statuses_before_replacement
from .successors import DRIVER_GLOBS
from .target import branch_of

PINS = f"{PIN}*"
PINS_QUERY = dpkg_query((PINS,))
DPKG_ROW = r"(?m)^[uihrp][cHUFWti][ R]?\|([^|\s]+)\|"  # installed, or removed with its configuration files left


def with_pin(choice: Choice, is_exact: bool, observed: Packages, history: History) -> Choice:
    """Return the choice with its pinning package, if its set or the host has one. An exact version gets its own."""
    installed = [name for name in observed.installed if name.startswith(PIN)]
    if not (installed or choice.set.first):
        return choice
    names = [PIN + branch_of(choice.version), PIN + choice.version]
    if is_exact or names[1] in installed:
        names.reverse()
    available = {*installed, *(offer.name for offer in offers(observed, history, tuple(names)))}
    return choice._replace(set=choice.set._replace(first=next((name for name in names if name in available), "")))


def future_preferences(choice: Choice) -> str:
    """Return apt preferences that act like the choice's pinning package, and outrank the installed one's 1000."""
    version = choice.set.first.removeprefix(PIN) or choice.version
    names = " ".join(f"{glob}:any" for glob in DRIVER_GLOBS)
    return f"Package: {names}\nPin: version {version}*\nPin-Priority: 1001\n"


def is_exact_pin(name: str) -> bool:
    """Return whether the package pins one version, and not a branch."""
    return name.startswith(PIN) and "." in name


def release_pin(builder: PlanBuilder, branch: str, observed: Packages, history: History) -> bool:
    """Replace the exact pin that bcd installed with the branch's, and warn of any other. Return whether it is planned.

    Releases up to 1.2.0 locked their own pin and the site's alike, so a lock alone proves nothing.
    """
    wanted = PIN + branch
    locks = locks_of(NVIDIA_DRIVER, observed, history)
    if locks and wanted in observed.installed:  # the replaced one may still have to be purged
        return plan_pin(builder, observed, history, wanted).planned
    exact = next(filter(is_exact_pin, observed.installed), "")
    if not exact:
        return False
    is_managed = Lock(exact) in locks and is_installed_by_bcd(exact, observed, history)
    if is_managed and offers(observed, history, (wanted,)):
        plan_pin(builder, observed, history, wanted)
        return True
    builder.warn(exact_pin_advice(exact, branch))
    return False


def exact_pin_advice(name: str, branch: str) -> str:
    """Return how to replace an exact pin with that of a branch."""
    return f"{name} keeps apt at that version. To get updates, run: apt-get install {PIN}{branch}"


def plan_pin(builder: PlanBuilder, observed: Packages, history: History, name: str) -> InstallOutcome:
    """Install a pinning package, unless `name` is "", and purge all others.

    The pin is a configuration file, which dpkg keeps when it only removes the package.
    """
    if not (name or any(other.startswith(PIN) for other in observed.installed)):
        return InstallOutcome()
    others = [other for other in re.findall(DPKG_ROW, history.ask(PINS_QUERY).out) if other != name]
    row = f"ii |{name}|0\n" if name else ""
    after_install = Effect("answers", command_line(PINS_QUERY), row + "".join(f"rc |{other}|0\n" for other in others))
    ok = statuses_before_replacement(observed, history)
    work = InstallOutcome()
    if name and name not in observed.installed:
        request = InstallRequest((Wanted(name),), may_go=(PINS,), effects=(after_install,), barrier=True, ok=ok)
        work = install_packages(builder, observed, history, request)
    elif is_blocked(builder, observed, history, (Wanted("the driver"),), dict.fromkeys(others, "")):
        work = InstallOutcome(stuck=True)
    if work.stuck or not others:
        return work
    after_purge = Effect("answers", command_line(PINS_QUERY), row)
    action = f"Purge {', '.join(others)} to remove the old pin from apt's preferences"
    argv = ("apt-get", "-y", "-q", "--allow-change-held-packages", *LOCK_TIMEOUT, *SOLVER, "purge", *others)
    builder.add(run(argv, action, ok=ok, effects=(after_purge,), barrier=True))
    return InstallOutcome(planned=True)
