# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot arguments of the cpu and iommu units on every loader, in whole passes on fake hosts."""

from __future__ import annotations

import json
import subprocess
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.grub import with_arguments
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.cpu.unit import UNIT as CPU
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.iommu.unit import UNIT as IOMMU
from tests.unit.fakes.boot_machines import CLOUD, LOADERS, MACHINE, entries, machine, next_line, reboot
from tests.unit.fakes.fake_host import FakeHost, Killed

ISOLATE = {"isolate": "4-5"}
WANTED = "isolcpus=managed_irq,domain,4-5 nohz_full=4-5 rcu_nocbs=4-5"
AMD = "amd_iommu=on iommu=pt"
RECORD = "/var/lib/bcd-hostconfig/bootargs/cpu"
DROP_IN = "/etc/default/grub.d/90-bcd-cpu.cfg"
NAMES = {
    "grub": "GRUB",
    "suse": "GRUB",
    "grubby": "GRUB (grubby)",
    "systemd-boot": "systemd-boot",
    "uki": "a unified kernel image",
    "ostree": "ostree",
}
HEADER = "# Managed by bettercompute.bcd: local edits are replaced.\n"


def converge_arguments(
    host: FakeHost, settings: dict[str, Any] | None, unit: Unit = CPU, *, check: bool = False
) -> Outcome:
    seen = PredictedHost(host) if check else host
    return converge(Goal(unit, settings), seen, StateFiles(seen))


def lines(outcome: Outcome) -> list[str]:
    return [line.action for line in outcome.steps]


def tree(host: FakeHost) -> dict[str, str]:
    """Return all files except bcd's state."""
    return {path: file.text for path, file in host.files.items() if not path.startswith("/var/lib/bcd-hostconfig/")}


def has(line: str, arguments: str) -> bool:
    return f" {arguments} " in f" {line} "


@pytest.mark.parametrize("loader", LOADERS)
def test_a_fresh_host_gets_isolated_cpus(loader: str) -> None:
    host = machine(loader)
    before = next_line(host)
    first = converge_arguments(host, ISOLATE)
    assert first.failure is None
    assert first.changed
    assert [wait.message for wait in first.pending] == [
        "cpu: CPUs 4-5 are isolated from the next boot (now: none): reboot the node"
    ]
    assert all(has(line, WANTED) for line in entries(host)), entries(host)
    assert all(word in next_line(host).split() for word in before.split())

    waiting = converge_arguments(host, ISOLATE)
    assert waiting.changed is False
    assert waiting.steps == ()
    assert waiting.pending == first.pending

    reboot(host)
    after = converge_arguments(host, ISOLATE)
    assert after.changed is False
    assert after.steps == ()
    assert after.pending == ()
    assert after.state == "converged"


@pytest.mark.parametrize("loader", LOADERS)
def test_check_mode_predicts_the_real_steps(loader: str) -> None:
    host = machine(loader)
    before = dict(host.files)
    predicted = converge_arguments(host, ISOLATE, check=True)
    assert host.files == before
    assert host.calls == []
    taken = converge_arguments(host, ISOLATE)
    assert lines(predicted) == lines(taken)
    assert predicted.pending == taken.pending
    assert predicted.changed
    reboot(host)
    predicted = converge_arguments(host, {"isolate": "6-7"}, check=True)
    assert lines(predicted) == lines(converge_arguments(host, {"isolate": "6-7"}))
    predicted = converge_arguments(host, None, check=True)
    assert lines(predicted) == lines(converge_arguments(host, None))
    assert predicted.failure is None


@pytest.mark.parametrize("loader", LOADERS)
def test_check_mode_predicts_the_iommu_steps(loader: str) -> None:
    host = machine(loader)
    for settings in ({}, {"passthrough": False}, None):
        predicted = converge_arguments(host, settings, IOMMU, check=True)
        taken = converge_arguments(host, settings, IOMMU)
        assert lines(predicted) == lines(taken) != []
        assert predicted.pending == taken.pending


@pytest.mark.parametrize("loader", LOADERS)
def test_removal_leaves_every_file_as_it_was(loader: str) -> None:
    host = machine(loader)
    before = tree(host)
    converge_arguments(host, ISOLATE)
    converge_arguments(host, {}, IOMMU)
    assert all(has(line, WANTED) and has(line, AMD) for line in entries(host))
    converge_arguments(host, None)
    assert not any(has(line, WANTED) for line in entries(host))
    assert all(has(line, AMD) for line in entries(host))
    gone = converge_arguments(host, None, IOMMU)
    assert tree(host) == before
    assert gone.state == "converged"
    assert host.text(RECORD) is None
    again = converge_arguments(host, None)
    assert again.changed is False
    assert again.steps == ()


