# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot arguments beside the quirks of grubby, rpm-ostree, the UKI generators and /etc/default/grub."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.arguments import ensure_arguments
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.probe import probe_boot
from tests.sim.bls import sourced
from tests.unit.fakes.boot_machines import MACHINE, SECOND, entries, grubby, machine, next_line
from tests.unit.system.boot.test_arguments import ISOLATE, WANTED, converge_arguments, has

DEFAULT, CMDLINE = "/etc/default/grub", "/etc/kernel/cmdline"


@pytest.mark.parametrize("old", [False, True], ids=["rhel-9", "rhel-8.2"])
@pytest.mark.parametrize(
    "text",
    [
        'GRUB_CMDLINE_LINUX="crashkernel=1G"\nGRUB_CMDLINE_LINUX_DEFAULT="console=ttyS0 selinux=1"\n',
        'GRUB_CMDLINE_LINUX_DEFAULT="console=ttyS0"\n',
        'GRUB_CMDLINE_LINUX=""\n',
        "GRUB_TIMEOUT=5\n",
        "export GRUB_CMDLINE_LINUX='audit=1'\n",
        'GRUB_CMDLINE_LINUX="audit=1"\nif false; then\nGRUB_CMDLINE_LINUX="quiet"\nfi\n',
        'case a in\nb)\nGRUB_CMDLINE_LINUX="quiet"\n;;\nesac\n',
        'GRUB_CMDLINE_LINUX="quiet"\nunset GRUB_CMDLINE_LINUX\n',
    ],
)
def test_grubby_hosts_keep_their_defaults_and_give_the_arguments_to_the_next_kernel(text, old):
    host = machine("grubby")
    host.programs["grubby"] = partial(grubby, old=old)
    host.put(DEFAULT, text)
    linux, default = sourced(text)
    assert converge_arguments(host, ISOLATE).failure is None
    after = sourced(host.text(DEFAULT))
    assert after[0].split() == [*linux.split(), *WANTED.split()]
    assert after[1] == default
    assert all(has(line, WANTED) for line in entries(host))
    assert converge_arguments(host, ISOLATE).steps == ()
    assert converge_arguments(host, None).failure is None
    assert host.text(DEFAULT) == text


def test_a_linked_defaults_file_is_reported_and_left_alone():
    host = machine("grubby")
    host.links[DEFAULT] = "/etc/sysconfig/grub"
    del host.files[DEFAULT]
    outcome = converge_arguments(host, ISOLATE)
    assert outcome.failure is None
    assert host.links[DEFAULT] == "/etc/sysconfig/grub"
    assert any(f"{DEFAULT} is not a regular file" in note for note in outcome.notes)


def test_etc_kernel_cmdline_is_never_left_older_than_etc_default_grub():
    """RHEL's kernel-install would regenerate it, and lose the arguments that only it has."""
    host = machine("grubby")
    defaults = host.text(DEFAULT)
    for _unused in range(2):  # the second time only /etc/default/grub differs
        host.put(DEFAULT, defaults)
        host.calls.clear()
        assert converge_arguments(host, ISOLATE).failure is None
        assert [call for call in host.calls if "/etc/" in call] == [f"write {DEFAULT}", f"write {CMDLINE}"]


@pytest.mark.parametrize("loader", ["suse", "grubby"])
@pytest.mark.parametrize("prefix", ["", "export "])
def test_a_later_assignment_neither_repeats_nor_hides_managed_arguments(loader, prefix):
    host = machine(loader)
    original, later = host.text(DEFAULT), f'{prefix}GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX audit=1"\n'
    converge_arguments(host, ISOLATE)
    host.put(DEFAULT, host.text(DEFAULT) + later)
    assert converge_arguments(host, ISOLATE).steps == ()
    converge_arguments(host, {"isolate": "6-7"})
    assert "4-5" not in host.text(DEFAULT)
    converge_arguments(host, None)
    assert host.text(DEFAULT) == original + later


@pytest.mark.parametrize("loader", ["grubby", "ostree"])
@pytest.mark.parametrize(
    "others",
    [
        "",
        "hugepagesz=2M hugepages=4",
        "hugepages=4 hugepagesz=2M",
        "hugepagesz=16G hugepages=4 default_hugepagesz=2M hugepages=8",
    ],
)
def test_every_page_count_stays_with_its_size(loader, others):
    host = machine(loader)
    for path in [path for path in host.files if "/loader/entries/" in path]:
        host.put(path, host.text(path).replace(" ro ", f" ro {others} "))
    for wanted in ("hugepagesz=1G hugepages=4", "hugepagesz=1G hugepages=8", ""):
        todo = PlanBuilder()
        ensure_arguments(
            todo, "hugepages", tuple(wanted.split()), probe_boot(host, "hugepages"), History(boot_id="first-boot")
        )
        for step in todo.plan().steps:
            host.apply(step)
        assert [word for word in next_line(host).split() if "hugepage" in word] == f"{others} {wanted}".split()


@pytest.mark.parametrize(
    ("tool", "name"),
    [
        ("kernel-install", f"{MACHINE}-{SECOND}.efi"),
        ("kernel-install", f"debian-{SECOND}.efi"),
        ("dracut", f"linux-{SECOND}-{MACHINE}-rolling.efi"),
        ("mkinitcpio", "arch-linux.efi"),
    ],
)
def test_only_the_images_that_the_tool_rebuilds_are_checked(tool, name):
    host = machine("uki")
    for path in [path for path in host.files if path.endswith(".efi")]:
        del host.files[path]
    image, outdated = f"/efi/EFI/Linux/{name}", "MZ\nroot=/dev/sdb1"
    host.put("/etc/os-release", "ID=debian\n")
    host.put("/etc/mkinitcpio.d/linux.preset", f'default_uki="{image}"\n#fallback_uki="/efi/EFI/Linux/rescue.efi"\n')
    for other in ("rescue.efi", f"linux-{SECOND}-{'f' * 32}.efi", f"{'f' * 32}-{SECOND}.efi"):
        host.put(f"/efi/EFI/Linux/{other}", outdated)

    def rebuild(host, _argv):
        host.put(image, "MZ\n" + host.text(CMDLINE).strip())
        return Answer(0, "")

    del host.programs["kernel-install"]
    host.programs[tool] = rebuild
    for _unused in range(2):  # the second time only the image differs
        host.put(image, outdated)
        assert converge_arguments(host, ISOLATE).failure is None
        assert has(host.text(image), WANTED)
        assert converge_arguments(host, ISOLATE).steps == ()
