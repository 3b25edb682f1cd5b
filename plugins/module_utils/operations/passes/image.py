# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Passes with `target: image`. They have none of a running host's features, such as health checks and events."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from ...converge.all_units import finish, normalized, reconcile_section
from ...converge.one_unit import render_one, to_section
from ...converge.options import SectionOptions, SingleUnitRequest
from ...converge.order import Catalog
from ...converge.policy import section_policy, unit_policy
from ...converge.result import failed_unit, with_warnings
from ...converge.section_report import report
from ...converge.session import open_host
from ...converge.success import describe_unmet
from ...engine import host as machine
from ...engine.image import OFFLINE_VARIABLES, ImageHost, for_image
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...engine.state_format import IMAGE_MARKER, ROLLOUT_PLAN
from ...engine.unit_names import named
from ...errors import BcdError, Refused
from ...nvidia.driver import VERSION_FILE
from ...system.boot.next_kernel import next_kernel
from ...system.boot.probe import installed_kernels
from ...system.builder import is_container_or_chroot
from ...system.kubernetes.model import KUBELET_CONF
from ...system.packages.model import version_key
from ...system.systemd.model import SYSTEMD_RUN_DIR
from ...system.systemd.probe import has_holds
from ...tenants.qemu import running_domains


def image_section_result(options: SectionOptions, catalog: Catalog, check_mode: bool, plans: bool) -> dict[str, Any]:
    """Prepare an image for a section, or predict that, and return the result."""
    options = options._replace(generation=None, node_id=None, site=None)  # every clone would claim them
    try:
        options = normalized(options)
        with _open_image(check_mode or plans, options.signed_spec) as host:
            finished = reconcile_section(
                options, section_policy(options), lambda name: for_image(catalog(name), host), host, StateFiles(host)
            )
    except BcdError as error:
        host = PredictedHost(machine.open_machine())
        finished = finish((), error, options, host, StateFiles(host))
    is_judged = section_policy(options).judges_waits and not (check_mode or plans)
    unmet = describe_unmet(finished.outcomes, only=finished.only) if is_judged else ""
    result = report(finished, options.fail_on, finished.only, may_change=check_mode or not plans, unmet=unmet)
    result["deferred"] = [named(unit["unit"], line) for unit in result["units"] for line in unit.get("deferred", ())]
    if "ansible_facts" in result:
        result["ansible_facts"]["bcd_converge_status"]["deferred"] = result["deferred"]
    return with_warnings(result, finished.warnings)


def image_unit_result(unit: str, catalog: Catalog, request: SingleUnitRequest, check_mode: bool) -> dict[str, Any]:
    """Prepare an image for one unit, or predict that, and return the result."""
    try:
        with _open_image(check_mode, request.signed_spec) as host:
            finished = reconcile_section(
                to_section(unit, request),
                unit_policy(request),
                lambda name: for_image(catalog(name), host),
                host,
                StateFiles(host),
            )
        if finished.error:
            raise finished.error
    except BcdError as error:
        return failed_unit(unit, error, request.settings is None)
    [outcome] = finished.outcomes
    result = render_one(outcome, request)
    if not check_mode and (unmet := describe_unmet([outcome])):
        result.setdefault("msg", unmet)
    return with_warnings(result, finished.warnings)


def image_kernel(host: machine.Host) -> str:
    """Return the release of the boot loader's default kernel, or else of the newest. It is "" if there is none."""
    return next_kernel(host) or max(installed_kernels(host), key=version_key, default="")


@contextmanager
def _open_image(is_predicted: bool, signed_spec: Mapping[str, Any] | None) -> Iterator[machine.Host]:
    """Yield the image, under the host's lock. Raises Refused if the machine is in service."""
    real = machine.open_machine()
    if signed_spec is not None:
        raise Refused("A signed spec is for one node, so it cannot be used with target: image. Pass the settings.")
    if real.uid() != 0:
        raise Refused("target: image needs root, and does not use bcd helper. Set become: true.")
    with open_host(is_predicted, "image"):
        is_booted = not is_container_or_chroot(real)
        if evidence := _why_no_image(real, is_booted):
            raise Refused(f"target: image is refused, because {evidence}. Use target: host.")
        real.environment = {**real.environment, **OFFLINE_VARIABLES}
        image = ImageHost(real, image_kernel)
        if is_predicted:
            yield PredictedHost(image)
            return
        if is_booted and real.exists(SYSTEMD_RUN_DIR) and not real.exists(IMAGE_MARKER):
            real.write(IMAGE_MARKER, "", 0o644)
        yield image


def _why_no_image(host: machine.Host, is_booted: bool) -> str:
    """Return why the machine needs the guards that an image does without, or ""."""
    if has_holds(host):
        return "this host has GPU holds"
    if host.exists(KUBELET_CONF):
        return "this host is a member of a Kubernetes cluster"
    if host.exists(ROLLOUT_PLAN):
        return "this host is in a rollout"
    if not is_booted:  # the GPUs and the guests are the builder's
        return ""
    if host.exists(VERSION_FILE):
        return "this system has booted and loaded the NVIDIA driver"
    if running_domains(host) or any(name.isdecimal() for name in host.names("/dev/vfio")):
        return "this system has booted and has virtual machines, or devices for them"
    if host.exists("/run/ostree-booted"):
        return "this system has booted from ostree"
    return ""