@pytest.mark.parametrize("loader", LOADERS)
def test_removing_the_only_unit_leaves_no_files(loader: str) -> None:
    host = machine(loader)
    before = tree(host)
    converge_arguments(host, ISOLATE)
    converge_arguments(host, {"isolate": ""})
    assert tree(host) == before


@pytest.mark.parametrize("loader", LOADERS)
def test_a_new_cpu_list_replaces_the_old(loader: str) -> None:
    host = machine(loader)
    converge_arguments(host, ISOLATE)
    reboot(host)
    moved = converge_arguments(host, {"isolate": "6-7"})
    assert [wait.message for wait in moved.pending] == [
        'cpu: CPUs 6-7 are isolated from the next boot (now: "4-5"): reboot the node'
    ]
    assert all(has(line, WANTED.replace("4-5", "6-7")) and "4-5" not in line for line in entries(host)), entries(host)
    reboot(host, "third-boot")
    assert converge_arguments(host, {"isolate": "6-7"}).state == "converged"


@pytest.mark.parametrize("loader", LOADERS)
@pytest.mark.parametrize("settings", [ISOLATE, {"isolate": "6-7"}, None])
def test_a_kill_at_any_change_loses_nothing(loader: str, settings: dict[str, Any] | None) -> None:
    """First killed, then a clean pass: the same entries as without the kill, and nothing left to do."""

    def prepared() -> FakeHost:
        host = machine(loader)
        if settings != ISOLATE:
            converge_arguments(host, ISOLATE)
            host.calls.clear()
        return host

    straight = prepared()
    converge_arguments(straight, settings)
    changes = len(straight.calls)
    assert changes > 2
    for at in range(1, changes + 1):
        host = prepared()
        host.kill_at = at
        with pytest.raises(Killed):
            converge_arguments(host, settings)
        host.kill_at = 0
        healed = converge_arguments(host, settings)
        assert healed.failure is None, (at, healed.failure)
        assert entries(host) == entries(straight), at
        assert tree(host) == tree(straight), at
        assert converge_arguments(host, settings).steps == (), at


@pytest.mark.parametrize("loader", LOADERS)
def test_a_boot_without_the_argument_is_reported(loader: str) -> None:
    host = machine(loader)
    without = next_line(host)
    converge_arguments(host, ISOLATE)
    reboot(host, line=without)
    outcome = converge_arguments(host, ISOLATE)
    (wait,) = outcome.pending
    assert wait.reason == "RebootRequired"
    assert wait.message.startswith("cpu: CPUs 4-5 are isolated from the next boot (now: none): reboot the node")
    assert "booted without the argument" in wait.message
    assert NAMES[loader] in wait.message
    assert outcome.changed is False
    assert outcome.steps == ()


@pytest.mark.parametrize("loader", LOADERS)
def test_arguments_lost_before_the_boot_are_not_reported_as_ignored(loader: str) -> None:
    """Somebody took the arguments out, and the node booted: they are put back, and the next boot has them."""
    host = machine(loader)
    pristine = tree(host)
    converge_arguments(host, ISOLATE)
    for path in set(tree(host)) - set(pristine):
        del host.files[path]
    for path, text in pristine.items():
        host.put(path, text)
    reboot(host)
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.changed
    assert [wait.message for wait in outcome.pending] == [
        "cpu: CPUs 4-5 are isolated from the next boot (now: none): reboot the node"
    ]
    assert all(has(line, WANTED) for line in entries(host))


@pytest.mark.parametrize("loader", ["suse", "grubby", "systemd-boot", "uki", "ostree"])
def test_preexisting_arguments_survive_removal(loader: str) -> None:
    host = machine(loader)
    converge_arguments(host, {}, IOMMU)
    host.remove("/var/lib/bcd-hostconfig/bootargs/iommu")  # as if an administrator had set them
    before = tree(host)
    outcome = converge_arguments(host, {}, IOMMU)
    assert json.loads(host.text("/var/lib/bcd-hostconfig/bootargs/iommu") or "")["owned"] == []
    assert outcome.failure is None
    converge_arguments(host, None, IOMMU)
    assert tree(host) == before


