# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Passes beside a container that a daemon-reload would cut off. tests/real/systemd shows the loss itself."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.unit_files import unit_files_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_record import (
    Record,
    save_record,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.device_rules import cut_off_scopes
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes import kube_passes, promises
from tests.unit.fakes import tenants as fake_tenants
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.whole_host import UNITS
from tests.unit.tenants import actions

SCOPE = "docker-1f2e.scope"
PATH = f"/run/systemd/transient/{SCOPE}"
NAMED = "the GPUs from container of process 77"
RELOAD = "systemctl daemon-reload"


def start_container(host, *rules, policy="strict", nodes=("nvidia1", "nvidiactl"), program="dcgm-exporter", **more):
    """Write the scope as runc has systemd write it. A monitor is no tenant, so only the reload's guard protects it."""
    host.put(PATH, "[Scope]\nDeviceAllow=char-195 rwm\n")
    host.put(f"{PATH}.d/50-DevicePolicy.conf", f"[Scope]\nDevicePolicy={policy}\n")
    host.put(f"{PATH}.d/50-DeviceAllow.conf", "[Scope]\n" + "".join(f"DeviceAllow={it}\n" for it in ("", *rules)))
    paths = (f"/dev/{node}" for node in nodes)
    fake_tenants.start_container(host, 77, *paths, program=program, cgroup=f"/system.slice/{SCOPE}", **more)
    host.calls.clear()


@pytest.mark.parametrize(
    ("policy", "rules", "is_cut_off"),
    [
        ("strict", ["char-* m", "/dev/char/1:3 rwm"], True),
        ("strict", ["/dev/char/195:1 rwm", "/dev/char/195:255 rwm"], True),
        ("strict", ["/dev/char/195:1 rwm", "/dev/char/195:255 rw", "/dev/char/510:0 rwm"], False),
        ("strict", ["/dev/char/195:10 rwm", "/dev/char/195:255 rw", "/dev/char/510:0 rwm"], True),
        ("strict", ["char-195 rwm", "/dev/nvidia-uvm"], False),
        ("closed", ["char-nvidia* rw"], False),
        ("auto", ["/dev/char/1:3 rwm"], True),
        ("auto", [], False),
    ],
)
def test_the_rules_must_allow_every_node(policy, rules, is_cut_off):
    host = FakeHost({"/proc/devices": "Character devices:\n195 nvidia-frontend\n510 nvidia-uvm\n"})
    start_container(host, *rules, policy=policy, nodes=("nvidia1", "nvidiactl", "nvidia-uvm"))
    assert list(cut_off_scopes(host)) == [SCOPE] * is_cut_off


@pytest.mark.parametrize(
    ("name", "state"),
    [
        ("hugepages", "converged"),
        ("mig-layout", "converged"),
        ("gpu-sharing", "progressing"),
        ("container-toolkit", "progressing"),
    ],
)
def test_nothing_reloads_systemd_until_the_container_has_ended(name, state):
    def reloads():
        return [call for call in host.calls if call == RELOAD or (" install " in call and "--simulate" not in call)]

    start_container(host := actions.with_driver())
    first = actions.converge(host, name, UNITS[name])
    assert first.state == state
    assert reloads() == []
    assert (NAMED in str(first.pending)) == (state == "progressing")
    for check in (True, False):
        again = promises.converge_unit(registry.unit(name), host, UNITS[name], check=check)
        assert again.state == state
        assert again.changed is False
        assert reloads() == []
    host.remove(PATH)
    assert actions.converge(host, name, UNITS[name]).state == "converged"
    assert reloads()


@pytest.mark.parametrize(("action", "happens"), [("move_to_vfio", True), ("give_to_slurm", False)])
def test_a_waiting_reload_leaves_nothing_stopped_or_drained(request, action, happens):
    steps = getattr(actions, action)(request)
    start_container(host := next(steps).host)
    happened, text = next(steps)
    assert happened == happens
    assert (NAMED in text) == (not happens)
    assert RELOAD not in host.calls
    assert happens or not [call for call in host.calls if "systemctl stop" in call or "scontrol update" in call]


