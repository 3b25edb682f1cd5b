# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run the real nvidia-smi on a simulated machine, through the mock NVML in tests/real/nvidia/nvml."""

from __future__ import annotations

import os
import subprocess
import tempfile

from .cards import Ci, Gi

ARCHITECTURES = {"Pascal": 4, "Volta": 5, "Turing": 6, "Ampere": 7, "Ada": 8, "Hopper": 9, "Blackwell": 10}
COMPUTE_MODES = {"DEFAULT": 0, "PROHIBITED": 2, "EXCLUSIVE_PROCESS": 3}
FABRIC_STATES = {"": 0, "Not Started": 1, "In Progress": 2, "Completed": 3}
NOT_SUPPORTED, DRIVER_NOT_LOADED, LOST, VERSION_MISMATCH, IN_USE = 3, 9, 15, 18, 19
# The short keys of Machine.nvml. Any other key is the name of an NVML function.
FUNCTIONS = {
    "init": "nvmlInit",
    "setmig": "nvmlDeviceSetMigMode",
    "cgi": "nvmlDeviceCreateGpuInstance",
    "cci": "nvmlGpuInstanceCreateComputeInstance",
    "dgi": "nvmlGpuInstanceDestroy",
    "dci": "nvmlComputeInstanceDestroy",
    "setpl": "nvmlDeviceSetPowerManagementLimit",
    "setecc": "nvmlDeviceSetEccMode",
    "setcm": "nvmlDeviceSetComputeMode",
}


def run(folder, machine, arguments):
    """Run the folder's nvidia-smi, apply its changes to the machine, and return (status, stdout, stderr)."""
    with tempfile.NamedTemporaryFile("w+") as state, tempfile.NamedTemporaryFile("r") as result:
        state.writelines(" ".join(map(str, line)) + "\n" for line in _describe(machine))
        state.flush()
        done = subprocess.run(
            [os.path.join(folder, "nvidia-smi"), *arguments],
            env={"LD_LIBRARY_PATH": str(folder), "NVML_MOCK_STATE": state.name, "NVML_MOCK_RESULT": result.name},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        if done.returncode < 0:
            raise RuntimeError(f"nvidia-smi {' '.join(arguments)} died of signal {-done.returncode}: {done.stderr}")
        _apply(machine, result)
    machine.release_idle()
    return done.returncode, done.stdout, done.stderr


def _describe(machine):
    yield "driver", machine.library
    if machine.loaded != machine.library:
        yield "fail", "nvmlInit", VERSION_MISMATCH if machine.loaded else DRIVER_NOT_LOADED
    for name, code in machine.nvml.items():
        yield "fail", name if name.startswith("nvml") else FUNCTIONS[name], code
    for card in machine.cards:
        yield from _describe_gpu(machine, card)
        yield from _describe_mig(machine, card)


def _describe_gpu(machine, card):
    kind = card.kind
    yield "gpu", card.uuid, card.pci, ARCHITECTURES[kind.architecture], kind.memory_mib, kind.name
    yield "power", *(round(watts * 1000) for watts in (card.power, *(kind.power or (0, 0))))
    yield "mig", *((int(card.mig), int(card.mig_pending)) if kind.mig else (-1, -1))
    yield "ecc", *((int(card.ecc), int(card.ecc_pending)) if kind.ecc else (-1, -1))
    yield "modes", int(card.persistence), COMPUTE_MODES[card.compute_mode], FABRIC_STATES[card.fabric]
    if card.nvlinks:
        yield "nvlinks", card.nvlinks
    counters = ("volatile", "aggregate", "remap_pending", "remap_failed", "slowdown")
    yield "health", *(card.health.get(name, 0) for name in counters), card.health.get("lanes", 16)
    yield "lost", LOST * (card.dead == "handle"), LOST * (card.dead == "fields")
    mode_error = IN_USE if machine.blockers(card, mode=True) else 0
    reset_error = IN_USE if machine.blockers(card) else 0
    if machine.passthrough:
        mode_error, reset_error = NOT_SUPPORTED if kind.resets_for_mig else mode_error, NOT_SUPPORTED
    yield "blocked", mode_error, reset_error
    if card.processes:
        (process,) = card.processes  # the mock lists one for each GPU
        yield "process", process.pid, process.memory_mib, process.name


def _describe_mig(machine, card):
    for profile in card.offered(machine.branch):
        numbers = (profile.nvml_kind, profile.id, profile.slices, profile.most, round(profile.memory_gib * 1024))
        yield "profile", profile.name, *numbers, profile.size, sum(1 << start for start in profile.starts)
    for gi in card.instances:
        yield "gi", gi.id, gi.profile, gi.start
        for ci in gi.cis:
            busy = any((process.gi, process.ci) == (gi.id, ci.id) for process in card.processes)
            yield "ci", ci.id, ci.slices, ci.start, int(busy), card.device_uuid(gi, ci, machine.branch)


def _apply(machine, lines):
    cards = iter(machine.cards)
    for keyword, *words in map(str.split, lines):
        values = [int(word) for word in words]
        if keyword == "gpu":
            card = next(cards)
            milliwatts, *modes, compute_mode, remap_pending, persistence = values
            if not remap_pending:
                card.health.pop("remap_pending", None)
            card.persistence = bool(persistence)
            card.power = milliwatts / 1000
            card.mig, card.mig_pending, card.ecc, card.ecc_pending = (mode == 1 for mode in modes)
            card.compute_mode = next(name for name, code in COMPUTE_MODES.items() if code == compute_mode)
            card.instances = []
        elif keyword == "gi":
            card.instances.append(Gi(*values))
        else:
            card.instances[-1].cis.append(Ci(*values))