def test_the_record_has_the_arguments_and_the_boot_id() -> None:
    host = machine("grubby")
    converge_arguments(host, ISOLATE)
    record = json.loads(host.text(RECORD) or "")
    assert record == {
        "version": 1,
        "arguments": WANTED.split(),
        "owned": WANTED.split(),
        "boot_id": "first-boot",
        "created": None,
    }


# -- GRUB


def test_the_drop_in_wins_over_the_cloud_image_and_reaches_recovery_entries() -> None:
    host = machine("grub")
    foreign = {path: host.text(path) for path in ("/etc/default/grub", "/etc/default/grub.d/50-cloudimg-settings.cfg")}
    converge_arguments(host, ISOLATE)
    assert host.text(DROP_IN) == HEADER + f'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX {WANTED}"\n'
    assert {path: host.text(path) for path in foreign} == foreign
    assert foreign["/etc/default/grub.d/50-cloudimg-settings.cfg"] == CLOUD
    menu = host.text("/boot/grub/grub.cfg") or ""
    ours = [line for line in menu.splitlines() if "/boot/vmlinuz-" in line]
    assert len(ours) == 4
    assert all(has(line, WANTED) and 'quiet  dyndbg="file a +p"' in line for line in ours)
    assert "console=tty1 console=ttyS0" in menu
    assert "linux /vmlinuz root=/dev/sdb1 ro\n" in menu


def test_an_entry_without_the_arguments_is_not_converged() -> None:
    host = machine("grub")
    converge_arguments(host, ISOLATE)
    menu = host.text("/boot/grub/grub.cfg") or ""
    host.put("/boot/grub/grub.cfg", menu[::-1].replace(f" {WANTED}"[::-1], "", 1)[::-1])
    assert not all(has(line, WANTED) for line in entries(host))
    outcome = converge_arguments(host, ISOLATE)
    assert lines(outcome) == ["Regenerate /boot/grub/grub.cfg with update-grub"]
    assert all(has(line, WANTED) for line in entries(host))


@pytest.mark.parametrize("check", [True, False])
def test_an_overriding_drop_in_is_reported(check: bool) -> None:
    host = machine("grub")
    host.put("/etc/default/grub.d/zz.cfg", 'GRUB_CMDLINE_LINUX="quiet"\n')
    outcome = converge_arguments(host, ISOLATE, check=check)
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert (
        "/boot/grub/grub.cfg lacks isolcpus=managed_irq,domain,4-5 nohz_full=4-5 rcu_nocbs=4-5 after update-grub"
        in outcome.failure.message
    )
    assert "/etc/default/grub.d/zz.cfg overrides GRUB_CMDLINE_LINUX" in outcome.failure.message
    assert outcome.pending == ()
    if check:
        return
    again = converge_arguments(host, ISOLATE)
    assert again.failure == outcome.failure
    assert not again.changed
    host.remove("/etc/default/grub.d/zz.cfg")
    assert converge_arguments(host, ISOLATE).failure is None
    assert all(has(line, WANTED) for line in entries(host))


def test_a_later_drop_in_that_appends_is_accepted() -> None:
    host = machine("grub")
    host.put("/etc/default/grub.d/zz.cfg", 'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX audit=1"\n')
    assert converge_arguments(host, ISOLATE).failure is None


def test_an_ineffective_update_grub_is_detected() -> None:
    host = machine("grub")
    host.programs["update-grub"] = lambda _host, _argv: Answer(0, "")
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.failure is not None
    assert "succeeded but had no effect" in outcome.failure.message


def test_a_local_edit_of_the_drop_in_is_replaced() -> None:
    host = machine("grub")
    converge_arguments(host, ISOLATE)
    host.put(DROP_IN, HEADER + 'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX isolcpus=1"\n')
    outcome = converge_arguments(host, ISOLATE)
    assert f"Update {DROP_IN} (content, mode or owner differs)" in lines(outcome)
    assert "Regenerate /boot/grub/grub.cfg with update-grub" in lines(outcome)
    assert converge_arguments(host, ISOLATE).steps == ()


