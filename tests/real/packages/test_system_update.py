# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day's system update, with each real package manager."""

from __future__ import annotations

import json
import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.maintenance.system_update import update_system
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.backends import backend_for
from tests.manual import FILES, commands
from tests.real.packages.hosts import administer, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.repositories import NEW, NEWER, RpmBuilder, write_debs
from tests.real.packages.test_playbook import forwarding
from tests.real.packages.tools import Chroot, stable_tools
from tests.sim.few_hosts import BOOT_ID, build
from tests.sim.tree import PROFILES
from tests.unit.fakes.driver_archives import Deb

on_each = on(matrix=["ubuntu", "el10", "fedora", "sles"])
SITE = "/out/site"
SMI_PACKAGES = {"apt": "nvidia-utils-580-server", "zypper": "nvidia-compute-utils-G06"}


def publish(manager, name, version, needs="", displaces="", scriptlet=""):
    """Add a package to the site's repository. `needs` is a name, which it requires at the same version."""
    if manager.name == "apt":
        depends = needs and f"{needs} (= {version})"
        publish_debs(manager, Deb(name, version, depends, fields={"Conflicts": displaces, "Essential": "yes"}))
        return
    tags = [needs and f"Requires: {needs} = {version}", displaces and f"Obsoletes: {displaces}", scriptlet]
    builder = Chroot(manager.root.parent / f"{name}-{version}", stable_tools(), manager.repositories)
    if manager.path(SITE).exists():
        shutil.move(manager.path(SITE), builder.path(SITE))  # zypper's cache has hard links to its files
    RpmBuilder(builder).build("site", version, {name: tags})
    builder.check("createrepo_c", SITE)
    shutil.copytree(builder.path(SITE), manager.path(SITE))
    add_source(manager, f"file://{SITE}")


def publish_debs(manager, *packages):
    write_debs(manager.path(SITE), packages)
    add_source(manager, f"file:{SITE}")


def add_source(manager, url):
    if manager.name == "apt":
        manager.write("/etc/apt/sources.list.d/site.list", f"deb [trusted=yes] {url} ./\n")
        manager.write("/etc/apt/apt.conf.d/retries", 'Acquire::Retries "0";\n')
        return
    folder = "/etc/zypp/repos.d" if manager.name == "zypper" else "/etc/yum.repos.d"
    manager.write(f"{folder}/site.repo", f"[site]\nbaseurl={url}\ngpgcheck=0\nskip_if_unavailable=1\n")


def install(host, name):
    update_system(host, only_checks=True)
    program = {"apt": "apt-get -y", "zypper": "zypper -n"}.get(host.real.name, "dnf -y")
    administer(host, f"{program} install {name}")


def drivers(manager):
    return driver_versions(pair for pair in manager.installed() if "-kmp-" not in pair[0])


@on("ubuntu", "el10")
def test_the_manuals_patch_day_leaves_a_held_driver(tmp_path, host, manager):
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "editor", "2-1")
    profile = PROFILES["h100-bare" if manager.name == "apt" else "h100-el9"]
    machine = profile._replace(gpus=("L40S",), kernel=manager.distribution.kernel)
    hosts = build(tmp_path / "fleet", {"gpu": None}, {"gpu": machine})
    units = {"bcd_converge_units": {"nvidia-driver": {"version": NEW, "open": True}}}
    [words] = commands("maintenance: Patch the operating system", "ansible-playbook")

    with forwarding(tmp_path / "fleet/trees/gpu-01", manager) as simulated:
        simulated.write(f"/usr/lib/modules/{machine.kernel}/build/Makefile", "")
        converged = hosts.play("converge", "-e", json.dumps(units))
        assert converged.rc == 0, converged.out
        locked = manager.locked()
        first_boot = simulated.read(BOOT_ID)
        patched = hosts.play("reboot", *words[words.index("bettercompute.bcd.reboot") + 1 :])

    assert patched.rc == 0, patched.out
    assert "Rebooted and verified (1)" in patched.out
    assert simulated.read(BOOT_ID) != first_boot
    assert ("editor", "2-1") in manager.installed()
    assert drivers(manager) == {NEW}  # the repository also has NEWER
    assert manager.locked() == locked


@on_each
def test_everything_is_updated_but_a_held_driver(host, manager):
    converge(host, {"version": NEW})
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "spelling", "2-1")
    publish(manager, "editor", "2-1", needs="spelling")
    before = manager.installed()
    locked = manager.locked()

    update_system(host, only_checks=True)
    assert manager.installed() == before

    assert update_system(host, only_checks=False)["changed"]
    assert {("editor", "2-1"), ("spelling", "2-1")} <= set(manager.installed())
    assert drivers(manager) == {NEW}
    assert manager.locked() == locked
    assert not update_system(host, only_checks=False)["changed"]

    administer(host, " ".join(backend_for(manager.name).unhold(tuple(locked))))
    update_system(host, only_checks=False)
    assert drivers(manager) == {NEWER}


