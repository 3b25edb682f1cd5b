# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A sick host cordons its Node, and lifts no cordon but its own. tests/real/slurm has the Slurm node."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.kube_node import node_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.quarantine import has_marks
from tests.cluster.control_plane import Cluster
from tests.unit.converge.test_whole_host import run_pass
from tests.unit.entry.helper import helped
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, passed
from tests.unit.fakes.sick_host import KMSG, check, configure, log
from tests.unit.fakes.whole_host import UNITS, WholeHost

CORDON = "[health]\ncordon = true\n"


@pytest.fixture
def cluster():
    with Cluster() as running:
        running.token()
        yield running


@pytest.fixture
def host(cluster, monkeypatch):
    """A sick worker that may cordon itself."""
    member = KubeHost(cluster)
    assert passed(member).state == "converged"
    configure(helped.stand_in(monkeypatch, member), CORDON)
    log(member, "NVRM: Xid (PCI:0000:17:00): 79, GPU has fallen off the bus.")
    return member


def is_cordoned(cluster):
    return bool(cluster.nodes[NODE]["spec"].get("unschedulable"))


def kube_node(state):
    return node_result({"state": state, "timeout": 5}, False)


def test_it_is_off_by_default(host, cluster):
    configure(host, "")
    assert check()["healthy"] is False
    assert is_cordoned(cluster) is False
    assert has_marks(host) is False


@pytest.mark.slow
def test_the_agent_cordons_and_uncordons_without_a_controller(host, cluster):
    assert check(check_mode=True)["changed"] is True
    assert is_cordoned(cluster) is False
    assert has_marks(host) is False
    reapply(host, StateFiles(host), lambda _line: None)
    assert is_cordoned(cluster) is True
    assert check()["changed"] is False
    host.reboot()
    host.put(KMSG, "")
    reapply(host, StateFiles(host), lambda _line: None)
    assert is_cordoned(cluster) is False
    assert has_marks(host) is False


@pytest.mark.slow
@pytest.mark.parametrize("config", ["", "[health]\nmonitor = false"])
def test_turning_it_off_lifts_the_cordon(host, cluster, config):
    check()
    configure(host, config)
    reapply(host, StateFiles(host), lambda _line: None)
    assert is_cordoned(cluster) is False
    assert has_marks(host) is False


def test_an_administrators_cordon_stays(host, cluster):
    cluster.put({**cluster.nodes[NODE], "spec": {"unschedulable": True}})
    assert "someone else" in check()["notes"][0]
    assert check("all")["healthy"] is True
    assert is_cordoned(cluster) is True
    assert has_marks(host) is False


@pytest.mark.slow
@pytest.mark.parametrize("first_to_cordon", ["health", "reboot"])
@pytest.mark.parametrize("first_to_lift", ["health", "reboot"])
def test_a_cordon_shared_with_a_reboot_stays_until_both_lift_it(host, cluster, first_to_cordon, first_to_lift):
    cordon = {"health": check, "reboot": lambda: kube_node("cordoned")}
    lift = {"health": lambda: check("all"), "reboot": lambda: kube_node("schedulable")}
    for actions, first, expected in ((cordon, first_to_cordon, [True, True]), (lift, first_to_lift, [True, False])):
        states = []
        for name in sorted(actions, key=first.__ne__):
            result = actions[name]()
            assert "msg" not in result
            assert result.get("pending", []) == []
            states.append(is_cordoned(cluster))
        assert states == expected


@pytest.mark.slow
def test_a_reboot_does_not_lift_a_cordon_that_it_never_shared(host, cluster):
    check()
    assert kube_node("schedulable")["cordoned_by"] == "health"
    assert is_cordoned(cluster) is True


@pytest.mark.slow
@pytest.mark.parametrize("change", range(1, 5))
def test_a_killed_check_leaves_no_cordon_behind(host, cluster, change):
    host.kill_at = len(host.calls) + change
    with pytest.raises(Killed):
        check()
    check("all")
    assert is_cordoned(cluster) is False
    assert has_marks(host) is False


@pytest.mark.slow
def test_an_unreachable_cluster_fails_the_task_and_keeps_the_findings(host, cluster):
    cluster.stop()
    result = check()
    assert result["verdict"] == "reboot"
    assert result["retryable"] is True
    assert result["msg"]


@pytest.mark.slow
def test_the_cordon_stays_while_the_health_is_unknown(host, cluster):
    check()
    host.reboot()
    host.unreadable.add(KMSG)
    host.programs.pop("journalctl", None)
    assert check()["report"][0] == "unknown"
    assert is_cordoned(cluster) is True


@pytest.mark.slow
def test_stopped_services_call_for_a_cordon(monkeypatch):
    host = WholeHost(fresh=True)
    run_pass(host, UNITS)
    configure(helped.stand_in(monkeypatch, host), CORDON)
    host.put(KMSG, "")
    assert check()["cordon_reasons"] == []
    for service in ("nvidia-fabricmanager.service", "bcd-mps.service"):
        host.play(("systemctl", "stop", service))
    assert check()["cordon_reasons"] == ["GpuUnhealthy", "FabricManagerDown", "MPSDown"]
    reapply(host, StateFiles(host), lambda _line: None)
    assert not has_marks(host)


def test_a_cordon_evicts_no_pod(host, cluster):
    cluster.pod("web", NODE)
    pods = list(cluster.pods)
    check()
    assert is_cordoned(cluster) is True
    assert list(cluster.pods) == pods
