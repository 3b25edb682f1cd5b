# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Signed specs through the real playbooks, roles and modules, on simulated hosts with a pinned signer."""

from __future__ import annotations

import base64
import json
from pathlib import Path
from typing import Any

import pytest

from tests import pki
from tests.sim import controller, fleet, test_role_secrets
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace
from tests.sim.test_role_converge import HOST, Ran, states
from tests.sim.tree import PROFILES

newest_core = pytest.mark.newest_core
FAILED = (2, 8)  # the latter of core 2.16, where a play is ended after a host has failed
CONFIG = "/etc/bcd/config.toml"
MEMORY = "/var/lib/bcd-hostconfig/helper-intent.json"
SYSCTL_FILE = "/etc/sysctl.d/90-bcd.conf"
SECTION = {"kernel-modules": {"load": ["tun"]}, "sysctl": {"vm.swappiness": 10}}
PLANE = pki.ControlPlane()
CONVERGE, PLAN = "bettercompute.bcd.converge", "bettercompute.bcd.plan"


class Site:
    """A host whose root pins the root of PLANE, unless its `config` says otherwise."""

    def __init__(self, scratch: Path, profile: str = "debian", config: str | None = None) -> None:
        self.scratch = scratch
        kinds = [fleet.Hosts("one", PROFILES[profile])]
        self.inventory = Path(fleet.make(str(scratch / "fleet"), kinds))
        self.host = SimulatedHost(str(scratch / "fleet" / "trees" / HOST))
        self.host.run("true")  # the first entry leaves what a later one mounts upon
        self.host.write(CONFIG, PLANE.config() if config is None else config, 0o640)
        self.host.forget_calls()

    def run(self, what: Any, *arguments: str, as_json: bool = True, **variables: Any) -> controller.Played:
        """Run a playbook by its name, or tasks, with the variables of the host, which may be template text."""
        inventory = json.loads(self.inventory.read_text("utf-8"))
        host = inventory["all"]["children"]["one"]["hosts"][HOST]
        inventory["all"]["children"]["one"]["hosts"][HOST] = {
            **{name: value for name, value in host.items() if not name.startswith("bcd_")},
            **variables,
        }
        self.inventory.write_text(json.dumps(inventory), encoding="utf-8")
        book = what
        if not isinstance(what, str):
            book = str(self.scratch / "play.yml")
            play = {"hosts": "all", "gather_facts": False, "tasks": what}
            Path(book).write_text(json.dumps([play]), encoding="utf-8")
        return controller.playbook(str(self.scratch), str(self.inventory), book, *arguments, as_json=as_json)

    def play(self, what: Any, *arguments: str, **variables: Any) -> Ran:
        """The same, as what it left."""
        return Ran(self.run(what, *arguments, **variables))

    def module(self, name: str, *arguments: str, **options: Any) -> dict[str, Any]:
        """The result of one module."""
        task = {f"bettercompute.bcd.{name}": options, "ignore_errors": True}
        (result,) = self.play([task], *arguments).results(f".{name}")
        return result


@pytest.fixture
def site(tmp_path: Path) -> Site:
    return Site(tmp_path)


def spec(generation: int = 1, **more: Any) -> dict[str, Any]:
    return PLANE.desired_state(**{"host": SECTION, **more}, generation=generation)


@pytest.mark.quick
def test_a_signed_spec_alone_converges_a_host_and_the_second_run_costs_one_task(site: Site) -> None:
    signed = spec(generation=7)
    first = site.play(CONVERGE, bcd_converge_signed_spec=signed)
    assert (first.rc, first.recap) == (0, {"ok": 1, "changed": 1}), first.text
    assert states(first.status) == {"kernel-modules": "converged", "sysctl": "converged"}
    assert first.status["section"]["observed_generation"] == 7
    assert site.host.read("/proc/sys/vm/swappiness") == "10\n"
    second = site.play(CONVERGE, bcd_converge_signed_spec=signed)
    assert (second.rc, second.recap) == (0, {"ok": 1}), second.text


