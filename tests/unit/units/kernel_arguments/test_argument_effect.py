# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot arguments beside those of the site and of other units."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes import boot_machines, promises
from tests.unit.fakes.boot_machines import machine, next_line, reboot
from tests.unit.units.kernel_arguments.test_kernel_arguments import (
    UNIT,
    boot_files,
    booted,
    converge_arguments,
    every_loader,
    in_place,
    waits,
    with_administrators,
)

OFF, AUTO = "mitigations=off", "mitigations=auto"


def image(argument, name="50-cloudimg-settings", variable="GRUB_CMDLINE_LINUX_DEFAULT"):
    host = machine("grub")
    host.put(f"/etc/default/grub.d/{name}.cfg", f'{variable}="${variable} {argument}"\n')
    boot_machines.update_grub(host, ())
    reboot(host, "image")
    return host


@pytest.mark.parametrize(
    ("ours", "site"),
    [
        (OFF, (AUTO,)),
        ("crashkernel=1G", ("crashkernel=512M-:192M", "kdump-tools")),
        ("site.x=1", ("site.x=0", "99-site", "GRUB_CMDLINE_LINUX")),
        ("pci=realloc=off", ("pci=noaer,realloc=on",)),
    ],
)
def test_the_argument_follows_the_images_value(ours, site):
    host = image(*site)
    before = boot_files(host)
    assert waits(promises.check_is_truthful(UNIT, lambda: image(*site), {"arguments": [ours]}))
    converge_arguments(host, [ours])
    assert booted(host, (ours, site[0]))[-2:] == [site[0], ours]
    reboot(host)
    assert converge_arguments(host, [ours]).state == "converged"
    promises.second_pass_is_quiet(UNIT, host, {"arguments": [ours]})
    assert waits(converge_arguments(host, None))
    assert boot_files(host) == before


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["mitigations=auto,nosmt"], None])
def test_a_repeated_argument_is_changed_and_removed(arguments):
    def applied():
        host = image(AUTO)
        converge_arguments(host, [OFF])
        host.calls.clear()
        return host

    settings = arguments and {"arguments": arguments}
    promises.check_is_truthful(UNIT, applied, settings)
    promises.a_kill_loses_nothing(UNIT, applied, settings, next_line)


def test_a_kernel_that_booted_with_the_images_value_last_needs_a_reboot():
    host = image(AUTO)
    reboot(host, line=f"BOOT_IMAGE=/vmlinuz {OFF} {AUTO}")
    assert [wait.ineffective for wait in converge_arguments(host, [OFF]).pending] == [False]
    reboot(host, "third", line=f"BOOT_IMAGE=/vmlinuz {OFF} {AUTO}")
    assert [wait.ineffective for wait in converge_arguments(host, [OFF]).pending] == [True]


def test_a_value_that_still_wins_fails_the_unit_until_it_is_removed():
    host = machine("suse")
    regenerate = ("grub2-mkconfig", "-o", "/boot/grub2/grub.cfg")
    host.put("/etc/default/grub", f'GRUB_CMDLINE_LINUX_DEFAULT="quiet {AUTO}"\n')
    host.ask(regenerate)
    for check in (True, False):
        outcome = promises.converge_unit(UNIT, host, {"arguments": [OFF]}, check=check)
        assert f"Remove {AUTO} from /etc/default/grub, and run {' '.join(regenerate)}" in outcome.failure.message
        assert outcome.pending == ()
    host.put("/etc/default/grub", host.text("/etc/default/grub").replace(AUTO, ""))
    host.ask(regenerate)
    assert waits(converge_arguments(host, [OFF]))


@in_place
def test_a_later_value_of_an_unknown_name_fails_without_advice_to_remove_it(loader):
    host = with_administrators(loader, ["site.x=1", "site.x=2"])
    message = converge_arguments(host, ["site.x=1"]).failure.message
    assert "list both" in message
    assert "remove" not in message.lower()
    assert converge_arguments(host, ["site.x=1", "site.x=2"]).state == "converged"


@every_loader
def test_a_volume_is_added_beside_the_root_volume(loader):
    site = ["rd.lvm.lv=rl/root", "site.x=1", "crashkernel=72M,low", "intel_iommu=sm_on"]
    host = with_administrators(loader, site)
    outcome = converge_arguments(host, ["rd.lvm.lv=rl/data", "site.x=2", "crashkernel=2G,high", "intel_iommu=on"])
    assert waits(outcome)
    assert outcome.notes == ()
    converge_arguments(host, None)
    assert sorted(booted(host, site)) == sorted(site)


