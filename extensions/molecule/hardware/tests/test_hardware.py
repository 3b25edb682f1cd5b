# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps on the host, in order. The first failure ends the run, after the step's cleanup."""

from __future__ import annotations

import time
from contextlib import suppress

from extensions.molecule.hardware import machine
from extensions.molecule.hardware.project import PlaybookFailed
from extensions.molecule.hardware.refusals import ALLOCATION
from extensions.molecule.hold_checks import assert_cdi_spec_names_gpu, assert_service_gets_environment
from tests.real.systemd.driver_state import parse_driver


def assert_gpus_work(host, image):
    gpus = machine.list_gpus(host)
    loaded = parse_driver(host.check_output("cat /proc/driver/nvidia/version"))
    assert [gpu.driver for gpu in gpus] == [loaded.version] * machine.count_pci_gpus(host)
    assert sorted(machine.list_container_gpus(host, image, "--gpus=all")) == sorted(gpu.uuid for gpu in gpus)


def test_image(host, image):
    """Pull the image."""
    host.check_output("docker image inspect %s || docker pull %s", image, image)


def test_converge(project):
    """Converge the README's inventory."""
    project.play("site.yml")


def test_second_converge(project):
    """Converge again, without a change."""
    assert project.play("site.yml") == 0


def test_gpus(host, image):
    """See every GPU on the host and in a container."""
    assert_gpus_work(host, image)


def test_hold(project, host, image, request):
    """Run a container with a hold, and release it."""
    uuid = machine.list_gpus(host)[-1].uuid  # not the first, which a mistake would also select

    def release():
        project.set_holds([])
        assert not host.file(f"/etc/cdi/bcd-{ALLOCATION}.json").exists

    request.addfinalizer(release)
    hold = {"allocation_id": ALLOCATION, "binding": "BINDING_HOLD", "env": ["JOB=train"], "devices": [{"id": uuid}]}
    project.set_holds([hold])
    assert_service_gets_environment(host, ALLOCATION, uuid)
    assert_cdi_spec_names_gpu(host, ALLOCATION, uuid)
    assert machine.list_container_gpus(host, image, f"--device=bcd.dev/gpu={uuid}") == [uuid]


def test_mig(project, host, request, record_property):
    """Set a MIG layout, and remove it."""
    before = machine.list_gpus(host)
    uuid = next((gpu.uuid for gpu in before if gpu.mig_mode == "Disabled"), None)
    if uuid is None:
        record_property("result", "not applicable: no GPU has MIG")
        return

    def remove():
        project.set_mig_layout(uuid, "off")
        project.converge_with({"mig-layout": "unmanaged"})
        assert machine.list_gpus(host) == before

    request.addfinalizer(remove)
    if not machine.smallest_mig_profile(host, uuid):  # drivers before 550 list profiles only in MIG mode
        with suppress(PlaybookFailed):  # the toolkit may wait for a device, which fails the play's last task
            project.set_mig_layout(uuid, "empty", bcd_converge_fail_on="failed")
    profile = machine.smallest_mig_profile(host, uuid)
    assert profile, "nvidia-smi mig -lgip lists no profiles."
    name, count = profile
    project.set_mig_layout(uuid, f"all-{name}")
    assert machine.list_mig_devices(host) == [name] * count


def test_patch(project, host):
    """Patch and reboot."""
    boot = host.check_output("cat %s", machine.BOOT_ID)
    request = f"hardware-{int(time.time())}"  # with a new request, patch reboots even if it has nothing to install
    project.play("bettercompute.bcd.patch", bcd_patch_request=request)
    assert host.check_output("cat %s", machine.BOOT_ID) != boot


def test_gpus_after_the_reboot(host, image):
    """See every GPU after the reboot."""
    assert_gpus_work(host, image)
    assert machine.list_mig_devices(host) == []
