# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Join Slurm, holds, rollouts and metrics to a pass. Like a unit, a feature is imported only on a host that uses it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial

from ...converge.finished import Pass
from ...converge.options import Origin
from ...converge.order import Catalog
from ...engine import host as machine
from ...engine.codes import Disruption
from ...engine.outcome import Outcome
from ...engine.plan import Unit
from ...engine.predicted_host import deferred
from ...engine.reconcile import Goal, converge
from ...engine.root_config import read_host_config
from ...engine.state_files import StateFiles
from ...engine.state_format import ROLLOUT_PLAN
from ...engine.unit_names import MIG_LAYOUT, NVIDIA_DRIVER
from ...errors import BcdError, NotKnownYet
from ...nvidia.claims import ENV_FILES, RECORDS, SLURM_GRES
from ...trust import metrics_directory
from .site_specs import converge_with_site_spec


def may_use(host: machine.Host, table: str, files: Iterable[str] = ()) -> bool:
    """Return whether a feature has its table in config.toml or one of its state files.

    If that cannot be read, the feature has to decide by itself.
    """
    try:
        return any(name.partition(".")[0] == table for name in read_host_config(host)) or any(map(host.exists, files))
    except (BcdError, NotKnownYet, OSError):
        return True


def export_if_configured(finished: Pass | None, host: machine.Host | None = None) -> list[str]:
    """Write the metrics with the pass, if any, if root asks for them. Return warnings, and never raise."""
    if not may_use(machine.open_machine() if host is None or host.predicted else host, metrics_directory.TABLE):
        return []
    from ..metrics.export import export_metrics

    return export_metrics(finished, host)


@contextmanager
def obeying_rollout(
    catalog: Catalog,
    host: machine.Host,
    records: StateFiles,
    origin: Origin = Origin.OPERATOR,
    is_ignored: bool = False,
) -> Iterator[Catalog]:
    """Yield the catalog for one pass, which holds back what a rollout has planned. Raises StepFailed."""
    try:
        text = host.read(ROLLOUT_PLAN)
    except NotKnownYet:  # check mode without root
        text = None
    if text is None:
        yield catalog
        return
    from .rollout_gate import RolloutGate

    gate = RolloutGate(text, host, records, origin, is_ignored)
    yield gate.around(catalog)
    gate.finish()


def refresh_holds(outcomes: Iterable[Outcome], host: machine.Host, records: StateFiles) -> list[str]:
    """Update the holds' CDI specs if a unit has changed the host. Return warnings.

    The run may have no pass over the holds. A driver that waits for a reboot is left to their boot service.
    """
    changed = any(outcome.changed for outcome in outcomes)
    if host.predicted or not changed or not host.names(RECORDS) or NVIDIA_DRIVER in records.reboot_reasons():
        return []
    from ...holds.restore import describe_problems, restore_holds

    return [f"A hold may be unusable: {problem}" for problem in describe_problems(restore_holds(host, records))]


def protect_holds(host: machine.Host, records: StateFiles) -> list[str]:
    """Take the holds' env files from other accounts, if they can read them. Return warnings."""
    if host.predicted or not host.names(ENV_FILES):
        return []
    from .exposed_env import protect_env_files

    return protect_env_files(host, records)


def with_slurm(catalog: Catalog) -> Catalog:
    """Return a catalog in which the units that decide the GPUs' device nodes also update Slurm and check CDI specs."""

    def load(name: str) -> Unit:
        unit = catalog(name)
        if name not in (NVIDIA_DRIVER, MIG_LAYOUT):
            return unit
        return unit._replace(converge=partial(converge_with_site_spec, _converge_with_slurm))

    return load


def _converge_with_slurm(goal: Goal, host: machine.Host, records: StateFiles, max_disruption: Disruption) -> Outcome:
    if deferred(host.exists, SLURM_GRES) is not True:
        return converge(goal, host, records, max_disruption)
    from ..slurm_gres.passes import converge_with_slurm

    return converge_with_slurm(goal, host, records, max_disruption)
