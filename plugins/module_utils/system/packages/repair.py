# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finish what an interrupted or failed dpkg run has left."""

from __future__ import annotations

import re

from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, command_line, run
from .apt import CONFIGURE, QUERY_ALL, render
from .backends import is_installed
from .model import DPKG_JOURNAL, Package, Packages, Wanted, parse_dpkg
from .prediction import Prediction

HALF_CONFIGURED = re.compile(r"^.F.?\|([^|]+)\|", re.MULTILINE)  # the script failed; its dependents are only unpacked
UNPACKED = r"(?m)^.U.?\|([^|]+)\|"
KERNEL = re.compile(r"linux-(image|headers)-|(proxmox|pve)-(kernel|headers)-")  # their scripts run DKMS too
DPKG_FAILED = 1
APT_FAILED = 100


def has_failed_build(observed: Packages, history: History) -> bool:
    """Return whether dpkg is stuck only at packages that build one of the observed DKMS modules.

    Configuring them may never succeed, while a transaction that replaces the module does.
    """
    modules = [name for name in observed.installed if "dkms" in name]
    if observed.manager != "apt" or not modules:
        return False
    failed = HALF_CONFIGURED.findall(history.ask(QUERY_ALL).out)
    return bool(failed) and all(name in modules or KERNEL.match(name) for name in failed)


def statuses_before_replacement(observed: Packages, history: History) -> tuple[int, ...]:
    """Return apt's acceptable exit statuses for a step that prepares the replacement of a DKMS module.

    Every transaction repeats a failed build, and fails with it after its own work. The next probe verifies that work.
    """
    return (0, APT_FAILED) if has_failed_build(observed, history) else (0,)


def repair_dpkg(
    builder: PlanBuilder, observed: Packages, history: History, wanted: tuple[Wanted, ...], completes: tuple[str, ...]
) -> Packages:
    """Plan to finish an interrupted dpkg run, and return the predicted packages.

    A failed build is left to the transaction, which configures whatever it does not replace. So are the unit's
    unpacked packages, whose dependencies may be missing. The step completes the follow-ups only
    if nothing is left to install after it.
    """
    if observed.manager != "apt":
        return observed

    installed = parse_dpkg(history.ask(QUERY_ALL).out)
    broken = [package.name for package in installed if not package.whole]
    is_unpacked = any(name in observed.installed for name in re.findall(UNPACKED, history.ask(QUERY_ALL).out))
    may_fail = is_unpacked or has_failed_build(observed, history)
    if not observed.journal and (may_fail or not broken):  # apt refuses to run only while there is a journal
        return observed
    after, effects = _predict_repair(observed, installed)
    action = "Finish the interrupted dpkg run"
    if broken:
        action += f": configure {', '.join(broken)}"
    step = run(CONFIGURE, action, effects=effects, barrier=True)
    if not is_unpacked and all(is_installed(after, want) for want in wanted):
        step = step._replace(completes=completes)
    elif may_fail:
        step = step._replace(ok=(0, DPKG_FAILED))
    builder.add(step._replace(watch=QUERY_ALL, reloads=True))
    return after


def _predict_repair(observed: Packages, installed: list[Package]) -> tuple[Packages, tuple[Effect, ...]]:
    """Return the unit's packages once dpkg has configured all that are `installed`, and the effects of that."""
    configured = {name: package._replace(whole=True) for name, package in observed.installed.items()}
    after = observed._replace(installed=configured, journal=())
    listing = render(package._replace(whole=True) for package in installed)
    effects = (
        Effect("answers", command_line(QUERY_ALL), listing),
        *Prediction(after).change(()),
        *(Effect("gone", f"{DPKG_JOURNAL}/{name}") for name in observed.journal),
    )
    return after, effects
