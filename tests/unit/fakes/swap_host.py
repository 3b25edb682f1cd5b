# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory host with swap, as util-linux and systemd manage it. A boot enables the configured swap."""

from __future__ import annotations

import re

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.systemd import ETC, GENERATOR, MASKED, Systemd

TITLES = "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"
SWAPS, FSTAB = "/proc/swaps", "/etc/fstab"
WANTS = f"{ETC}/swap.target.wants"
OVERRIDE = "/etc/systemd/zram-generator.conf.d/zz-bcd-k8s.conf"


class SwapHost(FakeHost):
    """`sizes` has the areas that can be on, in KiB by path; `used` what is in use of them, in KiB.

    `by_service` maps a service to the area that it turns on.
    """

    def __init__(self, sizes: dict[str, int], files: dict[str, str] | None = None) -> None:
        super().__init__(files or {})
        self.sizes, self.used = sizes, dict.fromkeys(sizes, 0)
        self.by_service: dict[str, str] = {}
        self.services = Systemd(self, self._switch, generate=self.generate)
        self.services.add("swap.target", "[Unit]\n")
        self.put("/run/systemd/system/x", "")
        self.put(SWAPS, TITLES)
        self.put("/proc/meminfo", "MemTotal: 8388608 kB\nMemFree: 100 kB\nMemAvailable:  4194304 kB\n")
        self.programs.update({"swapoff": swapoff, "swapon": swapon, "grep": grep})
        for path in sizes:
            self.put(path, "")

    # -- what is on

    def on(self) -> list[str]:
        """The paths of the areas that are on."""
        return [line.split()[0] for line in (self.text(SWAPS) or "").splitlines()[1:]]

    def turn_on(self, path: str, priority: int = -2) -> None:
        """As the kernel does."""
        kind = "partition" if path.startswith("/dev/") else "file"
        shown = f"{path}\t\t{kind}\t\t{self.sizes[path]}\t\t{self.used[path]}\t\t{priority}\n"
        self.put(SWAPS, (self.text(SWAPS) or TITLES) + shown)

    def turn_off(self, path: str) -> None:
        """As the kernel does. systemd notices it."""
        self.services.state.pop(unit_of(path), None)
        lines = (self.text(SWAPS) or TITLES).splitlines(keepends=True)
        self.put(SWAPS, "".join(line for line in lines if line.split()[0] != path))

    # -- units

    @property
    def known(self) -> set[str]:
        """The units that are masked in systemd's memory."""
        return {unit for unit, text in self.services.loaded.items() if text == MASKED}

    def boot(self) -> None:
        """A boot, by what is on disk. swap.target also wants the generated units."""
        self.reboot()
        self.put(SWAPS, TITLES)
        self.services.boot()
        for unit in sorted({path.rpartition("/")[2] for path in self.files if path.endswith(".swap")}):
            if "swap.target" not in self.known and self.services.enablement(unit) == "generated":
                self.services.start(unit)

    def generate(self) -> None:
        """What the generators for fstab and zram leave in /run."""
        for path in [path for path in self.files if path.startswith(f"{GENERATOR}/")]:
            del self.files[path]
        for line in (self.text(FSTAB) or "").split("\n"):
            fields = line.split()
            if len(fields) > 2 and fields[2] == "swap" and not fields[0].startswith("#"):
                what = self.links.get(fields[0], fields[0])
                self.put(f"{GENERATOR}/{unit_of(what)}", f"[Unit]\nSourcePath={FSTAB}\n[Swap]\nWhat={what}\n")
        limited = self.text(OVERRIDE) or ""
        for device in re.findall(r"(?m)^\[(zram\d+)\]", self.text("/usr/lib/systemd/zram-generator.conf") or ""):
            self.files.pop(f"/dev/{device}", None)
            if f"[{device}]\nhost-memory-limit = 1\n" not in limited:
                self.put(f"{GENERATOR}/dev-{device}.swap", f"[Swap]\nWhat=/dev/{device}\n")
                self.put(f"/dev/{device}", "")

    def _switch(self, unit: str, runs: bool) -> None:
        """Turn a unit's area on or off. A masked unit has no ExecStop any more."""
        if unit in self.known:
            return
        area = self.by_service.get(unit) or re.findall(r"(?m)^What=(.*)$", self.services.loaded[unit])[0]
        if not runs:
            self.turn_off(area)
        elif area not in self.files:
            self.services.state[unit] = "failed"
        elif area not in self.on():
            self.turn_on(area)


def unit_of(path: str) -> str:
    """The name of the swap unit for a path of plain letters."""
    return path.strip("/").replace("/", "-") + ".swap"


def swapoff(fake: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert isinstance(fake, SwapHost)
    assert argv == ("swapoff", "-a")
    for path in fake.on():
        fake.turn_off(path)
    return Answer(0, "")


def swapon(fake: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert isinstance(fake, SwapHost)
    path = argv[-1]
    priority = int(argv[argv.index("-p") + 1]) if "-p" in argv else -2
    if path not in fake.files:
        return Answer(255, "", f"swapon: cannot open {path}: No such file or directory")
    if path in fake.on():
        return Answer(255, "", f"swapon: {path}: swapon failed: Device or resource busy")
    fake.turn_on(path, priority)
    return Answer(0, "")


def grep(fake: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert argv == ("grep", "-c", "\r", FSTAB)
    count = (fake.text(FSTAB) or "").count("\r")
    return Answer(0 if count else 1, f"{count}\n")


def with_mode(host: SwapHost, path: str, mode: int) -> None:
    """Give a file another mode."""
    host.files[path] = File(host.files[path].text, mode)