def test_check_mode_plans_a_signed_spec_and_stores_nothing(site: Site) -> None:
    checked = site.play(CONVERGE, "--check", "--diff", bcd_converge_signed_spec=spec(generation=7))
    assert (checked.rc, checked.recap) == (0, {"ok": 1, "changed": 1}), checked.text
    assert [unit["changed"] for unit in checked.status["units"]] == [True, True]
    assert (site.host.changes(), site.host.read(MEMORY)) == ([], None)
    older = site.play(CONVERGE, bcd_converge_signed_spec=spec(generation=6))
    assert (older.rc, older.recap) == (0, {"ok": 1, "changed": 1}), older.text
    refused = site.play(CONVERGE, "--check", bcd_converge_signed_spec=spec(generation=5))
    assert (refused.rc in FAILED, "Rollbacks are refused" in refused.text) == (True, True)


def test_tasks_mode_applies_a_signed_spec_with_one_task_per_unit(site: Site) -> None:
    first = site.play(CONVERGE, "-e", "bcd_converge_mode=tasks", bcd_converge_signed_spec=spec(generation=7))
    assert (first.rc, first.recap) == (0, {"ok": 4, "changed": 1}), first.text
    assert states(first.status) == {"kernel-modules": "converged", "sysctl": "converged"}
    assert first.status["section"]["observed_generation"] == 7
    second = site.play(CONVERGE, "-e", "bcd_converge_mode=tasks", bcd_converge_signed_spec=spec(generation=7))
    assert (second.rc, second.recap) == (0, {"ok": 3}), second.text


@pytest.mark.parametrize("how", ["single", "tasks"])
def test_unsigned_input_is_refused_when_a_signer_is_pinned(site: Site, how: str) -> None:
    before = site.host.changes()
    ran = site.play(CONVERGE, "-e", f"bcd_converge_mode={how}", bcd_converge_units=SECTION, bcd_devices_assignments=[])
    assert ran.rc == 2
    said = (
        "command_root_sha256 in root's config.toml requires a signed spec, but none was given. Create one with the "
        "sign_spec module and pass it as signed_spec (bcd_converge_signed_spec in the playbooks)."
    )
    told = [result["msg"] for result in ran.results("fail") + ran.results("cdi_holds")]
    assert len(told) > 1
    assert set(told) == {said}
    assert (site.host.changes(), site.host.read(SYSCTL_FILE)) == (before, None)
    assert site.host.read("/proc/sys/vm/swappiness") == "60\n"


@newest_core
def test_the_host_rejects_a_malformed_spec_with_a_clear_error(site: Site) -> None:
    for wrong, said in (
        ({"body": "AAAA"}, "Cannot parse signed_spec: missing field signature"),
        ("nonsense", "signed_spec"),
    ):
        for how in ("single", "tasks") if isinstance(wrong, str) else ("single",):
            ran = site.play(CONVERGE, "-e", f"bcd_converge_mode={how}", bcd_converge_signed_spec=wrong)
            told = [event["result"]["msg"] for event in ran.events["tasks"] if event["status"] == "failed"]
            assert (ran.rc in FAILED, [said in message for message in told]) == (True, [True] * len(told)), ran.text
            assert [message for message in told if "Error was" in message] == []
    assert site.host.changes() == []


def test_plan_uses_the_signed_spec_and_changes_nothing(site: Site) -> None:
    ran = site.play(PLAN, bcd_converge_signed_spec=spec(generation=7))
    assert ran.rc == 0, ran.text
    report = json.loads((site.scratch / "bcd-report" / "fleet.json").read_text("utf-8"))
    assert report["hosts"][HOST]["drift"] == ["kernel-modules", "sysctl"]
    assert (site.host.changes(), site.host.read(MEMORY)) == ([], None)
    ran = site.play(PLAN, bcd_converge_units=SECTION)
    assert (ran.rc, "requires a signed spec, but none was given" in ran.text) == (2, True)


@newest_core
def test_a_reboot_is_verified_against_the_signed_spec(site: Site) -> None:
    signed = spec(host={"cpu": {"isolate": "2-3"}})
    waits = site.play(CONVERGE, bcd_converge_signed_spec=signed)
    assert "reboot the node" in waits.custom[HOST]["cpu"]
    rebooted = site.play("bettercompute.bcd.reboot", bcd_converge_signed_spec=signed)
    assert (rebooted.rc, "All units are converged." in rebooted.text) == (0, True), rebooted.text
    assert site.host.read("/sys/devices/system/cpu/isolated") == "2-3\n"


# -- holds


