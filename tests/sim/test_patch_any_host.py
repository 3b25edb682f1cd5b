# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook patch on unlike hosts, which are the cases of one run."""

from __future__ import annotations

import json
import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.patch_record import (
    from_fields,
    to_fields,
)
from tests.sim.few_hosts import RECORDS, SYSCTL, build
from tests.sim.marks import in_namespace
from tests.sim.test_patch import NEW, OLD, OUTDATED, reboots

pytestmark = [pytest.mark.oldest_core, in_namespace]
LOADED = "/proc/driver/nvidia/version"
SPEC = {"generation": 1, "complete": True, "host": {"nvidia-driver": {"branch": "580", "hold": True}, **SYSCTL}}
# YAML reads these as a date and a time. The hosts' last patch was on 2026-03-10 at 12:00 UTC.
SINCE = {"unmanaged": "2026-03-12", "gpuless": "2026-03-10T12:30:00Z", "recent": "2026-03-10 13:30:00+02:00"}
RECORD = {"version": 1, **to_fields(from_fields({"patched_at": 1773144000}))}


@pytest.mark.matrix
def test_it_takes_unmanaged_gpuless_and_owned_hosts_unless_their_patch_is_recent(tmp_path):
    names = ("unmanaged", "gpuless", "owned", "recent")
    machines = {**dict.fromkeys(names, OUTDATED), "gpuless": OUTDATED._replace(gpus=(), packages=(), packaged=True)}
    hosts = build(tmp_path, dict.fromkeys(names), machines, {name: {"bcd_pool": name} for name in names})
    unmanaged, gpuless, owned, recent = map(hosts.host, names)
    gpuless.write("/run/reboot-required", "")
    (tmp_path / "spec.json").write_text(json.dumps(SPEC))
    converged = hosts.play("converge", "--limit", "owned-01", "-e", "bcd_node_spec_file=spec.json")
    assert converged.rc == 0, converged.out
    assert OLD in owned.read(LOADED)
    accepted = owned.read(f"{RECORDS}/asked.json")
    locks = owned.run("apt-mark", "showhold").stdout
    assert "nvidia" in locks
    (tmp_path / "host_vars").mkdir(exist_ok=True)
    for name, since in SINCE.items():
        (tmp_path / f"host_vars/{name}-01.yml").write_text(f"bcd_patch_since: {since}\n")
        hosts.host(name).write(f"{RECORDS}/patch.json", json.dumps(RECORD), 0o600)

    played = hosts.play("patch")

    print(played.out, played.err)
    assert played.rc == 0
    assert "Patched and verified (3)" in played.out
    assert not re.search(r"gpuless-01: .*GPU", played.out)
    assert NEW in unmanaged.read(LOADED)
    assert reboots(gpuless) == 1
    assert reboots(recent) == 0
    assert NEW in owned.read(LOADED)
    assert set(owned.run("apt-mark", "showhold").stdout.split()) >= set(locks.split())
    assert owned.read(f"{RECORDS}/asked.json") == accepted
    assert owned.read("/proc/sys/vm/swappiness") == "10\n"
