# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find misspelt bcd_* variables, which Ansible would ignore in silence. A misspelt dry run would change hosts."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from functools import cache
from pathlib import Path

from ansible.parsing.dataloader import DataLoader
from ansible.utils.vars import load_extra_vars

from ..layer_names import LAYER_PREFIX, OVERRIDES, is_layer, layer_names
from ..variables import UNSET, InvalidVariable, Variables, is_empty
from .maintenance_settings import ALL, BY_OPTION, OWN_NAMES, SETTINGS, SHARED, SHARED_NAMES

COLLECTION = Path(__file__).parents[3]
# The variables that a user sets, by prefix. A test compares them with the manual of each release.
INPUTS = {
    "bcd": "hosts labels pool site class adopt_file ignore_project_vars writer",
    "bcd_agent": "state",
    "bcd_awx": """api approval_timeout become credentials delay drift drift_enabled extra_vars fleet forks image name
        node_specs organization password playbooks project_branch project_credential project_url rollout
        root_credentials slices token url username validate_certs wait""",
    "bcd_config": """allow_non_cdi allowed_clusters allowed_kernel_arguments allowed_sources allowed_sysctls
        authorized_keys command_roots condition_events cryptography_package env_file_group health host_units
        kubelet_kubeconfig kubelet_node_name kubelet_root_dir kubelet_runtime_socket members metrics_directory no_proxy
        proxy python signing_key join_pin join_record""",
    "bcd_converge": """allow_older_generation fail_on force_leave generation ignore_rollout join_token keep_units known
        label max_disruption node_id only overrides secrets signed_spec site spare_driver take_over target
        units wire_units""",
    "bcd_device_plugin": "api gpu_resource grpcio_package kubelet_services mig_resource slot_resource state",
    "bcd_devices": """allow_older_generation assignments events_ca_path events_headers events_url exclusive fail_on
        generation ignore_rollout instances max_cdi_version node_id passthrough signed_spec signing_key
        slot_count state take_over""",
    "bcd_doctor": "capture_dir fail_on",
    "bcd_enroll": "agent helper",
    "bcd_fleet": "discovery",
    "bcd_health": "clear expected_gpus fail_on",
    "bcd_helper": "state",
    "bcd_node": "spec_complete spec_dir spec_file status_dir",
    "bcd_node_specs": "base64",
    "bcd_program": "python",
    "bcd_report": "dir keep",
    "bcd_rollout": "rollback_signed_spec",
    "bcd_uninstall": "",
    "bcd_verify": """dcgm_level dcgm_timeout expected_gpus expected_rdma_ports expected_rdma_rate fail_on require skip
        timeout""",
}
# Those that plugins set: inventory variables, facts, and the statistics that AWX passes to a workflow's next job.
OUTPUTS = """converge_before_devices converge_join_token_ref converge_reboot_required converge_started converge_status
    devices_status discovery fleet_export fleet_labels fleet_sources fleet_summary layout_waits pool_config
    profile_config program_pass node_statuses patch reboot report reset rollout run step task_error"""
SETTABLE = OWN_NAMES | SHARED_NAMES | {f"{prefix}_{name}" for prefix, names in INPUTS.items() for name in names.split()}
KNOWN = SETTABLE | {f"bcd_{name}" for name in OUTPUTS.split()}

OURS = re.compile(r"(?i:bcd|bdc)[-_.A-Z]")
# The playbooks without a dry run of their own, and the roles, have only check mode.
MISSING_DRY_RUNS = tuple(name for name in (f"{prefix}_dry_run" for prefix in INPUTS) if name not in SETTABLE)
MAINTENANCE_DRY_RUNS = sorted(name for name in SETTABLE if name.endswith("_dry_run"))
DRY_RUN_SYNONYM = r"(?:check|noop|plan|pretend|preview|simulate|test|whatif)(?:mode|only|run)?"
SITE_FLAGS = re.compile(r"bcd_(check|plan|simulate|test\w*)")  # as likely to switch a site's own tasks on
PATCH_PREFIX = "bcd_patch_"
ONLY_OF_PATCH = [setting.own_name("patch") for setting in SETTINGS if len(setting.names("patch")) == 1]
TARGET = "bcd_converge_target"
NODE_SPECS = ("bcd_node_spec_dir", "bcd_node_spec_file", "bcd_node_spec_complete")
TRUE = ("true", "yes", "on", "1", "y", "t")
FALSE = ("false", "no", "off", "0", "n", "f")


