# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The in-memory apt answers as the real one does. Each command runs on both, and the collection's parsers read it."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages import apt
from tests.real.packages.managers import Manager
from tests.real.packages.repositories import write_debs
from tests.unit.fakes.deb_apt import CONFFILES, Apt
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.fake_host import FakeHost

SITE, PRIVATE, PACKAGED = "/etc/apt/preferences.d/site", "/tmp/preferences", "/etc/apt/preferences.d/packaged"
MULTIARCH = {"Multi-Arch": "same", "Architecture": "amd64"}


def pin(names, version, priority):
    return f"Package: {names}\nPin: version {version}\nPin-Priority: {priority}\n\n"


ARCHIVE = [
    *(Deb("tool", version, f"library (= {version})") for version in ("1", "2", "3")),
    *(Deb("library", version) for version in ("1", "2", "3")),
    *(Deb("plain", version) for version in ("1.9-1", "1.10~rc1-1", "1.10-1", "1.10-1+b1")),
    *(Deb("epoch", version) for version in ("9", "1:2")),
    *(Deb("kernel", version, f"kernel-{version}") for version in ("1", "2")),
    *(Deb(f"kernel-{version}", version) for version in ("1", "2")),
    *(Deb("both", version, fields={**MULTIARCH, "Architecture": it}) for version in "12" for it in ("amd64", "i386")),
    Deb("rival", "1", fields={"Conflicts": "library"}),
    Deb("pinning", "1", files={PACKAGED: pin("plain", "1.9*", 1000), CONFFILES: f"{PACKAGED}\n"}),
]
INSTALLED = "tool=2 library=2 plain=1.10~rc1-1 kernel=1"
UPGRADE = "apt-get -s -y --allow-downgrades dist-upgrade"
INSTALL = "apt-get -s -y --allow-downgrades install"
QUERY = " ".join(apt.QUERY_ALL)

# The files to write, and the commands to compare.
SIMULATIONS = {
    "no pin": ({}, [UPGRADE, f"{INSTALL} epoch", f"{INSTALL} rival", f"{INSTALL} library-"]),
    "versions": ({}, [f"{INSTALL} tool=1", f"{INSTALL} tool=1 library=1", "apt-get -s -y install plain=1.9-1"]),
    "unknown": ({}, [f"{INSTALL} tool=4", f"{INSTALL} nothing", "dpkg-query -W -f ${Package} tool nothing"]),
    "index": ({}, ["apt-cache madison plain epoch", "apt-cache show tool=1", "apt-cache pkgnames kernel-"]),
    "name": ({SITE: pin("plain", "*", -1)}, [UPGRADE, f"{INSTALL} plain=1.10-1", "apt-cache policy"]),
    "dependency": ({SITE: pin("library", "*", -1)}, [UPGRADE, f"{INSTALL} tool"]),
    "glob": ({SITE: pin("kernel-* ep*", "*", -1)}, [UPGRADE, f"{INSTALL} epoch"]),
    "version": ({SITE: pin("plain", "1.10-1", 600)}, [UPGRADE, "apt-cache policy"]),
    "low": ({SITE: pin("plain", "1.10-*", 99)}, [UPGRADE]),
    "999": ({SITE: pin("plain", "1.9*", 999)}, [UPGRADE]),
    "1000": ({SITE: pin("plain", "1.9*", 1000)}, [UPGRADE, "apt-get -s -y dist-upgrade"]),
    "1001": ({SITE: pin("tool library", "1", 1001)}, [UPGRADE, f"{INSTALL} tool"]),
    "first wins": ({SITE: pin("plain", "1.10-1", 600) + pin("plain", "*", -1)}, [UPGRADE]),
    "ignored file": ({f"{SITE}.txt": pin("plain", "*", -1)}, [UPGRADE]),
    "native": ({SITE: pin("both", "2", -1)}, [f"{INSTALL} both", f"{INSTALL} both:i386"]),
    "any architecture": ({SITE: pin("both:any", "2", -1)}, [f"{INSTALL} both", f"{INSTALL} both:i386"]),
    "options": (
        {PRIVATE: pin("plain", "*", -1), SITE: pin("plain", "1.10-1", 600) + pin("tool library", "2", 600)},
        [f"{UPGRADE} -o Dir::Etc::Preferences={PRIVATE}", f"{UPGRADE} -o Dir::Etc::PreferencesParts=/dev/null"],
    ),
    "named in an upgrade": ({}, [f"{UPGRADE} --only-upgrade library=2"]),
}
HOLDS = [
    "apt-mark hold library epoch",
    f"{QUERY} *",
    UPGRADE,
    f"{UPGRADE} --ignore-hold --allow-change-held-packages",
    f"{INSTALL} library=3 tool",
    f"{INSTALL} --allow-change-held-packages tool",
    f"{INSTALL} --allow-change-held-packages --ignore-hold tool",
    f"{INSTALL} --allow-change-held-packages rival",
    f"{INSTALL} --allow-change-held-packages --ignore-hold rival",
    "apt-get -y dist-upgrade",
    QUERY,
    "apt-get -y --allow-change-held-packages install library tool",
    QUERY,
    "apt-mark hold library",
    "apt-get -y --allow-change-held-packages remove library",
    QUERY,
]
PACKAGED_PIN = ["apt-get -y install pinning", UPGRADE, "apt-get -y remove pinning", QUERY, UPGRADE]
PACKAGED_PIN += ["apt-get -y purge pinning", QUERY, UPGRADE]


