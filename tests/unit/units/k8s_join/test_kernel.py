# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A worker's kernel, on an in-memory host whose modprobe has the effects of the real modules."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import kernel as planner
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.kernel import (
    absent,
    lists_filesystem,
    probe_kernel,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as MODULES
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import joins, passed
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)

RELEASE = "6.12.48+deb13-amd64"
LOAD, SYSCTL = "/etc/modules-load.d/90-bcd-k8s.conf", "/etc/sysctl.d/90-bcd-k8s.conf"
HEADER = "# Managed by bettercompute.bcd: local edits are replaced.\n"
IPTABLES, IP6TABLES = "net.bridge.bridge-nf-call-iptables", "net.bridge.bridge-nf-call-ip6tables"
BRIDGE, FORWARD = "/proc/sys/net/bridge", "/proc/sys/net/ipv4/ip_forward"
IN_BRIDGE = (f"{BRIDGE}/bridge-nf-call-ip6tables", f"{BRIDGE}/bridge-nf-call-iptables")
DEP = f"/lib/modules/{RELEASE}/modules.dep"
BOTH = "kernel/fs/overlayfs/overlay.ko.xz:\nkernel/net/bridge/br_netfilter.ko.xz: kernel/net/bridge/bridge.ko.xz\n"
FILESYSTEMS = "nodev\tsysfs\nnodev\ttmpfs\n\text4\n"


def planned(_settings: Any, now: planner.Kernel, history: History) -> Plan:
    planner.refuse_conflicts(history)
    todo = PlanBuilder()
    planner.plan(todo, now, history)
    return todo.plan()


def removed(now: planner.Kernel, history: History) -> Plan:
    todo = PlanBuilder()
    absent(todo, now, history)
    return todo.plan()


def look(host: Host, _settings: Any, _past: History) -> planner.Kernel:
    return probe_kernel(host)


UNIT = Unit("k8s-join", (), dict, look, planned, removed)


