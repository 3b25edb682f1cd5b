# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's snapshot of a host, and its findings.

A part that could not be probed is a value that raises when it is used (see engine.predicted_host). It therefore
affects only the checks that need it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ....engine.outcome import Condition
from ....health.assessment import Health
from ....nvidia.gpu_operator import Operand
from ....nvidia.next_boot.check import NextBoot
from ....system.kubernetes.kubelet import Kubelet
from ....system.kubernetes.model import Joined
from ....system.systemd.model import Service

OK = "ok"
WARNING = "warning"
FAILURE = "failure"


class Finding(NamedTuple):
    """A check's finding. `level` is ok, warning or failure; `message` states the problem and how to fix it."""

    check: str
    level: str
    message: str


class CheckResult(NamedTuple):
    """A finding as a check yields it. The table of checks supplies the name."""

    level: str
    message: str


class Config(NamedTuple):
    """Root's config.toml by table, or in `error` the reason it is rejected."""

    exists: bool = False
    tables: Mapping[str, Mapping[str, Any]] = {}
    error: str = ""
    is_unsafe: bool = False  # it is not a regular file that only root can write


# A host is bound to its node by the join record or by the first accepted spec.
RECORD = "record"
FIRST = "first"


class Trust(NamedTuple):
    """Root's pins and their consequences.

    `demand` names whatever requires a signed spec, as the start of a sentence, or is "". `node_id` is the node that
    specs must be for, and `binding` its source. `generation` is that of the last accepted spec and `bundle` the
    version of the newest accepted trust bundle; both are -1 at first. `library` means that cryptography is
    installed. `error` is the reason the pins or records cannot be read.
    """

    roots: int = 0
    join_key: bool = False
    demand: str = ""
    node_id: str = ""
    binding: str = ""
    generation: int = -1
    bundle: int = -1
    library: bool = True
    error: str = ""

    @property
    def pinned(self) -> bool:
        """Whether root pins any signer."""
        return bool(self.roots or self.join_key)


class Helper(NamedTuple):
    """The helper's systemd units and socket, and the id (None if missing) and members of the group that may use it."""

    installed: bool = False
    socket: Service = Service()
    service: Service = Service()
    listens: bool = False
    group: int | None = None
    members: tuple[str, ...] = ()
    systemd: bool = True


class Agent(NamedTuple):
    """The agent's systemd units and its last pass.

    `age` is the seconds since that pass ended, or None if there was none in this boot. `last_error` is its failure
    message. `uptime` is in seconds.
    """

    installed: bool = False
    timer: Service = Service()
    service: Service = Service()
    age: int | None = None
    uptime: int = 0
    last_error: str = ""


class Program(NamedTuple):
    """The installed version of the bcd program ("" if none), and the version of the running code."""

    installed: str = ""
    own: str = ""
    is_gone: bool = False  # the script exists, but its code directory is missing or empty
    is_other_release: bool = False  # another major one


class Cluster(NamedTuple):
    """The Kubernetes membership, the active swap areas, and whether the kubelet tolerates swap."""

    joined: Joined | None = None
    joined_by_bcd: bool = False
    swap: tuple[str, ...] = ()
    swap_allowed: bool = False
    kubelet: Kubelet | None = None
    error: str = ""  # why the kubelet's cluster is unknown


class Iommu(NamedTuple):
    """Whether an IOMMU is enabled, whether the section requests one, and whether vfio-pci is available."""

    enabled: bool = False
    asked: bool = False
    vfio: bool = False


class Gpus(NamedTuple):
    """The number of NVIDIA GPUs on the PCI bus, the loaded driver version ("" if none), and GPU errors.

    `signature_warning` says why the running kernel rejects the driver's module, or may do so. `fault` says why the
    installed driver cannot compute, and may be among the errors.
    """

    number: int = 0
    driver: str = ""
    errors: tuple[str, ...] = ()
    signature_warning: str = ""
    fault: str = ""
    console: tuple[str, ...] = ()  # a sentence on each card for the console that has no driver


class Upgrades(NamedTuple):
    """The service that upgrades packages unattended ("" if none), and the driver's packages that it may replace."""

    service: str = ""
    exposed: tuple[str, ...] = ()


class Dcgm(NamedTuple):
    """The installed driver, the CUDA version of the tests that it needs (0 without DCGM), and those that DCGM has."""

    driver: str = ""
    needed: int = 0
    installed: tuple[int, ...] = ()


