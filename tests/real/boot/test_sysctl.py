# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The sysctl unit on the real kernel's net.* parameters, and its file under the programs that read it at boot."""

from __future__ import annotations

import pytest

from tests.real.boot.hosts import Simulated
from tests.sim import kernel

FILE = "/etc/sysctl.d/90-bcd.conf"
READERS = ("/usr/lib/systemd/systemd-sysctl --prefix=/net", "sysctl --system --pattern ^net")
# A new network namespace inherits IPv4 forwarding from this machine; a kernel boots without it.
NO_FORWARDING = "echo 0 >/proc/sys/net/ipv4/ip_forward"
RANGE, START = "net.ipv4.ip_local_port_range", "net.ipv4.ip_unprivileged_port_start"
HIGH, LOW = "net.ipv4.ipfrag_high_thresh", "net.ipv4.ipfrag_low_thresh"
FORWARD, DEFAULT = "net.ipv4.ip_forward", "net.ipv4.conf.default.forwarding"


@pytest.fixture
def host(real):
    real.shell(NO_FORWARDING)
    return real


def values(output, names):
    return {name: " ".join(line.split()) for name, line in zip(names, output.splitlines())}


def after_boot(host, reader, names):
    script = f"{NO_FORWARDING}; {reader} >&2; sysctl --values {' '.join(names)}"
    return values(host.run("unshare", "--net", "sh", "-c", script), names)


@pytest.mark.parametrize(
    "settings",
    [
        {FORWARD: "1", DEFAULT: "0"},
        {FORWARD: "1", DEFAULT: "1"},
        {FORWARD: "0", DEFAULT: "1", "net.ipv4.conf.all.accept_redirects": "0"},
        {FORWARD: "1", DEFAULT: "0", "net.ipv4.conf.all.forwarding": "1"},
        {RANGE: "1000 65535", START: "80"},
        {RANGE: "1024 65535", START: "80"},
        {RANGE: "50000 60000", START: "40000"},
        {HIGH: "1048576", LOW: "524288"},
        {HIGH: "16777216", LOW: "8388608"},
        {"net.ipv6.ip6frag_high_thresh": "1048576", "net.ipv6.ip6frag_low_thresh": "524288"},
    ],
    ids=lambda settings: ",".join(f"{name.split('.', 2)[2]}={value}" for name, value in settings.items()),
)
def test_values_hold_now_and_after_a_boot_and_the_file_stays_sorted_if_that_works(host, settings):
    sorted_lines = [f"{name} = {settings[name]}" for name in sorted(settings)]
    host.write(FILE, "\n".join(sorted_lines) + "\n")
    sorted_works = after_boot(host, READERS[0], settings) == settings

    outcome = host.converge("sysctl", settings)
    assert outcome.state == "converged"
    assert outcome.error is None
    assert values(host.run("sysctl", "--values", *settings), settings) == settings
    for reader in READERS:
        assert after_boot(host, reader, settings) == settings
    assert (host.read(FILE).splitlines()[1:] == sorted_lines) == sorted_works
    assert host.converge("sysctl", settings).steps == []


def test_the_live_order_follows_the_live_values(host):
    for port_range, start in (("50000 60000", "40000"), ("2000 60000", "1500"), ("3000 60000", "2500")):
        assert host.converge("sysctl", {RANGE: port_range, START: start}).error is None


def test_values_that_the_kernel_shows_in_another_form_converge(host):
    settings = {
        "net.ipv4.tcp_rmem": "8192",
        "net.ipv4.tcp_wmem": "0x2000 32768",
        "net.ipv4.ip_local_reserved_ports": "9001,9000",
        "net.core.rps_default_mask": "00000001",
    }
    assert host.converge("sysctl", settings).error is None
    assert host.converge("sysctl", settings).steps == []


@pytest.mark.parametrize("kind", ["real", "simulated"])
def test_contract_writes_affect_and_constrain_other_parameters(request, tmp_path, kind):
    machine = request.getfixturevalue("host") if kind == "real" else Simulated(tmp_path / "host", "debian")

    def accepts(name, value):
        path = f"/proc/sys/net/ipv4/{name}"
        try:
            machine.write(path, value) if kind == "real" else kernel.write(machine.host.tree, path, value)
        except (RuntimeError, OSError):
            return False
        return True

    def read(name):
        return machine.read(f"/proc/sys/net/ipv4/{name}")

    assert accepts("ip_forward", "1")
    assert read("conf/default/forwarding") == "1\n"
    assert accepts("conf/default/forwarding", "0")
    assert accepts("ip_forward", "1")
    assert read("conf/default/forwarding") == "0\n"

    assert not accepts("ip_local_port_range", "1000 65535")
    assert not accepts("ip_unprivileged_port_start", "40000")
    assert accepts("ip_unprivileged_port_start", "80")
    assert accepts("ip_local_port_range", "1000 65535")
    assert accepts("ip_local_port_range", "2000")
    assert read("ip_local_port_range") == "2000\t65535\n"
