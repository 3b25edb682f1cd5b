# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A FleetConfig as an inventory source, through the real ansible-inventory and the playbooks on simulated hosts."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.sim import controller, fleet
from tests.sim.controller import Played
from tests.sim.few_hosts import put_down
from tests.sim.host import SimulatedHost
from tests.sim.machine import Machine
from tests.sim.tree import PROFILES, machine

newest_core = pytest.mark.newest_core
# A fleet document in the control plane's format. Do not edit it: such documents must load unchanged.
CONTROL_PLANE_DOCUMENT = """\
{
  "version": 1,
  "pools": [
    {
      "name": "sandbox-fra",
      "site": "fra",
      "class": "vps-host",
      "policy": {
        "kernelModules": {
          "load": ["kvm_intel", "vhost_net", "tun", "br_netfilter"],
          "options": { "kvm_intel": "nested=1" }
        },
        "hugepages": { "size": "1Gi", "count": 64, "perNuma": true },
        "cpu": { "governor": "performance", "isolate": "4-63,68-127" }
      }
    }
  ]
}
"""
# The hostConfig of its second example.
SECTION = {
    "cpu": {"governor": "performance", "isolate": "4-63,68-127"},
    "hugepages": {"pages1g": 64, "perNuma": True},
    "kernel-modules": {
        "load": ["kvm_intel", "vhost_net", "tun", "br_netfilter"],
        "options": {"kvm_intel": "nested=1"},
    },
}
MIG = "gpu-01"


def pool(name: str, **more: Any) -> dict[str, Any]:
    """A pool at fra."""
    return {"name": name, "site": "fra", "class": "host", **more}


class Fleet:
    """Documents and inventories below a directory, and what ansible makes of them."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        self.sources: list[str] = []

    def write(self, name: str, content: Any) -> Path:
        """A file, of text or of JSON."""
        path = self.scratch / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content), encoding="utf-8")
        return path

    def simulate(self, **kinds: Machine) -> None:
        """Make simulated hosts, NAME-01 of each kind, in an inventory that is the first source."""
        inventory = fleet.make(str(self.scratch / "sim"), [fleet.Hosts(name, kind) for name, kind in kinds.items()])
        self.sources = [inventory, *self.sources]

    def host(self, name: str) -> SimulatedHost:
        """One of them."""
        return SimulatedHost(str(self.scratch / "sim" / "trees" / name))

    def inventory(self, *words: str, sources: tuple[str, ...] = ()) -> Played:
        """Run ansible-inventory."""
        given = [word for source in sources or self.sources for word in ("-i", str(self.scratch / source))]
        done = subprocess.run(
            [sys.executable, "-m", "ansible", "inventory", *given, *words],
            check=False,
            capture_output=True,
            text=True,
            timeout=120,
            cwd=self.scratch,
            env=controller.environment(str(self.scratch)),
            stdin=subprocess.DEVNULL,
        )
        return Played(done.returncode, done.stdout, " ".join(done.stderr.split()))

    def groups(self, *sources: str) -> dict[str, list[str]]:
        """The hosts of our groups, sorted."""
        listed = self.inventory("--list", sources=sources)
        assert listed.rc == 0
        assert listed.err == ""
        found = {name: sorted(group.get("hosts", ())) for name, group in json.loads(listed.out).items()}
        return {name: hosts for name, hosts in found.items() if name.startswith("bcd_")}

    def units(self, *sources: str) -> dict[str, Any]:
        """bcd_converge_units of each host, as a task of its has them."""
        task = {"ansible.builtin.debug": {"msg": "{{ bcd_converge_units | default('none') }}"}}
        book = self.write("show.yml", [{"hosts": "all", "gather_facts": False, "tasks": [task]}])
        played = self.play(str(book), *sources, as_json=True)
        assert played.rc == 0, played.out
        return {event["host"]: event["result"]["msg"] for event in played.events()["tasks"]}

    def play(self, what: str, *sources: str, extra: tuple[str, ...] = (), **how: Any) -> Played:
        """Run a playbook."""
        first, *others = [str(self.scratch / source) for source in sources or self.sources]
        more = [word for source in others for word in ("-i", source)]
        return controller.playbook(str(self.scratch), first, what, *more, *extra, **how)

    def converge(self, *words: str) -> Ran:
        """Converge all."""
        return Ran(self.play("bettercompute.bcd.converge", extra=words, as_json=True))


class Ran:
    """What a run of converge came to."""

    def __init__(self, played: Played) -> None:
        self.played = played
        self.events = played.events()

    def units(self, host: str) -> dict[str, dict[str, Any]]:
        """The units of a host."""
        [units] = [
            event["result"]["units"]
            for event in self.events["tasks"]
            if event["host"] == host and event["action"].endswith(("host_section", "_converge"))
        ]
        return {unit["unit"]: unit for unit in units}

    def recap(self, host: str) -> dict[str, int]:
        """Return a host's non-zero recap counts, except that of skipped tasks."""
        return {key: count for key, count in self.events["stats"][host].items() if count and key != "skipped"}


