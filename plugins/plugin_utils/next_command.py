# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the command that a message tells the user to run next, without showing a secret.

A message either repeats the typed command, or passes this run's inventories and files to another playbook. The first
must be whole, so it is left out if any word may be a secret. The second leaves out only those words.
A job of AWX or ansible-runner has no command line that anyone could repeat, so its messages name variables.
"""

from __future__ import annotations

import json
import os
import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from ansible import constants, context
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.splitter import parse_kv

from ..module_utils.formats.playbook_commands import COMMAND, IF_NEEDED
from .roles.maintenance_settings import ALL
from .roles.names import NODE_SPECS

PROGRAM = "ansible-playbook"
PREFIX = "bettercompute.bcd."
EXTRA_VARS = ("-e", "--extra-vars")
LIMIT = ("--limit", "-l")
LONG_CHECK = ("--check", "--chec", "--che", "--ch")
SHORT_FLAGS = re.compile(r"^-[bCDJkKv]+")  # those without a value
MAINTENANCE_SETTING = re.compile(r"bcd_(rollout|reboot|reset|maintenance)_(\w+)=(.*)")
# Any other extra variable may be a secret.
PRINTABLE = re.compile(r"@\S+|(\s*bcd_(hosts|(rollout|reboot|reset|maintenance|verify)_(?!\w*spec)\w+)=[^\s{]*)+\s*")
HOSTS_COMMAND = re.compile(re.escape(COMMAND) + r"(\w+)((?: -e (?:'[^']*'|[\w@%+=:,./-]*[\w%=]))*)")
NAMES_WORKLOADS = re.compile(r"bcd_[a-z]+_(pause_services|pause_containers|servers|jobs)=")
MAY_HOLD_SECRET = re.compile(r"-[^-]*e|--e|--ssh|--s[cf]")  # any spelling of -e, and the arguments of ssh


def is_launched() -> bool:
    """Return whether ansible-runner started the run, as it does for AWX."""
    return "AWX_ISOLATED_DATA_DIR" in os.environ


def describe_arguments(words: Sequence[str]) -> str:
    """Return pairs of -e or --limit and a value as the user has to pass them."""
    if not is_launched():
        return shlex.join(words)
    settings = [f"bcd_hosts={value}" if flag in LIMIT else value for flag, value in zip(words[::2], words[1::2])]
    return " and ".join(settings)


def typed_words(argv: Sequence[str], variables: Mapping[str, Any]) -> Sequence[str]:
    """Return the command line, or no words if a program such as AWX started the run."""
    if "awx_job_id" in variables or is_launched() or os.path.basename(argv[0]) != PROGRAM:
        return ()
    return argv


def repeat_command(argv: Sequence[str], *settings: str, limit: Sequence[str] = ()) -> str:
    """Return the typed command with these extra variables, each NAME=VALUE, and hosts, or a description of it."""
    more = _arguments(settings, limit)
    if _is_printable(argv):
        words = _without_variables(argv, {setting.partition("=")[0] for setting in settings})
        if limit:  # Ansible takes the last one, however it is spelt
            words = [word for before, word in zip(["", *words], words) if before not in LIMIT and word not in LIMIT]
        return shlex.join([*words, *more])
    return _described("the same job again" if is_launched() else "the same command again", more)


def _arguments(settings: Sequence[str], limit: Sequence[str]) -> list[str]:
    words = [word for setting in dict.fromkeys(settings) for word in ("-e", setting)]
    return [*words, "--limit", ",".join(limit)] if limit else words


def _without_variables(argv: Sequence[str], names: set[str]) -> list[str]:
    """Drop each -e that sets nothing but one of these variables."""
    words = [PROGRAM]
    for word in argv[1:]:
        if words[-1] in EXTRA_VARS and word.rpartition("=")[0] in names:
            words.pop()
        else:
            words.append(word)
    return words


def repeat_without_dry_run(argv: Sequence[str], settings: Sequence[str], switch: str) -> str:
    """Return the command that does what a dry run has planned. `switch` is the variable to turn off, or ""."""
    if not _is_printable(argv):
        return _described("it without the dry run", _arguments(settings, ()))
    if switch:
        settings = [*settings, f"{switch}=false"]
    return repeat_command(_without_check_mode(argv), *settings)


def _without_check_mode(argv: Sequence[str]) -> list[str]:
    """Return the words without --check, its abbreviations, and the C in a group of flags such as -vCD."""
    words = []
    for word in argv:
        rest = SHORT_FLAGS.sub(lambda flags: flags[0].replace("C", ""), word)
        is_only_check = word in LONG_CHECK or (rest == "-" and word != "-")
        if not is_only_check:
            words.append(rest)
    return words


def repeat_with_playbook(
    argv: Sequence[str],
    playbook: str,
    other: str,
    settings: Sequence[str] = (),
    shared: Collection[str] = (),
    limit: Sequence[str] = (),
) -> str:
    """Return the typed command with another of the collection's playbooks, or a description of it.

    Of this playbook's own settings, it has only the `shared` options, under the other playbook's name.
    """
    if PREFIX + playbook not in argv or not _is_printable(argv):
        return _described(f"the {other} playbook", _arguments(settings, limit))
    words = [PROGRAM]
    for word in argv[1:]:
        if words[-1] not in EXTRA_VARS:
            words.append(word.replace(PREFIX + playbook, PREFIX + other))
        elif kept := _settings_for(other, word, shared):
            words.append(kept)
        else:
            words.pop()
    return repeat_command(_without_check_mode(words), *settings, limit=limit)


def _settings_for(playbook: str, value: str, shared: Collection[str]) -> str:
    kept = []
    for setting in value.split():
        match = MAINTENANCE_SETTING.fullmatch(setting)
        if match is None or match[1] == playbook:
            kept.append(setting)
        elif match[1] == "maintenance":
            if playbook in ALL and match[2] != "dry_run":
                kept.append(setting)
        elif match[2] in shared:
            kept.append(f"bcd_{playbook}_{match[2]}={match[3]}")
    return " ".join(kept)


def _described(command: str, more: Sequence[str]) -> str:
    return f"{command}, adding {describe_arguments(more)}" if more else command


def _is_printable(argv: Sequence[str]) -> bool:
    """Return whether this is a command line that a person typed, and that shows no secret."""
    if not argv or any(MAY_HOLD_SECRET.match(word) and word not in EXTRA_VARS for word in argv):
        return False
    return all(PRINTABLE.fullmatch(value) for flag, value in zip(argv, argv[1:]) if flag in EXTRA_VARS)


def playbook_command(playbook: str, becomes: bool, more: Sequence[str] = ()) -> str:
    """Return the command that runs a playbook with this run's inventories, files and NodeSpecs, and `more`."""
    if is_launched():
        return _described(f"the {playbook} playbook", more)
    words = [PROGRAM]
    inventories = list(context.CLIARGS.get("inventory") or ())
    if inventories != list(constants.DEFAULT_HOST_LIST):
        for path in inventories:
            words += ["-i", _shortest(path)]
    for text in _extra_vars():
        if text.startswith("@"):
            words += ["-e", "@" + _shortest(text[1:])]
    words += _node_spec_arguments()
    if becomes:
        words.append("--become")
    return shlex.join([*words, PREFIX + playbook, *more])


