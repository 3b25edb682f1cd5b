# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each way that a join fails: it is explained, cleaned up, and a later pass joins."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Callable, NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    JOIN_FILE,
    KUBELET_CONF,
    RECORD,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import kernel
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.join_errors import CA, LEFTOVERS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT
from tests.cluster.authority import Made
from tests.cluster.control_plane import TOKEN, Cluster
from tests.cluster.kubeadm import Answer as Said
from tests.cluster.kubeadm import kubeadm
from tests.unit.fakes import kube_host
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost, allowed
from tests.unit.fakes.kube_passes import NODE, actions, given, joins, message, passed, shows
from tests.unit.fakes.promises import a_kill_loses_nothing

SECRET = TOKEN.partition(".")[2]
OTHER = "zzzzzz.fedcba9876543210"
WRONG = "abcdef.aaaaaaaaaaaaaaaa"  # the id of the one that the cluster knows
BOUND = 420.0  # seconds that any of these may take


class Hurried(KubeHost):
    """Its clock runs away while something waits."""

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds * 5)


@contextmanager
def a_join_fails(rc: int, text: str) -> Iterator[None]:
    """Have kubeadm join do what it does, and fail with this."""

    def instead(worker: Any, argv: tuple[str, ...], *more: Any) -> Said:
        said = kubeadm(worker, argv, *more)
        return said._replace(rc=rc, out="", err=text, text=text) if argv[1] == "join" else said

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(kube_host, "run_kubeadm", instead)
        yield


def nothing(_host: KubeHost, _cluster: Cluster) -> None:
    """No cause, or none that has to be taken away."""


class Case(NamedTuple):
    """Something that is wrong, what is said of it, and how it is mended.

    `past_start`: kubeadm gets so far that it leaves files.
    """

    name: str
    words: tuple[str, ...]
    retryable: bool
    wrong: Callable[[KubeHost, Cluster], object] = nothing
    mended: Callable[[KubeHost, Cluster], object] = nothing
    token: str = TOKEN
    version: str = "1.31.14"


def set_fault(name: str, value: object) -> Callable[[KubeHost, Cluster], None]:
    return lambda _host, cluster: setattr(cluster.faults, name, value)


def set_machine(name: str, value: object) -> Callable[[KubeHost, Cluster], None]:
    return lambda host, _cluster: setattr(host, name, value)


def certified(*names: str) -> Callable[[KubeHost, Cluster], None]:
    """Have the API server's certificate be for these names."""

    def serve(_host: KubeHost, cluster: Cluster) -> None:
        assert isinstance(cluster.authority, Made)
        cluster.stop()
        cluster.authority.hosts = names
        cluster.start()

    return serve


def lose_token(_host: KubeHost, cluster: Cluster) -> None:
    cluster.expire()


def let_kubelet_die(host: KubeHost, _cluster: Cluster) -> None:
    """Swap that something turns on again while kubeadm runs."""

    def stage(name: str) -> None:
        if name == "kubelet-start":
            host.swap_on()

    host.worker.stage = stage  # type: ignore[method-assign]


def let_kubelet_live(host: KubeHost, _cluster: Cluster) -> None:
    del host.worker.stage


CASES = [
    Case("unknown", ("The bootstrap token is unknown to", "kubeadm token create"), True, token=OTHER),
    Case("expired", ("or has expired", "kubeadm token create"), True, lose_token, lambda _h, c: c.token()),
    Case(
        "unsigned",
        ("The bootstrap token is unknown to",),
        True,
        set_fault("no_signature", True),
        set_fault("no_signature", False),
    ),
    Case("refusing", ("Cannot reach", "refused"), True, lambda _h, c: c.stop(), lambda _h, c: c.start()),
    Case("sick", ("Cannot reach",), True, set_fault("status", 500), set_fault("status", 0)),
    Case("silent", ("Cannot reach", "network"), True, set_fault("hang", True), set_fault("hang", False)),
    Case(
        "another name",
        ("Cannot reach", "x509: certificate is not valid for 127.0.0.1"),
        True,
        certified("10.96.0.1"),
        certified("127.0.0.1"),
    ),
    Case(
        "namesake",
        ("a Ready Node gpu-01", f"kubectl delete node {NODE}"),
        False,
        lambda _host, cluster: cluster.node(NODE),
        lambda _host, cluster: cluster.delete_node(NODE),
    ),
    Case(
        "namesake of a new kubeadm",
        ("a Ready Node gpu-01",),
        False,
        lambda _host, cluster: cluster.node(NODE),
        lambda _host, cluster: cluster.delete_node(NODE),
        version="1.36.2",
    ),
    Case(
        "old cluster",
        ("too new for the cluster", "1.29.4", "kubernetesVersion"),
        False,
        lambda _host, cluster: setattr(cluster, "version", "1.29.4"),
        lambda _host, cluster: setattr(cluster, "version", "1.31.0"),
    ),
    Case(
        "dead kubelet",
        ("The kubelet does not start", "swap on is not supported"),
        True,
        let_kubelet_die,
        let_kubelet_live,
    ),
    Case(
        "dead kubelet of an old kubeadm",
        ("The kubelet does not start", "swap on is not supported"),
        True,
        let_kubelet_die,
        let_kubelet_live,
        version="1.28.15",
    ),
    Case(
        "waiting for a certificate",
        ("waiting for a certificate", "kubectl get csr"),
        True,
        set_fault("no_approval", True),
        set_fault("no_approval", False),
    ),
    Case(
        "old cgroups",
        ("SystemVerification", "cgroup v2"),
        False,
        set_machine("cgroups", 1),
        set_machine("cgroups", 2),
        version="1.36.2",
    ),
    Case(
        "missing program",
        ("FileExisting-losetup", "Install losetup"),
        False,
        set_machine("missing", {"losetup"}),
        set_machine("missing", set()),
    ),
]


