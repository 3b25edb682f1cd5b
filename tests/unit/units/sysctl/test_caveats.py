# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parameters that are set, but that a boot, Kubernetes or a container's own network leaves without effect."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.redact import redact
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.tape import TapeHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as MODULES
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.late_modules import probe_late_modules
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.settings import check
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.unit import UNIT
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet

LOAD_FILE = "/etc/modules-load.d/90-bcd-sysctl.conf"
CONNTRACK = {"net.netfilter.nf_conntrack_max": 1048576}
KUBELET = {"/var/lib/kubelet/device-plugins/kubelet.sock": ""}
LOADED = {
    "/sys/module/nf_conntrack/refcnt": "3\n",
    "/proc/sys/kernel/osrelease": "6.1.0\n",
    # From Debian 12, without the other dependencies.
    "/lib/modules/6.1.0/modules.dep": (
        "kernel/net/netfilter/ipvs/ip_vs.ko: kernel/net/netfilter/nf_conntrack.ko\n"
        "kernel/net/bridge/br_netfilter.ko: kernel/net/bridge/bridge.ko\n"
    ),
}
FIREWALLD = (
    "install nf_conntrack /usr/sbin/modprobe --ignore-install nf_conntrack $CMDLINE_OPTS && "
    "/usr/sbin/sysctl --quiet --pattern 'net[.]netfilter[.]nf_conntrack.*' --system\n"
)
UDEV_RULE = (  # as in sysctl.d(5)
    'ACTION=="add", SUBSYSTEM=="module", KERNEL=="nf_conntrack", \\\n'
    '  RUN+="/usr/lib/systemd/systemd-sysctl --prefix=/net/netfilter"\n'
)


def machine(settings, files):
    return FakeHost({**{f"/proc/sys/{name.replace('.', '/')}": "7\n" for name in settings}, **files})


def loaded_at_boot(host):
    return [line for line in (host.text(LOAD_FILE) or "").splitlines() if not line.startswith("#")]


def test_a_late_module_is_loaded_at_boot_while_a_parameter_needs_it():
    check_is_truthful(UNIT, lambda: machine(CONNTRACK, LOADED), CONNTRACK)
    a_kill_loses_nothing(UNIT, lambda: machine(CONNTRACK, LOADED), CONNTRACK, loaded_at_boot)
    for later in (None, {"vm.swappiness": 7}):
        host = machine({**CONNTRACK, "vm.swappiness": 7}, LOADED)
        outcome = converge_unit(UNIT, host, CONNTRACK)
        assert outcome.state == "converged"
        assert outcome.notes == ()
        assert loaded_at_boot(host) == ["nf_conntrack"]
        second_pass_is_quiet(UNIT, host, CONNTRACK)
        converge_unit(UNIT, host, later)
        assert not host.exists(LOAD_FILE)


def test_a_later_unit_that_loads_the_module_too_causes_no_change():
    host = machine(CONNTRACK, LOADED)
    converge_unit(UNIT, host, CONNTRACK)
    converge_unit(MODULES, host, {"load": ["nf_conntrack"]})
    second_pass_is_quiet(UNIT, host, CONNTRACK)


def test_a_late_module_that_the_site_blacklists_is_a_wait():
    host = machine(CONNTRACK, {**LOADED, "/etc/modprobe.d/site.conf": "blacklist nf_conntrack\n"})
    [wait] = converge_unit(UNIT, host, CONNTRACK).pending
    assert "/etc/modprobe.d/site.conf contains 'blacklist nf_conntrack'" in wait.message
    assert wait.in_spec == "converged"
    host.put("/etc/modprobe.d/site.conf", "")
    assert converge_unit(UNIT, host, CONNTRACK).state == "converged"


@pytest.mark.parametrize(
    ("files", "is_lost"),
    [
        ({"/etc/modules-load.d/site.conf": "# tracking\n nf-conntrack \n"}, False),
        ({"/usr/lib/modules-load.d/old.conf": "ip_conntrack\n"}, False),
        ({"/etc/modules-load.d/ipvs.conf": "ip_vs\n"}, False),
        ({"/proc/cmdline": "ro modules_load=tun,nf_conntrack\n"}, False),
        ({"/etc/modprobe.d/firewalld-sysctls.conf": FIREWALLD}, False),
        ({"/etc/udev/rules.d/50-conntrack.rules": UDEV_RULE}, False),
        ({"/etc/udev/rules.d/50-conntrack.rules": f"# {UDEV_RULE}"}, True),
        ({"/etc/modules-load.d/k8s.conf": "#nf_conntrack\nbr_netfilter\n"}, True),
        ({"/etc/modules-load.d/site": "nf_conntrack\n"}, True),
        ({"/etc/modules-load.d/a.conf": "", "/usr/lib/modules-load.d/a.conf": "nf_conntrack\n"}, True),
        ({"/etc/modprobe.d/site.conf": "options nf_conntrack hashsize=262144\n"}, True),
    ],
)
def test_a_site_that_restores_the_value_in_its_own_way_gets_no_file(files, is_lost):
    host = machine(CONNTRACK, {**LOADED, **files})
    tape = {}
    keys = check(CONNTRACK).keys
    probe_late_modules(TapeHost(tape, host), keys)
    if "/proc/cmdline" not in files:  # a capture hides the values of most arguments
        assert bool(probe_late_modules(TapeHost(redact(tape, {}, ())[0]), keys).names) == is_lost

    converge_unit(UNIT, host, CONNTRACK)
    assert host.exists(LOAD_FILE) == is_lost


def test_a_built_in_module_is_never_late():
    host = machine(CONNTRACK, {"/sys/module/nf_conntrack/parameters/hashsize": "65536\n"})
    converge_unit(UNIT, host, CONNTRACK)
    assert not host.exists(LOAD_FILE)


def test_a_value_that_a_running_kubelet_replaces_is_a_wait():
    kubelet = {**KUBELET, "/proc/812/comm": "kubelet\n", "/proc/812/status": "Uid:\t0\t0\t0\t0\n"}
    host = machine({"vm.overcommit_memory": 2}, kubelet)
    [wait] = converge_unit(UNIT, host, {"vm.overcommit_memory": 2}).pending
    assert "kubelet needs vm.overcommit_memory = 1" in wait.message
    assert wait.in_spec == "converged"
    assert converge_unit(UNIT, host, {"vm.overcommit_memory": 1}).state == "converged"


@pytest.mark.parametrize(("files", "value", "is_lost"), [(KUBELET, 2, True), (KUBELET, 1, False), ({}, 2, False)])
def test_a_kubelet_that_does_not_run_is_only_a_warning(files, value, is_lost):
    settings = {"vm.overcommit_memory": value}
    outcome = converge_unit(UNIT, machine(settings, files), settings)
    assert outcome.state == "converged"
    warnings = outcome.warnings
    assert ["kubelet needs vm.overcommit_memory = 1" in text for text in warnings] == ([True] if is_lost else [])


@pytest.mark.parametrize(
    ("settings", "files", "fix"),
    [
        (CONNTRACK, KUBELET, "set conntrack.maxPerCore: 0"),
        ({"net.core.somaxconn": 8192}, {"/run/docker.sock": ""}, "use --sysctl"),
    ],
)
def test_a_value_that_workloads_may_not_get_is_reported_when_it_is_set(settings, files, fix):
    assert converge_unit(UNIT, machine(settings, {}), settings).notes == ()
    host = machine(settings, files)
    [advice] = converge_unit(UNIT, host, settings).advice
    assert fix in advice
    again = converge_unit(UNIT, host, settings)
    assert again.advice == []
    assert again.warnings == ()