def test_a_conflicting_argument_is_reported_and_kept() -> None:
    host = machine("grub")
    host.put("/etc/default/grub", 'GRUB_CMDLINE_LINUX="isolcpus=2-3"\n')
    update = host.programs["update-grub"]
    update(host, ())
    outcome = converge_arguments(host, ISOLATE)
    assert any("isolcpus=2-3" in note and "/etc/default/grub" in note for note in outcome.notes)
    assert host.text("/etc/default/grub") == 'GRUB_CMDLINE_LINUX="isolcpus=2-3"\n'
    assert not any("4-5" in note for note in converge_arguments(host, {"isolate": "6-7"}).notes)


def test_an_unreadable_menu_is_reported() -> None:
    host = machine("grub")
    host.unreadable.add("/boot/grub/grub.cfg")
    host.user = 1000
    outcome = converge_arguments(host, ISOLATE, check=True)
    assert outcome.failure is None
    assert lines(outcome) == ["boot arguments: known after it is read as root"]


# -- SUSE


def test_suse_gets_the_arguments_in_etc_default_grub() -> None:
    host = machine("suse")
    converge_arguments(host, ISOLATE)
    text = host.text("/etc/default/grub") or ""
    assert f'GRUB_CMDLINE_LINUX="quiet  dyndbg=\\"file a +p\\" {WANTED}"\n# end\n' in text
    assert "grub2-mkconfig -o /boot/grub2/grub.cfg" in host.calls
    assert host.text(DROP_IN) is None


@pytest.mark.parametrize("text", ["GRUB_TIMEOUT=5\n", "GRUB_TIMEOUT=5", "", "GRUB_CMDLINE_LINUX=''\n", None])
def test_suse_without_the_variable_is_restored_on_removal(text: str | None) -> None:
    host = machine("suse")
    if text is None:
        del host.files["/etc/default/grub"]
    else:
        host.put("/etc/default/grub", text)
    converge_arguments(host, ISOLATE)
    assert all(has(line, WANTED) for line in entries(host))
    converge_arguments(host, None)
    left = host.text("/etc/default/grub")
    assert left == (text + "\n" if text == "GRUB_TIMEOUT=5" else text)


# -- grubby


def test_grubby_changes_entries_and_the_files_of_future_kernels() -> None:
    host = machine("grubby")
    converge_arguments(host, ISOLATE)
    assert f"grubby --update-kernel=ALL --args={WANTED} --no-etc-grub-update" in host.calls
    assert has((host.text("/etc/kernel/cmdline") or "").strip(), WANTED)
    assert f'GRUB_CMDLINE_LINUX="crashkernel=1G console=tty0 console=ttyS0 {WANTED}"\n' in (
        host.text("/etc/default/grub") or ""
    )
    assert all("console=tty0 console=ttyS0" in line for line in entries(host))
    converge_arguments(host, None)
    assert f"grubby --update-kernel=ALL --remove-args={WANTED} --no-etc-grub-update" in host.calls


def test_grubby_checks_every_entry() -> None:
    host = machine("grubby")
    converge_arguments(host, ISOLATE)
    path = next(path for path in host.files if path.endswith("6.12.1.conf"))
    host.put(path, (host.text(path) or "").replace(" nohz_full=4-5", ""))
    assert not all(has(line, "nohz_full=4-5") for line in entries(host))
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.changed
    assert outcome.failure is None
    assert all("nohz_full=4-5" in line.split() for line in entries(host))


def test_unlistable_entries_fail_the_step_group() -> None:
    host = machine("grubby")
    for path in [path for path in host.files if path.startswith("/boot/loader/entries/")]:
        del host.files[path]
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "grubby --info=ALL" in outcome.failure.message


# -- systemd-boot, unified images, ostree


def test_systemd_boot_gets_the_arguments_in_entries_and_kernel_cmdline() -> None:
    """update-grub is installed and works, but the machine does not boot with GRUB."""
    host = machine("systemd-boot")
    converge_arguments(host, ISOLATE)
    assert host.text("/etc/kernel/cmdline") == f"root=UUID=5b0c ro quiet {WANTED}\n"
    assert (
        host.text("/efi/loader/entries/other.conf")
        == "title Other\nmachine-id ffff\noptions root=/dev/sdb1\nlinux /other\n"
    )
    assert not any("grub" in call for call in host.calls)