def left(host: KubeHost) -> list[str]:
    """Return the files that a failed join has left behind."""
    return [path for path in (*LEFTOVERS, KUBELET_CONF, JOIN_FILE, RECORD) if path in host.files]


def is_clean(host: KubeHost, outcome: Outcome, token: str) -> None:
    """Nothing is left of it, and nothing tells the token."""
    assert left(host) == []
    assert StateFiles(host).history(UNIT.name).follow_ups == frozenset()
    assert host.kubelet == "inactive" or not outcome.changed or "activating" not in host.kubelet
    secret = token.partition(".")[2]
    assert secret not in repr(outcome)
    assert host.holds(secret) == []


@pytest.mark.sampled
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
@pytest.mark.slow
def test_the_failure_is_explained_and_the_next_pass_joins(case: Case) -> None:
    with Cluster(version=case.version) as cluster:
        cluster.token()
        host = Hurried(cluster, version=case.version)
        case.wrong(host, cluster)
        begin = host.clock()
        done = passed(host, case.token)
        assert done.failure is not None
        assert done.failure.reason == "StepFailed"
        assert done.failure.retryable == case.retryable
        assert [word for word in case.words if word not in message(done)] == []
        assert host.clock() - begin < BOUND * 5
        is_clean(host, done, case.token)
        again = passed(host, case.token)  # the cause is still there: the same answer, and not the trace of another
        assert message(again) == message(done)
        assert again.changed is False or case.name.startswith("dead kubelet")  # where swap is turned off again
        is_clean(host, again, case.token)
        case.mended(host, cluster)
        cluster.token()
        after = passed(host)
        assert after.state == "converged"
        assert after.failure is None
        assert host.text(RECORD) is not None
        assert host.holds(SECRET) == []


@pytest.mark.parametrize("version", ["1.28.15", "1.31.14"])
def test_an_expired_token_fails_after_half_a_minute(version: str) -> None:
    with Cluster(version=version) as cluster:
        host = KubeHost(cluster, version=version)
        begin = host.clock()
        assert "or has expired" in message(passed(host))
        assert 25 <= host.clock() - begin <= 45


