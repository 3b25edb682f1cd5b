# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Writers of every kind have shared hosts under a release. The upgrade changes no host, and each keeps its settings."""

from __future__ import annotations

import json
from dataclasses import dataclass

import pytest

from tests.compat.hosts import GPU0, GPU1, NAMES_RELEASE, cdi_names, copy_trees, read_files
from tests.compat.marks import newest_in_ci
from tests.compat.versions import SINCE_2, simulated
from tests.sim.host import SimulatedHost

pytestmark = pytest.mark.parametrize("release", newest_in_ci(SINCE_2), indirect=True)

# Each host is named for the source of its own units.
PROFILES = {"inventory": "h100", "fleet": "debian", "spec": "h100", "fact": "debian"}
HOSTS = [f"{source}-01" for source in PROFILES]


def hold(name, gpu):
    return {"allocation_id": name, "binding": "BINDING_HOLD", "devices": [{"id": gpu}]}


@dataclass
class Inputs:
    """The variables of inventory-01, the profile of fleet-01, and the NodeSpec of spec-01."""

    inventory: dict
    profile: dict
    spec: dict


GPU_UNITS = {"gpu-settings": {"powerLimitWatts": 500}, "container-toolkit": {}}
BEFORE = Inputs(
    inventory={
        "bcd_converge_units": {"sysctl": {"vm.swappiness": 10, "fs.file-max": 500000}, **GPU_UNITS},
        "bcd_converge_overrides": {"sysctl": {"vm.swappiness": 1}},
        "bcd_devices_assignments": [hold("server", GPU0)],
    },
    profile={"sysctl": {"vm.swappiness": 10, "fs.file-max": 500000}, "kernel-modules": {"load": ["tun"]}},
    spec={
        "generation": 1,
        "host": {"sysctl": {"vm.swappiness": 10, "fs.file-max": 500000}, "container-toolkit": {}},
        "devices": [hold("allocation", GPU0)],
    },
)
# Each has dropped fs.file-max, and its hold or its kernel module.
REDUCED = Inputs(
    inventory={
        **BEFORE.inventory,
        "bcd_converge_units": {"sysctl": {"vm.swappiness": 10}, **GPU_UNITS},
        "bcd_devices_assignments": [],
    },
    profile={"sysctl": {"vm.swappiness": 10}},
    spec={"generation": 2, "host": {"sysctl": {"vm.swappiness": 10}, "container-toolkit": {}}, "devices": []},
)

