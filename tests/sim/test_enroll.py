# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The enroll playbook on a simulated host: installation, repeated runs and invalid input.

The molecule scenarios repeat each role and remove the services, and tests/real/systemd runs them.

These tests need root, because the distribution's own programs create the accounts and files are assigned to them.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.exit_status import PROGRESSING
from tests.pki import ControlPlane
from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.host_run import HostRun
from tests.sim.marks import with_accounts
from tests.sim.tree import PROFILES

# CI enrolls a real host, in tests/real/systemd.
pytestmark = [pytest.mark.matrix, with_accounts]
newest_core = pytest.mark.newest_core  # what no version of Ansible has a part in
HOST = "one-01"
ENROLL = "bettercompute.bcd.enroll"
PYTHON = "/.sim/venv/bin/python"  # has cryptography, as a host's own Python would have by its package
CONFIG, RECORD = "/etc/bcd/config.toml", "/var/lib/bcd-hostconfig/join-record.json"
LOCK = "var/lib/bcd-hostconfig/lock"
HEADER = (
    "# Kept by bettercompute.bcd (host_config): root's own values stay until it is given others, comments do not.\n"
)
UNITS = "/etc/systemd/system"
PLANE = ControlPlane()
NODE = "node-7"
KEYS = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIMadeUpForThisTestAndOfNoUseAnywhereElse000 made-up"]


class Site:
    """One host, and what its tree holds."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        controller.freeze(str(scratch))  # the program is another one as soon as somebody edits its code
        self.inventory = fleet.make(str(scratch / "fleet"), [fleet.Hosts("one", PROFILES["debian"])])
        self.host = SimulatedHost(str(scratch / "fleet" / "trees" / HOST))
        self.host.run("true")  # the first entry leaves what a later one mounts upon
        self.output = ""

    def enroll(self, *arguments: str, playbook: str = ENROLL, **variables: Any) -> int:
        """Run the playbook, and return how many tasks changed the host."""
        given = json.dumps({"bcd_program_python": PYTHON, **variables})
        played = controller.playbook(str(self.scratch), self.inventory, playbook, *arguments, "-e", given, as_json=True)
        self.output = played.out + played.err
        assert played.rc == 0, self.output
        return HostRun(played, "one").recap.get("changed", 0)

    def read(self, name: str) -> str:
        """A file that is there."""
        found = self.host.read(name)
        assert found is not None, name
        return found

    def path(self, name: str) -> Path:
        return Path(self.host.tree) / name.lstrip("/")

    def owner(self, name: str) -> tuple[int, str, str]:
        """The mode, owner and group of a path, by the tree's own names."""
        mode, owner, group = self.host.run("stat", "-c", "%a %U %G", name).stdout.split()
        return int(mode, 8), owner, group

    def files(self) -> dict[str, bytes | str]:
        """Every file that the playbook could have a hand in; not the lock, which says who had it last."""
        found: dict[str, bytes | str] = {}
        for place in ("etc", "usr/lib/bcd", "usr/local/sbin", "var/lib", "run/bcd"):
            for path in sorted(self.path(place).rglob("*")):
                name = str(path.relative_to(self.host.tree))
                found[name] = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else ""
        return {name: content for name, content in found.items() if name != LOCK and not name.startswith("var/lib/sim")}


PINS: dict[str, Any] = {"bcd_config_command_roots": [PLANE.root.digest], "bcd_config_join_pin": PLANE.join.pin}
JOIN_RECORD = PLANE.join_response(NODE, 1, [PLANE.root])
CLUSTER = f"https://10.0.0.1:6443#sha256:{'c' * 64}"
PROXY = "http://" + "bcd:open-sesame@proxy.example:3128"
NO_SERVICES: dict[str, Any] = {"bcd_enroll_agent": False, "bcd_enroll_helper": False}


