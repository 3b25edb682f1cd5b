# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which locks bcd lifts: its own, those of release 0.1.0, and never an administrator's."""

from __future__ import annotations

import json

import pytest

from tests.real.packages.hosts import DRIVER, administer, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.repositories import KERNEL, LOCK_PLUGIN, NEW, NEWER, NEXT_KERNEL, OLD
from tests.real.packages.site_repository import advised
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import Killed

STATE = "/var/lib/bcd-hostconfig"
LOCK = {
    "apt": "apt-mark hold",
    "dnf": "dnf versionlock add",
    "dnf5": "dnf versionlock add",
    "zypper": "zypper addlock",
}
DRIVER_PACKAGES = "nvidia-driver-cuda kmod-nvidia-open-dkms nvidia-persistenced"
DEPENDENCIES = "libnvidia-cfg libnvidia-ml nvidia-modprobe nvidia-driver-cuda-libs nvidia-kmod-common"


def as_released(host):
    """Leave the host as release 0.1.0 did, which set the same locks on the driver but kept no record."""
    del host.files[f"{STATE}/package-locks.json"]


def lock_as_released(host, *commands):
    """Replace the locks with those of release 0.1.0's `versionlock add` commands."""
    as_released(host)
    administer(host, "dnf versionlock clear")
    for names in commands:
        administer(host, f"dnf versionlock add {names}")


@on(matrix=["sles", "el9", "ubuntu"])
def test_pin_of_the_first_release_can_be_removed_and_changed(host, manager):
    converge(host, {"version": NEW})
    as_released(host)
    promises.second_pass_is_quiet(DRIVER, host, {"version": NEW})
    locked = manager.locked()
    assert not converge(host, {"branch": "580"}).changed
    assert manager.locked() == locked
    converge(host, {"branch": "570"})
    assert driver_versions(manager.installed()) == {OLD}


@on(matrix=["ubuntu", "el9"])
def test_locks_that_the_first_release_kept_after_unpinning_are_lifted(host, manager):
    converge(host, {"version": NEW})
    converge(host, {"branch": "580"})
    as_released(host)
    converge(host, {"version": NEWER})
    assert driver_versions(manager.installed()) == {NEWER}


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("distribution", "settings", "later"),
    [("el10", {"branch": "580"}, []), ("el9", {"version": NEW}, [DEPENDENCIES])],
)
def test_header_lock_of_the_first_release_is_lifted(host, manager, settings, later):
    converge(host, settings)
    locked = manager.locked()
    lock_as_released(host, f"{DRIVER_PACKAGES} kernel-devel", *later)
    outcome = promises.check_is_truthful(DRIVER, lambda: host, settings)
    assert promises.lines(outcome) == ["Unlock kernel-devel"]
    assert manager.locked() == locked
    administer(host, f"dnf -y install kernel-devel-{NEXT_KERNEL}")


@on(matrix=["el9"])
def test_pin_change_that_the_first_release_could_not_finish(host, manager):
    converge(host, {"version": NEW})
    lock_as_released(host, f"{DRIVER_PACKAGES} kernel-devel", DEPENDENCIES)
    administer(host, f"dnf versionlock delete {DRIVER_PACKAGES}")
    pending = ["packages", *(f"hold {name}" for name in DRIVER_PACKAGES.split())]
    host.put(f"{STATE}/owed.json", json.dumps({"version": 1, "units": {"nvidia-driver": pending}}))
    converge(host, {"version": NEWER})
    assert driver_versions(manager.installed()) == {NEWER}
    assert manager.locked() == {*DRIVER_PACKAGES.split(), *DEPENDENCIES.split()}


@on(matrix=["el10"])
def test_administrators_header_lock_stays_after_an_upgrade(host, manager):
    administer(host, f"dnf -y install kernel-devel-{KERNEL}")
    converge(host, {"branch": "580"})
    lock_as_released(host, DRIVER_PACKAGES, "kernel-devel")
    outcome = converge(host, {"branch": "580"})
    assert "kernel-devel" in manager.locked()
    assert any("dnf -y versionlock delete kernel-devel" in note for note in outcome.notes)


