# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cpu unit: frequency governors and CPU isolation."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.cpu.plan import (
    TMPFILES_CONFIG,
    isolation_arguments,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.cpu.settings import check
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.cpu.unit import UNIT
from tests.unit.fakes.boot_machines import machine, reboot, show_cpus
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.systemd import Systemd

SYS = "/sys/devices/system/cpu"
PSTATE = "performance powersave"


def converge_cpu(host: FakeHost, settings: dict[str, Any] | None, *, check_mode: bool = False) -> Outcome:
    seen = PredictedHost(host) if check_mode else host
    return converge(Goal(UNIT, settings), seen, StateFiles(seen))


class Scaling(FakeHost):
    """A host with cpufreq: `shared` CPUs have one policy, whose governor every one of them shows."""

    shared: dict[str, str]

    def link(self, path: str) -> str | None:
        return self.shared.get(path)


def scaling(cpus: int, governor: str = "powersave", offered: str | None = PSTATE) -> Scaling:
    host = Scaling({f"{SYS}/online": f"0-{cpus - 1}\n", f"{SYS}/present": f"0-{cpus - 1}\n", f"{SYS}/isolated": "\n"})
    host.shared = {}
    for cpu in range(cpus):
        host.put(f"{SYS}/cpu{cpu}/cpufreq/scaling_governor", governor + "\n")
        if offered is not None:
            host.put(f"{SYS}/cpu{cpu}/cpufreq/scaling_available_governors", offered + " \n")
    return host


def governors(host: FakeHost) -> list[str | None]:
    paths = sorted(path for path in host.files if path.endswith("scaling_governor"))
    return [(host.text(path) or "").strip() for path in paths]


# -- settings


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"isolate": "0-3"}, "must not include CPU 0"),
        ({"isolate": "4,0"}, "must not include CPU 0"),
        ({"isolate": "4-3"}, "4-3 ends before it starts"),
        ({"isolate": "4-x"}, "'4-x'"),
        ({"isolate": "all"}, "'all'"),
        ({"isolate": [4, 5]}, "isolate must be a string, not a list"),
        ({"isolate": 4}, "isolate must be a string, not an integer"),
        ({"governor": ""}, "''"),
        ({"governor": "Performance"}, "'Performance'"),
        ({"governor": "perf\nsave"}, "governor"),
        ({"governor": True}, "governor must be a string, not"),
        ({"isolated": "4"}, "Unknown key 'isolated'"),
    ],
)
def test_invalid_settings_are_refused(settings: dict[str, Any], said: str) -> None:
    with pytest.raises(Refused) as refused:
        check(settings)
    assert said in refused.value.message
    assert refused.value.message.startswith("cpu: ")


def test_a_cpu_list_gives_the_isolation_arguments() -> None:
    assert isolation_arguments("4-63,68-127") == (
        "isolcpus=managed_irq,domain,4-63,68-127",
        "nohz_full=4-63,68-127",
        "rcu_nocbs=4-63,68-127",
    )
    assert isolation_arguments("") == ()


# -- governors


def test_every_governor_that_differs_is_set() -> None:
    host = scaling(3)
    host.put(f"{SYS}/cpu1/cpufreq/scaling_governor", "performance\n")
    outcome = converge_cpu(host, {"governor": "performance"})
    assert outcome.state == "converged"
    assert outcome.changed
    assert governors(host) == ["performance"] * 3
    assert [call for call in host.calls if call.startswith("set ")] == [
        f"set {SYS}/cpu0/cpufreq/scaling_governor performance",
        f"set {SYS}/cpu2/cpufreq/scaling_governor performance",
    ]
    again = converge_cpu(host, {"governor": "performance"})
    assert again.changed is False
    assert again.steps == ()


def test_a_governor_that_a_driver_lacks_is_refused_before_anything_is_written() -> None:
    host = scaling(2)
    outcome = converge_cpu(host, {"governor": "schedutil"})
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    assert (
        "CPU 0-1 does not support the governor schedutil. Available governors: performance powersave"
        in outcome.failure.message
    )
    assert governors(host) == ["powersave"] * 2
    assert not any(call.startswith("set ") for call in host.calls)


def without_cpufreq(flags: str) -> FakeHost:
    cpuinfo = f"processor\t: 0\nflags\t\t: {flags}\n"
    return FakeHost({f"{SYS}/online": "0-3\n", f"{SYS}/cpu0/topology/core_id": "0\n", "/proc/cpuinfo": cpuinfo})