def test_unified_images_are_rebuilt_and_verified() -> None:
    host = machine("uki")
    converge_arguments(host, ISOLATE)
    made = [call for call in host.calls if call.startswith("kernel-install")]
    assert made == [f"kernel-install add {release} /boot/vmlinuz-{release}" for release in ("6.12.1", "6.12.9")]
    host.put(f"/efi/EFI/Linux/{MACHINE}-6.12.1.efi", "MZ\nroot=UUID=5b0c ro quiet")
    assert converge_arguments(host, ISOLATE).changed
    assert all(has(line, WANTED) for line in entries(host))


@pytest.mark.parametrize(
    ("tool", "calls"),
    [
        ("mkinitcpio", ["mkinitcpio -P"]),
        (
            "dracut",
            [
                f"dracut --force --uefi --kver {release} --kernel-cmdline root=UUID=5b0c ro quiet {WANTED}"
                for release in ("6.12.1", "6.12.9")
            ],
        ),
    ],
)
def test_a_unified_image_rebuild_stays_pending_until_it_succeeds(tool: str, calls: list[str]) -> None:
    """Without bootctl an image cannot be inspected, so only the follow-up tracks the rebuild."""
    host = machine("uki")
    for program in ("kernel-install", "bootctl"):
        del host.programs[program]
    host.programs[tool] = lambda _host, _argv: Answer(1, "", "no space left")
    assert converge_arguments(host, ISOLATE).failure is not None
    host.programs[tool] = lambda _host, _argv: Answer(0, "")
    host.calls.clear()
    assert converge_arguments(host, ISOLATE).failure is None
    assert [call for call in host.calls if call.startswith(tool)] == calls
    assert converge_arguments(host, ISOLATE).steps == ()


def test_proxmox_refreshes_partitions_that_are_not_mounted() -> None:
    host = machine("systemd-boot")
    for path in [path for path in host.files if path.startswith("/efi/")]:
        del host.files[path]
    host.put("/etc/kernel/proxmox-boot-uuids", "AAAA-BBBB\n")
    host.put("/etc/kernel/cmdline", "root=ZFS=rpool/ROOT/pve-1 boot=zfs\n")
    host.programs["proxmox-boot-tool"] = lambda _host, _argv: Answer(0, "")
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.failure is None
    assert host.text("/etc/kernel/cmdline") == f"root=ZFS=rpool/ROOT/pve-1 boot=zfs {WANTED}\n"
    assert [call for call in host.calls if "proxmox" in call] == ["proxmox-boot-tool refresh"]
    assert converge_arguments(host, ISOLATE).steps == ()


def test_systemd_boot_without_a_mounted_partition_fails_the_step_group() -> None:
    host = machine("systemd-boot")
    for path in [path for path in host.files if path.startswith("/efi/")]:
        del host.files[path]
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "is the EFI system partition mounted?" in outcome.failure.message


def test_ostree_is_one_call_and_keeps_consoles() -> None:
    host = machine("ostree")
    converge_arguments(host, ISOLATE)
    calls = [call for call in host.calls if call.startswith("rpm-ostree")]
    assert calls == ["rpm-ostree kargs " + " ".join(f"--append={word}" for word in WANTED.split())]
    converge_arguments(host, {"isolate": "6-7"})
    assert host.calls.count(next(call for call in host.calls if "--delete=" in call)) == 1
    assert "console=tty0 console=ttyS0" in next_line(host)


# -- no loader


def test_a_missing_loader_is_a_retryable_failure() -> None:
    host = machine("grub")
    del host.programs["update-grub"]
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.failure is not None
    assert outcome.failure.reason == "StepFailed"
    assert outcome.failure.retryable is True
    assert outcome.state == "progressing"
    assert "none of update-grub, grubby, grub2-mkconfig and grub-mkconfig is installed" in outcome.failure.message
    assert not outcome.changed
    assert outcome.pending == ()  # no boot would bring the isolation
    assert set(tree(host)) == set(tree(machine("grub")))
    assert host.text(RECORD) is None


def test_without_a_loader_there_is_nothing_to_remove() -> None:
    host = FakeHost({"/proc/cmdline": "root=/dev/vda\n"})
    assert converge_arguments(host, None).state == "converged"
    assert converge_arguments(host, {"isolate": ""}).state == "converged"


# -- what a tool reports is read back

TOOLS = {
    "grub": "update-grub",
    "suse": "grub2-mkconfig",
    "grubby": "grubby",
    "uki": "kernel-install",
    "ostree": "rpm-ostree",
}