class Specs(NamedTuple):
    """Whether the NVIDIA toolkit is installed and not applied with `cdi: false`, and the CDI specifications by path.

    `errors` are NVIDIA's invalid specifications and `broken` other unparsable files, each with its error.
    `missing_paths` are the paths that a specification names and the host lacks.
    """

    toolkit: bool = False
    valid: tuple[str, ...] = ()
    errors: tuple[tuple[str, str], ...] = ()
    missing_paths: tuple[tuple[str, tuple[str, ...]], ...] = ()
    broken: tuple[tuple[str, str], ...] = ()
    duplicates: tuple[str, ...] = ()  # sentences on devices that several specifications define
    rivals: tuple[str, ...] = ()  # the site's files that will write a second one at boot


class Holds(NamedTuple):
    """Problems with holds.

    `errors` describe unreadable holds, `incomplete` holds lack a file, and `altered` files have the wrong owner,
    mode or type. `releases` are the pending releases with their Unix times. `events` counts those that a control
    plane has not acknowledged.
    """

    errors: tuple[str, ...] = ()
    incomplete: tuple[tuple[str, str], ...] = ()  # allocation and missing file
    altered: tuple[str, ...] = ()
    releases: tuple[tuple[str, int], ...] = ()
    releases_error: str = ""
    lacks_boot_service: bool = False
    events: int = 0
    idle: tuple[str, ...] = ()  # how to release each idle hold of a task
    plugin: tuple[Condition, ...] = ()  # the device plugin's conditions, on a host with a Kubernetes hold


class Records(NamedTuple):
    """An error for each damaged state file, the pending follow-ups, and each unit's reason for a reboot.

    `reboot_age` is the seconds for which the reboot has been pending, or None if unknown.
    """

    errors: tuple[str, ...] = ()
    follow_ups: Mapping[str, tuple[str, ...]] = {}
    reboot: Mapping[str, str] = {}
    reboot_age: int | None = None


class Files(NamedTuple):
    """Directories that root writes under but does not control alone, and secrets that other accounts can read."""

    unsafe_directories: tuple[str, ...] = ()
    readable: tuple[tuple[str, int], ...] = ()  # path and mode


class Disk(NamedTuple):
    """A file system, identified by a path on it. Sizes are in bytes."""

    path: str
    free: int
    size: int


class Lock(NamedTuple):
    """The holder of the host's lock ("host_section, process 812"), and that process's age in seconds."""

    holder: str = ""
    seconds: int = 0


class Operator(NamedTuple):
    """The active parts of NVIDIA's GPU Operator and, if there are any, the applied units and the reserved GPUs."""

    operands: tuple[Operand, ...] = ()
    units: tuple[str, ...] = ()
    reservations: str = ""  # a clause


class GpuRequests(NamedTuple):
    """How containers can request GPUs. `users` and `docker_lacks_cdi` are read only if CDI is the only way."""

    is_cdi_only: bool = False
    users: tuple[str, ...] = ()  # who uses another way
    docker_lacks_cdi: bool = False
    lacks_indexes: bool = False
    warnings: tuple[str, ...] = ()  # of the toolkit's config.toml, and of k3s and RKE2


class Snapshot(NamedTuple):
    """Everything that the checks read. `root` means that this account is root."""

    root: bool = True
    time: int = 0
    config: Config = Config()
    trust: Trust = Trust()
    helper: Helper = Helper()
    agent: Agent = Agent()
    program: Program = Program()
    cluster: Cluster = Cluster()
    iommu: Iommu = Iommu()
    gpus: Gpus = Gpus()
    waiting_kernel: str = ""
    ended_branch: str = ""  # a warning
    upgrades: Upgrades = Upgrades()
    old_kernels: tuple[str, ...] = ()  # warnings
    driver_locks: tuple[str, ...] = ()  # warnings
    dcgm: Dcgm = Dcgm()
    next_boot: NextBoot = NextBoot()
    new_menu: NextBoot = NextBoot()  # the default entry once the menu is generated again, if that is worse
    health: Health | None = None  # None unless the host is monitored
    training: Mapping[str, CheckResult | None] = {}  # by check; None if it does not apply
    specs: Specs = Specs()
    gpu_requests: GpuRequests = GpuRequests()
    cut_off_by_reload: tuple[str, ...] = ()  # containers
    runtimes: tuple[CheckResult, ...] = ()
    operator: Operator = Operator()
    holds: Holds = Holds()
    records: Records = Records()
    rollout: Mapping[str, Any] | None = None  # see system/maintenance/rollout_status.py
    files: Files = Files()
    disks: tuple[Disk, ...] = ()
    lock: Lock = Lock()
    clock: str = ""  # whether the clock is synchronised: "yes", "no", or "" if unknown
    failed: tuple[str, ...] = ()  # bcd's boot services that failed
    boot_order: tuple[CheckResult, ...] = ()