def check_names(variables: Variables, is_dry: bool, playbook: str = "") -> list[str]:
    """Return warnings about misspelt variables, in the same words for every host and task.

    Raise InvalidVariable if one seems to ask for a dry run, but the run would change the host. `playbook` is rollout,
    patch, reboot or reset, which have a variable for a dry run, and otherwise empty.
    """
    warnings = []
    for name in sorted(name for name in map(str, variables.values) if OURS.match(name) or "dry" in name.lower()):
        if is_layer(name):
            continue
        if _asks_for_dry_run(variables, name, playbook):
            warnings.append(_require_dry_run(variables, name, is_dry, playbook))
        elif OURS.match(name) and name not in KNOWN and not _is_in_use(variables, name):
            if playbook:
                _refuse_lost_setting(variables, name, playbook)
            if not is_dry:
                _refuse_lost_input(variables, name)
            warnings.append(_describe_unknown(name, playbook))
    return [warning for warning in warnings if warning]


def refuse_maintenance_dry_run(variables: Variables) -> None:
    """Raise InvalidVariable if a dry run of maintenance is set for a run that has none and would change the host.

    An inventory may keep one playbook's own variable true as a safety catch, so that counts only as an extra variable.
    """
    if "bcd_playbook" in variables.values:  # a site's task within maintenance, which has decided that the run is real
        return
    for name in MAINTENANCE_DRY_RUNS:
        if _is_true(variables, name) and (name == "bcd_maintenance_dry_run" or name in load_extra_vars(DataLoader())):
            raise InvalidVariable(
                f"{name} applies only to the playbooks rollout, patch, reboot and reset. For a dry run, use --check. "
                f"To change the hosts, unset it or pass the extra variable {name}=false."
            )


def _is_true(variables: Variables, name: str) -> bool:
    try:
        return str(variables.get(name)).lower() in TRUE
    except InvalidVariable:  # its template may need variables that only maintenance gets
        return False


def check_patch_names(variables: Variables) -> None:
    """Raise InvalidVariable for a setting that the playbook patch would ignore, such as bcd_patch_windows."""
    own = [known for known in OWN_NAMES if known.startswith(PATCH_PREFIX)]
    for name in sorted(name for name in map(str, variables.values) if OURS.match(name) and name not in KNOWN):
        if is_layer(name) or is_empty(variables.values[name]) or _is_in_use(variables, name):
            continue
        if name.startswith(PATCH_PREFIX) or _is_typo(name, ONLY_OF_PATCH):
            like_reboot = name.replace(PATCH_PREFIX, "bcd_reboot_")
            meant = [it.own_name("patch") for it in SETTINGS if like_reboot in it.names("patch")]
            raise _unknown_setting(name, meant or get_close_matches(name, own, 1, 0.8) or ONLY_OF_PATCH)


def _asks_for_dry_run(variables: Variables, name: str, playbook: str) -> bool:
    if isinstance(variables.values[name], Mapping) or not _resembles_dry_run(name, playbook):
        return False
    has_own_switch = any(switch in variables.values for switch in _dry_run_names(playbook)[:-1])
    if has_own_switch and not OURS.match(name):  # the site's own, which may feed ours
        return False
    try:
        value = variables.get(name)
    except InvalidVariable:
        return True
    if re.search(DRY_RUN_SYNONYM, name.lower()):  # a site may keep anything in bcd_plan or bcd_test
        return str(value).lower() in TRUE
    return not (value is UNSET or is_empty(value) or str(value).lower() in FALSE)


def _dry_run_names(playbook: str) -> list[str]:
    return BY_OPTION["dry_run"].names(playbook)


def _resembles_dry_run(name: str, playbook: str) -> bool:
    letters = _letters(name)
    if name in KNOWN:
        return bool(playbook) and name.endswith("_dry_run") and name not in _dry_run_names(playbook)
    if playbook:
        owners = ("patch", "reboot") if playbook == "patch" else (playbook,)
        prefixes = "rollout|patch|reboot|reset|maintenance|converge"
        pattern = rf"({'|'.join(owners)})dryrun|bcd.*dryrun.*|bcd({prefixes})?(is)?(dry.*|{DRY_RUN_SYNONYM})"
        return bool(re.fullmatch(pattern, letters)) or _is_typo(name, [f"bcd_{owner}_dry_run" for owner in owners])
    if not OURS.match(name) or SITE_FLAGS.fullmatch(name):
        return False
    pattern = rf"bcd(converge|devices|enroll|uninstall)?(is)?(dry|dryrun(mode|only|enabled)?|{DRY_RUN_SYNONYM})"
    return bool(re.fullmatch(pattern, letters)) or _is_typo(name, MISSING_DRY_RUNS)


def _letters(name: str) -> str:
    return re.sub(r"[^a-z]", "", name.lower())


def _is_typo(name: str, candidates: Iterable[str]) -> bool:
    """Return whether the name is one of the candidates, give or take a letter."""
    letters = _letters(name)
    of_like_length = [other for other in map(_letters, candidates) if abs(len(other) - len(letters)) <= 1]
    return bool(get_close_matches(letters, of_like_length, 1, 0.88))


