# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the old kernels that apt keeps because they are marked as manually installed."""

from __future__ import annotations

from ....engine.host import Host
from ....system.boot.next_kernel import next_kernel
from ....system.distribution import distribution
from ....system.kernel.modules import running_release
from ....system.packages.apt import manual_query, mark_auto
from ....system.packages.kernel_marks import release_of
from ....system.packages.model import dpkg_query, parse_dpkg, version_key

KEPT_BY_APT = 2  # the newest kernels
TOLERATED = 1  # such as the image's first kernel, or the site's fallback


def probe_old_kernels(host: Host) -> tuple[str, ...]:
    """Return a warning if kernels have piled up. The running, the default and held kernels do not count."""
    kernels = [name for name in host.names("/lib/modules") if host.exists(f"/boot/vmlinuz-{name}")]
    old = sorted(kernels, key=version_key)[:-KEPT_BY_APT]
    if len(old) <= TOLERATED or distribution(host).family != "debian":
        return ()
    packages = parse_dpkg(host.ask(dpkg_query(("linux-*",))).out)
    held = {release_of(package.name) for package in packages if package.held}
    unused = set(old) - {running_release(host), next_kernel(host), *held}
    names = [package.name for package in packages if release_of(package.name) in unused]
    manual = host.ask(manual_query(names)).out.split() if names else []
    piled_up = sorted(set(map(release_of, manual)), key=version_key)
    if len(piled_up) <= TOLERATED:
        return ()
    warning = (
        f"Old kernels fill /boot, because their packages are marked as manually installed: {', '.join(piled_up)}. "
        f"Unless you need them, run: {' '.join(mark_auto(manual))} && apt-get autoremove"
    )
    return (warning,)
