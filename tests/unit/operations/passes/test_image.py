# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`target: image` in a container, a chroot and a builder's virtual machine."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.desired import accepted_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.image import ImageHost, for_image
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run, set_value, write
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client.fields import request_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.unit_module import module_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.gpu.fake import RELEASE
from tests.unit.fakes import boot_machines, promises
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.whole_host import UNITS, VERSION, WholeHost

KERNEL_UNITS = {
    "kernel-modules": {"load": ["tun", "nvidia_peermem"], "blacklist": ["floppy"]},
    "sysctl": {"vm.swappiness": 10},
    "hugepages": {"pages2m": 512, "pages1g": [2, 4], "transparent": "never"},
    "cpu": {"governor": "performance", "isolate": "4-63"},
    "iommu": {},
    "kernel-arguments": {"arguments": ["numa_balancing=disable"]},
}
MARKER = "/run/bcd-hostconfig/image"


@pytest.fixture
def converge(monkeypatch):
    def run_section(host, units, check=False, **options):
        monkeypatch.setattr(machine, "open_machine", lambda: host)
        monkeypatch.setattr(session, "host_lock", lambda *_: nullcontext())
        return section_result({"units": units, "target": "image", **options}, check)

    return run_section


def container():
    return FakeHost({"/.dockerenv": "", "/proc/sys/vm/swappiness": "60\n", "/proc/driver/nvidia/version": "NVRM"})


def as_chroot(host):
    host.put("/proc/1/mountinfo", "25 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n")
    host.put("/proc/self/mountinfo", "90 25 7:0 / / rw - ext4 /dev/loop0 rw\n")
    return host


def kernel_files(host):
    return {path: file for path, file in host.files.items() if path.startswith(("/proc/", "/sys/", "/dev/"))}


def prepare(converge, host, units):
    """Return the first run's result. Check mode and a second run change nothing, and no run changes the kernel."""
    before = kernel_files(host)
    planned = converge(host, units, check=True)
    assert "msg" not in planned
    assert planned["changed"]
    assert host.calls == []
    first = converge(host, units)
    assert "msg" not in first, first["msg"]
    assert [wait for unit in first["units"] for wait in unit["pending"]] == []
    calls = list(host.calls)
    second = converge(host, units)
    assert not second["changed"]
    assert host.calls == calls
    assert second["deferred"] == first["deferred"]
    assert kernel_files(host) == before
    return first


def test_a_bare_container_gets_the_files_and_no_unit_is_called_converged(converge):
    host = container()
    units = {**UNITS, **KERNEL_UNITS, "vfio": {"gpus": [{"select": {"index": 1}}]}}
    del units["container-toolkit"]
    result = prepare(converge, host, units)
    assert {line.partition(":")[0] for line in result["deferred"]} == set(units) == set(result["unconverged"])
    assert "vm.swappiness = 10" in host.text("/etc/sysctl.d/90-bcd.conf")
    assert "node" not in host.text("/etc/systemd/system/bcd-hugepages.service")
    assert "the image has no kernel" in " ".join(result["warnings"])
    assert converge(host, {}, keep_units=False)["section"]["state"] == "CONVERGED"
    assert not host.exists("/etc/sysctl.d/90-bcd.conf")


def test_the_error_in_a_container_names_the_option_and_that_works(converge):
    assert converge(container(), KERNEL_UNITS, target="host")["msg"].count("set target: image") == 1
    params = {"state": "present", "signed_spec": None, "max_disruption": "gpu"}
    assert "target: image" in module_result("iommu", registry.unit, params, False)["msg"]
    assert "msg" not in module_result("iommu", registry.unit, {**params, "target": "image"}, False)


@pytest.mark.parametrize("loader", ["grub", "suse", "grubby", "systemd-boot"])
def test_a_chroot_gets_arguments_that_do_not_depend_on_the_builder(converge, loader):
    host = as_chroot(boot_machines.machine(loader))
    host.put("/proc/cmdline", "root=/dev/builder numa_balancing=disable\n")
    host.put("/proc/driver/nvidia/version", "NVRM")
    prepare(converge, host, KERNEL_UNITS)
    assert {"numa_balancing=disable", "intel_iommu=on", "nohz_full=4-63"} <= set(boot_machines.next_line(host).split())
    baked = "".join(file.text for path, file in host.files.items() if not path.startswith("/proc/"))
    assert "/dev/builder" not in baked
    assert host.boot_id() not in baked


