# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep nvidia-persistenced running, and the GPUs in the requested persistence mode now and after a boot.

A drop-in corrects the packaged service where it is needed. Ubuntu's passes --no-persistence-mode, has no [Install]
section and stops when nothing wants it. The daemon is never restarted for that: nvidia-smi sets the mode meanwhile.
Where the daemon cannot set the mode at boot, a service of bcd does.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.predicted_host import deferred
from ...engine.step import Effect, remove
from ...errors import NotKnownYet, NotReady, StepFailed
from ...nvidia.boot_service import WANTED_BY, BootService, plan_boot_service, probe_boot_service
from ...nvidia.gpu import Gpu
from ...nvidia.persistence import ENABLE, GROUP, OFF, ON, SERVICE, GpuMode, mode_effect, read_modes, set_mode, starts_on
from ...system.kernel.modules import refcnt
from ...system.systemd import steps as systemd
from ...system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR, UNIT_DIRS, Service, Systemd, UnitFile
from ...system.systemd.probe import has_holds, has_scopes, needs_reload, probe_service
from ...system.systemd.unit_text import Assignment, read_assignments
from .upkeep import PERSISTENCED, UVM

DROP_IN = f"{ADMIN_UNIT_DIR}/{SERVICE}.d/10-bcd.conf"  # sorts before a site's drop-ins, which then override it
DAEMON = UnitFile(SERVICE, WANTED_BY)
BOOT_SERVICE = UnitFile("bcd-persistence.service", WANTED_BY)
INSTALL = f"[Install]\nWantedBy={WANTED_BY}\n"
PACKAGED = tuple(f"{folder}/{SERVICE}" for folder in UNIT_DIRS[2:])
# The steps that disturb nothing (see engine/findings.py).
HARMLESS = (DROP_IN, BOOT_SERVICE.name, " ".join(ENABLE))


class Persistence(NamedTuple):
    """The daemon's service and the GPUs' modes. `modes` raises when used if nvidia-smi did not answer."""

    boot_service: BootService
    drop_in: File | None = None
    is_linked: bool = False  # multi-user.target wants the daemon
    service: Service = Service()
    unit: tuple[Assignment, ...] = ()  # without bcd's drop-in
    behind: bool = False  # systemd has not loaded bcd's drop-in
    has_work: bool = False  # a container or a job runs, which a daemon-reload could cut off from its GPU
    modes: tuple[GpuMode, ...] = ()

    @property
    def has_daemon(self) -> bool:
        """Whether the service is installed and may be started."""
        return self.service.load != "not-found" and not self.service.is_masked

    @property
    def has_own_link(self) -> bool:
        """Whether bcd's drop-in, and not the site, makes the service start at boot."""
        return self.drop_in is not None and INSTALL in self.drop_in.text

    @property
    def packaged_command(self) -> str:
        """The daemon's command line, or "" if the site has its own or the service runs another program."""
        commands = [line for line in self.unit if line.key == "ExecStart"]
        is_packaged = len(commands) == 1 and commands[0].path in PACKAGED
        return commands[0].value if is_packaged and commands[0].value.split()[0].endswith(PERSISTENCED) else ""

    @property
    def stops_when_unneeded(self) -> bool:
        """Whether systemd stops the service as soon as no other unit wants it."""
        values = [line.value.lower() for line in self.unit if line.key == "StopWhenUnneeded"]
        return bool(values) and values[-1] in ("1", "yes", "y", "true", "t", "on")


def probe_persistence(host: Host, removes: bool = False) -> Persistence:
    """Read the files that bcd has written and, unless it `removes` them, the daemon's service and the modes."""
    boot_service = probe_boot_service(host, BOOT_SERVICE.name, removes)
    observed = Persistence(boot_service, host.file(DROP_IN), host.file(DAEMON.link) is not None)
    if removes:
        return observed
    service = probe_service(host, SERVICE) if host.exists(SYSTEMD_RUN_DIR) else Service()
    observed = observed._replace(service=service, modes=deferred(read_modes, host))
    if not observed.has_daemon:
        return observed
    return observed._replace(
        unit=read_assignments(host, SERVICE, without=DROP_IN),
        behind=observed.drop_in is not None and needs_reload(host, SERVICE),
        has_work=has_holds(host) or has_scopes(host) or deferred(_has_cuda_clients, host),
    )


def _has_cuda_clients(host: Host) -> bool:
    return (refcnt(host, UVM) or 0) > len(host.names(f"/sys/module/{UVM}/holders"))


def plan_persistence(builder: PlanBuilder, wanted: bool | None, observed: Persistence, history: History) -> None:
    """Plan the daemon, then the modes. By default (None) the mode is on, unless the site has decided against it."""
    on = wanted is not False
    by_daemon = _daemon_turns_mode_on(observed, on)
    is_declined = wanted is None and not by_daemon and observed.service.load != "not-found"
    if observed.service.is_masked:
        builder.advise(
            f"{PERSISTENCED} is masked, so it was not started. To keep the GPUs initialized, run systemctl unmask "
            f"{SERVICE}."
        )
    elif is_declined:
        builder.advise(
            f"Persistence mode is not managed, because this host's own {SERVICE} passes {OFF}. Remove that option, or "
            "set persistenceMode."
        )
    modes = () if is_declined else _known_modes(builder, observed, is_requested=wanted is not None)
    differing = [gpu for gpu, mode in modes if mode is (not on)]
    with builder.group(PERSISTENCED):
        if _plan_daemon(builder, observed, history, on, differing):
            differing = []
    builder.add(*(set_mode(gpu, on) for gpu in differing))
    with builder.group(BOOT_SERVICE.name):
        if by_daemon is on or is_declined:
            plan_boot_service(builder, observed.boot_service, GROUP, ())
        elif modes:
            plan_boot_service(builder, observed.boot_service, GROUP, _boot_commands(modes, on))


