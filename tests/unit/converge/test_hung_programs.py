# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hung program costs a pass one time-out, so that the pass frees the host's lock before a waiting run gives up."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Hung
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout import unit as mig_layout
from tests.gpu.fake import gpu_host
from tests.gpu.model import Fault, Machine
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes import promises
from tests.unit.fakes.hold_host import HOLD, KUBERNETES, assign, hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.whole_host import UNITS, WholeHost


def hang(host, program):
    """Make every call of the program time out, and return the list that collects these calls."""
    calls = []

    def hung(_host, argv):
        calls.append(argv)
        raise Hung(f"{' '.join(argv)} did not end within 60 seconds. Check why it hangs.")

    host.programs[program] = hung
    return calls


@pytest.mark.slow
@pytest.mark.parametrize("program", ["nvidia-smi", "systemctl"])
def test_an_agent_pass_waits_for_a_hung_program_once(program, monkeypatch):
    host = stand_in(monkeypatch, WholeHost())
    assert section_result({**SECTION_OPTIONS, "units": UNITS}, False)["section"]["state"] == "CONVERGED"
    assert holds_result({**HOLDS_OPTIONS, "assignments": [assign("job", uuids(host)[1])]}, False)["bound"] == ["job"]
    host.put("/proc/sys/vm/swappiness", "60\n")
    working = host.programs[program]
    calls = hang(host, program)
    lines = []
    assert agent.run(lines.append) == 2
    assert len(calls) == 1
    assert "did not end within 60 seconds" in " ".join(lines)
    assert host.text("/proc/sys/vm/swappiness").strip() == "10"
    host.programs[program] = working
    assert agent.run(lines.append) == 0


@pytest.mark.parametrize("binding", [HOLD, KUBERNETES])
@pytest.mark.parametrize("keeps_another", [False, True])
def test_a_release_does_not_need_nvidia_smi(binding, keeps_another, monkeypatch):
    host = stand_in(monkeypatch, hold_host())
    first, second = uuids(host)
    kept = [assign("kept", second)] * keeps_another
    holds_result({**HOLDS_OPTIONS, "assignments": [assign("job", first, binding=binding), *kept]}, False)
    calls = hang(host, "nvidia-smi")
    result = holds_result({**HOLDS_OPTIONS, "assignments": [{"allocation_id": "job"}], "state": "absent"}, False)
    assert result["released"] == ["job"]
    assert "msg" not in result
    assert [hold["allocation_id"] for hold in result["holds"]] == ["kept"] * keeps_another
    assert len(calls) <= 1


def test_a_hung_step_is_not_repeated_on_the_other_gpus():
    host = gpu_host(Machine.from_products(["H100-80GB"] * 4))
    fault = Fault("-mig 1", do="hang")
    host.machine.faults.append(fault)
    outcome = promises.converge_unit(mig_layout.UNIT, CachedHost(host), {"layout": "all-1g.10gb"})
    assert outcome.state == "progressing"
    assert fault.seen == 1


def test_a_reset_that_was_skipped_is_not_remembered_as_tried():
    host = gpu_host(Machine.from_products(["A100-40GB"] * 2))
    for card in host.machine.cards:
        card.mig_pending = True
    host.machine.faults.append(Fault("--gpu-reset", do="hang"))
    promises.converge_unit(mig_layout.UNIT, CachedHost(host), {"layout": "all-1g.5gb"})
    [tried] = StateFiles(host).history("mig-layout").tried
    assert host.machine.cards[0].uuid in tried