@pytest.mark.parametrize("loader", TOOLS)
@pytest.mark.parametrize("settings", [None, {"isolate": ""}, {"isolate": "6-7"}])
def test_a_tool_that_removes_nothing_is_detected(loader: str, settings: dict[str, Any] | None) -> None:
    host = machine(loader)
    converge_arguments(host, ISOLATE)
    real = host.programs[TOOLS[loader]]

    def idle(host: FakeHost, argv: tuple[str, ...]) -> Answer:
        return real(host, argv) if argv[1:] in (("--info=ALL",), ("--help",), ("kargs",)) else Answer(0, "")

    host.programs[TOOLS[loader]] = idle
    for _pass in range(2):
        outcome = converge_arguments(host, settings)
        assert outcome.failure is not None
        assert "succeeded but had no effect" in outcome.failure.message
        assert all(has(line, WANTED) for line in entries(host))
    host.programs[TOOLS[loader]] = real
    assert converge_arguments(host, settings).failure is None
    assert not any("4-5" in line for line in entries(host)), entries(host)
    assert converge_arguments(host, settings).steps == ()


@pytest.mark.parametrize("loader", ["grub", "suse"])
@pytest.mark.parametrize("variable", ["GRUB_CMDLINE_LINUX", "GRUB_CMDLINE_LINUX_DEFAULT"])
def test_an_argument_that_the_administrator_also_sets_stays_and_converges(loader: str, variable: str) -> None:
    host = machine(loader)
    host.files.pop("/etc/default/grub.d/50-cloudimg-settings.cfg", None)  # it sets the default anew
    losing = "nohz_full" if variable.endswith("DEFAULT") else "rcu_nocbs"  # the first and the last value count
    text = (host.text("/etc/default/grub") or "") + f"{variable}='quiet {losing}=4-5'\n"
    host.put("/etc/default/grub", text)
    generate = {"grub": ("update-grub",), "suse": ("grub2-mkconfig", "-o", "/boot/grub2/grub.cfg")}[loader]
    host.programs[generate[0]](host, generate)
    before = tree(host)
    for settings in (ISOLATE, {"isolate": "6-7"}, None):
        outcome = converge_arguments(host, settings)
        assert outcome.failure is None, outcome.failure
        assert converge_arguments(host, settings).steps == ()
    assert tree(host) == before


# -- ownership of arguments


@pytest.mark.parametrize("loader", ["systemd-boot", "uki"])
def test_arguments_of_a_removed_unit_are_not_copied_from_the_running_kernel(loader: str) -> None:
    host = machine(loader)
    host.files.pop("/etc/kernel/cmdline", None)
    before = tree(host)
    converge_arguments(host, ISOLATE)
    reboot(host)
    gone = converge_arguments(host, None)
    assert gone.failure is None, gone.failure
    assert entries(host) == ["root=UUID=5b0c ro quiet"] * 2
    converge_arguments(host, {}, IOMMU)
    assert host.text("/etc/kernel/cmdline") == f"root=UUID=5b0c ro quiet {AMD}\n"
    assert entries(host) == [f"root=UUID=5b0c ro quiet {AMD}"] * 2
    assert converge_arguments(host, None, IOMMU).failure is None
    disk = ("/etc/", "/boot/", "/efi/")
    assert {path: text for path, text in tree(host).items() if path.startswith(disk)} == {
        path: text for path, text in before.items() if path.startswith(disk)
    }


def everywhere(host: FakeHost, word: str) -> None:
    """Add an argument to every boot entry, and nowhere else, as an administrator would before a reboot."""
    for path in list(host.files):
        text = host.text(path) or ""
        if "/entries/" in path and "root=UUID=5b0c" in text:
            host.put(path, text.replace("root=UUID=5b0c ro", f"root=UUID=5b0c ro {word}"))
    reboot(host)


@pytest.mark.parametrize("loader", ["systemd-boot", "grubby"])
def test_an_argument_that_every_entry_already_had_survives_removal(loader: str) -> None:
    host = machine(loader)
    everywhere(host, "amd_iommu=on")
    before = entries(host)
    files = set(tree(host))
    assert all(has(line, "amd_iommu=on") for line in before)
    assert converge_arguments(host, {}, IOMMU).failure is None
    assert all({"amd_iommu=on", "iommu=pt"} <= set(line.split()) for line in entries(host))
    assert json.loads(host.text("/var/lib/bcd-hostconfig/bootargs/iommu") or "")["owned"] == ["iommu=pt"]
    assert converge_arguments(host, {}, IOMMU).steps == ()
    assert converge_arguments(host, None, IOMMU).failure is None
    assert entries(host) == before
    assert set(tree(host)) == files


