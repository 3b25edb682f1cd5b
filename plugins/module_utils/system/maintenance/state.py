# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one state of a host's maintenance: where it is, what it still needs, and the playbook to run next.

The playbooks and the status derive it from the same records. It is never stored, so every release's files serve.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from ...engine.unit_names import ORDER
from ...formats.pci_address import normalize_pci_address
from ...formats.playbook_commands import AGAIN, IF_NEEDED, RETRY
from . import rollout_record as phases
from .kept_drain import KeptDrain
from .patch_record import PATCHED, PATCHING, PatchRecord
from .unverified import Unverified

ROLLOUT = "rollout"
REBOOT = "reboot"
RESET = "reset"
PATCH = "patch"
REBOOTING = (PATCH, REBOOT)  # the playbooks that reboot every host that they take, and verify each other's work
GIVEN_UP = (
    "A reboot has not cured the host's GPU either, so bcd does not try again. Check the hardware, and boot the host."
)


class Phase(Enum):
    """Where a host is."""

    IN_SERVICE = "in service"
    PLANNED = "planned"
    DRAINING = "draining"
    CHANGING = "changing"
    UNVERIFIED = "unverified"
    FAILED = "failed"


class Need(Enum):
    """What a host needs before it returns to service, in the order to do it."""

    REBOOT = "a reboot"
    RESET = "a GPU reset"
    CHANGE = "the rest of its rollout"
    PATCH = "the rest of its patch"
    VERIFICATION = "a verification"
    DRAIN = "the run that waits for its jobs"


PLAYBOOK_FOR = {Need.REBOOT: REBOOT, Need.RESET: RESET, Need.CHANGE: ROLLOUT, Need.PATCH: REBOOT}  # each one verifies


def _meets(playbook: str, need: Need) -> bool:
    """Return whether the playbook can meet the need. Any can verify a host, and continue its own drain."""
    suitable = PLAYBOOK_FOR.get(need, playbook)
    return playbook in REBOOTING if suitable == REBOOT else playbook == suitable


class Symptom(NamedTuple):
    """A health finding that calls for an action."""

    pci: str
    code: str
    verdict: str
    is_of_test: bool = False


class Records(NamedTuple):
    """What the state follows from. Only a playbook queries the schedulers for the last two."""

    boot_id: str = ""
    phase: str = ""  # of the rollout
    is_marked: bool = False
    patch: PatchRecord = PatchRecord()
    unverified: Unverified | None = None
    has_open_reset: bool = False  # settings of this boot are still to be restored
    symptoms: Sequence[Symptom] = ()
    has_mismatch: bool = False
    kept_drain: KeptDrain | None = None
    is_kept_out: bool = False  # by a cordon or drain for maintenance
    is_quarantined: bool = False  # by a health check


class NextRun(NamedTuple):
    """A playbook with its settings, each NAME=VALUE. Every field is JSON."""

    playbook: str
    settings: Sequence[str] = ()
    reason: str = ""
    can_roll_back: bool = False
    needs_repair: bool = False  # of a GPU, before the run, which has been tried already


