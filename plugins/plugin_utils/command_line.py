# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the command line of ansible-playbook, and tell which of its arguments may be printed."""

from __future__ import annotations

import getopt
import json
import os
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import yaml
from ansible.errors import AnsibleError
from ansible.module_utils.common.yaml import yaml_load
from ansible.parsing.splitter import parse_kv, split_args

from .templates import is_plain

PROGRAM = "ansible-playbook"
PREFIX = "bettercompute.bcd."
PLAYBOOK = ""  # the flag of a positional argument
EXTRA_VARS = ("-e", "--extra-vars")
LEFT_OVER = "_raw_params"  # where Ansible puts the words of an -e that have no "="
SWITCH_VALUES = ("true", "false", "yes", "no")  # complete, whatever follows
SSH_ARGUMENTS = ("--ssh-common-args", "--ssh-extra-args", "--scp-extra-args", "--sftp-extra-args")
# Ansible's own parser keeps neither the order nor which options were typed. A test compares these lists with it.
SHORT_OPTIONS = "bCDJkKvc:e:f:i:l:M:t:T:u:"
LONG_OPTIONS = """ask-become-pass ask-pass ask-vault-pass ask-vault-password become become-method= become-pass-file=
    become-password-file= become-user= check conn-pass-file= connection= connection-password-file= diff extra-vars=
    flush-cache force-handlers forks= inventory= inventory-file= key-file= limit= module-path= private-key=
    scp-extra-args= sftp-extra-args= skip-tags= ssh-common-args= ssh-extra-args= start-at-task= step tags= timeout=
    user= vault-id= vault-pass-file= vault-password-file= verbose"""

# Any other extra variable or option of ssh may hold a secret.
PRINTABLE_VARIABLE = re.compile(
    r"""bcd_(hosts|pool|ignore_project_vars|fleet_discovery|node_spec_(complete|dir|file)|node_status_dir)
    | bcd_(rollout|patch|reboot|reset|maintenance|verify|report)_(?!\w*signed_spec)\w+
    | bcd_(converge|devices)_(fail_on|generation|ignore_rollout|keep_units|known|max_disruption|mode|only|spare_driver)
    | ansible_(become(_method|_user)?|connection|python_interpreter|(ssh_)?(host|port|private_key_file|user))""",
    re.VERBOSE,
)
PRINTABLE_SSH_OPTIONS = re.compile(
    r"(\s*(-[FJip] ?|-o ?(IdentitiesOnly|Port|ProxyJump|StrictHostKeyChecking|UserKnownHostsFile)=)\S+(\s|$))*"
)
PIPE = re.compile(r"(^|@)(/dev/(fd/|stdin)|/proc/self/)")


class Argument(NamedTuple):
    """An option with its value, or a playbook."""

    flag: str
    value: str | None = None

    def words(self) -> list[str]:
        """Return the argument as it is typed."""
        if self.value is None:
            return [self.flag]
        if self.flag == PLAYBOOK:
            return [self.value]
        if self.flag.startswith("--") and self.value.startswith("-"):
            return [f"{self.flag}={self.value}"]
        return [self.flag, self.value]

    def variables(self) -> dict[str, Any]:
        """Return the variables that an -e sets. A file is not read."""
        if self.flag not in EXTRA_VARS or not self.value or self.value.startswith("@"):
            return {}
        try:
            return dict(yaml_load(self.value) if self.value.startswith("{") else parse_kv(self.value))
        except (AnsibleError, yaml.YAMLError):  # such as the tag !vault
            return {}

    def cut_values(self) -> dict[str, str]:
        """Return the whole value of each variable that Ansible cuts at a space in this -e."""
        if not self.value or self.value.startswith("{") or LEFT_OVER not in self.variables():
            return {}
        cut = {}
        name = whole = ""
        for word in filter(str.strip, split_args(self.value)):
            key, text = parse_kv(word.strip()).popitem()
            if key != LEFT_OVER:
                name, whole = key, text
            elif name and whole.lower() not in SWITCH_VALUES:
                whole = f"{whole} {text}".strip().replace(", ", ",")  # Ansible's own lists keep such a space
                cut[name] = whole
        return cut

    def is_printable(self) -> bool:
        """Return whether the argument shows no secret, and works a second time."""
        value = self.value or ""
        if self.flag in SSH_ARGUMENTS:
            return bool(PRINTABLE_SSH_OPTIONS.fullmatch(value))
        if self.flag in EXTRA_VARS and not re.fullmatch(r"@[^=]+", value):
            return bool(self.variables()) and printable_variables(self.variables()) == self.variables()
        return not PIPE.search(value)

    def with_variables(self, kept: Mapping[str, Any]) -> list[Argument]:
        """Return this argument with only these of its variables, or nothing if none is left."""
        if kept == self.variables():
            return [self]
        if not kept:
            return []
        if all(isinstance(value, str) and re.fullmatch(r"[\w@%+:,./*-]*", value) for value in kept.values()):
            return [self._replace(value=" ".join(f"{name}={value}" for name, value in kept.items()))]
        return [self._replace(value=json.dumps(kept, separators=(",", ":"), default=str))]


def printable_variables(variables: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that are known to hold no secret."""
    known = {name: value for name, value in variables.items() if PRINTABLE_VARIABLE.fullmatch(str(name))}
    return {name: value for name, value in known.items() if is_plain(value)}


def is_launched() -> bool:
    """Return whether ansible-runner started the run, as it does for AWX."""
    return "AWX_ISOLATED_DATA_DIR" in os.environ


def typed_words(argv: Sequence[str], variables: Mapping[str, Any]) -> Sequence[str]:
    """Return the command line, or no words if a program such as AWX started the run."""
    if "awx_job_id" in variables or is_launched():
        return ()
    if argv[0].endswith("ansible/__main__.py") and list(argv[1:2]) == ["playbook"]:
        return [PROGRAM, *argv[2:]]
    return argv if os.path.basename(argv[0]) == PROGRAM else ()


def parse_arguments(argv: Sequence[str]) -> list[Argument]:
    """Return the arguments in their order, without abbreviations, or none if one is unknown."""
    arguments = []
    long_options = LONG_OPTIONS.split()
    rest = list(argv[1:])
    while rest:
        try:
            options, rest = getopt.getopt(rest, SHORT_OPTIONS, long_options)
        except getopt.GetoptError:
            return []
        for flag, value in options:
            if f"{flag[2:]}=" in long_options:
                arguments.append(Argument(flag, value))
            elif f"{flag[1:]}:" in SHORT_OPTIONS:
                arguments.append(Argument(flag, value.removeprefix("=")))  # argparse takes -u=ubuntu
            else:
                arguments.append(Argument(flag))
        if rest:
            arguments.append(Argument(PLAYBOOK, rest.pop(0)))
    return arguments
