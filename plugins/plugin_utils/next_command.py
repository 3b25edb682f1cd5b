# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the commands that messages advise, from the command that started the run.

A command keeps the run's inventories, login and vault options. An argument that may hold a secret is left out, and the
message says so. A job of AWX or ansible-runner has no command line to repeat, so its messages name variables.
Each command, or its description, follows the word "run".
"""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from ansible import constants, context

from ..module_utils.formats.playbook_commands import COMMAND, ONLY_HOST, RETRY, ROLL_BACK
from .command_line import (
    PLAYBOOK,
    PREFIX,
    PROGRAM,
    Argument,
    is_launched,
    parse_arguments,
    printable_variables,
    typed_words,
)
from .play_hosts import host_pattern
from .roles.maintenance_settings import ALL, SETTINGS
from .roles.tags import OBEYING, units_named
from .site_playbooks import shipped_playbook
from .templates import as_data

LIMIT = ("--limit", "-l")
CHECK = ("--check", "-C")
TAGS = ("--tags", "-t")
BECOME = ("--become", "-b")
MAINTENANCE_SETTING = re.compile(r"bcd_(rollout|patch|reboot|reset|maintenance)_(\w+)")
HOSTS_COMMAND = re.compile(rf"{re.escape(COMMAND)}(\w+)(?: {ONLY_HOST})?((?: -e (?:'[^']*'|[\w@%+=:,./-]*[\w%=]))*)")
# A launch refuses variables that the survey lacks, and its sync erases those that a host or a group was given in AWX.
WHERE_TO_SET = "in its survey, or else in its template's Variables for that one job"


def repeat_command(argv: Sequence[str], *settings: str, limit: Sequence[str] = ()) -> str:
    """Return the typed command with these extra variables, each NAME=VALUE, and hosts."""
    typed = parse_arguments(argv)
    more = _additions(settings, limit)
    if _is_printable(typed):
        return _build(typed, more)
    return _described("the same job again" if is_launched() else "the same command again", more)


def repeat_without_dry_run(argv: Sequence[str], settings: Sequence[str], switch: str, limit: Sequence[str] = ()) -> str:
    """Return the command that does what a dry run has planned. `switch` is the variable to turn off, or ""."""
    typed = parse_arguments(argv)
    if not _is_printable(typed):
        return _described("it without the dry run", _additions(settings, limit))
    if switch:
        settings = [*settings, f"{switch}=false"]
    return _build(_without(typed, *CHECK), _additions(settings, limit))


def repeat_with_playbook(
    argv: Sequence[str],
    playbook: str,
    settings: Sequence[str] = (),
    shared: Collection[str] = (),
    limit: Sequence[str] = (),
) -> str:
    """Return the typed command with another of the collection's playbooks.

    Of the typed playbook's own settings, it has only the `shared` options, under the other playbook's name.
    """
    return _with_playbook(parse_arguments(argv), playbook, _additions(settings, limit), shared)


def repeat_as_patch(argv: Sequence[str], settings: Sequence[str]) -> str:
    """Return the typed command of reboot as one of patch. It keeps every argument, so a dry run stays one."""
    typed = parse_arguments(argv)
    more = _additions(settings)
    if not (_is_printable(typed) and shipped_playbook(_values_of(typed, PLAYBOOK))):
        return _described("the patch playbook in place of reboot", more)
    arguments = []
    for argument in typed:
        if argument.flag == PLAYBOOK:
            arguments.append(Argument(PLAYBOOK, f"{PREFIX}patch"))
        else:
            arguments += argument.with_variables(_with_names_of_patch(argument.variables()))
    return _build(arguments, more)


def _with_names_of_patch(variables: Mapping[str, Any]) -> dict[str, Any]:
    """Rename reboot's variables, which bcd_patch_* would override. An empty one would then count as unset."""
    names = {it.own_name("reboot"): it.own_name("patch") for it in SETTINGS if "patch" in it.playbooks}
    return {(name if value == "" else names.get(name, name)): value for name, value in variables.items()}


def shell_command(argv: Sequence[str], playbook: str, setting: str, shared: Collection[str], host: str) -> str:
    """Return a playbook's command for a shell, even after a job, whose messages have no -e."""
    if parse_arguments(argv):
        return repeat_with_playbook(argv, playbook, [setting], shared, [host])
    limit = host_pattern([host])
    return shlex.join([PROGRAM, "-i", "INVENTORY", PREFIX + playbook, "--extra-vars", setting, "--limit", limit])


def has_limit(argv: Sequence[str]) -> bool:
    """Return whether the typed command has --limit."""
    return bool(_values_of(parse_arguments(argv), *LIMIT))


def playbook_command(playbook: str, becomes: bool, more: Sequence[str] = ()) -> str:
    """Return this run's command with a playbook, without its limit, and with `more` pairs of a flag and a value."""
    typed = _without(_arguments_of_run(), *LIMIT)
    if typed and becomes and not any(argument.flag in BECOME for argument in typed):  # the site's play has the keyword
        typed.insert([argument.flag for argument in typed].index(PLAYBOOK), Argument("--become"))
    return _with_playbook(typed, playbook, _pairs(more))


def complete_commands(text: str, host: str, becomes: bool) -> str:
    """Add this run's arguments to the commands in a host's message, and limit them to that host."""

    def complete(match: re.Match[str]) -> str:
        return playbook_command(match[1], becomes, ["--limit", host_pattern([host]), *shlex.split(match[2])])

    return HOSTS_COMMAND.sub(complete, text)


