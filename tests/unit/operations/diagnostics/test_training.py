# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks of training hosts, in verification, the doctor and a capture."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import capture, replay
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.limits import check_verify_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import pci
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import (
    diagnose,
    doctor_result,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify import run
from tests.gpu.fake import gpu_host
from tests.gpu.model import Machine
from tests.unit.entry.helper import helped
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.rdma_host import BUS, DEVICES, add_daemon, add_port, plug, set_acs
from tests.unit.gpu.test_gpu_hosts import H100

NAMES = ("rdma", "memlock", "acs", "imex")
NIC, OTHER_NIC = "0000:e1:00.0", "0000:e2:00.0"
ROOT, UPSTREAM, TO_GPU, TO_NIC, TO_DISK = "0000:00:01.0", "0000:01:00.0", "0000:02:00.0", "0000:02:01.0", "0000:02:02.0"


@pytest.fixture
def plain():
    return gpu_host(Machine.from_products([H100]))


@pytest.fixture
def host(plain):
    """A GPU and an active adapter below one switch, with ACS as the IOMMU leaves it, and an unused adapter."""
    add_port(plain, "mlx5_0", NIC)
    add_port(plain, "mlx5_1", OTHER_NIC, "DOWN", "10 Gb/sec (4X SDR)")
    plug(plain, pci.gpus(plain)[0].address, ROOT, UPSTREAM, TO_GPU)
    plug(plain, NIC, ROOT, UPSTREAM, TO_NIC)
    for port, control in {ROOT: 0x1D, UPSTREAM: None, TO_GPU: 0x1D, TO_NIC: 0x1D, TO_DISK: 0x1D}.items():
        set_acs(plain, port, control)
    return plain


def verify(host, **options):
    result = run.verify(host, run.Options(**options))
    return result["state"], {it["check"]: (it["status"], it["message"]) for it in result["checks"]}


def check(host, name, **options):
    return verify(host, **options)[1].get(name)


def levels(result):
    return {it["check"]: it["level"] for it in result["findings"] if it["check"] in NAMES}


def test_a_host_without_rdma_gets_no_new_line_and_runs_no_new_command(plain):
    add_daemon(plain, 70, "containerd", 65536, "/system.slice/containerd.service")
    assert not verify(plain)[1].keys() & set(NAMES)
    assert not levels(diagnose(PredictedHost(plain)))
    assert not {argv[0] for argv in plain.asked} & {"systemd-detect-virt", "nvidia-imex-ctl"}
    plain.user = 1000
    assert not any(name in it["message"] for it in diagnose(PredictedHost(plain))["findings"] for name in NAMES)


def test_problems_only_warn_until_the_user_expects_more_and_can_be_skipped(host):
    add_daemon(host, 70, "containerd", 65536, "/system.slice/containerd.service")
    add_port(host, "mlx5_1", OTHER_NIC, "INIT")
    state, checks = verify(host, fail_on="partial")
    assert state == "passed"
    assert [checks[name][0] for name in NAMES[:3]] == ["warning"] * 3
    assert "subnet manager" in checks["rdma"][1]
    strict = {"expected_rdma_ports": 2, "require": NAMES[1:]}
    state, checks = verify(host, **strict)
    assert state == "failed"
    assert [checks[name][0] for name in NAMES] == ["failed"] * 4
    assert verify(host, **strict, skip=NAMES)[0] == "passed"
    assert host.calls == ["write /var/lib/bcd-hostconfig/health.json"]


@pytest.mark.parametrize(
    ("second", "ports", "rate", "status", "text"),
    [
        ("DOWN", None, None, "passed", "1 of 2 RDMA port(s) are active: 1 at 400 Gb/s."),
        ("DOWN", None, 400, "passed", ""),
        ("DOWN", 2, None, "failed", f"but the host has 1. Down: mlx5_1/1 ({OTHER_NIC})."),
        ("INIT", 1, None, "passed", ""),
        ("ACTIVE", 1, 400, "passed", "1 at 2.5 Gb/s, 1 at 400 Gb/s"),
        ("ACTIVE", 2, 400, "failed", f"Slower: mlx5_1/1 ({OTHER_NIC}) at 2.5 Gb/s."),
        ("ACTIVE", None, 400, "failed", "Expected 2 active RDMA port(s) of at least 400 Gb/s"),
        ("ACTIVE", 3, None, "failed", "missing adapter"),
    ],
)
def test_ports_against_a_count_and_a_rate(host, second, ports, rate, status, text):
    add_port(host, "mlx5_1", OTHER_NIC, second, "2.5 Gb/sec (1X SDR)")
    found = check(host, "rdma", expected_rdma_ports=ports, expected_rdma_rate=rate)
    assert found[0] == status, found
    assert text in found[1], found


def test_management_ports_and_virtual_functions_do_not_stand_in_for_a_port(plain):
    add_port(plain, "mlx5_0", NIC)
    plain.put(f"{BUS}/{NIC}/vpd", "SMDL=SW_MNG")
    assert check(plain, "rdma") is None
    add_port(plain, "mlx5_1", OTHER_NIC)
    plain.links[f"{BUS}/{OTHER_NIC}/physfn"] = "../0000:e3:00.0"
    assert "has no RDMA port" in check(plain, "rdma", expected_rdma_ports=1)[1]


def test_an_unreadable_port_is_neither_absent_nor_a_failure_by_default(host):
    host.unreadable.add(f"{DEVICES}/mlx5_1/ports/1/rate")  # of an unused port
    assert check(host, "rdma")[0] == "passed"
    host.unreadable.add(f"{DEVICES}/mlx5_0/ports/1/state")
    assert [check(host, "rdma", expected_rdma_ports=count)[0] for count in (None, 1)] == ["warning", "failed"]


@pytest.mark.parametrize(
    ("uptime", "up_after", "waited", "state"), [(30, 20, 20, "passed"), (30, 99, 60, "failed"), (9000, 20, 0, "failed")]
)
def test_ports_get_time_to_come_up_only_after_a_boot(host, monkeypatch, uptime, up_after, waited, state):
    def sleep(seconds):
        host.now += seconds
        add_port(host, "mlx5_1", OTHER_NIC, "ACTIVE" if host.now >= up_after else "INIT")

    monkeypatch.setattr(run.machine, "open_machine", lambda: host)
    monkeypatch.setattr(run, "host_lock", lambda *_: nullcontext())
    host.sleep = sleep
    host.put("/proc/uptime", f"{uptime}.12 1.00\n")
    assert run.verify_result({"expected_rdma_ports": 2}, False)["state"] == state
    assert host.now == waited
    assert "Invalid expected_rdma_rate -1" in run.verify_result({"expected_rdma_rate": -1}, False)["msg"]


@pytest.mark.parametrize(
    ("program", "cgroup", "advice"),
    [
        ("containerd", "/system.slice/k3s-agent.service", "/etc/systemd/system/k3s-agent.service.d/memlock.conf"),
        ("containerd", "/system.slice/rke2-server.service", "systemctl restart rke2-server.service"),
        ("dockerd", "/system.slice/docker.service", "systemctl restart docker.service"),
        ("slurmd", "/system.slice/slurmd.service/main", "PropagateResourceLimitsExcept=MEMLOCK"),
        ("slurmd-wlm", "/user.slice/user-0.slice/session-1.scope", "ulimit -l unlimited"),
    ],
)
def test_the_memlock_advice_names_the_service_of_the_process(host, program, cgroup, advice):
    add_daemon(host, 70, program, 8388608, cgroup)
    status, message = check(host, "memlock")
    assert status == "warning"
    assert "only 8192 KiB" in message
    assert advice in message
    add_daemon(host, 70, program, "unlimited", cgroup)
    assert check(host, "memlock")[0] == "passed"


def test_daemons_of_users_and_containers_are_not_those_of_the_host(host):
    add_daemon(host, 70, "dockerd", 65536, "/kubepods.slice/x.scope", namespace_pids="\t1")
    add_daemon(host, 71, "dockerd", 65536, "/user.slice/user@1000.service/docker.service", uid=1000)
    add_daemon(host, 72, "containerd-shim", 65536, "/system.slice/containerd.service")
    assert check(host, "memlock")[0] == "not_tested"


def test_the_acs_advice_has_every_port_on_the_path_and_no_other(host):
    argument = f'Add "pci=disable_acs_redir={TO_GPU};{TO_NIC}" to the arguments'
    set_acs(host, TO_GPU, 0x11)
    status, message = check(host, "acs")
    assert status == "warning"
    assert argument in message
    assert f" at {TO_NIC}, so" in message
    set_acs(host, TO_NIC, 0x11)
    assert check(host, "acs")[0] == "passed"


def test_the_acs_advice_keeps_the_ports_of_an_earlier_argument(host):
    host.put("/proc/cmdline", "ro pci=noaer,disable_acs_redir=0000:c2:00.0 quiet\n")
    assert f'=0000:c2:00.0;{TO_GPU};{TO_NIC}" to the arguments' in check(host, "acs")[1]


def test_a_required_check_never_passes_without_a_test(host):
    host.put(f"{DEVICES}/mlx5_0/ports/1/state", "1: DOWN\n")
    assert check(host, "acs")[0] == "not_tested"
    assert check(host, "acs", require=("acs",))[0] == "failed"
    with pytest.raises(Refused, match="both name memlock"):
        check_verify_options({"require": ["acs", "memlock"], "skip": ["memlock"]})


@pytest.mark.parametrize("config", ["", "\0" * 64, "\0" * 256, "\xff" * 4096], ids=len)
def test_an_unreadable_port_is_not_one_without_acs(host, config):
    set_acs(host, TO_GPU, 0)
    host.put(f"{BUS}/{TO_NIC}/config", config)
    status, message = check(host, "acs")
    assert status == "warning"
    assert "is unknown" in message


def test_acs_is_left_alone_where_it_is_needed_or_has_no_effect(host):
    plug(host, "0000:05:00.0", ROOT, UPSTREAM, TO_DISK)
    host.links[f"{BUS}/0000:05:00.0/driver"] = "../../../bus/pci/drivers/mlx5_vfio_pci"
    assert check(host, "acs")[0] == "not_tested"
    plug(host, "0000:05:00.0", "0000:00:02.0")
    assert check(host, "acs")[0] == "warning"
    host.put("/proc/cmdline", f"ro pci=config_acs=xx111x1@{TO_GPU}\n")
    assert check(host, "acs")[0] == "not_tested"
    plug(host, NIC, "0000:00:03.0")
    assert check(host, "acs")[0] == "passed"
    host.programs["systemd-detect-virt"] = lambda _host, _argv: Answer(0, "kvm\n", "")
    assert "virtual machine" in check(host, "acs")[1]


@pytest.mark.parametrize(
    ("active", "product", "answer", "enabled", "status"),
    [
        ("active", "GB200", Answer(0, "READY\n", ""), 1, "passed"),
        ("active", "GB200", Answer(0, "NOT_READY\n", ""), 1, "warning"),
        ("active", "GB200", Answer(1, "", "no connection"), 1, "warning"),
        ("active", "GB200", Answer(1, "", "no connection"), 0, "not_tested"),
        ("inactive", "GB200", None, 1, None),
        ("failed", "GB200", None, 1, "warning"),
        ("failed", "B200", None, 1, None),
    ],
)
def test_imex_must_be_ready_where_it_runs(active, product, answer, enabled, status):
    def systemctl(_host, argv):
        return Answer(0, "enabled\n" if "is-enabled" in argv else f"ActiveState={active}\nNeedDaemonReload=no\n", "")

    files = {
        "/run/systemd/system/x": "",
        "/usr/lib/systemd/system/nvidia-imex.service": "[Service]\n",
        "/etc/nvidia-imex/config.cfg": f"# Ignored if IMEX_CMD_ENABLED=0\nIMEX_CMD_ENABLED={enabled}\n",
        "/proc/driver/nvidia/gpus/0008:01:00.0/information": f"Model: \t\t NVIDIA {product}\nDevice Minor: \t 0\n",
    }
    host = FakeHost(files, {"systemctl": systemctl, "nvidia-imex-ctl": lambda _host, _argv: answer})
    assert (check(host, "imex") or [None])[0] == status
    assert check(host, "imex", require=["imex"])[0] == ("passed" if status == "passed" else "failed")


def test_the_doctor_has_the_same_findings_and_so_has_its_capture(host):
    add_daemon(host, 70, "containerd", 65536, "/system.slice/containerd.service")
    text, warnings = capture(host)
    results, recorded, missing = replay(text)
    assert warnings == []
    assert missing == []
    assert results == recorded
    assert levels(results["doctor"]) == {"rdma": "ok", "memlock": "warning", "acs": "warning"}
    assert f"disable_acs_redir={TO_GPU};{TO_NIC}" in str(results["doctor"]["findings"])


def test_the_doctor_takes_the_expected_ports(host, monkeypatch):
    helped.stand_in(monkeypatch, host)
    assert levels(doctor_result(2))["rdma"] == levels(doctor_result(None, 800))["rdma"] == "failure"
    assert levels(helped.ask({"op": "host.doctor"}, expected_rdma_ports=2))["rdma"] == "failure"
    assert "Invalid expected_rdma_ports -2" in doctor_result(-2)["msg"]


def test_without_root_the_doctor_names_what_it_cannot_see(host):
    host.user = 1000
    result = diagnose(PredictedHost(host))
    [skipped] = (it["message"] for it in result["findings"] if it["check"] == "account")
    assert levels(result) == {"rdma": "ok"}
    assert "acs" in skipped
    assert "memlock" in skipped
