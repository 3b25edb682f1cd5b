# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every doctor check, on a healthy snapshot and on each problem that it detects."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import Unknown
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import SEEN_AS_ROOT, NotKnownYet, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.health import record as health_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.assessment import Health
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.plugin_status import NOT_RUNNING
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu_operator import TOOLKIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import NextBoot
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import (
    ACCOUNT_CHECK,
    CHECKS,
    run_checks,
    sort_findings,
    verdict,
    worst_level,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.state import (
    FAILURE,
    FIRST,
    OK,
    RECORD,
    WARNING,
    Agent,
    Cluster,
    Config,
    Dcgm,
    Disk,
    Files,
    Finding,
    Gpus,
    Helper,
    Holds,
    Iommu,
    Lock,
    Operator,
    Program,
    Records,
    Snapshot,
    Specs,
    Trust,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.text import (
    COLUMNS,
    format_doctor,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Joined
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import Service
from tests.tools.paths import TOP

NOW = 1_800_000_000
DAY = 86_400
MIB = 1 << 20
PIN = "ab" * 32
SERVER = "https://10.0.0.1:6443"
CLUSTER = f"{SERVER}#sha256:{PIN}"
UP = Service("loaded", active="active", enabled="enabled")
IDLE = Service("loaded", active="inactive")
HELPER = Helper(True, UP, IDLE, True, 998, ("deploy",))
AGENT = Agent(True, UP, IDLE, age=300, uptime=DAY)
PINNED = Trust(roots=1, demand="command_root_sha256 in root's config.toml requires")
BOUND = PINNED._replace(node_id="node-1", binding=RECORD, generation=4)
MEMBER = Joined(SERVER, (PIN,), certificate="/var/lib/kubelet/pki/kubelet-client-current.pem", expires=NOW + 300 * DAY)
WORKER = Cluster(MEMBER, joined_by_bcd=True)


def allowed(text: Any) -> Config:
    return Config(True, {"": {}, "kubernetes": {"allowed_clusters": text}})


def of(check: str, **parts: Any) -> list[tuple[str, str]]:
    """Return the levels and messages of one check for a snapshot with these parts."""
    seen = Snapshot(**{"time": NOW, **parts})
    return [(one.level, one.message) for one in run_checks(seen) if one.check == check]


def test_only_a_finding_that_calls_for_an_action_fails() -> None:
    harmless = health_record.Finding("xid-13", "00000000:17:00.0", "GPU-1", "Graphics exception.", "kernel-log", "boot")
    findings = (harmless, harmless._replace(code="xid-48", verdict="reset"))
    health = Health(health_record.Record(findings=findings), errors=("No driver.",))
    assert [level for level, _message in of("gpu-health", health=health)] == [FAILURE, WARNING, OK]
    assert of("gpu-health", health=Health()) == [(OK, "No GPU has a health finding.")]


def test_a_bare_host_has_no_findings() -> None:
    assert run_checks(Snapshot(time=NOW)) == ()
    assert worst_level(()) == OK


def test_a_healthy_enrolled_host_has_no_problems() -> None:
    seen = Snapshot(
        time=NOW,
        config=allowed(CLUSTER),
        trust=BOUND,
        helper=HELPER,
        agent=AGENT,
        program=Program("0.1.0+0123456789ab", "0.1.0"),
        cluster=WORKER,
        iommu=Iommu(True, True, True),
        gpus=Gpus(8, "580.95.05"),
        specs=Specs(True, ("/etc/cdi/nvidia.yaml",)),
        disks=(Disk("/boot", 400 * MIB, 1024 * MIB),),
        clock="yes",
    )
    found = run_checks(seen)
    assert {one.level for one in found} == {OK}, found
    assert [one.check for one in found] == [
        "agent", "allowed-clusters", "clock", "config", "gpu-binding", "helper", "iommu", "kubelet-certificate",
        "node-binding", "signed-intent",
    ]  # fmt: skip


# -- signatures: only root's join record is ok, because a compromised node can choose its first spec


UNSIGNED = "bcd helper applies host units unsigned unless the node itself presents a trust bundle"


@pytest.mark.parametrize(
    ("trust", "helper", "level", "message"),
    [
        (Trust(), HELPER, FAILURE, UNSIGNED),
        # The pinned join key's own record says that this control plane signs nothing.
        (Trust(join_key=True, node_id="node-1", binding=RECORD), HELPER, FAILURE, UNSIGNED),
        (PINNED, HELPER, OK, "command_root_sha256 in root's config.toml requires a signed spec."),
        (PINNED, Helper(), OK, "command_root_sha256 in root's config.toml requires a signed spec."),
        (Trust(error="the join record: no"), HELPER, FAILURE, "the join record: no"),
    ],
)
def test_a_helper_that_applies_unsigned_specs_is_a_failure(
    trust: Trust, helper: Helper, level: str, message: str
) -> None:
    ((found, said),) = of("signed-intent", trust=trust, helper=helper)
    assert found == level
    assert said.startswith(message)


def test_unsigned_specs_are_no_problem_without_a_helper() -> None:
    assert of("signed-intent") == []


@pytest.mark.parametrize(
    ("trust", "level", "words"),
    [
        (BOUND, OK, "The join record binds this host to node node-1."),
        (
            BOUND._replace(binding=FIRST),
            WARNING,
            "This host is bound to node node-1 only by the first signed spec",
        ),
        (PINNED, WARNING, "No join record binds this host to a node"),
        (Trust(), FAILURE, "This host does not require signed specs"),
    ],
)
def test_the_node_binding_is_reported(trust: Trust, level: str, words: str) -> None:
    ((found, said),) = of("node-binding", trust=trust, helper=HELPER)
    assert found == level, said
    assert words in said, said


def test_the_binding_is_reported_only_if_it_matters() -> None:
    assert of("node-binding") == []
    assert of("node-binding", trust=PINNED._replace(library=False)) == []


def test_pins_require_cryptography() -> None:
    ((level, message),) = of("cryptography", trust=PINNED._replace(library=False))
    assert level == FAILURE
    assert "Install python3-cryptography" in message
    assert of("cryptography", trust=PINNED) == of("cryptography", trust=Trust(library=False)) == []


def test_a_configuration_with_the_wrong_owner_gets_a_fix() -> None:
    fault = "/etc/bcd/config.toml must be a regular file root owns that no one else can write"
    ((level, message),) = of("config", config=Config(True, error=fault, is_unsafe=True))
    assert level == FAILURE
    assert message.partition(fault)[1] == fault
    assert message.endswith("Run: chown root:bcd /etc/bcd/config.toml; chmod 0640 /etc/bcd/config.toml")
    ((_level, other),) = of("config", config=Config(True, error="/etc/bcd/config.toml: line 3 is no TOML"))
    assert "chown" not in other


def test_a_helper_that_does_not_listen_is_not_reported_as_ok() -> None:
    found = of("helper", helper=HELPER._replace(listens=False))
    assert [level for level, _message in found] == [FAILURE]


def test_a_rejected_configuration_is_one_failure() -> None:
    fault = "/etc/bcd/config.toml must be a regular file root owns that no one else can write"
    seen = Snapshot(
        time=NOW,
        config=Config(True, error=fault),
        trust=Trust(error=fault),
        helper=HELPER,
        program=Program("0.1.0"),
        cluster=WORKER,
    )
    assert [
        (one.check, one.message.partition(" Nothing is applied")[0]) for one in run_checks(seen) if one.level == FAILURE
    ] == [("config", fault)]


@pytest.mark.parametrize(
    ("table", "key", "meant"),
    [
        ("", "command_root_sha265", "command_root_sha256"),
        ("", "join_signing_pin", "join_signing_key_pin"),
        ("kubernetes", "allowed_cluster", "[kubernetes] allowed_clusters"),
        ("", "allowed_clusters", "[kubernetes] allowed_clusters"),
        ("host", "unit", "[host] units"),
    ],
)
def test_a_misspelled_key_is_reported(table: str, key: str, meant: str) -> None:
    ((level, message), _ok) = of("config", config=Config(True, {"": {}, table: {key: "x"}}))
    assert level == WARNING, message
    assert message.endswith(f". Did you mean {meant}?"), message


def test_known_and_unrelated_keys_are_accepted() -> None:
    tables: dict[str, dict[str, Any]] = {
        "": {"command_root_sha256": "", "join_signing_key_pin": "", "signing_key": "/k", "data_dir": "/var/lib/bcd"},
        "host": {"units": True},
        "kubernetes": {"allowed_clusters": ""},
        "helper": {"socket": "/run/bcd/helper.sock", "command_root_sha256": ""},
    }
    assert of("config", config=Config(True, tables)) == [(OK, "/etc/bcd/config.toml is valid and owned by root.")]


# -- helper, agent, program


@pytest.mark.parametrize(
    ("changed", "level", "words"),
    [
        (
            {"socket": UP._replace(active="inactive")},
            FAILURE,
            "bcd-helper.socket is inactive. Run systemctl enable --now",
        ),
        ({"socket": UP._replace(active="failed")}, FAILURE, "bcd-helper.socket has failed"),
        (
            {"socket": UP._replace(enabled="disabled")},
            FAILURE,
            "bcd-helper.socket is disabled, so it will not start at boot",
        ),
        ({"service": IDLE._replace(active="failed")}, FAILURE, "Check journalctl -u bcd-helper.service"),
        ({"listens": False}, FAILURE, "/run/bcd/helper.sock is missing"),
        ({"group": None, "members": ()}, FAILURE, "Group bcd does not exist"),
        ({"members": ()}, WARNING, "Group bcd has no members"),
        ({"systemd": False}, FAILURE, "systemd is not running"),
    ],
)
def test_an_unusable_helper_is_reported(changed: dict[str, Any], level: str, words: str) -> None:
    found = of("helper", helper=HELPER._replace(**changed))
    assert [one for one in found if one[0] == level and words in one[1]], found


def test_a_missing_helper_is_no_problem() -> None:
    assert of("helper") == []
    assert of("helper", helper=HELPER) == [(OK, "bcd helper serves root and group bcd (deploy).")]


@pytest.mark.parametrize(
    ("changed", "level", "words"),
    [
        ({"timer": UP._replace(active="inactive")}, FAILURE, "bcd-agent.timer is inactive"),
        (
            {"timer": UP._replace(enabled="disabled")},
            FAILURE,
            "bcd-agent.timer is disabled, so it will not start at boot",
        ),
        ({"service": IDLE._replace(active="failed")}, FAILURE, "bcd-agent.service has failed"),
        ({"age": 2 * 3600}, WARNING, "The agent last ran 120 minutes ago"),
        ({"age": None}, WARNING, "The agent has not run since boot"),
        (
            {"last_error": "cpu: reboot the node"},
            WARNING,
            "last pass failed. cpu: reboot the node",
        ),
    ],
)
def test_an_inactive_agent_is_reported(changed: dict[str, Any], level: str, words: str) -> None:
    found = of("agent", agent=AGENT._replace(**changed))
    assert [one for one in found if one[0] == level and words in one[1]], found


@pytest.mark.parametrize(
    "agent",
    [
        AGENT,
        AGENT._replace(age=None, uptime=60),  # soon after the boot
        *(AGENT._replace(age=None, service=IDLE._replace(active=state)) for state in ("activating", "active")),
    ],
)
def test_a_running_or_scheduled_agent_is_accepted(agent: Agent) -> None:
    assert of("agent", agent=agent) == [(OK, "bcd agent is maintaining the last accepted configuration.")]
    assert of("agent") == []


def test_program_and_collection_versions_must_match() -> None:
    ((level, message),) = of("program", program=Program("0.1.0", "0.2.0"))
    assert level == WARNING
    assert "is version 0.1.0, but this check ran with version 0.2.0" in message
    ((level, message),) = of("program", helper=HELPER, program=Program("", "0.2.0"))
    assert level == FAILURE
    assert message.startswith("/usr/local/sbin/bcd is missing")
    assert of("program", program=Program("0.2.0+0123456789ab", "0.2.0")) == of("program") == []


def test_gpus_that_cannot_be_held_without_root_are_reported() -> None:
    gpus = Gpus(2, "580.95.05")
    ((level, message),) = of("gpu-binding", root=False, gpus=gpus)
    assert level == WARNING
    assert "node-unprivileged" in message
    assert "GPUs (2)" in message
    beside = of("gpu-binding", root=False, gpus=gpus, helper=Helper(listens=True))
    assert [level for level, _message in (*beside, *of("gpu-binding", gpus=gpus))] == [OK, OK]
    assert of("gpu-binding", root=False) == []


# -- Kubernetes


def test_a_joined_node_without_allowed_clusters_is_a_failure() -> None:
    ((level, message),) = of("allowed-clusters", cluster=WORKER)
    assert level == FAILURE
    assert message.startswith("joining a Kubernetes cluster needs [kubernetes] allowed_clusters in bcd's config")
    assert CLUSTER in message


@pytest.mark.parametrize(
    ("text", "cluster", "level"),
    [
        (CLUSTER, WORKER, OK),
        (f"https://other:6443#sha256:{PIN}", WORKER, WARNING),
        (f"{SERVER}#sha256:{'cd' * 32}", WORKER, WARNING),
        ("", Cluster(MEMBER), OK),  # joined by others
        ("https://10.0.0.1:6443", Cluster(), FAILURE),  # malformed, whoever has joined
        (7, Cluster(), FAILURE),
    ],
)
def test_the_joined_cluster_must_be_allowed(text: Any, cluster: Cluster, level: str) -> None:
    ((found, message),) = of("allowed-clusters", cluster=cluster, config=allowed(text))
    assert found == level, message


def test_allowed_clusters_are_ignored_on_a_non_member() -> None:
    assert of("allowed-clusters", config=allowed(CLUSTER)) == of("allowed-clusters") == []


@pytest.mark.parametrize(
    ("left", "level", "words"),
    [
        (300 * DAY, OK, "is valid for 300 more days"),
        (6 * DAY, WARNING, "expires in 6 days and has not been renewed"),
        (-2 * DAY, FAILURE, "expired 2 days ago"),
        (-NOW, WARNING, "contains no readable certificate"),
    ],
)
def test_the_kubelet_certificate_is_checked(left: int, level: str, words: str) -> None:
    cluster = Cluster(MEMBER._replace(expires=NOW + left))
    ((found, message),) = of("kubelet-certificate", cluster=cluster)
    assert found == level, message
    assert words in message, message


def test_a_kubelet_that_cannot_be_drained_is_a_failure() -> None:
    assert of("kubelet", cluster=Cluster()) == []
    assert of("kubelet", cluster=Cluster(error="No kubeconfig.")) == [(FAILURE, "No kubeconfig.")]


def test_swap_is_reported_unless_the_kubelet_allows_it() -> None:
    swapping = WORKER._replace(swap=("/swapfile",))
    ((level, message),) = of("swap", cluster=swapping)
    assert level == WARNING
    assert message.startswith("Swap is on (/swapfile)")
    assert of("swap", cluster=swapping._replace(swap_allowed=True)) == of("swap", cluster=WORKER) == []
    assert of("swap", cluster=swapping._replace(joined=None)) == []


# -- root's records, and the host


def test_state_files_follow_ups_and_reboots_are_checked() -> None:
    assert of("records", records=Records(errors=("/x is damaged",))) == [(FAILURE, "/x is damaged")]
    ((level, message),) = of("debts", records=Records(follow_ups={"cpu": ("update-grub",)}))
    assert level == WARNING
    assert message.startswith("cpu: An earlier pass left follow-ups pending (update-grub)")
    waiting = {"cpu": "cpu: reboot the node"}
    for age, level, words in (
        (None, OK, "A reboot is pending. cpu: reboot the node"),
        (2 * DAY, OK, "A reboot is pending"),
        (9 * DAY, WARNING, "pending for 9 days. Run the reboot playbook"),
    ):
        ((found, message),) = of("reboot", records=Records(reboot=waiting, reboot_age=age))
        assert found == level, message
        assert words in message, message
    assert of("records") == of("debts") == of("reboot") == []


def test_directories_and_secrets_are_checked() -> None:
    ((level, message),) = of("root-directories", files=Files(("/etc/sysctl.d",)))
    specified = "/etc/sysctl.d is not a directory only root can write: bcd will not write as root under it"
    assert level == FAILURE
    assert message.startswith(specified)
    ((level, message),) = of("secrets", files=Files(readable=(("/etc/bcd/node.key", 0o644),)))
    assert level == FAILURE
    assert "/etc/bcd/node.key has mode 0644" in message
    assert of("root-directories") == of("secrets") == []


@pytest.mark.parametrize(
    ("disk", "levels"),
    [
        (Disk("/boot", 8 * MIB, 1024 * MIB), [FAILURE]),
        (Disk("/boot", 90 * MIB, 1024 * MIB), [WARNING]),
        (Disk("/boot", 150 * MIB, 1024 * MIB), []),  # more than a tenth
        (Disk("/var/lib", 900 * MIB, 50_000 * MIB), [WARNING]),
        (Disk("/var/lib", 2000 * MIB, 50_000 * MIB), []),
    ],
)
def test_free_disk_space_is_checked(disk: Disk, levels: list[str]) -> None:
    assert [level for level, _message in of("disk", disks=(disk,))] == levels


def test_the_lock_clock_and_boot_services_are_checked() -> None:
    ((level, message),) = of("lock", lock=Lock("host_section, process 812", 5 * 3600))
    assert level == WARNING
    assert message.startswith("The holder of the host lock (host_section, process 812)")
    assert of("lock", lock=Lock("host_section, process 812", 60)) == of("lock") == []
    assert [level for level, _message in of("clock", clock="no") + of("clock", clock="yes")] == [WARNING, OK]
    assert of("clock") == []
    ((level, message),) = of("boot-services", failed=("bcd-mig.service",))
    assert level == WARNING
    assert "bcd-mig.service has failed" in message


@pytest.mark.parametrize(("state", "level"), [("failed", FAILURE), ("progressing", WARNING)])
def test_only_a_failed_rollout_is_a_failure(state: str, level: str) -> None:
    assert of("rollout", rollout={"state": state, "message": "Why."}) == [(level, "Why.")]
    assert of("rollout") == []


# -- GPUs


def test_an_active_iommu_without_vfio_is_a_warning() -> None:
    """An IOMMU alone cannot pass a GPU to a virtual machine: that also needs the vfio-pci driver."""
    ((level, message),) = of("iommu", iommu=Iommu(True))
    assert level == WARNING
    assert "the vfio-pci driver is not loaded" in message
    ((level, message),) = of("iommu", iommu=Iommu(False, asked=True, vfio=True))
    assert level == WARNING
    assert "VT-d or AMD-Vi" in message
    assert of("iommu", iommu=Iommu(True, vfio=True)) == [(OK, "An IOMMU is active, and the vfio-pci driver is loaded.")]
    assert of("iommu") == []


def test_gpu_drivers_and_cdi_specs_are_checked() -> None:
    assert of("gpus", gpus=Gpus(2, "580", ("GPU-1: it is lost",))) == [(WARNING, "GPU-1: it is lost")]
    assert of("secure-boot", gpus=Gpus(2, signature_warning="It is unsigned.")) == [(WARNING, "It is unsigned.")]
    assert of("secure-boot", gpus=Gpus(2)) == []
    ((level, message),) = of("dcgm", dcgm=Dcgm("580.95.05", 13, (11, 12)))
    assert level == WARNING
    assert "but has only those for CUDA 11 and 12" in message


@pytest.mark.parametrize(
    ("specs", "words"),
    [
        (Specs(True), "There is no CDI specification for nvidia.com/gpu"),
        (
            Specs(True, (), (("/etc/cdi/nvidia.yaml", "it has no kind"),)),
            "Container runtimes ignore /etc/cdi/nvidia.yaml, which is not a valid CDI",
        ),
        (
            Specs(True, ("/a",), broken=(("/etc/cdi/x.json", "it is empty"),)),
            "Container runtimes ignore /etc/cdi/x.json, which is not a valid CDI",
        ),
        (
            Specs(True, ("/a",), missing_paths=(("/a", ("/dev/nvidia7",)),)),
            "/a refers to missing paths (/dev/nvidia7)",
        ),
    ],
)
def test_cdi_specs_that_provide_no_gpu_are_reported(specs: Specs, words: str) -> None:
    ((level, message),) = of("vendor-cdi", specs=specs, gpus=Gpus(2, "580.95.05"))
    assert level == WARNING, message
    assert message.startswith(words), message
    assert of("vendor-cdi", specs=Specs(True)) == []  # without a driver nothing is to be described


def test_holds_releases_and_events_are_checked() -> None:
    it = Holds(("a1 cannot be made out",), (("a2", "record"),), ("/etc/cdi/bcd-a3.json",))
    assert [(level, message.partition(". ")[0]) for level, message in of("holds", holds=it)] == [
        (FAILURE, "a1 cannot be made out"),
        (WARNING, "/etc/cdi/bcd-a3.json has the wrong owner or mode, or is a symlink"),
        (WARNING, "Hold a2 has no record"),
    ]
    stuck = Holds(releases=(("a1", NOW - 3600), ("a2", NOW - 60)), releases_error="releasing.json cannot be made out")
    assert [(level, message.partition(" ")[0]) for level, message in of("releases", holds=stuck)] == [
        (FAILURE, "releasing.json"),
        (WARNING, "a1"),
    ]
    assert [level for level, _message in of("events", holds=Holds(events=1001))] == [WARNING]
    assert of("holds") == of("releases") == of("events") == of("events", holds=Holds(events=1000)) == []


def test_a_stopped_device_plugin_fails_and_its_other_conditions_warn() -> None:
    exposed = NOT_RUNNING._replace(type="ForeignGpuExposure", reason="PermissiveToolkit", message="Exposed.")
    assert of("device-plugin", holds=Holds(plugin=(exposed, NOT_RUNNING))) == [
        (FAILURE, NOT_RUNNING.message),
        (WARNING, "Exposed."),
    ]
    assert of("device-plugin") == []


# -- checks that cannot run


def test_checks_that_need_root_are_listed_in_one_finding() -> None:
    hidden: Any = Unknown(NotKnownYet(SEEN_AS_ROOT))
    found = run_checks(Snapshot(root=False, time=NOW, records=hidden, holds=hidden, clock="no"))
    assert [(one.check, one.level) for one in found] == [("account", WARNING), ("clock", WARNING)]
    assert found[0].message == (
        "These checks need root and were skipped: debts, device-plugin, events, holds, reboot, records, releases. "
        "Set become: true, or enroll the host with the helper."
    )


def test_a_failed_probe_is_a_warning_of_the_checks_that_need_it() -> None:
    broken: Any = Unknown(StepFailed("cannot read /proc/locks: Input/output error"))
    assert of("lock", lock=broken) == [
        (WARNING, "This check could not run. cannot read /proc/locks: Input/output error")
    ]


def test_findings_are_sorted_and_the_worst_sets_the_state() -> None:
    found = [Finding("b", OK, "x"), Finding("c", FAILURE, "y"), Finding("a", WARNING, "z"), Finding("a", WARNING, "z")]
    ordered = sort_findings(found)
    assert [one.check for one in ordered] == ["c", "a", "b"]
    assert [worst_level(ordered[at:]) for at in range(4)] == [FAILURE, WARNING, OK, OK]
    assert [verdict(ordered, fail_on) for fail_on in ("failure", "warning", "never")] == ["c: y", "c: y a: z", ""]


def test_system_updates_are_reported_only_with_evidence() -> None:
    assert of("gpu-requests") == []
    assert of("daemon-reload") == []
    assert of("runtimes") == of("boot-order") == []
    assert of("driver-upgrades") == of("driver-locks") == of("kernel-updates") == of("next-kernel") == []
    assert of("old-kernels") == []
    assert of("driver-branch") == []
    assert [level for level, _message in of("driver-branch", ended_branch="It has ended.")] == ["warning"]
    assert [level for level, _message in of("next-kernel", next_boot=NextBoot("6", has_module=True))] == ["ok"]


def test_the_gpu_operators_toolkit_needs_no_specification_of_the_hosts() -> None:
    operator = Operator((TOOLKIT,), ("nvidia-driver",))
    assert of("vendor-cdi", specs=Specs(True), gpus=Gpus(2, "580.95.05"), operator=operator) == []
    assert [level for level, _message in of("gpu-operator", operator=operator)] == [OK]
    assert of("gpu-operator") == []


def test_each_check_is_tested_here() -> None:
    text = Path(__file__).read_text(encoding="utf-8")
    shared = ["rdma", "memlock", "acs", "imex"]  # with verification: see test_training.py
    assert [name for name in CHECKS if f'of("{name}"' not in text] == shared


def test_each_check_is_documented() -> None:
    text = (TOP / "plugins" / "modules" / "host_doctor.py").read_text(encoding="utf-8")
    assert [name for name in (*CHECKS, ACCOUNT_CHECK) if f"V({name})" not in text] == []


def test_the_report_fits_the_screen_and_has_no_control_characters() -> None:
    said = "one \x1b[31mword\x1b[0m " + "and another " * 30 + "\u202eGPU-5f1c2a90-0000-4000-8000-000000000001"
    lines = format_doctor({"state": "warning", "findings": [Finding("vendor-cdi", WARNING, said)._asdict()]})
    assert max(map(len, lines)) <= COLUMNS
    assert lines[0].startswith("warning  vendor-cdi  one \\x1b[31mword")
    assert all(line.startswith(" " * 21) for line in lines[1:-1])
    assert "\\u202eGPU-5f1c2a90-0000-4000-8000-000000000001" in " ".join(lines)
    assert lines[-1] == "warning: 0 failures, 1 warning, 0 ok"


def test_holds_of_an_earlier_release_need_their_boot_service():
    [(level, message)] = CHECKS["holds"](Snapshot(holds=Holds(lacks_boot_service=True)))
    assert level == "warning"
    assert "bcd-holds.service" in message
