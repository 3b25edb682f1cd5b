# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the driver's source from replacing a driver that came from the distribution's archive.

NVIDIA's apt repository has higher versions of many of Ubuntu's and Debian's names. The pin names only the packages that
are installed, and bcd installs exact versions, so it is never in the way of a driver change.
"""

from __future__ import annotations

from urllib.parse import urlsplit

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.packages.globs import package_globs
from ...nvidia.packages.lineage import installed_packager
from ...system.distribution import distribution
from ...system.packages.index import is_fresh, offers_query
from ...system.packages.model import InstallOutcome, upstream
from ...system.packages.probe import probe_packages
from ...system.packages.sources import SourceState, plan_source
from .packager_pin import Pin, stanzas_against_others

PATH = "/etc/apt/preferences.d/bcd-nvidia-driver.pref"
PRIORITY = 99  # below an installed package's 100, so the source upgrades nothing
# The repository has these too. Those with the driver's version are found by it.
OTHER_PACKAGES = ("dkms", "nvidia-modprobe", "nvidia-persistenced")


def probe_pin(host: Host, source: SourceState, version: str | None, may_differ: bool) -> Pin:
    """Read the pin for the driver of this version. `may_differ` means that its packages may just have changed."""
    file = host.file(PATH)
    if source.is_own_file_off:  # the pin is needed as soon as the site turns it on
        return Pin(file)
    is_taken_over = bool(source.existing and file)  # the site's definition offers the same packages
    is_wanted = source.repository is not None or is_taken_over
    if not (is_wanted and source.url and version and source.packages.manager == "apt"):
        return Pin(file, "")
    head = f"{HEADER}Explanation: Driver {version} is not from {source.url}\n"
    is_current = file is None or file.text.startswith(head)
    is_defined = is_taken_over or source.source.path("apt") in source.files
    if is_current and is_defined and not may_differ:
        return Pin(file)
    stanzas = _stanzas(host, source.url, version, file.text.split() if file else [])
    return Pin(file, head + "\n".join(stanzas) if stanzas else "")


def _stanzas(host: Host, url: str, version: str, pinned: list[str]) -> list[str]:
    """Pin the driver's packages that another source has or had, unless this one has their installed version."""
    origin = urlsplit(url).hostname or ""
    is_server_shared = False
    installed = probe_packages(host, (*package_globs(host), *OTHER_PACKAGES), NVIDIA_DRIVER).installed
    driver = {name for name, package in installed.items() if upstream(package.version) == version}
    names = sorted({*driver, *(installed.keys() & OTHER_PACKAGES)})
    elsewhere = set(pinned)
    here = set()
    for line in host.ask(offers_query("apt", tuple(names))).out.splitlines() if driver else ():
        name, offered, where = (*(part.strip() for part in line.split("|")), "", "")[:3]
        other = where.partition(" ")[0]
        if _place(other) != _place(url):
            elsewhere.add(name)
            is_server_shared |= (urlsplit(other).hostname or "") == origin
        elif name in installed and installed[name].version == offered:
            here.add(name)
    kept = [name for name in names if name in elsewhere - here]
    if driver & here or not driver & {*kept}:
        return []
    stanza = f'Package: {" ".join(kept)}\nPin: origin "{origin}"\nPin-Priority: {PRIORITY}\n'
    if not is_server_shared:
        return [stanza]
    # apt knows a source only by its server, so that stanza matches both packagers' builds. The first match counts.
    packager = installed_packager(distribution(host), {name: package.version for name, package in installed.items()})
    return [*stanzas_against_others(host, (packager,), version), stanza]


def _place(url: str) -> tuple[str, str]:
    """Return a URL's server and path. apt prints file:///a/ as file:/a."""
    parts = urlsplit(url)
    return parts.netloc, parts.path.strip("/")


def plan_pinned_source(builder: PlanBuilder, source: SourceState, pin: Pin, history: History) -> InstallOutcome:
    """Like `plan_source`. The pin is written before the source and removed after it."""
    is_defined = source.existing is not None or source.source.path("apt") in source.files
    if pin.text and (is_defined or is_fresh(source.packages, history)):
        ensure_file(builder, PATH, pin.text, pin.file, group=source.source.group)
    outcome = plan_source(builder, source, history)
    if pin.text == "":
        ensure_absent(builder, PATH, pin.file, group=source.source.group)
    return outcome
