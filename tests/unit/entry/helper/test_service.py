# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper plans and applies requests as root, and writes nothing for a refused one."""

from __future__ import annotations

import itertools
import json
import os
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import request
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import service as helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client.transport import Peer
from tests.gpu.fake import GpuHost
from tests.pki import ControlPlane
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import assign, hold_host, uuids

from .helped import CONFIG, DEVICES, PEER, SECTION, UNIT, ask, stand_in, untouched

DROP_IN = "/etc/sysctl.d/90-bcd.conf"
SWAPPINESS = "/proc/sys/vm/swappiness"
OUTSIDE = "host.unit: this host's configuration is managed outside bcd ([host] units = false in root's config.toml)"
HEADER = "[host]\nunits = true\n"


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    return stand_in(
        monkeypatch, FakeHost({SWAPPINESS: "60\n", "/proc/sys/kernel/core_pattern": "core\n", CONFIG: HEADER})
    )


@pytest.fixture
def gpus(monkeypatch: pytest.MonkeyPatch) -> GpuHost:
    found = hold_host()
    found.put(CONFIG, HEADER)
    stand_in(monkeypatch, found)
    return found


# -- accepted requests


def test_a_sysctl_is_planned_again_and_applied_as_root(host: FakeHost) -> None:
    result = ask(UNIT, settings={"vm.swappiness": 10})
    assert result["unit"] == "sysctl"
    assert result["changed"] is True
    assert result["state"] == "converged"
    assert host.text(SWAPPINESS) == "10\n"
    assert "vm.swappiness = 10\n" in (host.text(DROP_IN) or "")
    assert ask(UNIT, settings={"vm.swappiness": 10})["changed"] is False


def test_check_mode_reports_the_steps_and_changes_nothing(host: FakeHost) -> None:
    result = ask(UNIT, settings={"vm.swappiness": 10}, check=True)
    assert result["changed"] is True
    assert [entry["after_header"] for entry in result["diff"]] == [SWAPPINESS, DROP_IN]
    assert untouched(host)


@pytest.mark.parametrize("check", [True, False])
def test_a_file_that_is_not_world_readable_is_not_shown(host: FakeHost, check: bool) -> None:
    host.files[DROP_IN] = File("# hunter2\n", 0o600)
    result = ask(UNIT, settings={"vm.swappiness": 10}, check=check)
    assert "hunter2" not in json.dumps(result)
    shown = next(entry for entry in result["diff"] if entry["before_header"] == f"{DROP_IN} (mode 0600)")
    assert shown["after_header"] == f"{DROP_IN} (mode 0644)"
    assert shown["before"] == "(content hidden: the file is not world-readable)\n"
    assert shown["after"] == shown["before"] + "(content changed)\n"


def test_a_removal_deletes_the_drop_in(host: FakeHost) -> None:
    ask(UNIT, settings={"vm.swappiness": 10})
    result = ask(UNIT, settings=None)
    assert result["changed"] is True
    assert result["state"] == "converged"
    assert host.text(DROP_IN) is None


def test_a_section_is_planned_and_applied_whole(host: FakeHost) -> None:
    plan = ask(SECTION, units={"sysctl": {"vm.swappiness": 10}}, plans=True)
    assert plan["todo"] == ["sysctl"]
    assert untouched(host)
    result = ask(SECTION, units={"sysctl": {"vm.swappiness": 10}}, generation=3, label="node-1")
    assert result["section"]["state"] == "CONVERGED"
    assert result["section"]["observed_generation"] == 3
    assert host.text(SWAPPINESS) == "10\n"
    assert result["ansible_stats"]["data"] == {"bcd_converge_reboot_required": {}}
    assert ask(SECTION, units={"sysctl": "absent"})["changed"] is True
    assert host.text(DROP_IN) is None


def test_host_info_returns_facts(host: FakeHost) -> None:
    facts = ask({"op": "host.info"})["ansible_facts"]["bcd"]
    assert facts["boot_id"] == "first-boot"
    assert untouched(host)


@pytest.mark.parametrize("op", ["host.status", "host.doctor"])
def test_status_and_doctor_run_as_root(host: FakeHost, op: str) -> None:
    result = ask({"op": op})
    assert result["changed"] is False
    assert "msg" not in result or "bug in bettercompute.bcd" not in result["msg"]
    assert untouched(host)


