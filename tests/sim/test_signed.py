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
from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.host_run import HostRun
from tests.sim.tree import PROFILES

newest_core = pytest.mark.newest_core
HOST = "one-01"
CONFIG = "/etc/bcd/config.toml"
MEMORY = "/var/lib/bcd-hostconfig/helper-intent.json"
SECTION = {"kernel-modules": {"load": ["tun"]}, "sysctl": {"vm.swappiness": 10}}
PLANE = pki.ControlPlane()
CONVERGE, PLAN = "bettercompute.bcd.converge", "bettercompute.bcd.plan"


class Site:
    """A host whose root pins the root of PLANE."""

    def __init__(self, scratch: Path, profile: str = "debian") -> None:
        self.scratch = scratch
        kinds = [fleet.Hosts("one", PROFILES[profile])]
        self.inventory = Path(fleet.make(str(scratch / "fleet"), kinds))
        self.host = SimulatedHost(str(scratch / "fleet" / "trees" / HOST))
        self.host.run("true")  # the first entry leaves what a later one mounts upon
        self.host.write(CONFIG, PLANE.config(), 0o640)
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

    def play(self, what: Any, *arguments: str, **variables: Any) -> HostRun:
        """The same, parsed."""
        return HostRun(self.run(what, *arguments, **variables), "one")


@pytest.fixture
def site(tmp_path: Path) -> Site:
    return Site(tmp_path)


def spec(generation: int = 1, **more: Any) -> dict[str, Any]:
    return PLANE.desired_state(**{"host": SECTION, **more}, generation=generation)


@pytest.mark.matrix
@newest_core
def test_a_reboot_is_verified_against_the_signed_spec(site: Site) -> None:
    signed = spec(host={"cpu": {"isolate": "2-3"}})
    assert site.play(CONVERGE, bcd_converge_signed_spec=signed).status["reboot_required"]
    rebooted = site.run("bettercompute.bcd.reboot", bcd_converge_signed_spec=signed)
    assert rebooted.rc == 0, rebooted.out
    assert "Applying cpu, and verifying" in rebooted.err, rebooted.out
    assert "Next: nothing is left to do." in rebooted.out
    assert site.host.read("/sys/devices/system/cpu/isolated") == "2-3\n"


# -- one run with a different input on each host

INPUTS: dict[str, dict[str, Any]] = {
    "valid": {"bcd_converge_signed_spec": spec(generation=7)},
    "unsigned": {"bcd_converge_units": SECTION, "bcd_devices_assignments": []},
    "malformed": {"bcd_converge_signed_spec": "nonsense"},
    "unavailable": {"bcd_converge_signed_spec": "{{ lookup('ansible.builtin.file', '/nowhere') | from_json }}"},
}


@pytest.fixture(scope="module")
def mixed(tmp_path_factory: pytest.TempPathFactory) -> dict[str, tuple[SimulatedHost, HostRun]]:
    scratch = tmp_path_factory.mktemp("mixed")
    kinds = [fleet.Hosts(case, PROFILES["debian"]) for case in INPUTS]
    inventory = fleet.make(str(scratch), kinds, hostvars={f"{case}-01": given for case, given in INPUTS.items()})
    hosts = {case: SimulatedHost(str(scratch / f"trees/{case}-01")) for case in INPUTS}
    for host in hosts.values():
        host.write(CONFIG, PLANE.config(), 0o640)
    played = controller.playbook(str(scratch), inventory, CONVERGE, as_json=True)
    return {case: (host, HostRun(played, case)) for case, host in hosts.items()}


def test_a_signed_spec_alone_converges_a_host_in_one_task(mixed):
    host, run = mixed["valid"]
    assert run.recap == {"ok": 1, "changed": 1}, run.errors
    assert run.states == {"kernel-modules": "converged", "sysctl": "converged"}
    assert run.status["section"]["observed_generation"] == 7
    assert host.read("/proc/sys/vm/swappiness") == "10\n"


def test_unsigned_input_is_refused_when_a_signer_is_pinned(mixed):
    host, run = mixed["unsigned"]
    error = (
        "command_root_sha256 in root's config.toml requires a signed spec, but none was given. Create one with the "
        "sign_spec module and pass it as bcd_{}_signed_spec."
    )
    messages = [result["msg"] for result in run.results("fail") + run.results("_devices")]
    assert run.failed is True
    assert len(messages) > 1
    assert set(messages) == {error.format("converge"), error.format("devices")}
    assert host.changes() == []


def test_the_host_rejects_a_malformed_spec_with_a_clear_error(mixed):
    host, run = mixed["malformed"]
    assert run.failed is True
    assert host.changes() == []
    assert [error for error in run.errors if "signed_spec" not in error or "Error was" in error] == []


def test_a_host_whose_spec_is_unavailable_does_not_block_the_others(mixed):
    runs = {case: run for case, (_host, run) in mixed.items()}
    assert runs["unavailable"].recap["failures"] == 2  # once in each role
    assert runs["valid"].failed is False
    assert runs["valid"].status["section"]["state"] == "CONVERGED"


# -- holds


