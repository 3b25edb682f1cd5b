# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Enable dnf module streams."""

from __future__ import annotations

from ...engine.codes import Disruption
from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, command_line, fail, run, unknown_step
from .dnf import Stream, parse_streams, render_streams, streams_query
from .index import REFRESHED


def enable_stream(
    builder: PlanBuilder,
    history: History,
    module: str,
    stream: str,
    refreshed: str = "",
    disruption: Disruption = "none",
) -> bool:
    """Plan to enable a dnf module stream, resetting any other first. Return whether it is or will be enabled.

    A default stream does not count as enabled. If the index lacks the stream, a failed step lists the available
    ones; with `refreshed`, the return value of `index.refresh`, the step is unknown instead. `disruption` is that of
    the installation that follows, because a switched stream alone would let the next upgrade change the driver.
    """
    streams = parse_streams(module, history.ask(streams_query(module)).out)
    target = next((entry for entry in streams if entry.name == stream), None)
    if target is None:
        _plan_missing_stream(builder, module, stream, streams, refreshed)
        return False
    if target.enabled:
        return True
    others = [entry.name for entry in streams if entry.enabled]
    if others or target.disabled:
        current = f"the enabled stream {module}:{others[0]}" if others else f"the disabled module {module}"
        cleared = tuple(entry._replace(enabled=False, disabled=False) for entry in streams)
        reset = run(
            ("dnf", "-y", "module", "reset", module),
            f"Reset {current} before enabling {module}:{stream}",
            effects=_stream_effects(module, cleared),
            disruption=disruption,
        )
        if target.disabled:
            reset = reset._replace(warning=f"The dnf module {module} was disabled. bcd enables its stream {stream}.")
        builder.add(reset)
    after = tuple(entry._replace(enabled=entry.name == stream, disabled=False) for entry in streams)
    builder.add(
        run(
            ("dnf", "-y", "module", "enable", f"{module}:{stream}"),
            f"Enable module stream {module}:{stream}",
            effects=_stream_effects(module, after),
            barrier=True,  # the transaction is previewed again, with only this stream
            disruption=disruption,
        )
    )
    return True


def has_streams(history: History, module: str) -> bool:
    """Return whether the index has any stream of a module."""
    return bool(parse_streams(module, history.ask(streams_query(module)).out))


def switches_stream(history: History, module: str, stream: str) -> bool:
    """Return whether `enable_stream` would replace another enabled stream. `stream` may be ""."""
    if not stream:
        return False
    streams = parse_streams(module, history.ask(streams_query(module)).out)
    return any(entry.enabled and entry.name != stream for entry in streams)


def _stream_effects(module: str, streams: tuple[Stream, ...]) -> tuple[Effect, ...]:
    return (Effect("answers", command_line(streams_query(module)), render_streams(module, streams)),)


def _plan_missing_stream(
    builder: PlanBuilder, module: str, stream: str, streams: tuple[Stream, ...], refreshed: str
) -> None:
    action = f"Enable module stream {module}:{stream}"
    if refreshed:
        builder.add(unknown_step(action, REFRESHED))
        return
    available = f"available: {', '.join(entry.name for entry in streams)}" if streams else f"it has no module {module}"
    builder.add(
        fail(
            action,
            f"The package index has no stream {module}:{stream} ({available}). Choose a branch that has a stream, or "
            "set repository.",
        )
    )
