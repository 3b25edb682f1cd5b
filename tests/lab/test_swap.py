# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A Kubernetes worker's swap is turned off, stays off after a reboot, and is restored exactly.

The swap areas come from fstab, a local unit, a packaged unit, a service and a manual swapon. swap_pass.py runs the
collection's code in the guest without the rest of k8s-join, which needs a cluster.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.real.systemd.host_state import STATE

pytestmark = pytest.mark.matrix

PASS = Path(__file__).with_name("swap_pass.py").read_text()
MARK = "# off while this machine is a Kubernetes worker (bettercompute.bcd): "
FSTAB_LINE = "/swapfile\tnone\tswap\tsw,pri=5\t0 0  # two blanks before this"
AREAS = {"/srv/by-hand", "/srv/packaged", "/swapfile", "/var/swap", "/var/own"}
SWAP_UNIT = "[Swap]\nWhat={}\n\n[Install]\nWantedBy=swap.target\n"
UNITS = {
    "/etc/systemd/system/var-own.swap": SWAP_UNIT.format("/var/own"),
    "/usr/lib/systemd/system/srv-packaged.swap": SWAP_UNIT.format("/srv/packaged"),
    "/usr/lib/systemd/system/dphys-swapfile.service": (
        "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/sbin/swapon /var/swap\n"
        "ExecStop=/usr/sbin/swapoff /var/swap\n\n[Install]\nWantedBy=multi-user.target\n"
    ),
}


def priorities(guest):
    """Return {active swap area: its priority}."""
    return dict(line.split()[::4] for line in guest.read("/proc/swaps").splitlines()[1:])


def swap_files(guest):
    """Return the content of fstab, and the mode, owner and link target of every file that concerns swap."""
    find = r"find /etc \( -path '*swap*' -o -name fstab \) -printf '%p %y %m %U %l\n' | sort"
    return guest.read("/etc/fstab"), guest.run(find).stdout


def assert_ready_for_kubelet(guest):
    assert priorities(guest) == {}
    keys = ("net.bridge.bridge-nf-call-iptables", "net.bridge.bridge-nf-call-ip6tables", "net.ipv4.ip_forward")
    assert guest.run("sysctl", "--values", *keys).stdout.split() == ["1", "1", "1"]
    assert "nodev\toverlay\n" in guest.read("/proc/filesystems")


@pytest.fixture(scope="session")
def original(guest):
    """Turn all the swap areas on, and return the files as they are then."""
    create = "dd if=/dev/zero of=$area bs=1M count=1 status=none; chmod 600 $area; mkswap -q $area"
    guest.run(f"for area in {' '.join(AREAS)}; do {create}; done")
    for path, text in UNITS.items():
        guest.write(path, text)
    guest.run(
        f"printf %s '{FSTAB_LINE}' >>/etc/fstab; chmod 664 /etc/fstab; "  # no newline at the end
        "systemctl enable --now var-own.swap srv-packaged.swap dphys-swapfile; "
        "systemctl start swapfile.swap; swapon -p 7 /srv/by-hand"
    )
    assert priorities(guest).keys() == AREAS
    return swap_files(guest)


def test_swap_is_turned_off(guest, root, converged, original):
    result = root.script(PASS, "off")
    assert result["state"] == "converged"
    assert result["says"] == []
    assert guest.read("/etc/fstab") == original[0].replace(FSTAB_LINE, MARK + FSTAB_LINE)
    guest.run("systemd-run --wait true")  # starting any service pulls in swap.target
    assert_ready_for_kubelet(guest)


def test_swap_stays_off_after_a_reboot(guest, root, rebooted, original):
    assert_ready_for_kubelet(guest)
    again = root.script(PASS, "off")
    assert again["changed"] is False
    assert again["state"] == "converged"


def test_swap_is_restored_exactly(guest, root, rebooted, original):
    assert root.script(PASS, "on")["says"] == []
    restored = priorities(guest)
    assert restored.keys() == AREAS
    assert restored["/srv/by-hand"] == "7"
    assert restored["/swapfile"] == "5"
    assert swap_files(guest) == original
    assert not guest.exists(f"{STATE}/k8s-swap.json")
