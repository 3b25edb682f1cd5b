# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory Debian host with systemd, GRUB and huge page pools that behave as in Linux.

The model follows mm/hugetlb.c: a pool's count includes its surplus, pages in use become surplus when the pool shrinks
below them, a write succeeds even if the allocation falls short, and a boot spreads a total over the nodes round-robin.
The test sets how many 1 GiB pages a node can allocate at runtime and at boot.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from tests.sim.bls import sourced
from tests.sim.pages import boot_counts
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.systemd import Systemd

SMALL, LARGE = "hugepages-2048kB", "hugepages-1048576kB"
MIB = {SMALL: 2, LARGE: 1024}
HALF, GIANT = "hugepages-524288kB", "hugepages-16777216kB"
MIB_64K = {SMALL: 2, HALF: 512, GIANT: 16384}  # Arm with 64 KiB base pages
MOUNTED = {"1G": LARGE, "512M": HALF, "16G": GIANT}
NODES, HOST = "/sys/devices/system/node", "/sys/kernel/mm/hugepages"
THP = "/sys/kernel/mm/transparent_hugepage/enabled"
SYSTEM = "/etc/systemd/system"
GRUB = "/boot/grub/grub.cfg"
DROP_IN = "/etc/default/grub.d/90-bcd-hugepages.cfg"
MOUNT, SERVICE = "dev-hugepages1G.mount", "bcd-hugepages.service"
DEFAULTS = 'GRUB_DEFAULT=0\nGRUB_CMDLINE_LINUX_DEFAULT="quiet"\nGRUB_CMDLINE_LINUX=""\n'


class Node(NamedTuple):
    """What a node can give: its memory in MiB, and how many 1 GiB pages in one piece at runtime and at boot."""

    mib: int = 16384
    at_runtime: int = 99
    at_boot: int = 99


class HugeHost(FakeHost):
    """See the module; `pools` maps (node, size) to [total, used, surplus]."""

    def __init__(
        self, nodes: tuple[Node, ...] = (Node(), Node()), release: str = "6.12.48-amd64", is_64k: bool = False
    ) -> None:
        super().__init__(programs={"update-grub": update_grub, "mount": mount, "mkdir": mkdir})
        self.nodes = dict(enumerate(nodes))
        self.sizes, self.native = (MIB_64K, "524288kB") if is_64k else (MIB, "2048kB")
        self.mounts = {f"dev-hugepages{name}.mount": size for name, size in MOUNTED.items() if size in self.sizes}
        self.pools = {(node, size): [0, 0, 0] for node in self.nodes for size in self.sizes}
        self.services = Systemd(self, self._mount_unit, execute=self._echo)
        self.boots = 1
        self.put("/proc/cmdline", "BOOT_IMAGE=/boot/vmlinuz root=/dev/vda1 ro quiet\n")
        self.put("/proc/sys/kernel/osrelease", release + "\n")
        self.put(
            "/proc/meminfo",
            f"MemTotal: {sum(node.mib for node in nodes) * 1024} kB\nHugepagesize: {self.native[:-2]} kB\n",
        )
        self.put("/proc/mounts", "proc /proc proc rw 0 0\n")
        self.put(THP, "always [madvise] never\n")
        self.put("/run/systemd/system/x", "")
        self.put("/etc/default/grub", DEFAULTS)
        update_grub(self, ())
        self.kernel[THP] = lambda _host, _path, value: shown_policy(value)
        for node in self.nodes:
            self.put(f"{NODES}/node{node}/cpulist", f"{node * 4}-{node * 4 + 3}\n")
            self.put(f"{NODES}/node{node}/meminfo", f"Node {node} MemTotal:  {self.nodes[node].mib * 1024} kB\n")
        for size in self.sizes:
            for where in (None, *self.nodes):
                self.put(f"{folder(where, size)}/nr_hugepages", "0\n")
                self.kernel[f"{folder(where, size)}/nr_hugepages"] = resize
            self.put(f"{HOST}/{size}/nr_overcommit_hugepages", "0\n")
        self.show()

    # -- what a test does to it

    def count(self, size: str, node: int | None = None) -> int:
        """A pool's count, as its file shows it."""
        return int(self.text(f"{folder(node, size)}/nr_hugepages") or "0")

    def by_node(self, size: str) -> list[int]:
        """Each node's count."""
        return [self.count(size, node) for node in self.nodes]

    def use(self, node: int, size: str, pages: int) -> None:
        """Something takes pages, or gives them back: those that are surplus go."""
        pool = self.pools[node, size]
        pool[1] = pages
        gone = min(pool[2], pool[0] - pages)
        pool[0], pool[2] = pool[0] - gone, pool[2] - gone
        self.show()

    def finds(self, at_runtime: int, at_boot: int = 99) -> None:
        """From now on every node finds so many 1 GiB pages."""
        self.nodes = {node: seen._replace(at_runtime=at_runtime, at_boot=at_boot) for node, seen in self.nodes.items()}

    def boot(self, arguments: bool = True) -> None:
        """A reboot: memory is whole, the menu's first entry is taken (or its arguments are lost), units start."""
        self.boots += 1
        self.reboot(f"boot-{self.boots}")
        line = re.search(r"^\tlinux\t\S+ (.*)$", self.text(GRUB) or "", re.MULTILINE)
        result = line.group(1) if line and arguments else "root=/dev/vda1 ro quiet"
        self.put("/proc/cmdline", f"BOOT_IMAGE=/boot/vmlinuz {result}\n")
        self.put("/proc/mounts", "proc /proc proc rw 0 0\n")
        self.put(THP, "always [madvise] never\n")
        self.pools = {key: [0, 0, 0] for key in self.pools}
        for size, count in boot_counts(result, self.native).items():
            self._reserve(f"hugepages-{size}", count)
        self.show()
        self.services.boot()

    def _reserve(self, size: str, said: str) -> None:
        """The kernel's own reading of hugepages=: a total in turn over the nodes, or node:count pairs (since 5.16)."""
        limits = {node: seen.at_boot if size != SMALL else seen.mib for node, seen in self.nodes.items()}
        if ":" in said:
            for pair in said.split(","):
                node, count = (int(number) for number in pair.split(":"))
                self.pools[node, size][0] = min(count, limits[node])
            return
        left = int(said)
        while left and any(self.pools[node, size][0] < limits[node] for node in self.nodes):
            for node in self.nodes:
                if left and self.pools[node, size][0] < limits[node]:
                    self.pools[node, size][0] += 1
                    left -= 1

    def _echo(self, argv, _environment):
        """Run the boot service's `sh -c 'echo VALUE >PATH'`."""
        _echo, value, path = argv[2].replace(">", "").split()
        try:
            shown = self.kernel[path](self, path, value)
        except OSError:
            return False
        if shown is not None:
            self.put(path, shown)
        return True

    def _mount_unit(self, unit, runs):
        if unit not in self.mounts:
            return
        settings = dict(re.findall(r"(?m)^(\w+)=(.*)$", self.services.loaded[unit]))
        point = settings["Where"]
        if runs:
            mount(self, ("mount", "-t", settings["Type"], "-o", settings["Options"], settings["What"], point))
        else:
            self.put("/proc/mounts", re.sub(rf"(?m)^\S+ {point} .*\n", "", self.text("/proc/mounts")))

    # -- the kernel

    def room(self, node: int, size: str) -> int:
        """How many more pages the node finds now."""
        taken = sum(self.pools[node, each][0] * mib for each, mib in self.sizes.items())
        fits = (self.nodes[node].mib - taken) // self.sizes[size]
        if size != SMALL:
            fits = min(fits, self.nodes[node].at_runtime - self.pools[node, size][0])
        return max(0, fits)

    def show(self) -> None:
        """Write all pools' files."""
        for size in self.sizes:
            for where in (None, *self.nodes):
                rows = [self.pools[node, size] for node in self.nodes if where in (None, node)]
                total, used, surplus = (sum(row[column] for row in rows) for column in range(3))
                shown = {"nr": total, "free": total - used, "surplus": surplus}
                for name, number in shown.items():
                    self.files[f"{folder(where, size)}/{name}_hugepages"] = File(f"{number}\n")