def understood(argv, answer):
    """Return what the collection takes from an answer."""
    if answer.rc:
        return answer.rc, re.search(r"(?m)^(E|dpkg-query): .*", answer.err)[0]  # apt 3 adds further errors
    if "-s" in argv:
        transaction = apt.parse_simulation(answer)
        changes = (transaction.installed, transaction.upgraded, transaction.downgraded, transaction.removed)
        listed = re.findall(r"(kept back|DOWNGRADED):\n((?: .*\n)*)", answer.out)
        return [sorted(part) for part in changes], {heading: set(names.split()) for heading, names in listed}
    if "madison" in argv:
        return apt.parse_offers(answer.out)
    if "show" in argv:
        return apt.parse_exact_depends(answer.out)
    if "policy" in argv:
        return answer.out.partition("Pinned packages:")[2]
    return sorted(answer.out.splitlines()) if argv[0] in ("dpkg-query", "apt-cache") else None


class Pair:
    """The real apt and the stand-in, with the same packages."""

    def __init__(self, folder, archive):
        self.real = Manager(folder, "ubuntu")
        self.real.repositories = archive
        self.real.write("/etc/dpkg/dpkg.cfg", "force-unsafe-io\n")
        self.real.check("sh", "-c", "dpkg --add-architecture i386 && apt-get update")
        self.host = FakeHost()
        self.host.programs.update(Apt(self.host, ARCHIVE).programs)
        self.compare([f"apt-get -y install {INSTALLED}"])

    def compare(self, commands):
        for command in commands:
            argv = tuple(command.split())
            done = self.real.run(*argv)
            real = Answer(done.returncode, done.stdout, done.stderr)
            assert understood(argv, self.host.ask(argv)) == understood(argv, real), command


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    folder = tmp_path_factory.mktemp("archive")
    write_debs(folder / "ubuntu", ARCHIVE)
    return folder


@pytest.fixture(scope="module")
def unchanged(tmp_path_factory, archive):
    return Pair(tmp_path_factory.mktemp("apt"), archive)


@pytest.mark.parametrize(("files", "commands"), SIMULATIONS.values(), ids=SIMULATIONS)
def test_simulations_and_queries(unchanged, files, commands):
    for path, text in files.items():
        unchanged.real.write(path, text)
        unchanged.host.put(path, text)
    try:
        unchanged.compare(commands)
    finally:
        for path in files:
            unchanged.real.path(path).unlink()
            del unchanged.host.files[path]


@pytest.mark.parametrize("commands", [HOLDS, PACKAGED_PIN], ids=["holds", "a package's pin"])
def test_changes(tmp_path, archive, commands):
    Pair(tmp_path, archive).compare(commands)
