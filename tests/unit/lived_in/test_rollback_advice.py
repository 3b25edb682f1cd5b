# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A patch brings a bad kernel or driver to the README's host, and its administrator follows the printed rollback."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.rollback_advice import (
    old_kernel_commands,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import patch_record
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.rollback_advice import (
    describe_rollback,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.facts import (
    BootFacts,
    Facts,
    StoredFacts,
)
from tests.gpu.fake import RELEASE
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, edit_as_advised
from tests.unit.lived_in.system_update import (
    DRIVER_UPDATES,
    MENU,
    NEW_KERNEL,
    NEXT_KERNEL,
    kernel_packages,
    prebuilt_packages,
    publish_updates,
    use_prebuilt_modules,
)
from tests.unit.lived_in.workstation import Workstation

OLD_DRIVER, NEW_DRIVER = "580.105.08", DRIVER_UPDATES[580]
UNITS = {"nvidia-driver": {"branch": "580", "hold": True}}
TIMER = {"bcd_maintenance_unattended": True}
PATCH_DAY = {"request": "2026-12", "if_needed": True}


@pytest.fixture
def host(request):
    host = Workstation()
    if getattr(request, "param", "dkms") == "prebuilt":
        use_prebuilt_modules(host)
    host.apt.offer([Deb("openssl", "1")])
    host.apt.set_up([["openssl"]])
    return host


@pytest.fixture(autouse=True)
def updates(host, admin, site):
    site.clock.now = host.unix
    site.epoch = 0
    admin.converge(UNITS)
    publish_updates(host)


def fail_patch(site, playbook="patch", **given):
    """Return the failure of a host that does not answer after its reboot."""

    def hook(name, perform):
        result = perform()
        return {"failed": True, "rebooted": True, "msg": "Timed out."} if name == "reboot" else result

    return site.run(playbook, hook=hook, **given).stats["failed"][NAME]


def follow(host, message):
    [line] = re.findall("`(.*?)`", message)
    for command in line.split(" && "):
        if command == "reboot":
            host.boot()
        else:
            program, *arguments = command.split()
            assert host.programs[program](host, (program, *arguments)).rc == 0
            host.kernels.follow_packages()


def exclusion(message):
    return {"bcd_patch_exclude": re.findall("'([^' ]+)' to bcd_patch_exclude", message)}


def choose_old_kernel_at_console(host):
    host.kernels.default = RELEASE
    host.boot()
    host.kernels.default = NEW_KERNEL


def publish_openssl(site):
    site.clock.sleep(3600)
    site.host.apt.offer([Deb("openssl", "2")])


@pytest.mark.slow
@pytest.mark.parametrize("host", ["dkms", "prebuilt"], indirect=True)
def test_it_ends_in_service_and_lasts_until_the_next_kernel(host, admin, site):
    host.machine.cards[0].cuda = f"46@{NEW_DRIVER}"
    failure = site.run("patch").stats["failed"][NAME]
    assert f"If kernel {NEW_KERNEL} is the cause, run `" in failure
    host.machine.cards[0].cuda = ""

    follow(host, failure)
    run = site.run("patch", **exclusion(failure))
    assert run.stats["proved"] == [NAME]
    assert run.stats["not_patched"] == {}
    assert host.faults() == []
    assert admin.converge(UNITS)["section"]["state"] == "CONVERGED"

    publish_openssl(site)
    assert site.run("patch", **exclusion(failure)).stats["rebooted"] == [NAME]
    assert host.kernels.running == RELEASE

    site.clock.sleep(3600)
    host.apt.offer([*kernel_packages(NEXT_KERNEL), *prebuilt_packages(NEXT_KERNEL, "580", NEW_DRIVER)])
    assert_done(site.run("patch", **exclusion(failure)))
    assert host.kernels.running == NEXT_KERNEL
    assert host.faults() == []


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("timer", [{}, TIMER], ids=["attended", "timer"])
@pytest.mark.parametrize("given", [{}, PATCH_DAY], ids=str)
def test_on_the_old_kernel_it_returns_unpatched_without_a_reboot(host, admin, site, given, timer):
    fail_patch(site, **given, **timer)
    choose_old_kernel_at_console(host)

    for _hour in range(2):
        run = site.run("patch", **given, **timer)
        assert not run.has_failed
        assert "reboot" not in run.by_host[NAME]
        assert "still the default" in run.stats["not_patched"][NAME]
    assert admin.module("host_status")["patch"]["patched_at"] is None


@pytest.mark.safeguard
@pytest.mark.parametrize(("playbook", "given"), [("patch", {}), ("reboot", {"request": "now"})])
def test_no_later_run_boots_the_bad_kernel(host, site, playbook, given):
    fail_patch(site)
    choose_old_kernel_at_console(host)
    site.run("patch")
    publish_openssl(site)

    run = site.run(playbook, **given)
    assert run.stats["reasons"] == {NAME: "NextBootBroken"}
    assert "save_unverified" not in run.by_host[NAME]

    follow(host, run.stats["failed"][NAME])
    assert site.run(playbook, **given).stats["rebooted"] == [NAME]
    assert host.kernels.running == RELEASE
    assert NAME in site.run("patch").stats["not_patched"]


@pytest.mark.slow
def test_a_kernel_that_hangs_is_given_up_with_the_advice_of_two_runs(host, site):
    assert f"choose {RELEASE} in the boot menu" in fail_patch(site)
    choose_old_kernel_at_console(host)
    [message] = site.run("patch").stats["not_patched"].values()

    follow(host, message)

    assert site.run("patch", **exclusion(message)).stats["not_patched"] == {}
    host.boot()
    assert host.kernels.running == RELEASE


@pytest.mark.slow
def test_the_override_tries_the_kernel_again(host, site):
    fail_patch(site)
    choose_old_kernel_at_console(host)
    site.run("patch")
    publish_openssl(site)

    [override] = site.run("patch").advice

    assert site.run("patch", **override).stats["rebooted"] == [NAME]
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.slow
def test_a_bad_kernel_that_stays_in_the_menu_blocks_no_other_update(host, site):
    fail_patch(site)
    host.put(MENU, f'set default="1"\n{host.text(MENU)}')  # as after grubby --set-default
    host.kernels.default = RELEASE
    host.boot()
    [message] = site.run("patch").stats["not_patched"].values()
    publish_openssl(site)

    run = site.run("patch", **exclusion(message))

    assert run.stats["rebooted"] == [NAME]
    assert run.stats["not_patched"] == {}


@pytest.mark.parametrize(
    ("tool", "old", "new", "command", "pattern"),
    [
        (
            "grubby",
            "5.14.0-503.el9.x86_64",
            "5.14.0-570.el9.x86_64",
            "grubby --set-default /boot/vmlinuz-{old}",
            "kernel*-5.14.0-570.el9*",
        ),
        (
            "grub2-mkconfig",
            "6.4.0-150600.21-default",
            "6.4.0-150600.23.7-default",
            "mv /boot/vmlinuz-{new} /boot/bad-{new} && grub2-mkconfig -o /boot/grub2/grub.cfg",
            "kernel*-6.4.0-150600.23.7*",
        ),
    ],
)
def test_an_rpm_host_gets_its_own_command_and_pattern(tool, old, new, command, pattern):
    host = FakeHost()
    host.programs[tool] = lambda _host, _argv: Answer(1, "")
    host.put("/proc/sys/kernel/osrelease", old)
    for release in (old, new):
        host.put(f"/boot/vmlinuz-{release}", "image")
        host.put(f"/lib/modules/{release}/modules.dep", "")
    record = patch_record.from_fields({"before": {"kernel": old, "driver": ""}, "after": {"kernel": new, "driver": ""}})
    patch_record.FILE.save(host, record)
    boot = BootFacts(old_kernel_commands=old_kernel_commands(host))

    message = describe_rollback(Facts(boot=boot, stored=StoredFacts(patch=record)))

    assert f"`{command.format(old=old, new=new)} && reboot`" in message
    assert exclusion(message) == {"bcd_patch_exclude": [pattern]}


@pytest.mark.slow
def test_a_bad_driver_goes_back_with_a_rollout(host, site):
    host.machine.cards[0].cuda = f"46@{NEW_DRIVER}"
    for _run in ("patches", "only verifies"):
        failure = site.run("patch").stats["failed"][NAME]
        assert "verify_gpus" not in failure
        assert f"set version: {OLD_DRIVER} instead of branch on nvidia-driver, and run rollout" in failure

    site.run("rollout", section={"nvidia-driver": edit_as_advised(UNITS["nvidia-driver"], failure)})
    assert site.run("patch").stats["proved"] == [NAME]

    publish_openssl(site)
    assert_done(site.run("patch"))
    assert host.machine.loaded == OLD_DRIVER
    assert host.faults() == []
