# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The stock archives, with the same drivers from two packagers. Ubuntu drops old versions, and NVIDIA keeps them."""

from __future__ import annotations

import hashlib
import shutil
import tempfile
from pathlib import Path

from tests.real import install
from tests.real.packages import stock_archives
from tests.real.packages.repositories import RpmBuilder, fabric_manager, red_hat_driver, write_debs
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes import driver_archives
from tests.unit.fakes.driver_archives import R570, R580, VERSIONS, nvidia_repository, retired_driver, ubuntu_archive

SUCCESSORS = {R570: "580", R580: "595"}
TOOLKIT = driver_archives.Deb("cuda-toolkit-13-0", "13.0.2-1")  # it depends on no driver


def publish(host, *versions, retired=()):
    """Let Ubuntu's archive have only these drivers. The host learns of it with its next refresh.

    The drivers in `retired` are transitional packages that lead to their branch in SUCCESSORS.
    """
    index = ""
    for folder in (*versions, *(f"{version}-retired" for version in retired)):
        stanzas = (host.real.repositories / "ubuntu" / folder / "Packages").read_text()
        index += stanzas.replace("Filename: .", f"Filename: ../repositories/ubuntu/{folder}")
    host.real.write("/drivers/Packages", index)
    host.real.write("/etc/apt/sources.list.d/drivers.list", "deb [trusted=yes] file:/drivers ./\n")


def archives():
    """Return the cached folder that stands in for `stock_archives.archives`."""
    stock = stock_archives.archives()

    def build(folder):
        with tempfile.TemporaryDirectory() as scratch:
            builder = RpmBuilder(Chroot(Path(scratch), stable_tools(), stock))
            out = builder.chroot.path("/out")
            shutil.copytree(stock, out, ignore=shutil.ignore_patterns("InRelease", "repodata"), dirs_exist_ok=True)
            shutil.rmtree(out / "nvidia/ubuntu")
            shutil.rmtree(out / "nvidia/rpm")
            for version in VERSIONS:
                write_debs(out / "ubuntu" / version, ubuntu_archive([version]))
                builder.build("nvidia/rpm", f"3:{version}-1.el9", red_hat_driver(version))
                builder.build("nvidia/rpm", f"{version}-1", {fabric_manager(version): []})
            for version, successor in SUCCESSORS.items():
                write_debs(out / "ubuntu" / f"{version}-retired", retired_driver(version, successor))
            write_debs(out / "nvidia/ubuntu", [*nvidia_repository(VERSIONS), TOOLKIT])
            index = (out / "nvidia/ubuntu/Packages").read_bytes()
            digest = f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} Packages\n"
            (out / "nvidia/ubuntu/Release").write_text(
                f"Label: NVIDIA CUDA\nDate: Thu, 01 Jan 2026 00:00:00 UTC\n{digest}"
            )
            builder.chroot.check("sh", "-ec", stock_archives.SIGN)
            builder.add_streams("nvidia/rpm", VERSIONS)
            shutil.copytree(out, folder, dirs_exist_ok=True)

    sources = [Path(path).read_text() for path in (__file__, driver_archives.__file__)]
    return install.cached("packager-archives", (stock.name, *sources), build)
