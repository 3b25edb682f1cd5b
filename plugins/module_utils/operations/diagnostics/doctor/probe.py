# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a host for the doctor, reusing the probes of the units. run.py adds trust and the agent's record."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from ....converge.devices.idle_holds import advise_on_tasks_holds
from ....converge.installed_program import is_other_release
from ....engine.host import Host
from ....engine.lock import PATH as LOCK
from ....engine.outcome import describe_bug
from ....engine.predicted_host import Unknown, deferred, is_known
from ....engine.root_config import is_root_file
from ....engine.root_config import read_host_config as read_config
from ....engine.state_files import ACCEPTED_INPUT, APPLIED, PASS_FILES, REBOOTS, StateFiles
from ....engine.state_format import STATE, Fields, StateFile
from ....engine.unit_names import ORDER
from ....engine.writer_kinds import SPEC
from ....errors import SEEN_AS_ROOT, BcdError, NotKnownYet, Refused, StepFailed
from ....health.assessment import Health, assess, is_assessed, is_monitored
from ....health.driver_fault import read_driver_fault
from ....holds.assignment import HOLD, KUBERNETES
from ....holds.assignment import UNIT as DEVICES
from ....holds.events import read_events
from ....holds.kubernetes_releases import read_releases
from ....holds.plugin_status import read_conditions
from ....holds.probe import read_held
from ....holds.state import Held
from ....installation import (
    AGENT_SERVICE,
    AGENT_TIMER,
    CONFIG,
    GROUP,
    HELPER_SERVICE,
    HELPER_SOCKET,
    HOLDS_SERVICE,
    PROGRAMS,
    SCRIPT,
    SOCKET,
)
from ....nvidia import gpu_operator
from ....nvidia.cdi.boot_order import VENDOR_SERVICE
from ....nvidia.cdi.probe import FOLDER, broken_spec_files, describe_duplicates, missing_paths, vendor_specs
from ....nvidia.claims import EVERY_GPU_HELD, LOST_RELEASES
from ....nvidia.console_cards import (
    can_drive,
    compute_gpus,
    describe_skipped_console,
    describe_undriven,
    read_skipped_console,
    read_undriven_console,
)
from ....nvidia.driver import Loaded, loaded_driver
from ....nvidia.mps import SERVICE as MPS
from ....nvidia.next_boot.check import check_next_boot
from ....nvidia.next_boot.menu_guard import check_new_menu
from ....nvidia.packages.waiting_kernel import waiting_kernel
from ....nvidia.pci import gpus as pci_gpus
from ....nvidia.signed_modules import is_unlisted, signature_problem
from ....nvidia.site_commands import find_spec_writers
from ....nvidia.smi.per_gpu import mig_mode, query_gpu_rows
from ....system import machine
from ....system.kernel.modules import running_release
from ....system.kernel.secure_boot import signature_requirement
from ....system.kubernetes.kubelet import find_kubelet
from ....system.kubernetes.model import JOIN_FILE, KUBELET_CONF, RECORD, TOKEN_FILE
from ....system.kubernetes.probe import find_cluster
from ....system.processes import TICKS, read_stat
from ....system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR, Service, exit_time_query
from ....system.systemd.probe import has_unit, probe_service, unit_state
from ....tenants.account import read_tenants
from ....tenants.model import Kind, describe
from ....trust.accepted_spec import ACCEPTED_STATE_FILE
from ....units.container_toolkit.config import OUTPUT
from ....units.container_toolkit.spec_path import WATCH
from ....units.fabric_manager.mismatch import mismatch_warnings
from ....units.hugepages.boot_service import SERVICE as HUGEPAGES
from ....units.k8s_join.swap.probe import kubelet_allows_swap
from ....units.k8s_join.swap.sources import parse_swaps
from ....units.mig_layout.boot_service import SERVICE as MIG
from ....units.nvidia_driver.probe import read_module_file
from ....units.nvidia_driver.support import read_ended_branch
from .boot_order import check_boot_order
from .dcgm import probe_dcgm
from .driver_locks import probe_driver_locks
from .gpu_requests import probe_cut_off, probe_gpu_requests
from .old_kernels import probe_old_kernels
from .runtimes import check_runtimes
from .state import (
    FAILURE,
    OK,
    WARNING,
    Agent,
    CheckResult,
    Cluster,
    Config,
    Disk,
    Files,
    Gpus,
    Helper,
    Holds,
    Iommu,
    Lock,
    Operator,
    Program,
    Records,
    Snapshot,
    Specs,
)
from .upgrades import probe_upgrades