@on_each
def test_one_unreachable_repository_fails_the_check(host, manager):
    add_source(manager, "http://127.0.0.1:9/site")  # in the manager's own network namespace
    with pytest.raises(StepFailed, match="Cannot refresh the package index"):
        update_system(host, only_checks=True)


@on_each
def test_an_update_that_removes_the_driver_is_refused_and_the_advice_works(host, manager):
    smi = SMI_PACKAGES.get(manager.name, "nvidia-driver-cuda")
    publish(manager, "editor", "1-1")
    install(host, f"editor {smi}")
    publish(manager, "editor", "2-1", displaces=smi)

    for only_checks in (True, False):
        with pytest.raises(StepFailed, match=f"would remove .*{smi}") as refusal:
            update_system(host, only_checks)

    for command in refusal.value.message.split("`")[1].split("&&"):
        administer(host, command)
    update_system(host, only_checks=False)
    assert smi in dict(manager.installed())


@on("ubuntu")
def test_another_removal_is_reported(host, manager):
    publish_debs(manager, Deb("editor", "1-1"), Deb("plugin", "1-1"))
    install(host, "editor plugin")
    publish(manager, "editor", "2-1", displaces="plugin")
    assert update_system(host, only_checks=False)["update"] == "Updated or installed 1 package, and removed plugin"


@on("ubuntu")
def test_the_manuals_task_removes_what_the_update_left_unused(host, manager, tmp_path):
    publish_debs(manager, Deb("editor", "1", "spelling"), Deb("spelling", "1"))
    install(host, "editor")
    publish_debs(manager, Deb("editor", "2"))
    update_system(host, only_checks=False)
    assert ("spelling", "1") in manager.installed()

    hosts = build(tmp_path, {"node": None}, {"node": PROFILES["ubuntu-efi"]})
    (tmp_path / "tasks").mkdir()
    (tmp_path / "tasks/patch.yml").write_text(FILES["tasks/patch.yml"], encoding="utf-8")
    with forwarding(tmp_path / "trees/node-01", manager):
        played = hosts.play(
            "reboot", "-e", "bcd_reboot_request=2026-12", "-e", "bcd_reboot_patch_tasks=tasks/patch.yml"
        )

    assert played.rc == 0, played.out + played.err
    assert "Rebooted and verified (1)" in played.out
    assert manager.installed() == [("editor", "2")]


@on(matrix=["el10", "fedora", "sles"])
def test_systemd_is_offline_for_rpms_scriptlets(host, manager):
    def env(_host, argv):
        manager.variables.update([argv[1].split("=")])
        return host.ask(argv[2:])

    host.programs["env"] = env
    script = 'file = io.open("/tmp/offline", "w"); file:write(os.getenv("SYSTEMD_OFFLINE")); file:close()'
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "editor", "2-1", scriptlet=f"%post -n editor -p <lua>\n{script}")
    update_system(host, only_checks=False)
    assert manager.read("/tmp/offline") == "1"


@on(matrix=["sles"])
def test_zypper_runs_again_after_its_own_update_but_a_failed_script_is_an_error(host, manager):
    """The statuses are from zypper(8): RPM_SCRIPT_FAILED and RESTART_NEEDED."""
    statuses = [107, 103]
    real_zypper = host.programs["zypper"]

    def zypper(_host, argv):
        if statuses and "update" in argv and "--dry-run" not in argv:
            return Answer(statuses.pop(0), "")
        return real_zypper(host, argv)

    host.programs["zypper"] = zypper
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "editor", "2-1")
    with pytest.raises(StepFailed, match="exited with 107"):
        update_system(host, only_checks=False)
    update_system(host, only_checks=False)
    assert ("editor", "2-1") in manager.installed()


def configured_editor(version, depends=""):
    files = {"/etc/editor.conf": version, "/DEBIAN/conffiles": "/etc/editor.conf\n"}
    return Deb("editor", version, depends, files=files)


@on("ubuntu")
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_an_edited_configuration_file_stays_also_after_an_interruption(host, manager, is_interrupted):
    publish_debs(manager, configured_editor("1"))
    install(host, "editor")
    manager.write("/etc/editor.conf", "edited")
    publish_debs(manager, configured_editor("2", "spelling"), Deb("spelling", "2"))
    if is_interrupted:
        manager.check("dpkg", "--unpack", f"{SITE}/editor_2_all.deb")
        manager.write("/var/lib/dpkg/updates/0000", "")
        host.put("/var/lib/dpkg/updates/0000", "")
        assert "dpkg was interrupted" in manager.run("apt-get", "-y", "dist-upgrade").stderr

    update_system(host, only_checks=True)
    update_system(host, only_checks=False)

    assert manager.installed() == [("editor", "2"), ("spelling", "2")]
    assert manager.read("/etc/editor.conf") == "edited"
