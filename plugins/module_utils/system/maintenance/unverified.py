# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of a host that a maintenance playbook has begun to change, and not yet returned to service."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypedDict

from ...engine.state_format import UNVERIFIED_RECORD, Fields, StateFile
from ...errors import BcdError
from ...formats.pci_address import normalize_pci_address
from . import abilities

if TYPE_CHECKING:  # the controller imports this file
    from ...engine.host import Host

PATH = UNVERIFIED_RECORD
STANDING_SHAPE = {"shortfalls": [str], "waits": bool, "refusal": str}
BASELINE_SHAPE = (
    {
        "abilities": abilities.SHAPE,
        "failed": [str],
        "speeds": ({str: {str: int}}, None),
        "met": ([str], None),
        "units": ({str: STANDING_SHAPE}, None),
        "workloads": ({"containers": {str: bool}, "rootless": [str], "services": [str], "guests": [str]}, None),
        "servers": ({str: {"is_named": bool, "was_healthy": bool, "listened": bool}}, None),
        "manual_mounts": ({str: [str]}, None),
    },
    None,
)
SHAPE = {
    "playbook": str,
    "boot_id": str,
    "subjects": [str],
    "known": [str],
    "baseline": BASELINE_SHAPE,
    "takes_holds": (bool, None),
    "is_degraded": (bool, None),
    "failed_at_gpu": (bool, None),
    "given_up": (str, None),
    "failure": ({"attempt": [str], "at": int, "code": str, "message": str, "fix": (str, None)}, None),
    "ended": ({str: str}, None),
}
IF_REMOVED = "a later run may then return the host to service without verifying it"


class UnitBaseline(TypedDict):
    """How far an applied unit is from its settings."""

    shortfalls: list[str]  # its steps, waits, conditions and error
    waits: bool  # it lacks more than harmless steps, so its settings may never have been in force
    refusal: str


class Workloads(TypedDict):
    """The names of what ran outside the schedulers."""

    containers: dict[str, bool]  # with whether they passed a health check
    rootless: list[str]
    services: list[str]
    guests: list[str]


class Server(TypedDict):
    """What a declared service or container did, and has to do again."""

    is_named: bool  # one that only "*" declares may end, but not fail
    was_healthy: bool
    listened: bool


class _WithUnits(TypedDict, total=False):
    units: dict[str, UnitBaseline]  # those that could be planned before the work
    workloads: Workloads
    servers: dict[str, Server]  # by kind and name: "service nginx.service"
    manual_mounts: dict[str, list[str]]  # with the containers and services that use each
    speeds: abilities.Speeds
    met: list[str]  # the expectations that held: gpu_verify's options `expected_*`, and the checks in its `require`


class Baseline(_WithUnits):
    """What the host could do before the work, and the names of the GPU tests that failed already."""

    abilities: dict[str, Any]
    failed: list[str]


class _WithFix(TypedDict, total=False):
    fix: str


class Failure(_WithFix):
    """How the host has last failed an unattended run. `attempt` is the boot's ID, and the run's settings."""

    attempt: list[str]
    at: int
    code: str
    message: str


class _WithBaseline(TypedDict, total=False):
    baseline: Baseline  # from the end of the drain on
    takes_holds: bool  # the change is over, and the site's own tasks may bind holds
    is_degraded: bool  # it has lost something that the work on any of its GPUs may need
    failed_at_gpu: bool  # the last run has ended, and a sick GPU has failed it
    given_up: str  # the ID of the boot in which a GPU was still sick after its reset and its reboot
    failure: Failure
    ended: dict[str, str]  # the `name` and `why` of the work that a pause or a reboot has ended


class Unverified(_WithBaseline):
    """`subjects` are the changing units, or the GPUs of a reset. `known` names the symptoms from before the work."""

    playbook: str
    boot_id: str
    subjects: list[str]
    known: list[str]


def _decode(fields: Fields) -> Unverified:
    record = Unverified(
        playbook=fields["playbook"], boot_id=fields["boot_id"], subjects=fields["subjects"], known=fields["known"]
    )
    if fields.get("baseline"):
        record["baseline"] = fields["baseline"]
    if fields.get("takes_holds"):
        record["takes_holds"] = True
    if fields.get("is_degraded"):
        record["is_degraded"] = True
    if fields.get("failed_at_gpu"):
        record["failed_at_gpu"] = True
    if fields.get("given_up"):
        record["given_up"] = fields["given_up"]
    if fields.get("failure"):
        record["failure"] = fields["failure"]
    if fields.get("ended"):
        record["ended"] = fields["ended"]
    return record


FILE: StateFile[Unverified] = StateFile(PATH, shape=SHAPE, decode=_decode, encode=dict, if_lost=IF_REMOVED)


def read_unverified(host: Host) -> Unverified | None:
    """Return the record, if there is one. Raises StepFailed."""
    return FILE.read(host)


def saved_baseline(host: Host) -> Baseline:
    """Return the record's baseline, or an empty one. The verification reports a record that is unreadable."""
    with suppress(BcdError):
        record = read_unverified(host)
        if record and "baseline" in record:
            return record["baseline"]
    return Baseline(abilities={}, failed=[])


def forget_services(host: Host, names: Collection[str]) -> None:
    """Take these services out of the record's baseline, so that no verification misses them. Raises StepFailed."""
    record = read_unverified(host) if names else None
    if not (record and "baseline" in record):
        return
    baseline = record["baseline"]
    titles = {f"service {name}" for name in names}
    baseline["abilities"]["clients"] = [it for it in baseline["abilities"].get("clients", ()) if it not in titles]
    baseline["servers"] = {title: it for title, it in baseline.get("servers", {}).items() if title not in titles}
    FILE.save(host, record)


def speeds_of(result: Mapping[str, Any]) -> abilities.Speeds:
    """Return the speeds in a result of gpu_verify."""
    return {device["uuid"]: device["speeds"] for device in result.get("devices", ()) if device.get("speeds")}


def failed_tests(result: Mapping[str, Any]) -> dict[str, str]:
    """Return the failures in a result of gpu_verify, by a name that lasts until the failure changes."""
    failed = {}
    for device in result.get("devices", ()):
        if device["status"] == "failed":
            name = f"{normalize_pci_address(device['pci'])} cuda {device['cuda_error']}"
            failed[name] = f"{device['id']}: {device['message']}"
    has_failed_device = bool(failed)
    for check in result.get("checks", ()):
        if check["status"] != "failed":
            continue
        detail = check["message"].partition(". ")[0].rstrip(".")
        if check["check"] == "counts":
            counts = result["counts"]
            is_listed = counts["pci"] == counts["withheld"] + counts["nvidia_smi"]
            if has_failed_device and is_listed and counts["expected"] in (None, counts["pci"]):
                continue  # it only repeats that CUDA fails
        failed[f"{check['check']} {detail}"] = f"{check['check']}: {check['message']}"
    return failed