VFIO = "/sys/bus/pci/drivers/vfio-pci"  # exists if the driver is loaded or built in
SWAPS = "/proc/swaps"

NO_LOGIN = ("nologin", "false")
# Root writes under these, so only root may be able to write any directory from / down.
ROOT_DIRECTORIES = (
    "/etc/bcd",
    "/etc/cdi",
    "/etc/default/grub.d",
    "/etc/modprobe.d",
    "/etc/modules-load.d",
    "/etc/sysctl.d",
    "/etc/systemd/system",
    "/run/bcd/allocations",
    PROGRAMS,
    f"{STATE}/bootargs",
    f"{STATE}/events",
    f"{STATE}/holds",
    f"{STATE}/k8s",
)
HOLD_ENV = (ACCEPTED_STATE_FILE, ACCEPTED_INPUT.path)  # these contain the env lines of holds


def probe(host: Host, rdma_ports: int = 0, rdma_rate: int = 0) -> Snapshot:
    """Return the snapshot, without trust.

    `host` is a predicted host: nothing is changed, and values that this account may not read raise NotKnownYet on
    use. `rdma_ports` and `rdma_rate` are what the user expects, or 0.
    """
    root_config: Any = _probe_part(probe_config, host)
    return Snapshot(
        root=host.uid() == 0,
        time=host.time(),
        config=root_config,
        helper=_probe_part(probe_helper, host),
        agent=_probe_part(probe_agent, host),
        program=_probe_part(probe_program, host),
        cluster=_probe_part(probe_cluster, host),
        iommu=_probe_part(probe_iommu, host),
        gpus=_probe_part(probe_gpus, host),
        waiting_kernel=_probe_part(waiting_kernel, host),
        ended_branch=_probe_part(read_ended_branch, host),
        upgrades=_probe_part(probe_upgrades, host),
        old_kernels=_probe_part(probe_old_kernels, host),
        driver_locks=_probe_part(probe_driver_locks, host),
        dcgm=_probe_part(probe_dcgm, host),
        next_boot=_probe_part(check_next_boot, host),
        new_menu=_probe_part(check_new_menu, host),
        health=_probe_part(probe_health, host),
        training=probe_training(host, rdma_ports, rdma_rate),
        specs=_probe_part(probe_specs, host),
        gpu_requests=_probe_part(probe_gpu_requests, host),
        cut_off_by_reload=_probe_part(probe_cut_off, host),
        runtimes=_probe_part(check_runtimes, host),
        operator=_probe_part(probe_operator, host),
        holds=_probe_part(probe_holds, host),
        records=_probe_part(probe_records, host),
        files=_probe_part(probe_files, host, root_config),
        disks=_probe_part(probe_disks, host),
        lock=_probe_part(probe_lock, host),
        clock=_probe_part(probe_clock, host),
        failed=_probe_part(find_failed_services, host),
        boot_order=_probe_part(check_boot_order, host),
    )


def _probe_part(read: Callable[..., Any], *args: Any) -> Any:
    """Return the probe's result, or a value that raises its error on use. A refusal becomes a StepFailed."""
    try:
        return deferred(read, *args)
    except Refused as error:
        return Unknown(StepFailed(error.message, retryable=False))
    except OSError as error:
        return Unknown(StepFailed(f"Cannot read {error.filename or 'the host state'}: {error.strerror or error}."))
    except Exception as error:  # noqa: BLE001 - a bug in one probe must not stop the others
        return Unknown(StepFailed(describe_bug(error)))


