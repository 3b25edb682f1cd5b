# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Verify that a host's GPUs work, for the gpu_verify module."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import nullcontext
from typing import Any, NamedTuple

from ....engine import host as machine
from ....engine.cached_host import CachedHost
from ....engine.lock import host_lock
from ....errors import BcdError, Refused, StepFailed
from ....formats.text import join_first, join_within
from ....health.assessment import assess, is_allowed
from ....health.description import describe
from ....health.devices import (
    FAILED,
    NOT_TESTED,
    PASSED,
    TIMEOUT,
    WARNING,
    Device,
    cuda_results,
    exercise_devices,
    list_devices,
)
from ....health.record import save_record
from ....health.tests import Tested
from ....limits import STRESS_LEVEL, check_verify_options
from ....nvidia.driver import loaded_driver
from ....units.container_toolkit.gpus_hook import cgroup_warnings
from . import training
from .checks import Bus, Verdict, check_cdi, check_counts, check_dcgm, check_fabric, check_nvlink, count_gpus, read_bus

PARTIAL = "partial"
UNTESTED = "untested"
NO_GPUS = "no_gpus"
FAILING_STATES = {"never": (), FAILED: (FAILED,), UNTESTED: (FAILED, UNTESTED), PARTIAL: (FAILED, UNTESTED, PARTIAL)}
SKIPPED = NOT_TESTED, "Skipped on request."


class Options(NamedTuple):
    """The module's options."""

    expected_gpus: int | None = None
    timeout: int = TIMEOUT
    dcgm_level: int = 0
    dcgm_timeout: int | None = None
    skip: tuple[str, ...] = ()
    fail_on: str = UNTESTED
    expected_rdma_ports: int | None = None
    expected_rdma_rate: int | None = None
    require: tuple[str, ...] = ()

    @property
    def expected(self) -> training.Expected:
        """What the user expects of a training host."""
        return training.Expected(self.expected_rdma_ports or 0, self.expected_rdma_rate or 0, self.require)


class Check(NamedTuple):
    """The result of a check of the whole host. `pci` is the GPU of a warning that is about only one."""

    check: str
    status: str
    message: str
    pci: str | None = None


