# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPUs that are selected by PCI ID, as `lspci -nn` and vfio-pci's `ids` name them."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import normalize_settings
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT
from tests.unit.fakes.promises import check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.fakes.vfio_host import BUS, VfioHost
from tests.unit.units.vfio.test_vfio import SCRIPT, section

FIRST, SECOND, THIRD = "0000:17:00.0", "0000:28:00.0", "0000:39:00.0"
GEFORCE, WORKSTATION, AUDIO = "10de:2684", "10de:26b1", "10de:22ba"  # both cards have an AD102, and so one audio ID
IDS_FILE = "/etc/modprobe.d/vfio.conf"


class Hypervisor(VfioHost):
    """The first and the third GPU are of one model."""

    def sync(self):
        super().sync()
        for address, device in zip(self.cards, ("0x2684", "0x26b1", "0x2684")):
            self.put(f"{BUS}/{address}/device", f"{device}\n")
            self.put(f"{BUS}/{address[:-1]}1/device", "0x22ba\n")


def vfio(gpus):
    return normalize_settings("vfio", {"gpus": gpus})


def on_vfio(host):
    return [address for address in host.names(BUS) if host.driver(address) == "vfio-pci"]


BOTH_CARDS = [FIRST, "0000:17:00.1", THIRD, "0000:39:00.1"]


@pytest.mark.parametrize("driver", [True, False])
@pytest.mark.parametrize("gpus", [[GEFORCE, AUDIO], f"{AUDIO},{GEFORCE}", "10DE:2684", [{"select": {"pci": GEFORCE}}]])
def test_an_id_takes_every_gpu_that_has_it_and_the_audio_id_takes_no_other(gpus, driver):
    host = Hypervisor(driver=driver)
    assert converge_unit(UNIT, host, vfio(gpus)).state == "converged"
    assert on_vfio(host) == BOTH_CARDS
    assert [line.split()[1] for line in host.text(SCRIPT).splitlines() if line.startswith("    bind ")] == BOTH_CARDS
    assert second_pass_is_quiet(UNIT, host, vfio(gpus)).warnings == ()


@pytest.mark.parametrize("driver", [True, False])
@pytest.mark.parametrize("gpus", [[FIRST, "0000:17:00.1"], ["00000000:17:00.1", 0]])
def test_the_address_of_a_selected_gpus_audio_is_accepted(gpus, driver):
    host = Hypervisor(driver=driver)
    assert check_is_truthful(UNIT, lambda: host, vfio(gpus)).state == "converged"
    assert on_vfio(host) == [FIRST, "0000:17:00.1"]
    assert second_pass_is_quiet(UNIT, host, vfio(gpus)).warnings == ()


def test_an_audio_function_that_would_not_move_is_refused():
    host = Hypervisor()
    host.add_device("0000:17:00.1", 99, "0x10de", "0x040300")
    message = converge_unit(UNIT, host, vfio([FIRST, "0000:17:00.1"])).failure.message
    assert "is not in the IOMMU group of its GPU" in message
    assert on_vfio(host) == []
    assert converge_unit(UNIT, host, vfio([FIRST])).state == "converged"


def test_check_mode_names_the_moves():
    check_is_truthful(UNIT, Hypervisor, vfio([GEFORCE, AUDIO]))


def test_a_host_keeps_its_own_ids_line_and_its_guest():
    host = Hypervisor(driver=False)
    host.put(IDS_FILE, f"options vfio-pci ids={GEFORCE},{AUDIO}\n")
    host.bound.update(dict.fromkeys(BOTH_CARDS, "vfio-pci"))
    host.put("/sys/bus/pci/drivers/vfio-pci/bind", "")
    for address in BOTH_CARDS:
        host.put(f"{BUS}/{address}/vendor", "0x10de\n")
    host.sync()
    host.open_node(77, "qemu-system-x86_64", "/dev/vfio/10")

    done = converge_unit(UNIT, host, vfio([GEFORCE, AUDIO]), max_disruption="none")
    assert done.state == "converged"
    assert done.warnings == ()
    assert on_vfio(host) == BOTH_CARDS

    del host.links["/proc/77/fd/3"]
    assert f"ids= in {IDS_FILE} matches {FIRST} (remove {GEFORCE}" in converge_unit(UNIT, host, None).failure.message


