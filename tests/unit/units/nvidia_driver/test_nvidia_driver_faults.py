# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nvidia-driver unit with problems in the firmware, the kernel, the repositories or a step."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import BLACKLIST, NEW, NEWER, OLD, bare, converge_driver, reasons, running, shown
from tests.unit.fakes.driver_machine import DriverMachine, debian, nvidia_debian, red_hat, ubuntu
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.promises import lines

TO_580 = {"branch": "580"}
SECURE_BOOT = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c"
ON, OFF = "\x06\x00\x00\x00\x01", "\x06\x00\x00\x00\x00"


def failure_message(done: Any) -> str:
    assert done.failure is not None, done
    return str(done.failure.message)


# -- nouveau


def test_with_nouveau_bound_the_driver_is_installed_and_a_reboot_is_required() -> None:
    def machine() -> DriverMachine:
        host = bare()
        host.put("/sys/module/nouveau/refcnt", "2\n")
        return host

    done = promises.check_is_truthful(UNIT, machine, TO_580)
    assert reasons(converge_driver(machine(), TO_580, check=True)) == ["RebootRequired"]
    assert done.state == "progressing"
    assert reasons(done) == ["RebootRequired"]
    assert done.failure is None
    assert "The GPUs are bound to nouveau; reboot the node to load branch 580" in done.pending[0].message
    host = machine()
    converge_driver(host, TO_580)
    assert host.text(BLACKLIST) == (
        "# Managed by bettercompute.bcd: local edits are replaced.\n"
        "blacklist nouveau\nblacklist nova_core\noptions nouveau modeset=0\n"
    )
    assert host.text("/initramfs") == host.text(BLACKLIST)
    assert host.loaded == {}
    assert reasons(promises.second_pass_is_quiet(UNIT, host, TO_580)) == ["RebootRequired"]
    host.boot()
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"


@pytest.mark.parametrize(
    ("other_image", "is_rebuilt"),
    [
        (Answer(0, "init\nkernel/drivers/gpu/drm/drm.ko.xz\n"), False),
        (Answer(0, "init\nkernel/drivers/gpu/drm/nouveau/nouveau.ko.zst\n"), True),
        (Answer(0, "init\nkernel/drivers/gpu/nova-core/nova-core.ko\n"), True),
        (Answer(0, "kernel/x86/microcode/GenuineIntel.bin\n"), True),
        (Answer(2, "init\n", "cpio: premature end of archive"), True),
    ],
)
def test_a_new_blacklist_rebuilds_the_initramfs_if_any_image_may_have_nouveau(other_image, is_rebuilt):
    def machine():
        host = bare()
        listings = {f"/boot/initrd.img-{host.release}": Answer(0, "init\n"), "/boot/initrd.img-other": other_image}
        for path in listings:
            host.put(path, "")
        host.programs["lsinitramfs"] = lambda _host, argv: listings[argv[1]]
        return host

    done = promises.check_is_truthful(UNIT, machine, TO_580)

    assert done.state == "converged"
    assert f"Write {BLACKLIST}" in lines(done)
    assert ("Rebuild the initramfs with update-initramfs" in lines(done)) is is_rebuilt


def test_an_edited_blacklist_is_written_again_and_reaches_the_initramfs() -> None:
    host = running(NEW, "-open")
    converge_driver(host, TO_580)
    host.put(BLACKLIST, "")
    done = converge_driver(host, TO_580)
    assert lines(done) == [
        f"Update {BLACKLIST} (content, mode or owner differs)",
        "Rebuild the initramfs with update-initramfs",
    ]
    assert host.text("/initramfs") == host.text(BLACKLIST)


def test_a_missing_initramfs_tool_is_reported() -> None:
    host = running(NEW, "-open")
    del host.programs["update-initramfs"]
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert any("rebuild it manually" in note and BLACKLIST in note for note in done.notes)


# -- Secure Boot


def secure(value: str = ON, lockdown: str = "none [integrity] confidentiality\n") -> DriverMachine:
    host = bare()
    host.repo = {**ubuntu(NEWER)}
    host.put(SECURE_BOOT, value)
    host.put("/sys/kernel/security/lockdown", lockdown)
    return host