def test_holds_are_planned_from_the_vendor_spec_on_the_host(gpus: GpuHost) -> None:
    gpu = uuids(gpus)[0]
    result = ask(DEVICES, assignments=[assign("alloc_1", gpu)], generation=1)
    assert result["bound"] == ["alloc_1"]
    assert json.loads(gpus.text("/etc/cdi/bcd-alloc_1.json") or "")["devices"][0]["name"] == gpu
    released = ask(DEVICES, assignments=[{"allocation_id": "alloc_1"}], state="absent")
    assert released["released"] == ["alloc_1"]
    assert gpus.text("/etc/cdi/bcd-alloc_1.json") is None


# -- refusals


@pytest.mark.parametrize("name", ["x" * 65, "../etc", "Sysctl", ""])
@pytest.mark.parametrize("settings", [{}, None], ids=["apply", "clean"])
def test_an_invalid_unit_name_is_refused(host: FakeHost, name: str, settings: Any) -> None:
    result = ask(UNIT, unit=name, settings=settings)
    assert result["reason"] == "Refused"
    assert result["retryable"] is False
    assert result["changed"] is False
    assert result["msg"].startswith(f"Invalid unit name {name!r}")
    assert untouched(host)


@pytest.mark.parametrize("settings", [{}, None], ids=["apply", "clean"])
def test_an_unknown_unit_is_refused(host: FakeHost, settings: Any) -> None:
    result = ask(UNIT, unit="sudoers", settings=settings)
    assert result["reason"] == "Refused"
    assert result["state"] == "failed"
    assert result["changed"] is False
    assert result["msg"].startswith("Unknown unit 'sudoers': use one of kernel-modules, sysctl")
    assert untouched(host)


def test_a_key_that_runs_a_program_as_root_is_refused_and_nothing_written(host: FakeHost) -> None:
    result = ask(UNIT, settings={"kernel.core_pattern": "|/tmp/x", "vm.swappiness": 10})
    assert result["reason"] == "Refused"
    assert result["retryable"] is False
    assert result["changed"] is False
    assert "kernel.core_pattern" in result["msg"]
    assert untouched(host)


@pytest.mark.parametrize("settings", [{"vm.swappiness": 10}, None], ids=["apply", "clean"])
def test_an_externally_managed_host_is_left_alone(host: FakeHost, settings: Any) -> None:
    host.put(DROP_IN, "vm.swappiness = 10\n")
    host.put(CONFIG, "[host]\nunits = false\n")
    assert ask(UNIT, settings=settings)["msg"] == OUTSIDE
    assert ask(SECTION, units={"sysctl": settings or "absent"})["msg"] == OUTSIDE
    assert ask({"op": "file.write", "kind": "k8s-token", "id": None, "content": None})["msg"] == OUTSIDE
    assert untouched(host)


@pytest.mark.parametrize(
    ("mode", "uid", "regular"),
    [(0o664, 0, True), (0o644, 1000, True), (0o777, 0, False)],
    ids=["group", "owner", "link"],
)
def test_an_untrusted_configuration_fails_every_request(host: FakeHost, mode: int, uid: int, regular: bool) -> None:
    host.files[CONFIG] = File(HEADER, mode, uid, regular)
    told = f"{CONFIG} must be a regular file root owns that no one else can write"
    for sent in (
        {**UNIT, "settings": None},
        {**SECTION, "units": {}},
        {**DEVICES, "assignments": [], "exclusive": True},
    ):
        assert ask(sent)["msg"] == told
    assert untouched(host)


def test_a_request_cannot_override_busy_gpus_or_allowed_clusters(gpus: GpuHost) -> None:
    """Nothing that is root's view or root's decision has a field, in whichever op."""
    known = {name for table in request.OPS.values() for name in table}
    words = ("busy", "allow", "pin", "root", "path", "secret")
    assert {name for name in known if any(word in name for word in words)} == {
        "fail_on_secrets",
        "allow_older_generation",
    }
    for name in ("busy", "busy_gpus", "allowed_clusters", "secrets", "uid", "holds", "config"):
        for sent in ({**UNIT}, {**SECTION, "units": {}}, {**DEVICES, "assignments": [], "exclusive": True}):
            assert f"unknown field {name!r}" in ask(sent, **{name: []})["msg"]
    assert untouched(gpus)


