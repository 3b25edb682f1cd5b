# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The server of whole_host with a PCI bus on which devices change drivers. tests/lab/test_vfio.py has the real one.

Every GPU has an audio function, and shares its IOMMU group with that and a bridge.
"""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from tests.gpu.nodes import address
from tests.unit.fakes.whole_host import VERSION, WholeHost, load

BUS = "/sys/bus/pci/devices"
DRIVERS = "/sys/bus/pci/drivers"


class VfioHost(WholeHost):
    """`cards` has every GPU by address, and `bound` the driver of each function whose driver was changed."""

    def __init__(self, gpus: int = 3, driver: bool = True, switched: bool = False) -> None:
        self.cards = {}
        self.bound: dict[str, str] = {}
        self.dynamic_ids: set[str] = set()  # the functions that vfio-pci takes without an override, as with ids=
        self.serials: dict[str, str] = {}
        super().__init__(switched=switched, gpus=gpus)
        if driver:
            self.bring("nvidia-headless-550-server")
            self.bring("nvidia-utils-550-server")
            self.machine.loaded = VERSION
        self.add_bus()

    def add_bus(self) -> None:
        """Give each GPU its audio function, its bridge and its IOMMU group."""
        self.cards = {address(card): card for card in self.machine.cards}
        self.programs.update(tee=self._tee, modprobe=self._modprobe)
        for group, gpu in enumerate(self.cards, 10):
            audio, bridge = f"{gpu[:-1]}1", f"0000:00:{group:02x}.0"
            self.add_device(gpu, group, "0x10de", "0x030200")
            self.add_device(audio, group, "0x10de", "0x040300")
            self.add_device(bridge, group, "0x8086", "0x060400")
            self.bound.update({audio: "snd_hda_intel", bridge: "pcieport"})
        self.sync()

    def add_device(self, name: str, group: int, vendor: str, kind: str, driver: str = "") -> None:
        """Put a device on the bus and into an IOMMU group, or move it to that group."""
        self.links = {path: to for path, to in self.links.items() if not path.endswith(f"/devices/{name}")}
        self.links.update({f"{BUS}/{name}/driver": f"{DRIVERS}/{driver}"} if driver else {})
        for file, text in (("vendor", vendor), ("class", kind), ("driver_override", "(null)")):
            self.put(f"{BUS}/{name}/{file}", f"{text}\n")
        self.kernel[f"{BUS}/{name}/driver_override"] = lambda _host, _path, value: f"{value.strip() or '(null)'}\n"
        self.links[f"{BUS}/{name}/iommu_group"] = f"../../../kernel/iommu_groups/{group}"
        self.links[f"/sys/kernel/iommu_groups/{group}/devices/{name}"] = f"{BUS}/{name}"

    def driver(self, name: str) -> str:
        """Return the driver of a function, or ""."""
        return (self.link(f"{BUS}/{name}/driver") or "").rpartition("/")[2]

    def open_node(self, pid: int, program: str, node: str) -> None:
        """Let a process have a device node open."""
        self.links.update({f"/proc/{pid}/exe": f"/usr/bin/{program}", f"/proc/{pid}/fd/3": node})

    def sync(self) -> None:
        super().sync()
        for name, driver in self.bound.items():
            self.links.pop(f"{BUS}/{name}/driver", None)
            self.links.update({f"{BUS}/{name}/driver": f"{DRIVERS}/{driver}"} if driver else {})
            if name in self.cards:
                for file, text in (("vendor", "0x10de"), ("class", "0x030200"), ("device", "0x2330")):
                    self.files[f"{BUS}/{name}/{file}"] = File(f"{text}\n")

    def _modprobe(self, host, argv):
        if "vfio" in argv[-1]:
            self.put(f"{DRIVERS}/{argv[-1]}/bind", "")
            return Answer(0, "")
        return load(host, argv)

    def _call(self, argv):
        """Play the unit's two scripts. test_vfio_sites.py and the lab run them in a real shell."""
        if argv[0] != "sh" or argv[3:4] not in (("identity",), ("unbind",)):
            return super()._call(argv)
        if argv[3] == "identity":
            return Answer(0, f"{self.text(f'{BUS}/{argv[4]}/device').strip()}{self.serials.get(argv[4], '')}\n")
        if argv[4] in self.links.values():
            return Answer(2, "", f"cannot open {argv[4]}: Device or resource busy")
        for self.stdin in argv[5:]:
            self._tee(self, ("tee", f"{DRIVERS}/{self.driver(self.stdin)}/unbind"))
        return Answer(0, "")

    def _tee(self, _host, argv):
        name, (driver, verb) = self.stdin, argv[1].split("/")[-2:]
        override = self.text(f"{BUS}/{name}/driver_override").strip()
        if verb == "unbind":
            assert self.driver(name) == driver
            if driver == "nvidia":
                card = self.cards[name]
                assert not any((self.machine.blockers(card), card.persistence)), "the kernel would wait forever"
            node = f"/dev/vfio/{self.links[f'{BUS}/{name}/iommu_group'].rpartition('/')[2]}"
            assert node not in self.links.values(), "the kernel would take the device from its guest"
            self.bound[name] = ""
        elif verb == "bind":
            if override != driver or self.driver(name) or not self.exists(argv[1]):
                return Answer(1, "", f"tee: {argv[1]}: No such device")
            self.bound[name] = driver
        elif not self.driver(name):
            assert override == "(null)"
            self.bound.pop(name)
            self.bound.update({} if name in self.cards else {name: "snd_hda_intel"})
            self.bound.update({name: "vfio-pci"} if name in self.dynamic_ids else {})
        self.machine.cards = [card for gpu, card in self.cards.items() if gpu not in self.bound]
        self._shown = ()
        return Answer(0, name)