def complete_job_commands(value: Any) -> Any:
    """In a job, which has no shell, apply `complete_commands` to every text in a JSON value.

    The agent stores whole commands in its waits, and any later result may quote them.
    """
    if not is_launched():
        return value
    if isinstance(value, dict):
        return {key: complete_job_commands(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(complete_job_commands, value))
    return as_data(complete_commands(value, "HOST", becomes=False)) if isinstance(value, str) else value


def describe_arguments(words: Sequence[str]) -> str:
    """Return pairs of -e or --limit and a value as the user has to pass them."""
    if not is_launched():
        return shlex.join(words)
    return " and ".join(f"bcd_hosts={value}" if flag in LIMIT else str(value) for flag, value in _pairs(words))


def _arguments_of_run() -> list[Argument]:
    """Return the typed arguments. Of an ad hoc command, only the inventories are of use."""
    if is_launched():
        return []
    if typed := parse_arguments(typed_words(sys.argv, {})):
        return typed
    inventories = [path for path in context.CLIARGS.get("inventory") or () if path not in constants.DEFAULT_HOST_LIST]
    return [*(Argument("-i", path) for path in inventories), Argument(PLAYBOOK, f"{PREFIX}converge")]


def _with_playbook(typed: list[Argument], playbook: str, more: list[Argument], shared: Collection[str] = ()) -> str:
    if not typed:
        return _described(f"the {playbook} playbook", more)
    arguments: list[Argument] = []
    for argument in _without(typed, *CHECK, "--step", "--start-at-task", *TAGS, "--skip-tags"):
        if argument.flag == PLAYBOOK:
            arguments = [*_without(arguments, PLAYBOOK), Argument(PLAYBOOK, PREFIX + playbook)]
        elif variables := argument.variables() | argument.cut_values():
            arguments += argument.with_variables(_settings_for(playbook, printable_variables(variables), shared))
        elif argument.is_printable():
            arguments.append(argument)
    if {RETRY, ROLL_BACK}.isdisjoint(_values_of(more, "-e")):  # those are for the units of the failed rollout
        arguments += _unit_selection(typed, playbook)
    command = _build(arguments, more)
    if missing := _describe_missing(typed, playbook):
        return f"this, with {missing}: {command}"
    return command


def _settings_for(playbook: str, variables: Mapping[str, Any], shared: Collection[str]) -> dict[str, Any]:
    kept = {}
    for name, value in variables.items():
        match = MAINTENANCE_SETTING.fullmatch(name)
        if match is None or match[1] == playbook:
            kept[name] = value
        elif match[1] == "maintenance":
            if playbook in ALL and match[2] != "dry_run":
                kept[name] = value
        elif match[2] in shared:
            kept[f"bcd_{playbook}_{match[2]}"] = value
    return kept


def _unit_selection(typed: list[Argument], playbook: str) -> list[Argument]:
    """Return the arguments that have a playbook select the units that the typed tags did."""
    selection = []
    for flags in (TAGS, ("--skip-tags",)):
        tags = [tag.strip() for value in _values_of(typed, *flags) for tag in value.split(",")]
        units = [] if "all" in tags else units_named(tags)
        if units and playbook in OBEYING[flags[0]]:
            selection.append(Argument(flags[0], ",".join(f"bcd_{unit}" for unit in units)))
        elif units and playbook == "rollout":
            selection.append(Argument("-e", f"bcd_converge_only={','.join(units)}"))
    return selection


def _describe_missing(typed: list[Argument], playbook: str) -> str:
    """Return which of the run's input the command of another playbook lacks, or ""."""
    missing = []
    if flags := sorted({argument.flag for argument in typed if not argument.is_printable()}):
        missing.append(f"your other arguments ({', '.join(flags)})")
    if playbook != "status" and not shipped_playbook(_values_of(typed, PLAYBOOK)):
        missing.append("any variables that your playbook sets")
    return " and ".join(missing)


def _build(typed: list[Argument], more: list[Argument]) -> str:
    """Return a command in which `more` replaces the typed limit, and the typed variables of the same names."""
    if _values_of(more, *LIMIT):
        typed = _without(typed, *LIMIT)
    replaced = {name for argument in more for name in argument.variables()}
    arguments = []
    for argument in typed:
        kept = {name: value for name, value in argument.variables().items() if name not in replaced}
        arguments += argument.with_variables(kept)
    return shlex.join([PROGRAM, *_words([*arguments, *more])])


def _described(command: str, more: list[Argument]) -> str:
    if not more:
        return command
    described = f"{command}, adding {describe_arguments(_words(more))}"
    return f"{described} {WHERE_TO_SET}" if is_launched() and _values_of(more, "-e") else described


def _additions(settings: Sequence[str], limit: Sequence[str] = ()) -> list[Argument]:
    arguments = [Argument("-e", setting) for setting in dict.fromkeys(settings)]
    return [*arguments, Argument("--limit", host_pattern(limit))] if limit else arguments


def _is_printable(typed: list[Argument]) -> bool:
    return bool(typed) and all(argument.is_printable() for argument in typed)


def _pairs(words: Sequence[str]) -> list[Argument]:
    return list(map(Argument, words[::2], words[1::2]))


def _words(arguments: list[Argument]) -> list[str]:
    return [word for argument in arguments for word in argument.words()]


def _values_of(arguments: list[Argument], *flags: str) -> list[str]:
    return [argument.value or "" for argument in arguments if argument.flag in flags]


def _without(arguments: list[Argument], *flags: str) -> list[Argument]:
    return [argument for argument in arguments if argument.flag not in flags]
