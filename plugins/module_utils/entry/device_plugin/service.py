# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`bcd device-plugin`: offer the Kubernetes holds as a device plugin or a DRA driver, and run the reaper beside it.

The service polls, and keeps nothing that it cannot read again, so a restart loses nothing.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable

from ...converge.exit_status import CONVERGED, FAILED
from ...engine import host as machine
from ...engine.host import Host
from ...engine.outcome import describe_bug
from ...engine.polling import poll
from ...errors import BcdError, StepFailed
from ...holds.plugin_status import STATUS, STATUS_FILE
from ...installation import SCRIPT
from ..agent.service import log_line, reapply_devices
from ..console import print_error
from .dra_driver import DraDriver
from .inventory import Inventory
from .probe import read_usable_holds
from .reaper import Reaper
from .registration import SETTLE, Registrar
from .resources import DRA, Resources
from .server import Server

# Seconds.
POLL = 1.0
REAPER_POLL = 3.0
HANDOVER_TIMEOUT = 120.0

PREDECESSOR = "BCD_DEVICE_PLUGIN_PREDECESSOR"  # a variable with its process id
NOTIFY = "NOTIFY_SOCKET"


class Log:
    """Logs the messages of each round that the round before did not have."""

    def __init__(self) -> None:
        self._last: tuple[str, ...] = ()

    def round(self, work: Callable[[], Iterable[str]]) -> None:
        """Run one round. Its error is logged like any other message, and the next round tries again."""
        try:
            messages = tuple(work())
        except BcdError as error:
            messages = (error.message,)
        except Exception as error:  # noqa: BLE001 - a bug must not end the reaper's thread unnoticed
            messages = (describe_bug(error),)
        for message in messages:
            if message not in self._last:
                log_line(message)
        self._last = messages


class Plugin:
    """Passes the inventory to the registrar or the DRA driver. The other one serves only the pods that it has."""

    def __init__(self, host: Host, resources: Resources, is_dra: bool) -> None:
        self._host = host
        self._is_dra = is_dra
        self._inventory = Inventory(host, resources, is_dra)
        self.driver = DraDriver(host, self._inventory, is_dra)
        self.registrar = Registrar(host, resources, self._new_server)

    def _new_server(self, path: str) -> Server:
        return Server(path, lambda: read_usable_holds(self._host), self._inventory.recheck, self._inventory.start_error)

    def update(self) -> list[str]:
        """Bring the listing and the status file up to date, and return the current problems.

        The service's unit holds the kubelet back until that file exists.
        """
        listing, conditions = self._inventory.read(self.driver.is_in_the_way)
        if self._is_dra:
            self.driver.offers = tuple(offer for offer in listing.offers if not offer.resource)
            offers, at_start = (tuple(offer for offer in part if offer.resource) for part in listing[:2])
            listing = listing._replace(offers=offers, at_start=at_start)
        self.registrar.listing = listing
        # A status has one condition of each type, and no device is offered while the driver has a problem.
        by_type = {condition.type: condition for condition in (*conditions, *self.driver.conditions())}
        conditions = tuple(by_type.values())
        if STATUS_FILE.render(conditions) != self._host.read(STATUS):
            self._host.apply(STATUS_FILE.write_step(conditions))
        return [f"{condition.type} ({condition.reason}): {condition.message}" for condition in conditions]


def _register(registrar: Registrar, stopping: threading.Event) -> None:
    log = Log()
    while not stopping.is_set():
        log.round(registrar.update)
        stopping.wait(registrar.interval)


def _drive(driver: DraDriver, stopping: threading.Event) -> None:
    log = Log()
    while not stopping.is_set():
        log.round(driver.update)
        stopping.wait(POLL)


def _reap(host: Host, stopping: threading.Event) -> None:
    reaper = Reaper(host, lambda: reapply_devices("bcd device-plugin", log_line))
    log = Log()
    while not stopping.wait(REAPER_POLL):
        log.round(reaper.reap)


def run(resources: Resources, api: str) -> int:
    """Serve until SIGTERM, or until another version of the program takes over. Return the exit status."""
    machine.load_native_modules()  # the service outlives upgrades
    host = machine.open_machine()
    stopping = threading.Event()
    log = Log()
    try:
        if host.uid() != 0:
            raise StepFailed("Only root can run the device plugin. Install it with the role bcd_device_plugin.")
        plugin = Plugin(host, resources, api == DRA)
        program = host.read(SCRIPT)
    except StepFailed as error:
        print_error(error.message)
        return FAILED
    log.round(plugin.update)
    if _take_over():
        host.sleep(SETTLE)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    registrar = threading.Thread(target=_register, args=(plugin.registrar, stopping))
    reaper = threading.Thread(target=_reap, args=(host, stopping))
    driver = threading.Thread(target=_drive, args=(plugin.driver, stopping))
    for thread in (registrar, reaper, driver):
        thread.start()
    successor: subprocess.Popen[bytes] | None = None
    try:
        while host.read(SCRIPT) == program:
            host.sleep(POLL)
            log.round(plugin.update)
        log_line("Exiting, because another version of bcd was installed.")
        successor = _start_successor(resources, api)
        for _waited in poll(host, HANDOVER_TIMEOUT, POLL):
            if not successor or successor.poll() is not None:  # it sends SIGTERM when it is ready
                break
            log.round(plugin.update)
    except KeyboardInterrupt:
        log_line("Stopping.")
    finally:
        stopping.set()
        registrar.join()
        plugin.registrar.close()
        plugin.driver.close()
        if successor and successor.stdin:
            successor.stdin.close()
        driver.join()
        plugin.driver.close()  # its last round may have begun to serve
        if successor is None:
            log.round(plugin.driver.withdraw)
        reaper.join()
    return CONVERGED


def _start_successor(resources: Resources, api: str) -> subprocess.Popen[bytes] | None:
    """Start the installed program, or return None if systemd would not follow it. Close its input to let it serve.

    While no plugin is registered, the kubelet fails each new pod that the scheduler has already placed. A restart by
    systemd would take seconds, so the old process serves until the new one has read its offers.
    """
    if NOTIFY not in os.environ:
        return None
    names = (f"--{kind}-resource={name}" for kind, name in resources._asdict().items())
    argv = (SCRIPT, "device-plugin", *names, f"--api={api}")
    try:
        # pylint: disable-next=ansible-bad-function
        return subprocess.Popen(argv, stdin=subprocess.PIPE, env={**os.environ, PREDECESSOR: str(os.getpid())})
    except OSError:
        return None


def _take_over() -> bool:
    """If a predecessor started this process, become the service's main process and wait until it stops serving."""
    if os.environ.pop(PREDECESSOR, "") != str(os.getppid()):
        return False
    predecessor = os.getppid()
    address = os.environ[NOTIFY]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.sendto(f"MAINPID={os.getpid()}".encode(), f"\0{address[1:]}" if address[0] == "@" else address)
    os.kill(predecessor, signal.SIGTERM)
    sys.stdin.read()
    return True