def _daemon_turns_mode_on(observed: Persistence, on: bool) -> bool:
    """Return whether the daemon turns the mode on when it starts. The drop-in corrects only the packaged command."""
    if not observed.has_daemon:
        return False
    if observed.packaged_command:
        return on
    return starts_on(observed.unit)


def _plan_daemon(builder: PlanBuilder, observed: Persistence, history: History, on: bool, differing: list[Gpu]) -> bool:
    """Configure, enable and start the daemon. Return whether its start sets the mode of the `differing` GPUs."""
    is_loaded = _plan_drop_in(builder, observed, render_drop_in(observed, on), history)
    if observed.service.enabled == "disabled" and not observed.has_own_link:
        builder.add(systemd.control("enable", SERVICE, f"Enable {PERSISTENCED}"))
    # Until it has loaded the drop-in, systemd would stop a daemon that udev does not want.
    stays = is_loaded or not observed.stops_when_unneeded or follow_up("start", PERSISTENCED) in history.follow_ups
    if not observed.has_daemon or observed.service.runs or not stays:
        return False
    effects: tuple[Effect, ...] = ()
    if on and is_loaded and _daemon_turns_mode_on(observed, on):
        effects = tuple(mode_effect(gpu, on) for gpu in differing)
    builder.add(systemd.control("start", SERVICE, f"Start {PERSISTENCED}", effects=effects))
    return bool(effects)


def _boot_commands(modes: tuple[GpuMode, ...], on: bool) -> list[str]:
    """Return nvidia-smi's arguments that set the mode at boot: for all GPUs, then for each."""
    return [f"-pm {on:d}", *(f"-pm {on:d} -i {gpu.pci}" for gpu, _mode in modes)]


def _known_modes(builder: PlanBuilder, observed: Persistence, *, is_requested: bool) -> tuple[GpuMode, ...]:
    """Return the modes, or none if nvidia-smi does not answer. Only a mode that the settings request then waits."""
    try:
        return tuple(observed.modes)
    except (NotReady, StepFailed) as error:
        message = f"Persistence mode was not verified: {error.message}"
        if is_requested:
            builder.wait("NotReady", message)
        else:
            builder.advise(message)
    except NotKnownYet:
        pass
    return ()


def render_drop_in(observed: Persistence, on: bool) -> str:
    """Return the drop-in, or "" if the service needs none. It keeps the packaged account and other options."""
    if not (observed.packaged_command or starts_on(observed.unit)):
        return ""
    sections = []
    if on and observed.stops_when_unneeded:
        sections.append("[Unit]\nStopWhenUnneeded=false\n")
    if observed.packaged_command and starts_on(observed.unit) is not on:
        sections.append(f"[Service]\nExecStart=\nExecStart={_command_with_mode(observed.packaged_command, on)}\n")
    is_static = bool(observed.packaged_command) and not _has_install(observed)
    if on and is_static and (observed.has_own_link or not observed.is_linked):
        sections.append(INSTALL)
    if not sections:
        return ""
    return HEADER + "\n".join(sections)


def _command_with_mode(command: str, on: bool) -> str:
    """Return the daemon's command line for this mode. It turns the mode on by default."""
    words = [word for word in command.split(" ") if word.strip('"') not in (ON, OFF)]
    if not on:
        words.append(OFF)
    return " ".join(words)


def _plan_drop_in(builder: PlanBuilder, observed: Persistence, text: str, history: History) -> bool:
    """Plan the drop-in and the link that it asks for. Return whether systemd then has the service as it is on disk.

    The daemon-reload waits for a pass without work on the host. Nothing depends on it, so that is not reported.
    """
    if observed.has_own_link and observed.is_linked and INSTALL not in text and not _has_install(observed):
        builder.add(remove(DAEMON.link, f"Disable {PERSISTENCED}"))
    if text:
        changes = ensure_file(builder, DROP_IN, text, observed.drop_in)
    else:
        changes = ensure_absent(builder, DROP_IN, observed.drop_in)
    if INSTALL in text and not observed.is_linked:
        builder.add(systemd.enable_managed(DAEMON))
    if not (changes or observed.behind):
        return True
    # Without its drop-in, a reloaded service may be stopped as unneeded.
    if not text or observed.has_work:
        return False
    systemd.plan_daemon_reload(builder, Systemd(True), (DAEMON,), True, history)
    return True


def _has_install(observed: Persistence) -> bool:
    """Return whether the service can be enabled without bcd's drop-in, as after a change of package."""
    return any(line.key in ("WantedBy", "RequiredBy") for line in observed.unit)


def plan_persistence_removal(builder: PlanBuilder, observed: Persistence, history: History) -> None:
    """Remove bcd's files. The daemon and the modes stay as they are until the next boot."""
    _plan_drop_in(builder, observed, "", history)
    plan_boot_service(builder, observed.boot_service, GROUP, ())
