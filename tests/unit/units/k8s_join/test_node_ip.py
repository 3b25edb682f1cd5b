# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nodeIp setting, at the join and on a member of the stand-in cluster."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import normalize_settings
from tests.cluster.worker import FLAGS
from tests.unit.fakes import promises
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import given, joins

from .test_join_configuration import PIN, WANT, loaded

ADDRESSES = """\
1: lo    inet 127.0.0.1/8 scope host lo\\       valid_lft forever preferred_lft forever
2: eth0    inet 192.0.2.10/24 brd 192.0.2.255 scope global eth0\\       valid_lft forever preferred_lft forever
3: eth1    inet 10.0.0.5/24 scope global eth1\\       valid_lft forever preferred_lft forever
3: eth1    inet6 fd00::5/64 scope global \\       valid_lft forever preferred_lft forever
"""
CLUSTER = {"apiServer": "https://k8s.example", "caCertSha256": PIN}


@pytest.fixture
def host(cluster):
    machine = KubeHost(cluster)
    machine.programs["ip"] = lambda _host, _argv: Answer(0, ADDRESSES)
    return machine


def join_with_address(host, address, **options):
    return promises.converge_unit(UNIT, host, host.settings(nodeIp=address), given=given(), **options)


def test_both_families_are_passed_in_canonical_form():
    settings = UNIT.check(normalize_settings(UNIT.name, {**CLUSTER, "node_ip": ["10.0.0.5", "FD00:0::5"]}))
    want = WANT._replace(node_ips=settings.node_ips)
    assert loaded(want, {}, 30)["nodeRegistration"]["kubeletExtraArgs"] == {"node-ip": "10.0.0.5,fd00::5"}
    assert loaded(want, {}, 31)["nodeRegistration"]["kubeletExtraArgs"] == [
        {"name": "node-ip", "value": "10.0.0.5,fd00::5"}
    ]


@pytest.mark.parametrize("text", ["", "eth1", "10.0.0.0/24", "10.0.0.1,10.0.0.2", "127.0.0.1", "::", "fd00::5%a b"])
def test_invalid_addresses_are_refused(text):
    with pytest.raises(Refused, match="Invalid nodeIp"):
        UNIT.check({**CLUSTER, "nodeIp": text})


@pytest.mark.slow
def test_a_join_waits_for_the_address(host):
    [wait] = join_with_address(host, "192.0.2.1").pending
    assert wait.message.endswith("192.0.2.10, 10.0.0.5, fd00::5.")
    assert not joins(host)
    assert join_with_address(host, "10.0.0.5").state == "converged"
    assert "--node-ip=10.0.0.5" in host.text(FLAGS)
    assert "systemctl restart kubelet.service" not in host.calls


@pytest.mark.slow
def test_a_member_gets_a_new_address_with_one_restart(host):
    join_with_address(host, "10.0.0.5")
    before = host.text(FLAGS)
    assert [wait.reason for wait in join_with_address(host, "192.0.2.10", max_disruption="none").pending] == [
        "HeldBack"
    ]
    assert host.text(FLAGS) == before
    settings = host.settings(nodeIp="192.0.2.10")
    assert promises.check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    assert sorted(host.text(FLAGS).split('"')[1].split()) == sorted(
        before.replace("10.0.0.5", "192.0.2.10").split('"')[1].split()
    )
    assert host.calls.count("systemctl restart kubelet.service") == 1
    promises.second_pass_is_quiet(UNIT, host, settings)
    assert promises.converge_unit(UNIT, host, host.settings()).changed is False


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--node-ip=192.0.2.10\n"),
        ("/etc/sysconfig/kubelet", 'KUBELET_EXTRA_ARGS="--v=2 --node-ip 192.0.2.10"\n'),
        ("/etc/systemd/system/kubelet.service.d/20.conf", 'Environment="KUBELET_EXTRA_ARGS=--node-ip=192.0.2.10"\n'),
    ],
)
def test_the_unit_waits_while_the_sites_flag_wins(host, path, text):
    host.put(path, text)
    assert join_with_address(host, "10.0.0.5").state == "progressing"
    assert not joins(host)
    assert join_with_address(host, "192.0.2.10").state == "converged"

    outcome = join_with_address(host, "10.0.0.5")
    assert f"--node-ip=192.0.2.10 in {path}. Remove that flag" in outcome.pending[0].message
    assert not outcome.changed
    host.put(path, f"# {text}")
    assert join_with_address(host, "10.0.0.5").state == "converged"


def run_kubelet(host, *addresses):
    flags = "".join(f"--node-ip={address}\0" for address in addresses)
    host.put("/sys/fs/cgroup/system.slice/kubelet.service/cgroup.procs", "77\n")
    host.put("/proc/77/comm", "kubelet\n")
    host.put("/proc/77/status", "Uid:\t0\t0\t0\t0\n")
    host.put("/proc/77/cmdline", f"/usr/bin/kubelet\0--kubeconfig=/etc/kubernetes/kubelet.conf\0{flags}")


@pytest.mark.slow
def test_a_kubelet_that_runs_with_another_address_is_restarted_once(host):
    join_with_address(host, "10.0.0.5")
    run_kubelet(host, "10.0.0.5", "192.0.2.10")
    planned = join_with_address(host, "10.0.0.5", check=True)
    assert promises.lines(planned) == ["Restart kubelet.service to apply --node-ip=10.0.0.5"]
    assert not planned.pending
    for _pass in range(2):
        [wait] = join_with_address(host, "10.0.0.5").pending
        assert "The kubelet's --node-ip is 192.0.2.10" in wait.message
    assert host.calls.count("systemctl restart kubelet.service") == 1
    run_kubelet(host, "10.0.0.5")
    assert join_with_address(host, "10.0.0.5").state == "converged"


@pytest.mark.slow
def test_the_flags_file_keeps_its_mode(host):
    join_with_address(host, "10.0.0.5")
    host.files[FLAGS] = host.files[FLAGS]._replace(mode=0o600)
    join_with_address(host, "192.0.2.10")
    assert host.files[FLAGS].mode == 0o600
