# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the kernel parameters and the files that set them."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred
from ...engine.root_config import read_host_config
from ...system.kernel.parameters import find_overrides, read_live
from ...trust.sysctl_policy import allowed_parts
from .caveats import Caveats, probe_caveats
from .late_modules import probe_late_modules
from .plan import FILE, State, weakening_keys
from .settings import Settings


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Read the drop-in, the live value of each requested parameter, and the other files that set one.

    `settings` is None when the unit is being removed. Root's configuration is read only if a value needs its
    permission.
    """
    paths = [key.path for key in settings.keys] if settings else []
    root_config = read_host_config(host) if settings and weakening_keys(settings) else {}
    return State(
        file=host.file(FILE),
        live={path: deferred(read_live, host, path) for path in paths},
        overrides=find_overrides(host, frozenset(paths), FILE) if paths else (),
        allowed=allowed_parts(root_config.get("sysctl", {}).get("allowed_keys", "")),
        caveats=probe_caveats(host, settings.keys) if settings and not host.is_image else Caveats(),
        late_modules=probe_late_modules(host, settings.keys if settings else ()),
    )
