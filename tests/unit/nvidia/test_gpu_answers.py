# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Corrupt output from systemd, containerd and apt during a pass over the GPU units.

Corrupt output is never accepted as a shorter answer. No unit hits an internal error or converges falsely, check mode
changes nothing, and the next pass, with valid output, reaches the same state without a reboot.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import summary
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.gpu.model import Machine
from tests.unit.fakes.container_host import ContainerHost
from tests.unit.fakes.sweeps import sample, sampled_params, sweep

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

LAYOUT = {"layout": "off", "gpus": [{"select": {"index": 0}, "layout": "2g.10gb:2,3g.20gb"}]}
UNITS: dict[str, Any] = {
    "gpu-settings": {"powerLimitWatts": 300},
    "mig-layout": LAYOUT,
    "gpu-sharing": {"mode": "mps", "replicas": 4},
    "container-toolkit": {},
}
CONVERGED = dict.fromkeys(UNITS, "converged")
SPOILT: dict[str, Callable[[Answer], Answer]] = {
    "nothing": lambda _answer: Answer(0, ""),
    "failed": lambda _answer: Answer(1, "", "Failed to connect to bus: Connection refused\n"),
    "not installed": lambda _answer: Answer(127, "", "no such program"),
    "another text": lambda _answer: Answer(0, "<html>\udcff\n"),
    "cut off": lambda answer: answer._replace(out=answer.out[: len(answer.out) // 2]),
    "twice": lambda answer: answer._replace(out=answer.out * 2),
}


class CorruptingHost(ContainerHost):
    """A host on which the nth query gets a corrupt answer."""

    def __init__(self) -> None:
        machine = Machine.from_products(["A100-40GB"] * 2, "535.261.03", clients=["nvidia-persistenced"])
        super().__init__(machine, {"containerd": "1.7.27", "docker": "28.0.0"})
        self.questions: list[str] = []
        self.struck = -1
        self.spoil: Callable[[Answer], Answer] = lambda answer: answer

    def ask(self, argv: tuple[str, ...], timeout: float = 60.0, stdin: str = "") -> Answer:
        self.questions.append(" ".join(argv))
        answer = super().ask(argv, timeout, stdin)
        return self.spoil(answer) if len(self.questions) - 1 == self.struck else answer

    def shown(self) -> object:
        """Return the final state to compare."""
        cards = self.machine.cards
        return (
            [self.machine.instances(index) for index in range(len(cards))],
            [(card.mig, card.power, card.compute_mode) for card in cards],
            sorted(daemon["percentage"] for daemon in self.machine.mps.values()),
            self.machine.clients,
            [device["name"] for device in self.spec()["devices"]],
            self.cri(),
            self.text("/etc/docker/daemon.json"),
        )


def passed(host: CorruptingHost, check: bool = False) -> dict[str, Outcome]:
    seen = PredictedHost(host) if check else host
    records = StateFiles(seen)
    return reconcile_units(summary.unit_requests(UNITS, {*records.applied()}), registry.unit, seen, records, "gpu")


def places() -> list[tuple[int, str]]:
    """Return the positions of a pass's queries to non-NVIDIA programs, whose answers change with the host."""
    host = CorruptingHost()
    assert {name: outcome.state for name, outcome in passed(host).items()} == CONVERGED
    return [(number, words) for number, words in enumerate(host.questions) if not words.startswith("nvidia-smi")]


WHOLE = CorruptingHost()
passed(WHOLE)
PLACES = places()
CASES = [pytest.param(number, question, kind) for number, question in PLACES for kind in SPOILT]


@pytest.mark.parametrize(("number", "question", "kind"), sampled_params(CASES, 5))
def test_corrupt_output_is_never_accepted(number: int, question: str, kind: str) -> None:
    host = CorruptingHost()
    host.struck, host.spoil = number, SPOILT[kind]
    outcomes = passed(host)
    for name, outcome in outcomes.items():
        assert "This is a bug" not in (outcome.failure.message if outcome.failure else ""), (question, name)
    if {name: outcome.state for name, outcome in outcomes.items()} == CONVERGED:
        assert host.shown() == WHOLE.shown(), question
    host.struck = -1
    clean = passed(host)
    assert {name: outcome.state for name, outcome in clean.items()} == CONVERGED, (
        question,
        [(outcome.failure, outcome.pending) for outcome in clean.values()],
    )
    assert host.shown() == WHOLE.shown(), question
    assert [name for name, outcome in passed(host).items() if outcome.changed] == [], question


@sweep(len(SPOILT))
@pytest.mark.parametrize("kind", SPOILT)
def test_check_mode_never_changes_anything(kind: str, stride: int) -> None:
    for number, question in sample(PLACES, stride, list(SPOILT).index(kind)):
        host = CorruptingHost()
        host.struck, host.spoil = number, SPOILT[kind]
        files = dict(host.files)
        for name, outcome in passed(host, check=True).items():
            assert "This is a bug" not in (outcome.failure.message if outcome.failure else ""), (question, name)
        assert host.files == files, question
        assert host.calls == [], question