def test_an_unsigned_module_under_secure_boot_is_reported() -> None:
    host = secure()
    done = converge_driver(host, TO_580)
    assert done.state == "progressing"
    assert reasons(done) == ["NotReady"]
    assert done.failure is None
    assert "Secure Boot is on" in done.pending[0].message
    assert "the kernel rejects the unsigned module" in done.pending[0].message
    assert not [call for call in host.calls if call.startswith("modprobe")]
    promises.second_pass_is_quiet(UNIT, host, TO_580)


def test_a_loaded_driver_is_not_unloaded_for_one_that_the_kernel_rejects() -> None:
    host = running()
    host.put(SECURE_BOOT, ON)
    before = dict(host.packages)
    assert "would reject the one that DKMS builds" in converge_driver(host, TO_580).failure.message
    assert host.running == f"{OLD} proprietary"
    assert host.packages == before


def test_a_loaded_driver_is_not_unloaded_for_an_unsigned_one_that_is_already_installed() -> None:
    host = running()
    for name in ("nvidia-headless-580-server-open", "nvidia-utils-580-server", "nvidia-compute-utils-580-server"):
        host.unpack(name, host.repo[name][-1])
    host.put(SECURE_BOOT, ON)
    assert reasons(converge_driver(host, TO_580)) == ["NotReady"]
    assert host.running == f"{OLD} proprietary"


@pytest.mark.parametrize(
    ("value", "lockdown"),
    [(OFF, "none [integrity] confidentiality\n"), (ON, "[none] integrity confidentiality\n")],
)
def test_the_module_is_loaded_if_the_kernel_accepts_unsigned_modules(value: str, lockdown: str) -> None:
    host = secure(value, lockdown)
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"


def test_a_signed_module_is_loaded_and_a_rejected_one_says_why() -> None:
    host = secure()
    host.signs = True
    assert converge_driver(host, TO_580).state == "converged"
    host = secure()
    host.signs = host.rejects = True
    done = converge_driver(host, TO_580)
    assert "Key was rejected by service" in failure_message(done)
    assert done.state == "failed"
    assert "mokutil --import" in failure_message(done)


def test_modules_that_the_distribution_signs_come_first_under_secure_boot() -> None:
    host = secure()
    host.signs = True
    version = f"{NEWER}-0ubuntu0.24.04.1"
    host.repo["nvidia-headless-no-dkms-580-server-open"] = (version,)
    host.repo[f"linux-modules-nvidia-580-server-open-{host.release}"] = ("6.8.0-88.89+1",)
    converge_driver(host, TO_580)
    assert f"linux-modules-nvidia-580-server-open-{host.release}" in host.packages


@pytest.mark.parametrize(
    ("files", "out", "expected"),
    [
        ({"/sys/module/module/parameters/sig_enforce": "Y\n"}, "", "NotReady"),
        ({"/sys/module/module/parameters/sig_enforce": "N\n"}, "", ""),
        ({"/sys/firmware/efi/runtime": ""}, "SecureBoot enabled\n", "NotReady"),
        ({"/sys/firmware/efi/runtime": ""}, "SecureBoot disabled\n", ""),
        ({}, "SecureBoot enabled\n", ""),  # not booted by EFI
    ],
)
def test_secure_boot_is_read_from_efivars_or_mokutil(files: dict[str, str], out: str, expected: str) -> None:
    host = bare()
    for path, text in files.items():
        host.put(path, text)
    host.programs["mokutil"] = lambda _host, _argv: Answer(0, out)
    assert reasons(converge_driver(host, TO_580)) == ([expected] if expected else [])


# -- the module file


def test_headers_are_installed_if_dkms_needs_them() -> None:
    host = bare()
    del host.files[f"/lib/modules/{host.release}/build/Makefile"]
    assert converge_driver(host, TO_580).state == "converged"
    assert f"linux-headers-{host.release}" in host.packages


def test_without_available_headers_nothing_changes() -> None:
    host = running()
    del host.files[f"/lib/modules/{host.release}/build/Makefile"]
    del host.repo[f"linux-headers-{host.release}"]
    before = dict(host.packages)
    done = converge_driver(host, TO_580)
    assert f"linux-headers-{host.release}" in failure_message(done)
    assert done.state == "progressing"
    assert host.packages == before
    assert host.running == f"{OLD} proprietary"


