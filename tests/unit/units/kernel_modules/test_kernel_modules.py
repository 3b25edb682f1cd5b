# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel-modules unit on a fake host whose modprobe behaves like kmod's."""

from __future__ import annotations

import contextlib
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel.modprobe import parse_options, same_value
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules import settings as planner
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_modules.unit import UNIT
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful

LOAD, PROBE = "/etc/modules-load.d/bcd.conf", "/etc/modprobe.d/bcd.conf"
HEADER = "# Managed by bettercompute.bcd: local edits are replaced.\n"
SANDBOX = {"load": ["kvm_intel", "vhost_net", "tun", "br_netfilter"], "options": {"kvm_intel": "nested=1"}}
KNOWN = {"kvm_intel": {"nested": "N"}, "vhost_net": {}, "tun": {}, "br_netfilter": {}, "nouveau": {"modeset": "-1"}}
KNOWN.update({"nvidia": {}, "softdog": {}, "nf_conntrack": {}})
HIDDEN = ("NVreg_", "soft_")  # what sysfs does not show
RECORD = "/var/lib/bcd-hostconfig/modules/softdog"
SOFTDOG = {"options": {"softdog": "soft_noboot=1"}}


def modprobe(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    name = argv[-1].replace("-", "_")
    name = {"ip_conntrack": "nf_conntrack"}.get(name, name)
    if "--resolve-alias" in argv:
        return Answer(0, f"{name}\n") if name in KNOWN else Answer(1, "")
    if "-r" in argv:
        for below in unload(host, name):
            if host.text(f"/sys/module/{below}/refcnt") == "0\n":
                modprobe(host, ("modprobe", "-r", "--", below))  # what only this module needed goes along
        return Answer(0, "")
    if host.text(f"/sys/module/{name}/refcnt") is not None:
        return Answer(0, "")
    if name not in KNOWN:
        return Answer(1, "", f"modprobe: FATAL: Module {name} not found in directory /lib/modules/6.12.0")
    host.put(f"/sys/module/{name}/refcnt", "0\n")
    values = dict(KNOWN[name])
    for line in (host.text(PROBE) or "").splitlines():
        if line.startswith(f"options {name} "):
            values.update({key: "Y" if value == "1" else value for key, value in parse_options(line.split(None, 2)[2])})
    for key, value in values.items():
        if not key.startswith(HIDDEN):
            host.put(f"/sys/module/{name}/parameters/{key}", value + "\n")
    if name == "nvidia":
        shown = {"NVreg_EnableMSI": "1", "NVreg_DeviceFileMode": "438", "NVreg_RegistryDwords": "", **values}
        shown["NVreg_DeviceFileMode"] = {"0660": "432"}.get(shown["NVreg_DeviceFileMode"], "438")
        shown["NVreg_RegistryDwords"] = f'"{shown["NVreg_RegistryDwords"]}"'
        host.put("/proc/driver/nvidia/params", "".join(f"{key[6:]}: {value}\n" for key, value in shown.items()))
    return Answer(0, "")


def unload(host: FakeHost, name: str) -> list[str]:
    """Take a module out of the kernel; what it stood on."""
    below = [path.split("/")[3] for path in host.files if path.endswith(f"/holders/{name}")]
    for path in [path for path in host.files if path.startswith(f"/sys/module/{name}/")]:
        del host.files[path]
    for other in below:
        del host.files[f"/sys/module/{other}/holders/{name}"]
        host.put(f"/sys/module/{other}/refcnt", f"{int(host.text(f'/sys/module/{other}/refcnt') or 0) - 1}\n")
    return below


def rmmod(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    name = argv[-1]
    count = host.text(f"/sys/module/{name}/refcnt")
    if count != "0\n":
        return Answer(1, "", f"rmmod: ERROR: Module {name} is {'in use' if count else 'not currently loaded'}")
    unload(host, name)
    return Answer(0, "")


def stand_on(host: FakeHost, above: str, below: str) -> None:
    """Load one module on top of another."""
    for name in (below, above):
        modprobe(host, ("modprobe", name))
    host.put(f"/sys/module/{below}/holders/{above}", "")
    host.put(f"/sys/module/{below}/refcnt", f"{int(host.text(f'/sys/module/{below}/refcnt') or 0) + 1}\n")


def update_initramfs(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
    host.put("/boot/initrd.img-6.12.0", host.text(PROBE) or "")
    return Answer(0, "")


def lsinitramfs(_host: FakeHost, _argv: tuple[str, ...]) -> Answer:
    return Answer(0, "usr/lib/modules/6.12.0/kernel/drivers/gpu/drm/nouveau/nouveau.ko.xz\nusr/bin/sh\n")


def debian(**files: str) -> FakeHost:
    host = FakeHost(
        {
            "/proc/sys/kernel/osrelease": "6.12.0\n",
            "/lib/modules/6.12.0/modules.builtin": "kernel/drivers/net/loopback.ko\nkernel/fs/ext4/ext4.ko\n",
        },
        {"modprobe": modprobe, "rmmod": rmmod, "update-initramfs": update_initramfs, "lsinitramfs": lsinitramfs},
    )
    for path, text in files.items():
        host.put(path, text)
    return host


def converge_modules(
    host: FakeHost, settings: dict[str, Any] | None, *, check: bool = False, max_disruption: str = "gpu"
) -> Outcome:
    seen = PredictedHost(host) if check else host
    return converge(Goal(UNIT, settings), seen, StateFiles(seen), max_disruption)


def lines(outcome: Outcome) -> list[str]:
    return [line.action for line in outcome.steps]


@pytest.mark.parametrize(
    ("name", "waits"), [("nvidia", True), ("nvidia-current-open", True), ("nvidia-current", False)]
)
def test_debians_name_for_the_selected_driver_means_the_nvidia_module(name: str, waits: bool) -> None:
    host = debian(**{"/etc/modprobe.d/nvidia.conf": "install nvidia modprobe -i nvidia-current-open $CMDLINE_OPTS\n"})
    host.programs["lsinitramfs"] = lambda _host, _argv: Answer(0, "updates/dkms/nvidia-current-open.ko.xz\n")
    stand_on(host, "tun", "nvidia")
    outcome = converge_modules(host, {"options": {name: "NVreg_EnableMSI=0"}})
    assert [wait.reason for wait in outcome.pending] == ["RebootRequired"] * waits
    assert "NVreg_EnableMSI=0" in (host.text("/boot/initrd.img-6.12.0") or "")


def test_the_sandbox_host_gets_both_files_and_its_modules() -> None:
    host = debian()
    first = converge_modules(host, SANDBOX)
    assert first.state == "converged"
    assert first.changed is True
    assert first.failure is None
    assert host.text(LOAD) == HEADER + "br_netfilter\nkvm_intel\ntun\nvhost_net\n"
    assert host.text(PROBE) == HEADER + "options kvm_intel nested=1\n"
    assert host.text("/sys/module/kvm_intel/parameters/nested") == "Y\n"
    second = converge_modules(host, SANDBOX)
    assert second.state == "converged"
    assert second.changed is False
    assert second.steps == ()


def test_an_alias_is_satisfied_by_its_module() -> None:
    host, settings = debian(), {"load": ["ip_conntrack"]}
    assert converge_modules(host, settings).state == "converged"
    assert host.text(LOAD) == HEADER + "ip_conntrack\n"
    assert converge_modules(host, settings).steps == ()
    check_is_truthful(UNIT, debian, settings)


def test_check_mode_predicts_the_steps() -> None:
    check_is_truthful(UNIT, debian, SANDBOX)


def test_a_module_is_reloaded_for_its_options_only_while_unused() -> None:
    host = debian()
    modprobe(host, ("modprobe", "kvm_intel"))
    free = converge_modules(host, SANDBOX)
    assert "Unload kernel module kvm_intel to reload it with nested=1" in lines(free)
    assert [step.disruption for step in free.steps if "kvm_intel" in step.action] == ["service", "service"]
    assert free.state == "converged"

    host = debian()
    modprobe(host, ("modprobe", "kvm_intel"))
    host.put("/sys/module/kvm_intel/refcnt", "3\n")
    host.put("/sys/module/kvm_intel/holders/vmm", "")
    passes = [converge_modules(host, SANDBOX), converge_modules(host, SANDBOX)]
    for busy in passes:
        assert busy.state == "progressing"
        assert [wait.reason for wait in busy.pending] == ["RebootRequired"]
        assert "refcnt 3, held by vmm" in busy.pending[0].message
        assert "reboot the node" in busy.pending[0].message
    assert passes[-1].changed is False
    assert host.text("/sys/module/kvm_intel/parameters/nested") == "N\n"


def test_a_reload_is_held_back_if_no_disruption_is_allowed() -> None:
    host = debian()
    modprobe(host, ("modprobe", "kvm_intel"))
    held = converge_modules(host, SANDBOX, max_disruption="none")
    assert [wait.reason for wait in held.pending] == ["HeldBack"]
    assert host.text("/sys/module/kvm_intel/parameters/nested") == "N\n"
    assert host.text("/sys/module/tun/refcnt") == "0\n"


def test_a_pass_killed_anywhere_is_finished_by_the_next() -> None:
    settings = {"load": ["tun"], "options": {"kvm_intel": "nested=1"}, "blacklist": ["nouveau"]}

    def machine() -> FakeHost:
        host = debian()
        for name in ("kvm_intel", "nouveau"):
            modprobe(host, ("modprobe", name))
        return host

    def shown(host: FakeHost) -> object:
        assert host.text("/sys/module/kvm_intel/parameters/nested") == "Y\n"
        assert host.text("/sys/module/nouveau/refcnt") is None
        assert host.text("/boot/initrd.img-6.12.0") == host.text(PROBE)
        return host.text(LOAD), host.text(PROBE)

    assert a_kill_loses_nothing(UNIT, machine, settings, shown) > 6


def test_a_removal_killed_anywhere_is_finished_by_the_next() -> None:
    def machine() -> FakeHost:
        host = debian()
        assert converge_modules(host, {"load": ["tun"], "blacklist": ["nouveau"]}).state == "converged"
        host.calls.clear()
        return host

    def shown(host: FakeHost) -> object:
        assert host.text(LOAD) is None
        assert host.text(PROBE) is None
        return host.text("/boot/initrd.img-6.12.0")

    assert "nouveau" in str(machine().text("/boot/initrd.img-6.12.0"))
    assert a_kill_loses_nothing(UNIT, machine, None, shown) > 2
    host = machine()
    converge_modules(host, None)
    assert "nouveau" not in str(host.text("/boot/initrd.img-6.12.0"))


def test_a_blacklisted_module_is_unloaded_and_the_initramfs_rebuilt() -> None:
    host = debian()
    modprobe(host, ("modprobe", "nouveau"))
    first = converge_modules(host, {"blacklist": ["nouveau"]})
    assert host.text(PROBE) == HEADER + "blacklist nouveau\ninstall nouveau /bin/false\n"
    assert host.text("/boot/initrd.img-6.12.0") == host.text(PROBE)
    assert lines(first)[-1] == "Unload blacklisted kernel module nouveau"
    assert first.state == "converged"
    removed = converge_modules(host, None)
    assert lines(removed) == [f"Remove {PROBE}", "Rebuild the initramfs with update-initramfs"]
    assert host.text("/boot/initrd.img-6.12.0") == ""


def test_only_named_modules_are_unloaded() -> None:
    settings = {"load": ["tun"], "blacklist": ["vhost_net"]}
    host = debian()
    stand_on(host, "vhost_net", "tun")
    planned = converge_modules(host, settings, check=True)
    done = converge_modules(host, settings)
    assert lines(planned) == lines(done)
    assert [line for line in lines(done) if "module " in line] == ["Unload blacklisted kernel module vhost_net"]
    assert host.text("/sys/module/vhost_net/refcnt") is None
    assert host.text("/sys/module/tun/refcnt") == "0\n"
    assert converge_modules(host, settings).changed is False


def test_two_dependents_and_their_dependency_are_all_blacklisted() -> None:
    settings = {"blacklist": ["br_netfilter", "kvm_intel", "tun", "vhost_net"]}
    host = debian()
    stand_on(host, "vhost_net", "tun")
    stand_on(host, "br_netfilter", "tun")
    planned = converge_modules(host, settings, check=True)
    done = converge_modules(host, settings)
    assert lines(planned) == lines(done)
    assert lines(done)[-1] == "Unload blacklisted kernel module tun"
    assert planned.pending == ()
    assert done.pending == ()
    assert done.state == "converged"


def test_a_module_is_reloaded_before_a_dependent_is_loaded() -> None:
    settings = {"load": ["br_netfilter"], "options": {"kvm_intel": "nested=1"}}
    host = debian()
    modprobe(host, ("modprobe", "kvm_intel"))
    found = [line for line in lines(converge_modules(host, settings)) if "module " in line]
    assert found[-1] == "Load kernel module br_netfilter"


def test_a_blacklisted_module_is_not_reloaded_for_its_options() -> None:
    host = debian()
    modprobe(host, ("modprobe", "nouveau"))
    done = converge_modules(host, {"options": {"nouveau": "modeset=1"}, "blacklist": ["nouveau"]})
    assert [line for line in lines(done) if "module " in line] == ["Unload blacklisted kernel module nouveau"]
    assert done.state == "converged"


# -- options that the kernel does not show


def test_nvidia_options_are_read_from_proc() -> None:
    settings = {"options": {"nvidia": 'NVreg_DeviceFileMode=0660 NVreg_RegistryDwords="a=1; b=2"'}}
    host = debian()
    modprobe(host, ("modprobe", "nvidia"))
    host.put("/sys/module/nvidia/refcnt", "3\n")
    host.put("/sys/module/nvidia/holders/nvidia_uvm", "")
    waiting = converge_modules(host, settings)
    assert [wait.reason for wait in waiting.pending] == ["RebootRequired"]
    for words in ("nvidia must be reloaded", "refcnt 3, held by nvidia_uvm", "NVreg_DeviceFileMode=0660", "reboot the"):
        assert words in waiting.pending[0].message
    assert converge_modules(host, settings).changed is False
    boot(host, "nvidia")
    after = converge_modules(host, settings)
    assert after.state == "converged"
    assert after.changed is False
    assert after.pending == ()


def boot(host: FakeHost, *modules: str) -> None:
    """Reboot, with these loaded by what the hardware announces."""
    host.reboot()
    for path in [path for path in host.files if path.startswith("/sys/module/")]:
        del host.files[path]
    for name in modules:
        modprobe(host, ("modprobe", name))


def test_a_hidden_option_is_recorded_and_its_module_reloaded() -> None:
    host = debian()
    modprobe(host, ("modprobe", "softdog"))
    planned = converge_modules(host, SOFTDOG, check=True)
    done = converge_modules(host, SOFTDOG)
    assert lines(done) == lines(planned)
    assert lines(done) == [
        f"Write {RECORD}",
        f"Write {PROBE}",
        "Unload kernel module softdog to reload it with soft_noboot=1",
        f"Remove {RECORD}",
        "Load kernel module softdog",
    ]
    assert [step.disruption for step in done.steps] == ["none", "none", "service", "none", "service"]
    assert host.text(RECORD) is None
    again = converge_modules(host, SOFTDOG)
    assert again.state == "converged"
    assert again.changed is False
    assert again.steps == ()


def test_a_module_in_use_waits_until_it_is_free_or_the_host_reboots() -> None:
    host = debian()
    modprobe(host, ("modprobe", "softdog"))
    host.put("/sys/module/softdog/refcnt", "1\n")
    planned = converge_modules(host, SOFTDOG, check=True)
    first = converge_modules(host, SOFTDOG)
    assert lines(first) == lines(planned) == [f"Write {RECORD}", f"Write {PROBE}"]
    for waiting in (planned, first, converge_modules(host, SOFTDOG), converge_modules(host, SOFTDOG, check=True)):
        assert [wait.reason for wait in waiting.pending] == ["RebootRequired"]
        assert "softdog must be reloaded to apply soft_noboot=1, but is in use (refcnt 1)" in waiting.pending[0].message
    assert converge_modules(host, SOFTDOG).changed is False

    rebooted = debian()
    rebooted.files = dict(host.files)
    boot(rebooted, "softdog")
    after = converge_modules(rebooted, SOFTDOG)
    assert after.state == "converged"
    assert after.changed is False
    assert after.pending == ()
    assert after.steps == ()

    host.put("/sys/module/softdog/refcnt", "0\n")
    assert "Load kernel module softdog" in lines(converge_modules(host, SOFTDOG))
    assert converge_modules(host, SOFTDOG).changed is False


@pytest.mark.parametrize("in_use", [False, True])
@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize("at", range(1, 12))
def test_a_killed_pass_does_not_lose_a_pending_reload(at: int, in_use: bool, reboots: bool) -> None:
    host = debian()
    modprobe(host, ("modprobe", "softdog"))
    if in_use:
        host.put("/sys/module/softdog/refcnt", "1\n")
    host.kill_at = at
    with contextlib.suppress(Killed):
        converge_modules(host, SOFTDOG)
    host.kill_at = 0
    written = host.text(PROBE) is not None
    if reboots:
        boot(host, "softdog")
    outcome = converge_modules(host, SOFTDOG)
    loaded = [call for call in host.calls if call == "modprobe -- softdog"]
    if reboots:
        assert outcome.state == "converged"
        assert written or len(loaded) == 1  # it booted with the option, or was loaded again
    elif in_use:
        assert [wait.reason for wait in outcome.pending] == ["RebootRequired"]
        assert loaded == []
    else:
        assert outcome.state == "converged"
        assert host.calls.count("rmmod -- softdog") >= 1
        assert loaded
    calls = len(host.calls)
    assert converge_modules(host, SOFTDOG).changed is False
    assert len(host.calls) == calls


def test_reverted_options_need_no_reload() -> None:
    host = debian()
    converge_modules(host, {"load": ["softdog"], **SOFTDOG})
    host.put("/sys/module/softdog/refcnt", "1\n")
    other = {"load": ["softdog"], "options": {"softdog": "soft_noboot=0"}}
    assert [wait.reason for wait in converge_modules(host, other).pending] == ["RebootRequired"]
    back = converge_modules(host, {"load": ["softdog"], **SOFTDOG})
    assert back.state == "converged"
    assert back.pending == ()
    assert host.text(RECORD) is None


@pytest.mark.parametrize("left", [None, {"load": ["tun"]}])
def test_the_state_file_is_removed_with_the_options(left: dict[str, Any] | None) -> None:
    host = debian()
    modprobe(host, ("modprobe", "softdog"))
    host.put("/sys/module/softdog/refcnt", "1\n")
    converge_modules(host, SOFTDOG)
    assert host.text(RECORD) is not None
    gone = converge_modules(host, left)
    assert gone.state == "converged"
    assert host.text(RECORD) is None
    assert converge_modules(host, left).changed is False


def test_a_hidden_option_of_a_built_in_module_waits_until_the_command_line_has_it() -> None:
    host = debian()
    settings = {"options": {"ext4": "unseen=1"}}
    [wait] = converge_modules(host, settings).pending
    assert wait.reason == "NotReady"
    assert "Add ext4.unseen=1 to the kernel-arguments unit" in wait.message
    assert wait.in_spec == "failed"
    StateFiles(host).apply("kernel-arguments", {"arguments": ["ext4.unseen=1"]})
    assert [wait.reason for wait in converge_modules(host, settings).pending] == ["RebootRequired"]
    host.put("/proc/cmdline", "ro ext4.unseen=1\n")
    assert converge_modules(host, settings).state == "converged"


@pytest.mark.parametrize(
    ("module", "option", "is_ignored"),
    [
        ("softdog", "soft_nobot", True),
        ("softdog", "soft_noboot", False),
        ("softdog", "dyndbg", False),
        ("nf_conntrack", "hashsize", False),
    ],
)
def test_an_option_that_the_module_does_not_have_is_a_wait(module: str, option: str, is_ignored: bool) -> None:
    declared = {  # from Debian's Linux 6.1, whose nf_conntrack exposes hashsize without declaring it
        "softdog": "soft_noboot:Softdog action, set to 1 to ignore reboots, 0 to reboot (default=0) (int)\n",
        "nf_conntrack": "expect_hashsize: (uint)\n",
    }
    host = debian()
    host.programs["modinfo"] = lambda _host, argv: Answer(0, declared[argv[-1]])
    settings = {"load": [module], "options": {module: f"{option}=1"}}
    converge_modules(host, settings)
    host.files.pop("/sys/module/softdog/parameters/dyndbg", None)
    outcome = converge_modules(host, settings)
    assert outcome.state == ("progressing" if is_ignored else "converged")
    assert any(f"{module} has no parameter {option}" in wait.message for wait in outcome.pending) == is_ignored


# -- the initramfs


def rpm_ostree(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """initramfs-etc: tracks files below /etc, and fails where one of them is not there."""
    tracked = set((host.text("/tracked") or "").split())
    for word in argv[2:]:
        name, _equals, path = word.partition("=")
        if name == "--track":
            tracked.add(path)
        elif name == "--untrack":
            tracked.discard(path)
    if any(host.text(path) is None for path in tracked):
        return Answer(1, "", "error: fstatat(etc/modprobe.d/bcd.conf): No such file or directory")
    host.put("/tracked", "".join(path + "\n" for path in sorted(tracked)))
    return Answer(0, "")


def ostree() -> FakeHost:
    host = debian(**{"/run/ostree-booted": ""})
    del host.programs["update-initramfs"], host.programs["lsinitramfs"]
    host.programs["rpm-ostree"] = rpm_ostree
    return host


@pytest.mark.parametrize("at", range(6))
def test_ostree_tracks_the_drop_in_while_it_exists(at: int) -> None:
    host = ostree()
    assert converge_modules(host, {"blacklist": ["nouveau"]}).state == "converged"
    assert host.text("/tracked") == PROBE + "\n"
    host.calls.clear()
    host.kill_at = at
    with contextlib.suppress(Killed):
        converge_modules(host, None)
    host.kill_at = 0
    removed = converge_modules(host, None)
    assert removed.failure is None
    assert removed.state == "converged"
    assert host.text(PROBE) is None
    assert host.text("/tracked") == ""
    assert converge_modules(host, None).changed is False


@pytest.mark.parametrize("booted", [{}, {"/run/ostree-booted": ""}])
def test_a_missing_initramfs_tool_is_reported(booted: dict[str, str]) -> None:
    host = debian(**booted)
    del host.programs["update-initramfs"]
    for settings in ({"blacklist": ["nouveau"]}, {"options": {"kvm_intel": "nested=1"}}):
        for outcome in (
            converge_modules(host, settings, check=True),
            converge_modules(host, settings),
            converge_modules(host, settings),
        ):
            assert outcome.failure is None
            [note] = [note for note in outcome.notes if "initramfs" in note]
            assert "dracut, rpm-ostree, update-initramfs" in note
            assert "rebuild it manually" in note
    assert any("initramfs" in note for note in converge_modules(host, {"load": ["tun"]}).notes)  # the file leaves
    assert converge_modules(host, {"load": ["tun"]}).notes == ()


def test_a_root_only_image_is_read_as_root() -> None:
    host = debian()
    host.programs["lsinitramfs"] = lambda _host, _argv: Answer(1, "", "could not be read")
    settings = {"options": {"kvm_intel": "nested=1"}}
    host.user = 1000
    planned = converge_modules(host, settings, check=True)
    assert lines(planned) == [f"Write {PROBE}", "initramfs: known after it is read as root"]
    assert planned.failure is None
    host.user = 0
    assert "Rebuild the initramfs with update-initramfs" in lines(converge_modules(host, settings, check=True))


def test_a_blacklisted_module_in_use_waits_for_a_reboot() -> None:
    host = debian()
    modprobe(host, ("modprobe", "nouveau"))
    host.put("/sys/module/nouveau/refcnt", "1\n")
    busy = converge_modules(host, {"blacklist": ["nouveau"]})
    assert [wait.reason for wait in busy.pending] == ["RebootRequired"]
    assert "reboot the node" in busy.pending[0].message


@pytest.mark.parametrize(("module", "rebuilt"), [("nouveau", True), ("kvm_intel", False)])
def test_options_rebuild_the_initramfs_only_for_a_module_that_is_in_it(module: str, rebuilt: bool) -> None:
    host = debian()
    outcome = converge_modules(host, {"options": {module: "modeset=1"}})
    assert ("Rebuild the initramfs with update-initramfs" in lines(outcome)) is rebuilt
    outcome = converge_modules(host, None)
    assert ("Rebuild the initramfs with update-initramfs" in lines(outcome)) is rebuilt


def test_an_unknown_module_fails_only_its_own_group() -> None:
    host = debian()
    outcome = converge_modules(host, {"load": ["tun", "no_such_module"]})
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "no_such_module not found" in outcome.failure.message
    assert host.text("/sys/module/tun/refcnt") == "0\n"


def test_a_built_in_module_counts_as_loaded() -> None:
    host = debian()
    assert converge_modules(host, {"load": ["loopback", "ext4"]}).state == "converged"
    assert not any(call.startswith("modprobe") for call in host.calls)


def test_settings_that_modprobe_d_cannot_apply_are_refused() -> None:
    host = debian()
    host.put("/sys/module/ext4/parameters/debug", "0\n")
    for settings, text in (
        ({"blacklist": ["ext4"]}, "add initcall_blacklist=FUNCTION to the kernel-arguments unit"),
        ({"options": {"ext4": "debug=1"}}, "ext4.debug=1"),
    ):
        outcome = converge_modules(host, settings)
        assert outcome.failure is not None
        assert outcome.failure.reason == "Refused"
        assert outcome.failure.retryable is False
        assert text in outcome.failure.message
    assert host.calls == []


@pytest.mark.parametrize(
    ("path", "edited"),
    [(LOAD, "local\n"), (LOAD, None), (PROBE, HEADER + "options kvm_intel nested=0\n"), (PROBE, None)],
)
def test_only_the_edited_file_is_restored(path: str, edited: str | None) -> None:
    host = debian()
    converge_modules(host, SANDBOX)
    ours = host.text(path)
    if edited is None:
        del host.files[path]
    else:
        host.put(path, edited)
    repaired = converge_modules(host, SANDBOX)
    assert [line for line in lines(repaired) if path not in line] == []
    assert host.text(path) == ours
    assert repaired.diff[0]["before"] == (edited or "")


def test_a_file_writable_by_others_is_corrected() -> None:
    host = debian()
    converge_modules(host, SANDBOX)
    host.files[LOAD] = File(host.text(LOAD) or "", mode=0o666)
    assert converge_modules(host, SANDBOX).changed
    assert host.files[LOAD].mode == 0o644


def test_a_switch_that_the_kernel_reverses_is_a_wait() -> None:
    host = debian()

    def without_support(machine: FakeHost, argv: tuple[str, ...]) -> Answer:
        done = modprobe(machine, argv)
        machine.put("/sys/module/kvm_intel/parameters/nested", "N\n")
        return done

    without_support(host, ("modprobe", "kvm_intel"))
    host.programs["modprobe"] = without_support
    [wait] = converge_modules(host, {"options": {"kvm_intel": "nested=1"}}).pending
    assert wait.reason == "NotReady"
    assert "loaded with nested=1 during this boot" in wait.message


def test_a_value_that_the_kernel_reformats_is_loaded_once_and_noted() -> None:
    host = debian()

    def rounding(machine: FakeHost, argv: tuple[str, ...]) -> Answer:
        done = modprobe(machine, argv)
        if argv[-1] == "kvm_intel":
            machine.put("/sys/module/kvm_intel/parameters/nested", "100352\n")
        return done

    rounding(host, ("modprobe", "kvm_intel"))
    host.programs["modprobe"] = rounding
    settings = {"options": {"kvm_intel": "nested=100000"}}
    first = converge_modules(host, settings)
    assert first.state == "converged"
    assert first.failure is None
    loads = sum(call.startswith("modprobe") for call in host.calls)
    again = converge_modules(host, settings)
    assert again.state == "converged"
    assert again.changed is False
    assert any("reports a different value" in note for note in again.notes)
    assert sum(call.startswith("modprobe") for call in host.calls) == loads == 1


def test_removal_keeps_the_modules_and_reports_it() -> None:
    host = debian()
    converge_modules(host, SANDBOX)
    removed = converge_modules(host, None)
    assert host.text(LOAD) is None
    assert host.text(PROBE) is None
    assert host.text("/sys/module/tun/refcnt") == "0\n"
    assert removed.notes == ("Loaded modules stay loaded until the next reboot.",)
    assert converge_modules(host, None).changed is False


def test_conflicting_modprobe_files_are_reported() -> None:
    host = debian()
    host.put("/etc/modprobe.d/kvm.conf", "options kvm-intel nested=0\n")
    host.put("/usr/lib/modprobe.d/net.conf", "blacklist tun\n")
    host.put("/usr/lib/modprobe.d/fine.conf", "options kvm_intel nested=Y\n")
    host.put("/etc/modprobe.d/10-early.conf", "options kvm_intel nested=0\n")
    outcome = converge_modules(host, SANDBOX)
    assert [note.split()[0] for note in outcome.notes] == ["/etc/modprobe.d/10-early.conf"]
    files = [wait.message.split()[0] for wait in outcome.pending]
    assert files == ["/etc/modprobe.d/kvm.conf", "/usr/lib/modprobe.d/net.conf"]
    for path in files:
        host.put(path, "")
    assert converge_modules(host, SANDBOX).state == "converged"
    assert host.text("/sys/module/kvm_intel/parameters/nested") == "Y\n"


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"laod": ["tun"]}, "Unknown key 'laod': this unit accepts blacklist, load, options."),
        ({"load": "tun"}, "load must be a list, not a string ('tun')."),
        ({"load": ["../tun"]}, "Invalid module name '../tun'"),
        ({"load": ["a" * 65]}, "Invalid module name"),
        ({"load": [1]}, "Invalid module name 1"),
        ({"load": ["-r"], "blacklist": ["_r"]}, "Both load and blacklist contain _r"),
        ({"load": ["vhost-net"], "blacklist": ["vhost_net"]}, "Both load and blacklist contain vhost_net"),
        ({"options": {"tun": "a=1\ninstall x /bin/sh"}}, " for tun: use one printable line"),
        ({"options": {"tun": ""}}, "Invalid options '' for tun"),
        ({"options": {"a-b": "x=1", "a_b": "x=2"}}, "Duplicate module a_b"),
        ({"options": {"vfio": "enable_unsafe_noiommu_mode=1"}}, "vfio enable_unsafe_noiommu_mode is refused"),
        ({"options": {"vfio": "enable-unsafe-noiommu-mode"}}, "vfio enable_unsafe_noiommu_mode is refused"),
        ({"options": {"vfio-iommu-type1": "x=1 allow_unsafe_interrupts=0"}}, "allow_unsafe_interrupts is refused"),
        ({"options": {"vfio": 'enable_unsafe_noiommu_mode="1"'}}, "enable_unsafe_noiommu_mode is refused"),
        ({"options": {"char-major-10-196": "enable_unsafe_noiommu_mode=1"}}, "enable_unsafe_noiommu_mode is refused"),
        ({"options": {"vfio": '"enable_unsafe_noiommu_mode=1"'}}, "Ambiguous option"),
        ({"options": {"vfio": '"enable_unsafe_noiommu_mode=1'}}, "Ambiguous option"),
        ({"options": {"vfio": 'a=1"x enable_unsafe_noiommu_mode=1'}}, "Ambiguous option"),
        ({"options": {"vfio": "x=\u00e0enable_unsafe_noiommu_mode=1"}}, "in ASCII"),
        ({"options": {"vfio": "vfio.enable_unsafe_noiommu_mode=1"}}, "Ambiguous option"),
        ({"options": {"vfio": "-- enable_unsafe_noiommu_mode=1"}}, "Ambiguous option '--'"),
        ({"options": {"kvm_intel": '"nested=1"'}}, "Ambiguous option"),
        ({"options": {"kvm_intel": 'nested"="1'}}, "Ambiguous option"),
        ({"options": {"kvm_intel": 'nested=""1"'}}, "Ambiguous option"),
        ({"options": {"kvm_intel": 'nested="1"x'}}, "Ambiguous option"),
        ({"options": {"kvm_intel": "=1"}}, "Ambiguous option"),
        ({"options": {"kvm_intel": "'nested=1'"}}, "Ambiguous option"),
        ({"options": {"kvm_intel": "e-pt=1 nested=1 e_pt=0"}}, "Duplicate option e_pt"),
    ],
)
def test_invalid_settings_are_refused(settings: dict[str, Any], text: str) -> None:
    with pytest.raises(Refused) as refused:
        planner.check(settings)
    assert text in refused.value.message