def test_check_mode_on_a_bare_host_reports_every_step_and_changes_nothing(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.path("/usr/lib/bcd").rmdir()
    before = site.files()
    planned = site.enroll(
        "--check",
        "--diff",
        **PINS,
        bcd_config_join_record=JOIN_RECORD,
        bcd_config_authorized_keys=KEYS,
        bcd_config_members=["root"],
    )
    assert site.files() == before
    assert planned >= 6


HELPER = f"{UNITS}/bcd-helper.socket"


def test_a_plain_run_installs_no_helper_and_the_doctor_finds_no_fault_in_that(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.enroll()
    assert not site.path(HELPER).exists()
    assert site.path(f"{UNITS}/bcd-agent.timer").exists()
    site.enroll(playbook="bettercompute.bcd.doctor")


@pytest.mark.parametrize(
    "given",
    [
        {"bcd_config_authorized_keys": KEYS},
        {"bcd_config_members": "root"},
        PINS,
        {"bcd_enroll_helper": True},
        {"bcd_helper_state": "present"},
    ],
    ids=lambda given: next(iter(given)),
)
def test_the_helper_is_installed_for_a_key_a_member_a_pin_or_on_request(tmp_path: Path, given: dict[str, Any]) -> None:
    site = Site(tmp_path)
    site.enroll(**given, bcd_enroll_agent=False)
    assert site.path(HELPER).exists()


def test_a_plain_run_upgrades_a_helper_that_is_there(tmp_path: Path) -> None:
    site = Site(tmp_path)
    site.path(HELPER).write_text("# an earlier release\n")
    site.enroll(bcd_enroll_agent=False)
    assert "[Socket]" in site.read(HELPER)


# -- an enrolled host


@pytest.fixture(scope="module")
def enrolled(tmp_path_factory: pytest.TempPathFactory) -> Site:
    """Keys and accounts are strings, as lookups return them."""
    site = Site(tmp_path_factory.mktemp("enrolled"))
    site.enroll(
        "--diff",
        **PINS,
        bcd_config_join_record=JOIN_RECORD,
        bcd_config_allowed_clusters=[CLUSTER],
        bcd_config_allowed_sources=["vendor"],
        bcd_config_proxy=PROXY,
        bcd_config_no_proxy=["a.example", ".b.example"],
        bcd_config_authorized_keys=f"{KEYS[0]}\r\n\n{KEYS[0]} too\n",
        bcd_config_members="root",
    )
    return site


@pytest.fixture
def site(enrolled: Site, tmp_path: Path) -> Site:
    """A copy of the enrolled host, for a test to change."""
    site = Site(tmp_path)
    shutil.rmtree(site.host.tree)
    subprocess.run(["cp", "--archive", enrolled.host.tree, site.host.tree], check=True)  # with its owners
    site.host.forget_calls()
    return site


def test_the_configuration_and_the_join_record_are_written(enrolled: Site) -> None:
    assert enrolled.read(CONFIG) == (
        f'{HEADER}command_root_sha256 = "{PLANE.root.digest}"\njoin_signing_key_pin = "{PLANE.join.pin}"\n'
        f'\n[kubernetes]\nallowed_clusters = "{CLUSTER}"\n\n[packages]\nallowed_sources = "vendor"\n'
    )
    assert enrolled.owner("/etc/bcd") == (0o750, "root", "bcd")
    assert enrolled.owner(CONFIG) == (0o640, "root", "bcd")
    assert json.loads(enrolled.read(RECORD)) == JOIN_RECORD
    assert enrolled.owner(RECORD) == (0o600, "root", "root")


def test_the_proxy_is_stored_for_root_alone(enrolled: Site) -> None:
    assert "open-sesame" not in enrolled.output
    assert enrolled.read("/etc/bcd/proxy.env").endswith(f"https_proxy={PROXY}\nno_proxy=a.example,.b.example\n")
    assert enrolled.owner("/etc/bcd/proxy.env") == (0o600, "root", "root")


def test_the_account_logs_in_with_keys_that_only_root_can_change(enrolled: Site) -> None:
    _name, password, _uid, _gid, _comment, home, shell = account(enrolled)
    assert password == "x"
    assert shadow(enrolled) == "*"
    assert home == "/var/lib/bcd"
    assert shell == "/bin/sh"
    assert enrolled.owner("/var/lib/bcd") == (0o750, "root", "bcd")
    assert enrolled.owner("/var/lib/bcd/.ssh") == (0o750, "root", "bcd")
    assert enrolled.owner("/var/lib/bcd/.ssh/authorized_keys") == (0o640, "root", "bcd")
    assert enrolled.owner("/var/lib/bcd/.ansible") == (0o700, "bcd", "bcd")


def test_keys_and_accounts_may_be_strings(enrolled: Site) -> None:
    assert enrolled.read("/var/lib/bcd/.ssh/authorized_keys") == f"{KEYS[0]}\n{KEYS[0]} too\n"
    assert "root" in group(enrolled)[3].split(",")


def test_the_helper_and_the_agent_are_started(enrolled: Site) -> None:
    for unit in ("bcd-helper.socket", "bcd-agent.timer"):
        assert enrolled.host.run("systemctl", "is-enabled", unit).stdout.strip() == "enabled"
        assert enrolled.host.run("systemctl", "is-active", unit).stdout.strip() == "active"


def test_the_agent_is_retried_and_has_the_sandbox_of_the_helper(enrolled: Site) -> None:
    service = enrolled.read(f"{UNITS}/bcd-agent.service").splitlines()
    wanted = ["ExecStart=/usr/local/sbin/bcd agent", f"RestartForceExitStatus={PROGRESSING}", "RestartSec=30"]
    assert [line for line in wanted if line not in service] == []
    # Before systemd 256 a oneshot with RestartForceExitStatus is no unit at all.
    assert [line for line in service if line.startswith("Type=")] == ["Type=exec"]
    sandbox = (Path(controller.CHECKOUT) / "roles/bcd_helper/files/sandbox.conf").read_text(encoding="utf-8")
    assert [line for line in sandbox.splitlines() if line not in service] == []


@newest_core
def test_enrolling_again_keeps_omitted_values_and_finishes_a_killed_run(site: Site) -> None:
    """The run was killed after it wrote the unit files and before systemd loaded them."""
    kept = site.files()
    units = ("bcd-helper.socket", "bcd-helper.service", "bcd-agent.timer", "bcd-agent.service")
    texts = {unit: site.read(f"{UNITS}/{unit}") for unit in units}
    for unit in units:
        site.path(f"{UNITS}/{unit}").write_text(f"{texts[unit]}# of before\n")
    site.host.run("systemctl", "daemon-reload")
    site.host.run("systemctl", "show", *units)
    for unit in units:
        site.path(f"{UNITS}/{unit}").write_text(texts[unit])
    known = ("systemctl", "show", "--value", "--property=NeedDaemonReload", *units)
    assert site.host.run(*known).stdout.split() == ["yes"] * 4
    assert site.enroll(bcd_config_authorized_keys=None) == 1  # the socket restarts; the reload is enough for a timer
    assert site.host.run(*known).stdout.split() == ["no"] * 4
    assert site.files() == kept


@newest_core
def test_a_newly_installed_program_restarts_the_helper(site: Site) -> None:
    """A running helper keeps its old code until then."""
    site.host.remove("/usr/local/sbin/bcd")
    (site.scratch / "helper.yml").write_text(
        "[{hosts: all, gather_facts: false, roles: [bettercompute.bcd.bcd_helper]}]"
    )
    site.enroll(playbook="helper.yml")
    restarts = [call[1:] for call in site.host.calls("systemctl") if "restart" in call]
    assert restarts == [["restart", "bcd-helper.socket"]]


@newest_core
def test_empty_values_remove_pins_and_keys(site: Site) -> None:
    empty = {"bcd_config_command_roots": [], "bcd_config_host_units": False, "bcd_config_authorized_keys": []}
    given = {**NO_SERVICES, **empty, "bcd_config_kubelet_root_dir": "/k", "bcd_program_python": PYTHON}
    played = controller.playbook(str(site.scratch), site.inventory, ENROLL, "-e", json.dumps(given))
    # ansible-core 2.22 hides a password wherever it appears, and the account's is "*".
    assert played.rc == 0, played.out
    assert "PLAY RECAP ***" in played.out, played.out
    config = site.read(CONFIG)
    assert "command_root_sha256" not in config
    assert "[host]\nunits = false\n" in config
    assert '[kubelet]\nroot_dir = "/k"\n' in config
    assert account(site)[6] == "/bin/false"
    assert site.host.read("/var/lib/bcd/.ssh/authorized_keys") is None
    assert site.host.calls("systemctl") == []


# -- one run with a different invalid input on each host

NO_LIBRARY = {"bcd_config_python": "/bin/false", "bcd_config_cryptography_package": "no-such-package"}
NEEDS_LIBRARY = "require the cryptography library to verify signatures"
INVALID: dict[str, tuple[dict[str, Any], str]] = {
    "record": ({**PINS, "bcd_config_join_record": ControlPlane().join_response(NODE)}, "join record"),
    "key": ({"bcd_config_authorized_keys": ["~/.ssh/id_ed25519.pub"]}, "not its path"),
    "new-pins": ({**PINS, **NO_LIBRARY}, NEEDS_LIBRARY),
    "old-pins": (NO_LIBRARY, NEEDS_LIBRARY),
    "member": ({"bcd_config_members": ["nobody-of-that-name"]}, "One or more items failed"),
    "state": ({"bcd_helper_state": "gone"}, "bcd_helper_state"),
    "taken": ({}, "/usr/local/sbin/bcd exists and is not managed by bcd. Move it away"),
}


@pytest.fixture(scope="module")
def refused(tmp_path_factory: pytest.TempPathFactory) -> dict[str, tuple[SimulatedHost, HostRun]]:
    scratch = tmp_path_factory.mktemp("refused")
    hostvars = {f"{case}-01": {"bcd_program_python": PYTHON, **given} for case, (given, _error) in INVALID.items()}
    inventory = fleet.make(str(scratch), [fleet.Hosts(case, PROFILES["debian"]) for case in INVALID], hostvars=hostvars)
    hosts = {case: SimulatedHost(str(scratch / f"trees/{case}-01")) for case in INVALID}
    hosts["old-pins"].write(CONFIG, PLANE.config(), 0o640)
    hosts["taken"].write("/usr/local/sbin/bcd", "#!/bin/sh\n", 0o755)
    played = controller.playbook(str(scratch), inventory, ENROLL, as_json=True)
    return {case: (host, HostRun(played, case)) for case, host in hosts.items()}


@newest_core
@pytest.mark.parametrize("case", INVALID)
def test_invalid_input_fails_its_host_with_the_reason(refused, case):
    _host, run = refused[case]
    assert run.failed
    assert INVALID[case][1] in run.errors[-1]


@newest_core
@pytest.mark.parametrize("case", ["record", "key", "new-pins"])
def test_invalid_input_leaves_no_identity_on_the_host(refused, case):
    host, _run = refused[case]
    assert host.changes() == []
    assert host.read(CONFIG) is None
    assert host.read(RECORD) is None
    assert "bcd:" not in host.read("/etc/passwd") + host.read("/etc/group")


@newest_core
def test_a_member_that_does_not_exist_is_not_created(refused):
    host, run = refused["member"]
    assert run.tasks[-1]["action"] == "ansible.builtin.getent"
    assert "nobody-of-that-name" not in host.read("/etc/passwd")


def account(site: Site) -> list[str]:
    return entry(site, "/etc/passwd")


def group(site: Site) -> list[str]:
    return entry(site, "/etc/group")


def shadow(site: Site) -> str:
    return entry(site, "/etc/shadow")[1]


def entry(site: Site, path: str) -> list[str]:
    """The fields of what a database has of bcd."""
    [found] = [line.split(":") for line in site.read(path).splitlines() if line.startswith("bcd:")]
    return found