def modprobe(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert argv[:2] == ("modprobe", "--")
    name = argv[2]
    if f"/{name}.ko" not in (host.text(DEP) or ""):
        return Answer(1, "", f"modprobe: FATAL: Module {name} not found in directory /lib/modules/{RELEASE}\n")
    host.put(f"/sys/module/{name}/refcnt", "0\n")
    if name == "br_netfilter":
        for path in IN_BRIDGE:
            host.put(path, "0\n" if "/etc/udev/set-to-0" in host.files else "1\n")
    else:
        host.put("/proc/filesystems", FILESYSTEMS + "nodev\toverlay\n")
    return Answer(0, "")


def machine() -> FakeHost:
    return FakeHost(
        {
            "/proc/sys/kernel/osrelease": RELEASE + "\n",
            "/proc/filesystems": FILESYSTEMS,
            "/proc/sys/net/ipv6/conf/all/forwarding": "0\n",
            FORWARD: "0\n",
            DEP: BOTH,
        },
        {"modprobe": modprobe},
    )


def with_files(files: dict[str, str]) -> FakeHost:
    host = machine()
    for path, text in files.items():
        host.put(path, text)
    return host


def test_a_bare_machine_gets_both_files_its_modules_then_its_values() -> None:
    host = machine()
    first = converge_unit(UNIT, host, {})
    assert first.state == "converged"
    assert first.changed is True
    assert first.failure is None
    assert host.text(LOAD) == HEADER + "overlay\nbr_netfilter\n"
    assert host.text(SYSCTL) == HEADER + f"{IP6TABLES} = 1\n{IPTABLES} = 1\nnet.ipv4.ip_forward = 1\n"
    assert [host.text(path) for path in (*IN_BRIDGE, FORWARD)] == ["1\n"] * 3
    mine = [call for call in host.calls if "bcd-hostconfig" not in call]
    assert mine.index("modprobe -- br_netfilter") < mine.index(f"set {FORWARD} 1")
    second_pass_is_quiet(UNIT, host, {})


def test_values_that_a_rule_sets_to_0_when_the_module_comes_are_set_to_1_after_it() -> None:
    host = with_files({"/etc/udev/set-to-0": ""})  # as rules of Red Hat's packages do for bridges
    outcome = converge_unit(UNIT, host, {})
    assert f"Set {IPTABLES} to 1 (now: 0)" in lines(outcome)
    assert [host.text(path) for path in IN_BRIDGE] == ["1\n", "1\n"]
    second_pass_is_quiet(UNIT, host, {})


@pytest.mark.parametrize("held", [True, False])
def test_values_are_set_even_if_later_steps_are_deferred_or_fail(held: bool) -> None:
    """In the unit all of it is one trunk: swap comes next, which may be neither allowed nor possible."""
    behind = run(("swapoff", "-a"), "Disable swap", disruption="service")

    def more(_settings: Any, now: planner.Kernel, history: History) -> Plan:
        todo = PlanBuilder()
        planner.plan(todo, now, history)
        todo.add(behind)
        return todo.plan()

    host = with_files({"/etc/udev/set-to-0": ""})
    outcome = converge_unit(UNIT._replace(plan=more), host, {}, max_disruption="none" if held else "gpu")
    assert [wait.reason for wait in outcome.pending] == (["HeldBack"] if held else [])
    assert (outcome.failure is None) is held
    assert [host.text(path) for path in (*IN_BRIDGE, FORWARD)] == ["1\n"] * 3
    assert SYSCTL in host.files


@pytest.mark.parametrize("files", [{}, {"/etc/udev/set-to-0": ""}, {"/sys/module/tun/refcnt": "0\n"}])
def test_check_mode_predicts_the_steps(files: dict[str, str]) -> None:
    check_is_truthful(UNIT, lambda: with_files(files), {})
    planned_ = converge_unit(UNIT, with_files(files), {}, check=True)
    later = [line.action for line in planned_.steps if line.later]
    assert later == [f"{name}: known after kernel module br_netfilter is loaded" for name in (IP6TABLES, IPTABLES)]
    assert lines(planned_) == [
        f"Write {LOAD}",
        "Load kernel module overlay",
        "Load kernel module br_netfilter",
        "Set net.ipv4.ip_forward to 1 (now: 0)",
        f"Write {SYSCTL}",
    ]


def test_a_kill_anywhere_loses_nothing() -> None:
    def shown(host: FakeHost) -> object:
        return [host.text(path) for path in (LOAD, SYSCTL, FORWARD, *IN_BRIDGE)]

    changes = a_kill_loses_nothing(UNIT, lambda: with_files({"/etc/udev/set-to-0": ""}), {}, shown)
    assert changes >= 7
    a_kill_loses_nothing(UNIT, joined, None, lambda host: [host.text(path) for path in (LOAD, SYSCTL)])


def joined() -> FakeHost:
    host = machine()
    converge_unit(UNIT, host, {})
    host.calls.clear()
    return host


def test_built_in_modules_are_not_loaded() -> None:
    host = with_files({"/proc/filesystems": FILESYSTEMS + "nodev\toverlay\n", **dict.fromkeys(IN_BRIDGE, "1\n")})
    host.put(DEP, "")
    outcome = converge_unit(UNIT, host, {})
    assert outcome.state == "converged"
    assert outcome.failure is None
    assert not [call for call in host.calls if call.startswith("modprobe")]


@pytest.mark.parametrize(
    ("release", "means"),
    [
        ('ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="10.1"\n', f"kernel-modules-extra-{RELEASE}"),
        ("ID=fedora\nVERSION_ID=43\n", f"kernel-modules-extra-{RELEASE}"),
        ('ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\n', f"linux-modules-extra-{RELEASE}"),
    ],
)
def test_a_kernel_without_the_module_says_which_package_has_it(release: str, means: str) -> None:
    """Cloud images of Red Hat's family, from 10 on, come without br_netfilter."""
    host = with_files({DEP: BOTH.splitlines()[0] + "\n", "/etc/os-release": release})
    outcome = converge_unit(UNIT, host, {})
    assert outcome.failure is not None
    assert outcome.failure.message == (
        f"k8s-join: The running kernel ({RELEASE}) has no module br_netfilter. Install {means}, and run again."
    )
    assert outcome.failure.retryable
    assert host.text(FORWARD) == "0\n", "nothing follows a module that is missing"
    host.put(DEP, BOTH)
    assert converge_unit(UNIT, host, {}).state == "converged"


def test_other_kernels_without_the_module_get_advice_to_boot_another() -> None:
    host = with_files({DEP: BOTH.splitlines()[0] + "\n", "/etc/os-release": "ID=debian\nVERSION_ID=13\n"})
    failure = converge_unit(UNIT, host, {}).failure
    assert failure is not None
    assert failure.message.endswith("has no module br_netfilter. Boot a kernel that has it, and run again.")


def test_a_kernel_whose_modules_an_upgrade_removed_waits_for_a_reboot() -> None:
    host = machine()
    del host.files[DEP]
    failure = converge_unit(UNIT, host, {}).failure
    assert failure is not None
    assert "are no longer on disk" in failure.message
    assert "reboot the node" in failure.message


def test_without_ipv6_a_missing_ip6tables_key_is_a_note() -> None:
    host = joined()
    del host.files[IN_BRIDGE[0]], host.files["/proc/sys/net/ipv6/conf/all/forwarding"]
    outcome = second_pass_is_quiet(UNIT, host, {})
    assert outcome.state == "converged"
    assert outcome.failure is None
    assert outcome.notes == (f"Skipped {IP6TABLES}: this kernel has neither IPv6 nor that parameter.",)


def test_with_ipv6_a_missing_ip6tables_key_fails() -> None:
    host = joined()
    del host.files[IN_BRIDGE[0]]
    failure = converge_unit(UNIT, host, {}).failure
    assert failure is not None
    assert failure.message == f"k8s-join: The running kernel ({RELEASE}) has no {IP6TABLES}. Boot a kernel that has it."


@pytest.mark.parametrize(
    ("path", "text", "note"),
    [
        (
            "/etc/sysctl.d/99-site.conf",
            "net.ipv4.ip_forward=0\n",
            (
                f"/etc/sysctl.d/99-site.conf sets net.ipv4.ip_forward = 0 and overrides {SYSCTL} at boot, until the "
                "next pass. Remove the setting from /etc/sysctl.d/99-site.conf."
            ),
        ),
        (
            "/etc/sysctl.conf",
            "net.ipv4.conf.all.forwarding = 0\n",
            (
                "/etc/sysctl.conf sets net.ipv4.conf.all.forwarding = 0, which takes precedence whenever sysctl "
                "--system runs. Remove the setting from /etc/sysctl.conf."
            ),
        ),
        (
            "/etc/modprobe.d/hardening.conf",
            "install bridge /bin/true\n",
            (
                "/etc/modprobe.d/hardening.conf contains 'install bridge', which can prevent the module from loading "
                "at boot. Remove that line."
            ),
        ),
        (
            "/usr/lib/modprobe.d/x.conf",
            "blacklist br-netfilter\n",
            (
                "/usr/lib/modprobe.d/x.conf contains 'blacklist br_netfilter', which can prevent the module from "
                "loading at boot. Remove that line."
            ),
        ),
    ],
)
def test_conflicting_boot_configuration_is_noted(path: str, text: str, note: str) -> None:
    host = joined()
    host.put(path, text)
    assert second_pass_is_quiet(UNIT, host, {}).notes == (note,)


@pytest.mark.parametrize("text", ["net.ipv4.ip_forward = 1\n", "vm.swappiness = 0\n"])
def test_agreeing_or_unrelated_boot_configuration_is_not_noted(text: str) -> None:
    host = joined()
    host.put("/etc/sysctl.d/99-site.conf", text)
    host.put("/etc/sysctl.d/10-early.conf", "net.ipv4.ip_forward = 0\n")
    assert second_pass_is_quiet(UNIT, host, {}).notes == ()


@pytest.mark.parametrize(
    ("applied", "message"),
    [
        (
            {"sysctl": {IPTABLES: 0}},
            (
                f"k8s-join: The sysctl unit sets {IPTABLES} = 0, but a worker needs {IPTABLES} = 1. Remove it from "
                "the sysctl settings."
            ),
        ),
        (
            {"sysctl": {"net/ipv4/conf/all/forwarding": False}},
            (
                "k8s-join: The sysctl unit sets net/ipv4/conf/all/forwarding = 0, but a worker needs "
                "net.ipv4.conf.all.forwarding = 1. Remove it from the sysctl settings."
            ),
        ),
        (
            {"kernel-modules": {"blacklist": ["nouveau", "br-netfilter"]}},
            (
                "k8s-join: The kernel-modules unit blacklists br_netfilter, but a worker needs br_netfilter. Remove "
                "it from blacklist in the kernel-modules settings."
            ),
        ),
        (
            {"kernel-modules": {"blacklist": ["bridge"]}},
            (
                "k8s-join: The kernel-modules unit blacklists bridge, but a worker needs br_netfilter, which depends "
                "on bridge. Remove it from blacklist in the kernel-modules settings."
            ),
        ),
    ],
)
def test_conflicting_settings_of_other_units_are_refused(applied: dict[str, Any], message: str) -> None:
    with pytest.raises(Refused) as refused:
        planner.refuse_conflicts(History(applied=applied))
    assert refused.value.message == message


def test_agreeing_settings_of_other_units_are_accepted() -> None:
    sysctl = {IPTABLES: 1, "net.ipv4.ip_forward": True, "vm.swappiness": 10, "net.ipv4.conf.eth0.forwarding": 0}
    modules = {"load": ["br_netfilter"], "blacklist": ["nouveau"], "options": {"bridge": "x=1"}}
    planner.refuse_conflicts(History(applied={"sysctl": sysctl, "kernel-modules": modules}))


def test_a_reverted_value_is_fixed() -> None:
    host = joined()
    host.put(FORWARD, "0\n")
    host.files[LOAD] = File("overlay\n", 0o600)
    outcome = converge_unit(UNIT, host, {})
    assert lines(outcome) == [
        f"Update {LOAD} (content, mode or owner differs)",
        "Set net.ipv4.ip_forward to 1 (now: 0)",
    ]


def test_removal_deletes_the_files_and_keeps_the_live_state() -> None:
    host = joined()
    outcome = converge_unit(UNIT, host, None)
    assert lines(outcome) == [f"Remove {LOAD}", f"Remove {SYSCTL}"]
    assert host.text(FORWARD) == "1\n"
    assert outcome.notes == (
        (
            "The overlay and br_netfilter modules stay loaded, and the live sysctl values unchanged, until "
            "the next reboot."
        ),
    )
    assert converge_unit(UNIT, host, None).changed is False


def test_filesystems_are_read_by_their_whole_name() -> None:
    text = "nodev\toverlay\n\text4\nnodev\toverlayfs2\n"
    assert lists_filesystem(text, "overlay")
    assert not lists_filesystem("nodev\toverlayfs2\n", "overlay")
    assert lists_filesystem(text, "ext4")


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/sysctl.d/99-cis.conf", "net.ipv4.ip_forward = 0\n"),
        ("/etc/modprobe.d/x.conf", "blacklist br_netfilter\n"),
    ],
)
def test_a_worker_that_a_boot_would_break_joins_but_is_not_converged(cluster, path, text):
    host = KubeHost(cluster)
    host.put(path, text)
    [wait] = passed(host).pending
    assert wait.message.startswith(path)
    assert wait.in_spec == "converged"
    assert joins(host)
    host.put(path, "")
    assert passed(host).state == "converged"