@pytest.mark.parametrize(
    ("gpus", "message"),
    [
        (["10de:2330"], f"matches no GPU. This host's GPUs have the PCI IDs {GEFORCE}, {WORKSTATION}."),
        ([GEFORCE, "10de:22a3"], "gpus[1].select (PCI ID '10de:22a3') matches no GPU."),
        ([AUDIO], f"It belongs to another function of GPU {FIRST}, such as its audio. Add {GEFORCE}."),
        ([FIRST, "0000:28:00.1"], f"It belongs to another function of GPU {SECOND}, such as its audio. Add {SECOND}."),
        ([FIRST, "0000:17:00.2"], "matches no GPU. This host's GPUs have the PCI addresses"),
    ],
)
def test_an_id_without_a_gpu_is_refused(gpus, message):
    host = Hypervisor()
    assert message in converge_unit(UNIT, host, vfio(gpus)).failure.message
    assert on_vfio(host) == []


@pytest.mark.parametrize("entry", ["1002:73bf", "10de:2684:1043:889d", "10de:268"])
def test_other_entries_of_an_ids_line_are_refused(entry):
    with pytest.raises(Refused, match="an NVIDIA PCI ID such as 10de:2330"):
        UNIT.check(vfio([GEFORCE, entry]))


def test_the_other_units_select_by_id_too():
    host = Hypervisor()
    units = {
        "gpu-settings": {"gpus": [{"select": [GEFORCE, AUDIO], "powerLimitWatts": 300}]},
        "mig-layout": {"gpus": [{"select": [GEFORCE, AUDIO], "layout": "all-1g.10gb"}]},
    }
    units = {name: normalize_settings(name, settings) for name, settings in units.items()}
    section(host, units)
    rows = host.ask(("nvidia-smi", "--query-gpu=power.limit,mig.mode.current", "--format=csv,noheader,nounits"))
    assert rows.out.splitlines() == ["300.00, Enabled", "700.00, Disabled", "300.00, Enabled"]
    for name, settings in units.items():
        outcome = second_pass_is_quiet(registry.unit(name), host, settings)
        assert outcome.warnings == ()
        assert outcome.advice == []


def test_a_hypervisor_converges_from_its_ids_line():
    host = Hypervisor(driver=False)
    host.put(IDS_FILE, f"options vfio-pci ids={GEFORCE},{AUDIO}\n")
    host.put("/sys/class/iommu/dmar0/uevent", "")
    units = {"iommu": {}, "vfio": vfio(["10de:2684", "10de:22ba"])}
    assert "vfio" in section(host, units)
    assert on_vfio(host) == BOTH_CARDS
    assert section(host, units) == []


def test_an_id_of_gpus_that_vfio_has_taken_is_a_warning():
    host = Hypervisor()
    converge_unit(UNIT, host, vfio([GEFORCE, AUDIO]))
    settings = normalize_settings("gpu-settings", {"gpus": [{"select": [GEFORCE, AUDIO], "powerLimitWatts": 300}]})
    (warning,) = converge_unit(registry.unit("gpu-settings"), host, settings).warnings
    assert f"Ignored gpus[0] (PCI ID '{GEFORCE}'), because the vfio unit has taken its GPUs" in warning


def test_mps_leaves_out_the_gpus_that_vfio_still_waits_for():
    host = Hypervisor()
    host.bring("nvidia-compute-utils")
    converge_unit(UNIT, host, vfio(GEFORCE), max_disruption="none")
    assert converge_unit(registry.unit("gpu-sharing"), host, {"mode": "mps", "replicas": 2}).state == "converged"
    assert [card.compute_mode == "EXCLUSIVE_PROCESS" for card in host.cards.values()] == [False, True, False]
