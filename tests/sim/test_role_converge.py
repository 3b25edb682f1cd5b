# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The bcd_converge role and the host_plan and host_section modules, through ansible-playbook on simulated hosts."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.sim import controller, fleet
from tests.sim.controller import Played
from tests.sim.few_hosts import SYSCTL, build
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

newest_core = pytest.mark.newest_core
SYSCTL_FILE = "/etc/sysctl.d/90-bcd.conf"
CACHE = "/var/cache/bcd-hostconfig"
APPLIED = "/var/lib/bcd-hostconfig/applied.json"
LOAD_FILE = "/etc/modules-load.d/bcd.conf"
BRIDGED = {
    "kernel-modules": {"load": ["tun", "br_netfilter"]},
    "sysctl": {"net.bridge.bridge-nf-call-iptables": 0, "vm.swappiness": 10},
}
ISOLATED = {"cpu": {"isolate": "2-3"}}
# One refused, one waiting for a key without its module, the others converge.
MIXED = {
    "kernel-modules": {"load": ["tun"]},
    "sysctl": {"net.bridge.bridge-nf-call-iptables": 0, "vm.swappiness": 10},
    "tpu-driver": {"branch": "580"},
}
HOST = "one-01"
ROLE = {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}}
# A whole host's result after a pass that failed and changed the host.
STATUS = (
    "changed", "units", "unconverged", "todo", "removed", "removing", "secrets_needed", "reboot_required", "section",
    "state", "inventory", "msg", "reboot_now", "converge_again",
)  # fmt: skip
RECAP = ("ok", "changed", "failures", "rescued")


class Site:
    """One simulated host, and the role run on it."""

    def __init__(self, scratch: Path, profile: str = "debian", **variables: Any) -> None:
        self.scratch = scratch
        kind = fleet.Hosts("one", PROFILES[profile])
        self.inventory = fleet.make(str(scratch / "fleet"), [kind], hostvars={HOST: variables})
        self.host = SimulatedHost(str(scratch / "fleet" / "trees" / HOST))
        self.host.run("true")  # the first entry leaves what a later one mounts upon

    def role(self, units: Any = None, *arguments: str, **variables: Any) -> Ran:
        """Import the role with its variables (less the prefix) as the play's; `units` None leaves them undefined."""
        given = {f"bcd_converge_{name}": value for name, value in variables.items()}
        if units is not None:
            given["bcd_converge_units"] = units
        return self.play([ROLE], *arguments, variables=given)

    def play(self, tasks: list[Any], *arguments: str, variables: dict[str, Any] | None = None, **more: Any) -> Ran:
        """Run tasks on the host."""
        book = self.scratch / "play.yml"
        play = {"hosts": "all", "gather_facts": False, "vars": variables or {}, "tasks": tasks, **more}
        book.write_text(json.dumps([play]), encoding="utf-8")
        return Ran(controller.playbook(str(self.scratch), self.inventory, str(book), *arguments, as_json=True))

    def section(self, *arguments: str, module: str = "host_section", **options: Any) -> Ran:
        """Run one of the two modules."""
        return self.play([{f"bettercompute.bcd.{module}": options}], *arguments)

    def digest(self) -> dict[str, str]:
        """Every path of the tree with its mode and content, except the simulator's own and the cache."""
        found = {}
        for folder, folders, files in os.walk(self.host.tree):
            for name in (*folders, *files):
                path = os.path.join(folder, name)
                inside = path[len(str(self.host.tree)) :]
                if inside.startswith(("/var/log/sim", "/run/sim", "/var/lib/sim", "/.sim", CACHE)):
                    continue
                content = Path(path).read_bytes() if os.path.isfile(path) and not os.path.islink(path) else b""
                found[inside] = f"{os.lstat(path).st_mode:o} {hashlib.sha256(content).hexdigest()}"
        return found


class Ran:
    """The result of a playbook run."""

    def __init__(self, played: Played) -> None:
        self.rc = played.rc
        self.text = played.out + played.err
        self.events = played.events()

    @property
    def recap(self) -> dict[str, int]:
        stats = self.events["stats"][HOST]
        return {key: stats[key] for key in RECAP if stats[key]}

    @property
    def custom(self) -> Any:
        return self.events["custom"]["_run"]["bcd_converge_reboot_required"]

    def results(self, action: str) -> list[dict[str, Any]]:
        """Return the results of a module's tasks that were not skipped, in order."""
        events = [event for event in self.events["tasks"] if event["status"] != "skipped"]
        return [event["result"] for event in events if event["action"].endswith(action)]

    @property
    def status(self) -> dict[str, Any]:
        """The last whole-host result."""
        if plans := self.results("._plan"):
            return plans[-1]["registered"]["bcd_plan"]
        passes = [f"bettercompute.bcd.{name}" for name in ("host_plan", "host_section", "_converge")]
        found = [event["result"] for event in self.events["tasks"] if event["action"] in passes]
        last: dict[str, Any] = found[-1]
        return last


Open = Callable[..., Site]


@pytest.fixture
def site(tmp_path: Path) -> Open:
    return lambda profile="debian", **variables: Site(tmp_path, profile, **variables)


