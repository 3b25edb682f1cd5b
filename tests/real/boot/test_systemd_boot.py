# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot arguments on systemd-boot entries and unified kernel images (UKIs)."""

from __future__ import annotations

import json

import pytest

from tests.real.boot.hosts import InMemory, Simulated
from tests.unit.fakes.boot_machines import FIRST, MACHINE, SECOND, VARIABLE

BASE = ["root=UUID=5b0c", "ro", "quiet"]
IOMMU = ["amd_iommu=on", "iommu=pt"]
NEXT = "6.13.0"


def set_efi_variable(host, name, text):
    content = "\x06\0\0\0" + f"{text}\0".encode("utf-16-le").decode("ascii")
    host.write(VARIABLE.format(name), content)


def install_kernel(host, release):
    """Do what a kernel package does. Any EFI program serves as the kernel image."""
    host.shell(
        """
        mkdir -p /lib/modules/$1
        cp /usr/lib/systemd/boot/efi/systemd-boot*.efi /boot/vmlinuz-$1
        echo initrd of $1 >/boot/initrd.img-$1
        kernel-install add $1 /boot/vmlinuz-$1
        """,
        release,
    )


def prepare(host, layout):
    for program in ("bootctl", "kernel-install"):
        relaxed = "SYSTEMD_RELAX_ESP_CHECKS=1 SYSTEMD_ESP_PATH=/efi"
        host.install_script(f"/usr/local/sbin/{program}", f'{relaxed} exec /usr/bin/{program} "$@"')
    host.write("/efi/loader/loader.conf", "timeout 0\n")
    host.write("/proc/cmdline", " ".join(BASE) + "\n")
    host.write("/etc/kernel/cmdline", " ".join(BASE) + "\n")
    host.write("/etc/kernel/install.conf", f"layout={layout}\n" + ("uki_generator=ukify\n" if layout == "uki" else ""))
    set_efi_variable(host, "LoaderInfo", "systemd-boot 257")
    if layout == "uki":
        set_efi_variable(host, "StubInfo", "systemd-stub 257")
    install_kernel(host, SECOND)
    return host


def listed(host):
    return {entry["id"]: entry for entry in json.loads(host.run("bootctl", "list", "--json=short"))}


def arguments(host):
    """Return each entry's arguments, without the machine id that kernel-install adds by itself."""
    return {
        name: [word for word in entry["options"].split() if not word.startswith("systemd.machine_id=")]
        for name, entry in listed(host).items()
        if "options" in entry
    }


@pytest.mark.parametrize(("layout", "suffix"), [("bls", "conf"), ("uki", "efi")])
def test_arguments_reach_every_kernel_including_the_next_and_are_removed(real, layout, suffix):
    prepare(real, layout)
    predicted = real.converge("iommu", {}, check=True)
    first = real.converge("iommu", {})
    assert first.error is None
    assert first.pending == ["RebootRequired"]
    assert first.steps == predicted.steps
    install_kernel(real, NEXT)
    names = [f"{MACHINE}-{release}.{suffix}" for release in (SECOND, NEXT)]
    assert arguments(real) == dict.fromkeys(names, BASE + IOMMU)
    assert real.converge("iommu", {}).steps == []
    assert real.run("grep", "-rl", f"initrd of {SECOND}", "/efi")

    assert real.converge("iommu", None).error is None
    assert arguments(real) == dict.fromkeys(names, BASE)


@pytest.mark.matrix
def test_an_image_gets_a_bare_semicolon_and_a_new_order(real):
    prepare(real, "uki")
    wanted = ["pci=realloc=off", "pci=disable_acs_redir=1:0.0;2:0.0"]
    for listed_arguments in (wanted, wanted[::-1]):
        assert real.converge("kernel_arguments", {"arguments": ["quiet", *listed_arguments]}).error is None
        assert list(arguments(real).values()) == [BASE + listed_arguments]
    assert real.converge("kernel_arguments", None).error is None
    assert list(arguments(real).values()) == [BASE]


@pytest.mark.matrix
@pytest.mark.parametrize("layout", ["bls", "uki"])
def test_a_missing_cmdline_file_is_created_for_the_next_kernel(real, layout):
    prepare(real, layout)
    real.run("rm", "/etc/kernel/cmdline")
    assert real.converge("iommu", {}).error is None
    install_kernel(real, NEXT)
    assert list(arguments(real).values()) == [BASE + IOMMU] * 2


@pytest.mark.matrix
@pytest.mark.parametrize(
    "other",
    [f"{'f' * 32}-{SECOND}.efi", f"debian-{SECOND}.efi", "rescue.efi", f"{MACHINE}-{FIRST}.efi"],
    ids=["other-machine", "other-token", "hand-made", "removed-kernel"],
)
def test_an_image_that_kernel_install_does_not_rebuild_is_ignored(real, other):
    prepare(real, "uki")
    real.run("cp", f"/efi/EFI/Linux/{MACHINE}-{SECOND}.efi", f"/efi/EFI/Linux/{other}")
    assert real.converge("iommu", {}).error is None
    assert arguments(real) == {f"{MACHINE}-{SECOND}.efi": BASE + IOMMU, other: BASE}
    assert real.converge("iommu", {}).steps == []


@pytest.mark.matrix
def test_an_outdated_image_is_found_under_an_entry_token_and_a_boot_counter(real):
    real.write("/etc/kernel/entry-token", "site\n")
    real.write("/etc/kernel/tries", "3\n")
    prepare(real, "uki")
    image = f"/efi/EFI/Linux/site-{SECOND}+3.efi"
    real.run("cp", image, "/root/outdated.efi")
    real.converge("iommu", {})
    real.run("cp", "/root/outdated.efi", image)
    assert real.converge("iommu", {}).error is None
    assert list(arguments(real).values()) == [BASE + IOMMU]


@pytest.fixture(params=["real", "in-memory", "simulated"])
def uki_host(request, tmp_path):
    if request.param == "real":
        return prepare(request.getfixturevalue("real"), "uki")
    return InMemory("uki") if request.param == "in-memory" else Simulated(tmp_path / "host", "uki")


def test_contract_bootctl_lists_an_image_by_file_name_without_a_machine_id(uki_host):
    host = uki_host
    add = ("kernel-install", "add", host.release, f"/boot/vmlinuz-{host.release}")
    host.write("/etc/kernel/cmdline", "root=/dev/vda1\n  first=1\n")
    host.run(*add)
    host.write("/etc/kernel/cmdline", "root=/dev/vda2\n")
    host.write("/etc/kernel/entry-token", "site\n")
    host.run(*add)

    entries = listed(host)
    for token, options in ((host.machine_id, "root=/dev/vda1 first=1"), ("site", "root=/dev/vda2")):
        name = f"{token}-{host.release}.efi"
        entry = entries[name]
        assert entry["type"] == "type2"
        assert entry["path"] == f"/efi/EFI/Linux/{name}"
        assert arguments(host)[name] == options.split()
        assert "machineId" not in entry
