# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The superseded filters. Each has its documentation in the YAML file of its name."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from ansible.errors import AnsibleFilterError

if TYPE_CHECKING:
    from ..module_utils.engine.results import SectionResult


def reboot_elsewhere(
    reach: Iterable[str],
    variables: Mapping[str, Any],
    everyone: Iterable[str],
    named: Iterable[str],
    every_pool: bool = False,
) -> list[str]:
    """Return the hosts outside the run that count towards its pools' disruption budgets."""
    from ..plugin_utils.legacy.host_state import other_pool_hosts

    return other_pool_hosts(list(reach), everyone, named, variables, every_pool)


def reboot_end(
    plan: Mapping[str, Any], variables: Mapping[str, Any], planned: bool = False, limit: str = ""
) -> dict[str, Any]:
    """Return the statistics and messages of a finished rolling reboot."""
    from ..plugin_utils.legacy.messages import describe_result
    from ..plugin_utils.legacy.replay import outcomes, rollout_result
    from ..plugin_utils.templates import defuse_templates

    by_host = outcomes(plan["queue"], variables)
    shown = {**plan, "waves": [], "turns": {}} if planned else plan
    result: dict[str, Any] = defuse_templates(describe_result(plan, rollout_result(shown, by_host), limit))
    return result


def reboot_plan(
    reach: Iterable[str],
    variables: Mapping[str, Any],
    elsewhere: Iterable[Mapping[str, Any]] | None = None,
    max_unavailable: Any = 1,
    again: bool = False,
    with_holds: bool = False,
    cordon: bool = True,
    drain: bool = False,
    dry_run: bool = False,
    asked: str = "",
    lost: Iterable[str] = (),
    without_driver: bool = False,
    slurm: bool = True,
) -> dict[str, Any]:
    """Return the reboot plan (see legacy/waves.py), with its description as `lines` and the dry-run flag as `dry`."""
    from ..plugin_utils.legacy.budget import options_by_host
    from ..plugin_utils.legacy.host_state import host_states
    from ..plugin_utils.legacy.messages import describe_plan
    from ..plugin_utils.legacy.waves import plan_waves
    from ..plugin_utils.templates import defuse_templates

    given = {
        "max_unavailable": max_unavailable,
        "again": again,
        "with_holds": with_holds,
        "cordon": cordon,
        "drain": drain,
        "dry_run": dry_run,
        "without_driver": without_driver,
        "slurm": slurm,
    }
    probes = {str(probe["item"]): probe for probe in elsewhere or ()}
    hosts = [str(host) for host in reach]
    try:
        options = options_by_host([*hosts, *probes], variables, given, asked)
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from error
    plan = plan_waves(host_states(hosts, probes, variables, options, lost))
    is_dry = any(options[host].dry_run for host in hosts)
    result: dict[str, Any] = defuse_templates({**plan, "lines": describe_plan(plan, variables), "dry": is_dry})
    return result


def reboot_stays_up(
    look: Any,
    again: bool = False,
    with_holds: bool = False,
    cordon: bool = True,
    without_driver: bool = False,
    slurm: bool = True,
) -> dict[str, Any]:
    """Check a host just before its reboot, and return any reason to skip it."""
    from ..plugin_utils.legacy.budget import RebootOptions
    from ..plugin_utils.legacy.host_state import recheck_before_reboot
    from ..plugin_utils.templates import defuse_templates

    options = RebootOptions(again, with_holds, cordon, without_driver=without_driver, slurm=slurm)
    result: dict[str, Any] = defuse_templates(recheck_before_reboot(look, options))
    return result


def reboot_turns(
    plan: Mapping[str, Any], variables: Mapping[str, Any], batch: Iterable[str]
) -> dict[str, dict[str, str]]:
    """Return each host's action in the wave that contains the batch, or {} if no wave does."""
    from ..plugin_utils.legacy.replay import outcomes, wave_turns
    from ..plugin_utils.templates import defuse_templates

    members = set(batch)
    at = next((at for at, wave in enumerate(plan["waves"]) if members & set(wave)), None)
    if at is None:
        return {}
    before = [host for wave in plan["waves"][:at] for host in wave]
    by_host = wave_turns(plan, outcomes(before, variables), at)
    return {host: defuse_templates(turn._asdict()) for host, turn in by_host.items()}


def rollout_assess(probe: Any, plan: SectionResult, options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the assessment of one host."""
    from ..plugin_utils.legacy.changes import assessment_facts
    from ..plugin_utils.legacy.options import Options
    from ..plugin_utils.templates import defuse_templates

    result: dict[str, Any] = defuse_templates(assessment_facts(probe, plan, Options(**options)))
    return result


def rollout_obstacle(
    probe: Any, options: Mapping[str, Any], reboots: bool = False, before: Any = None, plan: Any = None
) -> str:
    """Return why the host must not be disrupted, or ""."""
    from ..plugin_utils.legacy.guards import obstacle
    from ..plugin_utils.legacy.options import Options
    from ..plugin_utils.templates import defuse_templates

    return str(defuse_templates(obstacle(probe, Options(**options), reboots, before, plan)))


def rollout_pass(result: SectionResult, only: list[str] | None = None) -> dict[str, Any]:
    """Return what follows from a pass."""
    from ..plugin_utils.legacy.assessment import judge_pass
    from ..plugin_utils.templates import defuse_templates

    decision: dict[str, Any] = defuse_templates(judge_pass(result, only)._asdict())
    return decision


def rollout_plan(
    hosts: Iterable[str],
    variables: Mapping[str, Any],
    elsewhere: Iterable[Mapping[str, Any]] | None = None,
    lost: Iterable[str] = (),
) -> dict[str, Any]:
    """Return the plan of a rollout."""
    from ..plugin_utils.legacy.changes import plan_rollout
    from ..plugin_utils.templates import defuse_templates

    probes = {str(probe["item"]): probe for probe in elsewhere or ()}
    try:
        plan: dict[str, Any] = defuse_templates(plan_rollout(list(map(str, hosts)), variables, probes, set(lost)))
    except ValueError as error:
        raise AnsibleFilterError(str(error)) from error
    return plan


def rollout_report(
    plan: Mapping[str, Any], variables: Mapping[str, Any], planned: bool = False, batch: Iterable[str] = ()
) -> dict[str, Any]:
    """Return the progress before a wave, or the result of the whole rollout."""
    from ..plugin_utils.legacy.changes import describe_progress, describe_rollout
    from ..plugin_utils.templates import defuse_templates

    wave = list(batch)
    report: dict[str, Any] = defuse_templates(
        {"lines": [describe_progress(plan, variables, wave)]} if wave else describe_rollout(plan, variables, planned)
    )
    return report


class FilterModule:
    """Registers the filters with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filters by their names."""
        return {
            "reboot_elsewhere": reboot_elsewhere,
            "reboot_end": reboot_end,
            "reboot_plan": reboot_plan,
            "reboot_stays_up": reboot_stays_up,
            "reboot_turns": reboot_turns,
            "rollout_assess": rollout_assess,
            "rollout_obstacle": rollout_obstacle,
            "rollout_pass": rollout_pass,
            "rollout_plan": rollout_plan,
            "rollout_report": rollout_report,
        }