def test_a_module_missing_for_the_running_kernel_is_reported_and_nothing_is_unloaded() -> None:
    """The packages are correct, but DKMS built nothing. The loaded version does not prove what is on disk."""
    host = running()
    host.breaks_dkms = True
    host.module_files.clear()
    done = converge_driver(host, TO_580)
    assert f"the running kernel {host.release} has no nvidia module" in failure_message(done)
    assert f"linux-headers-{host.release}" in failure_message(done)
    assert host.running == f"{OLD} proprietary"
    assert "nvidia-persistenced" in host.active
    host.breaks_dkms = False
    host.module_files[host.release] = f"{NEWER} open"  # the operator ran dkms
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"


def test_a_deleted_module_file_is_detected() -> None:
    host = running(NEW, "-open")
    assert converge_driver(host, TO_580).state == "converged"
    host.module_files.clear()
    host.breaks_dkms = True
    done = converge_driver(host, TO_580)
    assert "has no nvidia module" in failure_message(done)


def test_another_kernel_with_the_module_asks_for_a_reboot() -> None:
    host = running(NEW, "-open")
    host.module_files = {"6.8.0-90-generic": f"{NEW} open"}
    host.put("/lib/modules/6.8.0-90-generic/modules.dep", "")
    done = converge_driver(host, TO_580)
    assert reasons(done) == ["RebootRequired"]
    assert "reboot the node into a kernel that has one: 6.8.0-90-generic" in done.pending[0].message


def test_a_module_of_another_installer_is_named() -> None:
    host = bare()
    converge_driver(host, TO_580)
    host.module_files[host.release] = f"{NEW} proprietary"
    done = converge_driver(host, TO_580)
    assert f"is {NEW} (proprietary)" in failure_message(done)
    assert "and dkms status" in failure_message(done)
    assert host.running == f"{NEWER} open"


def test_a_library_of_another_installer_is_named() -> None:
    host = bare()
    converge_driver(host, TO_580)
    host.links["/usr/lib/x86_64-linux-gnu/libnvidia-ml.so.1"] = f"libnvidia-ml.so.{NEW}"
    host.put(f"/usr/lib/x86_64-linux-gnu/libnvidia-ml.so.{NEW}", "")
    done = converge_driver(host, TO_580)
    assert f"The packages of driver {NEWER} (open) are installed" in failure_message(done)
    assert f"the installed library is {NEW}" in failure_message(done)


# -- package sources


def test_a_transitional_package_is_not_a_driver_of_its_branch() -> None:
    host = bare()
    names = ("nvidia-headless-570-server-open", "nvidia-utils-570-server", "nvidia-compute-utils-570-server")
    host.repo.update(dict.fromkeys(names, (f"{NEWER}-0ubuntu0.24.04.1",)))
    done = converge_driver(host, {"branch": "570"})
    assert "is retired: its packages now only lead to branch 580" in failure_message(done)
    assert host.packages == {}


@pytest.mark.slow
def test_a_package_that_pins_the_branch_comes_first() -> None:
    def machine() -> DriverMachine:
        return DriverMachine("debian", nvidia_debian(OLD, NEW, "590.48.01"))

    done = promises.check_is_truthful(UNIT, machine, TO_580)
    installs = [line for line in lines(done) if line.startswith("Install ")]
    assert installs[0] == "Install nvidia-driver-pinning-580"
    assert f"nvidia-kernel-open-dkms {NEW}-1" in installs[1]
    host = machine()
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEW} open"
    assert "nvidia-persistenced" in host.active
    promises.second_pass_is_quiet(UNIT, host, TO_580)
    assert promises.a_kill_loses_nothing(UNIT, machine, TO_580, shown) > 4


def test_the_single_branch_of_debians_archive_is_reported() -> None:
    host = bare("debian")
    done = converge_driver(host, TO_580)
    assert "provides driver 580 (open)" in failure_message(done)
    assert "Available branches: 550." in failure_message(done)
    assert host.packages == {}


def test_a_missing_stream_is_reported_with_the_available_ones() -> None:
    host = bare("rocky9")
    host.streams = {"550-dkms": " [d]", "latest-dkms": ""}
    done = converge_driver(host, TO_580)
    assert "has no stream nvidia-driver:580-open" in failure_message(done)
    assert "550-dkms, latest-dkms" in failure_message(done)
    assert host.packages == {}