def hold(host: SimulatedHost, number: int = 1, **more: Any) -> dict[str, Any]:
    """An assignment of the host's first GPU."""
    (uuid, *_others) = [
        line.partition("UUID: ")[2].rstrip(")")
        for line in host.run("nvidia-smi", "-L").stdout.splitlines()
        if line.startswith("GPU ")
    ]
    return {"allocation_id": f"alloc_{number}", "binding": "BINDING_HOLD", "devices": [{"id": uuid}], **more}


@newest_core
def test_the_playbook_binds_and_releases_signed_holds(tmp_path: Path) -> None:
    site = Site(tmp_path, "h100")
    wanted = hold(site.host, env=["TOKEN=5ecret-of-the-workload"])
    signed = spec(generation=4, host={}, devices=[wanted])
    first = site.play(CONVERGE, "-vvv", bcd_converge_signed_spec=signed)
    (held,) = first.results("cdi_holds")
    assert (first.rc, held["bound"], held["section"]["observed_generation"]) == (0, ["alloc_1"], 4), first.text
    assert "5ecret-of-the-workload" not in first.text
    assert site.host.read("/etc/cdi/bcd-alloc_1.json") is not None
    second = site.play(CONVERGE, bcd_converge_signed_spec=signed)
    assert (second.results("cdi_holds")[0]["kept"], second.recap) == (["alloc_1"], {"ok": 2})
    # Of devices alone: the host's configuration is not touched, nor planned.
    alone = spec(generation=5, host=None, devices=[])
    planned = site.play(PLAN, bcd_converge_signed_spec=alone)
    assert (planned.rc, planned.results("cdi_holds")[0]["released"]) == (0, ["alloc_1"]), planned.text
    for how in ("single", "tasks"):
        gone = site.play(CONVERGE, "--check", "-e", f"bcd_converge_mode={how}", bcd_converge_signed_spec=alone)
        assert (gone.rc, gone.results("cdi_holds")[0]["released"]) == (0, ["alloc_1"]), gone.text
        assert [result for result in gone.results("host_section") if "units" in result] == []
    gone = site.play(CONVERGE, bcd_converge_signed_spec=alone)
    assert (gone.rc, gone.results("cdi_holds")[0]["released"]) == (0, ["alloc_1"]), gone.text
    assert site.host.read("/etc/cdi/bcd-alloc_1.json") is None


def test_a_spec_without_devices_manages_no_holds_and_adds_no_task(tmp_path: Path) -> None:
    site = Site(tmp_path, "h100")
    wanted = hold(site.host)
    site.play(CONVERGE, bcd_converge_signed_spec=spec(1, host={}, devices=[wanted]))
    ran = site.play(CONVERGE, bcd_converge_signed_spec=spec(2, host={}))
    assert (ran.rc, ran.recap) == (0, {"ok": 1}), ran.text
    assert site.host.read("/etc/cdi/bcd-alloc_1.json") is not None
    beside = site.play(CONVERGE, bcd_converge_signed_spec=spec(2, host={}), bcd_devices_assignments=[])
    (refused,) = beside.results("cdi_holds")
    assert "The signed spec has no devices section, so it manages no holds" in refused["msg"]
    site.host.forget_calls()
    other = {**wanted, "env": ["A=1"]}
    signed = spec(3, host={}, devices=[wanted])
    beside = site.play(CONVERGE, bcd_converge_signed_spec=signed, bcd_devices_assignments=[other])
    (refused,) = beside.results("cdi_holds")
    assert (beside.rc, refused["reason"]) == (2, "Refused")
    assert "assignments differs from the devices in the signed spec" in refused["msg"]
    assert [change for change in site.host.changes() if " /etc/" in change or " /run/" in change] == []


# -- the modules


@newest_core
def test_a_unit_module_takes_its_settings_from_the_signed_spec(site: Site) -> None:
    assert site.module("sysctl", signed_spec=spec(1))["changed"] is True
    assert site.host.read("/proc/sys/vm/swappiness") == "10\n"
    assert site.module("sysctl", signed_spec=spec(1), values={"vm.swappiness": 10})["changed"] is False
    site.host.forget_calls()
    for options, said in (
        ({"values": {"vm.swappiness": 20}}, "vm.swappiness is 20 in the options but 10 in the signed spec"),
        ({"state": "absent"}, "Cannot remove sysctl: the signed spec includes it"),
    ):
        result = site.module("sysctl", signed_spec=spec(1), **options)
        assert (result["reason"], said in result["msg"]) == ("Refused", True), result
    result = site.module("hugepages", signed_spec=spec(1), pages_2m=4)
    assert "The signed spec does not include hugepages" in result["msg"]
    assert site.module("sysctl", state="absent")["reason"] == "Refused"  # unsigned
    assert site.host.changes() == []
    without = spec(2, host={"kernel-modules": SECTION["kernel-modules"]})
    assert site.module("sysctl", "--check", signed_spec=without, state="absent")["changed"] is True
    assert site.module("sysctl", signed_spec=without, state="absent")["changed"] is True
    assert site.host.read(SYSCTL_FILE) is None