@pytest.mark.parametrize(
    ("distribution", "name"),
    [
        pytest.param("el9", "libnvidia-ml", marks=pytest.mark.matrix),
        pytest.param("fedora", "libnvidia-ml", marks=pytest.mark.matrix),
        pytest.param("sles", "nvidia-common-G06", marks=pytest.mark.matrix),
        ("ubuntu", "libnvidia-compute-580-server"),
    ],
)
def test_administrators_lock_blocks_the_change(host, manager, name):
    converge(host, {"branch": "580"})
    if manager.name == "dnf":
        administer(host, f"dnf -y install {LOCK_PLUGIN}")
    administer(host, f"{LOCK[manager.name]} {name}")
    converge(host, {"version": NEWER})
    locked, calls = manager.locked(), len(host.calls)
    outcome = promises.converge_unit(DRIVER, host, {"branch": "570"})
    assert f"the lock on {name} is not managed by bcd" in outcome.failure.message
    assert [call for call in host.calls[calls:] if not call.startswith(f"write {STATE}")] == []
    assert manager.locked() == locked

    administer(host, advised(outcome.failure.message)[0])
    converge(host, {"branch": "570"})
    assert driver_versions(manager.installed()) == {OLD}


@on(matrix=["ubuntu", "el9", "sles"])
def test_the_advice_for_an_administrators_pattern_allows_the_change(host, manager):
    converge(host, {"branch": "580"})
    if manager.name == "dnf":
        administer(host, f"dnf -y install {LOCK_PLUGIN}")
    administer(host, f"{LOCK[manager.name]} nvidia-* libnvidia-*")  # apt also holds what is not installed
    message = promises.converge_unit(DRIVER, host, {"branch": "570"}).failure.message

    administer(host, advised(message)[0])
    converge(host, {"branch": "570"})
    assert driver_versions(manager.installed()) == {OLD}


@on(matrix=["el10", "fedora"])
def test_administrators_exclusion_of_the_same_package_stays(host, manager):
    converge(host, {"version": NEW})
    bad = f"nvidia-driver-cuda-3:{OLD}-1.el9"
    if manager.name == "dnf":
        administer(host, f"dnf versionlock exclude --raw {bad}.*")
    else:
        administer(host, f"dnf --setopt=disable_excludes=* versionlock exclude {bad}")
    converge(host, {"version": NEWER})
    assert driver_versions(manager.installed()) == {NEWER}
    assert OLD in manager.check("dnf", "versionlock", "list")


@on(matrix=["el10"])
def test_administrators_branch_pattern_allows_changes_within_the_branch(host, manager):
    administer(host, f"dnf -y install {LOCK_PLUGIN}")
    administer(host, "dnf versionlock add --raw *nvidia*580*")
    converge(host, {"version": NEW})
    converge(host, {"version": NEWER})
    message = promises.converge_unit(DRIVER, host, {"branch": "570"}).failure.message
    assert "is not managed by bcd" in message
    assert "*nvidia*580*" in manager.check("dnf", "versionlock", "list")

    administer(host, advised(message)[0])
    converge(host, {"branch": "570"})


@on("ubuntu", matrix=["el9", "fedora", "sles"])
def test_kill_while_the_locks_are_lifted(host, manager):
    converge(host, {"version": NEW})
    locked = manager.locked()
    program = {"apt": "apt-get", "zypper": "zypper"}.get(manager.name, "dnf")
    real = host.programs[program]

    def killed_after_installing(host, argv):
        answer = real(host, argv)
        if "install" in argv and not {"-s", "--assumeno", "--dry-run"} & set(argv):
            raise Killed
        return answer

    host.programs[program] = killed_after_installing
    with pytest.raises(Killed):
        promises.converge_unit(DRIVER, host, {"version": NEWER})
    assert manager.locked() == set()
    host.programs[program] = real
    converge(host, {"version": NEWER})
    assert driver_versions(manager.installed()) == {NEWER}
    assert manager.locked() == locked