@pytest.mark.parametrize("loader", ["systemd-boot", "grubby"])
def test_an_argument_that_only_one_entry_had_becomes_managed(loader: str) -> None:
    """Ownership is per argument, not per entry, so it is removed from this entry too."""
    host = machine(loader)
    path = next(path for path in host.files if path.endswith("6.12.1.conf"))
    host.put(path, (host.text(path) or "").replace(" ro ", " ro iommu=pt "))
    converge_arguments(host, {}, IOMMU)
    assert json.loads(host.text("/var/lib/bcd-hostconfig/bootargs/iommu") or "")["owned"] == AMD.split()
    converge_arguments(host, None, IOMMU)
    assert not any("iommu" in line for line in entries(host))


# -- /etc/default/grub is a shell file


@pytest.mark.parametrize(
    "text",
    [
        'GRUB_CMDLINE_LINUX="$(printf "a b")"\n',
        'GRUB_CMDLINE_LINUX="`echo a` b"\n',
        "GRUB_CMDLINE_LINUX=`echo a b`\n",
        "GRUB_CMDLINE_LINUX=$(echo a b)\n",
        'X=1\nGRUB_CMDLINE_LINUX="${X:-"a b"} c"\n',
        'X=a\nGRUB_CMDLINE_LINUX="$X ${X} b"\n',
        'GRUB_CMDLINE_LINUX=quiet" splash"\n',
        "GRUB_CMDLINE_LINUX=quiet' splash'\n",
        "GRUB_CMDLINE_LINUX='a'\\''b'\n",
        "GRUB_CMDLINE_LINUX=quiet\\ splash\n",
        'GRUB_CMDLINE_LINUX="quiet"#x\n',
        'GRUB_CMDLINE_LINUX="a\\\n b"\n',
        'GRUB_CMDLINE_LINUX="quiet" # it\'s "ours"\n',
        "GRUB_CMDLINE_LINUX='dyndbg=\"file a\"'\n",
        'GRUB_CMDLINE_LINUX=""\nGRUB_CMDLINE_LINUX+=" x"\n',
        'GRUB_CMDLINE_LINUX=a\nGRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX x"\n',
        'if true; then GRUB_CMDLINE_LINUX="x"; fi\n',
        'GRUB_CMDLINE_LINUX="a"\nif true; then\n  GRUB_CMDLINE_LINUX="x"\nfi\n',
        "export GRUB_CMDLINE_LINUX=a\n",
        'GRUB_CMDLINE_LINUX="a"; export GRUB_CMDLINE_LINUX\n',
        '#GRUB_CMDLINE_LINUX="c"\nGRUB_TIMEOUT=5\n',
        'GRUB_CMDLINE_LINUX="a"\n# GRUB_CMDLINE_LINUX="c"\n',
        "GRUB_CMDLINE_LINUX=console=ttyS0,115200n8\n",
        "GRUB_CMDLINE_LINUX=\nGRUB_TIMEOUT=5\n",
        "",
    ],
)
def test_the_shell_reads_the_old_value_followed_by_the_new_arguments(text: str) -> None:
    """bash reads the result. The second edit changes the arguments, and the third restores the file."""

    def said(script: str) -> str:
        script += 'printf "[%s]" "$GRUB_CMDLINE_LINUX"'
        done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=True)
        assert done.stderr == ""
        return done.stdout[1:-1]

    one, two = (("isolcpus=1",),), (("isolcpus=2",), ("nohz_full=2",))
    first = with_arguments(text, (), one)
    assert said(first).split() == [*said(text).split(), "isolcpus=1"]
    assert with_arguments(first, (), one) == first
    second = with_arguments(first, one, two)
    assert said(second).split() == [*said(text).split(), "isolcpus=2", "nohz_full=2"]
    back = with_arguments(second, two, ())
    assert said(back) == said(text)
    quoted = {"=console=ttyS0,115200n8\n": '="console=ttyS0,115200n8"\n', "LINUX=\n": 'LINUX=""\n'}  # quotes stay
    for bare, as_edited in quoted.items():
        text = text.replace(bare, as_edited)
    assert back == text