@newest_core
def test_host_intent_returns_a_verified_spec_and_stores_nothing(site: Site) -> None:
    held = {"allocation_id": "alloc_1", "binding": "BINDING_HOLD", "devices": [{"id": "GPU-1"}], "env": ["A=secret"]}
    told = site.module("host_intent", signed_spec=spec(9, devices=[held]))
    assert (told["node_id"], told["generation"], told["units"], told["changed"]) == ("node-1", 9, SECTION, False)
    assert told["devices"] == [{**held, "env": ["A=(not shown)"]}]
    assert (site.host.changes(), site.host.read(MEMORY)) == ([], None)
    alone = site.module("host_intent", signed_spec=spec(1, host=None, devices=[]))
    assert (alone["units"], alone["devices"]) == (None, [])


@newest_core
def test_action_group_defaults_work_for_every_module(site: Site, tmp_path: Path) -> None:
    """An action group's defaults reach modules to which they mean nothing."""
    (tmp_path / "key.pem").write_text(PLANE.worker.private_pem, encoding="utf-8")
    signing = {"node_id": "node-1", "generation": 2, "host": {}, "certificates": PLANE.worker.chain}
    play = {
        "hosts": "all",
        "gather_facts": False,
        "module_defaults": {"group/bettercompute.bcd.all": {"signed_spec": spec(), "max_disruption": "service"}},
        "tasks": [
            {"bettercompute.bcd.host_section": {}},
            {"bettercompute.bcd.sysctl": {}},
            {"bettercompute.bcd.host_intent": {}},
            {"bettercompute.bcd.host_info": {}},
            {
                "bettercompute.bcd.sign_spec": {**signing, "private_key": str(tmp_path / "key.pem")},
                "delegate_to": "localhost",
            },
        ],
    }
    book = tmp_path / "defaults.yml"
    book.write_text(json.dumps([play]), encoding="utf-8")
    ran = site.play(str(book))
    assert (ran.rc, ran.recap["ok"]) == (0, 5), ran.text


# -- signing, by Ansible


@pytest.mark.oldest_core
def test_a_play_signs_for_its_hosts_and_converges_them(site: Site) -> None:
    """And no output has a word of the key, however much is asked for."""
    key = site.scratch / "worker.key"
    key.write_text(PLANE.worker.private_pem, encoding="utf-8")
    (site.scratch / "chain.pem").write_text("".join(PLANE.worker.chain), encoding="utf-8")
    role = {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}
    tasks = [
        {
            "name": "Sign",
            "bettercompute.bcd.sign_spec": {
                "node_id": "{{ inventory_hostname }}",
                "generation": "{{ spec_generation }}",
                "host": SECTION,
                "private_key": "{{ lookup('ansible.builtin.file', '" + str(key) + "') }}",
                "certificates": [str(site.scratch / "chain.pem")],
            },
            "delegate_to": "localhost",
            "become": False,
            "register": "signed",
        },
        {
            "ansible.builtin.import_role": role,
            "vars": {"bcd_converge_signed_spec": "{{ signed.envelope }}"},
        },
    ]
    for arguments, changed in ((("--check",), True), ((), True), ((), False)):
        ran = site.play(tasks, *arguments, spec_generation=3)
        assert (ran.rc, ran.status["changed"]) == (0, changed), ran.text
        assert ran.results("sign_spec")[0]["root_sha256"] == PLANE.root.digest
    played = site.run(tasks, "-vvvv", "--diff", as_json=False, spec_generation=4)
    assert played.rc == 0, played.out
    shown = played.out + played.err
    assert [line for line in PLANE.worker.private_pem.splitlines()[1:-1] if line in shown] == []
    assert base64.b64decode(json.loads(site.host.read(MEMORY) or "")["envelope"]["body"]).startswith(b'{"generation":4')