@pytest.mark.parametrize(("unit", "settings"), [(UNIT, {}), (MODULES, {"load": ["br_netfilter"]})])
@pytest.mark.parametrize("rule", ["-i br0 -o br0", "-m physdev --physdev-is-bridged"])
def test_bridged_guests_are_not_put_behind_a_drop_policy(unit, settings, rule):
    host = with_files({"/sys/class/net/vnet0/tun_flags": "0x5002\n"})
    host.links["/sys/class/net/vnet0/brport/bridge"] = "../../br0"
    rules = ["-P FORWARD DROP", "-A FORWARD -i docker0 -o docker0 -j ACCEPT"]
    host.programs["iptables"] = lambda _host, _argv: Answer(0, "\n".join(rules))
    host.programs["modprobe"] = lambda host, argv: Answer(0, "") if "--dry-run" in argv else modprobe(host, argv)
    outcome = converge_unit(unit, host, settings)
    assert not outcome.changed
    assert "iptables -I FORWARD -i br0 -o br0 -j ACCEPT" in outcome.pending[0].message
    assert outcome.pending[0].in_spec == "progressing"
    rules.append(f"-A FORWARD {rule} -j ACCEPT")
    assert converge_unit(unit, host, settings).state == "converged"
    assert host.exists("/sys/module/br_netfilter")