def states(status: dict[str, Any]) -> dict[str, str]:
    return {unit["unit"]: unit["state"] for unit in status["units"]}


# -- one task


@pytest.mark.quick
def test_a_first_pass_converges_and_a_second_changes_nothing(site: Open) -> None:
    one = site()
    first = one.role(BRIDGED, generation=7)
    assert first.rc == 0, first.text
    assert first.recap == {"ok": 1, "changed": 1}, first.text
    assert states(first.status) == {"kernel-modules": "converged", "sysctl": "converged"}
    assert first.status["section"]["observed_generation"] == 7
    assert first.status["inventory"]["kernel"] == "6.1.0-18-amd64"
    assert one.host.read("/proc/sys/net/bridge/bridge-nf-call-iptables") == "0\n"
    second = one.role(BRIDGED, generation=7)
    assert second.rc == 0, second.text
    assert second.recap == {"ok": 1}, second.text
    assert "inventory" not in second.status


def test_check_mode_makes_one_plan_and_changes_nothing(site: Open) -> None:
    one = site()
    before = one.digest()
    checked = one.role({**BRIDGED, **ISOLATED}, "--check", "--diff")
    assert checked.rc == 0, checked.text
    assert checked.recap == {"ok": 1, "changed": 1}, checked.text
    assert one.digest() == before
    steps = [step["action"] for unit in checked.status["units"] for step in unit["steps"]]
    assert [step for step in steps if "net.bridge.bridge-nf-call-iptables" in step and "known after" in step]
    # Callbacks take the task's own diff away; each unit's stays.
    assert SYSCTL_FILE in {entry["after_header"] for unit in checked.status["units"] for entry in unit["diff"]}
    assert checked.status["section"]["state"] == "PROGRESSING"


# -- one refused, one waiting, the others converge


def test_one_report_names_rejected_and_waiting_units_while_the_others_converge(site: Open) -> None:
    one = site()
    rescue = {"ansible.builtin.debug": {"msg": "{{ ansible_facts.bcd_converge_status | to_json }}"}}
    ran = one.play([{"block": [ROLE], "rescue": [rescue]}], variables={"bcd_converge_units": {**MIXED, **ISOLATED}})
    assert ran.rc == 0, ran.text
    assert states(ran.status) == {
        "kernel-modules": "converged",
        "sysctl": "progressing",
        "cpu": "progressing",
        "tpu-driver": "failed",
    }
    assert one.host.read("/proc/sys/vm/swappiness") == "10\n"
    (report,) = ran.results("fail")
    assert report["msg"] == ran.status["msg"] == ran.status["section"]["message"]
    assert (
        "this kernel has no net.bridge.bridge-nf-call-iptables (is the module that provides it loaded?)"
        in report["msg"]
    )
    assert "Unknown unit 'tpu-driver'" in report["msg"]
    # A failed task loses facts and statistics: the role gives them back.
    assert "reboot the node" in ran.custom[HOST]["cpu"]
    (shown,) = ran.results("debug")
    fact = json.loads(shown["msg"]) if isinstance(shown["msg"], str) else shown["msg"]
    expected = {key: ran.status[key] for key in STATUS}
    assert {**fact, "failed": True} == {**expected, "failed": True}
    assert fact["failed"] is True
    assert "ansible_facts" not in ran.status


def test_a_failure_prints_its_reason_without_the_whole_result(site: Open) -> None:
    one = site(bcd_converge_units=MIXED)
    book = one.scratch / "failing.yml"
    book.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": [ROLE]}]), encoding="utf-8")
    played = controller.playbook(str(one.scratch), one.inventory, str(book))
    assert played.rc == 2
    assert "Unknown unit 'tpu-driver'" in " ".join(played.out.replace("''", "'").split())  # YAML quotes and folds it
    assert "unconverged:" not in played.out


# -- the role's variables: each host of one run is a case

WAITING, REFUSED = {"sysctl": {"no.such_key": 1}}, {"sysctl": {"kernel.core_pattern": "|/x"}}
NESTED = "/sys/module/kvm_intel/parameters/nested"
RELOAD = {"kernel-modules": {"load": ["kvm_intel"], "options": {"kvm_intel": "nested=1"}}}
WIRE = [
    {"unit": "sysctl", "settings": '{"vm.swappiness": 10}'},
    {"unit": "kernel-modules", "settings": '{"load": ["tun"], "load": []}'},
]
NULLS = dict.fromkeys(("known", "secrets", "signed_spec", "site"), "{{ nothing }}")
# The variables of each host, without the role's prefix.
CASES: dict[str, dict[str, Any]] = {
    "strict": {"units": WAITING, "fail_on": "progressing", "mode": "single"},
    "lenient": {"units": REFUSED, "fail_on": "never"},
    "only": {"units": BRIDGED, "only": ["kernel-modules"]},
    "limited": {"units": RELOAD, "max_disruption": "none"},
    "typed": {"units": {"sysctl": {"vm.swappiness": "{{ zero }}"}}, "generation": "{{ zero + 5 }}", **NULLS},
    "wire": {"wire_units": WIRE, "fail_on": "never"},
    "listed": {"units": [SYSCTL]},
    "unset": {},
}