def test_a_virtual_machine_without_cpufreq_converges_with_one_warning() -> None:
    host = without_cpufreq("fpu hypervisor lahf_lm")
    first = converge_cpu(host, {"governor": "performance"})
    assert first.state == "converged"
    [message] = first.advice
    assert "The governor performance is not set" in message
    assert converge_cpu(host, {"governor": "performance"}).advice == []


def test_a_server_without_cpufreq_waits_for_its_firmware() -> None:
    host = without_cpufreq("fpu vme")
    [wait] = converge_cpu(host, {"governor": "performance"}).pending
    assert "The governor performance is not set" in wait.message
    assert converge_cpu(host, {}).state == "converged"


def test_a_governor_that_no_boot_restores_is_reported() -> None:
    [advice] = converge_cpu(scaling(2), {"governor": "performance"}).advice
    assert "systemd is not running" in advice


def test_an_offline_cpu_is_left_alone() -> None:
    host = scaling(3)
    host.put(f"{SYS}/online", "0-1\n")
    converge_cpu(host, {"governor": "performance"})
    assert governors(host) == ["performance", "performance", "powersave"]


def test_cpus_of_one_policy_are_set_once_in_check_mode_too() -> None:
    host = scaling(4)
    host.shared = {f"{SYS}/cpu{cpu}/cpufreq": f"../cpufreq/policy{cpu // 2 * 2}" for cpu in range(4)}
    foreseen = converge_cpu(host, {"governor": "performance"}, check_mode=True)
    assert [line.action for line in foreseen.steps] == [
        "Set the governor of CPU 0-1 to performance (now: powersave)",
        "Set the governor of CPU 2-3 to performance (now: powersave)",
    ]
    assert foreseen.failure is None
    assert governors(host) == ["powersave"] * 4


def test_one_failing_cpu_does_not_stop_the_others() -> None:
    host = scaling(3)

    def refuse(_host: FakeHost, _path: str, _value: str) -> str:
        raise OSError(5, "Input/output error")

    host.kernel[f"{SYS}/cpu1/cpufreq/scaling_governor"] = refuse
    outcome = converge_cpu(host, {"governor": "performance"})
    assert governors(host) == ["performance", "powersave", "performance"]
    assert outcome.failure is not None
    assert outcome.failure.retryable


def test_read_back_detects_a_governor_that_did_not_change() -> None:
    host = scaling(1)
    host.kernel[f"{SYS}/cpu0/cpufreq/scaling_governor"] = lambda _host, _path, _value: None
    outcome = converge_cpu(host, {"governor": "performance"})
    assert outcome.failure is not None
    assert "had no effect" in outcome.failure.message


@pytest.mark.parametrize(("active", "named"), [("tuned", True), ("power-profiles-daemon", True), ("", False)])
def test_another_governor_service_is_reported(active: str, named: bool) -> None:
    host = scaling(1, "performance")
    host.put("/run/systemd/system/x", "")
    services = Systemd(host)
    for name in ("tuned", "power-profiles-daemon"):
        services.add(f"{name}.service", active=name == active)
    outcome = converge_cpu(host, {"governor": "performance"})
    assert outcome.state == "converged"
    assert services.jobs == []
    assert any(f"{active} is active and also sets governors" in note for note in outcome.notes) == named
    assert converge_cpu(host, {}).notes == ()


def test_uninstalled_services_are_not_queried() -> None:
    host = scaling(1, "performance")
    host.put("/run/systemd/system/x", "")
    converge_cpu(host, {"governor": "performance"})
    assert host.asked == []


def test_the_governor_is_restored_at_boot_without_a_pass() -> None:
    host = scaling(2)
    host.put("/run/systemd/system/x", "")
    planned = converge_cpu(host, {"governor": "performance"}, check_mode=True)
    taken = converge_cpu(host, {"governor": "performance"})
    assert [line.action for line in planned.steps] == [line.action for line in taken.steps]
    assert (host.text(TMPFILES_CONFIG) or "").splitlines()[1:] == [
        "w /sys/devices/system/cpu/cpu*/cpufreq/scaling_governor - - - - performance"
    ]
    converge_cpu(host, {"governor": "powersave"})
    assert (host.text(TMPFILES_CONFIG) or "").endswith(" powersave\n")
    assert converge_cpu(host, {"governor": "powersave"}).changed is False
    converge_cpu(host, {})
    assert host.text(TMPFILES_CONFIG) is None