@pytest.mark.slow
def test_a_wrong_secret_is_not_tried_again_before_it_changes(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    first = passed(host, WRONG)
    assert first.failure is not None
    assert joins(host) == 1
    assert "its secret does not match" in message(first)
    is_clean(host, first, WRONG)
    second = passed(host, WRONG)
    assert second.failure is not None
    assert joins(host) == 1
    assert second.failure.retryable is False
    assert second.changed is False
    assert "its secret does not match" in message(second)
    host.reboot()
    assert passed(host, WRONG).failure is not None
    assert joins(host) == 2
    assert passed(host).state == "converged"


def test_an_unpinned_ca_is_reported_with_both_pins(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    wrong = "0" * 64
    host.put("/etc/bcd/config.toml", f'[kubernetes]\nallowed_clusters = "{cluster.url}#sha256:{wrong}"\n')
    done = passed(host, caCertSha256=wrong)
    assert done.failure is not None
    assert done.failure.retryable is False
    assert f"sha256:{wrong}" in message(done)
    assert f"sha256:{cluster.pin}" in message(done)
    is_clean(host, done, TOKEN)
    again = passed(host, caCertSha256=wrong)
    assert message(again) == message(done)
    assert again.changed is False
    host.put("/etc/bcd/config.toml", allowed(cluster)["/etc/bcd/config.toml"])
    after = passed(host)
    assert after.state == "converged"
    assert after.failure is None
    assert host.text(RECORD) is not None


@pytest.mark.slow
def test_an_unreachable_advertised_address_is_reported(cluster: Cluster) -> None:
    host = Hurried(cluster)
    by, cluster.host = cluster.url, "127.0.0.9"  # where nobody listens
    done = passed(host, apiServer=by)
    assert done.failure is not None
    assert done.failure.retryable
    told = (
        f"Cannot reach https://127.0.0.9:{cluster.port}",
        "connection refused",
        f"comes from the cluster-info of {by}",
    )
    assert [words for words in told if words not in message(done)] == []
    is_clean(host, done, TOKEN)
    cluster.host = "127.0.0.1"
    assert passed(host, apiServer=by).state == "converged"


@pytest.mark.slow
def test_one_pin_of_a_bundle_is_enough(cluster: Cluster) -> None:
    with Cluster() as other:
        cluster.bundle = other.ca + cluster.ca  # a rotation
        host = KubeHost(cluster)
        assert passed(host).state == "converged"
        assert passed(host, "").changed is False


@pytest.mark.slow
def test_while_the_packages_wait_for_their_repository_nothing_is_joined(cluster: Cluster) -> None:
    host = KubeHost(cluster, installed=False)
    net = host.shelf.net
    gone = {address: net.pop(address) for address in list(net)}
    done = passed(host)
    assert done.state == "progressing"
    assert done.failure is None
    assert [wait.reason for wait in done.pending] == ["NotReady"]
    assert not any(action.startswith("Join ") for action in actions(done))
    net.update(gone)
    assert passed(host).state == "converged"


def test_a_kubelet_that_has_its_certificate_when_kubeadm_gives_up_is_a_member(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    said = "error: error execution phase kubelet-wait-bootstrap: nonsense\n"
    with a_join_fails(1, said):
        done = passed(host)
    assert done.failure is None
    assert done.pending == ()
    assert joins(host) == 1
    assert RECORD in host.files
    assert passed(host, "").state == "converged"
    assert joins(host) == 1


def test_the_token_is_masked_in_kubeadm_output(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    said = f'discovery.bootstrapToken.token: Invalid value: "{TOKEN}": it is invalid, {SECRET}\nerror: no\n'
    cluster.expire()
    with a_join_fails(3, said):
        done = passed(host)
    assert "Invalid value" in message(done)
    is_clean(host, done, TOKEN)


def test_an_invalid_configuration_is_refused_before_the_join(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    real = host.programs["kubeadm"]
    complaint = 'error: strict decoding error: unknown field "nodeRegistration.taint"'

    def strict(there: Any, argv: tuple[str, ...]) -> Answer:
        return Answer(1, "", complaint) if argv[:3] == ("kubeadm", "config", "validate") else real(there, argv)

    host.programs["kubeadm"] = strict
    done = passed(host)
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert joins(host) == 0
    assert host.calls == []
    assert "unknown field" in message(done)


@pytest.mark.slow
def test_a_failed_cleanup_is_retried_and_leaves_no_token(cluster: Cluster) -> None:
    cluster.node(NODE)
    host = KubeHost(cluster, version="1.36.2")
    rm = host.programs["rm"]
    host.programs["rm"] = lambda _host, _argv: Answer(1, "", "rm: cannot remove: Read-only file system\n")
    done = passed(host)
    assert done.failure is not None
    assert "Read-only file system" in message(done)
    assert CA in host.files
    assert host.holds(SECRET) == []
    host.programs["rm"] = rm
    cluster.delete_node(NODE)
    after = passed(host)
    assert after.state == "converged"
    assert after.failure is None
    assert host.holds(SECRET) == []


@pytest.mark.slow
def test_an_old_membership_record_does_not_hide_a_failed_join(cluster: Cluster) -> None:
    host = Hurried(cluster)
    assert passed(host).state == "converged"
    host.programs["kubeadm"](host, ("kubeadm", "reset", "--force"))
    cluster.delete_node(NODE)
    cluster.faults.no_approval = True
    done = passed(host)
    assert "kubectl get csr" in message(done)
    is_clean(host, done, TOKEN)
    cluster.faults.no_approval = False
    assert passed(host).state == "converged"
    assert RECORD in host.files


def test_a_pending_prerequisite_blocks_the_join(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    host = KubeHost(cluster)
    with monkeypatch.context() as patch:
        patch.setattr(kernel, "plan", lambda todo, _now, _past: todo.wait("NotReady", "the kernel is late"))
        done = passed(host)
    assert [wait.message for wait in done.pending] == ["the kernel is late"]
    assert joins(host) == 0
    assert passed(host).state == "converged"


@pytest.mark.slow
def test_a_kill_during_a_failing_pass_leaves_nothing(cluster: Cluster) -> None:
    def machine() -> KubeHost:
        cluster.nodes.clear()
        cluster.node(NODE)
        return KubeHost(cluster, version="1.36.2")

    def seen(host: FakeHost) -> object:
        assert isinstance(host, KubeHost)
        return shows(host), left(host), host.holds(SECRET), StateFiles(host).history(UNIT.name).follow_ups

    settings = machine().settings()
    assert a_kill_loses_nothing(UNIT, machine, settings, seen, given=given()) > 10
