# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which boots count as broken, and which unusual but healthy ones do not."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.menu_guard import guard_boot_menu
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.vfio import RECORD as VFIO_RECORD
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.plan import (
    MODULES_LOAD_FILE as FABRIC_FILE,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.kernel import MODULES_FILE as K8S_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.settings import LOAD
from tests.unit.fakes import boot_machines
from tests.unit.fakes.fake_host import FakeHost

OLD, NEW, DRIVER = "6.8.0-9-generic", "6.8.0-10-generic", "580.95.05"
MENU, INITRAMFS = "/boot/grub/grub.cfg", f"/boot/initrd.img-{NEW}"
MODULE = f"/lib/modules/{NEW}/updates/nvidia.ko"
ENABLED = "/etc/systemd/system/multi-user.target.wants"
HEADERS = f"/lib/modules/{NEW}/build/Makefile"
DKMS = {MODULE: None, HEADERS: "", f"{ENABLED}/dkms.service": "", f"/var/lib/dkms/nvidia/{DRIVER}/source": ""}
AKMODS = {MODULE: None, HEADERS: "", f"{ENABLED}/akmods.service": "", "/usr/src/akmods/nvidia-kmod.latest": ""}
ENTRY_FILES = {
    MENU: None,
    "/boot/grub2/grub.cfg": 'set default="${saved_entry}"\nblscfg\n',
    "/boot/grub2/grubenv": "saved_entry=a\n",
    "/boot/loader/entries/a.conf": f"linux /vmlinuz-{NEW}\ninitrd /initrd.img-{NEW} $tuned_initrd\n",
}
UNKNOWN_LOADER = {MENU: None, "/proc/cmdline": "ro"}


def entry(release, initrd="initrd /microcode.cpio /initrd.img-{}"):
    return f"menuentry 'Linux' {{\nlinux /vmlinuz-{release} ro\n{initrd.format(release)}\n}}\n"


def stanza(release, state):
    return f"Package: linux-image-{release}\nStatus: install ok {state}\n\n"


def modinfo(host, argv):
    version = host.text(f"/lib/modules/{argv[2]}/updates/{argv[3]}.ko")
    return Answer(0, f"version: {version}\n") if version else Answer(1, "", f"Module {argv[3]} not found.")


def updated_host(changes, running=OLD):
    files = {
        MENU: entry(NEW) + entry(OLD),
        "/proc/cmdline": f"BOOT_IMAGE=/vmlinuz-{running} root=/dev/sda1",
        "/proc/sys/kernel/osrelease": running,
        "/proc/driver/nvidia/version": f"NVRM version: NVIDIA UNIX x86_64 Kernel Module  {DRIVER}  Tue",
        "/usr/lib/libnvidia-ml.so.1": "",
        f"/usr/lib/libnvidia-ml.so.{DRIVER}": "",
    }
    for release in (OLD, NEW):
        files[f"/boot/vmlinuz-{release}"] = files[f"/boot/initrd.img-{release}"] = "image"
        files[f"/lib/modules/{release}/modules.dep"] = "updates/nvidia.ko:\n"
        files[f"/lib/modules/{release}/updates/nvidia.ko"] = DRIVER
    files.update(changes)
    return FakeHost({path: text for path, text in files.items() if text is not None}, {"modinfo": modinfo})


HEALTHY = {
    "no initramfs": {MENU: entry(NEW, "") + entry(OLD, ""), INITRAMFS: None},
    "a cloud image": {INITRAMFS: None, "/proc/cmdline": "BOOT_IMAGE=/vmlinuz root=PARTUUID=1 ro panic=-1"},
    "a built-in one": {MENU: entry(NEW, "") + entry(OLD), f"/boot/config-{NEW}": 'CONFIG_INITRAMFS_SOURCE="a"'},
    "an unknown loader": {**UNKNOWN_LOADER, INITRAMFS: None, MODULE: None},
    "entry files": ENTRY_FILES,
    "another kernel is broken": {"/var/lib/dpkg/status": stanza(NEW, "installed") + stanza(OLD, "unpacked")},
    "the GPU Operator": {MODULE: None, "/run/nvidia/driver/usr": ""},
    "no GPUs": {MODULE: None, "/proc/driver/nvidia/version": None},
    "DKMS at boot": DKMS,
    "akmods": AKMODS,
}


@pytest.mark.parametrize("case", HEALTHY)
def test_healthy_hosts(case):
    host = updated_host(HEALTHY[case])
    assert check_next_boot(host).problems == {}
    assert guard_boot_menu(host) == ""


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"/var/lib/dpkg/updates/0001": stanza(NEW, "half-configured")}, "KernelNotConfigured"),
        ({f"/boot/vmlinuz-{NEW}": None}, "KernelMissing"),
        ({INITRAMFS: None, "/proc/driver/nvidia/version": None}, "InitramfsMissing"),
        ({INITRAMFS: ""}, "InitramfsMissing"),
        ({MENU: entry(NEW, "initrd /microcode.cpio") + entry(OLD)}, "InitramfsMissing"),
        ({**ENTRY_FILES, INITRAMFS: None}, "InitramfsMissing"),
        ({MODULE: "570.1"}, "ModuleMismatch"),
        ({"/sys/module/module/parameters/sig_enforce": "Y\n"}, "ModuleNotTrusted"),
        ({**DKMS, HEADERS: None}, "ModuleMissing"),
        ({**AKMODS, f"/var/cache/akmods/nvidia/{DRIVER}-1-for-{NEW}.failed.log": ""}, "ModuleMissing"),
    ],
)
@pytest.mark.parametrize("is_quick", [True, False])
def test_broken_hosts(changes, reason, is_quick):
    boot = check_next_boot(updated_host(changes), is_quick)
    assert list(boot.problems) == [reason]
    problem = boot.found[reason]
    assert problem.without_kernel.startswith(problem.message.partition(". ")[0])
    assert "`" not in problem.without_kernel  # each of these commands needs the kernel