def _require_dry_run(variables: Variables, name: str, is_dry: bool, playbook: str) -> str:
    """Return a warning if the run is dry for another reason. Otherwise raise InvalidVariable."""
    override = f"To change the hosts, unset {name} or set it to false."
    if not playbook:
        problem = f"Unknown variable {name}. For a dry run, use --check."
        if is_dry:
            return problem
        raise InvalidVariable(f"{problem} {override}")
    right = f"bcd_{playbook}_dry_run"
    problem = f"The {playbook} playbook ignores {name}."
    decisive = next((it for it in _dry_run_names(playbook) if it in variables.values), right)
    if is_dry or str(variables.get(decisive)).lower() in TRUE:
        return f"{problem} Did you mean {right}?"
    raise InvalidVariable(f"{problem} For a dry run, set {right}=true or use --check. {override}")


def _refuse_lost_input(variables: Variables, name: str) -> None:
    """Raise InvalidVariable for a typo that would apply the inventory's units, or change an image builder's kernel."""
    meant = [spec for spec in NODE_SPECS if _is_typo(name, [spec])]
    if (name == "bcd_target" or _is_typo(name, [TARGET])) and variables.values[name] == "image":
        meant = [TARGET]
    if meant and meant[0] not in variables.values:
        raise InvalidVariable(f"Unknown variable {name}. Did you mean {meant[0]}? Otherwise, rename or unset it.")


def _refuse_lost_setting(variables: Variables, name: str, playbook: str) -> None:
    """Raise InvalidVariable for a misspelt shared setting or window. Nobody reads a scheduled run's warnings."""
    meant = [known for known in _intended_names(name, playbook) if _names_same_setting(name, known)]
    matters = any(name.startswith(SHARED) or it.startswith(SHARED) or it.endswith("_window") for it in meant)
    if matters and not is_empty(variables.values[name]):
        raise _unknown_setting(name, meant)


def _unknown_setting(name: str, meant: list[str]) -> InvalidVariable:
    guess = f"Did you mean {' or '.join(meant)}? "
    return InvalidVariable(
        f"Unknown variable {name}. {guess}If it is your own, rename it, or run with the extra variable {name}=''."
    )


def _names_same_setting(name: str, known: str) -> bool:
    """Return whether the names are alike after their prefixes. A site may have its own bcd_maintenance_contact."""
    setting, known_setting = (it.lower().split("_", 2)[-1] for it in (name, known))
    return _letters(name) == _letters(known) or bool(get_close_matches(setting, [known_setting], 1, 0.75))


def _is_in_use(variables: Variables, name: str) -> bool:
    """Return whether an unknown variable is a registered result, or appears in the template of a known one."""
    value = variables.values[name]
    if isinstance(value, Mapping) and "changed" in value:
        return True
    inputs = (*SETTABLE, *layer_names(variables.values))
    templates = repr([variables.values[known] for known in inputs if known in variables.values])
    return re.search(rf"\b{re.escape(name)}\b", templates) is not None


def _describe_unknown(name: str, playbook: str) -> str:
    """Return a warning, or "" for a name that resembles none of ours. Only maintenance reports those too."""
    meant = _intended_names(name, playbook)
    if not (meant or playbook) or name in _private_names():
        return ""
    if not meant:
        return f"Unknown variable {name} is ignored."
    return f"Unknown variable {name} is ignored. Did you mean {' or '.join(meant)}?"


def _intended_names(name: str, playbook: str) -> list[str]:
    if _resembles_dry_run(name, playbook):
        return [f"bcd_{playbook}_dry_run"] if playbook else []
    if layer := _intended_layer(name):
        return [layer]
    option = name.lower().removeprefix("bcd_")
    if own := OWN_NAMES & {name.replace(SHARED, f"bcd_{prefix}_") for prefix in ALL}:
        return sorted(own)
    with_prefix = SETTABLE & {f"bcd_{prefix}_{option}" for prefix in (playbook, "converge", "devices")}
    return sorted(with_prefix) or get_close_matches(name.lower(), SETTABLE, 1, 0.8)


def _intended_layer(name: str) -> str:
    """Return the layer of overrides that a name such as bcd_converge_override_gpus stands for, or ""."""
    words = name.split("_")
    for count in (3, 2):
        start = "_".join(words[:count])
        if words[count:] and _is_typo(start, [OVERRIDES, OVERRIDES.replace("_converge", "")]):
            return LAYER_PREFIX + "_".join(words[count:])
    return ""


@cache
def _private_names() -> frozenset[str]:
    """Return the names in the collection's playbooks and roles, which register and set many of their own."""
    paths = (path for folder in ("playbooks", "roles") for path in (COLLECTION / folder).rglob("*.yml"))
    text = "\n".join(path.read_text(encoding="utf-8") for path in paths)
    return frozenset(re.findall(r"bcd_\w+", text))