def test_an_uneditable_value_is_appended_to() -> None:
    host = machine("suse")
    text = 'GRUB_CMDLINE_LINUX="quiet"\nif true; then\n  GRUB_CMDLINE_LINUX="audit=1"\nfi\n'
    host.put("/etc/default/grub", text)
    converge_arguments(host, ISOLATE)
    added = f'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX {WANTED}" # added by bettercompute.bcd\n'
    assert host.text("/etc/default/grub") == text + added
    assert converge_arguments(host, None).failure is None
    assert host.text("/etc/default/grub") == text


# -- records


@pytest.mark.parametrize(
    "damage",
    [
        {"arguments": None},
        {"arguments": "isolcpus=1"},
        {"owned": 7},
        {"owned": [["isolcpus=1"]]},
        {"boot_id": None},
        {"created": []},
        {"version": 0},
    ],
)
@pytest.mark.parametrize("settings", [ISOLATE, None])
def test_a_damaged_record_is_reported_and_kept(damage: dict[str, Any], settings: dict[str, Any] | None) -> None:
    host = machine("grub")
    converge_arguments(host, ISOLATE)
    record = json.dumps({**json.loads(host.text(RECORD) or ""), **damage})
    host.put(RECORD, record)
    outcome = converge_arguments(host, settings)
    assert outcome.failure is not None
    assert outcome.failure.message == f"{RECORD} is not a valid state file of version 1. Inspect it, then move it away."
    assert host.text(RECORD) == record
    assert converge_arguments(host, {}, IOMMU).failure is None  # the other unit's own record is sound


# -- another loader than before


@pytest.mark.parametrize("loader", [name for name in LOADERS if name != "grub"])
@pytest.mark.parametrize("settings", [ISOLATE, None])
@pytest.mark.parametrize("check", [True, False])
def test_the_drop_in_is_removed_when_the_loader_changes(
    loader: str, settings: dict[str, Any] | None, check: bool
) -> None:
    """The machine was set up under update-grub; since then it boots by another loader, and the drop-in is left."""
    host = machine(loader)
    before = tree(host)
    old = machine("grub")
    converge_arguments(old, ISOLATE)
    for path in (DROP_IN, RECORD):
        host.put(path, old.text(path) or "")
    predicted = converge_arguments(host, settings, check=True)
    assert f"Remove {DROP_IN} (the host now boots with {NAMES[loader]})" in lines(predicted)
    if check:
        assert host.text(DROP_IN) is not None
        return
    outcome = converge_arguments(host, settings)
    assert lines(outcome) == lines(predicted)
    assert outcome.failure is None
    assert host.text(DROP_IN) is None
    assert all(has(line, WANTED) == (settings is not None) for line in entries(host))
    assert converge_arguments(host, settings).steps == ()
    converge_arguments(host, None)
    assert tree(host) == before


def test_an_unrecorded_drop_in_is_removed() -> None:
    host = machine("systemd-boot")
    before = tree(host)
    host.put("/etc/default/grub.d/90-bcd-iommu.cfg", HEADER + f'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX {AMD}"\n')
    assert converge_arguments(host, None, IOMMU).changed
    assert tree(host) == before


@pytest.mark.parametrize("first", [CPU, IOMMU])
@pytest.mark.parametrize("loader", ["systemd-boot", "uki"])
def test_a_shared_file_is_removed_with_the_last_unit(loader: str, first: Unit) -> None:
    """One unit adds arguments to the file; those of the other were already in every entry."""
    host = machine(loader)
    host.files.pop("/etc/kernel/cmdline", None)
    everywhere(host, "amd_iommu=on")
    if loader == "uki":
        host.put("/proc/cmdline", "root=UUID=5b0c ro amd_iommu=on quiet\n")
        for release in ("6.12.1", "6.12.9"):
            host.programs["kernel-install"](host, ("kernel-install", "add", release, f"/boot/vmlinuz-{release}"))
    before = tree(host)
    wanted = {CPU.name: ISOLATE, IOMMU.name: {"passthrough": False}}
    units = [first, *(unit for unit in (CPU, IOMMU) if unit != first)]
    for unit in units:
        assert converge_arguments(host, wanted[unit.name], unit).failure is None
    left, kept = units
    converge_arguments(host, None, left)
    assert converge_arguments(host, wanted[kept.name], kept).steps == ()
    assert host.text("/etc/kernel/cmdline") is not None
    assert converge_arguments(host, None, kept).failure is None
    assert tree(host) == before