@pytest.mark.slow
def test_a_missing_menu_and_a_unified_image_are_not_generated(converge):
    grub = boot_machines.machine("grub")
    del grub.files["/boot/grub/grub.cfg"]
    for host in (grub, boot_machines.machine("uki")):
        before = {path: file for path, file in host.files.items() if path.startswith(("/boot/", "/efi/"))}
        prepare(converge, host, KERNEL_UNITS)
        assert {path: file for path, file in host.files.items() if path.startswith(("/boot/", "/efi/"))} == before
    assert grub.exists("/etc/default/grub.d/90-bcd-kernel-arguments.cfg")


def test_dracut_does_not_tailor_the_initramfs_to_the_builder(converge):
    host = container()
    host.programs["dracut"] = lambda *_: Answer(0, "")
    prepare(converge, host, KERNEL_UNITS)
    assert any("--no-hostonly" in call for call in host.calls)


def test_two_units_share_one_rebuild_of_the_initramfs(converge):
    host = WholeHost()
    for release in (boot_machines.FIRST, boot_machines.SECOND):
        del host.files[f"/lib/modules/{release}/modules.dep"]
    prepare(converge, host, {"kernel-modules": {"blacklist": ["floppy"]}, "nvidia-driver": UNITS["nvidia-driver"]})
    assert sum("update-initramfs" in call for call in host.calls) == 1
    image = host.text(f"/boot/initrd.img-{RELEASE}")
    assert "blacklist floppy" in image
    assert "blacklist nouveau" in image


@pytest.mark.slow
def test_the_first_run_after_the_boot_finishes_a_virtual_machines_image(converge):
    host = WholeHost()
    for release in (boot_machines.FIRST, boot_machines.SECOND):  # the driver's stand-in builds only for a third kernel
        del host.files[f"/lib/modules/{release}/modules.dep"]
    prepare(converge, host, UNITS)
    assert host.machine.disk == VERSION
    assert host.file("/etc/systemd/system/multi-user.target.wants/bcd-fabric-manager.service")
    assert [argv for argv in host.asked if argv[0].startswith("nvidia")] == []
    assert [call for call in host.calls if "start" in call or "daemon-reload" in call] == []

    host.calls.clear()
    assert agent.run(lambda _line: None) == 0
    assert "has not booted since" in converge(host, UNITS, target="host")["msg"]
    assert host.calls == []

    del host.files[MARKER]
    boot_machines.reboot(host)
    result = converge(host, UNITS, target="host")
    assert result["section"]["state"] == "CONVERGED", result["section"]["message"]
    assert [call for call in host.calls if "apt-get" in call] == []


def test_clones_inherit_no_identity_and_the_agent_and_the_helper_know_no_target(converge):
    host = container()
    units = {name: UNITS[name] for name in ("sysctl", "mig-layout")}
    converge(host, units, generation=7, node_id="builder")
    converge(host, units, only=["sysctl"])
    accepted = accepted_config(host).host
    assert accepted == SectionOptions(units={"sysctl": UNITS["sysctl"]}, origin=accepted.origin)
    assert "target" not in request_options(SectionOptions)


@pytest.mark.parametrize(
    "path",
    [
        "/proc/driver/nvidia/version",
        "/dev/vfio/12",
        "/etc/cdi/bcd-job.json",
        "/etc/kubernetes/kubelet.conf",
        "/var/lib/bcd-hostconfig/rollout-plan.json",
    ],
)
def test_a_host_in_service_is_refused(converge, path):
    host = FakeHost({path: ""})
    assert "Use target: host" in converge(host, KERNEL_UNITS)["msg"]
    assert host.calls == []


def test_a_signed_spec_and_an_account_without_root_are_refused(converge):
    host = container()
    assert "for one node" in converge(host, None, signed_spec={"body": ""})["msg"]
    host.uid = lambda: 1000
    assert "needs root" in converge(host, KERNEL_UNITS)["msg"]
    assert host.calls == []


@pytest.mark.parametrize(
    "step",
    [
        run(("new-tool",), "First"),
        run(("systemctl", "start", "a"), "First"),
        set_value("/proc/sys/vm/swappiness", "1", "First"),
        write("/run/a", "", "First"),
    ],
)
def test_a_step_that_is_not_known_to_be_offline_never_runs(step):
    def plan(*_):
        return Plan((step, write("/etc/a", "", "Second")))

    host = container()
    host.programs["systemctl"] = host.programs["new-tool"] = lambda *_: Answer(0, "")
    image = ImageHost(host, lambda _host: "")
    unit = Unit("new", (), dict, lambda *_: None, plan, plan, recorded=False, image_plan=plan)
    assert promises.converge_unit(for_image(unit, image), image, {}).extra_results["deferred"] == ["First", "Second"]
    assert promises.converge_unit(unit, image, {}).state == "failed"
    assert host.calls == []