@pytest.mark.parametrize("changes", [{}, ENTRY_FILES, UNKNOWN_LOADER])
def test_a_pass_runs_no_program_on_a_host_that_boots_what_it_runs(changes):
    host = updated_host(changes, running=NEW)
    assert check_next_boot(host, is_quick=True).has_module
    assert host.asked == []


def test_a_pass_notices_that_the_loaded_module_has_lost_its_file():
    host = updated_host({MODULE: None}, running=NEW)
    assert list(check_next_boot(host, is_quick=True).problems) == ["ModuleMissing"]


def test_a_unified_image_needs_no_initramfs_and_none_is_built_for_a_broken_kernel():
    host = boot_machines.machine("uki")
    listed = [{"type": "type2", "path": f"/efi/EFI/Linux/a-{boot_machines.FIRST}.efi", "isDefault": True}]
    host.programs["bootctl"] = lambda _host, _argv: Answer(0, json.dumps(listed))
    host.put("/var/lib/dpkg/status", stanza(boot_machines.SECOND, "half-configured"))
    assert check_next_boot(host)[:3] == (boot_machines.FIRST, {}, None)
    assert "is not configured" in guard_boot_menu(host)


def test_a_newer_kernel_does_not_displace_ubuntus_preferred_flavour():
    host = updated_host({"/boot/vmlinuz-6.9.0-1-oem": "image", "/lib/modules/6.9.0-1-oem/modules.dep": ""})
    assert "6.9.0-1-oem has no initramfs" in guard_boot_menu(host)
    host.put("/etc/default/grub.d/order.cfg", 'GRUB_FLAVOUR_ORDER="generic $GRUB_FLAVOUR_ORDER"')
    assert guard_boot_menu(host) == ""


def loaded(name="zfs", taints="(POE)", users="-"):
    return f"{name} 6602752 6 {users} Live 0x0000000000000000 {taints}\n"


def indexed(release, *paths):
    index = "".join(f"{path}:\n" for path in ("updates/nvidia.ko", *paths))
    return {f"/lib/modules/{release}/modules.dep": index, **{f"/lib/modules/{release}/{path}": "" for path in paths}}


