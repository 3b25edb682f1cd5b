# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action behind the playbooks rollout, reboot and reset. Each task names one of its steps."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from typing import Any

from ansible.errors import AnsibleActionFail
from ansible.utils.display import Display

from ..plugin_utils.ansible_internals.actions import load_action, remove_temporary_directory
from ..plugin_utils.ansible_internals.delegation import connect_to_delegate
from ..plugin_utils.fleet.discovery import as_role_discovery, needs_discovery
from ..plugin_utils.next_command import typed_words
from ..plugin_utils.node_spec.source import pin_node_spec, read_node_spec
from ..plugin_utils.roles.failure import wants_brief_failure
from ..plugin_utils.roles.maintenance_settings import SHARED
from ..plugin_utils.roles.names import check_names
from ..plugin_utils.roles.options import read_known_units, read_section_options
from ..plugin_utils.roles.tags import selection
from ..plugin_utils.roles.units import read_section, units_of_section
from ..plugin_utils.rollout import clients, turn
from ..plugin_utils.rollout.budget import parse_limit
from ..plugin_utils.rollout.control_plane import NEEDS_SPEC, SpecUnits, query_spec_units
from ..plugin_utils.rollout.entry import Entry, assess_host, first_probe, outside_entry, state_of
from ..plugin_utils.rollout.facts import Facts, parse_facts, published_facts
from ..plugin_utils.rollout.host_state import pools_of
from ..plugin_utils.rollout.keeper import dismiss_keepers, start_keeper
from ..plugin_utils.rollout.ledger import Ledger
from ..plugin_utils.rollout.link import ActionLink, describe_run
from ..plugin_utils.rollout.messages import without_repeats
from ..plugin_utils.rollout.operations import Operations, problem_of
from ..plugin_utils.rollout.options import Options, read_max_disruption, read_options
from ..plugin_utils.rollout.planning import plan_run
from ..plugin_utils.rollout.run import conclude
from ..plugin_utils.templates import as_data, defuse_templates
from ..plugin_utils.terminal.plain_lines import SHOWN_ABOVE, show
from ..plugin_utils.transport.action import PROGRAM_PASS, skipped
from ..plugin_utils.transport.request import Call
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables
from . import _section

Result = dict[str, Any]
POOL_OPTIONS = ("playbook", "max_unavailable", "dry_run", "kubernetes", "slurm", "ready_timeout")  # for outside hosts


def _disconnect(action: Any) -> None:
    """Leave nothing that a forked process or the next host of a loop would share.

    paramiko's connection does not survive a fork, and its plugin reuses one for every port of the same address.
    """
    remove_temporary_directory(action)  # Ansible would drop a host that does not answer its own attempt
    action.close_connection()