@pytest.fixture
def site(tmp_path: Path) -> Fleet:
    return Fleet(tmp_path)


# -- what ansible-inventory shows


def test_a_control_planes_document_loads_unchanged(site: Fleet) -> None:
    site.write("fleet.json", CONTROL_PLANE_DOCUMENT)
    site.write("hosts.yml", {"all": {"hosts": {"node-1": {"bcd_pool": "sandbox-fra"}}}})
    graph = site.inventory("--graph", sources=("hosts.yml", "fleet.json"))
    assert graph.rc == 0
    assert graph.err == ""
    assert re.findall(r"@(bcd_\w+):\n *\|  \|--(\S+)", graph.out) == [
        ("bcd_pool_sandbox_fra", "node-1"),
        ("bcd_site_fra", "node-1"),
        ("bcd_class_vps_host", "node-1"),
    ]
    assert site.units("hosts.yml", "fleet.json") == {"node-1": SECTION}


def test_hosts_join_pools_by_the_document_by_host_variable_and_by_labels(site: Fleet) -> None:
    hosts = {
        "a1": {"bcd_pool": "a"},
        "a2": {},
        "a3": {},
        "b1": {"bcd_labels": {"gpu": "h100", "rack": "{{ where }}"}, "where": "r1"},
        "b2": {"bcd_labels": {"gpu": "h100", "rack": "r2"}},
        "lone": {},
    }
    grouped: dict[str, Any] = {"bcd_pool_a": {"hosts": {"a3": {}}}}
    site.write("fleet/10-hosts.yml", {"all": {"hosts": hosts, "children": grouped}})
    site.write("fleet/host_vars/a2.yml", {"bcd_pool": "a"})
    site.write(
        "fleet/20.fleet.yml",
        {
            "version": 1,
            "pools": [
                pool("a", hosts={"a4": {"ansible_host": "192.0.2.4"}}),
                {**pool("b-1", select="gpu == 'h100' and rack in [r1]"), "site": "fra.2", "class": "gpu host"[:3]},
            ],
        },
    )
    site.write(
        "fleet/30-constructed.yml",
        "plugin: ansible.builtin.constructed\nkeyed_groups:\n  - {key: bcd_pool, prefix: bcd_by}\n",
    )
    assert site.groups("fleet") == {
        "bcd_pool_a": ["a1", "a2", "a3", "a4"],
        "bcd_pool_b_1": ["b1"],
        "bcd_site_fra": ["a1", "a2", "a3", "a4"],
        "bcd_site_fra_2": ["b1"],
        "bcd_class_host": ["a1", "a2", "a3", "a4"],
        "bcd_class_gpu": ["b1"],
        "bcd_by_a": ["a1", "a2", "a3", "a4"],
        "bcd_by_b_1": ["b1"],
    }


