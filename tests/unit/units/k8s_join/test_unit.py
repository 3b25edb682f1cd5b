# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""k8s-join makes a machine a worker of a stand-in cluster that serves https."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    BOOTSTRAP_CONF,
    CLEAN_JOIN,
    JOIN_FILE,
    KUBELET_CONF,
    RECORD,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.join_errors import LEFTOVERS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT
from tests.cluster.control_plane import TOKEN, Cluster
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, REFERENCE, actions, given, joins, message, passed, shows, waits
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.fakes.sweeps import sweep

SECRET = TOKEN.partition(".")[2]
TAINT = "nvidia.com/gpu=present:NoSchedule"
ALL: dict[str, Any] = {"labels": {"tier": "gpu"}, "taints": [TAINT]}
OURS = {"bcd.dev/node-id": "node-7", "bcd.dev/site": "fra", "tier": "gpu"}


def bare(cluster: Cluster) -> KubeHost:
    """A machine with nothing of Kubernetes, and with swap."""
    host = KubeHost(cluster, installed=False, containerd="")
    host.swap_on()
    return host


class Hurried(KubeHost):
    """Its clock runs away while a pass waits."""

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds * 20)


def follow_ups(host: KubeHost) -> frozenset[str]:
    return StateFiles(host).history(UNIT.name).follow_ups


def recorded(host: KubeHost) -> list[str]:
    """The taints of the record."""
    taints = json.loads(host.text(RECORD) or "{}")["taints"]
    return [f"{taint['key']}={taint['value']}:{taint['effect']}" for taint in taints]


# -- the join


@pytest.mark.slow
def test_a_bare_machine_becomes_a_worker(cluster: Cluster) -> None:
    host = bare(cluster)
    done = passed(host, **ALL)
    assert done.failure is None
    assert done.pending == ()
    assert done.conditions == ()
    assert done.state == "converged"
    assert cluster.labels(NODE) == OURS
    assert cluster.taints(NODE) == [TAINT]
    assert host.kubelet == "active"
    assert host.services.enabled("kubelet.service") is True
    assert follow_ups(host) == frozenset()
    assert host.text(KUBELET_CONF) is not None
    assert host.holds(SECRET) == []
    assert SECRET not in repr(done)
    second_pass_is_quiet(UNIT, host, host.settings(**ALL))


def test_check_mode_plans_the_join_of_a_bare_machine_without_a_token(cluster: Cluster) -> None:
    host = bare(cluster)
    files = dict(host.files)
    planned = passed(host, "", check=True, **ALL)
    assert f"Join {cluster.url} as {NODE}" in actions(planned)
    assert planned.needs == (REFERENCE,)
    assert planned.failure is None
    assert host.files == files
    assert host.calls == []


@pytest.mark.slow
def test_check_mode_predicts_the_steps(cluster: Cluster) -> None:
    def ready() -> KubeHost:
        cluster.nodes.clear()
        host = KubeHost(cluster)
        host.swap_on()
        return host

    machines: tuple[Callable[[], KubeHost], ...] = (lambda: bare(cluster), ready)
    for machine in machines:
        cluster.nodes.clear()
        host = machine()
        real = check_is_truthful(UNIT, machine, host.settings(**ALL), given())
        assert real.state == "converged"


@pytest.mark.slow
@sweep(2)
def test_a_kill_at_any_change_loses_nothing(cluster: Cluster, stride: int) -> None:
    def machine() -> KubeHost:
        cluster.nodes.clear()
        host = KubeHost(cluster)
        host.swap_on()
        return host

    settings = machine().settings(**ALL)
    assert a_kill_loses_nothing(UNIT, machine, settings, shows, given=given(), stride=stride) > 15


@pytest.mark.parametrize(
    "version", ["1.24.17", "1.26.15", "1.27.16", "1.28.15", "1.30.14", "1.31.14", "1.35.0", "1.36.2"]
)
def test_each_kubeadm_version_gets_its_configuration_format(version: str) -> None:
    minor = int(version.split(".")[1])
    with Cluster(version=version) as cluster:
        cluster.token()
        host = KubeHost(cluster, version=version)
        done = passed(host, **ALL)
        assert done.state == "converged"
        assert done.failure is None
        assert cluster.labels(NODE) == OURS
        assert cluster.taints(NODE) == [TAINT]
    validated = any(argv[:3] == ("kubeadm", "config", "validate") for argv in host.typed)
    assert validated is (minor >= 28)


