# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site edits its project, and each writer removes only what it should. The collection comes from its tarball.

Each host is one case. The project runs, is edited, and runs again. Then the hosts reboot, and it runs a last time.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.host_run import HostRun
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES
from tests.tarball import install_tarball
from tests.tools.paths import TOP

pytestmark = [in_namespace, pytest.mark.newest_core]

CASES = ("moved", "named", "nested", "facts", "layers", "overridden", "shared")
GPU_CASES = ("facts", "shared")
DEFAULTS = {"swappiness": 60, "max_map_count": 65530, "dirty_ratio": 20, "overcommit_memory": 0}
DATABASE = "roles/database/tasks/main.yml"
README = (TOP / "roles/bcd_converge/README.md").read_text(encoding="utf-8")
[DATABASE_TASKS] = re.findall(rf"# {DATABASE}\n(.*?)```", README, re.DOTALL)

PROJECT = {
    "site.yml": """
- import_playbook: tuning.yml
- import_playbook: bettercompute.bcd.converge
  vars: {bcd_hosts: "all:!overridden"}

- hosts: named
  gather_facts: false
  roles: [database]

- hosts: nested
  gather_facts: false
  tasks:
    - ansible.builtin.include_role: {name: database}
    - ansible.builtin.include_role: {name: monitoring}
      vars: {bcd_writer: database}

- hosts: facts
  gather_facts: false
  tasks:
    - ansible.builtin.include_vars: batch.yml
    - ansible.builtin.include_role: {name: bettercompute.bcd.bcd_converge}
    - ansible.builtin.set_fact:
        bcd_converge_units: {sysctl: {vm.dirty_ratio: 5}}
        bcd_devices_assignments: [{allocation_id: job, binding: BINDING_HOLD, devices: [{id: "1"}]}]
    - ansible.builtin.include_role: {name: bettercompute.bcd.bcd_converge}
    - ansible.builtin.include_role: {name: bettercompute.bcd.bcd_devices}

- hosts: overridden
  gather_facts: false
  vars:
    bcd_converge_units:
      kernel-modules: {load: [tun, vhost_net]}
      sysctl: {vm.swappiness: 10, vm.dirty_ratio: 5}
  roles: [bettercompute.bcd.bcd_converge]
""",
    "tuning.yml": """
- hosts: moved
  gather_facts: false
  vars:
    bcd_converge_units:
      kernel-arguments: {arguments: [mitigations=off, numa_balancing=disable]}
  roles: [bettercompute.bcd.bcd_converge]
""",
    "vars/batch.yml": "bcd_converge_units: {sysctl: {vm.overcommit_memory: 1}}",
    DATABASE: DATABASE_TASKS,
    "roles/monitoring/tasks/main.yml": """
- ansible.builtin.include_role: {name: bettercompute.bcd.bcd_converge}
  vars:
    bcd_converge_units: {sysctl: {vm.overcommit_memory: 1}}
""",
    "host_vars/moved-01.yml": """
bcd_converge_units:
  sysctl: {vm.swappiness: 10}
  kernel-arguments: {arguments: [mitigations=off, numa_balancing=disable]}
""",
    "host_vars/named-01.yml": "bcd_converge_units: {sysctl: {vm.dirty_ratio: 5}}",
    "host_vars/nested-01.yml": "{bcd_writer: compute, bcd_converge_units: {sysctl: {vm.dirty_ratio: 5}}}",
    "host_vars/facts-01.yml": """
bcd_converge_units: {sysctl: {vm.swappiness: 10}}
bcd_devices_assignments: [{allocation_id: server, binding: BINDING_HOLD, devices: [{id: "0"}]}]
""",
    "group_vars/layers.yml": """
bcd_converge_units: {sysctl: {vm.swappiness: 10, vm.overcommit_memory: 1}}
bcd_converge_overrides_20_site: {sysctl: {vm.swappiness: 30, vm.dirty_ratio: 6}}
bcd_converge_overrides_10_class: {sysctl: {vm.swappiness: 20, vm.dirty_ratio: 5, vm.max_map_count: 1048576}}
""",
    "host_vars/shared-01.yml": """
bcd_writer: compute
bcd_converge_units: {sysctl: {vm.swappiness: 10, vm.max_map_count: 1048576}}
bcd_devices_assignments: [{allocation_id: server, binding: BINDING_HOLD, devices: [{id: "0"}]}]
""",
    "storage/host_vars/shared-01.yml": """
bcd_writer: storage
bcd_converge_units: {sysctl: {vm.dirty_ratio: 5, vm.overcommit_memory: 1}}
bcd_devices_assignments: [{allocation_id: job, binding: BINDING_HOLD, devices: [{id: "1"}]}]
""",
}
EDITS = {
    "tuning.yml": "- {hosts: moved, gather_facts: false}",
    "host_vars/moved-01.yml": """
bcd_converge_units:
  sysctl: {vm.swappiness: 10}
  kernel-arguments: {arguments: [numa_balancing=disable]}
""",
    DATABASE: DATABASE_TASKS.replace("vm.max_map_count: 1048576", ""),
    "host_vars/layers-01.yml": "bcd_converge_overrides: {sysctl: {vm.swappiness: 1, vm.overcommit_memory: null}}",
    "host_vars/overridden-01.yml": """
bcd_converge_overrides:
  kernel-modules: {load: [tun]}
  sysctl: {vm.swappiness: null}
""",
    "host_vars/shared-01.yml": """
bcd_writer: compute
bcd_converge_units: {sysctl: {vm.swappiness: 10}}
bcd_devices_assignments: []
""",
    "storage/host_vars/shared-01.yml": """
bcd_writer: storage
bcd_converge_units: {sysctl: {vm.dirty_ratio: 5}}
bcd_devices_assignments: [{allocation_id: job, binding: BINDING_HOLD, devices: [{id: "1"}]}]
""",
}