def test_an_invalid_document_fails_every_command_with_all_errors(site: Fleet) -> None:
    """Ansible's own plugin yaml would take this file, skip what it does not know, and go on without a host."""
    site.write("hosts.yml", {"all": {"hosts": {"lost": {"bcd_pool": "nowhere"}, "h": {"bcd_pool": "b"}}}})
    site.write(
        "fleet.yml",
        "version: 2\n"
        "pools:\n"
        "- {name: a, site: fra, class: x, hosts: {h: }, policy: {cpu: {isolate: 0-3}, iommu: {}, iommu: {}}}\n"
        "- {name: b, site: fra, profile: none}\n",
    )
    seen = site.inventory("--graph", sources=("hosts.yml", "fleet.yml"))
    assert seen.rc == 4
    assert seen.out == ""
    paths = re.findall(r"INVALID_INPUT: (\$\S*): ", seen.err)
    assert sorted(paths) == [
        "$.pools",  # lost
        "$.pools[0].hosts.h",  # in b too
        "$.pools[0].policy.cpu.isolate",
        "$.pools[0].policy.iommu",  # twice
        "$.pools[1]",  # class is missing
        "$.pools[1].profile",
        "$.version",
    ]
    played = site.play("bettercompute.bcd.converge", "hosts.yml", "fleet.yml")
    assert played.rc == 4
    assert "TASK" not in played.out
    assert "$.pools[1].profile" in played.err


@pytest.mark.oldest_core
def test_a_syntax_error_fails_a_playbook_although_the_plugin_is_not_enabled(site: Fleet) -> None:
    site.write("fleet.yml", "plugin: bettercompute.bcd.fleet\nversion: 1\npools:\n\t- {name: a}\n")
    config = {"ANSIBLE_CONFIG": str(site.write("own.cfg", "[defaults]\n"))}
    played = site.play("bettercompute.bcd.converge", "fleet.yml", variables=config)
    assert played.rc != 0
    assert "Replace the tab in line 4 with spaces." in " ".join(played.err.split())


def test_a_playbook_may_be_imported_for_a_group_that_the_inventory_lacks(site: Fleet) -> None:
    site.write("fleet.yml", {"version": 1, "pools": [pool("a", hosts={"h": {}})]})
    site.write("site.yml", [{"import_playbook": "bettercompute.bcd.converge", "vars": {"bcd_hosts": "bcd_pool_b"}}])
    played = site.play("site.yml", "fleet.yml")
    assert played.rc == 0, played.err
    assert "no hosts matched" in played.out, played.err


def test_a_pool_name_that_cannot_be_resolved_yet_fails_every_command(site: Fleet) -> None:
    site.write("hosts.yml", {"all": {"hosts": {"h": {"bcd_pool": "{{ not_yet }}"}}}})
    site.write("fleet.yml", {"version": 1, "pools": [pool("a")]})
    seen = site.inventory("--graph", sources=("hosts.yml", "fleet.yml"))
    assert seen.rc == 4
    assert seen.out == ""
    assert "INVALID_INPUT: $.pools: Cannot render bcd_pool of host h while the inventory is read" in seen.err


@pytest.mark.matrix
def test_a_source_that_is_loaded_too_late_is_explained(site: Fleet) -> None:
    site.write("hosts.yml", {"all": {"hosts": {"node-1": {"bcd_pool": "a"}}}})
    site.write("fleet.yml", {"version": 1, "pools": [pool("a")]})
    seen = site.inventory("--graph", "bcd_pool_a", sources=("fleet.yml", "hosts.yml"))
    assert seen.rc == 0
    assert "No hosts in $.pools[0]." in seen.err
    assert "-i hosts.yml -i fleet.yml" in seen.err
    played = site.play("bettercompute.bcd.converge", "fleet.yml", "hosts.yml")
    assert played.rc in (2, 8)  # 8: of ansible-core 2.16, where a play with a host that failed is ended
    assert "the FleetConfig was read before the host's inventory source" in " ".join(played.out.split())


def test_other_files_are_left_to_ansible(site: Fleet) -> None:
    """An inventory that is only named so, and a FleetConfig that says of itself what it is where nothing is enabled."""
    site.write("fleet.yml", {"all": {"hosts": {"node-1": {}}}})
    assert "node-1" in site.inventory("--graph", sources=("fleet.yml",)).out
    site.write("own.cfg", "[defaults]\n")
    site.write(
        "eu.fleet.yml", {"plugin": "bettercompute.bcd.fleet", "version": 1, "pools": [pool("a", hosts={"h": {}})]}
    )
    done = subprocess.run(
        [sys.executable, "-m", "ansible", "inventory", "-i", "eu.fleet.yml", "--list"],
        check=True,
        capture_output=True,
        text=True,
        timeout=120,
        cwd=site.scratch,
        env={**controller.environment(str(site.scratch)), "ANSIBLE_CONFIG": "own.cfg"},
    )
    assert json.loads(done.stdout)["bcd_pool_a"]["hosts"] == ["h"]