@pytest.mark.slow
def test_without_a_token_the_prerequisites_are_still_applied(cluster: Cluster) -> None:
    host = bare(cluster)
    done = passed(host, "", **ALL)
    assert done.state == "progressing"
    assert done.needs == (REFERENCE,)
    assert done.failure is None
    assert joins(host) == 0
    assert [REFERENCE in wait for wait in waits(done)] == [True]
    assert host.text("/etc/sysctl.d/90-bcd-k8s.conf") is not None
    assert passed(host, **ALL).state == "converged"


@pytest.mark.parametrize("token", ["abcdef", "ABCDEF.0123456789abcdef", f"{TOKEN}\n", "<the secret>", f"x{TOKEN}"])
def test_a_malformed_token_is_refused_and_not_shown(cluster: Cluster, token: str) -> None:
    host = KubeHost(cluster)
    done = passed(host, token)
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert host.calls == []
    assert joins(host) == 0
    assert "Invalid bootstrap token" in message(done)
    assert token not in repr(done)


def test_a_deferred_prerequisite_blocks_the_join(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.swap_on()
    done = passed(host, max_disruption="none")
    assert [wait.reason for wait in done.pending] == ["HeldBack"]
    assert joins(host) == 0
    assert done.failure is None
    assert passed(host).state == "converged"


def test_a_failed_prerequisite_blocks_the_join(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    swapoff = host.programs["swapoff"]
    host.swap_on()
    host.programs["swapoff"] = lambda _host, _argv: Answer(4, "", "swapoff: /swap.img: Cannot allocate memory\n")
    done = passed(host)
    assert done.state == "progressing"
    assert joins(host) == 0
    host.programs["swapoff"] = swapoff
    assert passed(host).state == "converged"


# -- what the Node shows


@pytest.mark.slow
def test_an_existing_node_keeps_its_labels_and_taints_and_this_is_reported(cluster: Cluster) -> None:
    cluster.node(NODE, {"old": "label"}, ready=False)
    host = KubeHost(cluster)
    done = passed(host, **ALL)
    assert done.state == "converged"
    assert done.failure is None
    assert cluster.labels(NODE) == {**OURS, "old": "label"}
    assert recorded(host) == []  # what the Node shows, not what was asked for
    drift = done.conditions[0]
    assert drift.type == "KubernetesTaintsDrift"
    assert drift.reason == "NodeRestriction"
    cluster.admin(drift.message[drift.message.index("kubectl taint node") :])
    assert cluster.taints(NODE) == [TAINT]
    after = passed(host, "", **ALL)
    assert after.conditions == ()
    assert after.state == "converged"
    assert recorded(host) == [TAINT]


@pytest.mark.slow
def test_a_late_registration_is_awaited_without_rejoining(cluster: Cluster) -> None:
    cluster.faults.no_registration = True
    host = Hurried(cluster)
    begin = host.clock()
    done = passed(host, **ALL)
    assert done.state == "progressing"
    assert done.failure is None
    assert joins(host) == 1
    assert host.clock() - begin < 300
    assert any("Node gpu-01 is not registered yet" in wait for wait in waits(done))
    assert host.text(RECORD) is None
    assert host.holds(SECRET) == []
    again = passed(host, "", **ALL)  # no token is asked for any more
    assert again.state == "progressing"
    assert again.needs == ()
    assert joins(host) == 1
    cluster.faults.no_registration = False
    after = passed(host, "", **ALL)
    assert after.state == "converged"
    assert joins(host) == 1
    assert cluster.taints(NODE) == [TAINT]
    assert host.text(RECORD) is not None
    assert follow_ups(host) == frozenset()


@pytest.mark.slow
def test_an_api_server_lost_after_the_join_is_awaited(cluster: Cluster) -> None:
    host = Hurried(cluster)
    host.worker.stage = lambda name: cluster.stop() if name == "done" else None  # type: ignore[method-assign]
    done = passed(host)
    assert done.state == "progressing"
    assert done.failure is None
    assert joins(host) == 1
    assert any("Connection refused" in wait for wait in waits(done))
    cluster.start()
    assert passed(host, "").state == "converged"
    assert joins(host) == 1


# -- power loss


@pytest.mark.parametrize("stage", ["preflight", "discovery", "kubelet-start", "kubelet-wait-bootstrap"])
@pytest.mark.parametrize("version", ["1.28.15", "1.31.14", "1.36.2"])
@pytest.mark.slow
def test_a_join_that_lost_power_is_cleaned_up_and_repeated(stage: str, version: str) -> None:
    with Cluster(version=version) as cluster:
        cluster.token()
        host = KubeHost(cluster, version=version)
        host.dies_at = stage
        cluster.faults.no_approval = True
        with pytest.raises(Killed):
            passed(host, **ALL)
        assert JOIN_FILE in host.files  # nobody was left to remove it
        assert follow_ups(host) == {CLEAN_JOIN}
        cluster.faults.no_approval = False
        host.typed.clear()
        done = passed(host, **ALL)
        assert done.state == "converged"
        assert done.failure is None
        assert joins(host) == 1
        assert host.holds(SECRET) == []
        assert cluster.labels(NODE) == OURS
        assert follow_ups(host) == frozenset()


@pytest.mark.slow
def test_a_join_that_completed_before_a_power_loss_is_only_recorded(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.dies_at = "done"
    with pytest.raises(Killed):
        passed(host, **ALL)
    host.put(BOOTSTRAP_CONF, f"token: {TOKEN}\n")  # kubeadm removes it last
    host.typed.clear()
    host.boot()
    done = passed(host, "", **ALL)
    assert done.state == "converged"
    assert done.failure is None
    assert joins(host) == 0
    assert follow_ups(host) == frozenset()
    assert host.holds(SECRET) == []
    assert host.text(RECORD) is not None


@pytest.mark.slow
def test_a_power_loss_during_a_join_leaves_no_token(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    cluster.faults.no_approval = True
    host.dies_at = "kubelet-wait-bootstrap"
    with pytest.raises(Killed):
        passed(host, **ALL)
    assert host.holds(SECRET)
    done = passed(host, "", **ALL)
    assert done.needs == (REFERENCE,)
    assert host.holds(SECRET) == []
    assert [path for path in (*LEFTOVERS, KUBELET_CONF) if path in host.files] == []


@pytest.mark.slow
def test_check_mode_lists_the_cleanup_after_a_reboot_during_a_join(cluster: Cluster) -> None:
    def machine() -> KubeHost:
        cluster.nodes.clear()
        cluster.faults.no_approval = True
        host = KubeHost(cluster)
        host.dies_at = "kubelet-wait-bootstrap"
        with pytest.raises(Killed):
            passed(host, **ALL)
        host.boot()
        assert host.kubelet == "active"  # it waits for its certificate
        host.put("/proc/sys/net/ipv4/ip_forward", "1\n")
        host.calls.clear()
        host.worker.stage = approve  # type: ignore[method-assign]
        return host

    def approve(name: str) -> None:
        cluster.faults.no_approval = not name

    real = check_is_truthful(UNIT, machine, machine().settings(**ALL), given())
    assert real.state == "converged"
    assert real.failure is None
    done = actions(real)
    assert [
        line.partition(" (")[0] for line in done if line.startswith(("Stop kubelet", "Remove the files", "Join"))
    ] == [
        "Stop kubelet.service after the failed join",
        "Remove the files of the failed join",
        f"Join {cluster.url} as {NODE}",
    ]


def test_a_kubelet_that_becomes_a_member_after_a_reboot_is_only_recorded(cluster: Cluster) -> None:
    cluster.faults.no_approval = True
    host = KubeHost(cluster)
    host.dies_at = "kubelet-wait-bootstrap"
    with pytest.raises(Killed):
        passed(host, **ALL)
    cluster.faults.no_approval = False
    host.typed.clear()
    host.boot()
    done = passed(host, "", **ALL)
    assert done.failure is None
    assert done.needs == ()
    assert joins(host) == 0
    assert follow_ups(host) == frozenset()
    assert host.text(RECORD) is not None
    assert host.holds(SECRET) == []


@pytest.mark.slow
def test_a_kubeadm_that_outlived_its_pass_is_waited_for(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.dies_at = "discovery"
    with pytest.raises(Killed):
        passed(host)
    host.typed.clear()
    host.put("/proc/4242/cmdline", f"/usr/bin/kubeadm\0join\0--config\0{JOIN_FILE}\0")
    done = passed(host)
    assert done.state == "progressing"
    assert done.failure is None
    assert joins(host) == 0
    assert any("still running" in wait for wait in waits(done))
    del host.files["/proc/4242/cmdline"]
    assert passed(host).state == "converged"


# -- whose it is


def test_a_member_joined_by_hand_is_maintained_but_never_reset(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert host.join_by_hand().rc == 0
    done = passed(host, "", labels={"tier": "gpu"})
    assert done.state == "converged"
    assert done.failure is None
    assert cluster.labels(NODE) == OURS
    assert host.text(RECORD) is None
    assert passed(host, "", labels={"tier": "gpu"}).changed is False
    gone = converge_unit(UNIT, host, None)
    assert gone.failure is None
    assert host.text(KUBELET_CONF) is not None
    assert ("kubeadm", "reset") not in {argv[:2] for argv in host.typed}


@pytest.mark.slow
def test_a_member_that_was_reset_by_hand_joins_again(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert passed(host).state == "converged"
    host.programs["kubeadm"](host, ("kubeadm", "reset", "--force"))
    cluster.delete_node(NODE)
    done = passed(host, **ALL)
    assert done.state == "converged"
    assert done.failure is None
    assert joins(host) == 2
    assert cluster.labels(NODE) == OURS


@pytest.mark.slow
def test_labels_of_a_reregistered_node_stay_managed(cluster: Cluster) -> None:
    """Its kubelet has the labels and taints of the join for good, whatever has left the settings since."""
    host = KubeHost(cluster)
    old, new = "old=1:NoSchedule", "new=1:NoSchedule"
    assert passed(host, labels={"pool": "a", "team": "ml"}, taints=[old]).state == "converged"
    now: dict[str, Any] = {"labels": {"team": "ml"}, "taints": [new]}
    passed(host, "", **now)
    cluster.admin(f"kubectl taint node {NODE} {new} old:NoSchedule- --overwrite")
    cluster.admin(f"kubectl label node {NODE} pool=a")  # theirs, since it left the settings
    done = passed(host, "", **now)
    assert done.changed is True
    assert done.conditions == ()
    assert cluster.labels(NODE)["pool"] == "a"
    assert passed(host, "", **now).changed is False
    cluster.delete_node(NODE)
    after = passed(host, "", **now)
    assert after.state == "progressing"  # for the taints
    assert "pool" not in cluster.labels(NODE)
    assert cluster.taints(NODE) == [old]
    [condition] = after.conditions
    command = f"kubectl taint node {NODE} {new} old:NoSchedule- --overwrite"
    assert condition.message.endswith(command)
    again = passed(host, "", **now)
    assert again.changed is False
    assert again.conditions == after.conditions
    cluster.admin(command)
    assert passed(host, "", **now).conditions == ()
    assert cluster.taints(NODE) == [new]


@pytest.mark.slow
def test_the_server_in_kubelet_conf_may_differ_from_the_joined_one(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    address = cluster.url.replace("127.0.0.1", "localhost")
    allowed = f'[kubernetes]\nallowed_clusters = "{address}#sha256:{cluster.pin}"\n'
    host.put("/etc/bcd/config.toml", allowed)
    done = passed(host, apiServer=address)
    assert done.state == "converged"
    assert done.failure is None
    assert cluster.url in (host.text(KUBELET_CONF) or "")
    again = passed(host, "", apiServer=address)
    assert again.state == "converged"
    assert again.changed is False


@pytest.mark.slow
def test_an_unreadable_containerd_does_not_block_the_removal(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.swap_on()
    assert passed(host, **ALL).state == "converged"
    config = host.text("/etc/containerd/config.toml") or ""
    host.put("/etc/containerd/config.toml", "version = = 2\n")
    gone = converge_unit(UNIT, host, None)
    assert gone.failure is not None
    assert "/etc/containerd/config.toml" in gone.failure.message
    assert [path for path in (KUBELET_CONF, RECORD, "/etc/sysctl.d/90-bcd-k8s.conf") if path in host.files] == []
    assert "/swap.img" in (host.text("/proc/swaps") or "")
    host.put("/etc/containerd/config.toml", config)
    after = converge_unit(UNIT, host, None)
    assert after.failure is None
    assert after.state == "converged"
    assert after.changed is True
    assert converge_unit(UNIT, host, None).changed is False


def test_an_account_that_cannot_read_the_membership_defers_to_root(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert passed(host).state == "converged"
    host.user = 1000
    host.unreadable = {KUBELET_CONF}
    seen = passed(host, "", check=True)
    assert seen.failure is None
    assert [line.later for line in seen.steps] == [True]
    assert "read as root" in actions(seen)[0]