@pytest.mark.parametrize(
    ("line", "pairs"),
    [
        ("nested=1 emulate", (("nested", "1"), ("emulate", "1"))),
        ("a-b=c-d", (("a_b", "c-d"),)),
        ('a="b  c" d=', (("a", "b  c"), ("d", ""))),
        ('"a=b c" d=1', (("a", "b c"), ("d", "1"))),
        ('"a=b c', (("a", "b c"),)),
        ('a=x"y z"', (("a", 'x"y z"'),)),
        ('a=""', (("a", ""),)),
        ("a=1 -- b=2", (("a", "1"),)),
    ],
)
def test_options_are_parsed_as_the_kernel_parses_them(line: str, pairs: tuple[tuple[str, str], ...]) -> None:
    assert parse_options(line) == pairs


def test_spaces_between_options_collapse_except_in_quotes() -> None:
    settings = planner.check({"options": {"nvidia": ' NVreg_RegistryDwords="a=1;  b=2"   NVreg_EnableMSI=1 '}})
    assert settings.options["nvidia"] == 'NVreg_RegistryDwords="a=1;  b=2" NVreg_EnableMSI=1'


@pytest.mark.parametrize(
    ("wanted", "shown", "same"),
    [
        ("0660", "432", True),
        ("0660", "660", False),
        ("089", "89", False),
        ("1_0", "10", False),
        ("-1", "-1", True),
        ("1", "Y", True),
        ("Y", "1", True),
        ("n", "0", True),
        ("on", "Y", True),
        ("0", "Y", False),
        ("0x10", "16", True),
        ("16", "17", False),
        ("a,b", "a,b", True),
        ("a", "b", False),
    ],
)
def test_values_are_compared_in_the_kernels_format(wanted: str, shown: str, same: bool) -> None:
    assert same_value(wanted, shown) is same


def test_an_option_that_the_kernel_command_line_overrides_waits():
    host = debian()
    host.put("/proc/cmdline", "ro kvm-intel.nested=0\n")
    [wait] = converge_modules(host, {"options": {"kvm_intel": "nested=1"}}).pending
    assert "Remove kvm_intel.nested from the boot loader's arguments" in wait.message
    assert converge_modules(host, {"options": {"kvm_intel": "nested=N"}}).state == "converged"


def test_a_reload_that_the_kernel_refuses_waits_for_a_reboot() -> None:
    host = debian()
    modprobe(host, ("modprobe", "kvm_intel"))
    host.programs["rmmod"] = lambda _host, _argv: Answer(1, "", "rmmod: ERROR: Module kvm_intel is in use")
    outcome = converge_modules(host, SANDBOX)
    assert [wait.reason for wait in outcome.pending] == ["RebootRequired"]
    assert "Stop the users of kvm_intel" in outcome.pending[0].message
