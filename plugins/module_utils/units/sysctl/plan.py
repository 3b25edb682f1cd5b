# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the live values of kernel parameters, and the sysctl.d drop-in that restores them at boot."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.predicted_host import is_known
from ...engine.step import set_value
from ...errors import Refused, RefusedByConfig
from ...installation import CONFIG
from ...system.kernel.parameters import (
    Key,
    LiveValue,
    Override,
    collapse_whitespace,
    lost_at_boot,
    override_notes,
    parse_file,
    path_parts,
    render,
    same_value,
    shortened,
)
from ...trust.sysctl_policy import weakens_hardening
from .caveats import Caveats, report_caveats
from .late_modules import LateModules, plan_late_modules
from .ordering import write_order
from .settings import Settings

FILE = "/etc/sysctl.d/90-bcd.conf"
LIVE_VALUES_NOTE = "Live values are unchanged until the next reboot."


class State(NamedTuple):
    """The observed state of the sysctl unit."""

    file: File | None  # the drop-in
    live: Mapping[str, LiveValue | None]  # by path; None if this kernel lacks the parameter
    overrides: tuple[Override, ...] = ()  # settings of the same parameters in other files, in reading order
    allowed: frozenset[tuple[str, ...]] = frozenset()  # path parts of the keys that root allows to be lowered
    caveats: Caveats = Caveats()
    late_modules: LateModules = LateModules()


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Set the live values first, each in its own step group. Write the drop-in once none is left to set.

    A value that the kernel rejects is never written to the drop-in, where it would fail at every boot. A parameter
    that the kernel lacks is written, because it may exist at early boot.
    """
    refuse_weakening(settings, observed.allowed)
    builder = PlanBuilder()
    missing: list[str] = []
    has_writes = False
    for key in write_order(sorted(settings.keys, key=_write_priority), _live_values(settings, observed)):
        with builder.group(key.name):
            live = observed.live[key.path]
            if live is None:
                missing.append(key.name)
            elif key.name not in history.failed and not _has_value(key, live):
                current = shortened(collapse_whitespace(live.text or "")) or "empty"
                builder.add(
                    set_value(
                        key.path,
                        key.value or "\n",
                        f"Set {key.name} to {shortened(key.value) or 'an empty value'} (now: {live.error or current})",
                    )
                )
                has_writes = True
    if not has_writes:
        _plan_file(builder, _keys_to_persist(settings, observed, history), observed)
        plan_late_modules(builder, observed.late_modules)
    if missing and history.is_image:
        builder.defer(f"Set {', '.join(sorted(missing))}")
    elif missing:
        names = ", ".join(sorted(missing))
        builder.wait("NotReady", f"this kernel has no {names} (is the module that provides it loaded?)")
    if not settings.keys:
        builder.advise(LIVE_VALUES_NOTE)
    if observed.overrides:
        builder.advise(*override_notes(settings.keys, observed.overrides, FILE))
        for message in lost_at_boot(settings.keys, observed.overrides, FILE):
            builder.wait_for_site(message, in_spec="converged")
    report_caveats(builder, settings.keys, observed.caveats)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Remove the drop-ins. The live values stay until the next boot."""
    builder = PlanBuilder()
    ensure_absent(builder, FILE, observed.file, group=FILE)
    plan_late_modules(builder, observed.late_modules)
    builder.advise(LIVE_VALUES_NOTE)
    return builder.plan()


def refuse_weakening(settings: Settings, allowed: frozenset[tuple[str, ...]]) -> None:
    """Raise Refused for every key that lowers the host's defenses and that root has not allowed."""
    keys = [key for key in weakening_keys(settings) if path_parts(key.name) not in allowed]
    if keys:
        refusals = (
            f"{key.name} = {shortened(key.value)} is refused: it would lower the host's defenses." for key in keys
        )
        raise RefusedByConfig(
            f"{' '.join(refusals)} To allow this, add {', '.join(key.name for key in keys)} to [sysctl] allowed_keys "
            f"in {CONFIG} (role variable bcd_config_allowed_sysctls)."
        )


def weakening_keys(settings: Settings) -> list[Key]:
    """Return the keys whose values lower the host's defenses, which need root's permission."""
    return [key for key in settings.keys if weakens_hardening(path_parts(key.name), key.value)]


def _write_priority(key: Key) -> tuple[int, str]:
    """Sort forwarding and the `all` interface settings first, because writing them changes other parameters."""
    if key.path.endswith("/ip_forward") or key.path.endswith("/conf/all/forwarding"):
        return 0, key.path
    return (1 if "/all/" in key.path else 2), key.path


def _live_values(settings: Settings, observed: State) -> dict[str, str]:
    """Return the live values that are known, by name."""
    values = ((key.name, observed.live[key.path]) for key in settings.keys)
    return {name: live.text for name, live in values if is_known(live) and live is not None and live.text}


def _has_value(key: Key, live: LiveValue) -> bool:
    """Return whether the live value is the requested one. Raise Refused for a write-only parameter."""
    if live.error:
        return False
    if live.text is None:
        raise Refused(
            f"{key.name} is refused: it is write-only, so it triggers an action and has no value to maintain. Remove "
            "it from the settings."
        )
    return same_value(key.value, live.text)


def _plan_file(builder: PlanBuilder, keys: list[Key], observed: State) -> None:
    if keys:
        ensure_file(builder, FILE, render(write_order(keys, {})), observed.file, group=FILE)
    else:
        ensure_absent(builder, FILE, observed.file, group=FILE)


def _keys_to_persist(settings: Settings, observed: State, history: History) -> list[Key]:
    """Return the keys for the drop-in.

    A value that the kernel rejected is left out. One that failed for another reason stays only if the file already
    has it.
    """
    persisted = parse_file(observed.file.text) if observed.file is not None and observed.file.regular else {}
    return [
        key
        for key in settings.keys
        if key.name not in history.failed or (key.name not in history.declined and persisted.get(key.path) == key.value)
    ]
