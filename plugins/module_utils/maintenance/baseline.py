# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record what a host can do, and which of its GPU tests fail already, right before maintenance changes it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from ..engine.cached_host import CachedHost
from ..engine.host import Host
from ..engine.lock import host_lock
from ..errors import BcdError, StepFailed
from ..formats.pci_address import normalize_pci_address
from ..nvidia.driver import library_version, loaded_driver
from ..operations.clients.servers import find_servers
from ..operations.clients.storage import find_manual_mounts
from ..operations.diagnostics.verify.checks import count_gpus, read_bus
from ..operations.diagnostics.verify.run import Options, verify
from ..operations.diagnostics.verify.training import Expected, fails
from ..system.maintenance import unverified
from ..system.maintenance.declarations import Declarations
from ..system.maintenance.unverified import Baseline, failed_tests, speeds_of
from .abilities import read_abilities
from .losses import read_workloads
from .restore import read_unit_baselines


def read_baseline(host: Host, tests_gpus: bool, spared: Collection[str]) -> tuple[Baseline, list[str]]:
    """Return the baseline, and the errors of the sources that it lacks. Raises BcdError.

    The GPUs at the PCI addresses `spared` are not tested, because a test that hangs would block their reset.
    """
    abilities = read_abilities(host)
    loaded = loaded_driver(host)
    if loaded and library_version(host) not in (None, "", loaded.version):  # every test fails, and must pass afterwards
        return Baseline(abilities=abilities.record(), failed=[]), []
    result: dict[str, Any] = {}
    if tests_gpus:
        addresses = [normalize_pci_address(address) or address for address in spared]
        with host_lock(host, "gpu_verify"):
            result = verify(CachedHost(host), Options(skip=("health",)), spared=addresses)
    baseline = Baseline(abilities=abilities.record(), failed=list(failed_tests(result)), speeds=speeds_of(result))
    return baseline, list(abilities.errors)


def met_expectations(host: Host, options: Options) -> Iterator[str]:
    """Yield the names of the expectations that the host meets. This needs no working driver."""
    if options.expected_gpus is not None and options.expected_gpus == count_gpus(read_bus(host), (), None).pci:
        yield "expected_gpus"
    expected = options.expected
    if expected.ports and not fails(host, "rdma", Expected(ports=expected.ports)):
        yield "expected_rdma_ports"
    else:  # the rate then applies to every active port
        expected = expected._replace(ports=0)
    if expected.rate and not fails(host, "rdma", expected):
        yield "expected_rdma_rate"
    yield from (check for check in expected.checks if not fails(host, check, expected))


def add_baseline(
    host: Host,
    tests_gpus: bool,
    spared: list[str],
    units: list[str],
    gpu_test: Mapping[str, Any],
    declarations: Declarations,
) -> dict[str, Any]:
    """Add the baseline to the record of unverified work, unless it has one. Return it with what is unreadable."""
    record = unverified.read_unverified(host)
    if record is None:
        raise StepFailed(f"{unverified.PATH} has been removed. Run again.")
    errors: list[str] = []
    if "baseline" not in record:
        record["baseline"], errors = read_baseline(host, tests_gpus, spared)
        record["baseline"]["met"] = list(met_expectations(CachedHost(host), Options(**gpu_test)))
        record["baseline"]["units"] = read_unit_baselines(units, host)
        try:
            moment = CachedHost(host)
            record["baseline"]["workloads"] = read_workloads(moment)
            record["baseline"]["servers"] = find_servers(moment, record["baseline"]["workloads"], declarations)
            record["baseline"]["manual_mounts"] = find_manual_mounts(moment)
        except BcdError as error:
            errors.append(error.message)
        unverified.FILE.save(host, record)
    return {"baseline": record["baseline"], "unreadable": errors}
