# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A failure at each call of NVIDIA's programs never makes a GPU unit report false convergence.

Each call of a real pass fails in turn: with an exit status and message of the real program, with a hang, or with a
false success (exit 0, the usual output, no effect). The machine must match every unit that reports convergence, and
the next pass, without the failure, must converge all units.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import summary
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.gpu import tools
from tests.gpu.fake import GpuHost
from tests.gpu.model import Fault, Machine
from tests.unit.fakes.container_host import ContainerHost
from tests.unit.fakes.sweeps import sample, sweep

pytestmark = pytest.mark.slow

SPEC = "/etc/cdi/nvidia.json"
HANG, LIE = Fault("", do="hang"), Fault("", do="lie")
IN_USE = "In use by another client\n"
# What the real program prints and exits with when it fails, whatever it was asked.
SAYINGS = (
    Fault("", rc=255, text="Failed to initialize NVML: Unknown Error\n"),
    Fault("", rc=15, text="Failed to initialize NVML: GPU is lost\n"),
    Fault("", rc=9, text="NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver.\n\n"),
    Fault("", rc=0),
)
MORE = (
    Fault("", rc=4, text="Failed to initialize NVML: Insufficient Permissions\n"),
    Fault("", rc=18, text="Failed to initialize NVML: Driver/library version mismatch\n"),
    Fault("", rc=139),
)
# What only a command that changes something says: refused, or passed over with an exit status of success.
REFUSALS = (
    Fault("", rc=19, text=f"Unable to do that: {IN_USE}Terminating early due to previous errors.\n"),
    Fault("", rc=23, text="Failed to create GPU instances: Insufficient Resources\n"),
    Fault("", rc=0, text="No MIG-enabled devices found.\n"),
    Fault("", rc=0, text="Unable to enable MIG Mode: Not Supported\nTreating as warning and moving on.\nAll done.\n"),
    Fault("", do="done", rc=255, text="Failed to initialize NVML: Unknown Error\n"),
)
CHANGES = (
    "-pl",
    "-e",
    "-mig",
    "-c",
    "-r",
    "--gpu-reset",
    "-cgi",
    "-cci",
    "-dgi",
    "-dci",
    "-d",
    "set_",
    "quit",
    "generate",
    "create-dev-char-symlinks",
)


class Case(NamedTuple):
    """A machine, its section, and the expected state of each converged unit."""

    machine: Callable[[], Machine]
    units: dict[str, Any]
    truths: dict[str, Callable[[GpuHost], bool]]


def cdi_is_current(host: GpuHost) -> bool:
    """Return whether the CDI spec matches nvidia-ctk's current output, and each device node has its link."""
    linked = all(
        host.links.get(link) == node for link, node in tools.char_links(host.machine).items() if host.exists(node)
    )
    spec = json.loads(host.text(SPEC) or "{}")
    rc, out, _err = tools.ctk(host.machine, ("cdi", "generate"))
    wanted = {one["name"] for one in json.loads(out)["devices"]} if rc == 0 else set()
    return linked and {one["name"] for one in spec.get("devices", ())} == wanted


def hoppers() -> Machine:
    return Machine.from_products(["H100-80GB"] * 2, "550.163.01")


def amperes() -> Machine:
    """Two GPUs whose mode changes need a reset. One has instances to destroy."""
    machine = Machine.from_products(["A100-40GB"] * 2, "535.261.03", clients=["nvidia-persistenced"])
    machine.cards[0].mig = machine.cards[0].mig_pending = True
    machine.smi(("mig", "-i", "0", "-cgi", "3g.20gb,3g.20gb", "-C"))
    machine.calls.clear()
    return machine


def shared(host: GpuHost) -> bool:
    """Return whether the daemon serves the GPU without MIG, with a quarter for each client."""
    if len(host.machine.mps) != 1:
        return False
    [daemon] = host.machine.mps.values()
    second = host.machine.cards[1]
    return (
        daemon["percentage"] == "25.0"
        and daemon["visible"] == [second.uuid]
        and second.compute_mode == "EXCLUSIVE_PROCESS"
        and host.machine.cards[0].compute_mode == "DEFAULT"
    )


def layouts(*wanted: list[str]) -> Callable[[GpuHost], bool]:
    """Whether each GPU has these instances, and MIG mode only where it has some."""

    def right(host: GpuHost) -> bool:
        cards = host.machine.cards
        return all(
            (card.mig, host.machine.instances(index)) == (bool(wanted[index]), wanted[index])
            for index, card in enumerate(cards)
        )

    return right


