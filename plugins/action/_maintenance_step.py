# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action behind the maintenance playbooks. Each task names one of its steps."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.utils.display import Display

from ..module_utils.system.maintenance.state import PATCH, REBOOT, REBOOTING, RESET, ROLLOUT
from ..plugin_utils.ansible_internals.actions import load_action, remove_temporary_directory
from ..plugin_utils.ansible_internals.delegation import connect_to_delegate
from ..plugin_utils.command_line import typed_words
from ..plugin_utils.fleet.discovery import as_role_discovery, needs_discovery
from ..plugin_utils.maintenance.decide.overdue import read_patch_age
from ..plugin_utils.maintenance.model.budget import parse_limit
from ..plugin_utils.maintenance.model.facts import Facts
from ..plugin_utils.maintenance.model.names import first_names
from ..plugin_utils.maintenance.model.options import Options, Section
from ..plugin_utils.maintenance.model.parse_facts import parse_facts, published_facts
from ..plugin_utils.maintenance.model.results import problem_of
from ..plugin_utils.maintenance.remote.host import RemoteHost, client_selection, readiness_timeouts
from ..plugin_utils.maintenance.report.lines import NEEDS_SPEC, Paragraph, for_people, for_programs
from ..plugin_utils.maintenance.report.next_steps import NextSteps
from ..plugin_utils.maintenance.report.preview import describe_abort
from ..plugin_utils.maintenance.report.summary import host_errors, summarize
from ..plugin_utils.maintenance.run.assessment import (
    Identity,
    assess_host,
    first_probe,
    invalid_entry,
    passive_entry,
    unassessed_entry,
)
from ..plugin_utils.maintenance.run.controller import locate_run
from ..plugin_utils.maintenance.run.entry import PEER_OPTIONS, Entry
from ..plugin_utils.maintenance.run.host_runner import HostRunner
from ..plugin_utils.maintenance.run.keeper import dismiss_keepers, start_keeper
from ..plugin_utils.maintenance.run.lease import describe_run, take_lease
from ..plugin_utils.maintenance.run.ledger import Ledger
from ..plugin_utils.maintenance.run.link import ActionLink
from ..plugin_utils.maintenance.run.machines import describe_aliases
from ..plugin_utils.maintenance.run.marks import hosts_to_unmark, mark_host, supersede, unmark_host
from ..plugin_utils.maintenance.run.planning import Scope, plan_run
from ..plugin_utils.maintenance.run.plays import left_paused, read_play_hosts
from ..plugin_utils.maintenance.run.recheck import recheck_host
from ..plugin_utils.maintenance.run.replicas import note_outcomes, save_first_notes, save_notes
from ..plugin_utils.maintenance.stages.canary import save_fault
from ..plugin_utils.maintenance.stages.watch import forget_future_dates
from ..plugin_utils.maintenance.variables.control_plane import SpecUnits, describe_bare_spec, query_spec_units
from ..plugin_utils.maintenance.variables.options import (
    read_max_disruption,
    read_options,
    read_patch_options,
    read_reboot_section,
    read_rollout_section,
)
from ..plugin_utils.maintenance.variables.updates_in_reboot import refuse_updates
from ..plugin_utils.next_command import complete_job_commands
from ..plugin_utils.node_spec.source import pin_node_spec
from ..plugin_utils.roles.failure import wants_brief_failure
from ..plugin_utils.roles.maintenance_settings import BY_OPTION, ChangeOptions, Playbook, VerificationOptions
from ..plugin_utils.roles.names import check_names, check_patch_names
from ..plugin_utils.roles.options import ONLY, read_known_units, read_section_options
from ..plugin_utils.roles.section_writer import section_writer
from ..plugin_utils.roles.tags import selection
from ..plugin_utils.templates import as_data, defuse_templates
from ..plugin_utils.terminal.plain_lines import show
from ..plugin_utils.transport.action import PROGRAM_PASS, skipped
from ..plugin_utils.transport.request import Call
from ..plugin_utils.transport.role_section import RoleSectionAction
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables, is_empty

Result = dict[str, Any]


def _disconnect(action: Any) -> None:
    """Leave nothing that a forked process or the next host of a loop would share.

    paramiko's connection does not survive a fork, and its plugin reuses one for every port of the same address.
    """
    remove_temporary_directory(action)  # Ansible would drop a host that does not answer its own attempt
    action.close_connection()


