# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Render bcd's block in gres.conf, slurmd's start check, the task prolog and the node's `Gres=` value."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence

from ...engine.file_steps import HEADER
from ...errors import StepFailed
from ...formats.pci_address import kernel_address
from ...nvidia.driver import GPUS
from ...system.slurm.conf import parse_gres
from ...system.slurm.daemon import SERVICE
from ...system.systemd.model import ADMIN_UNIT_DIR
from .devices import Resource

BEGIN = "# BEGIN bettercompute.bcd: edits inside this block are replaced.\n"
END = "# END bettercompute.bcd\n"
DISABLED = "# Disabled by bettercompute.bcd: "
DROP_IN = f"{ADMIN_UNIT_DIR}/{SERVICE}.d/bcd-gres.conf"
# Its condition names the file itself, so its removal needs no reload.
PAUSE = f"{ADMIN_UNIT_DIR}/{SERVICE}.d/bcd-paused.conf"
PAUSE_TEXT = f"# bcd starts slurmd once slurm.conf has the node's new Gres.\n[Unit]\nConditionPathExists=!{PAUSE}\n"
PROLOG = "bcd-task-prolog"  # beside gres.conf

BLOCK = re.compile(f"^{re.escape(BEGIN)}.*?^{re.escape(END[:-1])}$\n?", re.MULTILINE | re.DOTALL)
LINE = re.compile(r"(?:[^#\n]*\\[ \t\r]*(?:#.*)?\n)*.*\n?")  # with its continuation lines
OFFERS_GPUS = re.compile(r'(?<!\S)(?:Name\s*=\s*"?gpu"?(?!\S)|AutoDetect\s*=\s*"?(?!off)\w)', re.IGNORECASE)


def split_conf(path: str, text: str) -> tuple[str, str]:
    """Return the text before and after bcd's block. Raises StepFailed if its markers are damaged."""
    before, *after = BLOCK.split(text)
    markers = len(re.findall(r"^# (?:BEGIN|END) bettercompute\.bcd", text, re.MULTILINE))
    if len(after) > 1 or markers != 2 * len(after):
        raise StepFailed(
            f"{path} has an incomplete or repeated block of bettercompute.bcd. Delete its markers and GPU lines.",
            retryable=False,
        )
    return before, "".join(after)


def block_uuids(text: str) -> list[str]:
    """Return the UUIDs of the devices in bcd's block."""
    return re.findall(r"(?m)  # (\S+)$", "".join(BLOCK.findall(text)))


def gpu_lines(text: str) -> list[str]:
    """Return the lines that offer GPUs to Slurm, by name or by autodetection."""
    return [line for line in LINE.findall(text) if OFFERS_GPUS.search(re.sub(r"#.*|\\", " ", line))]


def disable_gpu_lines(text: str) -> str:
    """Turn the lines that offer GPUs into comments."""
    return LINE.sub(lambda it: re.sub(r"(?m)^(?=.)", DISABLED, it[0]) if gpu_lines(it[0]) else it[0], text)


def render_conf(before: str, resources: Sequence[Resource], after: str) -> str:
    """Return gres.conf with bcd's block between the other lines. Without devices there is no block."""
    if not resources:
        return before + after
    lines = [
        f"Name=gpu {it.type and f'Type={it.type} '}{'MultipleFiles' if it.files[1:] else 'File'}={','.join(it.files)}"
        f"  # {it.uuid}\n"
        for it in resources
    ]
    return "".join((before, "\n" if before and not before.endswith("\n") else "", BEGIN, *lines, END, after))


