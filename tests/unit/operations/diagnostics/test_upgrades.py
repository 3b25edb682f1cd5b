# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's checks of system updates, and the next kernel as host_info reports it."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import upgrades
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.state import Snapshot
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.next_boot import (
    next_kernel_facts,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.next_kernel import (
    next_kernel,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.unattended import find_upgrader
from tests.gpu.fake import RELEASE, gpu_host
from tests.gpu.model import Machine
from tests.unit.fakes.fake_host import FakeHost

NEW = "6.8.0-90-generic"
MENU = f"""
if [ "${{next_entry}}" ] ; then
   set default="${{next_entry}}"
else
   set default="DEFAULT"
fi
function load_video {{
  insmod all_video
}}
function zsyshistorymenu {{
\tmenuentry 'Revert system only' ${{menuentry_id_option}} 'revert' {{
\t\tlinux\t"${{kernel}}" ro
\t}}
}}
menuentry 'Ubuntu' --class gnu $menuentry_id_option 'simple' {{
\tlinux\t/boot/vmlinuz-{NEW} ro
}}
submenu 'Advanced options' $menuentry_id_option 'advanced' {{
\tmenuentry 'Ubuntu, new' $menuentry_id_option 'new' {{
\t\tlinux\t/boot/vmlinuz-{NEW} ro
\t}}
\tmenuentry 'Ubuntu, old' ${{menuentry_id_option}} 'old' {{
\t\tlinux\t/boot/vmlinuz-{RELEASE} ro
\t}}
}}
menuentry 'UEFI Firmware Settings' {{
\tfwsetup
}}
"""
KERNELS = {f"/lib/modules/{release}/modules.dep": "" for release in (NEW, RELEASE, "6.8.0-9")}
ENABLED = "APT::Periodic::Unattended-Upgrade=1\n"
BLACKLIST, WHITELIST = (f"Unattended-Upgrade::Package-{kind}list" for kind in ("Black", "White"))


@pytest.mark.parametrize(
    ("default", "environment", "release"),
    [
        ("0", {}, NEW),
        ("0", {"saved_entry": "1>1"}, NEW),
        ("1>1", {}, RELEASE),
        ("Advanced options>Ubuntu, old", {}, RELEASE),
        ("${saved_entry}", {}, NEW),
        ("${saved_entry}", {"saved_entry": "advanced>old"}, RELEASE),
        ("0", {"next_entry": "advanced>1"}, RELEASE),
        ("2", {}, ""),
        ("1", {}, NEW),
        ("gone", {}, NEW),
        ("advanced>gone", {}, NEW),
        ("${site_choice}", {}, ""),
    ],
)
def test_grubs_default_entry(default, environment, release):
    saved = "".join(f"{name}={value}\n" for name, value in environment.items())
    host = FakeHost({"/boot/grub/grub.cfg": MENU.replace("DEFAULT", default), "/boot/grub/grubenv": saved, **KERNELS})
    assert next_kernel(host) == (release or None)


def test_an_unknown_name_may_be_an_entry_of_the_site():
    host = FakeHost({"/boot/grub/grub.cfg": MENU.replace("DEFAULT", "ours"), "/boot/grub/custom.cfg": "", **KERNELS})
    assert next_kernel(host) is None


@pytest.mark.parametrize(("once", "release"), [("", NEW), ("1", RELEASE), (f"0123abcd-{RELEASE}", RELEASE)])
def test_grubbys_default_entry(once, release):
    entries = {"--info=DEFAULT": NEW, "--info=1": RELEASE}
    files = {"/boot/grub2/grub.cfg": "blscfg\n", "/boot/grub2/grubenv": f"next_entry={once}\n", **KERNELS}
    host = FakeHost(files, {"grubby": lambda _host, argv: Answer(0, f'kernel="/boot/vmlinuz-{entries[argv[1]]}"\n')})
    assert next_kernel(host) == release


@pytest.mark.parametrize(
    ("output", "release"),
    [
        (json.dumps([{"version": RELEASE}, {"linux": f"/0123/{NEW}/linux", "isDefault": True}]), NEW),
        (json.dumps([{"path": f"/efi/EFI/Linux/0123-{NEW}+3.efi", "isDefault": True}]), NEW),
        (json.dumps([{"path": "/efi/EFI/Linux/arch.efi", "isDefault": True}]), None),
        ("Unknown option --json", None),
    ],
)
def test_systemd_boots_default_entry(output, release):
    files = {"/boot/loader/entries/a.conf": "linux /a\noptions ro\n", **KERNELS}
    assert next_kernel(FakeHost(files, {"bootctl": lambda _host, _argv: Answer(0, output)})) == release


@pytest.fixture
def host():
    files = {"/boot/grub/grub.cfg": MENU.replace("DEFAULT", "0"), "/etc/os-release": "ID=debian\nVERSION_ID=13\n"}
    made = gpu_host(Machine.from_products(["H100-80GB"]), {**files, **KERNELS})
    del made.files["/run/systemd/system"]
    made.programs["modinfo"] = lambda _host, argv: Answer(1, "", f"modinfo: ERROR: Module {argv[-1]} not found.\n")
    return made


def test_a_next_kernel_without_the_module_is_reported_where_the_module_is_needed(host):
    lacking = {"release": NEW, "nvidia_module": False}
    assert next_kernel_facts(host) == lacking
    [(level, message)] = upgrades.next_kernel(Snapshot(next_boot=check_next_boot(host)))
    assert level == "warning"
    assert f"{NEW} has no NVIDIA module" in message

    host.machine.loaded = None
    host.asked.clear()
    assert next_kernel_facts(host) == {}
    assert host.asked == []
    StateFiles(host).apply("nvidia-driver", {})
    assert next_kernel_facts(host) == lacking
    host.machine.cards.clear()
    assert next_kernel_facts(host) == {}


def test_no_verdict_without_evidence(host):
    del host.programs["modinfo"]
    assert next_kernel_facts(host) == {"release": NEW, "nvidia_module": None}
    del host.files["/boot/grub/grub.cfg"]
    assert next_kernel_facts(host) == {"release": None, "nvidia_module": None}
    assert list(upgrades.next_kernel(Snapshot(next_boot=check_next_boot(host)))) == []
    host.files["/run/nvidia/driver/usr"] = File("")
    assert next_kernel_facts(host) == {}


def apt_findings(host, settings, status="ii "):
    packages = (
        f"{status}|nvidia-driver|550.163.01-1\n{status}|libcuda1|550.163.01-1\nii |nvidia-container-toolkit|1.17.8-1\n"
    )
    for program, output in {"unattended-upgrade": "", "apt-config": settings, "dpkg-query": packages}.items():
        host.programs[program] = lambda _host, _argv, output=output: Answer(0, output)
    return list(upgrades.driver_upgrades(Snapshot(upgrades=upgrades.probe_upgrades(host))))


@pytest.mark.parametrize(
    ("settings", "status", "level", "text"),
    [
        (ENABLED, "ii ", "warning", "(libcuda1, nvidia-driver)"),
        (ENABLED, "ii ", "warning", "Set hold: true on the nvidia-driver unit."),
        (ENABLED, "hi ", "ok", "locked"),
        (f"{ENABLED}{BLACKLIST}::=nvidia-\n{BLACKLIST}::=cuda\n", "ii ", "warning", "(libcuda1)"),
        (f"{ENABLED}{BLACKLIST}::=nvidia-\n{BLACKLIST}::=.*cuda\n", "ii ", "ok", "excluded"),
        (f"{ENABLED}{WHITELIST}::=bash\n", "ii ", "warning", "could replace"),
        (f"{ENABLED}{WHITELIST}::=bash\n{WHITELIST}-Strict=true\n", "ii ", "ok", "excluded"),
    ],
)
def test_unattended_upgrades(host, settings, status, level, text):
    [finding] = apt_findings(host, settings, status)
    assert finding.level == level, finding
    assert text in finding.message, finding


@pytest.mark.parametrize("settings", ["", ENABLED.replace("1", "0"), f"{ENABLED}APT::Periodic::Enable=0\n"])
def test_disabled_upgrades_are_not_reported(host, settings):
    assert apt_findings(host, settings) == []


def test_an_invalid_blacklist_is_named(host):
    with pytest.raises(StepFailed, match=r"pattern '\*nvidia'"):
        apt_findings(host, f"{ENABLED}{BLACKLIST}::=*nvidia\n")


@pytest.mark.parametrize(
    ("timer", "state", "config", "expected"),
    [
        ("dnf-automatic", "enabled", "[commands]\napply_updates = no\n", None),
        ("dnf-automatic", "disabled", "[commands]\napply_updates = yes\n", None),
        ("dnf5-automatic", "enabled", "[commands]\napply_updates = yes\n", True),
        ("dnf-automatic-install", "enabled", "", True),
        ("dnf-automatic-install", "enabled", "[base]\nexclude = kernel*, *nvidia*\n", False),
        ("os-update", "enabled", "", True),
    ],
)
def test_rpm_upgraders(timer, state, config, expected):
    files = {f"/usr/lib/systemd/system/{timer}.timer": "[Timer]\n", "/etc/dnf/automatic.conf": config}
    link = {f"/etc/systemd/system/timers.target.wants/{timer}.timer": f"/usr/lib/systemd/system/{timer}.timer"}
    upgrader = find_upgrader(FakeHost(files, links=link if state == "enabled" else {}))
    assert (upgrader and upgrader.may_upgrade("nvidia-driver")) is expected
