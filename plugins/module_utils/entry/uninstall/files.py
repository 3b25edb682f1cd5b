# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every path that bcd leaves on a host: those that an uninstallation removes, and those that it keeps, with the reason.

A file stays if the host needs it at a boot or an update, and it needs nothing that is removed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import NamedTuple

from ... import installation
from ...engine.host import Host
from ...engine.root_config import read_host_config
from ...engine.state_format import STATE
from ...errors import BcdError
from ...maintenance.early_build import files as early_build
from ...operations.metrics import history as metrics
from ...operations.slurm_gres import record as gres_record
from ...operations.slurm_gres.files import BEGIN, PROLOG
from ...system.packages import zypper
from ...system.packages.downloads import read_downloads
from ...system.systemd.model import ADMIN_UNIT_DIR as UNITS
from ...trust.metrics_directory import metrics_file
from ...units.vfio.files import HOOK
from ..program.protocol import CACHE

# A socket or a timer comes before the service that it would start again.
PASS_SERVICES = (
    installation.AGENT_TIMER,
    installation.AGENT_SERVICE,
    installation.HELPER_SOCKET,
    installation.HELPER_SERVICE,
    "bcd-device-plugin.service",
)
BOOT_SERVICES = (
    "bcd-fabric-manager.timer",
    installation.FABRIC_REPAIR_SERVICE,
    installation.HOLDS_SERVICE,
    installation.RESUME_SERVICE,
)
FABRIC_START = f"{UNITS}/multi-user.target.d/bcd-fabric-manager.conf"  # the one file that an uninstallation writes
CONFIG_FOLDER = "/etc/bcd"
CONFIG_FILES = (installation.PROXY_CONFIG, installation.CONFIG)
# These are removed with all that is below them.
REMOVED = (
    HOOK,
    "/etc/systemd/system-generators/bcd-holds-generator",
    installation.PROGRAMS,
    CACHE,
    "/var/cache/apt/bcd-archives",
    zypper.OWN_CACHE,
    early_build.FOLDER,
    "/run/bcd",
    "/run/bcd-device-plugin",
    "/run/bcd-hostconfig",
    "/run/bcd-hostconfig-*",
    "/run/bcd-*-checked",
    "/run/bcd-holds.failed",
    "/run/bcd-running-step",
)


class Kept(NamedTuple):
    """Why files stay. A file that bcd only edits counts if it `contains` a text, or if the path `evidence` exists."""

    reason: str
    patterns: tuple[str, ...]
    contains: str = ""
    evidence: str = ""


FABRIC_START_REASON = "starts Fabric Manager at boot, because an update of its package disables the service"
KEPT = (
    Kept(FABRIC_START_REASON, (FABRIC_START,)),
    Kept(
        "loads, configures or blacklists kernel modules at boot",
        ("/etc/modules-load.d/*bcd*.conf", "/etc/modprobe.d/bcd*.conf", "/etc/dracut.conf.d/bcd*.conf"),
    ),
    Kept("sets kernel parameters at boot", ("/etc/sysctl.d/90-bcd*.conf",)),
    Kept("reserves huge pages at boot", (f"{UNITS}/bcd-hugepages.service",)),
    Kept("mounts huge pages", (f"{UNITS}/dev-hugepages*.mount",), contains="bettercompute.bcd"),
    Kept("lets the kubelet start after the next boot, which removes it", ("/etc/tmpfiles.d/bcd-memory-manager.conf",)),
    Kept("sets the CPU governor at boot", ("/etc/tmpfiles.d/bcd-cpu.conf",)),
    Kept("sets kernel arguments", ("/etc/default/grub.d/*-bcd-*.cfg", "/usr/lib/bootc/kargs.d/90-bcd-*.toml")),
    Kept(
        "may have kernel arguments that bcd added, like the boot entries",
        ("/etc/default/grub", "/etc/kernel/cmdline"),
        evidence=f"{STATE}/bootargs",
    ),
    Kept(
        "gives GPUs to vfio-pci at boot; a later converge has to select them by pci",
        (f"{UNITS}/bcd-vfio.service", "/etc/bcd-vfio.sh"),
    ),
    Kept(
        "updates of the installed packages come from this source",
        (
            "/etc/apt/sources.list.d/bcd-*.list",
            "/etc/apt/keyrings/bcd-*.asc",
            "/etc/yum.repos.d/bcd-*.repo",
            "/etc/zypp/repos.d/bcd-*.repo",
            "/etc/pki/rpm-gpg/bcd-*.asc",
        ),
    ),
    Kept(
        "keeps updates from mixing the distribution's driver with NVIDIA's",
        ("/etc/apt/preferences.d/bcd-nvidia-driver.pref", "/etc/apt/preferences.d/bcd-driver-packager.pref"),
    ),
    Kept(
        "keeps needrestart from restarting GPU services between a driver update and its reboot",
        ("/etc/needrestart/conf.d/zz-bcd-nvidia.conf",),
    ),
    Kept(
        "sets the GPUs' persistence mode at boot",
        (f"{UNITS}/bcd-persistence.service", f"{UNITS}/nvidia-persistenced.service.d/10-bcd.conf"),
    ),
    Kept("sets the power limits at boot", (f"{UNITS}/bcd-power-limits.service",)),
    Kept("creates the MIG devices at boot", (f"{UNITS}/bcd-mig.service",)),
    Kept("runs the MPS daemon, which its clients need", (f"{UNITS}/bcd-mps.service",)),
    Kept("containers get their GPUs through this CDI spec", ("/etc/cdi/nvidia.json", "/etc/cdi/nvidia.yaml")),
    Kept(
        "refreshes the CDI spec at boot, before containers start",
        (f"{UNITS}/bcd-cdi.service", "/etc/systemd/system-generators/bcd-cdi-generator"),
    ),
    Kept(
        "keeps a second CDI spec from hiding the GPUs",
        (
            f"{UNITS}/bcd-cdi-watch.*",
            "/etc/systemd/system-generators/bcd-cdi-watch-generator",
            "/etc/nvidia-container-toolkit/bcd-cdi-watch.sh",
        ),
    ),
    Kept("containers keep their GPUs through a reload of systemd", ("/etc/udev/rules.d/72-bcd-nvidia-dev-char.rules",)),
    Kept(
        "configures a container runtime",
        ("/etc/containerd/*/99-zz-bcd.toml", "/etc/crio/crio.conf.d/99-zz-bcd-nvidia.conf"),
    ),
    Kept(
        "configures a container runtime or the toolkit, and may have settings that bcd added",
        (
            "/etc/docker/daemon.json",
            "/etc/containerd/config.toml",
            "/etc/nvidia-container-runtime/config.toml",
            "/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env",
        ),
    ),
    Kept(
        "keeps swap off for the kubelet",
        ("/etc/fstab", "/etc/systemd/zram-generator.conf.d/zz-bcd-k8s.conf"),
        contains="bettercompute.bcd",
    ),
    Kept(
        "belongs to the cluster membership",
        ("/etc/kubernetes/kubelet.conf", "/var/lib/kubelet/kubeadm-flags.env", f"{UNITS}/swap.target"),
        evidence=f"{STATE}/k8s-join.json",
    ),
    Kept(
        "keeps slurmd from starting with other GPUs than those in gres.conf; remove it if you change them",
        (f"{UNITS}/slurmd.service.d/bcd-gres.conf",),
    ),
    Kept("bcd did not write it", (installation.SCRIPT, f"{CONFIG_FOLDER}/*", f"{UNITS}/bcd-*.d/*")),
)