def test_a_rejected_governor_is_not_persisted() -> None:
    host = scaling(1)
    host.put("/run/systemd/system/x", "")
    host.kernel[f"{SYS}/cpu0/cpufreq/scaling_governor"] = lambda _host, _path, _value: "powersave\n"
    converge_cpu(host, {"governor": "performance"})
    assert host.text(TMPFILES_CONFIG) is None


def test_removal_keeps_the_governor_and_reports_it() -> None:
    host = scaling(1)
    host.put("/run/systemd/system/x", "")
    converge_cpu(host, {"governor": "performance"})
    outcome = converge_cpu(host, None)
    assert governors(host) == ["performance"]
    assert "cpu: The governor is unchanged until the next boot." in outcome.notes
    assert host.text(TMPFILES_CONFIG) is None
    assert not converge_cpu(host, None).changed


# -- isolation


@pytest.mark.parametrize(
    ("isolate", "said"),
    [
        ("4-8", "isolate includes 8, but this host has only CPUs 0-7"),
        ("9-N", "the range 9-N ends before it starts (N is 7 on this host)"),
        ("64", "isolate includes 64"),
    ],
)
def test_a_cpu_that_this_host_lacks_is_refused(isolate: str, said: str) -> None:
    host = machine("grub")
    before = dict(host.files)
    outcome = converge_cpu(host, {"isolate": isolate})
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    assert said in outcome.failure.message
    written = set(host.files) - set(before)
    assert not {path for path in written if "grub" in path or "bootargs" in path}


def test_isolating_all_online_cpus_is_refused() -> None:
    host = machine("grub")
    host.put(f"{SYS}/online", "1-7\n")
    outcome = converge_cpu(host, {"isolate": "1-7"})
    assert outcome.failure is not None
    assert "leaves no CPU for the host" in outcome.failure.message


def test_the_last_cpu_is_resolved_on_the_host() -> None:
    host = machine("grub")
    outcome = converge_cpu(host, {"isolate": "6-N"})
    assert outcome.pending[0].message.startswith("cpu: CPUs 6-7 are isolated from the next boot")
    reboot(host)
    assert converge_cpu(host, {"isolate": "6-N"}).state == "converged"


def test_an_offline_cpu_may_be_isolated() -> None:
    host = machine("grub")
    host.put(f"{SYS}/online", "0-5\n")
    assert converge_cpu(host, {"isolate": "6-7"}).failure is None


def test_partial_isolation_reports_the_missing_arguments() -> None:
    host = machine("grub")
    host.put("/proc/cmdline", "BOOT_IMAGE=/boot/vmlinuz root=/dev/vda isolcpus=4-5\n")
    show_cpus(host)
    outcome = converge_cpu(host, {"isolate": "4-5"})
    assert [wait.message for wait in outcome.pending] == [
        (
            "cpu: CPUs 4-5 are isolated, but nohz_full=4-5 rcu_nocbs=4-5 take effect only at the next boot: "
            "reboot the node"
        )
    ]


def test_an_overridden_boot_argument_is_reported() -> None:
    host = machine("grub")
    converge_cpu(host, {"isolate": "4-5"})
    reboot(host)
    host.put("/proc/cmdline", (host.text("/proc/cmdline") or "").strip() + " isolcpus=2-3\n")
    show_cpus(host)
    (wait,) = converge_cpu(host, {"isolate": "4-5"}).pending
    assert wait.message.startswith('cpu: CPUs 4-5 are isolated from the next boot (now: "2-3"): reboot the node.')
    assert "booted with the argument" in wait.message
    assert StateFiles(host).ineffective_reboots() == ["cpu"]


@pytest.mark.parametrize("shown", ["(null)\n", None])
def test_a_kernel_without_nohz_full_is_noted(shown: str | None) -> None:
    host = machine("grub")
    converge_cpu(host, {"isolate": "4-5"})
    reboot(host)
    if shown is None:
        del host.files[f"{SYS}/nohz_full"]
    else:
        host.put(f"{SYS}/nohz_full", shown)
    outcome = converge_cpu(host, {"isolate": "4-5"})
    assert outcome.state == "converged"
    assert any("keep their timer tick" in note for note in outcome.notes)


@pytest.mark.parametrize("settings", [None, {"isolate": ""}, {}])
def test_an_empty_list_removes_the_arguments_and_isolation_lasts_until_reboot(
    settings: dict[str, Any] | None,
) -> None:
    host = machine("grub")
    converge_cpu(host, {"isolate": "4-5"})
    reboot(host)
    outcome = converge_cpu(host, settings)
    assert outcome.changed
    assert outcome.pending == ()
    assert "cpu: CPUs 4-5 stay isolated at least until the next boot." in outcome.notes
    reboot(host, "third-boot")
    assert (host.text(f"{SYS}/isolated") or "").strip() == ""
    last = converge_cpu(host, settings)
    assert last.changed is False
    assert not any("isolated" in note for note in last.notes)