def test_a_held_gpu_is_busy_for_every_request(gpus: GpuHost) -> None:
    gpu = uuids(gpus)[0]
    ask(DEVICES, assignments=[assign("alloc_1", gpu)], generation=1)
    result = ask(UNIT, unit="mig-layout", settings={"layout": "all-1g.10gb"})
    assert [wait["reason"] for wait in result["pending"]] == ["Busy"]
    assert "alloc_1" in result["pending"][0]["message"]
    assert not gpus.machine.cards[0].devices()
    assert gpus.machine.cards[1].devices()


def test_a_cluster_that_root_does_not_allow_is_not_joined(host: FakeHost) -> None:
    settings = {"apiServer": "https://10.0.0.1:6443", "caCertSha256": "0" * 64, "joinTokenRef": "x"}
    result = ask(UNIT, unit="k8s-join", settings=settings)
    assert result["reason"] == "Refused"
    assert "joining a Kubernetes cluster needs [kubernetes] allowed_clusters in bcd's config" in result["msg"]
    assert untouched(host)


def test_only_the_configured_key_signs(gpus: GpuHost) -> None:
    told = ask(DEVICES, assignments=[], exclusive=True, signing_key="/etc/shadow", node_id="node-1")
    assert told["reason"] == "Refused"
    assert told["msg"].startswith("Cannot use signing_key '/etc/shadow': bcd helper signs only with")
    gpus.put(CONFIG, f'signing_key = "/etc/bcd/node.key"\n{HEADER}')
    assert (
        "signs only with the signing_key set in"
        in ask(DEVICES, assignments=[], exclusive=True, signing_key="/etc/shadow", node_id="n")["msg"]
    )
    told = ask(DEVICES, assignments=[], exclusive=True, signing_key="/etc/bcd/node.key", node_id="node-1")
    assert told["msg"].startswith("signing_key /etc/bcd/node.key does not exist")
    assert untouched(gpus)


# -- where signing is demanded


@pytest.fixture
def plane(host: FakeHost) -> ControlPlane:
    found = ControlPlane()
    host.put(CONFIG, found.config())
    return found


def test_nothing_unsigned_is_applied_if_signing_is_required(host: FakeHost, plane: ControlPlane) -> None:
    for sent in (
        {**UNIT, "settings": {"vm.swappiness": 10}},
        {**UNIT, "settings": None},
        {**SECTION, "units": {"sysctl": {"vm.swappiness": 10}}},
        {**DEVICES, "assignments": [], "exclusive": True},
    ):
        told = ask(sent)
        assert "requires a signed spec, but none was given." in told["msg"]
        assert all(unit["reason"] == "Refused" for unit in told.get("units", [told]))
    assert untouched(host)


def test_a_signed_unit_is_applied_from_the_spec_and_a_tampered_one_is_not(host: FakeHost, plane: ControlPlane) -> None:
    spec = plane.desired_state(node_id="node-1", generation=2, host={"sysctl": {"vm.swappiness": 10}})
    told = ask(UNIT, settings={"vm.swappiness": 11}, signed_spec=spec)
    assert told["reason"] == "Refused"
    assert "vm.swappiness is 11 in the options but 10 in the signed spec" in told["msg"]
    told = ask(UNIT, settings=None, signed_spec=spec)
    assert told["msg"].startswith("Cannot remove sysctl: the signed spec includes it")
    assert host.text(SWAPPINESS) == "60\n"
    assert ask(UNIT, signed_spec=spec)["state"] == "converged"
    assert host.text(SWAPPINESS) == "10\n"
    older = plane.desired_state(node_id="node-1", generation=1, host={"sysctl": {"vm.swappiness": 20}})
    assert ask(UNIT, signed_spec=older)["reason"] == "Refused"
    other = plane.desired_state(node_id="node-2", generation=3, host={"sysctl": {"vm.swappiness": 20}})
    assert ask(SECTION, signed_spec=other)["section"]["state"] == "FAILED"
    assert host.text(SWAPPINESS) == "10\n"


# -- the service