def probe_config(host: Host) -> Config:
    """Read root's config.toml, or the reason it is rejected."""

    file = host.file(CONFIG)
    try:
        return Config(file is not None, read_config(host))
    except Refused as error:
        return Config(file is not None, error=error.message, is_unsafe=file is not None and not is_root_file(file))


def probe_cluster(host: Host) -> Cluster:
    """Probe the cluster membership and swap."""

    kubelet = find_kubelet(host)
    try:
        member = find_cluster(host, kubelet)
    except StepFailed as error:
        return Cluster(error=error.message)
    if member is None:
        return Cluster()
    if member.kubeconfig != KUBELET_CONF:  # bcd does not know where this distribution allows swap
        return Cluster(member, kubelet=kubelet)
    joined_by_bcd = host.exists(RECORD) or "k8s-join" in _applied(host)
    areas = parse_swaps(host.read(SWAPS) or "")
    return Cluster(member, joined_by_bcd, tuple(area.path for area in areas), kubelet_allows_swap(host), kubelet)


def _applied(host: Host) -> dict[str, Any]:
    _require_readable(host, APPLIED)
    return StateFiles(host).applied()


def probe_iommu(host: Host) -> Iommu:
    """Probe the IOMMU and VFIO. Only root can read whether the section requests an IOMMU."""

    asked: Any = _probe_part(lambda: "iommu" in _applied(host))
    return Iommu(bool(machine.iommu(host)["enabled"]), asked, host.exists(VFIO))


def probe_gpus(host: Host) -> Gpus:
    """Probe the NVIDIA GPUs through the PCI bus, the driver and nvidia-smi."""

    count = len(pci_gpus(host))
    driver = loaded_driver(host)
    if not (count or driver):
        return Gpus()
    if skipped := read_skipped_console(host):
        return Gpus(count, console=(describe_skipped_console(skipped),))
    errors = (*_unresponsive_gpus(host), *mismatch_warnings(host))
    observed = Gpus(count, driver.version if driver else "", errors, fault=read_driver_fault(host).message)
    if driver:
        observed = _with_undriven_gpus(host, observed, driver)
    return observed._replace(signature_warning=_signature_warning(host, is_loaded=driver is not None))


def _with_undriven_gpus(host: Host, observed: Gpus, driver: Loaded) -> Gpus:
    """Add the GPUs that the driver does not support, which nvidia-smi omits without a word."""
    undriven = [gpu for gpu in compute_gpus(pci_gpus(host), driver) if not can_drive(gpu, driver)]
    return observed._replace(
        errors=(*observed.errors, *(describe_undriven(gpu, driver, is_console=False) for gpu in undriven)),
        console=tuple(describe_undriven(gpu, driver, is_console=True) for gpu in read_undriven_console(host)),
    )


def _signature_warning(host: Host, is_loaded: bool) -> str:
    requirement = signature_requirement(host)
    if not requirement:
        return ""
    problem = signature_problem(host, running_release(host))
    if problem or is_loaded:
        return problem
    module = read_module_file(host)
    if module is None or not is_unlisted(host, module.signer):
        return ""
    return (
        f"{requirement}, and {module.path} is not loaded. The kernel lists no key of its signer, {module.signer!r}. If "
        "modprobe nvidia fails, get the signer's certificate and enroll it with mokutil --import."
    )


def probe_health(host: Host) -> Health | None:
    """Return the health of a host that is monitored or has a sick GPU, or else None."""
    if not is_assessed(host):
        return None
    health = assess(host)
    return health if health.against_work or health.is_resized or is_monitored(host) else None


def _unresponsive_gpus(host: Host) -> tuple[str, ...]:
    """Return an error for each unresponsive GPU, or the error of nvidia-smi itself."""

    try:
        gpu_rows = query_gpu_rows(host)
    except BcdError as error:
        return (error.message,)
    errors = []
    for gpu, row in gpu_rows:
        try:
            mig_mode(row)
        except BcdError as error:
            errors.append(error.message if gpu.uuid in error.message else f"{gpu.uuid}: {error.message}")
    return tuple(errors)


