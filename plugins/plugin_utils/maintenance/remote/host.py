# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One method for each request to a host. module_utils/maintenance/request.py answers them under the same names."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, cast

from ....module_utils.system.maintenance.abilities import CLIENTS, MOUNTS, SERVERS
from ....module_utils.system.maintenance.declarations import Declarations
from ....module_utils.system.maintenance.kept_drain import KeptDrain
from ....module_utils.system.maintenance.patch_record import PatchRecord, to_fields
from ....module_utils.system.maintenance.patch_watch import PatchWatch
from ....module_utils.system.maintenance.pool_notes import Note
from ....module_utils.system.maintenance.unverified import Baseline, Unverified
from ....module_utils.system.maintenance.updates import BuildOrder, Scope, Updates
from ...sentences import sentences
from ..model.blocker import Effect
from ..model.options import Options
from ..model.pause_plan import PausePlan
from ..model.results import Result, problem_of, reason_of
from ..model.work import Packages
from .journal import Journal
from .stops import Displaced, stop_if

SPACE = "space"
READING = "reading"
READING_SECONDS = 300  # for which a reading is current; the installation resolves the update again in any case
NOT_RECORDED = "Cannot record the work on the host: "


def client_selection(options: Options, pause: PausePlan | None = None) -> dict[str, Any]:
    """Return the clients to pause, as the host takes them. Without a plan, the options alone decide."""
    workloads = options.workloads
    pause = pause or PausePlan.from_options(workloads)
    return {
        "services": list(pause.services),
        "containers": list(pause.containers),
        "pods": options.drain.cordons,
        "holds": workloads.keep_holds,
        "workloads": pause.covers_workloads,
        "spared": list(pause.spared),
        "servers": list(workloads.servers),
        "jobs": list(workloads.jobs),
    }


def readiness_timeouts(options: Options) -> dict[str, Any]:
    """Return how long the host watches the workloads that it has started."""
    return {
        "stable_time": options.verification.stable_time,
        "ready_timeout": options.verification.ready_timeout,
        "playbook": options.playbook,
        "needs_mounts": MOUNTS not in options.verification.ignore_lost,
        "needs_servers": SERVERS not in options.verification.ignore_lost,
        "needs_clients": CLIENTS not in options.verification.ignore_lost,
    }