def test_switching_a_stream_shows_the_reset() -> None:
    host = bare("rocky9")
    host.streams["550-dkms"] = " [e]"
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    reset = [line for line in lines(done) if line.startswith("Reset the enabled stream nvidia-driver:550-dkms")]
    assert len(reset) == 1
    assert "replaces the enabled stream nvidia-driver:550-dkms" in " ".join(done.warnings)
    assert "[e]" in host.streams["580-open"]
    promises.second_pass_is_quiet(UNIT, host, TO_580)


def test_a_lock_keeps_the_branch_if_there_is_no_stream() -> None:
    host = bare("rocky10")
    converge_driver(host, TO_580)
    assert f"nvidia-driver-cuda-3:{NEWER}-1.el10.*" in (host.text("/etc/dnf/plugins/versionlock.list") or "")
    host = bare("sles")
    converge_driver(host, TO_580)
    assert "solvable_name: nvidia-compute-utils-G06" in (host.text("/etc/zypp/locks") or "")


def test_the_driver_is_downgraded_to_an_exact_version() -> None:
    host = running(NEWER, "-open")
    done = converge_driver(host, {"version": NEW})
    assert done.state == "converged"
    assert host.running == f"{NEW} open"
    done = converge_driver(host, {"version": NEWER})
    # our own hold was no obstacle
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"
    assert {"nvidia-headless-580-server-open", "nvidia-utils-580-server"} <= host.held


def test_a_missing_version_is_reported_with_the_available_ones() -> None:
    host = bare()
    done = converge_driver(host, {"version": "580.1.2"})
    assert "580.1.2" in failure_message(done)
    assert NEWER in failure_message(done)
    assert done.state == "progressing"
    assert host.packages == {}


def test_rhel_8_and_9_take_a_stream_and_rhel_10_none() -> None:
    host = DriverMachine("rocky9", red_hat(NEWER))
    done = converge_driver(host, TO_580)
    assert "has no stream nvidia-driver:580-open" in failure_message(done)
    assert "(it has no module nvidia-driver)" in failure_message(done)
    assert converge_driver(DriverMachine("rocky10", red_hat(NEWER, release="el10")), TO_580).state == "converged"


# -- device nodes and persistenced


@pytest.mark.parametrize("by_program", [True, False])
def test_missing_device_nodes_are_created(by_program: bool) -> None:
    host = running(NEW, "-open", gpus=("2330", "2330"))
    host.makes_nodes = False
    for node in ("nvidia-uvm", "nvidia-uvm-tools", "nvidia1"):
        del host.files[f"/dev/{node}"]

    def program(machine: FakeHost, argv: tuple[str, ...]) -> Answer:
        if argv[:2] == ("nvidia-modprobe", "-u"):
            machine.put("/dev/nvidia-uvm", "")
            machine.put("/dev/nvidia-uvm-tools", "")
        elif argv[0] == "nvidia-modprobe":
            machine.put(f"/dev/nvidia{argv[2]}", "")
        else:
            machine.put(argv[3], " ".join(argv[1:]))
        return Answer(0, "")

    host.programs["nvidia-modprobe" if by_program else "mknod"] = program
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    made = [call for call in host.calls if "nvidia-modprobe" in call or call.startswith("mknod")]
    if by_program:
        assert made == ["nvidia-modprobe -c 1", "nvidia-modprobe -u -c 0"]
    else:
        assert made == [
            "mknod -m 0666 /dev/nvidia1 c 195 1",
            "mknod -m 0666 /dev/nvidia-uvm c 511 0",
            "mknod -m 0666 /dev/nvidia-uvm-tools c 511 1",
        ]
    promises.second_pass_is_quiet(UNIT, host, TO_580)


@pytest.mark.parametrize("command", ["mknod -m 0666 /dev/nvidia-modeset c 195 254", "nvidia-modprobe -m"])
def test_the_modeset_node_is_created_if_its_module_is_loaded(command: str) -> None:
    host = running(NEW, "-open")
    host.load("nvidia_modeset")
    del host.files["/dev/nvidia-modeset"]
    host.makes_nodes = False

    def create(machine: FakeHost, _argv: tuple[str, ...]) -> Answer:
        machine.put("/dev/nvidia-modeset", "")
        return Answer(0, "")

    host.programs[command.partition(" ")[0]] = create
    assert converge_driver(host, TO_580).state == "converged"
    assert command in host.calls
    promises.second_pass_is_quiet(UNIT, host, TO_580)