ZFS = {"/proc/modules": loaded(), **indexed(OLD, "extra/zfs/zfs.ko.xz", "extra/zfs/zavl.ko.xz")}
ZFS_CONF, ZFS_LOG = "/var/lib/dkms/zfs/2.1/source/dkms.conf", "/var/lib/dkms/zfs/2.1/build/make.log"
ZFS_DKMS = {HEADERS: "", f"{ENABLED}/dkms.service": "", ZFS_CONF: 'AUTOINSTALL="yes"\n'}
ZFS_FAILED = {**ZFS_DKMS, ZFS_LOG: f"DKMS (dkms-3.2.2) make.log for zfs/2.1 for kernel {NEW} (x86_64)\n"}
ZFS_AKMODS = {HEADERS: "", f"{ENABLED}/akmods.service": "", "/usr/src/akmods/zfs-kmod.latest": ""}
OTHER_MISSING = {
    "a failed build": (ZFS_FAILED, ZFS_LOG),
    "that has deleted the old module": ({**ZFS_FAILED, **indexed(OLD)}, ZFS_LOG),
    "no headers": ({**ZFS_DKMS, HEADERS: None}, f"linux-headers-{NEW} && dkms install --force zfs/2.1 -k {NEW}"),
    "no autoinstall": ({**ZFS_DKMS, ZFS_CONF: ""}, "dkms install"),
    "too new": ({**ZFS_DKMS, ZFS_CONF: "AUTOINSTALL=yes\nBUILD_EXCLUSIVE_KERNEL_MAX=6.7"}, "dkms install"),
    "akmods has failed": ({**ZFS_AKMODS, f"/var/cache/akmods/zfs/2.1-for-{NEW}.failed.log": ""}, "build the module"),
    "a stale index": ({**indexed(NEW, "zfs.ko"), f"/lib/modules/{NEW}/zfs.ko": None}, "vendor's package"),
    "a similar name": (indexed(NEW, "kernel/xzfs.ko"), "vendor's package"),
    "no GPU": ({"/proc/driver/nvidia/version": None}, "vendor's package"),
}
OTHER_HARMLESS = {
    "weak-updates": indexed(NEW, "weak-updates/zfs/zfs.ko"),
    "in-tree and compressed": indexed(NEW, "kernel/fs/zfs.ko.zst"),
    "built in": {f"/lib/modules/{NEW}/modules.builtin": "kernel/fs/zfs.ko\n"},
    "a dash": {"/proc/modules": loaded("a_b"), **indexed(OLD, "a_b.ko"), **indexed(NEW, "a-b.ko")},
    "a merged library": {"/proc/modules": loaded() + loaded("zavl", users="zfs,"), **indexed(NEW, "zfs.ko")},
    "a live patch": {"/proc/modules": loaded(taints="(OEK)")},
    "the kernel's own": {"/proc/modules": loaded(taints="")},
    "uninstalled, or from elsewhere": indexed(OLD),
    "DKMS at boot": ZFS_DKMS,
    "akmods at boot": ZFS_AKMODS,
    "its own service": {
        "/proc/modules": loaded("beegfs"),
        **indexed(OLD, "updates/fs/beegfs_autobuild/beegfs.ko"),
        **dict.fromkeys((HEADERS, f"{ENABLED}/beegfs-client.service"), ""),
    },
}


@pytest.mark.parametrize("case", OTHER_MISSING)
def test_a_kernel_needs_the_loaded_modules_of_other_vendors(case):
    changes, advice = OTHER_MISSING[case]
    host = updated_host({**ZFS, **changes, "/etc/os-release": "ID=ubuntu\n"})
    boot = check_next_boot(host)
    assert list(boot.problems) == ["OtherModuleMissing"]
    assert advice in boot.message
    assert check_next_boot(host, is_quick=True) == boot


@pytest.mark.parametrize("case", OTHER_HARMLESS)
def test_other_modules_that_block_nothing(case):
    assert check_next_boot(updated_host({**ZFS, **OTHER_HARMLESS[case]})).problems == {}


def test_a_module_that_builds_on_the_driver_counts_once_the_driver_is_there():
    storage = {"/proc/modules": loaded("nvidia_fs"), **indexed(OLD, "updates/nvidia-fs.ko")}
    assert list(check_next_boot(updated_host({**storage, MODULE: None})).problems) == ["ModuleMissing"]
    assert list(check_next_boot(updated_host(storage)).problems) == ["OtherModuleMissing"]