def test_a_bug_becomes_an_error_response(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(*_given: object) -> None:
        raise KeyError("x")

    monkeypatch.setattr(helper, "unit_result", broken)
    told = ask(UNIT)
    assert told["reason"] == "StepFailed"
    assert told["retryable"] is False
    assert told["changed"] is False
    assert told["msg"].startswith("bcd helper: Unexpected KeyError")


def test_each_request_is_logged_without_its_content(host: FakeHost, capfd: pytest.CaptureFixture[str]) -> None:
    ask(UNIT, settings={"vm.swappiness": 10})
    ask(UNIT, unit="k8s-join", settings={"sesame\n\x1b[2J": "sesame"}, check=True)
    ask(UNIT, unit="sesame\n")
    ask({"op": "sesame\nbcd helper: host.unit sysctl for uid 0: converged"})
    helper.answer(b"sesame\n", PEER)
    ask({"op": "file.write", "kind": "k8s-token", "id": None, "content": "abcdef.0123456789abcdef"})
    ask(SECTION, units={"mig-layout": {"layout": "off"}}, if_converged="mig-layout")
    said = capfd.readouterr().err.splitlines()
    assert said == [
        "host.unit sysctl for uid 1000: converged, changed",
        "host.unit k8s-join (check) for uid 1000: Refused",
        f"invalid request to bcd helper {VERSION} for uid 1000: Refused",
        f"invalid request to bcd helper {VERSION} for uid 1000: Refused",
        f"invalid request to bcd helper {VERSION} for uid 1000: Refused",
        "file.write for uid 1000: done, changed",
        "host.section for uid 1000: declined",
    ]


def test_a_log_entry_is_always_one_line(capfd: pytest.CaptureFixture[str]) -> None:
    helper.log("why\nhost.unit sysctl for uid 0: converged\r\x1b[2J\x85\u2028")
    assert capfd.readouterr().err == r"why\nhost.unit sysctl for uid 0: converged\r\x1b[2J\x85\u2028" + "\n"


def test_an_unavailable_journal_does_not_block_the_response(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    write = os.write

    def gone(descriptor: int, data: bytes) -> int:
        if descriptor == 2:
            raise BrokenPipeError
        return write(descriptor, data)

    monkeypatch.setattr(os, "write", gone)
    assert ask(UNIT, settings={"vm.swappiness": 10})["state"] == "converged"


@pytest.mark.parametrize("unit", ORDER)
def test_every_unit_can_be_requested(host: FakeHost, unit: str) -> None:
    """Settings that no unit takes are refused by each, in the words that its module has."""
    told = ask(UNIT, unit=unit, settings={"no such setting": 1})
    assert told["unit"] == unit
    assert told["reason"] == "Refused"
    assert untouched(host)


# -- who is served


def test_root_and_members_of_the_group_are_served(monkeypatch: pytest.MonkeyPatch) -> None:
    import grp

    monkeypatch.setattr(grp, "getgrnam", lambda name: grp.struct_group((name, "x", 990, [])))
    assert helper.admits(Peer(1, 0, 0, frozenset())) == ""
    assert helper.admits(Peer(1, 1000, 990, frozenset())) == ""
    assert helper.admits(Peer(1, 1000, 1000, frozenset((990,)))) == ""
    for stranger in (Peer(1, 1001, 1001, frozenset()), Peer(1, 1001, 1001, frozenset((0, 27)))):
        assert helper.admits(stranger) == (
            "uid 1001 is neither root nor a member of group bcd. Add the account to the group."
        )


def test_membership_falls_back_to_the_group_database(monkeypatch: pytest.MonkeyPatch) -> None:
    import grp
    import pwd

    accounts = {1000: ("admin", 1000), 1001: ("guest", 1001), 1002: ("own", 990)}
    monkeypatch.setattr(grp, "getgrnam", lambda name: grp.struct_group((name, "x", 990, ["admin"])))

    def account(uid: int) -> pwd.struct_passwd:
        name, gid = accounts[uid]
        return pwd.struct_passwd((name, "x", uid, gid, "", "/", "/bin/sh"))

    monkeypatch.setattr(pwd, "getpwuid", account)
    assert helper.admits(Peer(1, 1000, 1000)) == ""
    assert helper.admits(Peer(1, 1002, 4)) == ""
    assert helper.admits(Peer(1, 1001, 1001)).startswith("uid 1001 is neither root")
    assert helper.admits(Peer(1, 1003, 1003)).startswith("uid 1003 is neither root")


def test_without_the_group_only_root_is_served(monkeypatch: pytest.MonkeyPatch) -> None:
    import grp

    def missing(name: str) -> None:
        raise KeyError(name)

    monkeypatch.setattr(grp, "getgrnam", missing)
    assert helper.admits(Peer(1, 0, 0)) == ""
    assert helper.admits(Peer(1, 1000, 1000, frozenset((990,)))) != ""


# -- the start


@pytest.mark.parametrize(
    ("config", "why"),
    [
        (None, f"{CONFIG} must be a regular file root owns that no one else can write, but it does not exist"),
        (File("", 0o660), f"{CONFIG} must be a regular file root owns that no one else can write"),
        (File("", 0o640, 990), f"{CONFIG} must be a regular file root owns that no one else can write"),
        (File("", 0o777, regular=False), f"{CONFIG} must be a regular file root owns that no one else can write"),
        (
            File('command_root_sha256 = "abc"\n'),
            "command_root_sha256 must list comma-separated SHA-256 digests of 64 hex digits, not 'abc'",
        ),
        (
            File('join_signing_key_pin = "abc"\n'),
            "join_signing_key_pin must be sha256/ followed by the Base64 of a key's SHA-256 digest, not 'abc'",
        ),
        (
            File('[kubernetes]\nallowed_clusters = "https://a"\n'),
            "allowed_clusters in /etc/bcd/config.toml: the address is not",
        ),
        (File("what is this\n"), f"{CONFIG} line 1: "),
    ],
)
def test_an_invalid_configuration_prevents_startup(host: FakeHost, config: File | None, why: str) -> None:
    host.files.pop(CONFIG)
    if config is not None:
        host.files[CONFIG] = config
    with pytest.raises(Refused) as refused:
        helper.check_config(host)
    assert why in refused.value.message


@pytest.mark.parametrize("directory", ["/etc", "/etc/bcd"])
def test_a_writable_configuration_directory_prevents_startup(host: FakeHost, directory: str) -> None:
    host.files[directory] = File("", 0o775, regular=False)
    with pytest.raises(Refused) as refused:
        helper.check_config(host)
    assert refused.value.message.startswith(f"{directory} is not a directory only root can write")


def test_a_valid_configuration_allows_startup(host: FakeHost) -> None:
    helper.check_config(host)
    host.put(CONFIG, "[host]\nunits = false\n")
    helper.check_config(host)


def test_the_helper_runs_only_as_root(host: FakeHost, capfd: pytest.CaptureFixture[str]) -> None:
    host.user = 1000
    assert helper.serve() == 1
    assert capfd.readouterr().err == (
        "bcd helper cannot start. It must run as root. Start it with systemctl start bcd-helper.socket.\n"
    )


@pytest.mark.parametrize(
    "given", [{}, {"LISTEN_FDS": "1"}, {"LISTEN_PID": "own", "LISTEN_FDS": "2"}, {"LISTEN_PID": "1"}]
)
def test_the_helper_accepts_its_socket_only_from_systemd(
    host: FakeHost, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, given: dict[str, str]
) -> None:
    for name in ("LISTEN_PID", "LISTEN_FDS"):
        monkeypatch.delenv(name, raising=False)
    for name, value in given.items():
        monkeypatch.setenv(name, str(os.getpid()) if value == "own" else value)
    assert helper.serve() == 1
    assert capfd.readouterr().err == (
        "bcd helper cannot start. systemd passed no socket. Start the helper with systemctl start bcd-helper.socket.\n"
    )


@pytest.mark.slow
def test_every_op_gets_a_response_on_any_host(host: FakeHost) -> None:
    """Arbitrary settings on a host where every query fails get a response, never an internal error."""
    kinds: tuple[Any, ...] = ({}, None, {"a": None}, {"load": [[]]}, {"layout": {"x": {"y": []}}}, {"": ""})
    for unit, settings, check in itertools.product(ORDER, kinds, (True, False)):
        told = ask(UNIT, unit=unit, settings=settings, check=check)
        assert "bug in bettercompute.bcd" not in told.get("msg", "")