@newest_core
@pytest.mark.parametrize("lost", ["first line", "nothing"])
def test_an_unusable_key_is_not_shown(site: Site, lost: str) -> None:
    pem = PLANE.worker.private_pem
    wrong = pem.partition("\n")[2] if lost == "first line" else pem.replace("PRIVATE", "PUBLIC")
    options = {"node_id": "a", "generation": 1, "host": {}, "private_key": wrong, "certificates": PLANE.worker.chain}
    task = {"bettercompute.bcd.sign_spec": options, "delegate_to": "localhost"}
    played = site.run([task], "-vvvv", as_json=False)
    shown = played.out + played.err
    error = "private_key is neither a PEM key" if lost == "first line" else "private_key is not an unencrypted PEM"
    assert (played.rc, error in shown) == (2, True), shown
    # Ansible shows the line of a playbook in which a value stands, and a key is not to stand in one.
    result = shown.partition("fatal: ")[2]
    assert [line for line in pem.splitlines()[1:-1] if line in result] == []


# -- the token of a join


@in_namespace
@pytest.mark.parametrize("how", ["single", pytest.param("tasks", marks=newest_core)])
def test_the_signed_section_names_the_token_of_its_join(tmp_path: Path, how: str) -> None:
    site = test_role_secrets.Site(tmp_path)
    site.host.write(CONFIG, PLANE.config(), 0o640)
    signed = spec(3, host=test_role_secrets.SECTION)
    first = site.role(mode=how, units=None, signed_spec=signed)
    assert (first.rc, site.lookups()) == (0, [test_role_secrets.REFERENCE]), first.text
    last = test_role_secrets.last(first)
    assert (states(last)["k8s-join"], last["section"]["observed_generation"]) == ("converged", 3)
    second = site.role(mode=how, units=None, signed_spec=signed)
    assert (second.rc, site.lookups()) == (0, [test_role_secrets.REFERENCE]), second.text
    assert second.recap == ({"ok": 1} if how == "single" else {"ok": 3})
    assert site.traces(test_role_secrets.TOKEN) == []


@in_namespace
@newest_core
def test_a_host_receives_only_the_secret_that_its_signed_spec_names(tmp_path: Path) -> None:
    """A host that was taken over asks for another, and for one where nothing can be made out."""
    site = test_role_secrets.Site(tmp_path)
    unit = site.collection / "plugins" / "module_utils" / "units" / "k8s_join" / "unit.py"
    unit.write_text(unit.read_text("utf-8").replace('settings.get("joinTokenRef")', '"vault:root"'), encoding="utf-8")
    site.host.write(CONFIG, PLANE.config(), 0o640)
    ran = site.role(units=None, signed_spec=spec(3, host=test_role_secrets.SECTION))
    assert (ran.rc, site.lookups()) == (2, [])


# -- many hosts


def test_a_host_whose_spec_is_unavailable_does_not_block_the_others(tmp_path: Path) -> None:
    kinds = [fleet.Hosts("one", PROFILES["debian"], 3)]
    inventory = Path(fleet.make(str(tmp_path / "fleet"), kinds))
    variables = json.loads(inventory.read_text("utf-8"))
    hosts = variables["all"]["children"]["one"]["hosts"]
    for name in hosts:
        host = SimulatedHost(str(tmp_path / "fleet" / "trees" / name))
        host.run("true")
        host.write(CONFIG, PLANE.config(), 0o640)
        hosts[name]["bcd_converge_signed_spec"] = spec(node_id=name)
    hosts["one-01"]["bcd_converge_signed_spec"] = "{{ lookup('ansible.builtin.file', '/nowhere') | from_json }}"
    inventory.write_text(json.dumps(variables), encoding="utf-8")
    played = controller.playbook(str(tmp_path), str(inventory), CONVERGE, as_json=True)
    stats = played.events()["stats"]
    assert {name: (told["ok"] > 0, told["failures"]) for name, told in stats.items() if name != "one-01"} == {
        "one-02": (True, 0),
        "one-03": (True, 0),
    }
    assert (played.rc in FAILED, stats["one-01"]["failures"]) == (True, 2)  # once in each role
    again = controller.playbook(str(tmp_path), str(inventory), CONVERGE, "--limit", "!one-01", as_json=True)
    assert {name: (told["ok"], told["skipped"]) for name, told in again.events()["stats"].items()} == {
        "one-02": (1, 3),
        "one-03": (1, 3),
    }