def test_a_join_waits_because_kubeadm_reloads_systemd(cluster):
    start_container(host := KubeHost(cluster))
    assert NAMED in str(kube_passes.passed(host).pending)
    assert not [call for call in host.calls if "kubeadm-join" in call or call == RELOAD]
    host.remove(PATH)
    assert kube_passes.passed(host).state == "converged"


@pytest.mark.parametrize(
    ("phase", "is_drained", "program", "ignores", "happens"),
    [
        ("applying", True, "dcgm-exporter", False, True),
        ("rolling_back", True, "dcgm-exporter", False, True),
        ("applying", False, "dcgm-exporter", False, False),
        ("failed", True, "dcgm-exporter", False, False),
        ("applying", True, "jupyter", False, False),
        ("applying", True, "jupyter", True, True),
    ],
)
def test_a_rollout_goes_ahead_only_on_a_host_that_it_has_emptied(phase, is_drained, program, ignores, happens):
    start_container(host := actions.with_driver(), program=program)
    accepted = {"units": {}, "host": {}, "limits": {}, "newest": {}}
    save_record(host, Record(phase, is_drained, "", None, accepted, ignores))
    assert (actions.converge(host, "container-toolkit", {}).state == "converged") == happens


@pytest.mark.parametrize(("program", "happens"), [("dcgm-exporter", True), ("jupyter", False)])
def test_a_monitor_does_not_hold_up_a_driver_change(request, program, happens):
    steps = actions.install_driver(request)
    tenants = next(steps)
    start_container(tenants.host, program=program)
    tenants.host.links["/proc/77/fd/3"] = tenants.node
    happened, text = next(steps)
    assert happened == happens
    assert (NAMED in text) != happens
    assert not [call for call in tenants.host.calls if "systemctl stop" in call]


def test_a_waiting_change_of_mps_can_be_taken_back():
    actions.converge(host := actions.with_driver(), "gpu-sharing", {"mode": "mps", "replicas": 4})
    start_container(host)
    outcomes = [actions.converge(host, "gpu-sharing", {"mode": "mps", "replicas": count}) for count in (2, 4)]
    assert [(it.state, it.changed) for it in outcomes] == [("progressing", False), ("converged", False)]


@pytest.mark.parametrize(("mount", "scopes"), [("/dev/shm", []), ("/dev/nvidia1", [SCOPE])])
def test_a_view_of_the_hosts_devices_counts_only_with_the_hooks_mounts(mount, scopes):
    host = FakeHost({"/proc/1/mountinfo": "25 30 0:5 / /dev rw,nosuid - devtmpfs udev rw\n"})
    start_container(host, dev="0:5", mounts=[mount])
    assert list(cut_off_scopes(host)) == scopes


def test_enroll_only_enables_a_service_where_systemd_does_not_run():
    host = FakeHost()
    host.programs["systemctl"] = lambda _host, _argv: Answer(0, "disabled\n")
    params = {"units": ["a.service"], "state": "enabled", "written": True}
    assert unit_files_result(host, params, False) == {"changed": True}
    assert host.calls[-1] == "systemctl enable --root=/ a.service"


@pytest.mark.parametrize(("running", "restarts"), [("a", False), ("b", True)])
def test_the_options_of_a_wrapper_do_not_restart_the_device_plugin(running, restarts):
    command = "/usr/bin/numactl --cpunodebind=0 /usr/local/sbin/bcd device-plugin --gpu-resource=a"
    answers = {"is-enabled": "enabled", "=ExecStart": f"{{ argv[]={command} ; pid=7 }}", "=MainPID": "7"}
    host = FakeHost({"/run/systemd/system/x": "", "/proc/7/cmdline": f"bcd\0device-plugin\0--gpu-resource={running}\0"})
    host.programs["systemctl"] = lambda _host, argv: Answer(
        0, next((it for key, it in answers.items() if key in " ".join(argv)), "ActiveState=active\nNeedDaemonReload=no")
    )
    result = unit_files_result(host, {"units": ["a.service"], "state": "enabled", "written": False}, False)
    assert result == {"changed": False, **({"needs_restart": True} if restarts else {})}