def test_nodes_get_the_owner_and_mode_of_the_driver_parameters() -> None:
    host = running(NEW, "-open")
    host.makes_nodes = False
    del host.files["/dev/nvidia0"]

    def mknod(machine: FakeHost, argv: tuple[str, ...]) -> Answer:
        machine.put(argv[3], "")
        return Answer(0, "")

    host.programs["mknod"] = mknod
    host.programs["chown"] = lambda _machine, _argv: Answer(0, "")
    host.put(
        "/proc/driver/nvidia/params", "ModifyDeviceFiles: 1\nDeviceFileUID: 0\nDeviceFileGID: 44\nDeviceFileMode: 432\n"
    )
    converge_driver(host, TO_580)
    assert "mknod -m 0660 /dev/nvidia0 c 195 0" in host.calls
    assert "chown 0:44 /dev/nvidia0" in host.calls


def test_nodes_that_the_driver_leaves_to_others_are_not_created() -> None:
    host = running(NEW, "-open")
    host.makes_nodes = False
    del host.files["/dev/nvidia0"]
    host.put("/proc/driver/nvidia/params", "ModifyDeviceFiles: 0\n")
    done = converge_driver(host, TO_580)
    assert done.state == "progressing"
    assert reasons(done) == ["NotReady"]
    assert "/dev/nvidia0. With NVreg_ModifyDeviceFiles=0" in done.pending[0].message
    assert done.pending[0].in_spec == "failed"
    assert not [call for call in host.calls if call.startswith(("mknod", "nvidia-modprobe"))]


def test_a_node_that_does_not_appear_is_a_failure() -> None:
    host = running(NEW, "-open")
    host.makes_nodes = False
    del host.files["/dev/nvidia-uvm"]
    host.programs["nvidia-modprobe"] = lambda _host, _argv: Answer(0, "")
    done = converge_driver(host, TO_580)
    assert "'Create device node /dev/nvidia-uvm' succeeded but had no effect" in failure_message(done)


def test_unified_memory_is_loaded_beside_a_correct_driver() -> None:
    host = bare().install(
        f"nvidia-headless-580-server-open={NEW}-0ubuntu0.24.04.1", f"nvidia-utils-580-server={NEW}-0ubuntu0.24.04.1"
    )
    host.load("nvidia")
    done = converge_driver(host, TO_580)
    assert "Load kernel module nvidia_uvm" in lines(done)
    assert done.state == "converged"
    assert "/dev/nvidia-uvm" in host.files


def test_persistenced_is_enabled_and_started() -> None:
    host = running(NEW, "-open")
    host.stop("nvidia-persistenced")
    host.services.add("nvidia-persistenced.service")
    done = converge_driver(host, TO_580)
    assert [line for line in lines(done) if "persistenced" in line] == [
        "Enable nvidia-persistenced",
        "Start nvidia-persistenced",
    ]
    assert host.enablement("nvidia-persistenced") == "enabled"
    host.stop("nvidia-persistenced")
    host.services.mask("nvidia-persistenced.service")
    done = converge_driver(host, TO_580)
    assert done.state == "converged"
    assert done.steps == ()
    assert any("is masked, so it was not started" in note for note in done.notes)


def test_without_systemd_services_are_not_reported() -> None:
    host = running(NEW, "-open")
    host.stop("nvidia-persistenced")
    del host.files["/run/systemd/system/.d"]
    assert converge_driver(host, TO_580).state == "converged"
    assert "nvidia-persistenced" not in host.active


# -- others


def test_a_gpu_that_fell_off_the_bus_swaps_no_flavour() -> None:
    host = running(NEW, gpus=("1db1",))
    assert converge_driver(host, TO_580).state == "converged"
    for path in [path for path in host.files if path.startswith("/sys/bus/pci")]:
        del host.files[path]
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEW} proprietary"


def test_debians_module_name_is_recognized() -> None:
    host = DriverMachine("debian", debian(OLD))
    host.install(*(f"{name}={OLD}-2" for name in ("nvidia-kernel-dkms", "nvidia-smi", "libnvidia-ml1", "libcuda1")))
    host.load("nvidia", "nvidia_uvm")
    modinfo = host.programs["modinfo"]
    host.programs["modinfo"] = lambda machine, argv: (
        modinfo(machine, (*argv[:-1], "nvidia"))
        if argv[-1] == "nvidia-current"
        else Answer(1, "", "modinfo: ERROR: Module nvidia not found.\n")
    )
    done = converge_driver(host, {"branch": "550"})
    assert done.state == "converged"
    assert lines(done) == [f"Write {BLACKLIST}", "Rebuild the initramfs with update-initramfs"]