class ActionModule(_section.ActionModule):
    """Run the method _step_<step>. The steps share their results through the run's ledger, not through variables."""

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        self.args, self.ledger, self.playbook = dict(call.args), Ledger(), task_vars["bcd_playbook"]
        self.host = str(self.args.get("host") or task_vars["inventory_hostname"])
        if self._task.delegate_to:
            connect_to_delegate(self, task_vars, PROGRAM_PASS)
        self.variables = Variables(task_vars, self._templar)
        self.link = ActionLink(self, self.ledger, self.host, task_vars)
        self.link.playbook = self.playbook
        try:
            return {"changed": False, **getattr(self, f"_step_{self.args['step']}")()}
        finally:
            self.link.narrator.close()
            _disconnect(self)

    def _check_names(self, task_vars: Mapping[str, Any]) -> None:
        """The assessment checks them, so that one host's variable stops the whole run."""

    # For the link

    def close_connection(self) -> None:
        """Have the next command connect again."""
        if self._connection.connected:
            with suppress(Exception):  # as Ansible does
                self._connection.close()

    def run_module(self, call: Call, task_vars: dict[str, Any], check: bool) -> Any:
        """Return the result of a module, with `check` in check mode."""
        was_check, self._task.check_mode = self._task.check_mode, check or self._task.check_mode
        try:
            return self._execute(call, task_vars)
        finally:
            self._task.check_mode = was_check

    def run_section(self, options: dict[str, Any], task_vars: dict[str, Any]) -> Any:
        """Return the result of the action _section."""
        return self._run_with(options, task_vars)

    def reboot(self, options: dict[str, Any], task_vars: dict[str, Any]) -> Any:
        """Return the result of ansible.builtin.reboot."""
        action = load_action(self, "ansible.builtin.reboot", options)
        remove_temporary_directory(self)  # it may not survive the boot
        try:
            return action.run(task_vars=task_vars)
        finally:
            remove_temporary_directory(action)

    # Planning

    def _step_assess(self) -> Result:
        """Probe and assess one of the run's hosts."""
        place = {name: self.variables.get(name) for name in ("bcd_pool", "bcd_site")}
        place = {name: value for name, value in place.items() if value is not UNSET}
        ops, probed = Operations(self.link, []), {}
        try:
            for warning in check_names(self.variables, self._task.check_mode, self.playbook):
                Display().warning(warning)
            options = read_options(self.variables, False, self.playbook)
            labels = "bcd_pool" in place and needs_discovery(self.variables)
            is_dry = self._task.check_mode or options.dry_run
            health = self.playbook != "rollout"
            probed = dict(first_probe(ops, not is_dry, labels=labels, health=health, **clients.selection(options)))
            self.ledger.write("labels", self.host, published_facts(probed) if labels else {})
            entry = self._assess(ops, parse_facts(probed), place, options)
        except InvalidVariable as error:
            options = Options(playbook=self.playbook)
            entry = Entry(state_of(self.host, parse_facts(probed), place, True, options), problem=error.message)
        if parse_facts(probed).paused:
            self.ledger.write("paused", self.host, clients.patience(options))
        self.ledger.write("entry", self.host, entry)
        self.ledger.write("options", self.host, {name: getattr(options, name) for name in POOL_OPTIONS})
        return {"ansible_facts": self._facts(published_facts(probed))}

    def _assess(self, ops: Operations, facts: Facts, place: Mapping[str, Any], options: Options) -> Entry:
        try:
            whole = self._options() if facts.is_probed else options
        except InvalidVariable as error:
            if self.playbook == "rollout":
                raise
            return Entry(
                state_of(self.host, Facts(failure=error.message), place, True, options), is_dry=options.dry_run
            )
        entry = assess_host(ops, self.host, facts, place, whole)
        sent = self._spec_units()
        if sent and sent.warning:
            return entry._replace(keeps_mark=True, notes={**entry.notes, NEEDS_SPEC: sent.warning})
        return entry._replace(keeps_mark=not whole.has_section)

    def _options(self) -> Options:
        """Return the host's options, with what its section means for them. Raises InvalidVariable."""
        if pinned := pin_node_spec(self.variables, self.ledger.path("node-spec", self.host)):
            self.variables = self.variables.extended(pinned)
            self.link.variables = dict(self.variables.values)
        if facts := self.ledger.read("labels", self.host):  # the units of a FleetConfig may depend on them
            found = as_data(as_role_discovery({"bcd": facts}))
            known = {**self.variables.values.get("ansible_facts", {}), **found}
            self.variables = self.variables.extended({**found, "ansible_facts": known})
            self.link.variables = dict(self.variables.values)
        if self.playbook == "rollout" and self.args["step"] == "assess":
            self.ledger.write("spec-units", self.host, query_spec_units(self.link, self.variables))
        if sent := self._spec_units():
            options = sent.options(self.variables)
        else:
            options = read_options(self.variables, self.playbook == "rollout", self.playbook)
        if options.request:  # a template of the date may change during the run
            options = options._replace(request=self.ledger.read("request", self.host) or options.request)
            self.ledger.write("request", self.host, options.request)
        if self.playbook == "reboot":  # the plan after the reboot needs these variables
            spec = read_node_spec(self.variables)
            if spec and spec.is_signed and not spec.host:
                raise InvalidVariable("The signed NodeSpec has no host section to verify. Sign one that has it.")
            section = read_section(self.variables)
            units_of_section(section)
            read_section_options(self.variables, self.OPTIONS.keys() - {"units", "generation", "only"}, selection({}))
            known_units = read_known_units(self.variables)
            self.link.known = known_units if isinstance(known_units, list) else []
            options = options._replace(has_section=bool(section))
        is_local = getattr(self._connection, "transport", "") == "local"
        return options._replace(is_local=is_local, max_disruption=read_max_disruption(self.variables))

    def _spec_units(self) -> SpecUnits | None:
        fields = self.ledger.read("spec-units", self.host)
        return SpecUnits(**fields) if fields else None

    def _facts(self, facts: Mapping[str, Any]) -> Result:
        """Return the facts that host_info would set, for the user's own tasks."""
        if not facts:
            return {}
        return as_role_discovery({"bcd": facts}) if "labels" in facts else {"bcd": facts}

    def _step_others(self) -> Result:
        """Return the hosts outside the run that count towards the budget of a pool with work to do."""
        values = self.variables.values
        targets = values["ansible_play_hosts_all"]
        entries = [turn.entry_of(self.ledger, host) for host in values["ansible_play_hosts"]]
        first = {entry.state.pool: entry.state.host for entry in reversed(entries)}
        wanted = {entry.state.pool for entry in entries if entry.state.has_work or entry.is_marked}
        inside, named = set(targets), set(self.args["named"])
        others = pools_of(
            [host for host in values["groups"]["all"] if host not in inside] if wanted else (), values["hostvars"]
        )
        hosts = [host for host, pool in others.items() if pool in wanted and (pool or host in named)]
        for host in hosts:
            self.ledger.write("peer", host, first[others[host]])
        return {"hosts": hosts}

    def _step_probe(self) -> Result:
        """Probe a host outside the run, with the options of one in its pool and its own budget."""
        peer, hostvars = self.ledger.read("peer", self.host), self.variables.values["hostvars"]
        options = Options(**self.ledger.read("options", peer))
        name, own = options.variable("max_unavailable"), hostvars[self.host]
        default = 1 if self.playbook == "reboot" and name in hostvars[peer] else options.max_unavailable
        if name not in own:
            name = f"{SHARED}max_unavailable"
        limit = own.get(name, default)
        try:
            parse_limit(limit, f"{name} of {self.host}")
        except ValueError as error:
            raise AnsibleActionFail(str(error)) from None
        probed = first_probe(Operations(self.link, []), not (self._task.check_mode or options.dry_run))
        entry = outside_entry(self.host, parse_facts(probed), own, options._replace(max_unavailable=str(limit)))
        self.ledger.write("entry", self.host, entry)
        return {}

    def _step_plan(self) -> Result:
        """Plan the run and print its preview, or fail it if a precheck failed."""
        values = self.variables.values
        in_play = list(values["ansible_play_hosts"])
        entries = [turn.entry_of(self.ledger, host) for host in (*in_play, *self.args["others"])]
        entries += map(self._lost_entry, sorted({*values["ansible_play_hosts_all"]} - {*in_play}))
        plan, pools = plan_run(self.playbook, entries, self._task.check_mode)
        if plan.problems:
            self.ledger.clear()
            checked = {entry.state.host for entry in entries if not entry.problem}
            broken = [f"{host}: {why}" for host, why in plan.failed.items() if host in checked]
            return self._refuse(["No host was changed.", *plan.problems, *broken, "Fix that, and run again."])
        plan.in_play = in_play
        plan.lease = {"run": secrets.token_hex(8), "holder": describe_run(self.playbook, values)}
        self.ledger.write("plan", "", asdict(plan))
        for pool in pools:
            self.ledger.write("pool", pool.name, vars(pool))
        anchors = [] if plan.dry else [host for pool in pools for host in pool.anchors]
        outside = [host for pool in pools for host in pool.outside]
        lines = defuse_templates(plan.lines)
        return {
            "lines": lines,
            **show(self._task, lines, without_repeats(plan)),
            "anchors": anchors,
            "outside": outside,
            "files": plan.files,
        }

    def _refuse(self, lines: list[str]) -> Result:
        if wants_brief_failure():
            return {**show(self._task, SHOWN_ABOVE, lines), "failed": True}
        return {"failed": True, "msg": defuse_templates(" ".join(lines))}

    def _lost_entry(self, host: str) -> Entry:
        """Return the entry of a host that an earlier play lost."""
        options = Options(playbook=self.playbook, max_unavailable="100%")
        return Entry(state_of(host, Facts(), self.variables.values["hostvars"][host], True, options))

    # The run

    def _step_lease(self) -> Result:
        """Take a pool's lease on one of its anchors, for the rest of the run."""
        self.link.lease["patience"] = (self.ledger.read("options", self.host) or {}).get("ready_timeout", 0)
        if turn.take_lease(self.ledger, self.link, self.host):
            self._keep_lease()
        return {}

    def _keep_lease(self) -> None:
        def set_lease(state: str) -> None:
            with suppress(Exception):  # the host may be rebooting, and the next renewal must still come
                self.link.module("_maintenance", {"lease": state})
            _disconnect(self)

        self.link.narrator.close()
        _disconnect(self)
        start_keeper(self.ledger, self.host, set_lease)

    def _step_mark(self) -> Result:
        """Mark a host that the rollout intends to change, after replacing the settings that the site has given up."""
        entry = turn.entry_of(self.ledger, self.host)
        pool = self.ledger.pool(entry.state.pool)
        if (entry.superseded or entry.omitted) and not pool.is_displaced:
            self._options()  # which gives the link the section's variables
            turn.supersede(self.ledger, self.link, self.host)
        if pool.is_displaced or self.host not in (*pool.marked, *pool.outside):
            return skipped("The rollout does not change this host.")
        turn.mark(self.ledger, self.link, self.host)
        return {}

    def _step_turn(self) -> Result:
        """Take the host through its turn, up to a task file or a visit to other hosts."""
        options = self._options()
        self.link.lease["patience"] = options.ready_timeout
        own = turn.Turn(self.ledger, self.link, self.host, options, self._keep_lease)
        error, last = self.args.get("error") or {}, self.variables.values.get("bcd_step") or {}
        message = str(error["message"]) if error and error["call"] == last.get("call") else ""
        if message and error.get("task"):
            message = f"{error['task']}: {message}"
        step = own.advance(message, set(self.variables.values["ansible_play_hosts"]))
        facts = {"bcd": self.link.facts} if self.link.facts else {}
        following = {"file": step.file, "visits": list(step.visits), "call": f"c{secrets.token_hex(8)}"}
        return {"changed": self.link.has_changed, **following, "ansible_facts": facts}

    def _step_visit(self) -> Result:
        """Probe a changed host of the pool."""
        turn.visit(self.ledger, self.link, self.host)
        return {"changed": self.link.has_changed}

    # The end

    def _step_summarize(self) -> Result:
        """Return the summary and publish the statistics."""
        values = self.variables.values
        end = conclude(self.ledger, values.get("ansible_limit") or "", typed_words(sys.argv, values))
        stats = {
            "data": {f"bcd_{self.playbook}": defuse_templates(end.summary.stats)},
            "per_host": False,
            "aggregate": False,
        }
        paused = clients.left_paused(self.ledger)
        self.ledger.write("leftovers", "", {"marks": end.unmark, "pauses": paused})
        return {
            "lines": defuse_templates(end.summary.lines),
            "unmark": defuse_templates(list(dict.fromkeys([*end.unmark, *paused]))),
            "errors": defuse_templates(end.summary.brief_errors if wants_brief_failure() else end.summary.errors),
            "ansible_stats": stats,
        }

    def _step_unmark(self) -> Result:
        """Remove the marks that are no longer needed, and end an earlier run's pause on a host that had no turn."""
        leftovers = self.ledger.read("leftovers")
        if self.host in leftovers["marks"]:
            self._unmark()
        if self.host not in leftovers["pauses"]:
            return {}
        given = {"lease": "read", "clients": "restore", **self.ledger.read("paused", self.host)}
        if problem := problem_of(self.link.module("_maintenance", given)):
            return {"failed": True, "msg": defuse_templates(f"Cannot restore {self.host}'s GPU clients: {problem}")}
        return {"changed": self.link.has_changed}

    def _unmark(self) -> None:
        entry = turn.entry_of(self.ledger, self.host)
        # Without marks of this run's own, the host has another host's or an earlier run's, and none stays.
        given = {"units": dict.fromkeys(entry.lasting_marks)} if entry.marks else {}
        if problem := problem_of(self.link.module("rollout_state", {"state": "unplanned", **given})):
            Display().warning(f"{self.host}: converge still holds the rollout's change back. {problem}")

    def _step_close(self) -> Result:
        """Print the summary, and give up the leases."""
        shown = show(self._task, self.args["lines"], self.args["lines"])
        dismiss_keepers(self.ledger)
        self.ledger.clear()
        return shown
