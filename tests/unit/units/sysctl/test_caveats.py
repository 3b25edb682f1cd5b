# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parameters that are set, but that a boot, Kubernetes or a container's own network leaves without effect."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.capture.redact import redact
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.capture.tape import TapeHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT as MODULES
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.late_modules import find_late_modules
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.settings import check
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.unit import UNIT
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.promises import converge_unit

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


@pytest.mark.parametrize("is_check", [False, True])
def test_a_parameter_of_a_late_module_is_a_warning_until_the_module_loads_at_boot(is_check):
    host = machine(CONNTRACK, LOADED)
    for _run in range(2):
        outcome = converge_unit(UNIT, host, CONNTRACK, check=is_check)
        [warning] = outcome.warnings
        assert warning == (
            "The next boot does not set net.netfilter.nf_conntrack_max, because nf_conntrack is not loaded in time. "
            "Add the module to kernel-modules: {load: [nf_conntrack]}"
        )
        assert outcome.pending == ()

    seen = PredictedHost(host) if is_check else host
    converge(Goal(MODULES, {"load": ["nf_conntrack"]}), seen, StateFiles(seen))
    assert converge(Goal(UNIT, CONNTRACK), seen, StateFiles(seen)).notes == ()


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
def test_a_site_that_restores_the_value_in_its_own_way_gets_no_warning(files, is_lost):
    host = machine(CONNTRACK, {**LOADED, **files})
    assert bool(converge_unit(UNIT, host, CONNTRACK).warnings) == is_lost

    tape = {}
    keys = check(CONNTRACK).keys
    find_late_modules(TapeHost(tape, host), keys)
    if "/proc/cmdline" not in files:  # a capture hides the values of most arguments
        assert bool(find_late_modules(TapeHost(redact(tape, {}, ())[0]), keys)) == is_lost


def test_a_built_in_module_is_never_late():
    host = machine(CONNTRACK, {"/sys/module/nf_conntrack/parameters/hashsize": "65536\n"})
    assert converge_unit(UNIT, host, CONNTRACK).notes == ()


@pytest.mark.parametrize(("value", "is_lost"), [(0, True), (1, False)])
def test_a_late_module_that_has_the_value_by_default_is_reported_only_once(value, is_lost):
    settings = {"net.bridge.bridge-nf-call-iptables": value}
    host = machine(settings, {"/sys/module/br_netfilter/refcnt": "0\n"})
    first = converge_unit(UNIT, host, settings)
    [message] = first.advice
    assert "{load: [br_netfilter]}" in message
    second = converge_unit(UNIT, host, settings)
    assert bool(second.warnings) == is_lost
    assert second.advice == list(second.warnings)


@pytest.mark.parametrize(("files", "value", "is_lost"), [(KUBELET, 2, True), (KUBELET, 1, False), ({}, 2, False)])
def test_a_value_that_the_kubelet_replaces_is_a_warning(files, value, is_lost):
    settings = {"vm.overcommit_memory": value}
    warnings = converge_unit(UNIT, machine(settings, files), settings).warnings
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