def complete_commands(text: str, host: str, becomes: bool, limited: Collection[str] = ()) -> str:
    """Add this run's inventories and files to the commands in a host's message.

    The command takes only that host if it reboots on request, names workloads, or has a `limited` playbook.
    """

    def complete(match: re.Match[str]) -> str:
        playbook, more = match[1], shlex.split(match[2])
        if playbook in limited or IF_NEEDED in more or any(map(NAMES_WORKLOADS.match, more)):
            more = ["--limit", host, *more]
        return playbook_command(playbook, becomes, more)

    return HOSTS_COMMAND.sub(complete, text)


def has_only_files() -> bool:
    """Return whether `playbook_command` gives another playbook all of this run's input."""
    arguments = context.CLIARGS
    is_shipped = tuple(arguments.get("args") or ()) == (f"{PREFIX}converge",)
    is_whole = set(arguments.get("tags") or ()) <= {"all"} and not arguments.get("skip_tags")
    return is_shipped and is_whole and all(text.startswith("@") for text in _extra_vars())


def _extra_vars() -> Sequence[str]:
    return context.CLIARGS.get("extra_vars") or ()


def _shortest(path: str) -> str:
    return min(path, os.path.relpath(path), key=len)


def _node_spec_arguments() -> list[str]:
    words = []
    for text in _extra_vars():
        if text.startswith("@"):
            continue
        given = DataLoader().load(text) if text.startswith("{") else parse_kv(text)
        if specs := {name: str(given[name]) for name in NODE_SPECS if name in given}:
            words += ["-e", json.dumps(specs, separators=(",", ":"))]
    return words
