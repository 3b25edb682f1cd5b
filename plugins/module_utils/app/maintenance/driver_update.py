# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""On patch day, install the newest driver that the applied settings allow, with the kernel of a prebuilt module.

This is the nvidia-driver unit's own transaction, so the companions move too, and a lifted lock is a follow-up that
outlasts a failure or a kill. The reboot loads the driver.
"""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...errors import StepFailed
from ...nvidia.driver import library_version
from ...nvidia.kernel_lock import PRECOMPILED, is_prebuilt
from ...nvidia.next_boot.check import check_next_boot
from ...nvidia.waiting_kernel import ADD_DRIVER, UPDATE_PRECOMPILED
from ...system.boot.reboot_causes import newest_of_flavour
from ...system.packages.index import refresh
from ...system.packages.model import version_key
from ...system.updates import Versions
from ...units.nvidia_driver.choice import Installation, newest_choice
from ...units.nvidia_driver.companions import probe_companions
from ...units.nvidia_driver.headers import plan_headers
from ...units.nvidia_driver.packages import InstallImpact, plan_install
from ...units.nvidia_driver.plan import has_nothing_to_do, plan_kernel_lock
from ...units.nvidia_driver.probe import with_installation
from ...units.nvidia_driver.settings import Settings
from ...units.nvidia_driver.state import State, target_of
from ...units.nvidia_driver.switch import plan_companions
from ...units.nvidia_driver.target import Target
from ...units.nvidia_driver.unit import UNIT as DRIVER
from .source_keys import renewed_keys
from .update_reading import installed_versions

WITHOUT_UPDATE = "Or patch without bcd_reboot_update_driver."


def update_driver(host: Host, records: StateFiles, only_checks: bool) -> dict[str, Any]:
    """Return `changed` and a sentence on the `update`. Raises StepFailed.

    A check only refreshes the index, and predicts the `versions`.
    """
    settings = records.applied().get(NVIDIA_DRIVER)
    if settings is None:
        if version := library_version(host):
            raise StepFailed(
                f"bcd does not manage driver {version}. To update it, first {ADD_DRIVER}. {WITHOUT_UPDATE}"
            )
        return {"update": f"No driver to update: {NVIDIA_DRIVER} is not applied", "versions": None}
    unit = DRIVER._replace(probe=_probe, plan=_plan, guard=None, recorded=False)
    if only_checks:
        unit = unit._replace(plan=_plan_check)
        records = records.in_memory()
    with renewed_keys(host):
        outcome = converge(Goal(unit, settings), host, records)
        if outcome.failure:
            raise StepFailed(outcome.failure.message, retryable=outcome.failure.retryable)
    if "update" not in outcome.extra_results:  # the probe waits
        raise StepFailed(" ".join(wait.message for wait in outcome.pending))
    if only_checks and (kernel := outcome.extra_results.get("prebuilt_for")):
        _require_repair(host, kernel)
    versions = _versions_after(host, outcome.extra_results.get("choice"))
    return {"changed": outcome.changed, "update": outcome.extra_results["update"], "versions": versions}


def _versions_after(host: Host, choice: Versions | None) -> Versions | None:
    """Return the versions that the host has once the chosen driver is installed, or None if it has them already."""
    if choice is None:
        return None
    installed = installed_versions(host)
    after = Versions(kernel=newest_of_flavour(installed["kernel"], [choice["kernel"]]), driver=choice["driver"])
    return None if after == installed else after


def _require_repair(host: Host, kernel: str) -> None:
    """Refuse an update for `kernel` if a newer one would still boot next without a module."""
    boot = check_next_boot(host)
    if "ModuleMissing" in boot.problems and version_key(boot.release or "") > version_key(kernel):
        raise StepFailed(
            f"No driver that the settings allow has a prebuilt module for kernel {boot.release}, which boots next. "
            "Roll out a newer version or branch, or run this again once the repositories have that module."
        )


def _probe(host: Host, settings: Settings, history: History) -> State:
    observed: State = DRIVER.probe(host, settings, history)
    if has_nothing_to_do(observed):
        return observed
    observed = observed._replace(companions=probe_companions(host), usage=None)
    return with_installation(host, observed, installed=False, history=history)


def _plan_check(settings: Settings, observed: State, history: History) -> Plan:
    """Plan only the refresh of the index, and the steps that say why there can be no update."""
    builder = PlanBuilder()
    if observed.installation and refresh(builder, observed.installation.packages, history):
        return builder.plan()
    plan = _plan(settings, observed._replace(kernel_lock=None, kernels=None), history)
    return plan._replace(steps=tuple(step for step in plan.steps if step.kind == "fail"))


def _plan(settings: Settings, observed: State, history: History) -> Plan:
    builder = PlanBuilder()
    builder.wait("RebootRequired", "The reboot loads the driver.")  # which keeps the unit's follow-ups until then
    builder.add_result("update", "No driver to update")
    if observed.installation is None:
        return builder.plan()
    locks_kernel = observed.kernel_lock and plan_kernel_lock(builder, settings, observed.kernel_lock, history)
    must_restore_locks = builder.has_failed(history)
    if not must_restore_locks and (locks_kernel or refresh(builder, observed.installation.packages, history)):
        return builder.plan()

    target, _notes = target_of(settings, observed)
    target = target._replace(is_update=True, allow_new_kernel=True)
    installation = observed.installation._replace(companions=observed.companions)
    _require_updatable(target, installation)
    choice = newest_choice(target, installation, history)
    kernel = (choice and choice.new_kernel) or installation.release
    if is_prebuilt(installation.packages.installed):
        builder.add_result("prebuilt_for", kernel)
    if choice:
        builder.add_result("update", f"Updating to driver {choice.version} for kernel {kernel}")
        builder.add_result("choice", Versions(kernel=kernel, driver=choice.version))
        plan_companions(builder, target, observed, history)
        plan_install(builder, target, installation, history, lambda _version, _is_new_kernel: InstallImpact(()))
    elif not (settings.version or must_restore_locks):
        raise StepFailed(
            f"The repositories no longer offer the host's driver of branch {settings.branch} with a module or the "
            f"headers for its kernel. Roll out another branch with allowNewKernel: true. {WITHOUT_UPDATE}"
        )
    if observed.kernels and not builder.plan().steps:
        plan_headers(builder, observed.kernels, history)
    return builder.plan()


def _require_updatable(target: Target, installation: Installation) -> None:
    if installation.foreign:
        raise StepFailed(f"{installation.foreign} {WITHOUT_UPDATE}")
    if any(map(PRECOMPILED.fullmatch, installation.packages.installed)):
        raise StepFailed(f"bcd installs no precompiled kmod. Omit bcd_reboot_update_driver, {UPDATE_PRECOMPILED}.")
    flavour = installation.on_disk.flavour if installation.on_disk else target.flavour
    if installation.library and not target.accepts(installation.library, flavour):
        raise StepFailed(f"The change to driver {target.description} still waits. Roll it out first. {WITHOUT_UPDATE}")
