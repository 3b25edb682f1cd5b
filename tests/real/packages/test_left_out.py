# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the system update leaves out and why, with each real package manager."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.real.packages.hosts import converge
from tests.real.packages.managers import KUBERNETES_REPO, on
from tests.real.packages.repositories import NEW, NEWER, OLD, write_debs
from tests.real.packages.site_repository import (
    add_source,
    advised,
    install,
    lock,
    offer,
    publish_debs,
    publish_phased,
    publish_rpms,
    repo_file,
    run_all,
    write_release,
)
from tests.unit.fakes.driver_archives import Deb
from tests.updates import update_system

RELEASEVER = "/etc/dnf/vars/releasever"


def check(host):
    return update_system(host, only_checks=True)["updates"]


def update(host):
    return update_system(host, only_checks=False)["updates"]


def causes(updates):
    return {group["cause"]: group["packages"] for group in updates["left_out"]}


def outdated(manager):
    """Return the packages for which the manager itself lists a newer version, locked or not."""
    command, pattern = {
        "apt": ("apt list --upgradable", r"^(\S+)/"),
        "dnf": ("dnf -q -C --noplugins --disableexcludes=all repoquery --upgrades", r"^(\S+)-\d+:"),
        "dnf5": ("dnf -q -C --setopt=disable_excludes=* repoquery --upgrades", r"^(\S+)-\d+:"),
        "zypper": ("zypper list-updates --all", r"^v.*?\|.*?\| (\S+)"),
    }[manager.name]
    return sorted(set(re.findall(pattern, manager.check(*command.split()), re.MULTILINE)))


@on("ubuntu", matrix=["solver3", "el10", "fedora", "sles"])
def test_a_conflict_beside_a_lock_and_its_override(host, manager):
    offer(manager, "1-1", openssl="", openssh="", curl="", agent="openssl < 2", database="", plugin="", editor="")
    install(host, "openssl openssh curl agent database plugin editor")
    lock(host, "database")
    offer(
        manager,
        "2-1",
        openssl="unpublished" if manager.name == "apt" else "",  # or apt would remove the agent
        openssh="openssl >= 2",
        curl="openssl >= 2",
        database="",
        plugin="database >= 2",
        editor="",
    )

    predicted = check(host)
    updates = update(host)

    assert updates == predicted
    assert updates["changes"] == [{"name": "editor", "old": "1-1", "new": "2-1"}]
    assert causes(updates) == {"Conflict": ["curl", "openssh", "openssl"], "Site": ["database", "plugin"]}

    explain, accept = advised(updates["left_out"][0]["message"])
    explanation = manager.run(*explain.split())
    assert re.search("unpublished|agent", explanation.stdout + explanation.stderr)
    run_all(host, accept)
    assert causes(check(host)) == {"Site": outdated(manager)}


@on("ubuntu", matrix=["solver3", "el9", "el10", "fedora", "sles"])
def test_a_held_driver_is_a_units_lock_beside_the_sites(host, manager):
    converge(host, {"version": NEW})
    offer(manager, "1-1", editor="")
    install(host, "editor")
    lock(host, "editor")
    offer(manager, "2-1", editor="")

    updates = update(host)

    assert causes(updates) == {"Site": ["editor"], "UnitLock": [name for name in outdated(manager) if "nvidia" in name]}


@on(matrix=["ubuntu", "el10", "fedora", "sles"])
def test_the_check_predicts_the_driver(host, manager):
    converge(host, {"version": NEW})
    assert check(host)["versions"]["driver"] == NEW
    converge(host, {"branch": "580", "hold": False})
    if manager.locked():  # they keep the branch
        manager.path(manager.distribution.lock_file).unlink()
        host.put(manager.distribution.lock_file, 'version = "1.0"\n' if manager.name == "dnf5" else "")
    assert check(host)["versions"]["driver"] == NEWER


@on("ubuntu")
def test_phasing_and_a_pin_also_explain_what_depends_on_them(host, manager):
    offer(manager, "1", systemd="", udev="", database="", plugin="")
    install(host, "systemd udev database plugin")
    manager.write("/etc/apt/preferences.d/site", "Package: database\nPin: version 1\nPin-Priority: 1001\n")
    publish_phased(manager, "systemd", "2")
    offer(manager, "2", udev="systemd >= 2", database="", plugin="database >= 2")

    assert causes(update(host)) == {"Phasing": ["systemd", "udev"], "Site": ["database", "plugin"]}


