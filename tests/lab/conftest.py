# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""One guest for the whole session, taken through the stages below. Tests run in the order of the stage they ask for.

Every pass runs as the account bcd, which has no sudo, and so inside the helper's sandbox.
"""

from __future__ import annotations

import pytest

from tests.lab import kernel_settings, passthrough, program
from tests.lab.labvm import image
from tests.lab.labvm.guest import Guest
from tests.real.container import CHECKOUT

STAGES = ("guest", "converged", "rebooted", "repaired", "removed")
LOGS = CHECKOUT / ".build" / "lab-artifacts"


def pytest_collection_modifyitems(items):
    def stage(item):
        return max((number for number, name in enumerate(STAGES) if name in item.fixturenames), default=0)

    lab = CHECKOUT / "tests" / "lab"
    items.sort(key=lambda item: stage(item) if lab in item.path.parents else 0)


@pytest.fixture(scope="session")
def guest():
    """The guest after its first boot, enrolled."""
    LOGS.mkdir(parents=True, exist_ok=True)
    with Guest(image.build(), LOGS / "console.log") as started:
        print(f"To log in: ssh -F {started.ssh_config} root@lab")
        program.enroll(started)
        started.run("cat >>/etc/bcd/config.toml", stdin=b'\n[kernel]\nallowed_arguments = ["pci", "nowatchdog"]\n')
        yield started
        (LOGS / "journal.log").write_text(started.run("journalctl --no-pager", check=False).stdout)


@pytest.fixture(scope="session")
def root(guest):
    return program.Account(guest, "root")


@pytest.fixture(scope="session")
def address(guest):
    """The PCI address of the GPU for virtual machines."""
    return passthrough.disguise(guest)


@pytest.fixture(scope="session")
def section(guest, address):
    """A host for sandbox VMs, with GPUs. A test that changes the section leaves it changed."""
    return {
        **kernel_settings.section(guest),
        "nvidia-driver": {"branch": "590"},
        "container-toolkit": {},
        "vfio": {"gpus": [{"select": {"pci": address}}]},
    }


@pytest.fixture(scope="session")
def bcd(guest):
    return program.Account(guest, "bcd")


@pytest.fixture(scope="session")
def converged(guest, bcd, section):
    """The first pass."""
    kernel_settings.fragment_memory(guest)
    kvm = f"kvm_{kernel_settings.vendor(guest)}"
    guest.run(f"modprobe {kvm} nested=0")  # so that the pass has to load it again
    guest.run("modprobe -r nouveau")  # so that the driver can load without a reboot
    guest.run("touch /etc/modprobe.d/bcd-nouveau.conf")  # so that the pass rebuilds an initramfs without nouveau
    return bcd.converge(section)


@pytest.fixture(scope="session")
def rebooted(guest, converged):
    guest.reboot()


@pytest.fixture(scope="session")
def repaired(guest, bcd, section, address, rebooted):
    """The first pass after the reboot. It finds changes made by hand, and must not take a GPU from its VM."""
    kernel_settings.drift(guest)
    passthrough.start_vm(guest, address)
    del section["vfio"]
    return bcd.converge(section)


@pytest.fixture(scope="session")
def removed(guest, bcd, section, repaired):
    """A pass without the kernel units, after the VM has ended.

    The device that returns to the host has the ID of a Kepler GPU, which the driver does not support.
    """
    guest.run("systemctl stop vm")
    kept = {unit: section[unit] for unit in ("nvidia-driver", "container-toolkit")}
    return bcd.converge({**kept, "hugepages": {"pages1g": 0, "pages2m": 0}})
