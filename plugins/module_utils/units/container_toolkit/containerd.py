# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Configure containerd for the nvidia runtime and CDI."""

from __future__ import annotations

from contextlib import suppress

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import BcdError, NotKnownYet
from ...formats import toml
from ...system.container_runtime import (
    report_no_cdi,
)
from ...system.containerd.drop_in import (
    all_parts,
    disables_cri,
    dump_site_config,
    ensure_drop_in,
    finish_restart,
    go_on,
    note_hidden,
    prepare_change,
    refuse_version_1,
    warn_of_unmanaged_drop_in,
)
from ...system.containerd.merge import cri_changes, cri_of, is_v2, supports_cdi
from ...system.containerd.model import CONFIG as CONTAINERD_CONFIG
from ...system.containerd.model import Containerd, Parts


def plan_containerd(
    builder: PlanBuilder,
    observed: Containerd,
    history: History,
    *,
    cdi: bool,
    named: bool,
    default_runtime: bool,
    serves_docker: bool = False,
) -> None:
    """Plan this unit's part of the drop-in, its import and the restart, if the effective configuration needs them.

    `named` is whether the settings name containerd. Raise Refused for a configuration that cannot be read or
    extended.
    """
    if not go_on(builder, UNIT, observed, history):
        return
    needs_cri = (named or default_runtime) and not serves_docker  # Docker's packages disable that plugin
    main = toml.parse(observed.text, CONTAINERD_CONFIG)
    if disables_cri(main):
        why = f"disabled_plugins in {CONTAINERD_CONFIG} disables its CRI plugin"
        _report_no_cri(builder, why, "Remove that line", needs_cri)
        return
    refuse_version_1(UNIT, main, ", or remove containerd from runtimes")
    base = dump_site_config(UNIT, observed, history)
    cri = cri_of(base)
    parts = all_parts(observed)
    if cri is None or disables_cri(base):
        _report_no_cri(builder, "its CRI plugin is missing or disabled", "Enable the plugin", needs_cri)
        return
    if cdi and not supports_cdi(cri):
        is_skipped = not (default_runtime or parts.default_runtime)
        report_no_cdi(builder, "containerd", "1.7", named, is_skipped=is_skipped)
        if is_skipped:
            finish_restart(builder, UNIT, observed, history)
            return
    note_hidden(builder, observed, is_v2(base))
    own = Parts(toolkit=True, cdi=cdi, default_runtime=default_runtime)
    missing = cri_changes(cri, own, observed.missing_binaries)
    if parts.toolkit or missing or not main:
        ensure_drop_in(builder, UNIT, observed, own._replace(kube=parts.kube), history)
    else:
        finish_restart(builder, UNIT, observed, history)


def _report_no_cri(builder: PlanBuilder, why: str, fix: str, needs_cri: bool) -> None:
    if needs_cri:
        builder.wait_for_site(
            f"{UNIT}: Cannot configure containerd: {why}.\n{fix}, or leave containerd out of runtimes."
        )
    else:
        builder.note(f"Skipped containerd: {why}.")


def refresh_containerd(builder: PlanBuilder, observed: Containerd, history: History) -> None:
    """Finish an interrupted change, and rebuild this unit's part of the drop-in if it has one.

    The site's default runtime returns. This is for the unit's removal, and for a containerd that the GPU Operator
    configures, whose settings an earlier drop-in would hide.
    """
    parts = all_parts(observed)
    if parts.toolkit:
        plan_containerd(builder, observed, history, cdi=parts.cdi, named=False, default_runtime=False)
    elif go_on(builder, UNIT, observed, history):
        finish_restart(builder, UNIT, observed, history)


def warn_of_outdated_drop_in(builder: PlanBuilder, observed: Containerd, history: History) -> None:
    """Warn if a drop-in that no unit rebuilds hides a later edit of the site's files."""
    parts = all_parts(observed)
    if parts.kube or not parts.toolkit:
        return
    with suppress(BcdError, NotKnownYet):  # only a warning depends on the answer
        if prepare_change(UNIT, observed, parts, history).changed_keys:
            warn_of_unmanaged_drop_in(builder, UNIT, observed, history)