@pytest.mark.parametrize("loader", ["grubby", "systemd-boot"])
def test_the_sites_argument_outlives_the_unit_although_an_older_entry_lacked_it(loader):
    host = with_administrators(loader, [OFF])
    [older] = [path for path in host.files if path.endswith(f"{boot_machines.FIRST}.conf")]
    host.put(older, host.text(older).replace(f" {OFF}", ""))
    converge_arguments(host, [OFF])
    converge_arguments(host, None)
    assert OFF in next_line(host)


@pytest.mark.parametrize(
    ("unit", "settings", "site", "ours"),
    [("iommu", {}, "iommu.passthrough=0", "iommu=pt"), ("cpu", {"isolate": "2-3"}, "rcu_nocbs=7", "rcu_nocbs=2-3")],
)
def test_the_arguments_of_other_units_follow_the_images_too(unit, settings, site, ours):
    host = image(site)
    assert waits(promises.converge_unit(registry.unit(unit), host, settings))
    assert next_line(host).endswith(f"{site} {ours}")


@every_loader
@pytest.mark.parametrize(
    ("unit", "settings", "site"), [("iommu", {}, "amd_iommu=off"), ("cpu", {"isolate": "2-3"}, "isolcpus=7")]
)
def test_an_earlier_argument_that_wins_fails_the_unit_without_a_reboot(loader, unit, settings, site):
    outcome = promises.converge_unit(registry.unit(unit), with_administrators(loader, [site]), settings)
    assert f"Remove {site}" in outcome.failure.message
    assert outcome.pending == ()


def test_another_spelling_of_the_same_cpus_is_no_conflict():
    assert waits(
        promises.converge_unit(registry.unit("cpu"), with_administrators("grub", ["isolcpus=2,3"]), {"isolate": "2-3"})
    )


@pytest.mark.parametrize(
    ("line", "unit", "settings", "conflicts"),
    [
        ("iommu=off", "iommu", {}, True),
        ("amd-iommu=off", "iommu", {}, True),
        ("iommu=nopt", "iommu", {}, True),
        ("iommu=nopt intel_iommu=sm_on", "iommu", {"passthrough": False}, False),
        ("intel_iommu=off", "vfio", {}, True),
        ("vfio-pci.ids=10de:2330", "vfio", {}, True),
        ("vfio-pci.ids=15b3:101e", "vfio", {}, False),
        ("default_hugepagesz=1G transparent_hugepage=never", "hugepages", {"pages1g": 4}, False),
        ("default_hugepagesz=1G", "sysctl", {"vm.nr_hugepages": 512}, True),
        ("hugepagesz=1G hugepages=4 hugepagesz=2M hugepages=4", "hugepages", {"pages1g": 2}, True),
        ("transparent_hugepage=never", "hugepages", {"transparent": "always"}, True),
        ("nohz_full=2", "cpu", {"isolate": "3"}, True),
        ("nohz_full=2", "cpu", {"governor": "performance"}, False),
        ("cpufreq.default_governor=powersave", "cpu", {"governor": "performance"}, True),
        ("module_blacklist=a,vhost_net", "kernel-modules", {"load": ["vhost-net"]}, True),
        ("modules_load=tun", "kernel-modules", {"blacklist": ["tun"]}, True),
        ("modprobe.blacklist=nouveau", "nvidia-driver", {}, False),
        ("module_blacklist=nvidia", "nvidia-driver", {}, True),
    ],
)
def test_only_a_conflict_with_an_applied_unit_is_refused(line, unit, settings, conflicts):
    assert waits(converge_arguments(machine("systemd-boot"), line.split()))
    host = machine("systemd-boot")
    StateFiles(host).apply(unit, settings)
    outcome = converge_arguments(host, line.split())
    if conflicts:
        assert outcome.failure.reason == "Refused"
        assert f"conflicts with the unit {unit}" in outcome.failure.message
    else:
        assert waits(outcome)


def test_a_new_default_page_size_does_not_multiply_the_sites_pages():
    assert converge_arguments(image("hugepages=1024"), ["default_hugepagesz=1G"]).failure.reason == "Refused"
    assert waits(converge_arguments(image("hugepagesz=2M hugepages=1024"), ["default_hugepagesz=1G"]))