def test_two_documents_must_not_share_a_host_or_a_pool(site: Fleet) -> None:
    hosts = {"h1": {"bcd_pool": "eu"}, "h2": {"bcd_pool": "us"}}
    site.write("fleet/10-hosts.yml", {"all": {"hosts": hosts}})
    site.write("fleet/20-eu.fleet.yml", {"version": 1, "pools": [pool("eu")]})
    site.write("fleet/30-us.fleet.yml", {"version": 1, "pools": [pool("us", hosts={"h1": {}}), pool("eu")]})
    seen = site.inventory("--graph", sources=("fleet",))
    assert seen.rc == 4
    assert sorted(re.findall(r"INVALID_INPUT: (\S+): ", seen.err)) == ["$.pools[0].hosts.h1", "$.pools[1].name"]


@pytest.mark.matrix
@newest_core
def test_documents_in_one_directory_load_in_any_order_or_alone(site: Fleet) -> None:
    site.write("hosts.yml", {"all": {"hosts": {"h1": {"bcd_pool": "eu"}, "h2": {"bcd_pool": "us"}}}})
    site.write("fleet/eu.fleet.yml", {"version": 1, "pools": [pool("eu")]})
    site.write("fleet/us.fleet.yml", {"version": 1, "pools": [pool("us")]})
    groups = site.groups("hosts.yml", "fleet/us.fleet.yml", "fleet/eu.fleet.yml")
    assert groups["bcd_pool_eu"] == ["h1"]
    assert groups["bcd_pool_us"] == ["h2"]
    # Two fleets of their own, each of which has a pool of that name, and one that is no document at all.
    site.write("apart/fleet.yml", {"version": 1, "pools": [pool("a", hosts={"production": {}})]})
    site.write("apart/staging.fleet.yml", {"version": 1, "pools": [pool("a", hosts={"staging": {}})]})
    site.write("apart/zz.fleet.json", '{"version": ' + "9" * 5000 + "}")
    assert site.groups("apart/fleet.yml")["bcd_pool_a"] == ["production"]
    assert site.groups("apart/staging.fleet.yml")["bcd_pool_a"] == ["staging"]


def test_host_variables_take_precedence_over_the_pool(site: Fleet) -> None:
    hosts = {
        "plain": {},
        "own": {"bcd_converge_units": {"sysctl": {"vm.swappiness": 20}}, "bcd_converge_site": "ber"},
        "labelled": {"bcd_labels": {"rack": "r2", "cores": 64}},
        "wire": {"bcd_converge_wire_units": []},
    }
    site.write("fleet/hosts.yml", {"all": {"hosts": {"beside": {"bcd_pool": "a"}}}})
    site.write("fleet/host_vars/beside.yml", {"bcd_labels": {"rack": "r2"}, "cores": 8})
    cluster = {
        "apiServer": "https://192.0.2.1",
        "caCertSha256": "ab" * 32,
        "joinTokenRef": "k8s/join",
    }
    profile = {"sysctl": {"vm.swappiness": 10, "when": "rack == 'r2' and not cores < 64"}, "iommu": {}}
    site.write(
        "fleet/pools.fleet.yml",
        {
            "version": 1,
            "profiles": [{"name": "p", "hostConfig": profile}],
            "pools": [pool("a", hosts=hosts, profile="p", labels={"rack": "r1"}, policy={"kubernetes": cluster})],
        },
    )
    joined = {"k8s-join": cluster}
    assert site.units("fleet") == {
        "plain": {**joined, "iommu": {}},
        "own": {"sysctl": {"vm.swappiness": 20}},
        "labelled": {**joined, "iommu": {}, "sysctl": {"vm.swappiness": 10}},
        "wire": "none",
        "beside": {**joined, "iommu": {}, "sysctl": {"vm.swappiness": 10}},
    }


