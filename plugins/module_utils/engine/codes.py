# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The closed sets of words in steps and results. All but the kinds of steps and effects are public.

mypy rejects a misspelt word where it is passed on or compared with `==`. It does not check `in`: compare with `==`,
or give the collection of words a name and a type.
"""

from __future__ import annotations

from typing import Literal, get_args

WaitReason = Literal["RebootRequired", "Busy", "NotReady", "HeldBack"]
# No unit fails with AssignmentFailed: reports give it to the holds if one of them has an `AssignmentReason`.
FailureReason = Literal["StepFailed", "Refused", "AssignmentFailed"]
SectionReason = Literal["StaleGeneration", "OnlyAcknowledged"]  # why a whole section was not applied
ONLY_ACKNOWLEDGED: SectionReason = "OnlyAcknowledged"
STALE_GENERATION: SectionReason = "StaleGeneration"
Reason = Literal[WaitReason, FailureReason, SectionReason]
AssignmentReason = Literal[
    "invalid-assignment",
    "hold-differs",
    "unsupported-binding",
    "node-unprivileged",
    "unsupported-env",
    "unsupported-device",
    "device-missing",
    "overlap",
    "device-unhealthy",
    "resources-exhausted",
]

ConditionType = Literal[
    "RebootRequired",
    "NextBootBroken",
    "FabricManagerDown",
    "MPSDown",
    "GpuUnhealthy",
    "HoldsNotRestored",
    "KubernetesTaintsDrift",
    "KubernetesReleaseStuck",
    "KubernetesReleasesUnreadable",
    "KubernetesDevicesUnavailable",
    "ForeignGpuExposure",
]
NEXT_BOOT_BROKEN: ConditionType = "NextBootBroken"
CONDITION_CHANGED = "node.condition.changed"  # the type of the event
# With these the host boots, without its GPUs.
DriverProblem = Literal["ModuleMissing", "ModuleMismatch", "ModuleNotTrusted", "FabricManagerMismatch"]
DRIVER_PROBLEMS: tuple[DriverProblem, ...] = get_args(DriverProblem)
BootProblem = Literal["KernelNotConfigured", "KernelMissing", "InitramfsMissing", "OtherModuleMissing", DriverProblem]
OTHER_MODULE_MISSING: BootProblem = "OtherModuleMissing"
ConditionReason = Literal[
    BootProblem,
    "NotRunning",
    "ResetRequired",
    "RebootRequired",
    "ReplacementRequired",
    "CannotCompute",
    "BootServiceFailed",
    "NodeRestriction",
    "PodsHoldDevices",
    "ReleasesFileUnreadable",
    "HoldUnreadable",
    "DeviceUnhealthy",
    "DeviceInUse",
    "RuntimeWithoutCdi",
    "DraUnavailable",
    "ForeignDevicePlugin",
    "PermissiveToolkit",
    "CheckFailed",
]

UnitState = Literal["converged", "progressing", "failed"]
SectionState = Literal["CONVERGED", "PROGRESSING", "FAILED"]
Removal = Literal["done", "planned", "waiting", "failed"]
REMOVED: tuple[Removal, ...] = ("done", "planned")
REMOVING: tuple[Removal, ...] = ("waiting", "failed")

# How much a step disrupts the host's workloads, mildest first. A `reboot` step is always held back.
Disruption = Literal["none", "service", "gpu", "reboot"]
Limit = Literal["none", "service", "gpu"]  # a max_disruption
DISRUPTIONS: tuple[Disruption, ...] = get_args(Disruption)

# `Host` applies the first four, and the reconcile loop handles the others itself.
StepKind = Literal["write", "remove", "set", "run", "record", "fail", "later"]
EffectKind = Literal["file", "gone", "answers", "fails", "unknown", "appears", "program"]
