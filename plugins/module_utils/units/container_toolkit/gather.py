# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the parts of the container toolkit's setup that are already as bcd would make them."""

from __future__ import annotations

from ...engine.findings import Applied, Findings, Part
from ...engine.host import Host
from ...nvidia.cdi.boot_order import VENDOR_SERVICE
from ...system.container_runtime import installed
from .config import CONFIG, ENVIRONMENT, OUTPUT, is_cdi_only
from .device_links import DEV_CHAR, UDEV_RULE
from .plan import PROGRAM
from .spec_path import WATCH


def gather(host: Host, applied: Applied) -> Findings:
    """Propose CDI and each runtime if the toolkit is installed, and `hold` if its packages are already held."""
    findings = Findings(harmless=(UDEV_RULE, DEV_CHAR, VENDOR_SERVICE, WATCH))
    if not host.exists(PROGRAM) and host.which("nvidia-ctk") is None:
        return findings
    if applied is not None and applied.get("cdi") is not False:  # these are already bcd's to keep up to date
        findings = findings._replace(harmless=(*findings.harmless, ENVIRONMENT, OUTPUT))
    cdi = {"cdi": True}
    if not is_cdi_only(host.read(CONFIG) or ""):
        cdi["cdiOnly"] = False
    parts = (
        Part("cdi", cdi),
        *(Part(name, {"runtimes": [name]}) for name in installed(host)),
        Part("hold", {"hold": True}, optional=True),
    )
    if applied and "version" in applied:
        parts += (Part("version", {"version": applied["version"]}),)
    proposed = ("hold", "version", "cdiOnly", "forceCdiOnly")
    kept = {name: value for name, value in (applied or {}).items() if name not in proposed}
    return findings._replace(base={**kept, "cdi": False, "runtimes": []}, parts=parts)