def test_governors_are_set_where_no_loader_can_be_changed() -> None:
    host = scaling(6)
    host.put("/proc/cmdline", "root=/dev/vda\n")
    outcome = converge_cpu(host, {"governor": "performance", "isolate": "4-5"})
    assert governors(host) == ["performance"] * 6
    assert outcome.failure is not None
    assert outcome.failure.retryable


def test_a_broken_record_is_terminal() -> None:
    host = machine("grub")
    host.put("/var/lib/bcd-hostconfig/bootargs/cpu", '{"version": 9}')
    outcome = converge_cpu(host, {"isolate": "4-5"})
    assert outcome.failure is not None
    assert not outcome.failure.retryable
    assert "/var/lib/bcd-hostconfig/bootargs/cpu" in outcome.failure.message


def test_a_failed_generator_run_stays_pending() -> None:
    host = machine("grub")
    real = host.programs["update-grub"]
    host.programs["update-grub"] = lambda _host, _argv: Answer(1, "", "no space left on device")
    outcome = converge_cpu(host, {"isolate": "4-5"})
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "no space left on device" in outcome.failure.message
    assert outcome.pending == ()
    host.programs["update-grub"] = real
    assert [line.action for line in converge_cpu(host, {"isolate": "4-5"}).steps] == [
        "Regenerate /boot/grub/grub.cfg with update-grub"
    ]


def test_the_unit_waits_while_tuned_sets_another_governor_at_boot():
    host = scaling(1, "performance")
    host.put("/usr/lib/tuned/balanced/tuned.conf", "[cpu]\ngovernor=conservative|powersave\n")
    host.put("/usr/lib/tuned/desktop/tuned.conf", "[main]\ninclude=balanced\n")
    host.put("/etc/tuned/active_profile", "desktop\n")
    assert converge_cpu(host, {"governor": "performance"}).state == "converged"
    host.put("/etc/systemd/system/multi-user.target.wants/tuned.service", "")
    [wait] = converge_cpu(host, {"governor": "performance"}).pending
    assert "tuned's profile desktop sets governor=conservative|powersave" in wait.message
    assert wait.in_spec == "converged"
    host.put("/etc/tuned/desktop/tuned.conf", "[main]\ninclude=desktop\n[cpu]\ngovernor = performance\n")
    assert converge_cpu(host, {"governor": "performance"}).state == "converged"


CPUPOWER = {"/etc/systemd/system/multi-user.target.wants/cpupower.service": ""}
CPUFREQUTILS = {"/usr/bin/cpufreq-set": "", "/etc/rc3.d/S01cpufrequtils": ""}


@pytest.mark.parametrize(
    ("files", "offered", "waits"),
    [
        ({**CPUPOWER, "/etc/sysconfig/cpupower": 'CPUPOWER_START_OPTS="frequency-set -g powersave"'}, PSTATE, True),
        ({**CPUPOWER, "/etc/sysconfig/cpupower": 'CPUPOWER_STOP_OPTS="frequency-set -g powersave"'}, PSTATE, False),
        ({"/etc/sysconfig/cpupower": 'CPUPOWER_START_OPTS="frequency-set -g powersave"'}, PSTATE, False),
        (CPUFREQUTILS, "ondemand performance", True),
        (CPUFREQUTILS, PSTATE, False),
        ({**CPUFREQUTILS, "/etc/default/cpufrequtils": 'GOVERNOR="performance"'}, "ondemand performance", False),
    ],
)
def test_the_unit_waits_for_a_service_that_sets_another_governor_at_boot(files, offered, waits):
    host = scaling(1, offered=offered)
    for path, text in files.items():
        host.put(path, text)
    assert bool(converge_cpu(host, {"governor": "performance"}).pending) is waits
    assert governors(host) == ["performance"]


def test_power_profiles_daemon_is_a_wait_where_it_sets_the_governor():
    host = scaling(1)
    host.put("/run/systemd/system/x", "")
    Systemd(host).add("power-profiles-daemon.service", active=True)
    assert converge_cpu(host, {"governor": "performance"}).state == "converged"
    host.put(f"{SYS}/cpu0/cpufreq/energy_performance_preference", "performance\n")
    assert "systemctl mask --now" in converge_cpu(host, {"governor": "performance"}).pending[0].message
