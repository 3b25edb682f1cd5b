# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A patch brings a kernel that cannot mount the host's storage. The tests depend on each other, in order."""

from __future__ import annotations

import re

import pytest
import yaml

from tests.lab.server.administrator import INVENTORY
from tests.lab.server.workshop import kernels

pytestmark = pytest.mark.matrix
SECURE_BOOT = False

PATCH = ["ansible-playbook", "-i", INVENTORY, "bettercompute.bcd.patch", "-e", "bcd_patch_ready_timeout=5"]
# A lost mount alone offers no way back, so the site's own check finds the fault.
OWN_CHECK = ["-e", "bcd_patch_ignore_lost=mounts", "-e", "bcd_patch_verify_tasks=verify.yml"]
MOUNT = """
cat >/etc/systemd/system/san.service <<END
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=test %v != {bad}
END
echo 'tmpfs /data tmpfs nofail,x-systemd.requires=san.service' >>/etc/fstab
systemctl daemon-reload
systemctl start data.mount
"""
# The archive has only two kernels, so a copy of the older one plays the next.
ADD_KERNEL = "cp /boot/vmlinuz-$(uname -r) /boot/vmlinuz-99.0-amd64; update-grub"


@pytest.fixture(scope="module")
def failure(server, admin):
    server.run(MOUNT.format(bad=kernels()[1]))
    server.offer_newer_kernel()
    (admin.folder / "verify.yml").write_text("- ansible.builtin.command: findmnt /data\n")
    return admin.run([*PATCH, *OWN_CHECK])


def test_the_failure_names_the_new_kernel(server, failure):
    newer = kernels()[1]
    assert server.kernel() == newer
    assert failure.rc != 0
    assert f"If kernel {newer} is the cause" in failure.text


def test_the_printed_rollback_ends_in_service(server, admin, failure):
    [command] = re.findall(r"cause,\s+run\s+`(.+)`", failure.output)
    [pattern] = re.findall(r"'(\S+)' to bcd_patch_exclude", failure.text)
    server.reboot(command=command)
    inventory = yaml.safe_load((admin.folder / INVENTORY).read_text())
    inventory["all"]["vars"]["bcd_patch_exclude"] = [pattern]
    (admin.folder / INVENTORY).write_text(yaml.safe_dump(inventory))

    run = admin.run(failure.next_command)

    assert run.rc == 0
    assert "Verified without another reboot (1): gpu-01" in run.text
    assert "Not fully patched" not in run.text
    assert server.kernel() == kernels()[0]
    server.run("findmnt /data")


def test_the_next_patch_does_not_undo_it(server, admin):
    boot = server.boot_id()

    assert admin.run(PATCH).rc == 0

    assert server.boot_id() == boot
    assert kernels()[1] not in server.read("/boot/grub/grub.cfg")


def test_the_next_kernel_can_arrive_and_become_the_default(server):
    assert "Status: install ok installed" in server.run("dpkg --status linux-image-amd64").stdout
    server.run(ADD_KERNEL)
    menu = server.read("/boot/grub/grub.cfg")
    assert 'set default="0"' in menu
    assert re.search(r"vmlinuz-(\S+)", menu)[1] == "99.0-amd64"


def test_apt_can_remove_the_bad_kernel_later(server):
    bad = kernels()[1]
    server.run(f"DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get --yes remove linux-image-{bad}")
    assert bad not in server.run("ls /boot").stdout