def probe_training(host: Host, rdma_ports: int, rdma_rate: int) -> dict[str, CheckResult | None]:
    """Run verification's checks of training hosts."""
    from ....health import devices
    from ..verify import training  # the helper and the CLI import the doctor for every pass

    expected = training.Expected(rdma_ports, rdma_rate)
    levels = {devices.FAILED: FAILURE, devices.WARNING: WARNING}

    def result(name: str) -> CheckResult | None:
        verdict = training.run_check(host, name, expected)
        return None if verdict is None else CheckResult(levels.get(verdict[0], OK), verdict[1])

    return {name: _probe_part(result, name) for name in training.CHECKS}


def probe_specs(host: Host) -> Specs:
    """Probe NVIDIA's CDI specifications, and find unparsable ones."""

    vendor = vendor_specs(host)
    lacking = [(spec.path, missing_paths(host, spec.spec)) for spec in vendor if spec.spec is not None]
    cdi = _probe_part(lambda: _applied(host).get("container-toolkit", {}).get("cdi"))
    return Specs(
        toolkit=host.which("nvidia-ctk") is not None and cdi is not False,
        valid=tuple(spec.path for spec in vendor if spec.spec is not None),
        errors=tuple((spec.path, spec.error) for spec in vendor if spec.spec is None),
        missing_paths=tuple((path, paths) for path, paths in lacking if paths),
        broken=broken_spec_files(host, vendor),
        duplicates=describe_duplicates(vendor),
        rivals=_rival_writers(host, [spec.path for spec in vendor]),
    )


def _rival_writers(host: Host, paths: list[str]) -> tuple[str, ...]:
    """Return the site's writers of another spec, if bcd's is the only one and nothing watches for their return."""
    if paths != [OUTPUT] or host.exists(f"{ADMIN_UNIT_DIR}/{WATCH}"):
        return ()
    return tuple(path for path, output in find_spec_writers(host) if output.startswith(FOLDER) and output != OUTPUT)


def probe_operator(host: Host) -> Operator:
    """Probe the GPU Operator's pods, and the work of bcd that they could undo."""
    operands = tuple(operand for operand in gpu_operator.OPERANDS if gpu_operator.is_active(host, operand))
    if not operands:
        return Operator()
    reservations = read_tenants(host, kinds=(Kind.HOLD, Kind.KUBERNETES_HOLD, Kind.SLURM))
    return Operator(operands, tuple(_applied(host)), describe(reservations))


def probe_holds(host: Host) -> Holds:
    """Probe holds, pending releases and events. Raises NotKnownYet unless this account is root."""
    if host.uid() != 0:
        raise NotKnownYet(SEEN_AS_ROOT)
    live = read_held(host)
    records = StateFiles(host)
    has_reader = _has_control_plane(records)
    waiting = read_releases(host)
    releases_error = f"{waiting.error.rstrip('.')}, so {EVERY_GPU_HELD}." if waiting.error else ""
    if waiting.lost and not releases_error:
        releases_error = (
            f"{LOST_RELEASES} holds pending releases that could not be read, so {EVERY_GPU_HELD}. Remove it only when "
            "no pod uses a GPU."
        )
    return Holds(
        errors=tuple(hold.error for hold in live.values() if hold.error),
        incomplete=tuple((name, lack) for name, hold in live.items() for lack in _missing_files(hold)),
        altered=tuple(path for hold in live.values() if not hold.error for path in hold.damaged_files),
        releases=tuple((release.allocation, release.asked) for release in waiting.releases),
        releases_error=releases_error,
        lacks_boot_service=bool(live) and host.exists(SYSTEMD_RUN_DIR) and not has_unit(host, HOLDS_SERVICE),
        events=sum(not (event.error or event.acknowledged) for event in read_events(host)) if has_reader else 0,
        idle=tuple(advise_on_tasks_holds(host, records)),
        plugin=read_conditions(host) if any(hold.binding == KUBERNETES for hold in live.values()) else (),
    )


