# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reads a run's output as its operator does."""

from __future__ import annotations

import re

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import health_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres.run import gres_result
from tests.unit.fakes.gres_host import DEFAULTS

from .inventory import DRIVER
from .terminal import PREFIX

SLURM_CONF = "/etc/slurm/slurm.conf"
ARGUMENTS = r"(?: (?:-e|--limit) \S*[\w=])*"
COMMAND = re.compile(rf"ansible-playbook(?: -i \S+)? bettercompute\.bcd\.(?!status)\w+{ARGUMENTS}")
REPEAT = re.compile(rf"run (?:again with:|the same command again, adding)({ARGUMENTS})")
ELSEWHERE = re.compile(r"for (gpu-\d+), run the playbook from another machine, over ssh, adding (--limit \S*\w)\.$")
PARAGRAPH = re.compile(r"(?m)^\S.*(?:\n +.*)*")

CONSENT = re.compile(r"or set (bcd_rollout_remove_units)=true")
REMOVAL = re.compile(r"others that fit, or set ([-a-z]+): (?:absent|unmanaged)")
ROLLBACK_VERSION = re.compile(r"(gpu-\d+): A host never accepts .*? has version: (\S+)")
# A host's own messages name these jobs in words.
PHRASES = {
    "Finish the rollout": "rollout",
    "reboot the node": "reboot -e bcd_reboot_if_needed=true",
    "Reset it with gpu_reset": "reset",
    "The status playbook shows what is left": "status",
}


class Command(str):  # noqa: SLOT000 - a str cannot have slots
    """`about` are the hosts that its line names, if any. `is_remote` is whether to run it from another machine."""

    about = frozenset()
    is_remote = False

    @classmethod
    def printed(cls, text, lead, is_remote=False):
        command = cls(text)
        command.about, command.is_remote = frozenset(re.findall(r"gpu-\d+", lead)), is_remote
        return command

    def replaces(self, older):
        return playbook_of(self) == playbook_of(older) and (not self.about or older.about <= self.about)


def commands(output):
    """Return the printed commands in their order, or the offer of a reboot. A killed run is to be repeated."""
    if "and unset bcd_converge_only" in output.summary:
        return [Command(re.sub(r" -e bcd_converge_only=\S+", "", output.command))]
    if output.is_killed or "Fix that, and run again" in output.summary:
        return [_repeated(output)]
    if reboots := [command for command in alternatives(output) if command.endswith("allow_reboot=true")]:
        return reboots
    overrides = [command for command in alternatives(output) if "_ignore_failed=" in command]
    if overrides and "CanaryFailed" in output.reasons.values():  # no walk's update is the cause of a GPU's error
        return overrides
    text = "\n".join(re.findall(r"(?m)^(?:Next|Then): .*", output.summary)) or output.summary
    repeats = [_repeated(output, arguments) for arguments in REPEAT.findall(text)]
    named = [Command(PREFIX + job) for phrase, job in PHRASES.items() if phrase in text]
    printed = [
        command for line in PARAGRAPH.findall(text) if "anyway, run" not in line for command in _in(line, output)
    ]
    return list(dict.fromkeys(printed or named or repeats))


def _in(paragraph, output):
    if match := ELSEWHERE.search(paragraph.removesuffix(" Or reboot it yourself.")):
        return [Command.printed(f"{output.command} {match[2]}", match[1], is_remote=True)]
    lead = paragraph.partition("ansible-playbook")[0]
    if "the fault is only in" in lead:  # the command is for the others
        lead = ""
    return [Command.printed(command, lead) for command in COMMAND.findall(paragraph)]


def _repeated(output, arguments=""):
    return Command.printed(output.command + arguments, "", getattr(output.command, "is_remote", False))


def playbook_of(command):
    return re.search(r"bcd\.(\w+)", command)[1]


def alternatives(output):
    return [command for line in re.findall(r"(?m)^Or, .*", output.summary) for command in _in(line, output)]


def do_chores(life, output):
    """Do what the output asks for besides its commands."""
    if "release these holds" in output.summary:
        life.writers.end_jobs()
        life.inventory.holds = []
        life.run(f"{PREFIX}converge")
    for variable in CONSENT.findall(output.summary):
        life.inventory.settings[variable] = True
    for unit in REMOVAL.findall(output.summary):
        life.inventory.remove(unit)
    for name, version in ROLLBACK_VERSION.findall(output.summary):
        life.inventory.earlier[name][DRIVER]["version"] = version
    for name in re.findall(r"reboot (gpu-\d+) yourself, then run", output.summary):
        if life.hosts[name].boots == output.boots[name]:
            life.boot(name)
    for name, host in life.hosts.items():
        life.terminal.select(name)
        # Only the label counts, because both hosts' messages have the same name for their Slurm node.
        text = "\n".join(re.findall(rf"(?m)^(?:[^:\n]*\): )?[^:\n]*{name}[^:\n]*:.*(?:\n +.*)*", output.summary))
        if gres := re.search(r"Set Gres=(\S*\w)", text):
            set_gres(host, gres[1])
        if prolog := re.search(r"Set (TaskProlog=\S+)", text):
            add_to_slurm_conf(host, prolog[1])
        if re.search(r"[Rr]un slurm_gres", text):
            run_slurm_gres()
        if re.search(rf"{name}: .*Or end the workloads", text) and host.has_scheduler:
            host.set_load(host.load)  # which ends the running work
        if "The container tenant ran on the GPUs before" in text and not host.tenant:  # it left with its hold
            life.inventory.settings[re.search(r"set (\w+): \[clients\]", text)[1]] = ["clients"]
        if "run health with its address in bcd_health_clear" in text:
            health_result(False, [card.pci for card in host.machine.cards if card.uuid in text])
        if "Delete its pod" in text:
            host.restart_plugin()


def set_gres(host, gres):
    host.put(SLURM_CONF, re.sub(r"(?<= Gres=)\S+", gres, host.text(SLURM_CONF)))
    host.node.change(gres=gres, same_conf=True)


def add_to_slurm_conf(host, line):
    if line not in host.text(SLURM_CONF):
        host.put(SLURM_CONF, f"{host.text(SLURM_CONF)}{line}\n")


def run_slurm_gres():
    return gres_result({**DEFAULTS, "take_over": True}, False)
