# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A FleetConfig whose `when` tests discovered labels, through the playbooks, the role and a user's own tasks."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller, helper_socket
from tests.sim.few_hosts import build, of_task, put_down, waiting
from tests.sim.marks import in_namespace, with_accounts
from tests.sim.tree import PROFILES

pytestmark = in_namespace

SYSCTL_FILE = "/etc/sysctl.d/90-bcd.conf"
# The setting uses the labels, so reading the profile must not render it.
ON_AMD = {"sysctl": {"vm.swappiness": "{{ bcd_fleet_labels.swap }}", "when": "cpu.vendor == 'amd'"}}


class Site:
    """Hosts by simulator profile, all in one pool."""

    def __init__(self, scratch, config, kinds, variables=None, policy=None):
        self.fleet = build(scratch, dict.fromkeys(kinds), {name: PROFILES[kinds[name]] for name in kinds}, variables)
        self.host, self.scratch = self.fleet.host, scratch
        pool = {"name": "a", "site": "fra", "class": "c", "profile": "p", "labels": {"swap": 7}, "policy": policy or {}}
        document = {
            "plugin": "bettercompute.bcd.fleet",
            "version": 1,
            "profiles": [{"name": "p", "hostConfig": config}],
            "pools": [{**pool, "hosts": {f"{name}-01": {} for name in kinds}}],
        }
        (scratch / "fleet.yml").write_text(json.dumps(document), encoding="utf-8")

    def play(self, book, *arguments, **more):
        if isinstance(book, dict):
            (self.scratch / "site.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, **book}]))
        name = str(self.scratch / "site.yml") if isinstance(book, dict) else f"bettercompute.bcd.{book}"
        sources = (self.fleet.inventory, name, "-i", str(self.scratch / "fleet.yml"))
        return controller.playbook(str(self.scratch), *sources, *arguments, as_json=True, **more)


def failures(played):
    failed = [event for event in played.events()["tasks"] if event["status"] == "failed"]
    return {event["host"]: " ".join(event["result"]["msg"].split()) for event in failed}


def test_converge_discovers_only_where_needed_and_a_failed_discovery_removes_nothing(tmp_path):
    variables = {"typed": {"bcd_labels": {"cpu.vendor": "amd"}}}
    site = Site(tmp_path, ON_AMD, {"amd": "amd", "typed": "debian"}, variables)
    cache = {"ANSIBLE_CACHE_PLUGIN": "jsonfile", "ANSIBLE_CACHE_PLUGIN_CONNECTION": str(tmp_path / "cache")}
    played = site.play("converge", variables=cache)
    assert played.rc == 0, played.out
    assert [site.host(name).read("/proc/sys/vm/swappiness") for name in ("amd", "typed")] == ["7\n", "7\n"]
    discovered = [
        "bcd" in of_task(played, "Converge the host", host)[0]["ansible_facts"] for host in ("amd-01", "typed-01")
    ]
    assert discovered == [True, False]

    # The cache has the labels of the first run.
    own = {
        "tasks": [
            {"bettercompute.bcd.host_section": {"units": "{{ bcd_converge_units | default({}) }}"}},
        ]
    }
    played = site.play(own, "--limit", "amd-01,typed-01", variables=cache)
    assert list(failures(played)) == ["amd-01"]
    assert "register: bcd_discovery" in failures(played)["amd-01"]
    site.host("amd").fault({"read": "/proc/cpuinfo", "do": "EIO"})
    played = site.play("converge", "--limit", "amd-01", variables=cache)
    assert "/proc/cpuinfo" in failures(played)["amd-01"]
    assert site.host("amd").read(SYSCTL_FILE)


@pytest.mark.matrix
@with_accounts
def test_the_role_discovers_without_sudo_and_after_ansible_has_validated_its_arguments(tmp_path):
    site = Site(tmp_path, ON_AMD, {"amd": "amd"}, {"amd": {"sim_account": helper_socket.MEMBER}})
    show = {"name": "show", "ansible.builtin.debug": {"msg": "{{ hostvars['amd-01'].bcd_fleet_labels }}"}}
    with site.host("amd").helper():
        played = site.play({"roles": ["bettercompute.bcd.bcd_converge"], "tasks": [show]}, "--check")
    assert played.rc == 0, played.out
    assert played.events()["stats"]["amd-01"]["changed"] == 1
    assert of_task(played, "show", "amd-01")[0]["msg"].items() >= {"cpu.vendor": "amd", "swap": 7}.items()
    assert site.host("amd").changes() == []


@pytest.mark.matrix
@pytest.mark.newest_core
def test_plan_reboot_and_rollout_see_the_labels_and_report_an_unreachable_host(tmp_path):
    config = {**ON_AMD, "cpu": {"isolate": "2-3", "when": "os.family == debian"}}
    site = Site(tmp_path, config, {"amd": "amd", "gone": "amd"})
    put_down(site.host("gone"))
    played = site.play("plan")
    assert of_task(played, "device holds", "gone-01")[0]["registered"]["bcd_plan"]["skipped"]  # it is not tried twice
    assert list(failures(played)) == ["gone-01"]
    hosts = site.fleet.report()["hosts"]
    assert hosts["gone-01"]["state"] == "unreachable"
    assert [unit["unit"] for unit in hosts["amd-01"]["units"]] == ["sysctl", "cpu"]
    site.play("converge", "--limit", "amd-01", "--tags", "cpu")
    assert list(waiting(site.host("amd"))) == ["cpu"]
    played = site.play("reboot", "--limit", "amd-01", "-e", "bcd_reboot_max_unavailable=2")
    assert played.rc == 0, played.out
    assert "amd-01: Not converged: sysctl." in played.out
    played = site.play("rollout", "--limit", "amd-01", "-e", "bcd_rollout_max_unavailable=2")
    assert played.rc == 0, played.out
    assert site.host("amd").read("/proc/sys/vm/swappiness") == "7\n", played.out


@pytest.mark.matrix
@pytest.mark.newest_core
def test_the_mig_gate_holds_for_a_layout_that_depends_on_a_label(tmp_path):
    when = "gpu.product == NVIDIA-H100-80GB-HBM3"
    config = {"mig-layout": {"from": "pool", "when": when}}
    site = Site(tmp_path, config, {"gpu": "h100"}, policy={"migLayout": "all-1g.10gb"})
    with site.host("gpu").gpus() as gpus:
        gpus.occupy(0, pid=4242)
    played = site.play("converge")
    assert played.rc == 2, played.out
    assert "is waiting for GPU 0 (process 4242" in of_task(played, "Fail the host", "gpu-01")[-1]["msg"]


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_the_tasks_after_the_role_see_its_labels_even_if_it_failed(tmp_path):
    variables = {"refused": {"bcd_converge_overrides": {"sysctl": {"kernel.core_pattern": "|/x"}}}}
    site = Site(tmp_path, ON_AMD, {"amd": "amd", "refused": "amd"}, variables)
    role = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}}
    vendors = "{{ bcd_fleet_labels['cpu.vendor'] }} {{ ansible_facts.bcd_discovery.ansible_facts.bcd.labels['os.id'] }}"
    show = {"name": "Show", "ansible.builtin.debug": {"msg": vendors}}
    played = site.play({"tasks": [{"block": [role], "always": [show]}]})
    assert list(failures(played)) == ["refused-01"], failures(played)
    assert [of_task(played, "Show", host)[0]["msg"] for host in ("amd-01", "refused-01")] == ["amd debian"] * 2