def _has_control_plane(records: StateFiles) -> bool:
    """Other sites need not read the events."""
    asked = deferred(records.asked)
    return is_known(asked) and bool(asked.devices.node_id or SPEC in asked.hold_writers.values())


def _missing_files(hold: Held) -> tuple[str, ...]:
    if hold.error:
        return ()
    texts = {"record": hold.record_text, "CDI specification": hold.spec_text}
    if hold.binding == HOLD:
        texts["env file"] = hold.env_text
    return tuple(what for what, text in texts.items() if text is None)


def probe_helper(host: Host) -> Helper:
    """Probe the helper's units, its socket and the accounts that may use it."""
    listens = host.exists(SOCKET)
    if not has_unit(host, HELPER_SOCKET):
        return Helper(listens=listens)
    running = host.exists(SYSTEMD_RUN_DIR)
    group, members = _group(host)
    return Helper(
        installed=True,
        socket=probe_service(host, HELPER_SOCKET),
        service=Service("loaded", active=unit_state(host, HELPER_SERVICE) if running else ""),
        listens=listens,
        group=group,
        members=members,
        systemd=running,
    )


def _group(host: Host) -> tuple[int | None, tuple[str, ...]]:
    """Return the group's id (None if it is missing), and its listed members and the login accounts that have it as
    primary group.
    """
    answer = host.ask(("getent", "group", GROUP))
    fields = answer.out.strip().split(":")
    if answer.rc != 0 or len(fields) < 4 or not fields[2].isdecimal():
        return None, ()
    number = int(fields[2])
    own = [
        account[0]
        for account in _accounts(host)
        if account[3] == fields[2] and account[6].rpartition("/")[2] not in NO_LOGIN
    ]
    listed = [name for name in fields[3].split(",") if name]
    return number, tuple(sorted({*own, *listed}))


def _accounts(host: Host) -> list[list[str]]:
    lines = (line.split(":") for line in (host.read("/etc/passwd") or "").splitlines())
    return [fields for fields in lines if len(fields) == 7]


def probe_agent(host: Host) -> Agent:
    """Probe the agent's units and the time of its last pass."""
    if not has_unit(host, AGENT_TIMER):
        return Agent()
    running = host.exists(SYSTEMD_RUN_DIR)
    uptime = host.uptime() or 0
    output = host.ask(exit_time_query(AGENT_SERVICE)).out.strip() if running else ""
    ended = int(output) // 1_000_000 if output.isdecimal() else 0
    return Agent(
        installed=True,
        timer=probe_service(host, AGENT_TIMER),
        service=Service("loaded", active=unit_state(host, AGENT_SERVICE) if running else ""),
        age=max(0, uptime - ended) if ended else None,
        uptime=uptime,
    )


def probe_program(host: Host) -> Program:
    """Return the installed program's version, taken from the directory that its script runs."""
    launcher = host.read(SCRIPT) or ""
    match = re.search(rf"{PROGRAMS}/([0-9A-Za-z.+_-]+)", launcher)
    if not match:
        return Program()
    return Program(match.group(1), is_gone=not host.names(match.group(0)), is_other_release=is_other_release(launcher))


def _require_readable(host: Host, file: StateFile[Fields]) -> None:
    """Raise NotKnownYet if this account may not read the state file, which StateFiles would treat as missing."""
    host.read(file.path)


def probe_records(host: Host) -> Records:
    """Probe the state files for damage, pending follow-ups and pending reboots."""
    for file in PASS_FILES:
        _require_readable(host, file)
    state_files = StateFiles(host)
    errors: dict[str, None] = {}
    follow_ups: dict[str, tuple[str, ...]] = {}
    reboot: dict[str, str] = {}
    try:
        state_files.applied()
        state_files.asked()
        follow_ups = {unit: tuple(sorted(state_files.history(unit).follow_ups)) for unit in (*ORDER, DEVICES)}
        reboot = state_files.reboot_reasons()
    except StepFailed as error:
        errors[error.message] = None
    errors.update(dict.fromkeys((*state_files.notes, *(event.error for event in read_events(host) if event.error))))
    return Records(
        tuple(errors),
        {unit: pending_steps for unit, pending_steps in follow_ups.items() if pending_steps},
        reboot,
        _reboot_age(host) if reboot else None,
    )