def folder(node: int | None, size: str) -> str:
    """A pool's directory."""
    return f"{HOST}/{size}" if node is None else f"{NODES}/node{node}/hugepages/{size}"


def shown_policy(value: str) -> str:
    """How the kernel shows the chosen one of three words."""
    return " ".join(f"[{word}]" if word == value else word for word in ("always", "madvise", "never")) + "\n"


def resize(host: FakeHost, path: str, value: str) -> str | None:
    """A write to nr_hugepages."""
    assert isinstance(host, HugeHost)
    size = path.split("/")[-2]
    named = re.search(r"/node(\d+)/", path)
    where = [int(named.group(1))] if named else list(host.nodes)
    want = int(value)

    def persistent() -> int:
        return sum(host.pools[node, size][0] - host.pools[node, size][2] for node in where)

    while persistent() < want and any(host.pools[node, size][2] or host.room(node, size) for node in where):
        for node in where:
            pool = host.pools[node, size]
            if persistent() < want and pool[2]:
                pool[2] -= 1
            elif persistent() < want and host.room(node, size):
                pool[0] += 1
    while persistent() > want:
        for node in where:
            pool = host.pools[node, size]
            if persistent() > want and pool[0] > pool[1]:
                pool[0] -= 1
            elif (
                persistent() > want
                and pool[0] > pool[2]
                and all(host.pools[other, size][0] == host.pools[other, size][1] for other in where)
            ):
                pool[2] += 1
    host.show()
    return None


# -- programs


def mount(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """Mount a hugetlbfs. The kernel shows the page size in MiB."""
    assert isinstance(host, HugeHost)
    assert argv[:4] == ("mount", "-t", "hugetlbfs", "-o")
    mib = host.sizes[MOUNTED[argv[4].removeprefix("pagesize=")]]
    line = f"{argv[5]} {argv[6]} hugetlbfs rw,relatime,pagesize={mib}M 0 0\n"
    host.put("/proc/mounts", (host.text("/proc/mounts") or "") + line)
    return Answer(0, "")


def mkdir(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    """A directory is there when something lies in it."""
    host.put(argv[-1] + "/.", "")
    return Answer(0, "")


def update_grub(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
    """grub-mkconfig reads the defaults, then the drop-ins in order, as a shell does."""
    drop_ins = [f"/etc/default/grub.d/{name}" for name in host.names("/etc/default/grub.d") if name.endswith(".cfg")]
    linux, default = sourced("\n".join(host.text(path) or "" for path in ("/etc/default/grub", *drop_ins)))
    words = " ".join(f"ro {linux} {default}".split())
    entry = f"menuentry 'Debian' {{\n\tlinux\t/boot/vmlinuz root=/dev/vda1 {words}\n}}\n"
    host.put(GRUB, f"### BEGIN /etc/grub.d/10_linux ###\n{entry}### END /etc/grub.d/10_linux ###\n")
    return Answer(0, "")
