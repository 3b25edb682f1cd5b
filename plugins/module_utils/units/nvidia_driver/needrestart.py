# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep needrestart from restarting services while a new driver waits for its reboot.

A GPU service that is restarted then cannot use the loaded module. bcd's own transactions suspend needrestart, but it
runs after anyone's next one, such as that night's unattended upgrade. Its configuration is Perl, so the drop-in tests
for the mismatch itself, and has no effect after the reboot.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...nvidia.driver import LIBRARY_FOLDERS, VERSION_FILE

FOLDER = "/etc/needrestart/conf.d"
DROP_IN = f"{FOLDER}/zz-bcd-nvidia.conf"  # the last file wins
TEXT = rf"""{HEADER}# Only list outdated services while the libraries of the loaded NVIDIA module are not installed.
if (open(my $module, '<', '{VERSION_FILE}')) {{
    my ($version) = <$module> =~ /\s(\d+(?:\.\d+)+)\s/;
    my @folders = qw({" ".join(LIBRARY_FOLDERS)});
    $nrconf{{restart}} = 'l' if $version && !grep {{ -e "$_/libnvidia-ml.so.$version" }} @folders;
}}
"""


class Needrestart(NamedTuple):
    """Whether the host has needrestart, and bcd's drop-in for it."""

    is_installed: bool = False
    drop_in: File | None = None


def probe_needrestart(host: Host) -> Needrestart:
    return Needrestart(host.exists(FOLDER), host.file(DROP_IN))


def plan_needrestart(builder: PlanBuilder, observed: Needrestart) -> None:
    if observed.is_installed:
        ensure_file(builder, DROP_IN, TEXT, observed.drop_in)


def plan_needrestart_removal(builder: PlanBuilder, observed: Needrestart) -> None:
    ensure_absent(builder, DROP_IN, observed.drop_in)