def _reboot_age(host: Host) -> int | None:
    """Return the seconds for which the current reboot reasons have been pending."""
    output = host.ask(("stat", "-c", "%Y", REBOOTS.path)).out.strip()
    return max(0, host.time() - int(output)) if output.isdecimal() else None


def probe_files(host: Host, config: Config) -> Files:
    """Find unsafe directories, and secrets that other accounts can read. Only root can check the secrets."""
    unsafe = tuple(
        dict.fromkeys(path for written in ROOT_DIRECTORIES for path in _first_unsafe_directory(host, written))
    )
    return Files(unsafe, deferred(_exposed_secrets, host, config))


def _exposed_secrets(host: Host, config: Config) -> tuple[tuple[str, int], ...]:
    key = next((table["signing_key"] for table in config.tables.values() if "signing_key" in table), None)
    named = (TOKEN_FILE, JOIN_FILE, *HOLD_ENV, key)
    secret = [path for path in named if isinstance(path, str) and path.startswith("/")]
    secret_files = ((path, host.file(path)) for path in secret)
    return tuple((path, file.mode) for path, file in secret_files if file and file.regular and file.mode & 0o077)


def _first_unsafe_directory(host: Host, path: str) -> list[str]:
    """Return the first component from / down that is a link or not root's alone. Missing ones are created safely
    later.
    """
    walked = ""
    for part in ("", *path.strip("/").split("/")):
        walked = f"{walked.rstrip('/')}/{part}"
        file = host.file(walked)
        if file is not None and (file.regular or file.uid != 0 or file.mode & 0o022):
            return [walked]
    return []


def probe_disks(host: Host) -> tuple[Disk, ...]:
    """Return the free space where boot images, packages and state files are written."""
    file_systems = []
    for path in ("/boot", "/var/lib"):
        lines = host.ask(("df", "-Pk", path)).out.splitlines() if host.exists(path) else []
        fields = lines[-1].split() if len(lines) > 1 else []
        if len(fields) >= 6 and fields[1].isdecimal() and fields[3].isdecimal():
            file_systems.append(Disk(path, int(fields[3]) * 1024, int(fields[1]) * 1024))
    return tuple(file_systems)


def probe_lock(host: Host) -> Lock:
    """Return the holder that the lock file names, if /proc/locks confirms that this process holds a lock."""
    holder = (host.read(LOCK) or "").strip()
    if not holder:
        return Lock()
    locks = (line.split() for line in (host.read("/proc/locks") or "").splitlines())
    lockers = {pid for fields in locks if fields[1:2] == ["FLOCK"] for pid in fields[4:5]}
    pid = next((word for word in holder.split() if word in lockers), None)
    if pid is None:
        return Lock()
    stat = read_stat(host, pid)
    return Lock(holder, max(0, (host.uptime() or 0) - stat.started // TICKS)) if stat.state else Lock(holder)


def probe_clock(host: Host) -> str:
    """Return the kernel's clock synchronisation status from timedatectl, whichever time service is in use."""
    if not host.exists(SYSTEMD_RUN_DIR) or host.which("timedatectl") is None:
        return ""
    output = host.ask(("timedatectl", "show", "--property=NTPSynchronized", "--value")).out.strip()
    return output if output in ("yes", "no") else ""


def find_failed_services(host: Host) -> tuple[str, ...]:
    """Return bcd's boot services that have failed."""
    if not host.exists(SYSTEMD_RUN_DIR):
        return ()
    services = (HUGEPAGES, MIG, MPS, VENDOR_SERVICE, HOLDS_SERVICE)
    return tuple(name for name in services if has_unit(host, name) and unit_state(host, name) == "failed")