class ActionModule(RoleSectionAction):
    """Run the method _step_<step>. The steps share their results through the run's ledger, not through variables."""

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        self.args = dict(call.args)
        self.ledger = Ledger()
        self.playbook: Playbook = task_vars["bcd_playbook"]
        self.host = str(self.args.get("host") or task_vars["inventory_hostname"])
        if self._task.delegate_to:
            connect_to_delegate(self, task_vars, PROGRAM_PASS)
        self.variables = Variables(task_vars, self._templar, self._task)
        self.link = ActionLink(self, self.ledger, self.host, task_vars)
        self.remote = RemoteHost(self.link)
        self.is_in_real_run = False  # the assessment has found neither check mode nor a dry run
        try:
            return {"changed": False, **getattr(self, f"_step_{self.args['step']}")()}
        finally:
            self.link.narrator.close()
            _disconnect(self)

    def _check_names(self, task_vars: Mapping[str, Any]) -> None:
        """Leave the names of variables to the assessment, so that one host's mistake stops the whole run."""

    def _may_cache(self, call: Call) -> bool:
        """Return whether the host may keep the program. A query leaves none outside the run, or in a dry run."""
        is_query = call.module == "_maintenance" and call.args.get("lease", "read") == "read"
        return super()._may_cache(call) and (self.is_in_real_run or not is_query)

    # For the link

    def close_connection(self) -> None:
        """Have the next command connect again."""
        if self._connection.connected:
            with suppress(Exception):  # as Ansible does
                self._connection.close()

    def run_module(self, call: Call, task_vars: dict[str, Any], *, check: bool) -> Any:
        """Return the result of a module, with `check` in check mode."""
        was_check = self._task.check_mode
        self._task.check_mode = check or was_check
        try:
            return self._execute(call, task_vars)
        finally:
            self._task.check_mode = was_check

    def run_section(self, options: dict[str, Any], task_vars: dict[str, Any]) -> Any:
        """Return the result of a pass or a plan of the section in the host's variables."""
        return self._run_with(options, task_vars)

    def reboot(self, options: dict[str, Any], task_vars: dict[str, Any]) -> Any:
        """Return the result of ansible.builtin.reboot."""
        action = load_action(self, "ansible.builtin.reboot", options)
        remove_temporary_directory(self)  # it may not survive the boot
        try:
            return action.run(task_vars=task_vars)
        finally:
            remove_temporary_directory(action)

    # The host's input

    def _pin_variables(self) -> None:
        """Give every step the NodeSpec and the discovered labels that the assessment saw. Raises InvalidVariable."""
        if pinned := pin_node_spec(self.variables, self.ledger.path("node-spec", self.host)):
            self.variables = self.variables.extended(pinned)
        if facts := self.ledger.read("labels", self.host):  # the units of a FleetConfig may depend on them
            found = as_data(as_role_discovery({"bcd": facts}))
            known = {**self.variables.values.get("ansible_facts", {}), **found}
            self.variables = self.variables.extended({**found, "ansible_facts": known})
        if pinned or facts:
            self.link.variables = dict(self.variables.values)

    def _read_settings(self) -> Options:
        if self.playbook == PATCH:
            return read_patch_options(self.variables, self.link.clock())
        return read_options(self.variables, self.playbook)

    def _whole_options(self) -> Options:
        """Return the host's options with its section. Raises InvalidVariable."""
        self._pin_variables()
        options = self._read_settings()
        given = dict(options.given)
        if options.patch.request:  # a template of the date may change during the run
            given["request"] = self.ledger.read("request", self.host) or options.patch.request
            self.ledger.write("request", self.host, given["request"])
        return replace(
            options,
            given=given,
            section=self._read_section(options.change),
            max_disruption=read_max_disruption(self.variables),
            shows_diff=bool(self._task.diff),
            is_dry=self._is_dry(options),
            run_location=self.ledger.read("location", self.host) or "elsewhere",
        )

    def _read_section(self, change: ChangeOptions) -> Section:
        if self.playbook == RESET:
            return Section()
        if self.playbook in REBOOTING:  # the plan after the reboot needs these variables, so they are checked now
            section = read_reboot_section(self.variables)
            read_section_options(self.variables, self.OPTIONS.keys() - {"units", "generation", "only"}, selection({}))
            section_writer(self.variables, is_shipped=True)
            known = read_known_units(self.variables)
            self.link.known = known if isinstance(known, list) else []
            return section
        if change.remove_units:
            self.link.keep_units = boolean(self.variables.get("bcd_converge_keep_units"), strict=False)
        if self.args["step"] == "assess":
            self.ledger.write("spec-units", self.host, query_spec_units(self.remote, self.variables))
        sent = self._spec_units()
        section = sent.section(self.variables, change) if sent else read_rollout_section(self.variables, change)
        source = section_writer(self.variables, is_shipped=True, with_removals=not sent)
        if self.args["step"] == "assess":
            self.ledger.write("source", self.host, source)  # for the marks, which other hosts' tasks write too
        return section._replace(source=source)

    def _spec_units(self) -> SpecUnits | None:
        saved = self.ledger.read("spec-units", self.host)
        return SpecUnits(**saved) if saved else None

    # Planning

    def _step_assess(self) -> Result:
        """Probe and assess one of the run's hosts. Return the facts that host_info would set, for the site's tasks."""
        values = {name: self.variables.get(name) for name in ("bcd_pool", "bcd_site")}
        host_vars = {name: value for name, value in values.items() if value is not UNSET}
        identity = Identity.from_vars(self.host, host_vars)
        try:
            if self.playbook == PATCH:
                check_patch_names(self.variables)
            if self.playbook == REBOOT:
                refuse_updates(self.variables, typed_words(sys.argv, self.variables.values))
            for warning in check_names(self.variables, self._task.check_mode, self.playbook):
                Display().warning(warning)
            options = self._read_settings()
            self.is_in_real_run = not self._is_dry(options)
            labels = "bcd_pool" in host_vars and needs_discovery(self.variables)
            probed = first_probe(
                self.remote,
                client_selection(options),
                waits=self.is_in_real_run,
                health=self.playbook != ROLLOUT,
                labels=labels,
            )
            self.ledger.write("labels", self.host, published_facts(probed) if labels else {})
            found = parse_facts(probed)
            entry = self._assess(identity, found, options)
            entry = entry._replace(patch_age=entry.patch_age or read_patch_age(found, options, self.remote.clock()))
        except InvalidVariable as error:
            entry = invalid_entry(identity, error)
        self.ledger.write("entry", self.host, entry)
        facts = {"bcd": self.link.facts} if self.link.facts else {}
        return {"ansible_facts": as_role_discovery(facts) if "labels" in self.link.facts else facts}

    def _is_dry(self, options: Options) -> bool:
        return bool(self._task.check_mode) or options.pool.dry_run

    def _assess(self, identity: Identity, facts: Facts, options: Options) -> Entry:
        if not facts.is_probed:
            return passive_entry(identity, facts, options)
        has_local_connection = getattr(self._connection, "transport", "") == "local"
        location = "host" if has_local_connection else locate_run(facts.boot)
        if location != "elsewhere":
            self.ledger.write("location", self.host, location)
        if facts.users.paused and not facts.awaits_manual_reboot:
            self.ledger.write("paused", self.host, readiness_timeouts(options))
        try:
            options = self._whole_options()
        except InvalidVariable as error:
            if self.playbook == ROLLOUT:
                raise
            return unassessed_entry(identity, options, error)
        entry = assess_host(self.remote, identity, facts, options)
        sent = self._spec_units()
        if sent and sent.warning:
            return entry._replace(keeps_mark=True, preview=entry.preview._replace(notes={NEEDS_SPEC: sent.warning}))
        if self.playbook == ROLLOUT and (warning := describe_bare_spec(self.variables)):
            return entry._replace(preview=entry.preview._replace(notes={NEEDS_SPEC: warning}))
        return entry

    def _step_probe(self) -> Result:
        """Probe a host outside the run, with the options of one in its pool and its own budget."""
        peer = self.ledger.read("peer", self.host)
        if peer is None:  # it has been assessed
            return {}
        peer_entry = self.ledger.entry(peer)
        may_be_canary = peer_entry.request.has_patch
        of_peer = Options(self.playbook, peer_entry.options)
        budget = self._budget_outside_run(peer, of_peer)
        options = replace(of_peer, given={**of_peer.subset(*PEER_OPTIONS), "max_unavailable": budget})
        facts = parse_facts(first_probe(self.remote, waits=not self._is_dry(options), health=may_be_canary))
        facts = forget_future_dates(self.remote, facts, replace(options, is_dry=True))  # its record is not ours to save
        identity = Identity.from_vars(self.host, self.variables.values["hostvars"][self.host], is_target=False)
        self.ledger.write("entry", self.host, passive_entry(identity, facts, options))
        return {}

    def _budget_outside_run(self, peer: str, of_peer: Options) -> str:
        """Return the host's max_unavailable. It cannot see a play's variable, so the peer's is its default."""
        hostvars = self.variables.values["hostvars"]
        own = hostvars[self.host]
        *own_names, shared_name = BY_OPTION["max_unavailable"].names(self.playbook)
        is_per_host = self.playbook in REBOOTING and any(name in hostvars[peer] for name in own_names)
        default = 1 if is_per_host else of_peer.pool.max_unavailable
        name = next((name for name in own_names if not is_empty(own.get(name))), shared_name)
        limit = own.get(name, default)
        try:
            parse_limit(limit, f"{name} of {self.host}")
        except ValueError as error:
            raise AnsibleActionFail(str(error)) from None
        return str(limit)

    def _step_plan(self) -> Result:
        """Plan the run and print its preview, or fail it if a precheck failed."""
        values = self.variables.values
        hosts = read_play_hosts(self.ledger)
        in_play = list(hosts.assessed)
        entries = [self.ledger.entry(host) for host in (*in_play, *self.ledger.read("others"))]
        entries += map(self._lost_entry, hosts.lost)
        for warning in describe_aliases(self.ledger, entries):
            Display().warning(warning)
        scope = Scope(**self.ledger.read("scope", ""), excluded=hosts.excluded)
        planned = plan_run(self.playbook, entries, scope, now=self.remote.clock(), check_mode=self._task.check_mode)
        plan = planned.plan
        if problems := describe_abort(plan):
            self.ledger.clear()
            return self._refuse(problems)
        plan.in_play = in_play
        plan.lease = {"run": secrets.token_hex(8), "holder": describe_run(self.playbook, values)}
        planned.save(self.ledger)
        lines = defuse_templates(planned.preview.lines)
        return {
            "lines": lines,
            **show(self._task, lines, planned.preview.first),
            "lease_hosts": planned.hosts_to_prepare,
            "outside": [host for marks in planned.marks.values() for host in marks.outside],
            "files": plan.files,
            "is_planned": not (planned.hosts_to_prepare and (plan.files or self.playbook == ROLLOUT)),
        }

    def _refuse(self, problems: list[Paragraph]) -> Result:
        if wants_brief_failure():
            first = next(problem for problem in problems if problem.text)
            cause = first._replace(text=first.text.partition("\n")[0]).line
            return {**show(self._task, defuse_templates(cause), for_people(problems)), "failed": True}
        return {"failed": True, "msg": defuse_templates(" ".join(for_programs(problems)))}

    def _lost_entry(self, host: str) -> Entry:
        """Return the entry of a host that an earlier play lost."""
        identity = Identity.from_vars(host, self.variables.values["hostvars"][host])
        return passive_entry(identity, Facts(), Options(self.playbook, {"max_unavailable": "100%"}))

    # The run

    def _step_lease(self) -> Result:
        """Prepare a host that stores its pool's lease, a replica of the pool's notes, or a canary's error."""
        entry = self.ledger.entry(self.host)
        self.link.lease["lock_timeout"] = VerificationOptions(entry.options).ready_timeout
        if take_lease(self.ledger, self.remote, entry.member):
            self._keep_lease()
        save_first_notes(self.ledger, self.remote, entry.member)
        fault = self.ledger.read("fault", self.host)
        if fault and not self.ledger.pool(entry.member.pool).is_displaced:
            save_fault(self.remote, parse_facts(self.remote.probe_without_lease(health=True)), **fault)
        return {}

    def _keep_lease(self) -> None:
        def set_lease(state: str) -> None:
            with suppress(Exception):  # the host may be rebooting, and the next renewal must still come
                RemoteHost(self.link).set_lease(state)
            _disconnect(self)

        self.link.narrator.close()
        _disconnect(self)
        start_keeper(self.ledger, self.host, set_lease)

    def _step_mark(self) -> Result:
        """Mark a host that the rollout intends to change, after replacing the settings that the site has given up."""
        entry = self.ledger.entry(self.host)
        is_displaced = self.ledger.pool(entry.member.pool).is_displaced
        if (entry.mark.superseded or entry.mark.omitted) and not is_displaced:
            self._pin_variables()
            supersede(self.ledger, self.remote, entry)
        if is_displaced or (entry.member.is_target and not entry.mark.units):
            return skipped("The rollout does not change this host.")
        mark_host(self.ledger, self.remote, entry)
        return {}

    def _step_maintain(self) -> Result:
        """Maintain the host, until it needs a task file or a recheck of other hosts."""
        options = self._whole_options()
        self.link.lease["lock_timeout"] = options.verification.ready_timeout
        runner = HostRunner(self.ledger, self.link, self.host, options, self._keep_lease)
        step = runner.advance(self._task_error(), set(self.variables.values["ansible_play_hosts"]))
        facts = {"bcd": self.link.facts} if self.link.facts else {}
        following = {"file": step.file, "rechecks": list(step.rechecks), "call": f"c{secrets.token_hex(8)}"}
        return {"changed": self.link.has_changed, **following, "ansible_facts": facts}

    def _task_error(self) -> str:
        """Return the error of the task file that the previous call asked for, or ""."""
        error = self.args.get("error") or {}
        previous = self.variables.values.get("bcd_step") or {}
        if not error or error["call"] != previous.get("call"):
            return ""
        return f"{error['task']}: {error['message']}" if error.get("task") else str(error["message"])

    def _step_recheck(self) -> Result:
        """Probe a changed host of the pool."""
        entry = self.ledger.entry(self.host)
        recheck_host(self.ledger, self.remote, entry, Options(self.playbook, entry.options))
        return {"changed": self.link.has_changed}

    # The end

    def _step_summarize(self) -> Result:
        """Return the summary and the statistics. Close the run unless a host has yet to fail or be cleaned up."""
        values = self.variables.values
        summary = self.ledger.summary()
        selects_units = self.playbook == ROLLOUT and bool(values.get(ONLY) or selection(values).skipped)
        now = self.remote.clock()
        next_steps = NextSteps(summary, typed_words(sys.argv, values), selects_units=selects_units, now=int(now))
        paragraphs = [*summarize(summary), *self._describe_excluded(), *map(Paragraph, next_steps.lines())]
        self.ledger.write("printed", "", [*self.ledger.read("preview"), *for_people(paragraphs)])
        errors = host_errors(summary, is_brief=wants_brief_failure())
        marked = hosts_to_unmark(self.ledger, summary)
        paused = left_paused(self.ledger, summary.plan)
        replicas = note_outcomes(self.ledger, summary, now)
        self.ledger.write("cleanup", "", {"marks": marked, "pauses": paused, "notes": replicas})
        lines = defuse_templates(for_programs(paragraphs))
        unmark = list(dict.fromkeys([*replicas, *marked, *paused]))
        is_closed = not unmark and (not errors or self._task.check_mode)
        data = {f"bcd_{self.playbook}": defuse_templates(complete_job_commands(summary.statistics()))}
        return {
            **(self._close(lines) if is_closed else {"msg": lines}),
            "is_closed": is_closed,
            "lines": lines,
            "unmark": defuse_templates(unmark),
            "errors": defuse_templates(errors),
            "ansible_stats": {"data": data, "per_host": False, "aggregate": False},
        }

    def _describe_excluded(self) -> list[Paragraph]:
        hosts = read_play_hosts(self.ledger).excluded
        head = f"Left out by the import's `when` ({len(hosts)}): {first_names(hosts)}"
        return [Paragraph(head, "Your playbook skips them until that condition is true.")] if hosts else []

    def _step_unmark(self) -> Result:
        """Save the pool's notes, remove a needless mark, and end an earlier run's pause on a host without work."""
        cleanup = self.ledger.read("cleanup")
        if self.host in cleanup["notes"]:
            save_notes(self.ledger, self.remote, self.ledger.entry(self.host).member)
        if self.host in cleanup["marks"]:
            problem = unmark_host(self.remote, self.ledger.entry(self.host).mark)
            if problem:
                Display().warning(f"{self.host}: converge still holds the rollout's change back. {problem}")
        if self.host not in cleanup["pauses"]:
            return {}
        if problem := problem_of(self.remote.restore_clients(self.ledger.read("paused", self.host), is_admitted=False)):
            return {"failed": True, "msg": defuse_templates(f"Cannot start {self.host}'s paused workloads: {problem}")}
        return {"changed": self.link.has_changed}

    def _step_close(self) -> Result:
        return self._close(self.args["lines"])

    def _close(self, lines: list[str]) -> Result:
        """Print the summary, and give up the leases."""
        shown = show(self._task, lines, self.ledger.read("printed"))
        dismiss_keepers(self.ledger)
        self.ledger.clear()
        return shown
