# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write the metrics file for node_exporter's textfile collector after a pass, if root's config.toml asks for it."""

from __future__ import annotations

from contextlib import suppress

from ...converge.finished import Pass
from ...engine import host as machine
from ...engine import rootfs
from ...engine.cached_host import CachedHost
from ...engine.host import Host, fix_hint
from ...engine.lock import host_lock
from ...engine.outcome import describe_bug
from ...engine.root_config import read_host_config
from ...engine.state_format import STATE
from ...errors import BcdError
from ...trust.metrics_directory import metrics_file
from .families import exposition
from .history import FILE, RECORD, History, with_pass

# Not the host's lock, because a pass that gave up waiting for that one is exported too.
LOCK = f"{STATE}/metrics.lock"
LOCK_SECONDS = 10.0


def export_metrics(finished: Pass | None, host: Host | None = None) -> list[str]:
    """Count a pass, if there was one, and write the metrics. Return warnings, and never raise.

    `host` is the pass's own, whose cached answers save a second nvidia-smi call. The caller leaves out check mode.
    """
    if host is None or host.predicted:
        host = CachedHost(machine.open_machine())
    if host.uid() != 0:  # the helper exports this account's passes
        return []
    path = ""
    try:
        path = _configured_file(host)
        return _export(path, finished, host, machine.open_machine()) if path else []
    except BcdError as error:
        problem = error.message
    except OSError as error:
        problem = f"Cannot write {path}: {error.strerror}{fix_hint(error)}. Check [metrics] in config.toml."
    except Exception as error:  # noqa: BLE001 - the pass itself is done
        problem = describe_bug(error)
    return [f"Metrics were not written. {problem}"]


def _configured_file(host: Host) -> str:
    """Return the file's path, or "". An unusable config.toml refuses every pass, which the last file then shows."""
    try:
        tables = read_host_config(host)
    except BcdError:
        with suppress(BcdError):
            return _read_history(host).file
        return ""
    return metrics_file(tables)


def _read_history(host: Host) -> History:
    return FILE.read(host) or History()


def _export(path: str, finished: Pass | None, host: Host, real: Host) -> list[str]:
    def updated(history: History) -> History:
        if finished is not None:
            history = with_pass(history, finished, real.time())
        return history._replace(file=path)

    warnings = []
    with host_lock(real, "metrics", LOCK_SECONDS, LOCK):
        history = updated(History())
        try:
            history = updated(_read_history(real))
            real.write(FILE.path, FILE.render(history), FILE.mode)
        except BcdError as error:
            warnings.append(f"The metrics lack earlier passes. {error.message}")
        except OSError as error:
            warnings.append(f"Cannot write {RECORD}: {error.strerror}{fix_hint(error)}. Later metrics lack this pass.")
        # A real file, because a link would dangle for a node_exporter in a container.
        rootfs.publish(path, exposition(history, host).encode())
    return warnings