def render_drop_in(resources: Sequence[Resource], smi: str) -> str:
    """Return slurmd's start check: each device still has the number in gres.conf and the UUID in the task prolog."""

    def fail(problem: str) -> str:
        return f'{{ echo "{problem}. Run slurm_gres to update gres.conf."; exit 1; }}'

    scripts = []
    for pci, minor, uuid in dict.fromkeys((kernel_address(it.pci), it.numbers[0], it.gpu) for it in resources):
        scripts += [
            f'grep -qx "{field}:[[:space:]]*{value}" {GPUS}/{pci}/information || '
            + fail(f"GPU {pci} is no longer {name}")
            for field, value, name in (("GPU UUID", uuid, uuid), ("Device Minor", minor, f"/dev/nvidia{minor}"))
        ]
    if mig := " ".join(it.uuid for it in resources if it.uuid != it.gpu):
        check = 'echo "$$listed" | grep -qF "$$uuid" || ' + fail("nvidia-smi no longer lists $$uuid")
        scripts.append(f"listed=$$({smi} -L); for uuid in {mig}; do {check}; done")
    checks = "".join(f"ExecStartPre=/bin/sh -c '{script}'\n" for script in scripts)
    return f"{HEADER}[Service]\n# nvidia-smi creates the device nodes.\nExecStartPre=-{smi} -L\n{checks}"


def checks_slot(drop_in: str, pci: str) -> bool:
    """Return whether the start check expects one of Slurm's GPUs at this PCI address."""
    return f"{GPUS}/{kernel_address(pci)}/" in drop_in


def render_prolog(resources: Sequence[Resource]) -> str:
    """Return a TaskProlog that names a task's devices by UUID, and none if it has none.

    Slurm sets CUDA_VISIBLE_DEVICES to positions in gres.conf, but CUDA counts all GPUs, and needs a MIG device's UUID.
    With ConstrainDevices it counts from 0 instead, and the positions are only in SLURM_JOB_GPUS (for a batch script and
    salloc's interactive step) or SLURM_STEP_GPUS (for other steps). Slurm sets one of the two. The other, like every
    variable that describes a step, is inherited from the submitter, who may be in another job. ConstrainDevices needs
    task/cgroup, so the task's cgroup has the kind of step whenever CUDA_VISIBLE_DEVICES does not have the positions.
    """
    if not resources:
        return f"#!/bin/sh\n{HEADER}"
    cases = "".join(f'    {at}) uuids="$uuids,{resource.uuid}" ;;\n' for at, resource in enumerate(resources))
    return (
        f"#!/bin/sh\n{HEADER}"
        "# One of SLURM_JOB_GPUS and SLURM_STEP_GPUS may be inherited from another job.\n"
        "positions=${SLURM_STEP_GPUS:-$SLURM_JOB_GPUS}\n"
        '[ "$CUDA_VISIBLE_DEVICES" != "$SLURM_JOB_GPUS" ] || positions=$SLURM_JOB_GPUS\n'
        "while read -r cgroup; do\n"
        "  case $cgroup in\n"
        "    */step_batch* | */step_interactive*) positions=$SLURM_JOB_GPUS ;;\n"
        "    */step_[0-9]*) positions=$SLURM_STEP_GPUS ;;\n"
        "  esac\n"
        "done </proc/self/cgroup\n"
        '[ -n "$CUDA_VISIBLE_DEVICES" ] || positions=\n'
        "uuids=\nIFS=,\n"
        "for position in $positions; do\n"
        f"  case $position in\n{cases}  esac\n"
        "done\n"
        'echo "export CUDA_VISIBLE_DEVICES=${uuids#,}"\n'
    )


def render_gres(counts: Mapping[str, int]) -> str:
    """Return the value of the node's `Gres=` in slurm.conf."""
    return ",".join(f"gpu:{name}:{count}" if name else f"gpu:{count}" for name, count in counts.items())


def agrees(gres: str, counts: Counter[str]) -> bool:
    """Return whether a node's Gres in slurmctld has these GPUs: by type and in order, or in total if it has no types.

    slurmd numbers its devices in the order of these types, and the task prolog depends on those numbers.
    """
    return list(parse_gres(gres).items()) in (list(counts.items()), [("", sum(counts.values()))])
