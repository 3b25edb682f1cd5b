# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel-arguments unit on every boot loader."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose, propose
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.kernel_arguments.unit import UNIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import normalize_settings
from tests.unit.fakes import boot_machines, promises
from tests.unit.fakes.boot_machines import LOADERS, entries, machine, next_line, reboot

ACS = "pci=disable_acs_redir=0000:17:00.0;0000:65:00.0/01.0"
WANTED = ["pci=realloc=off", "tsc=reliable", ACS, "8250.nr_uarts=4", "tun.dyndbg=+p"]
TTY, SERIAL = "console=tty5", "console=ttyS5,115200"
every_loader = pytest.mark.parametrize("loader", LOADERS)
in_place = pytest.mark.parametrize("loader", LOADERS[1:])  # update-grub has a drop-in


def converge_arguments(host, arguments):
    return promises.converge_unit(UNIT, host, None if arguments is None else {"arguments": arguments})


def waits(outcome):
    assert outcome.failure is None, outcome.failure
    return [wait.message for wait in outcome.pending if wait.reason == "RebootRequired"]


def booted(host, among):
    return [word for word in next_line(host).split() if word in among]


def boot_files(host):
    return {path: file.text for path, file in host.files.items() if path.startswith(("/etc", "/boot", "/efi"))}


def with_administrators(loader, arguments):
    """Return a host that booted with these arguments, which bcd has no record of."""
    host = machine(loader)
    if loader == "grub":
        host.put("/etc/default/grub", f'GRUB_CMDLINE_LINUX="{" ".join(arguments)}"\n'.replace(";", r"\;"))
        boot_machines.update_grub(host, ())
    else:
        converge_arguments(host, arguments)
        host.files = {path: file for path, file in host.files.items() if not path.startswith("/var/lib/")}
    reboot(host, "administrator")
    host.calls.clear()
    return host


@every_loader
def test_arguments_wait_for_a_reboot_and_so_does_their_removal(loader):
    host = machine(loader)
    before = boot_files(host)
    assert waits(converge_arguments(host, WANTED)) == [
        f"kernel-arguments: The next boot adds {' '.join(WANTED)}: reboot the node"
    ]
    assert waits(promises.second_pass_is_quiet(UNIT, host, {"arguments": WANTED}))
    reboot(host)
    assert booted(host, WANTED) == WANTED
    converged = converge_arguments(host, WANTED)
    assert converged.state == "converged"
    assert converged.notes == ()

    assert waits(converge_arguments(host, WANTED[1:])) == [
        "kernel-arguments: The next boot removes pci=realloc=off: reboot the node"
    ]
    assert sorted(booted(host, WANTED)) == sorted(WANTED[1:])
    assert waits(promises.second_pass_is_quiet(UNIT, host, {"arguments": WANTED[1:]}))
    assert waits(converge_arguments(host, WANTED)) == []
    assert booted(host, (WANTED[0], ACS)) == [WANTED[0], ACS]

    assert waits(converge_arguments(host, None))
    assert boot_files(host) == before
    reboot(host, "third")
    last = converge_arguments(host, None)
    assert last.state == "converged"
    assert last.changed is False


@pytest.mark.slow
@every_loader
@pytest.mark.parametrize("arguments", [[SERIAL, TTY, "tsc=reliable"], None], ids=["reorder", "remove"])
def test_check_mode_is_truthful_and_a_kill_loses_nothing(loader, arguments):
    def running():
        host = machine(loader)
        converge_arguments(host, [TTY, ACS, SERIAL])
        reboot(host)
        host.calls.clear()
        return host

    settings = arguments and {"arguments": arguments}
    assert waits(promises.check_is_truthful(UNIT, running, settings))
    promises.a_kill_loses_nothing(UNIT, running, settings, lambda host: booted(host, (TTY, SERIAL, ACS)))


@every_loader
def test_a_new_order_of_one_name_needs_a_reboot_and_of_different_names_does_not(loader):
    host = machine(loader)
    converge_arguments(host, [TTY, SERIAL, "tsc=reliable"])
    reboot(host)
    assert waits(converge_arguments(host, ["tsc=reliable", TTY, SERIAL])) == []
    assert "order" in waits(converge_arguments(host, [SERIAL, TTY, "tsc=reliable"]))[0]
    assert {line.index(SERIAL) < line.index(TTY) for line in entries(host)} == {True}
    reboot(host, "third")
    assert converge_arguments(host, [SERIAL, TTY, "tsc=reliable"]).state == "converged"


@every_loader
def test_the_administrators_argument_is_kept_and_takes_its_place_in_the_order(loader):
    host = with_administrators(loader, [SERIAL])
    before = boot_files(host)
    assert waits(converge_arguments(host, [SERIAL])) == []
    assert waits(converge_arguments(host, [TTY, SERIAL]))
    assert booted(host, (TTY, SERIAL))[-2:] == [TTY, SERIAL]
    promises.second_pass_is_quiet(UNIT, host, {"arguments": [TTY, SERIAL]})
    assert waits(converge_arguments(host, None)) == []
    assert boot_files(host) == before


