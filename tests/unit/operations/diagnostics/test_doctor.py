# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor on in-memory hosts, from files and programs to findings."""

from __future__ import annotations

import errno
import json
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG, SOCKET, VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import run as doctor
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import trust
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import (
    ROOT_DIRECTORIES,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import status
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import TOKEN_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    FILE,
    JOIN_RECORD_FILE,
    AcceptedState,
)
from tests.cluster.control_plane import Cluster
from tests.gpu.fake import GpuHost
from tests.pki import ControlPlane
from tests.unit.examples import examples
from tests.unit.fakes import hold_host
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.member_host import member
from tests.unit.fakes.systemd import Systemd

STATE = "/var/lib/bcd-hostconfig"
UNITS = "/etc/systemd/system"
SCRIPT = '#!/usr/bin/python3 -IB\nsys.path.insert(0, "/usr/lib/bcd/{}")\n'
DOWN = Answer(0, "ActiveState=inactive\nNeedDaemonReload=no\n")
FAILED = Answer(0, "ActiveState=failed\nNeedDaemonReload=no\n")
RUNS = ("bcd-helper.socket", "bcd-agent.timer")
MIB = 1 << 20
PLANE = ControlPlane()


def df(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
    return Answer(
        0, f"Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda1 8000000 1 7000000 1% {argv[-1]}\n"
    )


def getent(_host: FakeHost, _argv: tuple[str, ...]) -> Answer:
    return Answer(0, "bcd:x:998:deploy\n")


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    """A host that was enrolled with both pins and a join record, and waits for nothing."""
    enrolled = FakeHost(
        {
            "/run/systemd/system": "",
            CONFIG: PLANE.config(join=True),
            JOIN_RECORD_FILE: json.dumps(PLANE.join_response("node-1", 1, [PLANE.root])),
            f"{UNITS}/bcd-helper.socket": "[Install]\nWantedBy=sockets.target\n",
            f"{UNITS}/bcd-helper.service": "[Service]\n",
            f"{UNITS}/bcd-agent.timer": "[Install]\nWantedBy=timers.target\n",
            f"{UNITS}/bcd-agent.service": "[Service]\n",
            SOCKET: "",
            "/usr/local/sbin/bcd": SCRIPT.format(VERSION),
            **{f"/usr/lib/bcd/{version}/program.sha256": "" for version in (VERSION, "0.0.9+aa")},
            "/etc/passwd": "root:x:0:0::/root:/bin/sh\nbcd:x:998:998::/:/usr/sbin/nologin\n",
            "/proc/uptime": "86400.00 1000.00\n",
            "/boot/vmlinuz": "",
            f"{STATE}/lock": "",
        },
        programs={"getent": getent, "df": df, "timedatectl": lambda *_: Answer(0, "yes\n")},
    )
    enrolled.services = Systemd(enrolled)
    enrolled.ask(("systemctl", "enable", "--now", *RUNS))
    says("systemctl", Answer(0, "86100000000\n"), "ExecMainExit")(enrolled)  # five minutes ago
    monkeypatch.setattr(machine, "open_machine", lambda: enrolled)
    return enrolled


def findings(host: FakeHost) -> list[dict[str, str]]:
    """All that is found, after which the host is as it was."""
    files = dict(host.files)
    found: list[dict[str, str]] = doctor.doctor_result()["findings"]
    assert host.files == files
    assert host.calls == []
    return found


def bad(host: FakeHost) -> list[tuple[str, str]]:
    """Return the check and message of each finding that is not ok."""
    return [(one["check"], one["message"]) for one in findings(host) if one["level"] != "ok"]


def test_a_healthy_enrolled_host_has_no_problems(host: FakeHost) -> None:
    result = doctor.doctor_result()
    assert result["changed"] is False, result["findings"]
    assert result["state"] == "ok", result["findings"]
    assert {one["check"]: one["message"] for one in result["findings"]} == {
        "agent": "bcd agent is maintaining the last accepted configuration.",
        "clock": "The clock is synchronised.",
        "config": "/etc/bcd/config.toml is valid and owned by root.",
        "helper": "bcd helper serves root and group bcd (deploy).",
        "node-binding": "The join record binds this host to node node-1.",
        "signed-intent": "command_root_sha256 in root's config.toml requires a signed spec.",
    }
    assert result["report"][-1] == "ok: 0 failures, 0 warnings, 6 ok"


Change = Callable[[FakeHost], object]


def put(path: str, text: str = "", mode: int = 0o644, uid: int = 0) -> Change:
    return lambda host: host.files.__setitem__(path, File(text, mode, uid))


def folder(path: str, mode: int = 0o755, uid: int = 0) -> Change:
    return lambda host: host.files.__setitem__(path, File("", mode, uid, regular=False))


def without(*paths: str) -> Change:
    return lambda host: [host.files.pop(path) for path in paths]


def says(program: str, answer: Answer, only: str = "") -> Change:
    def change(host: FakeHost) -> None:
        before = host.programs[program]
        host.programs[program] = lambda host, argv: answer if only in " ".join(argv) else before(host, argv)

    return change


BY_ANOTHER = json.dumps(ControlPlane().join_response("node-1", 1, []))


@pytest.mark.parametrize(
    ("change", "check", "words"),
    [
        (put(CONFIG, "# no pins\n"), "signed-intent", "bcd helper applies host units unsigned unless the node itself"),
        (put(CONFIG, "# no pins\n"), "node-binding", "This host does not require signed specs"),
        (put(CONFIG, PLANE.config(), uid=998), "config", "must be a regular file root owns that no one else can write"),
        (put(CONFIG, PLANE.config(), 0o664), "config", "must be a regular file root owns that no one else can write"),
        (lambda host: host.links.update({CONFIG: "/tmp/x"}), "config", "must be a regular file root owns"),
        (folder("/etc/bcd", 0o775), "config", "/etc/bcd is not a directory only root can write"),
        (
            put(CONFIG, "command_root_sha256 = 'ab'\n"),
            "signed-intent",
            "must list comma-separated SHA-256 digests of 64 hex digits",
        ),
        (put(CONFIG, PLANE.config(join=True, more="[kubernetes]\nallowed_clusters = 'x'")), "allowed-clusters", "'x'"),
        (put(JOIN_RECORD_FILE, "{"), "signed-intent", f"{JOIN_RECORD_FILE} is not a valid join record"),
        (put(JOIN_RECORD_FILE, BY_ANOTHER), "signed-intent", "join record"),
        (
            put(ACCEPTED_STATE_FILE, "{}"),
            "signed-intent",
            f"{ACCEPTED_STATE_FILE} is not a valid state file of version 1",
        ),
        (without(JOIN_RECORD_FILE), "node-binding", "No join record binds this host to a node"),
        (says("systemctl", DOWN, "-- bcd-helper.socket"), "helper", "is inactive. Run systemctl"),
        (lambda host: host.services.disable("bcd-helper.socket"), "helper", "is disabled, so"),
        (says("systemctl", FAILED, "-- bcd-helper.service"), "helper", "service has failed"),
        (without(SOCKET), "helper", "/run/bcd/helper.sock is missing"),
        (says("getent", Answer(2, "")), "helper", "Group bcd does not exist"),
        (says("getent", Answer(0, "bcd:x:998:\n")), "helper", "Group bcd has no members"),
        (says("systemctl", DOWN, "-- bcd-agent.timer"), "agent", "is inactive. Run systemctl"),
        (says("systemctl", Answer(0, "0\n"), "ExecMainExit"), "agent", "The agent has not run since boot"),
        (says("systemctl", Answer(0, "72000000000\n"), "ExecMainExit"), "agent", "last ran 240 minutes ago"),
        (put("/usr/local/sbin/bcd", SCRIPT.format("0.0.9+aa")), "program", "installed bcd program is version 0.0.9+aa"),
        (
            put("/usr/local/sbin/bcd", SCRIPT.format("0.0.8")),
            "program",
            "runs /usr/lib/bcd/0.0.8, which is missing or empty",
        ),
        (without("/usr/local/sbin/bcd"), "program", "/usr/local/sbin/bcd is missing"),
        (put(f"{STATE}/applied.json", "{"), "records", f"{STATE}/applied.json is not a valid state file of version 1"),
        (put(f"{STATE}/asked.json", "{"), "records", f"{STATE}/asked.json is not a valid state file of version 2"),
        (
            put(f"{STATE}/k8s-join.json", "{"),
            "records",
            f"{STATE}/k8s-join.json is not a valid state file of version 1",
        ),
        (
            lambda host: StateFiles(host).add_follow_ups("cpu", ("update-grub",)),
            "debts",
            "follow-ups pending (update-grub)",
        ),
        (folder("/etc/sysctl.d", 0o777), "root-directories", "/etc/sysctl.d is not a directory only root can write"),
        (folder("/etc/cdi", uid=998), "root-directories", "/etc/cdi is not a directory only root can write"),
        (folder(STATE, 0o775), "root-directories", f"{STATE} is not a directory only root can write"),
        (put(TOKEN_FILE, "abcdef.0123456789abcdef", 0o644), "secrets", f"{TOKEN_FILE} has mode 0644"),
        (
            put(ACCEPTED_STATE_FILE, FILE.render(AcceptedState("node-1")), 0o644),
            "secrets",
            f"{ACCEPTED_STATE_FILE} has mode 0644",
        ),
        (put(f"{STATE}/asked.json", '{"version": 1}', 0o640), "secrets", f"{STATE}/asked.json has mode 0640"),
        (says("df", Answer(0, "x\n/dev/vda1 8000000 1 1000 1% /boot\n"), "/boot"), "disk", "/boot has 0 MiB free"),
        (says("df", Answer(0, "x\n/dev/vda1 8000000 1 51200 1% /\n"), "/var/lib"), "disk", "/var/lib has 50 MiB free"),
        (says("timedatectl", Answer(0, "no\n")), "clock", "The clock is not synchronised"),
        (
            lambda host: host.files.update(
                {"/sys/class/iommu/dmar0": File(""), "/sys/kernel/iommu_groups/0": File("")}
            ),
            "iommu",
            "the vfio-pci driver is not loaded",
        ),
        (
            lambda host: StateFiles(host).apply("iommu", {}),
            "iommu",
            "The section enables the IOMMU, but none is active",
        ),
    ],
)
def test_each_problem_is_found(host: FakeHost, change: Change, check: str, words: str) -> None:
    change(host)
    host.calls.clear()
    found = bad(host)
    assert [message for name, message in found if name == check and words in message], found


@pytest.mark.parametrize("path", ROOT_DIRECTORIES)
def test_a_link_in_place_of_a_root_directory_is_found(host: FakeHost, path: str) -> None:
    host.links[path] = "/home/bcd/evil"
    assert ("root-directories", True) in [(name, message.startswith(f"{path} is not a")) for name, message in bad(host)]


def test_a_file_in_place_of_a_root_directory_is_found(host: FakeHost) -> None:
    put("/etc/cdi", "", 0o644)(host)
    told = "/etc/cdi is not a directory only root can write: "
    assert ("root-directories", True) in [(name, message.startswith(told)) for name, message in bad(host)]


@pytest.mark.parametrize("text", ["{", "null", '{"version": 1}', '{"body": "", "body": ""}', '"text"'])
def test_a_damaged_join_record_is_reported_with_its_path_and_fix(host: FakeHost, text: str) -> None:
    host.put(JOIN_RECORD_FILE, text)
    advice = "Have the control plane sign a new one for this host and run the enroll playbook, or move the file away."
    assert ("signed-intent", f"{JOIN_RECORD_FILE} is not a valid join record. {advice}") in bad(host)


def test_a_token_readable_only_by_root_is_not_reported(host: FakeHost) -> None:
    put(TOKEN_FILE, "abcdef.0123456789abcdef", 0o600)(host)
    assert bad(host) == []


def test_the_report_signing_key_is_checked_as_a_secret(host: FakeHost) -> None:
    put(CONFIG, 'signing_key = "/etc/bcd/node.key"\n' + PLANE.config(join=True))(host)
    put("/etc/bcd/node.key", "(a key)", 0o640)(host)
    ((check, message),) = bad(host)
    assert check == "secrets"
    assert "/etc/bcd/node.key has mode 0640" in message
    assert "(a key)" not in message


def test_a_node_binding_from_the_first_spec_is_weaker_than_a_join_record(host: FakeHost) -> None:
    del host.files[JOIN_RECORD_FILE]
    put(ACCEPTED_STATE_FILE, FILE.render(AcceptedState("node-1", 4, bundle_key=PLANE.join.pin)), 0o600)(host)
    ((check, message),) = bad(host)
    assert check == "node-binding"
    assert "This host is bound to node node-1 only by the first signed spec" in message


def test_a_join_record_without_root_cas_is_reported(host: FakeHost) -> None:
    host.put(CONFIG, PLANE.config(roots=(), join=True))
    host.put(JOIN_RECORD_FILE, json.dumps(PLANE.join_response("node-1", 1, [])))
    assert [check for check, _message in bad(host)] == ["node-binding", "signed-intent"]


def test_pins_cannot_be_verified_without_cryptography(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trust, "has_cryptography", lambda: False)
    assert [check for check, _message in bad(host)] == ["cryptography"]


def test_a_lock_held_for_hours_is_reported(host: FakeHost) -> None:
    host.put(f"{STATE}/lock", "host_section, process 812\n")
    host.put("/proc/812/stat", "812 (python3 (x)) S " + " ".join(["1"] * 18) + " 5000000 9 9\n")
    assert bad(host) == []  # a name that a pass left, and no lock
    host.put(
        "/proc/locks", "1: POSIX  ADVISORY  WRITE 812 fd:01:7 0 EOF\n2: FLOCK  ADVISORY  WRITE 812 fd:01:9 0 EOF\n"
    )
    ((check, message),) = bad(host)
    assert check == "lock"
    assert message.startswith("The holder of the host lock (host_section, process 812) has been running for 10 hours")


@pytest.mark.parametrize(("text", "mode", "has_fix"), [("", 0o666, True), ("[", 0o640, False)])
def test_only_an_unsafe_configuration_gets_the_commands_that_protect_it(host, text, mode, has_fix) -> None:
    host.files["/etc/bcd/config.toml"] = File(text, mode)
    assert ("chown root:bcd" in dict(bad(host))["config"]) is has_fix


def test_a_pending_reboot_is_reported(host: FakeHost) -> None:
    StateFiles(host).need_reboot("cpu", "cpu: reboot the node")
    host.calls.clear()
    host.programs["stat"] = lambda host, _argv: Answer(0, f"{host.time() - 5 * 86_400}\n")
    fix = "Run the reboot playbook on this host."
    assert bad(host) == [("reboot", f"A reboot has been pending for 5 days. {fix} cpu: reboot the node")]


# -- other accounts


def unprivileged(host: FakeHost) -> None:
    host.user = 1000
    host.unreadable |= {path for path in host.files if path.startswith((STATE, "/etc/bcd/"))}


def test_a_non_root_account_without_a_helper_is_reported(host: FakeHost) -> None:
    del host.files[SOCKET]
    host.put("/sys/bus/pci/devices/0000:17:00.0/vendor", "0x10de\n")
    host.put("/sys/bus/pci/devices/0000:17:00.0/class", "0x030200\n")
    host.put("/sys/bus/pci/devices/0000:17:00.0/device", "0x2330\n")
    unprivileged(host)
    found = dict(bad(host))
    assert "signed-intent" in found["account"]
    assert "node-unprivileged" in found["gpu-binding"]
    assert {"config", "signed-intent", "node-binding", "records"}.isdisjoint(found)


def test_the_helper_returns_the_findings_of_root(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    unprivileged(host)
    answer = {"changed": False, "state": "ok", "findings": [], "report": ["ok: 0 failures, 0 warnings, 0 ok"]}
    asked: list[tuple[str, dict[str, Any]]] = []

    def ask(op: str, **fields: Any) -> dict[str, Any]:
        asked.append((op, fields))
        return answer

    monkeypatch.setattr(doctor, "call_helper", ask)
    assert doctor.doctor_result() == answer
    assert asked == [("host.doctor", {})]


def test_an_unresponsive_helper_is_reported(host: FakeHost) -> None:
    """Nothing listens at the socket of this host in memory."""
    unprivileged(host)
    found = findings(host)
    assert [one for one in found if one["check"] == "helper" and one["level"] == "failure"], found


def test_fail_on_selects_the_failing_levels(host: FakeHost) -> None:
    result = doctor.doctor_result()
    assert [doctor.failure_message(result, fail_on) for fail_on in ("failure", "warning", "never")] == ["", "", ""]
    del host.files[JOIN_RECORD_FILE]
    result = doctor.doctor_result()
    assert result["state"] == "warning"
    assert doctor.failure_message(result, "failure") == ""
    assert doctor.failure_message(result, "warning").startswith("node-binding: No join record binds this host")
    host.put(CONFIG, "")
    result = doctor.doctor_result()
    assert result["state"] == "failure"
    assert doctor.failure_message(result, "never") == ""
    assert "signed-intent: bcd helper applies host units unsigned" in doctor.failure_message(result, "failure")
    assert "no findings" in doctor.failure_message({"changed": False}, "failure")


# -- a worker, and GPUs


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return Cluster()


@pytest.mark.parametrize("ours", [True, False])
def test_a_worker_without_allowed_clusters_is_reported(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, ours: bool
) -> None:
    worker = member(cluster, ours=ours)
    worker.calls.clear()
    monkeypatch.setattr(machine, "open_machine", lambda: worker)
    worker.files.pop(CONFIG, None)
    found = {(one["check"], one["level"]) for one in findings(worker)}
    assert ("allowed-clusters", "failure" if ours else "ok") in found
    worker.put(CONFIG, f'[kubernetes]\nallowed_clusters = "{cluster.url}#sha256:{cluster.pin}"\n')
    found = {(one["check"], one["level"]) for one in findings(worker)}
    assert ("allowed-clusters", "ok") in found
    worker.put("/proc/swaps", "Filename Type Size Used Priority\n/swapfile file 1024 0 -2\n")
    assert "swap" in [check for check, _message in bad(worker)]


@pytest.fixture
def gpus(monkeypatch: pytest.MonkeyPatch) -> GpuHost:
    """A healthy host that is not enrolled, with two GPUs of which one is held."""
    host = hold_host.hold_host()
    host.machine.loaded = host.machine.disk = host.machine.library = "580.105.08"
    host.sync()
    hold_host.converge_holds(host, hold_host.assign("a1", hold_host.uuids(host)[0]))
    host.calls.clear()
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    host.put("/etc/systemd/system/bcd-holds.service", "[Service]\n")
    return host


def test_a_healthy_host_with_held_gpus_has_no_problems(gpus: GpuHost) -> None:
    assert bad(gpus) == []


@pytest.mark.parametrize("kind", ["fields", "handle"])
def test_an_unresponsive_gpu_is_reported(gpus: GpuHost, kind: str) -> None:
    lost = gpus.machine.cards[1]
    lost.dead = kind
    gpus.sync()
    found = [message for check, message in bad(gpus) if check == "gpus"]
    assert len(found) == 1
    assert lost.uuid in found[0] or lost.pci in found[0], found


def test_holds_with_lost_files_are_reported(gpus: GpuHost) -> None:
    del gpus.files[f"{STATE}/holds/a1.json"]
    del gpus.files["/run/bcd/allocations/a1.env"]
    put("/etc/cdi/bcd-a2.json", "{")(gpus)
    found = bad(gpus)
    damaged, *incomplete = [message for check, message in found if check == "holds"]
    assert damaged.startswith("/etc/cdi/bcd-a2.json is ")
    assert "JSON" in damaged
    assert "every GPU is treated as held" in damaged
    assert [message.partition(". ")[0] for message in incomplete] == [
        "Hold a1 has no env file",
        "Hold a1 has no record",
    ]


def test_a_missing_or_stale_vendor_spec_is_reported(gpus: GpuHost) -> None:
    gpus.programs["nvidia-ctk"] = lambda *_: Answer(0, "")
    del gpus.files["/dev/nvidia1"]
    gpus.machine.cards.pop()
    gpus.sync()
    gpus.files.pop("/dev/nvidia1", None)
    ((check, message),) = bad(gpus)
    assert check == "vendor-cdi"
    assert "/etc/cdi/nvidia.json refers to missing paths (/dev/nvidia1)" in message
    del gpus.files[hold_host.VENDOR]
    ((check, message),) = bad(gpus)
    assert check == "vendor-cdi"
    assert message.startswith("There is no CDI specification for nvidia.com/gpu")
    gpus.put(f"{STATE}/applied.json", json.dumps({"version": 1, "units": {"container-toolkit": {"cdi": False}}}))
    assert not bad(gpus)


def test_a_stuck_release_is_reported(gpus: GpuHost) -> None:
    entry = {"devices": [{"id": hold_host.uuids(gpus)[1]}], "generation": 1, "since": 1, "asked": gpus.time() - 900}
    gpus.put(f"{STATE}/releasing.json", json.dumps({"version": 1, "releases": {"a9": entry}}))
    ((check, message),) = bad(gpus)
    assert check == "releases"
    assert message.startswith("a9 was released 15 minutes ago")
    gpus.put(f"{STATE}/releasing.json", "{")
    found = dict(bad(gpus))
    assert set(found) == {"releases", "records"}
    assert "every GPU is treated as held" in found["releases"]


GARBLED = st.sampled_from(
    ["", "{", "[]", "null", "\udcff\x00", "x y z\n" * 3, '{"version": 1}', '{"version": 1, "units": {"cpu": [3]}}']
)
# The files that the doctor and the status read, state files first.
READ = (
    *(f"{STATE}/{name}.json" for name in ("applied", "asked", "owed", "tried", "reboot", "agent", "releasing")),
    f"{STATE}/holds/a1.json",
    f"{STATE}/events/x.json",
    f"{STATE}/k8s-join.json",
    f"{STATE}/passthrough.json",
    f"{STATE}/lock",
    ACCEPTED_STATE_FILE,
    JOIN_RECORD_FILE,
    CONFIG,
    "/etc/cdi/bcd-a1.json",
    "/etc/cdi/bcd-a2.json",
    hold_host.VENDOR,
    "/etc/kubernetes/kubelet.conf",
    "/var/lib/kubelet/config.yaml",
    "/etc/passwd",
    "/usr/local/sbin/bcd",
    "/proc/uptime",
    "/proc/locks",
    "/proc/swaps",
    "/proc/driver/nvidia/version",
    "/run/bcd/allocations/a1.env",
)


@pytest.mark.slow
@settings(max_examples=examples(60), deadline=None)
@given(st.dictionaries(st.sampled_from(READ), GARBLED, min_size=1, max_size=6))
def test_a_garbled_file_does_not_hide_other_findings(garbled: dict[str, str]) -> None:
    host = hold_host.hold_host()
    hold_host.converge_holds(host, hold_host.assign("a1", hold_host.uuids(host)[0]))
    for path, text in garbled.items():
        host.put(path, text)
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(machine, "open_machine", lambda: host)
        found, told = doctor.doctor_result(), status.status_result()
    assert not [one for one in found["findings"] if "a bug in bettercompute.bcd" in one["message"]]
    assert found["report"][-1].startswith(found["state"])
    assert told["report"][0].endswith(f": {told['state']}") or "reboot required" in told["report"][0]


@pytest.mark.parametrize("fault", [OSError(errno.EIO, "Input/output error"), RuntimeError("a bug")])
def test_a_failed_probe_is_reported_and_affects_no_other(host: FakeHost, fault: Exception) -> None:
    def broken(_host: FakeHost, _argv: tuple[str, ...]) -> Answer:
        raise fault

    host.programs["df"] = broken
    ((check, message),) = bad(host)
    assert check == "disk"
    assert message.startswith("This check could not run. ")
