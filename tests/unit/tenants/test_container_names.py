# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How messages name containers."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.device_rules import describe_cut_off
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.occupancy import Occupancy
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.reboot import find_reboot
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.parse_facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.report.reboot_preview import preview_reboot
from tests.unit.fakes.hold_host import hold_host
from tests.unit.fakes.tenants import start_container, start_process
from tests.unit.maintenance.support.probes import WAITS, probe_result

ID = "5a1e" * 16


@pytest.fixture
def host():
    host = hold_host()
    host.put("/etc/passwd", "root:x:0:0::/root:/bin/sh\nana:x:1000:1000::/home/ana:/bin/sh\n")
    return host


def described(host, kind=Kind.GPU_CONTAINER):
    return [tenant.description for tenant in read_tenants(host, kinds=[kind])]


def test_every_message_has_the_name_of_docker_s_container(host):
    host.put(f"/var/lib/docker/containers/{ID}/config.v2.json", json.dumps({"Name": "/lab"}))
    host.put(f"/run/systemd/transient/docker-{ID}.scope", "DevicePolicy=strict\n")
    start_container(host, 77, "/dev/nvidia0")
    start_process(host, 70, "containerd-shim-runc-v2", argv=("-namespace", "moby", "-id", ID))
    host.programs["docker"] = lambda *_: Answer(0, "false\n", "")
    assert described(host) == ["container lab (jupyter) has a GPU"]
    assert described(host, Kind.CONTAINER) == ["Docker container lab would stop without live-restore"]
    assert describe_cut_off(host).endswith("the GPUs from container lab (jupyter)")


@pytest.mark.parametrize(
    ("parent", "cgroup", "name"),
    [
        ("conmon", f"/machine.slice/libpod-{ID}.scope", "lab (jupyter)"),
        ("conmon", f"/user.slice/user-1000.slice/user@1000.service/libpod-{ID}.scope", "lab (jupyter) of user ana"),
        ("shim", f"/user.slice/user-7.slice/user@7.service/docker-{ID}.scope", f"{ID[:12]} (jupyter) of user 7"),
    ],
)
def test_podman_s_container_has_its_name_and_a_rootless_one_its_owner(host, parent, cgroup, name):
    start_process(host, 70, parent, argv=("--api-version", "1", "-c", ID, "-n", "lab", "--exit-dir", "/run"))
    start_container(host, 77, "/dev/nvidia0", cgroup=cgroup)
    host.put("/proc/77/status", "Name:\tjupyter\nPPid:\t70\n")
    assert described(host) == [f"container {name} has a GPU"]


def reboot_warning(tenant):
    """Return the line of a reboot's preview that names the tenant."""
    facts = parse_facts(probe_result(reboot_reasons={"cpu": WAITS}, tenants=[tenant.facts()]))
    chosen = Options("reboot", {"kubernetes": "cordon"})
    work = find_reboot(facts, chosen)
    preview = preview_reboot(Occupancy(facts, chosen, work.pause), work)
    [line] = [text for _label, text in preview.lines if tenant.description in text]
    return line


def test_a_reboot_advises_about_pods_only_where_one_runs(host):
    start_container(host, 77, "/dev/nvidia0")
    [container] = read_tenants(host, kinds=[Kind.GPU_CONTAINER])
    process = container._replace(kind=Kind.PROCESS)
    assert reboot_warning(process).endswith("a GPU. To wait for processes, set bcd_reboot_restart_workloads: true.")
    assert reboot_warning(process._replace(kind=Kind.POD)).endswith("To evict pods first, set bcd_reboot_drain: true.")