@in_place
def test_the_administrators_arguments_are_not_reordered(loader):
    host = with_administrators(loader, [SERIAL, TTY])
    failure = converge_arguments(host, [TTY, SERIAL]).failure
    assert failure.reason == "Refused"
    assert "in another order" in failure.message
    assert host.calls == []


@pytest.mark.parametrize(
    "text",
    [
        f"GRUB_CMDLINE_LINUX='{SERIAL}'\n",
        f'GRUB_CMDLINE_LINUX="{SERIAL}"\nGRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX a"\n',
    ],
)
def test_the_order_holds_across_assignments(text):
    host = machine("suse")
    host.put("/etc/default/grub", text)
    converge_arguments(host, [TTY, SERIAL, ACS])
    assert booted(host, (TTY, SERIAL, ACS)) == [TTY, SERIAL, ACS]
    converge_arguments(host, None)
    assert host.text("/etc/default/grub") == text


def test_a_later_console_of_a_cloud_image_is_reported():
    [note] = converge_arguments(machine("grub"), [SERIAL]).notes
    assert f"console=ttyS0, which bcd does not manage, follows {SERIAL}" in note


def test_an_argument_that_recovery_entries_have_is_removed():
    host = machine("grub")

    def update_grub(host, argv):
        answer = boot_machines.update_grub(host, argv)
        host.put("/boot/grub/grub.cfg", host.text("/boot/grub/grub.cfg").replace(" single ", " single nomodeset "))
        return answer

    host.programs["update-grub"] = update_grub
    converge_arguments(host, ["nomodeset"])
    reboot(host)
    assert "removes nomodeset" in waits(converge_arguments(host, None))[0]


def test_a_reboot_without_effect_is_marked():
    host = machine("grub")
    converge_arguments(host, WANTED)
    reboot(host, line="ro")
    assert [wait.ineffective for wait in converge_arguments(host, WANTED).pending] == [True]


def test_a_change_of_interface_names_is_pointed_out():
    assert "the interface that ssh uses" in converge_arguments(machine("grub"), ["net.ifnames=0"]).notes[0]


def test_a_host_without_a_boot_loader_fails_without_asking_for_a_reboot():
    host = machine("grub")
    del host.programs["update-grub"]
    outcome = converge_arguments(host, WANTED)
    assert "Cannot set boot arguments" in outcome.failure.message
    assert outcome.pending == ()


@pytest.mark.parametrize(("line", "message"), [("-- single", "go to init"), ("x" * 1880, "may drop its end")])
def test_a_line_that_would_hide_the_arguments_is_refused(line, message):
    host = with_administrators("grub", [line])
    assert message in converge_arguments(host, WANTED).failure.message
    assert host.calls == []


NO_BOOT = ["root=/dev/sdb", "init=/bin/sh", "ro", "single", "systemd.unit=rescue.target", "rd.break"]
INVALID = ["a b", 'a="b c"', "a='b'", "a=$b", "a=`b`", "a=b\n", "a\nb", "a=b\\", "a=b&c", "a=*", "a=#", "a;b", "a=é"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["sysctl.kernel.core_pattern=x"], "belongs to the unit"),
        *(([word], "is refused") for word in (*NO_BOOT, "vfio-iommu-type1.allow-unsafe-interrupts=1")),
        *(([word], "Invalid argument") for word in (*INVALID, "--", "", "=a", "1", 1, None, {"a": 1}, "a=b/c=d")),
        (["console=ttyS0", "115200n8"], "quote each argument"),
        (["a", "b", "a"], "Duplicate argument a"),
        ([f"a={number}" for number in range(500)], "too long"),
        ({"a": 1}, "must be a list"),
    ],
)
def test_invalid_arguments_change_nothing(arguments, message):
    host = machine("systemd-boot")
    failure = converge_arguments(host, arguments).failure
    assert failure.reason == "Refused"
    assert message in failure.message
    assert host.calls == []


@pytest.mark.parametrize("given", [f" {SERIAL}  {ACS}\n", f'["{SERIAL}", "{ACS}"]', [f"{SERIAL} ", ACS]])
def test_text_is_not_split_at_commas(given):
    assert normalize_settings(UNIT.name, {"arguments": given}) == {"arguments": [SERIAL, ACS]}


@every_loader
def test_adopted_arguments_need_no_reboot_and_outlive_the_unit(loader):
    public = WANTED[:-1]  # the last has free text, which may be a secret
    host = with_administrators(loader, [*public, "rd.lvm.lv=vg/root", "site.token=hunter2"])
    host.put("/proc/cmdline", host.text("/proc/cmdline").strip() + " once=1 iommu=pt -- 3\n")
    settings, notes = choose(UNIT, host, propose(UNIT, host, None), None)
    assert settings == {"arguments": public}
    assert [note.partition(". ")[0] for note in notes][-2:] == ["Left out site.token", "Left out once=1"]
    assert "hunter2" not in str(notes)
    before = next_line(host)
    assert waits(converge_arguments(host, public)) == waits(converge_arguments(host, None)) == []
    assert next_line(host) == before