@on(matrix=["el10", "fedora"])
def test_an_exclusion_is_the_sites_or_the_kubelets(host, manager):
    offer(manager, "1-1", database="", kubectl="")
    install(host, "database kubectl")
    host.put(KUBERNETES_REPO, "[bcd-kubernetes]\nbaseurl=\ngpgcheck=0\nexclude=kubectl\n")
    manager.write("/etc/dnf/dnf.conf", manager.read("/etc/dnf/dnf.conf") + "excludepkgs=data*\n")
    offer(manager, "2-1", database="")

    assert causes(update(host)) == {"Site": ["database"], "UnitLock": ["kubectl"]}


@on(matrix=["ubuntu"])
def test_a_backport_is_not_offered(host, manager):
    offer(manager, "1", editor="")
    install(host, "editor")
    write_debs(manager.path("/backports"), [Deb("editor", "2")])
    write_release(manager, "/backports", "NotAutomatic: yes\nButAutomaticUpgrades: yes")
    manager.write("/etc/apt/sources.list.d/backports.list", "deb [trusted=yes] file:/backports ./\n")

    assert update(host)["left_out"] == []
    assert ("editor", "1") in manager.installed()


@on(matrix=["el9"])
def test_another_stream_is_not_offered(host):
    converge(host, {"version": OLD})
    assert update(host)["left_out"] == []


@on(matrix=["el10", "fedora", "sles"])
def test_a_lower_priority_is_not_offered_even_beside_a_conflict(host, manager):
    offer(manager, "1-1", editor="", openssl="")
    install(host, "editor openssl")
    offer(manager, "2-1", openssl="unpublished")
    publish_rpms(manager, "2-1", {"editor": []}, "/extras")
    manager.write(repo_file(manager, "extras"), "[extras]\nbaseurl=file:///extras\ngpgcheck=0\npriority=150\n")

    assert causes(update(host)) == {"Conflict": ["openssl"]}
    assert ("editor", "1-1") in manager.installed()


@on(matrix=["el10", "fedora", "sles"])
def test_another_vendor_is_not_offered(host, manager):
    publish_rpms(manager, "1-1", {"editor": ["Vendor: One"]})
    install(host, "editor")
    publish_rpms(manager, "2-1", {"editor": ["Vendor: Another"]})
    if manager.name != "zypper":
        manager.write("/etc/dnf/dnf.conf", manager.read("/etc/dnf/dnf.conf") + "allow_vendor_change=False\n")

    assert update(host)["left_out"] == []
    assert ("editor", "1-1") in manager.installed()


@on(matrix=["el9"])
def test_amazon_linux_is_behind_until_the_site_chooses_its_release(host, manager):
    """The repository imitates Amazon's, which has a frozen folder for each release."""

    def follow(command):
        manager.check("sh", "-c", command)
        host.put(RELEASEVER, manager.read(RELEASEVER))

    old, new = "2023.9.20251208", "2023.10.20260120"
    for folder, release in ((old, old), ("latest", new)):
        tags = [f"Provides: system-release(releasever) = {release}"]
        publish_rpms(manager, f"{release}-0", {"system-release": tags}, f"/releases/{folder}")
    manager.check("sh", "-c", f"rm {RELEASEVER}; rpm -i /releases/{old}/*/*.rpm")
    add_source(manager, "file:///releases/$releasever")
    host.put("/etc/os-release", "ID=amzn\nVERSION_ID=2023\n")

    [group] = update(host)["left_out"]
    assert group["cause"] == "OldRelease"
    assert new in group["message"]

    fix, accept = advised(group["message"])
    follow(accept)
    assert causes(check(host)) == {"Site": ["system-release"]}

    follow(fix)
    assert update(host)["left_out"] == []
    assert manager.installed() == [("system-release", f"{new}-0")]


@on("ubuntu")
def test_taking_over_files_is_no_replacement(host, manager):
    tools = ("slurm-client", "sview", "slurmrestd")
    offer(manager, "1", libslurm="", slurmd="libslurm < 2", **dict.fromkeys(tools, "libslurm"))
    install(host, f"slurmd {' '.join(tools)}")
    library = Deb("libslurm", "2", fields={"Breaks": "slurmd (<< 2)", "Replaces": "slurmd (<< 2)"})
    publish_debs(manager, library, *(Deb(name, "2", "libslurm (>= 2)") for name in tools))

    with pytest.raises(StepFailed, match="would remove slurmd"):
        check(host)