def test_removal_keeps_the_driver_and_reports_it() -> None:
    host = running(NEW, "-open")
    converge_driver(host, TO_580)
    calls = len(host.calls)
    done = converge_driver(host, None)
    assert done.state == "converged"
    assert done.steps == ()
    assert done.changed is False
    assert not [call for call in host.calls[calls:] if not call.startswith("write /var/lib/bcd-hostconfig")]
    assert any("The NVIDIA driver stays installed and loaded" in note for note in done.notes)
    assert any(BLACKLIST in note for note in done.notes)


@pytest.mark.slow
def test_removal_finishes_a_killed_pass() -> None:
    total = 0
    for at in range(1, 99):
        host = running().load("nvidia_drm").serve("nvidia-dcgm")
        host.kill_at = at
        try:
            converge_driver(host, TO_580)
        except Killed:
            pass
        else:
            total = at
            break
        host.kill_at = 0
        running_then = host.running
        done = converge_driver(host, None)
        assert (host.text("/initramfs") or None) == host.text(BLACKLIST)
        # What was taken out of the kernel on the way comes back: by then it is the driver on the disk.
        assert host.running in (running_then, f"{NEWER} proprietary")
        assert host.running
        if done.state != "converged":  # services of the former driver do not start on the new library
            assert "Cannot start nvidia-" in failure_message(done)
            host.boot()
            assert converge_driver(host, None).state == "converged", at
        else:
            assert {"nvidia", "nvidia_uvm", "nvidia_modeset", "nvidia_drm"} == set(host.loaded), at
        assert host.active == {"nvidia-dcgm", "nvidia-persistenced"}
        assert converge_driver(host, None).changed is False
    assert total > 20


def test_an_unprivileged_account_reports_what_needs_root() -> None:
    host = running()
    host.user = 1000
    host.unreadable.add("/proc/700/fd")
    host.open_nodes(700, "python3", "/dev/nvidia0")
    planned = converge_driver(host, TO_580, check=True)
    assert planned.failure is None
    assert any("it is read as root" in step.action for step in planned.steps)


# -- every step of a pass, failing or lying


def machines() -> dict[str, Any]:
    return {
        "bare": bare,
        "swap": lambda: running().load("nvidia_drm").serve("nvidia-dcgm"),
        "streams": lambda: bare("rocky9"),
        "suse": lambda: bare("sles"),
    }


def commands(name: str) -> list[str]:
    """The programs that an undisturbed pass runs."""
    host = machines()[name]()
    before = len(host.calls)
    converge_driver(host, TO_580)
    return [call for call in host.calls[before:] if not call.startswith(("write ", "remove ", "set "))]


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("name", ["bare", "swap", "streams", "suse"])
@pytest.mark.parametrize("answer", [Answer(1, "", "E: broken\n"), Answer(0, "")], ids=["fails", "lies"])
def test_a_failed_or_ineffective_step_never_counts_as_done(name: str, answer: Answer) -> None:
    whole = machines()[name]()
    assert converge_driver(whole, TO_580).state == "converged"
    ran = commands(name)
    assert len(ran) > 4
    for command in dict.fromkeys(ran):
        host = machines()[name]()
        host.fails = {command + " ": answer}
        done = converge_driver(host, TO_580)
        unseen = ("update-initramfs", "dracut")  # what is in an initramfs is not looked at: the exit status is all
        if answer.rc or not command.startswith(unseen):
            assert done.state != "converged" or shown(host) == shown(whole), f"{command}: said to be converged"
        host.fails = {}
        after = converge_driver(host, TO_580)
        boots = "RebootRequired" in reasons(after)
        if boots:
            host.boot()
            after = converge_driver(host, TO_580)
        assert after.state == "converged", f"{command}: {after.failure} {after.pending}"
        assert host.running == whole.running
        assert boots or sorted(host.loaded) == sorted(whole.loaded), command
        assert host.active == whole.active, command