ROLE = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}}
CONVERGE = {"import_playbook": "bettercompute.bcd.converge", "vars": {"bcd_hosts": "all:!fact-01"}}
PLAYS = [
    {
        "hosts": "inventory-01",
        "vars": {"bcd_converge_units": {"sysctl": {"vm.dirty_ratio": 15}, "kernel-modules": {"load": ["tun"]}}},
        "tasks": [ROLE],
    },
    {
        "hosts": "fact-01",
        "tasks": [{"ansible.builtin.set_fact": {"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}}}, ROLE],
    },
    {
        "hosts": "all",
        "tasks": [{"bettercompute.bcd.sysctl": {"values": {"vm.max_map_count": 1048576}, "exclusive": False}}],
    },
    {
        "hosts": "inventory-01",
        "tasks": [
            {"bettercompute.bcd.sysctl": {"values": {"vm.overcommit_memory": 1}}},
            {"bettercompute.bcd.kernel_arguments": {"arguments": ["mitigations=off"]}},
            {"bettercompute.bcd.gpu_settings": {"gpus": [{"select": {"index": 1}, "power_limit_watts": 400}]}},
            {"bettercompute.bcd.cdi_holds": {"assignments": [hold("job", GPU1)]}},
        ],
    },
]
SITE = [CONVERGE, *({**play, "gather_facts": False} for play in PLAYS)]


def run(version, trees, inputs, plays):
    """Write a project beside the hosts, and run its plays. Return the number of changed tasks by host."""
    folder = trees.with_name(f"project-of-{trees.name}")
    folder.mkdir(exist_ok=True)
    from_spec = {"bcd_node_spec_file": str(folder / "spec.json"), "bcd_node_spec_complete": True}
    pool = {"name": "vm", "site": "fra", "class": "vps-host", "profile": "vm"}
    files = {
        "hosts.yml": simulated(trees, {"inventory-01": inputs.inventory, "spec-01": from_spec, "fact-01": {}}),
        "fleet.yml": {
            "plugin": "bettercompute.bcd.fleet",
            "version": 1,
            "profiles": [{"name": "vm", "hostConfig": inputs.profile}],
            "pools": [{**pool, "hosts": simulated(trees, {"fleet-01": {}})["all"]["hosts"]}],
        },
        "spec.json": inputs.spec,
        "site.yml": plays,
    }
    for name, content in files.items():
        (folder / name).write_text(json.dumps(content))

    done = version.run_in_project(folder, "-i", "hosts.yml", "-i", "fleet.yml", "site.yml")

    assert done.returncode == 0, done.stdout[-4000:] + done.stderr
    stats = json.loads(done.stdout[done.stdout.index('{"tasks": ') :])["stats"]
    return {host: counts["changed"] for host, counts in stats.items()}


def read_writers(tree):
    """Return the writers of a host's sysctls and of its holds, as format version 2 of asked.json has them."""
    writers = json.loads((tree / "var/lib/bcd-hostconfig/asked.json").read_text())["writers"]
    return {"sysctl": sorted(writers["units"]["sysctl"]), "holds": writers.get("holds")}


def read_sysctls(tree):
    lines = (tree / "etc/sysctl.d/90-bcd.conf").read_text().splitlines()
    return {line.partition(" = ")[0] for line in lines if not line.startswith("#")}


def read_holds(tree):
    return sorted(path.stem.removeprefix("bcd-") for path in tree.glob("etc/cdi/bcd-*.json"))


def changed_files(before, after):
    old, new = read_files(before), read_files(after)
    return {path for path in old.keys() | new.keys() if old.get(path) != new.get(path)}


@pytest.fixture(scope="module")
def released(release, tmp_path_factory):
    """The hosts as the release left them. Tests change only copies."""
    trees = release.build_fleet(tmp_path_factory.mktemp("writers"), **PROFILES)
    run(release, trees, BEFORE, SITE)
    return trees


def test_the_release_has_recorded_every_kind_of_writer(released):
    assert {host: read_writers(released / host) for host in HOSTS} == {
        "inventory-01": {"sysctl": ["inventory", "shared", "task"], "holds": {"server": "inventory", "job": "task"}},
        "fleet-01": {"sysctl": ["fleet", "shared"], "holds": None},
        "spec-01": {"sysctl": ["shared", "spec"], "holds": {"allocation": "spec"}},
        "fact-01": {"sysctl": ["inventory", "shared"], "holds": None},
    }


@pytest.fixture(scope="module")
def upgraded(current, released):
    """A copy of the hosts after the same runs with the working tree, and the number of tasks that changed each."""
    trees = copy_trees(released, released.with_name("upgraded"))
    for host in HOSTS:
        SimulatedHost(str(trees / host)).forget_calls()
    return trees, run(current, trees, BEFORE, SITE)


@pytest.mark.parametrize("host", HOSTS)
def test_the_same_runs_only_update_the_boot_service_and_add_cdi_names(released, upgraded, host):
    trees, changed_tasks = upgraded
    files = changed_files(released / host, trees / host)

    assert files - NAMES_RELEASE == (cdi_names("server", "job") if host == "inventory-01" else set())
    changed_parts = {"units" if path.endswith("bcd-cdi-watch.sh") else "holds" for path in files}
    assert changed_tasks[host] == len(changed_parts)


def test_the_writers_do_not_undo_each_other_in_the_next_runs(current, upgraded):
    first, _changed_tasks = upgraded
    trees = copy_trees(first, first.with_name("repeated"))

    assert run(current, trees, BEFORE, SITE) == dict.fromkeys(HOSTS, 0)


def test_a_writer_removes_what_it_set_under_the_release_and_nothing_of_the_others(current, released):
    trees = copy_trees(released, released.with_name("reduced"))

    run(current, trees, REDUCED, [CONVERGE])

    assert {host: read_sysctls(released / host) - read_sysctls(trees / host) for host in HOSTS} == {
        "inventory-01": {"fs.file-max"},
        "fleet-01": {"fs.file-max"},
        "spec-01": {"fs.file-max"},
        "fact-01": set(),
    }
    assert read_holds(trees / "inventory-01") == ["job"]
    assert read_holds(trees / "spec-01") == []
    assert not (trees / "fleet-01/etc/modules-load.d/bcd.conf").exists()
    host = SimulatedHost(str(trees / "inventory-01"))
    host.reboot()
    assert "tun " in host.read("/proc/modules")
    assert "mitigations=off" in host.read("/proc/cmdline")
    assert host.run("nvidia-smi", "--query-gpu=power.limit", "--format=csv,noheader").stdout == "500.00 W\n400.00 W\n"