def test_the_inventory_that_awx_imports_is_equivalent(site: Fleet) -> None:
    """AWX keeps what ansible-inventory exports, and gives it to a job as a script: units are rendered in the job."""
    profile = {"mig-layout": {"from": "pool"}, "sysctl": {"vm.swappiness": 10, "when": "rack == r1"}}
    hosts = {"h1": {"bcd_labels": {"rack": "r1"}}, "h2": {}}
    config = pool("a", profile="p", hosts=hosts, policy={"migLayout": "all-1g.10gb"})
    site.write("fleet.json", {"version": 1, "profiles": [{"name": "p", "hostConfig": profile}], "pools": [config]})
    exported = site.inventory("--list", "--export", sources=("fleet.json",))
    assert exported.rc == 0
    assert exported.err == ""
    assert "__ansible" not in exported.out
    site.write("exported.json", exported.out)
    site.write("job.sh", '#!/bin/sh\ncat "${0%/*}/exported.json"\n').chmod(0o755)
    layout = {"mig-layout": {"layout": "all-1g.10gb"}}
    assert site.units("job.sh") == {"h1": {**layout, "sysctl": {"vm.swappiness": 10}}, "h2": layout}


# -- what the playbooks make of it


LAYERED = """\
plugin: bettercompute.bcd.fleet
version: 1
profiles:
  - name: p
    host_config:
      sysctl: {vm.swappiness: "{{ swappiness }}", vm.max_map_count: 70000, vm.overcommit_memory: 1}
      kernel_modules: {load: tun, when: guests}
pools:
  - name: a
    site: fra
    class: host
    profile: p
    labels: {guests: true}
    overrides:
      sysctl: {vm.max_map_count: 80000, vm.overcommit_memory: null}
    hosts:
      node-[01:04]:
      node-02:
        bcd_converge_overrides: {sysctl: {net.ipv4.ip_forward: 1}}
"""


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_ranges_templates_and_overrides_reach_the_hosts(site: Fleet) -> None:
    """node-03 lacks the variable of a setting, and node-04 that of a label: both fail untouched."""
    own = {"node-01": {"swappiness": 11}, "node-02": {"swappiness": 12}, "node-04": {"swappiness": 14}}
    kind = fleet.Hosts("node", machine("debian", cpus=2, nodes=1, memory_mb=4096), 4)
    site.sources = [fleet.make(str(site.scratch / "sim"), [kind], hostvars=own), "fleet.yml"]
    site.write("fleet.yml", "\ufeff" + LAYERED.replace("\n", "\r\n"))
    site.write("late.yml", {"all": {"hosts": {"node-04": {"bcd_labels": {"rack": "{{ no_such_rack }}"}}}}})
    site.sources.append("late.yml")
    ran = site.converge()

    def persisted(host: str) -> dict[str, str]:
        return dict(
            re.findall(r"^([\w.]+) ?= ?(.*)$", site.host(host).read("/etc/sysctl.d/90-bcd.conf") or "", re.MULTILINE)
        )

    assert persisted("node-01") == {"vm.swappiness": "11", "vm.max_map_count": "80000"}, ran.played.out
    assert persisted("node-02") == {"vm.swappiness": "12", "vm.max_map_count": "80000", "net.ipv4.ip_forward": "1"}
    for host, variable in (("node-03", "swappiness"), ("node-04", "no_such_rack")):
        assert persisted(host) == {}
        assert ran.events["stats"][host]["failures"] == 1
        assert f"'{variable}' is undefined" in str([task for task in ran.events["tasks"] if task["host"] == host])


def test_an_unread_fleet_does_not_let_hosts_use_a_fallback(site: Fleet) -> None:
    site.simulate(node=machine("debian", cpus=2, nodes=1, memory_mb=4096))
    profile = {"name": "p", "hostConfig": {"sysctl": {"vm.swappiness": 11}}}
    site.write("fleet.json", {"version": 1, "profiles": [profile], "pools": [pool("a", profile="p", select="not x")]})
    site.write("fallback.yml", {"all": {"vars": {"bcd_converge_units": {"sysctl": {"vm.swappiness": 20}}}}})
    site.sources += ["fallback.yml", "fleet.json"]
    played = site.play("bettercompute.bcd.converge", variables={"ANSIBLE_INVENTORY_ENABLED": "auto,yaml"})
    assert played.rc != 0
    assert "fleet.json is an inventory source but was not read" in " ".join(played.err.split())
    assert site.host("node-01").changes() == []