CASES = {
    "hopper": Case(
        hoppers,
        {
            "gpu-settings": {"powerLimitWatts": 500, "gpus": [{"select": {"index": 1}, "powerLimitWatts": 400}]},
            "mig-layout": {
                "layout": "off",
                "gpus": [{"select": {"index": 0}, "layout": "1c.3g.40gb:1,2c.3g.40gb:1,1g.10gb+me,1g.10gb"}],
            },
            "gpu-sharing": {"mode": "mps", "replicas": 4},
            "container-toolkit": {},
        },
        {
            "gpu-settings": lambda host: [card.power for card in host.machine.cards] == [500, 400],
            "mig-layout": layouts(["1g.10gb", "1g.10gb+me", "3g.40gb: 2c 1c"], []),
            "gpu-sharing": shared,
            "container-toolkit": cdi_is_current,
        },
    ),
    "ampere": Case(
        amperes,
        {"mig-layout": {"layout": "2g.10gb:2,3g.20gb"}, "container-toolkit": {}},
        {
            "mig-layout": layouts(*[["2g.10gb", "2g.10gb", "3g.20gb"]] * 2),
            "container-toolkit": cdi_is_current,
        },
    ),
}


def run_pass(host: GpuHost, units: dict[str, Any]) -> dict[str, Any]:
    """Run a pass over the section and return each unit's outcome."""
    records = StateFiles(host)
    return reconcile_units(summary.unit_requests(units, {*records.applied()}), registry.unit, host, records, "gpu")


def host_of(case: Case) -> GpuHost:
    return ContainerHost(case.machine())


def falsely_converged(case: Case, host: GpuHost, outcomes: dict[str, Any]) -> list[str]:
    """Return the units that report convergence falsely.

    The expected sharing presumes the MIG layout, so it is not judged if mig-layout failed before it learnt the GPUs.
    """
    layout = outcomes.get("mig-layout")
    if layout and layout.failure and not layout.steps:
        outcomes = {name: outcome for name, outcome in outcomes.items() if name != "gpu-sharing"}
    return [
        name
        for name, outcome in outcomes.items()
        if outcome.state == "converged" and name in case.truths and not case.truths[name](host)
    ]


@pytest.mark.parametrize("name", CASES)
def test_a_pass_without_faults_converges(name: str) -> None:
    case = CASES[name]
    host = host_of(case)
    outcomes = run_pass(host, case.units)
    assert {unit: outcome.state for unit, outcome in outcomes.items()} == dict.fromkeys(case.units, "converged")
    assert [unit for unit, truth in case.truths.items() if not truth(host)] == []
    assert [unit for unit, outcome in run_pass(host, case.units).items() if outcome.changed] == []


@cache
def calls_of(name: str) -> tuple[tuple[str, ...], ...]:
    """Return the calls of a pass and of the no-op pass that follows it."""
    case = CASES[name]
    host = host_of(case)
    run_pass(host, case.units)
    run_pass(host, case.units)
    return tuple(host.machine.calls)


def faults_at(words: tuple[str, ...]) -> tuple[Fault, ...]:
    """Return the faults that can be injected at this call."""
    changing = any(word.startswith(CHANGES) for word in words)
    return (HANG, LIE, *SAYINGS, *MORE, *REFUSALS) if changing else (HANG, *SAYINGS)


PLACES = [(name, number) for name in CASES for number in range(len(calls_of(name)))]


@pytest.mark.sampled
@sweep(5)
@pytest.mark.parametrize(("name", "number"), PLACES)
def test_a_failure_at_any_call_never_reports_false_convergence(name: str, number: int, stride: int) -> None:
    case = CASES[name]
    words = calls_of(name)[number]
    for kind in sample(faults_at(words), stride, number):
        host = host_of(case)
        fault = Fault("", kind.do, kind.rc, kind.text, after=number, times=1)
        host.machine.faults = [fault]
        outcomes = run_pass(host, case.units)
        told = f"{' '.join(words)}: {kind.do} {kind.rc} {kind.text!r}"
        assert falsely_converged(case, host, outcomes) == [], told
        if fault.seen <= number:  # it is a call of the next pass
            again = run_pass(host, case.units)
            assert falsely_converged(case, host, again) == [], told
        assert fault.seen > number, told
        host.machine.faults = []
        clean = run_pass(host, case.units)
        if "--gpu-reset" in words and any(
            wait.reason == "RebootRequired" for one in clean.values() for wait in one.pending
        ):
            host.boot()  # a reset that failed is not tried again in the same boot, and nothing else needs one
            clean = run_pass(host, case.units)
        assert {unit: outcome.state for unit, outcome in clean.items()} == dict.fromkeys(case.units, "converged"), (
            told,
            [(outcome.unit, outcome.failure, outcome.pending) for outcome in clean.values()],
        )
        assert [unit for unit, truth in case.truths.items() if not truth(host)] == [], told
        assert [unit for unit, outcome in run_pass(host, case.units).items() if outcome.changed] == [], told