class Maintenance(NamedTuple):
    """A host's state. Each answer follows from `records`."""

    records: Records = Records()

    @property
    def waiting(self) -> KeptDrain | None:
        """The drain that a run has left in place, unless work has begun on the host since."""
        if self.records.unverified or self.has_partial_change or self._has_open_patch:
            return None
        return self.records.kept_drain

    @property
    def begun_by(self) -> str:
        """The playbook that began the unfinished work, or ""."""
        if self.waiting:
            return ""
        if self.records.unverified:
            return self.records.unverified["playbook"]
        if self._has_open_rollout:
            return ROLLOUT
        if self._has_open_patch:
            return self.records.patch.attempt.playbook
        return REBOOT if self.records.is_kept_out else ""

    @property
    def has_rebooted(self) -> bool:
        """Whether the host has rebooted since the work began."""
        return self.records.unverified is not None and self.records.unverified["boot_id"] != self.records.boot_id

    @property
    def is_given_up(self) -> bool:
        """Whether a GPU has outlasted a reset and a reboot. A repair takes a boot, which ends that."""
        return self.records.unverified is not None and self.records.unverified.get("given_up") == self.records.boot_id

    @property
    def has_partial_change(self) -> bool:
        """Whether the host may have neither a rollout's configuration nor the one before it."""
        return self.records.phase in phases.MID_CHANGE

    @property
    def units(self) -> list[str]:
        """The units for which the work began."""
        return [subject for subject in self._subjects if subject in ORDER]

    @property
    def gpus(self) -> list[str]:
        """The PCI addresses of the GPUs that the work has to cure."""
        return [subject for subject in self._subjects if subject not in ORDER]

    @property
    def is_worse(self) -> bool:
        """Whether a GPU has a finding that it did not have when the work began."""
        return any(map(self._is_new, self.records.symptoms))

    @property
    def recovery_action(self) -> Need | None:
        """What the GPUs need. An old finding counts only if the work is for its GPU, or it keeps the host out."""
        records = self.records
        verdicts = {
            symptom.verdict
            for symptom in records.symptoms
            if records.is_quarantined or self._is_new(symptom) or self._is_subject(symptom)
        }
        if "reboot" in verdicts or (records.is_quarantined and records.has_mismatch):  # which hides the GPUs' health
            return Need.REBOOT
        if "reset" in verdicts or (records.has_open_reset and records.unverified):
            return Need.REBOOT if records.has_mismatch else Need.RESET  # nvidia-smi fails until the reboot
        return None

    @property
    def needs_recovery(self) -> bool:
        """Whether a GPU has to recover before other work. A host without a scheduler may live with its old fault."""
        is_held_up = self.records.is_kept_out or self.records.has_open_reset or self.is_worse
        return bool(self.recovery_action and self.begun_by and is_held_up)

    @property
    def is_verifiable(self) -> bool:
        """Whether any playbook can verify the host, which is not so in the middle of a change or a patch."""
        return not (self.has_partial_change or self._has_open_patch)

    @property
    def needs(self) -> tuple[Need, ...]:
        """All that the host needs, in order."""
        needs = [self.recovery_action] if self.recovery_action else []
        if self._has_open_rollout and not self.waiting:
            needs.append(Need.CHANGE)
        if self._has_open_patch:
            needs.append(Need.PATCH)
        if self.begun_by:
            needs.append(Need.VERIFICATION)
        if self.records.kept_drain:
            needs.append(Need.DRAIN)
        return tuple(needs)

    @property
    def phase(self) -> Phase:
        """Where the host is. One that was rolled back works, and has failed until a retry."""
        records = self.records
        if records.phase in (phases.FAILED, phases.ROLLING_BACK):
            return Phase.FAILED
        if records.phase == phases.APPLYING or records.patch.attempt.phase == PATCHING:
            return Phase.CHANGING
        if records.phase == phases.DRAINING and self.begun_by == ROLLOUT and not self._has_open_patch:
            return Phase.DRAINING
        if records.unverified or self._has_open_patch:
            return Phase.FAILED if self.recovery_action else Phase.UNVERIFIED
        if records.is_kept_out or self.waiting:
            return Phase.DRAINING
        if records.phase == phases.ROLLED_BACK:
            return Phase.FAILED
        return Phase.PLANNED if records.is_marked else Phase.IN_SERVICE

    def owns_drain(self, playbook: str, settings: Sequence[str]) -> bool:
        """Return whether a run with these settings may end a kept drain. A plain reboot may not end patch day's."""
        drain = self.records.kept_drain
        if drain is None or drain.playbook != playbook:
            return False
        names = [setting.partition("=")[0] for setting in settings]
        return not drain.settings or drain.settings[0].partition("=")[0] in names

    def needs_after(self, playbook: str) -> tuple[Need, ...]:
        """Return the needs that keep the host out of service when this playbook has done its part."""
        lasting = (need for need in self.needs if need in (Need.CHANGE, Need.PATCH))
        return tuple(need for need in lasting if not _meets(playbook, need))

    def next_run(self) -> NextRun | None:
        """Return the run that meets the host's first need or finishes its rollout, or None."""
        if not self.needs:
            return None if self.phase is Phase.IN_SERVICE else self._rollout_run()
        need = self.needs[0]
        reason = self.describe()
        if self.is_given_up:
            return NextRun(RESET, reason=reason, needs_repair=True)
        drain = self.waiting
        if drain and _meets(drain.playbook, need):
            keeps = f"bcd_{drain.playbook}_keep_draining=true"
            return NextRun(drain.playbook, [*drain.settings, keeps], drain.describe())
        if need is Need.CHANGE:
            return self._rollout_run()._replace(reason=reason)
        playbook = PLAYBOOK_FOR.get(need, self.begun_by)
        if playbook in REBOOTING and self._has_open_patch:
            playbook = self.records.patch.attempt.playbook
        settings = []
        if need in (Need.REBOOT, Need.PATCH) and self._has_open_patch:
            settings += self.records.patch.attempt.settings_to_repeat()
        is_unrepaired = need is Need.VERIFICATION and self.begun_by in REBOOTING and self.records.has_mismatch
        if need is Need.REBOOT or is_unrepaired:
            settings += [IF_NEEDED, AGAIN] if self.has_rebooted else [IF_NEEDED]
        return NextRun(playbook, settings, reason, self.records.phase == phases.FAILED, self._has_incurable_gpu)

    def describe(self) -> str:
        """Say what a host with needs is waiting for."""
        if self.is_given_up:
            return GIVEN_UP
        work = [need.value for need in self.needs if need is not Need.VERIFICATION] or [Need.VERIFICATION.value]
        cause = f"has an unfinished or failed {self.begun_by}" if self.begun_by else "is out of service"
        return f"The host {cause}, and needs {', then '.join(work)}."

    def _rollout_run(self) -> NextRun:
        if self.records.phase in (phases.FAILED, phases.ROLLED_BACK):
            return NextRun(ROLLOUT, [RETRY], can_roll_back=self.records.phase == phases.FAILED)
        return NextRun(ROLLOUT)

    @property
    def _subjects(self) -> list[str]:
        return self.records.unverified["subjects"] if self.records.unverified else []

    @property
    def _has_incurable_gpu(self) -> bool:
        """Whether the GPUs still need what the work has given them, a reboot included."""
        if not (self.recovery_action and self.has_rebooted) or self.is_worse:
            return False
        is_reset_done = self.begun_by == RESET and not self.records.has_open_reset
        tried = ("reboot", "reset") if is_reset_done else ("reboot",)
        return any(symptom.verdict in tried for symptom in self.records.symptoms)

    @property
    def _has_open_rollout(self) -> bool:
        return self.records.phase in (phases.DRAINING, *phases.MID_CHANGE)

    @property
    def _has_open_patch(self) -> bool:
        return self.records.patch.attempt.phase in (PATCHING, PATCHED)

    def _is_subject(self, symptom: Symptom) -> bool:
        address = normalize_pci_address(symptom.pci) or symptom.pci  # a finding of the whole host has none
        return address in self.gpus

    def _is_new(self, symptom: Symptom) -> bool:
        """A test that fails after the work is judged by the verification, and may be the fault of a new driver."""
        record = self.records.unverified
        if record is None or symptom.is_of_test:
            return False
        return f"{symptom.pci} {symptom.code}" not in record["known"]