def gpu_fleet(layout: str) -> dict[str, Any]:
    """One pool of GPU hosts with a layout; the driver is the image's."""
    profile = {"name": "gpus", "hostConfig": {"mig-layout": {"from": "pool"}, "container-toolkit": {}}}
    return {
        "version": 1,
        "profiles": [profile],
        "pools": [pool("gpus", profile="gpus", hosts={MIG: {}}, policy={"migLayout": layout}), pool("none")],
    }


def instances(host: SimulatedHost) -> list[list[str]]:
    """The MIG instances of each GPU."""
    with host.gpus() as gpus:
        return [gpus.instances(index) for index in range(len(gpus.cards))]


@pytest.mark.matrix
@newest_core
def test_a_changed_layout_waits_for_gpus_that_are_held(site: Fleet) -> None:
    site.simulate(gpu=PROFILES["h100"])
    host = site.host(MIG)
    site.write("fleet.json", gpu_fleet("3g.40gb:2"))
    site.sources.append("fleet.json")
    with host.gpus() as gpus:
        device = {"id": f"{gpus.cards[0].uuid}/gi1/ci0", "device_class": "gpu.mig"}
    held = {"bcd_devices_assignments": [{"allocation_id": "a1", "binding": "BINDING_HOLD", "devices": [device]}]}
    site.write("held.json", held)
    first = site.converge("-e", "@held.json")
    assert first.units(MIG)["mig-layout"]["state"] == "converged"
    assert host.read("/etc/cdi/bcd-a1.json") is not None
    before = instances(host)
    assert before == [["3g.40gb", "3g.40gb"]] * 2

    # Both GPUs keep their layout, though one of them is free; the run says what waits, and for whom.
    site.write("fleet.json", gpu_fleet("all-1g.10gb"))
    report = {"ANSIBLE_CALLBACKS_ENABLED": "bettercompute.bcd.pass_report"}
    played = site.play("bettercompute.bcd.plan", variables=report)
    assert played.rc == 0, played.out
    said = " ".join(played.out.partition("PASS REPORT")[2].split())
    assert "mig-layout: The pool's layout all-1g.10gb is waiting for GPU 0 (allocation a1)" in said
    assert "The host keeps 3g.40gb:2 until the first run after those GPUs are free." in said
    told = json.loads((site.scratch / "bcd-report" / "fleet.json").read_text(encoding="utf-8"))["hosts"][MIG]
    assert told["pool"] == "gpus"
    [[wait]] = [unit["pending"] for unit in told["units"] if unit["unit"] == "mig-layout"]
    assert wait["reason"] == "Busy"
    assert instances(host) == before

    site.write("held.json", {"bcd_devices_assignments": []})
    played = site.play("bettercompute.bcd.converge", extra=("-e", "@held.json"), variables=report)
    assert played.rc == 0, played.out
    assert instances(host) == [["1g.10gb"] * 7] * 2


def test_a_host_that_cannot_be_probed_does_not_block_the_others(site: Fleet) -> None:
    """Ansible ends a run where all hosts of a play are lost, and this play may have but one."""
    site.simulate(node=PROFILES["vm"], away=PROFILES["vm"])
    put_down(site.host("away-01"))
    document = gpu_fleet("all-1g.10gb")
    document["pools"][0]["hosts"] = {"away-01": {}}
    document["pools"][1] = pool("none", hosts={"node-01": {}}, policy={"kernelModules": {"load": ["tun"]}})
    site.write("fleet.json", document)
    site.sources.append("fleet.json")
    ran = site.converge()
    assert ran.played.rc == 4
    assert ran.recap("node-01") == {"ok": 1, "changed": 1}
    assert ran.events["stats"]["away-01"]["unreachable"] == 1