class State(NamedTuple):
    """A host as its own files show it. `sysctls` has those below vm that differ from the default."""

    sysctls: dict[str, int]
    arguments: list[str]
    modules: list[str]
    holds: list[str]


class Stage(NamedTuple):
    """The runs of the site's inventory and of the storage team's, and the state of each host afterwards."""

    site: controller.Played
    storage: controller.Played
    hosts: dict[str, State]


class Outcome(NamedTuple):
    """The first two stages end with a reboot."""

    first: Stage
    edited: Stage
    repeated: Stage


def observe(host: SimulatedHost) -> State:
    values = {key: int(host.read(f"/proc/sys/vm/{key}")) for key in DEFAULTS}
    return State(
        sysctls={key: value for key, value in values.items() if value != DEFAULTS[key]},
        arguments=host.read("/proc/cmdline").split(),
        modules=[line.split()[0] for line in host.read("/proc/modules").splitlines()],
        holds=[name for name in ("server", "job") if host.read(f"/run/bcd/allocations/{name}.env")],
    )


def save(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")


def build_hosts(folder: Path) -> dict[str, SimulatedHost]:
    """Write the site's inventory, and a second one that has only the shared host."""
    kinds = [fleet.Hosts(case, PROFILES["h100" if case in GPU_CASES else "debian"]) for case in CASES]
    inventory = json.loads(Path(fleet.make(str(folder), kinds)).read_text("utf-8"))
    inventory["all"]["children"] = {"shared": inventory["all"]["children"]["shared"]}
    save(folder, {"storage/inventory.yml": json.dumps(inventory)})
    hosts = {case: SimulatedHost(str(folder / f"trees/{case}-01")) for case in CASES}
    for case in GPU_CASES:
        hosts[case].describe_gpus()
    return hosts


@pytest.fixture(scope="module")
def outcome(tmp_path_factory) -> Outcome:
    folder = tmp_path_factory.mktemp("writers")
    installed = install_tarball(folder / "installed")
    hosts = build_hosts(folder)

    def play(project: Path, playbook: str) -> controller.Played:
        played = controller.playbook(str(project), "inventory.yml", playbook, as_json=True, variables=installed)
        assert played.rc == 0, [played.err, *(task for task in played.events()["tasks"] if task["status"] == "failed")]
        return played

    def stage(files: dict[str, str], reboot: bool) -> Stage:
        save(folder, files)
        site = play(folder, "site.yml")
        storage = play(folder / "storage", "bettercompute.bcd.converge")
        if reboot:
            for host in hosts.values():
                host.reboot()
        return Stage(site, storage, {case: observe(host) for case, host in hosts.items()})

    return Outcome(stage(PROJECT, reboot=True), stage(EDITS, reboot=True), stage({}, reboot=False))


def test_the_inventory_deletes_an_argument_that_a_play_once_set(outcome):
    assert "mitigations=off" in outcome.first.hosts["moved"].arguments

    assert "mitigations=off" not in outcome.edited.hosts["moved"].arguments
    assert "numa_balancing=disable" in outcome.edited.hosts["moved"].arguments


def test_a_named_role_deletes_its_key_and_keeps_the_inventorys(outcome):
    assert outcome.first.hosts["named"].sysctls == {"swappiness": 1, "max_map_count": 1048576, "dirty_ratio": 5}
    assert outcome.edited.hosts["named"].sysctls == {"swappiness": 1, "dirty_ratio": 5}


def test_a_nested_role_inherits_no_name(outcome):
    """With the name of its caller or of the inventory, it would remove that writer's keys."""
    assert outcome.edited.hosts["nested"].sysctls == {"swappiness": 1, "dirty_ratio": 5, "overcommit_memory": 1}


def test_set_fact_and_include_vars_only_add(outcome):
    host = outcome.edited.hosts["facts"]
    assert host.sysctls == {"swappiness": 10, "overcommit_memory": 1, "dirty_ratio": 5}
    assert host.holds == ["server", "job"]


def test_layers_merge_by_name_and_the_plain_override_last(outcome):
    of_groups = {"max_map_count": 1048576, "dirty_ratio": 6}
    assert outcome.first.hosts["layers"].sysctls == {**of_groups, "swappiness": 30, "overcommit_memory": 1}
    assert outcome.edited.hosts["layers"].sysctls == {**of_groups, "swappiness": 1}


def test_an_override_removes_a_key_and_an_item_that_a_play_passes(outcome):
    before, after = outcome.first.hosts["overridden"], outcome.edited.hosts["overridden"]
    assert before.sysctls == {"swappiness": 10, "dirty_ratio": 5}
    assert "vhost_net" in before.modules

    assert after.sysctls == {"dirty_ratio": 5}
    assert "vhost_net" not in after.modules
    assert "tun" in after.modules


def test_two_named_inventories_each_remove_only_their_own(outcome):
    before, after = outcome.first.hosts["shared"], outcome.edited.hosts["shared"]
    assert before.sysctls == {"swappiness": 10, "max_map_count": 1048576, "dirty_ratio": 5, "overcommit_memory": 1}
    assert before.holds == ["server", "job"]

    assert after.sysctls == {"swappiness": 10, "dirty_ratio": 5}
    assert after.holds == ["job"]


@pytest.mark.parametrize("case", CASES)
def test_a_run_after_the_reboot_changes_nothing(outcome, case):
    assert "changed" not in HostRun(outcome.repeated.site, case).recap
    assert outcome.repeated.hosts[case] == outcome.edited.hosts[case]


def test_the_second_inventory_changes_nothing_after_the_reboot(outcome):
    assert "changed" not in HostRun(outcome.repeated.storage, "shared").recap
