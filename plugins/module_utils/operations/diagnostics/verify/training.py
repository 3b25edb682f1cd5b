# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks that decide whether a job can span hosts: RDMA ports, locked memory, ACS and IMEX.

Verification and the doctor share them. A host may not need what they find, so a problem is a warning. Only the user's
expectation makes it a failure.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple

from ....engine.host import Host
from ....engine.polling import poll
from ....errors import SEEN_AS_ROOT, NotKnownYet, StepFailed
from ....health.devices import FAILED, NOT_TESTED, PASSED, WARNING
from ....health.rdma import Port, read_ports
from ....nvidia.fabric import Board, products
from ....system.packages.locks import IMEX_SERVICE
from ....system.systemd.probe import probe_service
from .acs import check_acs
from .checks import Verdict
from .memlock import check_memlock

IMEX_CONFIG = "/etc/nvidia-imex/config.cfg"
IMEX_QUERY = ("nvidia-imex-ctl", "-q")
IMEX_SECONDS = 10.0

BOOT_SECONDS = 600  # links and IMEX may still be coming up for this long after a boot
POLL_SECONDS = 2


class Expected(NamedTuple):
    """The least number of active RDMA ports and their least rate in Gb/s, or 0, and the checks that must pass."""

    ports: int = 0
    rate: int = 0
    checks: Collection[str] = ()

    def requires(self, check: str) -> bool:
        """Return whether the host fails unless this check passes."""
        return bool(self.ports or self.rate) if check == "rdma" else check in self.checks


def run_check(host: Host, name: str, expected: Expected) -> Verdict | None:
    """Return a check's verdict, or None if it neither applies to this host nor is required."""
    try:
        verdict = CHECKS[name](host, expected)
    except StepFailed as error:
        verdict = WARNING, f"This check could not run. {error.message}"
    if not expected.requires(name) or (verdict and verdict[0] == PASSED):
        return verdict
    absent = f"{IMEX_SERVICE} is not running. Start it." if name == "imex" else "The host has no RDMA port."
    return FAILED, verdict[1] if verdict else absent


def await_expected(host: Host, expected: Expected, skip: Collection[str], seconds: int) -> None:
    """On a host that has just booted, wait until the expected ports and IMEX are up, or the time is over."""
    awaited = [name for name in ("rdma", "imex") if expected.requires(name) and name not in skip]
    if not awaited:
        return
    uptime = host.uptime()
    if uptime is None:
        return
    timeout = min(seconds, BOOT_SECONDS - uptime)
    for waited in poll(host, timeout, POLL_SECONDS):
        if waited >= timeout or not any(fails(host, name, expected) for name in awaited):
            return


def fails(host: Host, name: str, expected: Expected) -> bool:
    """Return whether this check fails the host."""
    verdict = run_check(host, name, expected)
    return verdict is not None and verdict[0] == FAILED


def _rdma(host: Host, expected: Expected) -> Verdict | None:
    """A port that is down may simply be unused, so only a count can tell that one is missing."""
    ports = read_ports(host)
    if not ports:
        fix = "Check that the adapters are on the PCI bus, and that their driver and ib_core are loaded."
        return (FAILED, f"The host has no RDMA port. {fix}") if expected.requires("rdma") else None
    active = [port for port in ports if port.is_active]
    needed = expected.ports or (expected.rate and max(1, len(active)))
    if shortage := _describe_shortage(ports, needed, expected.rate):
        return FAILED, shortage
    stuck = [port for port in ports if port.state in ("INIT", "ARMED")]
    if stuck and not needed:
        return WARNING, _describe_ports(stuck)
    if not active:
        return NOT_TESTED, f"None of the {len(ports)} RDMA port(s) is active."
    counts = Counter(port.rate for port in active)
    rates = ", ".join(f"{count} at {rate:g} Gb/s" for rate, count in sorted(counts.items()))
    return PASSED, f"{len(active)} of {len(ports)} RDMA port(s) are active: {rates}."


def _describe_shortage(ports: tuple[Port, ...], needed: int, least_rate: int) -> str:
    """Return a message if too few ports are active at that rate, or else ""."""
    good = [port for port in ports if port.is_active and port.rate >= least_rate]
    if len(good) >= needed:
        return ""
    rate = f" of at least {least_rate} Gb/s" if least_rate else ""
    others = _describe_ports([port for port in ports if port not in good])
    return f"Expected {needed} active RDMA port(s){rate}, but the host has {len(good)}. {others}"


def _describe_ports(ports: list[Port]) -> str:
    def sentences() -> Iterator[str]:
        if down := [port.name for port in ports if port.state == "DOWN"]:
            yield f"Down: {', '.join(down)}. Check their interfaces, cables and switch ports."
        if stuck := [f"{port.name} is {port.state}" for port in ports if port.state != "DOWN" and not port.is_active]:
            yield f"Linked but not active: {', '.join(stuck)}. Check the fabric's subnet manager."
        if slow := [f"{port.name} at {port.rate:g} Gb/s" for port in ports if port.is_active]:
            yield f"Slower: {', '.join(slow)}. Check their cables and the speed of their switch ports."

    return " ".join(sentences()) or "It has no other port: check the kernel log for a missing adapter."


def _ports_for_root(host: Host) -> tuple[Port, ...]:
    """Any other account may not see root's processes or a port's capabilities."""
    ports = read_ports(host)
    if ports and host.uid() != 0:
        raise NotKnownYet(SEEN_AS_ROOT)
    return ports


def _memlock(host: Host, _expected: Expected) -> Verdict | None:
    return check_memlock(host) if _ports_for_root(host) else None


def _acs(host: Host, _expected: Expected) -> Verdict | None:
    ports = _ports_for_root(host)
    return check_acs(host, {port.pci for port in ports if port.pci and port.is_active}) if ports else None


def _imex(host: Host, _expected: Expected) -> Verdict | None:
    """A stopped IMEX is normal: Slurm's prolog or NVIDIA's DRA driver may start one for each job."""
    service = probe_service(host, IMEX_SERVICE)
    advice = "Check /var/log/nvidia-imex.log, that it matches the driver, and that all peers list the same nodes."
    # Packages also enable it on hosts outside a rack, where it has no peers and nothing needs it.
    if (service.active, service.enabled) == ("failed", "enabled") and Board(products=products(host)).racks:
        return WARNING, f"{IMEX_SERVICE} has failed. {advice}"
    if not service.runs:
        return None
    if host.uid() != 0:
        raise NotKnownYet(SEEN_AS_ROOT)
    answer = host.ask(IMEX_QUERY, IMEX_SECONDS)
    if (answer.rc, answer.out.strip()) == (0, "READY"):
        return PASSED, "IMEX is ready."
    if re.search(r"(?m)^IMEX_CMD_ENABLED=0", host.read(IMEX_CONFIG) or ""):
        return NOT_TESTED, f"IMEX runs, but cannot be queried. Set IMEX_CMD_ENABLED=1 in {IMEX_CONFIG}."
    output = " ".join(f"{answer.out} {answer.err}".split())[:200]
    return (
        WARNING,
        f"IMEX is not ready: {' '.join(IMEX_QUERY)} exited with {answer.rc} and printed {output!r}. {advice}",
    )


CHECKS: dict[str, Callable[[Host, Expected], Verdict | None]] = {
    "rdma": _rdma,
    "memlock": _memlock,
    "acs": _acs,
    "imex": _imex,
}