class RemoteHost(Journal):
    """A host in maintenance. A failure raises Stop, unless the method returns a `Result` or `Packages`."""

    def _send(self, request: str, **arguments: Any) -> Result:
        return self.module("_maintenance", request=request, arguments=arguments)

    def _send_leased(self, request: str, **arguments: Any) -> Result:
        """Renew the run's lease with the request. Raises Displaced if another run has the host."""
        result = self.module("_maintenance", lease="hold", request=request, arguments=arguments)
        if other := result.get("other_run"):
            raise Displaced(f"Another run is working on the host: {other['holder']}. Run again when it has ended.")
        return result

    def set_lease(self, state: str) -> Result:
        """Take, renew or release the run's lease: `state` is "hold" or "release"."""
        return self.module("_maintenance", lease=state)

    def record_rollout(self, state: str, **options: Any) -> Result:
        """Set the state of the host's rollout, and return its `rollout`. For rolling_back, also apply its `units`."""
        return self._send("record_rollout", state=state, options=options)

    # Queries

    def preview_rollout(self, state: str, **options: Any) -> Result:
        """Return what `record_rollout` would."""
        return self._send("preview_rollout", state=state, options=options)

    def probe(self, selection: Result | None = None, *, health: bool = False, diagnoses: bool = False) -> Result:
        """Probe the host during its maintenance."""
        return self._send_leased("probe", selection=selection, health=health, diagnoses=diagnoses)

    def probe_without_lease(
        self, selection: Result | None = None, *, health: bool = False, labels: bool = False
    ) -> Result:
        """Probe the host outside its maintenance."""
        return self._send("probe", selection=selection, health=health, diagnoses=True, labels=labels)

    def sample_work(self, declarations: Declarations) -> Result:
        """Return the fact `work` after watching the host's programs for a few seconds."""
        return self._send("sample_work", declarations={name: list(it) for name, it in declarations._asdict().items()})

    def read_applied(self) -> Result:
        """Return the last `applied` settings."""
        return self._send("read_applied")

    def read_spec_units(self, pass_options: Result) -> Result:
        """Return the control plane's `spec_units`, which a pass with these options would apply."""
        return self._send("read_spec_units", pass_options=pass_options)

    def forecast_gres(self, layout: Result) -> Result:
        """Return the `gres` that the Slurm node needs with these settings of mig-layout."""
        return self._send("forecast_gres", layout=layout)

    def find_losses(self, timeouts: Result) -> Result:
        """Return the `losses`: the workloads of the baseline that have not come back, and the errors of `servers`."""
        return self._send("find_losses", timeouts=timeouts)

    def check_driver(self, settings: Result, source: Result, *, downloads: bool) -> Packages:
        """Return whether a source offers the driver. Only with `downloads` is the index refreshed first.

        `source` has the options that name the section's writer.

        Raises Stop if the download shows that the driver does not fit.
        """
        result = self._send("check_driver", settings=settings, source=source, downloads=downloads)
        if result.get("is_disk_full"):
            stop_if(reason_of(result), "UpdateFailed")
        if problem := problem_of(result):
            return Packages(problem)
        if downloads:
            self.remember(SPACE, result.get("space"))
        return Packages(
            driver_version=result["version"],
            needs_new_kernel=result["needs_new_kernel"],
            static_cdi_specs=result["static_cdi_specs"],
            manages_cdi_spec=result["manages_cdi_spec"],
            builds_early=result["builds_early"],
            early_build=result["early_build"],
        )

    def check_toolkit(self, settings: Result) -> Packages:
        """Return whether a source offers the container toolkit's version."""
        return Packages(problem_of(self._send("check_toolkit", settings=settings)))

    # State files

    def save_unverified(self, record: Unverified) -> None:
        """Record that the host may not return to service without a verification."""
        stop_if(problem_of(self._send("save_unverified", record=record)), "RecordFailed", prefix=NOT_RECORDED)

    def save_ended(self, jobs: Mapping[str, str]) -> None:
        """Add the programs that the run ends to that record."""
        stop_if(problem_of(self._send("save_ended", jobs=dict(jobs))), "RecordFailed", Effect.SKIP, NOT_RECORDED)

    def save_baseline(
        self, *, tests_gpus: bool, spared: Sequence[str], units: Sequence[str], gpu_test: Result, declarations: Result
    ) -> Baseline:
        """Add what the host can do to that record, and return it."""
        self.say("Recording what works on the host", prints=False)
        result = self._send_leased(
            "save_baseline",
            tests_gpus=tests_gpus,
            spared=spared,
            units=units,
            gpu_test=gpu_test,
            declarations=declarations,
        )
        stop_if(problem_of(result), "RecordFailed", prefix="Cannot record what the host can do: ")
        if result["unreadable"]:
            self.say(f"Warning: the verification will not cover all of the host. {sentences(*result['unreadable'])}")
        return cast("Baseline", result["baseline"])

    def save_return(self, *, has_verified_reboot: bool, ends_kept_drain: bool) -> None:
        """Remove that record."""
        result = self._send("save_return", has_verified_reboot=has_verified_reboot, ends_kept_drain=ends_kept_drain)
        stop_if(problem_of(result), "RecordFailed", prefix="Cannot record the host's return to service: ")

    def save_patch(self, record: PatchRecord) -> None:
        """Record how far a requested reboot has come."""
        result = self._send("save_patch", record=to_fields(record))
        stop_if(problem_of(result), "RecordFailed", prefix="Cannot record the request on the host: ")

    def save_patch_watch(self, watch: PatchWatch) -> Result:
        """Record when the host is overdue, and what it waits for."""
        return self._send("save_patch_watch", watch=watch._asdict())

    def save_pool_notes(self, notes: Mapping[str, Note]) -> Result:
        """Add these notes to the host's copy."""
        return self._send("save_pool_notes", notes={host: list(note) for host, note in notes.items()})

    def keep_draining(self, drain: KeptDrain, *, is_unchanged: bool) -> None:
        """Record a drain that outlasts the run. A host that `is_unchanged` needs no verification any more."""
        result = self._send("keep_draining", drain=drain._asdict(), is_unchanged=is_unchanged)
        stop_if(problem_of(result), "RecordFailed", prefix="Cannot record the drain on the host: ")

    def end_kept_drain(self) -> None:
        """Remove the record of such a drain."""
        stop_if(problem_of(self._send("end_kept_drain")), "RecordFailed")

    def omit_units(self, units: Sequence[str]) -> Result:
        """Keep the agent from beginning these waiting units, which the rollout's section lacks."""
        return self._send("omit_units", units=list(units))

    # Changes

    def change_cordoned_node(self, options: Result) -> Result:
        """Return the result of kube_node, which this once also drains a Node that someone else has cordoned."""
        return self._send_leased("change_cordoned_node", options=options)

    def pause_clients(self, selection: Result, playbook: str) -> Result:
        """Stop the selected clients. After a boot, the host starts them only if no run comes."""
        return self._send_leased("pause_clients", selection=selection, playbook=playbook)

    def restore_clients(self, timeouts: Result, *, is_admitted: bool = True) -> Result:
        """Start the paused `clients`, and return them with the proxies that were `reloaded`."""
        if is_admitted:
            return self._send_leased("restore_clients", timeouts=timeouts)
        return self._send("restore_clients", timeouts=timeouts)

    def delete_memory_state(self) -> Result:
        """Delete the state file of the kubelet's Static memory manager, also at the next boot."""
        return self._send_leased("delete_memory_state")

    def read_updates(
        self, scope: Scope, *, refreshes: bool, downloads: bool = False, is_preview: bool = False
    ) -> Updates:
        """Return what an update would do. Raises Stop if it is refused."""
        self.say("Looking for updates, and downloading them" if downloads else "Looking for updates", prints=False)
        result = self._send(
            "read_updates", scope=scope._asdict(), refreshes=refreshes, downloads=downloads, is_preview=is_preview
        )
        code = "PackagesUnavailable" if result.get("is_outage") else "UpdateFailed"
        stop_if(reason_of(result), code)
        if downloads:
            self.remember(SPACE, result["updates"].get("space"))
        return cast("Updates", result["updates"])

    def current_updates(self, scope: Scope, *, downloads: bool) -> Updates:
        """Like `read_updates` from a fresh index, but reuse the run's last reading unless the host has waited since."""
        last = self.recall(READING)
        is_current = bool(last) and last["scope"] == json.dumps(scope) and self.clock() - last["at"] < READING_SECONDS
        if is_current and (last["has_downloaded"] or not downloads):
            return cast("Updates", last["updates"])
        updates = self.read_updates(scope, refreshes=not is_current, downloads=downloads)
        reading = {"scope": json.dumps(scope), "at": self.clock(), "has_downloaded": downloads, "updates": updates}
        self.remember(READING, reading)
        return updates

    def forget_updates(self) -> None:
        """Make `current_updates` read again."""
        self.remember(READING, None)

    def require_space(self) -> None:
        """Raise Stop if the packages that this run has downloaded no longer fit on the disk."""
        need = self.recall(SPACE)
        if not need:
            return
        result = self._send("check_space", need=need)
        if result.get("is_disk_full"):
            stop_if(reason_of(result), "UpdateFailed")

    def forget_space(self) -> None:
        """Note that the downloaded packages may have been installed."""
        self.remember(SPACE, None)

    def install_kernel(self, scope: Scope, release: str) -> None:
        """Install only the kernel of the last reading, at a low priority. Only its own failure stops the pool."""
        self.say(f"Installing kernel {release} while the host is in service")
        result = self._send_leased("install_kernel", scope=scope._asdict())
        stop_if(reason_of(result), "UpdateFailed", Effect.STOP_POOL if result.get("is_bad_update") else Effect.FAIL)

    def remove_kernel(self, release: str, *, is_admitted: bool = True) -> Result:
        """Undo `install_kernel`. Return whether the kernel `is_kept`, and the logs of its `failed_builds`."""
        self.say(f"Removing kernel {release} again", prints=False)
        result = self._send_leased("remove_kernel") if is_admitted else self._send("remove_kernel")
        stop_if(reason_of(result), "UpdateFailed", prefix=f"Cannot remove kernel {release} again: ")
        if result["changed"]:
            self.say(f"Removed kernel {release} again")
        if result["is_kept"]:
            self.say(f"Warning: kernel {release} stays installed. It may be running, or another package may need it.")
        return result

    def build_modules(self, order: BuildOrder) -> Result:
        """Build NVIDIA's module at a low priority. Return any `obstacle`, or the `release` for which it fails."""
        self.say("Building NVIDIA's module while the host is in service")
        return self._send_leased("build_modules", order=order)

    def discard_build(self) -> None:
        """Remove what `build_modules` has left. After a failure, the next run does."""
        if problem := problem_of(self._send("discard_build")):
            self.say(f"Warning: the next run has to remove the early build of NVIDIA's module. {problem}")

    def keep_running_kernel(self) -> Result:
        """Make the running kernel the default if a newer one is broken. Return that one's `release`, or ""."""
        result = self._send_leased("keep_running_kernel")
        stop_if(reason_of(result), "UpdateFailed")
        return result

    def install_updates(self, scope: Scope, *, is_second_try: bool) -> Updates:
        """Install an update from the index of the last reading. Print and return the result of both tries."""
        last = self.recall(READING) if is_second_try else None
        begun = last["updates"]["changes"] if last else []
        self.say(f"Updating the {scope.subject}")
        result = self._send_leased("install_updates", scope=scope._asdict(), begun=begun)
        stop_if(reason_of(result), "UpdateFailed")
        self.say(result["update"])
        for warning in result["updates"]["warnings"]:
            self.say(f"Warning: {warning}")
        return cast("Updates", result["updates"])

    def restore(self, units: Sequence[str], rebooted_for: Sequence[str] | None, limit: str) -> Result:
        """Apply the units that waited for a reboot, and then those of `units` that the work has undone."""
        return self._send_leased("restore", units=list(units), rebooted_for=rebooted_for, limit=limit)

    def check_units(self, units: Sequence[str]) -> Result:
        """Find those of `units` that were converged before the work, and fail now."""
        return self._send_leased("check_units", units=list(units))

    def check_health(self) -> Result:
        """Run the health check of a monitored host, which lifts its own cordon."""
        return self._send_leased("check_health")
