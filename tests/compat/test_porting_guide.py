# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The porting guide's command reads the patch records that release 1.4.0 has stored."""

from __future__ import annotations

import re
import shutil
import subprocess
import time

import pytest

from tests.compat.manuals import porting_guide
from tests.sim.few_hosts import build
from tests.sim.marks import in_namespace
from tests.sim.test_patch import NEW, OUTDATED, reboots
from tests.sim.test_unattended import save, text_of

pytestmark = pytest.mark.parametrize("release", ["2eac9325"], indirect=True)

RECIPE = "bcd_maintenance_unattended: true\nbcd_maintenance_max_unavailable: 2\nbcd_reboot_update_system: true\n"
NEW_KERNEL = "6.99.0-1-generic"


def arguments_of(command):
    """Return the arguments that a shell passes to ansible-playbook."""
    script = command.replace("ansible-playbook", r"printf '%s\n'")
    return subprocess.check_output(["sh", "-c", script], text=True).splitlines()


def install_kernel_but_keep_the_default(host):
    running = host.read("/proc/sys/kernel/osrelease").strip()
    shutil.copytree(f"{host.tree}/usr/lib/modules/{running}", f"{host.tree}/usr/lib/modules/{NEW_KERNEL}")
    host.write(f"/boot/vmlinuz-{NEW_KERNEL}", "kernel\n")
    shutil.copy(f"{host.tree}/boot/initrd.img-{running}", f"{host.tree}/boot/initrd.img-{NEW_KERNEL}")
    host.write("/etc/default/grub", host.read("/etc/default/grub").replace("GRUB_DEFAULT=0", 'GRUB_DEFAULT="1>2"'))
    host.run("update-grub")


@pytest.mark.matrix
@in_namespace
def test_wrongly_counted_hosts_are_found_and_only_the_chosen_one_reboots_again(release, tmp_path):
    plain = OUTDATED._replace(gpus=(), packages=(), packaged=True)
    machines = {"complete": plain, "old_kernel": plain, "omitted": OUTDATED}
    hosts = build(tmp_path, dict.fromkeys(machines), machines)
    install_kernel_but_keep_the_default(hosts.host("old_kernel"))
    only_tasks = f"bcd_reboot_update_system: false\nbcd_reboot_patch_tasks: {tmp_path}/tasks.yml\n"
    save(tmp_path, {"group_vars/all.yml": RECIPE, "host_vars/omitted-01.yml": only_tasks, "tasks.yml": "- ping:\n"})
    release.play("reboot", hosts.inventory, "-e", time.strftime("bcd_reboot_request=%Y-%m"))

    [command] = re.findall("``(ansible-playbook [^`]*bcd_patch_since[^`]*)``", porting_guide(release.source))
    _option, _inventory, playbook, *options = arguments_of(command)
    preview = text_of(hosts.play(playbook.removeprefix("bettercompute.bcd."), *options))

    assert "Up to date (1): complete-01" in preview
    assert f"Not fully patched (1): old_kernel-01 The patch brought kernel {NEW_KERNEL}" in preview
    assert "Patch and reboot (1): omitted-01" in preview

    hosts.host("complete").write("/run/reboot-required", "")
    save(tmp_path, {"host_vars/omitted-01.yml": time.strftime("bcd_patch_since: %FT%TZ\n", time.gmtime())})
    timer = text_of(hosts.play("patch"))

    assert "Not due (2)" in timer
    assert {name: reboots(hosts.host(name)) for name in machines} == {"complete": 1, "old_kernel": 1, "omitted": 2}
    assert NEW in hosts.host("omitted").read("/proc/driver/nvidia/version")