TCP = "kernel/drivers/nvme/host/nvme-tcp.ko.zst"
DECLARED = {LOAD: "# Managed by bcd\nnvme_tcp\n", "/etc/os-release": "ID=ubuntu\n", **indexed(OLD, TCP)}
DECLARED_ZFS = {**ZFS, "/proc/modules": "", LOAD: "zfs\n"}
EXTRA = f"linux-modules-extra-{NEW}"
BUILT_IN_BEFORE = {**indexed(OLD), f"/lib/modules/{OLD}/modules.builtin": "kernel/nvme-tcp.ko\n"}
VFIO_GPU = {"index": 1, "uuid": "", "name": "", "drivers": {"0000:01:00.0": "vfio-pci"}}
DECLARED_MISSING = {
    "in the extra package": ({}, f"nvme_tcp, which kernel-modules loads at boot. Run `apt-get install {EXTRA}`."),
    "in another package": (
        {f"/var/lib/dpkg/info/linux-modules-nvme-{OLD}.list": f"/usr/lib/modules/{OLD}/{TCP}\n"},
        f"apt-get install linux-modules-nvme-{NEW}",
    ),
    "no longer built in": (BUILT_IN_BEFORE, EXTRA),
    "dropped": ({f"/var/lib/dpkg/info/{EXTRA}.list": "/lib/modules/other.ko\n"}, "if there is one"),
    "on Debian": ({"/etc/os-release": "ID=debian\n"}, "if there is one"),
    "DKMS without headers": ({**DECLARED_ZFS, **ZFS_DKMS, HEADERS: None}, "dkms install --force zfs/2.1"),
    "a failed build": ({**DECLARED_ZFS, **ZFS_FAILED}, ZFS_LOG),
    "of k8s-join": ({LOAD: None, K8S_FILE: "nvme-tcp\n"}, "which k8s-join loads"),
    "of fabric-manager": ({LOAD: None, FABRIC_FILE: "nvme_tcp\n"}, "which fabric-manager loads"),
    "of vfio": (
        {
            **indexed(OLD, "kernel/vfio-pci.ko"),
            VFIO_RECORD: json.dumps({"version": 1, "gpus": {"0000:01:00.0": VFIO_GPU}}),
        },
        "vfio_pci, which vfio loads",
    ),
}
DECLARED_HARMLESS = {
    "compressed otherwise": indexed(NEW, "kernel/nvme_tcp.ko.xz"),
    "weak-updates": indexed(NEW, "weak-updates/mlnx/nvme-tcp.ko"),
    "built in": {f"/lib/modules/{NEW}/modules.builtin": "kernel/nvme-tcp.ko\n"},
    "the running kernel lacks it too": indexed(OLD),
    "DKMS at boot": {**DECLARED_ZFS, **ZFS_DKMS},
    "akmods at boot": {**DECLARED_ZFS, **ZFS_AKMODS},
    "the site's own file": {LOAD: None, "/etc/modules-load.d/site.conf": "nvme_tcp\n"},
    "a damaged record of vfio": {LOAD: None, VFIO_RECORD: "{"},
    "no index": {f"/lib/modules/{NEW}/modules.dep": None},
    "a module of the driver": {LOAD: "nvidia_uvm\n", **indexed(OLD, "updates/nvidia-uvm.ko")},
}


def host_with_declared_modules(changes):
    """modprobe knows no alias. tests/real/boot has those, with the real one."""
    host = updated_host({**DECLARED, **changes})
    host.programs["modprobe"] = lambda _host, argv: Answer(1, "", f"modprobe: FATAL: Module {argv[-1]} not found in")
    return host


@pytest.mark.parametrize("case", DECLARED_MISSING)
def test_a_kernel_needs_the_modules_that_the_units_load(case):
    changes, advice = DECLARED_MISSING[case]
    host = host_with_declared_modules(changes)
    boot = check_next_boot(host)
    assert list(boot.problems) == ["OtherModuleMissing"]
    assert advice in boot.message
    assert ("remove it from load" in boot.message) != case.startswith("of ")
    assert check_next_boot(host, is_quick=True) == boot


@pytest.mark.parametrize("case", DECLARED_HARMLESS)
def test_declared_modules_that_block_nothing(case):
    assert check_next_boot(host_with_declared_modules(DECLARED_HARMLESS[case])).problems == {}


def test_a_declared_name_may_be_an_alias_if_modprobe_does_not_answer():
    assert check_next_boot(updated_host(DECLARED)).problems == {}


@pytest.mark.parametrize(
    ("owner", "package"),
    [
        ("kernel-modules-extra", "kernel-modules-extra"),
        ("kernel-modules", "kernel-modules"),
        ("kernel-core", "kernel-modules-extra"),
        ("kernel-uek-modules-core", "kernel-uek-modules-extra"),
    ],
)
def test_dnf_is_given_the_first_package_that_may_have_the_module_and_is_not_installed(owner, package):
    def rpm(_host, argv):
        if "--file" in argv:
            return Answer(0, f"{owner}\n")
        return Answer(0 if "-core-" in argv[-1] else 1, "")

    host = host_with_declared_modules({"/etc/os-release": "ID=rocky\n"})
    host.programs["rpm"] = rpm
    assert f"Run `dnf install {package}-{NEW}`." in check_next_boot(host).message
