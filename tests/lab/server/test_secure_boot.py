# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The README's example and patch day under Secure Boot. The tests depend on each other, in order."""

from __future__ import annotations

import pytest

from tests.lab.server.administrator import CONVERGE, PATCH_DAY, REBOOT
from tests.lab.server.archive import next_driver_version
from tests.lab.server.checks import assert_built_before_the_outage, assert_cdi_spec_is_usable, assert_runs_the_driver
from tests.lab.server.workshop import kernels

pytestmark = pytest.mark.matrix

SECURE_BOOT = True
PASSWORD = "once"
REJECTED = "Key was rejected by service"


def test_the_first_run_names_the_key(server, admin):
    assert server.run("mokutil --sb-state").stdout == "SecureBoot enabled\n"
    run = admin.run(CONVERGE)
    assert run.rc != 0  # no reboot helps until the key is enrolled
    assert REJECTED in server.run("modprobe nvidia", check=False).stderr

    enroll, reboot = run.advice
    assert reboot == "systemctl reboot"
    server.run(enroll, stdin=f"{PASSWORD}\n{PASSWORD}\n".encode())
    serial_number = server.run("modinfo -F sig_key nvidia-current").stdout.strip().lower()
    assert serial_number
    assert serial_number in server.run("mokutil --list-new").stdout


def test_no_unattended_reboot_discards_the_request(server, admin):
    boot = server.boot_id()
    run = admin.run([*REBOOT, "-e", "bcd_reboot_request=early"])
    assert server.boot_id() == boot
    assert "is requested, but not confirmed" in run.text


def test_the_module_loads_once_the_key_is_enrolled(server, admin):
    server.reboot(at_console=lambda: server.confirm_key(PASSWORD))
    assert_runs_the_driver(server, kernels()[0])
    assert "gpu-01 converged" in admin.run(CONVERGE).text
    assert_cdi_spec_is_usable(server)


def test_the_kernel_checks_the_signature_of_a_module_that_is_loaded_already(server):
    """A driver change relies on this to try the new module before it unloads the old one."""
    assert "File exists" in server.run("insmod $(modinfo -n nvidia-current)", check=False).stderr
    assert REJECTED in server.run("insmod /srv/lab/modules/$(uname -r)/nvidia.ko", check=False).stderr


def test_patch_day_boots_the_newer_kernel_with_the_next_driver(server, admin):
    server.offer_newer_kernel()
    server.offer_next_driver()
    run = admin.run(PATCH_DAY)
    assert run.rc == 0
    assert "Patched and verified (1): gpu-01" in run.text
    assert "GPU verification failed" not in run.text
    assert server.read("/sys/module/module/parameters/sig_enforce") == "Y\n"
    assert_runs_the_driver(server, kernels()[1], next_driver_version())
    assert_built_before_the_outage(server)
    assert_cdi_spec_is_usable(server)


def test_nothing_is_left_to_do(server, admin):
    boot = server.boot_id()
    assert admin.run(PATCH_DAY).rc == 0
    assert server.boot_id() == boot
    assert "gpu-01 converged - - -" in admin.run(CONVERGE).text