def verify_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result, which has `msg` if the task fails.

    The host lock keeps a pass from binding a hold or changing a MIG layout during the tests.
    """
    options = Options(**{name: params[name] for name in Options._fields if params.get(name) is not None})
    host = machine.open_machine()
    try:
        _check_request(host, options)
        training.await_expected(host, options.expected, options.skip, options.timeout)
        with nullcontext() if check_mode else host_lock(host, "gpu_verify"):
            result = verify(CachedHost(host), options, check_mode)
    except Refused as error:
        return {"changed": False, "msg": error.message}
    except BcdError as error:
        result = _result([], [Check("host", FAILED, error.message)], None)
    return {**result, "msg": result["summary"]} if result["state"] in FAILING_STATES[options.fail_on] else result


def _check_request(host: machine.Host, options: Options) -> None:
    check_verify_options(options._asdict())
    if host.uid() != 0:
        raise Refused(
            "gpu_verify needs root to see which GPUs are in use, and does not use the helper. Set become: true."
        )


def verify(
    host: machine.Host, options: Options, check_mode: bool = False, spared: Collection[str] = ()
) -> dict[str, Any]:
    """Test the free devices, except at the addresses `spared`, and the host. Return the result without `msg`.

    Outside check mode, the health record gets the results.
    """
    bus = read_bus(host)
    devices: tuple[Device, ...] = ()
    checks = []
    if bus.available or loaded_driver(host):
        try:
            devices = exercise_devices(host, list_devices(host), options.timeout, spared)
        except BcdError as error:
            checks.append(Check("driver", FAILED, error.message))
    counts = count_gpus(bus, devices, options.expected_gpus)
    if not (counts.pci or devices or checks) and loaded_driver(host):
        checks.append(
            Check("driver", FAILED, "The NVIDIA driver is loaded, but its GPUs are gone. Check the kernel log.")
        )
    checks.append(Check("counts", *check_counts(counts, bus, devices)))
    if devices:
        tested = list(cuda_results(devices))
        checks += _run_checks(host, devices, options, check_mode, tested)
        checks += _record(host, tested, options, check_mode)
    checks += _training_checks(host, options)
    return _result([*map(_device_result, devices), *_withheld_results(bus)], checks, counts._asdict())


def _run_checks(
    host: machine.Host, devices: tuple[Device, ...], options: Options, check_mode: bool, tested: list[Tested]
) -> Iterator[Check]:
    checks: dict[str, Callable[[], Verdict]] = {
        "fabric": lambda: check_fabric(host),
        "nvlink": lambda: check_nvlink(host, devices, tested),
        "cdi": lambda: check_cdi(host, devices),
    }
    if check_mode and options.dcgm_level >= STRESS_LEVEL:
        checks["dcgm"] = lambda: (NOT_TESTED, f"Check mode does not run dcgmi diag at level {options.dcgm_level}.")
    elif options.dcgm_level:
        checks["dcgm"] = lambda: check_dcgm(host, devices, options.dcgm_level, options.dcgm_timeout, tested)
    for name, check in checks.items():
        try:
            yield Check(name, *(SKIPPED if name in options.skip else check()))
        except BcdError as error:
            yield Check(name, FAILED, error.message)
    for warning in cgroup_warnings(host):
        yield Check("toolkit", WARNING, warning)


def _record(host: machine.Host, tested: list[Tested], options: Options, check_mode: bool) -> Iterator[Check]:
    """Save the results, and report what else the record has against the GPUs.

    Maintenance skips that, because it compares the findings with the earlier ones. A test that is due still warns.
    """
    try:
        health = assess(host, tested=tested)
        if not check_mode:
            save_record(host, health.record)
    except StepFailed as error:
        yield Check("health", WARNING, f"The results were not recorded. {error.message}")
        return
    reported = {(result.pci, result.code) for result in tested}
    others = [finding for finding in health.fatal if (finding.pci, finding.code) not in reported]
    if "health" in options.skip:
        yield from (Check("health", WARNING, describe(it), it.pci) for it in others if it.awaits_test)
    elif others and is_allowed(host):
        yield Check("health", FAILED, join_within([*map(describe, others)]))


def _training_checks(host: machine.Host, options: Options) -> Iterator[Check]:
    for name in training.CHECKS:
        verdict = SKIPPED if name in options.skip else training.run_check(host, name, options.expected)
        if verdict:
            yield Check(name, *verdict)


def _device_result(device: Device) -> dict[str, Any]:
    return {
        "id": device.id,
        "uuid": device.uuid,
        "pci": device.gpu.pci,
        "status": device.status,
        "message": device.message,
        "cuda_error": device.result.error,
        "speeds": dict(device.result.speeds),
    }


def _withheld_results(bus: Bus) -> Iterator[dict[str, Any]]:
    for gpus, message in (
        (bus.passed_through, "It is bound to vfio-pci, for a virtual machine."),
        (bus.excluded, "A module option or nvidia-smi drain excludes it from the driver."),
        (bus.console, "It is an older display card, which the driver does not support."),
    ):
        for gpu in gpus:
            identity = {"id": gpu.address, "uuid": None, "pci": gpu.address}
            yield {**identity, "status": NOT_TESTED, "message": message, "cuda_error": None, "speeds": {}}


def _result(devices: list[dict[str, Any]], checks: list[Check], counts: dict[str, Any] | None) -> dict[str, Any]:
    rows = [(device["id"], device["status"], device["message"]) for device in devices]
    rows += [(check.check, check.status, check.message) for check in checks]
    state, summary = _summarize(Counter(device["status"] for device in devices), rows)
    return {
        "changed": False,
        "state": state,
        "summary": summary,
        "counts": counts,
        "devices": devices,
        "checks": [{key: value for key, value in check._asdict().items() if value is not None} for check in checks],
        "report": [f"{status.replace('_', ' '):<10}  {name}: {message}" for name, status, message in rows],
    }


def _summarize(statuses: Counter[str], rows: list[tuple[str, str, str]]) -> tuple[str, str]:
    """Return the host's state and its description. `statuses` counts the devices, and `rows` begin with them."""
    total = sum(statuses.values())
    if any(status == FAILED for _name, status, _message in rows):
        return FAILED, f"GPU verification failed. {_group_messages(rows, FAILED)}"
    if not total:
        return NO_GPUS, "The host has no NVIDIA GPUs, so nothing was tested."
    if not statuses[PASSED]:
        return UNTESTED, f"No GPU could be tested. {_group_messages(rows[:total], NOT_TESTED)}"
    passed = f"{statuses[PASSED]} of {total} device(s) passed."
    if statuses[NOT_TESTED]:
        return PARTIAL, f"{passed} The others were not tested. {_group_messages(rows[:total], NOT_TESTED)}"
    return PASSED, passed


def _group_messages(rows: list[tuple[str, str, str]], wanted: str) -> str:
    """Return each distinct message of a status once, after the names that have it."""
    names: dict[str, list[str]] = {}
    for name, status, message in rows:
        if status == wanted:
            names.setdefault(message, []).append(name)
    return " ".join(f"{join_first(group, 1)}: {message}" for message, group in names.items())