def find(host: Host, pattern: str) -> Iterator[str]:
    """Yield the paths that match a pattern, in which any part may have a *."""
    if "*" not in pattern:
        if host.link(pattern) is not None or host.exists(pattern):
            yield pattern
        return
    parent, _slash, last = pattern.rpartition("/")
    for folder in find(host, parent):
        yield from (f"{folder}/{name}" for name in host.names(folder) if fnmatchcase(name, last))


def removed_paths(host: Host) -> list[str]:
    """Return bcd's programs, caches and metrics."""
    paths = [*early_build.find_overrides(host), *(path for pattern in REMOVED for path in find(host, pattern))]
    if installation.SCRIPT_MARKER in (host.read(installation.SCRIPT) or ""):
        paths.append(installation.SCRIPT)
    downloads = read_downloads(host)
    recorded = (*(downloads.files if downloads else ()), _metrics_file(host))
    return [*paths, *(path for path in recorded if path and host.exists(path))]


def _metrics_file(host: Host) -> str:
    with suppress(BcdError):  # after a damaged config.toml, the last pass still tells
        return metrics_file(read_host_config(host))
    history = metrics.FILE.read(host)
    return history.file if history else ""


def config_paths(host: Host) -> list[str]:
    """Return the configuration's folder, or only bcd's files if the site has its own there, such as a key."""
    own = [path for path in CONFIG_FILES if host.exists(path)]
    if host.exists(CONFIG_FOLDER) and len(own) == len(host.names(CONFIG_FOLDER)):
        return [CONFIG_FOLDER]
    return own


def kept_files(host: Host) -> dict[str, str]:
    """Return the reason for each file that stays. A service's link stays with it."""
    reasons: dict[str, str] = {}
    removed = (*removed_paths(host), *CONFIG_FILES)
    for kept in (*KEPT, *_slurm_files(host)):
        if kept.evidence and not any(find(host, kept.evidence)):
            continue
        for path in (path for pattern in kept.patterns for path in find(host, pattern)):
            if path not in removed and (not kept.contains or kept.contains in (host.read(path) or "")):
                reasons[path] = kept.reason
    return reasons


def _slurm_files(host: Host) -> tuple[Kept, ...]:
    record = gres_record.read_record(host)
    conf = record.path if record else "/etc/slurm/gres.conf"
    return (
        Kept("gives the GPUs to Slurm", (conf,), contains=BEGIN),
        Kept("slurm.conf may name it as the TaskProlog", (f"{conf.rpartition('/')[0]}/{PROLOG}",)),
    )