class Cases:
    """One run of the role on a host for each case."""

    def __init__(self, scratch: Path) -> None:
        variables = {name: {f"bcd_converge_{key}": value for key, value in own.items()} for name, own in CASES.items()}
        hosts = build(scratch, dict.fromkeys(CASES), variables=variables)
        self.host = hosts.host
        self.host("limited").run("modprobe", "kvm_intel")
        self.host("limited").write(NESTED, "N\n")
        self.host("unset").write(APPLIED, json.dumps({"version": 1, "units": SYSCTL}), 0o600)
        self.host("unset").write(SYSCTL_FILE, "vm.swappiness = 10\n")
        play = {"hosts": "all", "gather_facts": False, "vars": {"nothing": None, "zero": 0}, "tasks": [ROLE]}
        (scratch / "play.yml").write_text(json.dumps([play]), encoding="utf-8")
        self.events = controller.playbook(str(scratch), hosts.inventory, "play.yml", as_json=True).events()

    def tasks(self, name: str) -> list[dict[str, Any]]:
        return [task for task in self.events["tasks"] if task["host"] == f"{name}-01"]

    def status(self, name: str) -> dict[str, Any]:
        """Return the host's last whole-host result."""
        return [task["result"] for task in self.tasks(name) if "section" in task["result"]][-1]

    def failure(self, name: str) -> str:
        """Return why the host failed, or "" if it did not."""
        if not self.events["stats"][f"{name}-01"]["failures"]:
            return ""
        return " ".join([task for task in self.tasks(name) if task["status"] == "failed"][-1]["result"]["msg"].split())


@pytest.fixture(scope="module")
def cases(tmp_path_factory: pytest.TempPathFactory) -> Cases:
    return Cases(tmp_path_factory.mktemp("cases"))


@pytest.mark.matrix
def test_fail_on_decides_whether_a_host_fails(cases: Cases) -> None:
    """tests/unit/converge has every pair of a state and a threshold."""
    assert "no.such_key" in cases.failure("strict")
    assert cases.failure("lenient") == ""
    assert states(cases.status("lenient")) == {"sysctl": "failed"}


def test_only_applies_the_named_units_and_plans_the_rest(cases: Cases) -> None:
    host, status = cases.host("only"), cases.status("only")
    assert host.read(SYSCTL_FILE) is None
    assert host.read("/proc/sys/vm/swappiness") == "60\n"
    assert host.read(LOAD_FILE)
    assert cases.failure("only") == ""
    assert status["todo"] == ["sysctl"]
    assert status["section"]["state"] == "PROGRESSING"


def test_steps_above_max_disruption_are_deferred_and_reported(cases: Cases) -> None:
    (unit,) = cases.status("limited")["units"]
    assert [wait["reason"] for wait in unit["pending"]] == ["HeldBack"]
    assert "it needs bcd_converge_max_disruption: " in unit["pending"][0]["message"]
    assert cases.failure("limited") == ""
    assert cases.host("limited").read(NESTED) == "N\n"


def test_values_keep_their_types(cases: Cases) -> None:
    assert cases.failure("typed") == ""
    assert cases.status("typed")["section"]["observed_generation"] == 5
    assert cases.host("typed").read("/proc/sys/vm/swappiness") == "0\n"


def test_a_section_in_wire_format_is_accepted_and_validated(cases: Cases) -> None:
    assert cases.failure("wire") == ""
    assert states(cases.status("wire")) == {"kernel-modules": "failed", "sysctl": "converged"}


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("listed", 'Invalid bcd_converge_units [{"sysctl": {"vm.swappiness": 10}}]: use a mapping of unit names to'),
    ],
)
def test_an_invalid_variable_fails_the_host_before_any_change(cases: Cases, name: str, message: str) -> None:
    assert message in cases.failure(name)
    assert cases.host(name).changes() == []


def test_a_missing_section_is_an_error_and_is_not_treated_as_empty(cases: Cases) -> None:
    assert "bcd_converge_units is not defined. Set it to the host's units" in cases.failure("unset")
    assert cases.host("unset").changes() == []
    assert cases.host("unset").read(SYSCTL_FILE)


# -- the modules by themselves


@pytest.mark.matrix
@newest_core
def test_without_root_a_plan_works_and_a_pass_is_refused(site: Open) -> None:
    one = site(sim_user="admin")
    ran = one.play([{f"bettercompute.bcd.{module}": {"units": BRIDGED}} for module in ("host_plan", "host_section")])
    (plan,) = ran.results("host_plan")
    assert plan["changed"] is False
    assert plan["todo"] == ["kernel-modules", "sysctl"]
    assert ran.rc == 2
    assert one.host.changes() == []
    assert "node-unprivileged" in ran.status["msg"]


def test_only_one_source_of_a_section_is_allowed(site: Open) -> None:
    ran = site().section(units={}, wire_units=[])
    assert ran.rc == 2, ran.text
    assert "mutually exclusive" in ran.status["msg"], ran.text