def hold(host: SimulatedHost, number: int = 1, **more: Any) -> dict[str, Any]:
    """An assignment of the host's first GPU."""
    (uuid, *_others) = [
        line.partition("UUID: ")[2].rstrip(")")
        for line in host.run("nvidia-smi", "-L").stdout.splitlines()
        if line.startswith("GPU ")
    ]
    return {"allocation_id": f"alloc_{number}", "binding": "BINDING_HOLD", "devices": [{"id": uuid}], **more}


@pytest.mark.matrix
@newest_core
def test_the_playbook_binds_and_releases_signed_holds(tmp_path: Path) -> None:
    site = Site(tmp_path, "h100")
    wanted = hold(site.host, env=["TOKEN=5ecret-of-the-workload"])
    first = site.run(CONVERGE, "-vvv", bcd_converge_signed_spec=spec(4, host={}, devices=[wanted]))
    (held,) = HostRun(first, "one").results("_devices")
    assert first.rc == 0, first.out
    assert held["bound"] == ["alloc_1"], first.out
    assert held["section"]["observed_generation"] == 4, first.out
    assert "5ecret-of-the-workload" not in first.out + first.err

    # A spec without devices manages no holds, and adds no task.
    assert site.play(CONVERGE, bcd_converge_signed_spec=spec(5, host={})).recap == {"ok": 1}
    assert site.host.read("/etc/cdi/bcd-alloc_1.json") is not None

    site.host.forget_calls()
    accepted = site.host.read(MEMORY)
    planned = site.play(PLAN, bcd_converge_signed_spec=spec(6, devices=[]))
    assert not planned.failed, planned.errors
    assert planned.results("._plan")[0]["registered"]["bcd_devices_plan"]["released"] == ["alloc_1"]
    assert planned.results("._plan")[0]["registered"]["bcd_plan"]["todo"] == ["kernel-modules", "sysctl"]
    assert site.host.changes() == []
    assert site.host.read(MEMORY) == accepted

    # A spec of devices alone leaves the host's configuration alone.
    gone = site.play(CONVERGE, bcd_converge_signed_spec=spec(6, host=None, devices=[]))
    assert gone.failed is False, gone.errors
    assert gone.results("_devices")[0]["released"] == ["alloc_1"], gone.errors
    assert gone.results("_section") + gone.results("_converge") == []
    assert site.host.read("/etc/cdi/bcd-alloc_1.json") is None


# -- the modules


@pytest.mark.matrix
@newest_core
def test_modules_take_a_signed_spec_from_the_defaults_of_the_action_group(site: Site, tmp_path: Path) -> None:
    """The defaults also reach modules to which they mean nothing."""
    (tmp_path / "key.pem").write_text(PLANE.worker.private_pem, encoding="utf-8")
    signing = {"node_id": "node-1", "generation": 2, "host": {}, "certificates": PLANE.worker.chain}
    play = {
        "hosts": "all",
        "gather_facts": False,
        "module_defaults": {"group/bettercompute.bcd.all": {"signed_spec": spec(), "max_disruption": "service"}},
        "tasks": [
            {"bettercompute.bcd.sysctl": {}},
            {"bettercompute.bcd.host_section": {}},
            {"bettercompute.bcd.host_info": {}},
            {
                "bettercompute.bcd.sign_spec": {**signing, "private_key": str(tmp_path / "key.pem")},
                "delegate_to": "localhost",
                "check_mode": True,
            },
        ],
    }
    book = tmp_path / "defaults.yml"
    book.write_text(json.dumps([play]), encoding="utf-8")
    ran = site.play(str(book))
    assert ran.recap == {"ok": 4, "changed": 2}, ran.errors
    assert [unit["unit"] for unit in ran.results("host_section")[0]["units"] if unit["changed"]] == ["kernel-modules"]
    assert site.host.read("/proc/sys/vm/swappiness") == "10\n"
    assert ran.results("sign_spec")[0]["root_sha256"] == PLANE.root.digest


# -- signing, by Ansible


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
    played = site.run(tasks, "-vvvv", "--diff", as_json=False, spec_generation=4)
    assert played.rc == 0, played.out
    shown = played.out + played.err
    assert [line for line in PLANE.worker.private_pem.splitlines()[1:-1] if line in shown] == []
    assert base64.b64decode(json.loads(site.host.read(MEMORY) or "")["envelope"]["body"]).startswith(b'{"generation":4')


@newest_core
def test_an_unusable_key_is_not_shown(site: Site) -> None:
    pem = PLANE.worker.private_pem
    # Ansible shows the line of a playbook that has a failed task's value, so the keys are variables.
    keys = {"headless": pem.partition("\n")[2], "mislabelled": pem.replace("PRIVATE", "PUBLIC")}
    options = {"node_id": "a", "generation": 1, "host": {}, "certificates": PLANE.worker.chain}
    common = {"delegate_to": "localhost", "ignore_errors": True}
    tasks = [{"bettercompute.bcd.sign_spec": {**options, "private_key": f"{{{{ {key} }}}}"}, **common} for key in keys]
    played = site.run(tasks, "-vvvv", as_json=False, **keys)
    shown = played.out + played.err
    assert "private_key is neither a PEM key" in shown
    assert "private_key is not an unencrypted PEM" in shown
    assert [line for line in pem.splitlines()[1:-1] if line in shown] == []
