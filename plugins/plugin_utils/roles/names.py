# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find misspelt bcd_* variables, which Ansible would ignore in silence. A misspelt dry run would change hosts."""

from __future__ import annotations

import re
from difflib import SequenceMatcher, get_close_matches
from functools import cache
from pathlib import Path

from .variables import UNSET, InvalidVariable, Variables, is_empty

COLLECTION = Path(__file__).parents[3]
MAINTENANCE = """dry_run max_unavailable slurm wait_for_jobs job_timeout drain_timeout slurm_timeout ready_timeout
    pause_services pause_containers fail_on_skipped ignore_lost verify_gpus drain_tasks verify_tasks resume_tasks"""
# The variables that a user sets, by prefix. A test compares them with the manual of each release.
INPUTS = {
    "bcd": "hosts labels pool site class adopt_file",
    "bcd_agent": "state",
    "bcd_awx": """api approval_timeout become credentials delay drift drift_enabled extra_vars fleet forks image name
        organization password playbooks project_branch project_credential project_url rollout root_credentials slices
        token url username validate_certs wait""",
    "bcd_config": """allow_non_cdi allowed_clusters allowed_kernel_arguments allowed_sources allowed_sysctls
        authorized_keys command_roots condition_events cryptography_package health host_units kubelet_kubeconfig
        kubelet_node_name kubelet_root_dir kubelet_runtime_socket members metrics_directory no_proxy proxy python
        signing_key""",
    "bcd_converge": """allow_older_generation fail_on force_leave generation ignore_rollout join_token keep_units known
        label max_disruption mode node_id only overrides secrets signed_spec site units wire_units""",
    "bcd_device_plugin": "api gpu_resource kubelet_services mig_resource slot_resource state",
    "bcd_devices": """allow_older_generation assignments events_ca_path events_headers events_url fail_on generation
        instances max_cdi_version max_disruption node_id passthrough signed_spec signing_key slot_count""",
    "bcd_doctor": "capture_dir fail_on",
    "bcd_enroll": "agent helper",
    "bcd_fleet": "discovery",
    "bcd_health": "clear expected_gpus fail_on",
    "bcd_helper": "state",
    "bcd_program": "python",
    "bcd_reboot": f"""{MAINTENANCE} again canary cordon drain if_needed ignore_processes patch_tasks request soak
        ignore_cdi_specs timeout with_holds without_driver""",
    "bcd_report": "dir keep",
    "bcd_reset": f"{MAINTENANCE} kubernetes allow_reboot gpus ignore_containers",
    "bcd_rollout": f"""{MAINTENANCE} kubernetes canary ignore_cdi_specs ignore_processes remove_units retry
        rollback rollback_signed_spec soak""",
    "bcd_verify": """dcgm_level dcgm_timeout expected_gpus expected_rdma_ports expected_rdma_rate fail_on require skip
        timeout""",
}
# Those that plugins set: inventory variables, facts, and the statistics that AWX passes to a workflow's next job.
OUTPUTS = """converge_join_token_ref converge_reboot_required converge_started converge_status devices_status discovery
    fleet_export fleet_labels fleet_sources fleet_summary layout_waits planning pool_config profile_config program_pass
    reboot report reset rollout run step task_error"""
FILTER_INPUTS = "assessment before reboot_outcome rollout_options way_back"  # the released filters read them
SETTABLE = frozenset(f"{prefix}_{name}" for prefix, names in INPUTS.items() for name in names.split())
KNOWN = SETTABLE | {f"bcd_{name}" for name in (*OUTPUTS.split(), *FILTER_INPUTS.split())}

OURS = re.compile(r"(?i:bcd)[-_.A-Z]")
# For a name in lower case and without separators.
MEANS_DRY_RUN = re.compile(
    r"bcd(?:rollout|reboot|reset|converge)?(?:is)?"
    r"(?:dry.*|.*dryrun.*|(?:check|noop|plan|pretend|preview|simulate|test|whatif)(?:mode|only|run)?)"
)
TRUE, FALSE = ("true", "yes", "on", "1"), ("false", "no", "off", "0", "n", "f")


def check_names(variables: Variables, playbook: str) -> list[str]:
    """Return warnings about unknown variables, in the same words for every host.

    Raise InvalidVariable if one seems to ask for a dry run that `playbook` would not make.
    """
    right, warnings = f"bcd_{playbook}_dry_run", []
    for name in sorted(name for name in map(str, variables.values) if OURS.match(name) or "dry" in name.lower()):
        is_other_dry_run = name in KNOWN and name.endswith("_dry_run") and name != right
        if not is_other_dry_run and (name in KNOWN or name in _private_names()):
            continue
        if not OURS.match(name) and right in variables.values:  # a site's own variable, which may feed ours
            continue
        if _is_near_miss(name, right) and not _is_false(variables, name):
            problem = f"The {playbook} playbook ignores {name}."
            if not (variables.values.get("ansible_check_mode") or str(variables.get(right)).lower() in TRUE):
                raise InvalidVariable(
                    f"{problem} For a dry run, set {right}=true or use --check. To change the hosts, unset {name} or "
                    "set it to false."
                )
            warnings.append(f"{problem} Did you mean {right}?")
        elif OURS.match(name) and not is_other_dry_run:
            meant = [right] if _is_near_miss(name, right) else get_close_matches(name.lower(), SETTABLE, 1, 0.8)
            warnings.append(f"Unknown variable {name} is ignored." + "".join(f" Did you mean {it}?" for it in meant))
    return warnings


def _is_near_miss(name: str, right: str) -> bool:
    letters, wanted = (re.sub(r"[^a-z]", "", it.lower()) for it in (name, right))
    is_typo = letters == wanted.removeprefix("bcd") or SequenceMatcher(None, letters, wanted).ratio() >= 0.9
    return is_typo or MEANS_DRY_RUN.fullmatch(letters) is not None


def _is_false(variables: Variables, name: str) -> bool:
    try:
        value = variables.get(name)
    except InvalidVariable:
        return False
    return value is UNSET or is_empty(value) or str(value).lower() in FALSE


@cache
def _private_names() -> frozenset[str]:
    """Return the names in the collection's playbooks and roles, which register and set many of their own."""
    paths = (path for folder in ("playbooks", "roles") for path in (COLLECTION / folder).rglob("*.yml"))
    text = "\n".join(path.read_text(encoding="utf-8") for path in paths)
    return frozenset(re.findall(r"bcd_\w+", text))
