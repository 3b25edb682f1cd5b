# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The public plugins that are gone. test_interface.py compares them with each release since 1.7.0."""

from __future__ import annotations

NO_SUCCESSOR = "no successor"

# By kind and name, the words with which a tombstone names the successor
REMOVED = {
    "module": {
        "host_gather": "adopt",
        "host_intent": "host_plan",
        "host_reapply": "reboot",
        "save_inventory": "adopt",
        "save_report": "status",
    },
    "filter": {
        **{f"reboot_{name}": "bcd.reboot." for name in ("elsewhere", "end", "plan", "stays_up", "turns")},
        **{f"rollout_{name}": "bcd.rollout." for name in ("assess", "obstacle", "pass", "plan", "report")},
        "awx_problem": "awx_setup",
        "awx_step": "awx_setup",
        "fleet_report": "bcd_report_dir",
        "fleet_report_page": "bcd_report_dir",
        "from_host_section": "as wire_units",
        "hosts_that_hold": "bcd.converge.",
        "layout_waits": "host_section",
        "plan_verdict": "bcd.plan.",
        "signed_body": "converge_units",
        "to_host_section": "as units",
        "unit_tags": NO_SUCCESSOR,
    },
    "lookup": {
        "check_vars": NO_SUCCESSOR,
        "program": "bcd_program",
        "role_var": "converge_units",
        "rollout_options": "bcd.rollout.",
    },
}
# Private now, but their names still resolve: the inventories that AWX has synced contain them.
REDIRECTED = {("filter", "host_units"), ("lookup", "host_labels")}
