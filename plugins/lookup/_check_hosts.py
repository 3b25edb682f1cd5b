# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private lookup _check_hosts."""

from __future__ import annotations

DOCUMENTATION = r"""
name: _check_hosts
short_description: Return a play's hosts, or fail if it would silently leave out hosts or ignore input
version_added: 1.1.0
description:
  - Private to this collection's playbooks, which call it once with their name, in a play's C(hosts).
  - Fails if a FleetConfig among the inventory sources was not read, or if the extra variable C(bcd_hosts) names a
    group or host that does not exist. Warns of variables that AWX kept after they were deleted from the project.
  - Warns if the playbook would ignore a unit's tag, or a variable in the project's C(group_vars) or C(host_vars). Fails
    instead if the run would then change hosts. The same goes for a value of C(-e) that Ansible has cut at a space.
  - For C(uninstall), also fails unless C(bcd_hosts) or C(--limit) names the hosts.
  - If the playbook is imported under a C(when), the hosts for which that is false come last. If it is false for all,
    only a problem of the inventory or of C(bcd_hosts) fails the run.
options:
  _terms:
    description: The playbook's name.
    type: str
    required: true
  hosts:
    description: The play's host pattern. By default it is C(bcd_hosts), or else V(all).
    type: raw
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Converge the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'converge') }}"
"""

RETURN = r"""
_raw:
  description: The value for C(hosts).
  type: list
  elements: raw
"""

import os
from typing import Any

from ansible import context
from ansible.errors import AnsibleLookupError
from ansible.plugins.loader import filter_loader, lookup_loader
from ansible.plugins.lookup import LookupBase
from ansible.utils.display import Display
from ansible.utils.vars import load_extra_vars

from ..plugin_utils.ansible_internals.import_conditions import excludes_all_hosts, order_hosts
from ..plugin_utils.command_line import LEFT_OVER
from ..plugin_utils.fleet.launch import (
    PATTERN,
    awx_variables,
    has_own_vars,
    pattern_error,
    stale_variables_warning,
    unread_fleet_error,
)
from ..plugin_utils.play_hosts import NO_HOSTS
from ..plugin_utils.roles.cut_values import describe_cut_values
from ..plugin_utils.roles.tags import find_ignored_run_tag, find_ignored_skip_tag, is_selected
from ..plugin_utils.site_playbooks import READ_ONLY, Route, find_routes, shipped_playbook
from ..plugin_utils.variables import UNSET, InvalidVariable, Variables

NOT_NAMED = f"This playbook needs its hosts named. Set a limit, or the extra variable {PATTERN}, which may be all."
PREVIEWS = ("check", "listhosts", "listtags", "listtasks")  # the options with which a run changes nothing


class LookupModule(LookupBase):
    """Check the inventory, the host pattern, the tags and the project of a play."""

    def run(self, terms: list[str], variables: Any = None, **kwargs: Any) -> list[Any]:
        """Return the play's hosts, or raise."""
        playbook = terms[0]
        filter_loader.get("default")  # loads Ansible's filters before it forks, and not in each worker
        try:
            pattern = Variables(variables, self._templar).get(PATTERN)
        except InvalidVariable as error:
            raise AnsibleLookupError(error.message) from None
        shared = awx_variables(variables)
        _report(unread_fleet_error(variables), is_fatal=True)
        # A site's playbook may import ours for a group that some of its inventories lack, as is usual in Ansible.
        if PATTERN in load_extra_vars(self._loader):
            _report(pattern_error(pattern, variables, shared), is_fatal=True)
        _report(stale_variables_warning(shared), is_fatal=False)
        named = "all" if pattern is UNSET else pattern
        try:
            self._check_playbook(playbook, pattern, variables, shared)
        except AnsibleLookupError:
            if excludes_all_hosts(named):
                return [NO_HOSTS]
            raise
        return [order_hosts(kwargs.get("hosts", named))]

    def _check_playbook(self, playbook: str, pattern: Any, variables: Any, shared: Any) -> None:
        """Check what matters only if the playbook runs on a host."""
        if context.CLIARGS.get("syntax"):
            return
        if playbook == "uninstall" and pattern is UNSET and not variables.get("ansible_limit"):
            _report(NOT_NAMED, is_fatal=True)

        arguments = context.CLIARGS.get("args") or ()
        routes = find_routes(arguments, playbook)
        may_stop = playbook not in READ_ONLY and not any(map(context.CLIARGS.get, PREVIEWS))
        is_alone = shipped_playbook(arguments) == playbook  # otherwise another play may obey the tags
        if any("never" not in route.tags for route in routes):
            ignored = find_ignored_run_tag(playbook, variables, is_alone=is_alone)
            _report(ignored.message, is_fatal=may_stop and ignored.is_harmful)
        for route in routes:
            if is_selected(playbook, route.tags, variables):
                ignored = find_ignored_skip_tag(playbook, variables, is_alone=is_alone)
                _report(ignored.message, is_fatal=may_stop and ignored.is_harmful)
                _check_cut_values(playbook, variables, may_stop=may_stop)
                self._check_project(playbook, route, pattern, variables, shared, may_stop=may_stop)

    def _check_project(
        self, playbook: str, route: Route, pattern: Any, variables: Any, shared: Any, *, may_stop: bool
    ) -> None:
        """Check the folders of the importing playbooks, or the working directory if ours was typed."""
        for folder in sorted(set(route.folders) or {os.getcwd()}):
            if has_own_vars(folder, variables):
                from ..plugin_utils.roles.project_vars import Project

                project = Project(folder, self._loader, Variables(variables, self._templar), shared)
                missed = project.find_missed(playbook, route, self._hosts(pattern, variables))
                _report(missed.message, is_fatal=may_stop and missed.is_harmful)

    def _hosts(self, pattern: Any, variables: Any) -> list[str]:
        """Return the play's hosts. Until its pattern is rendered, Ansible lists all that --limit allows."""
        hosts = set(variables["ansible_play_hosts_all"])
        if pattern is not UNSET:
            hosts &= set(lookup_loader.get("inventory_hostnames", self._loader).run(pattern, variables))
        return sorted(hosts)


def _check_cut_values(playbook: str, variables: Any, *, may_stop: bool) -> None:
    if LEFT_OVER not in variables:
        return
    from ..plugin_utils.roles.playbook_inputs import is_dry_run, variables_read  # which loads the NodeSpec's parser

    names = {PATTERN, *variables_read(playbook, variables)}
    _report(describe_cut_values(names, variables), is_fatal=may_stop and not is_dry_run(playbook, variables))


def _report(problem: str, *, is_fatal: bool) -> None:
    if problem and is_fatal:
        raise AnsibleLookupError(problem)
    if problem:
        Display().warning(problem)
