# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compile the stand-in driver in driver/ for the guest's kernel, in a throwaway tree with Debian's compiler."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.lab.labvm import recipe
from tests.real import install
from tests.real.systemd.nvidia_packages import MODULES, OPEN, Contents

SOURCES = Path(__file__).parent / "driver"
TOOLS = ("coreutils", "dash", "findutils", "gcc", "grep", "libc6-dev", "make", "mawk", "sed")


def compile_driver(kernel):
    """Return the contents of NVIDIA's packages, and the module that adds GPUs to a PCI bus."""
    sources = [path.read_bytes() for path in (Path(__file__), *sorted(SOURCES.iterdir()))]
    folder = install.cached("lab-driver", (kernel, recipe.DRIVERS, sources), lambda target: _build(target, kernel))
    modules = {
        driver: {name: (folder / "-".join(driver) / f"{name}.ko").read_bytes() for name in MODULES}
        for driver in recipe.DRIVERS
    }
    return Contents(kernel, modules, (folder / "client").read_bytes()), (folder / "bus" / "lab_gpus.ko").read_bytes()


def _build(folder, kernel):
    tree = folder / "tree"
    packages = ",".join((f"linux-headers-{kernel}", *TOOLS))
    # Unpacking is much quicker than installing, but leaves out the links that maintainer scripts create.
    options = ("--mode=root", "--variant=extract", f"--keyring={install.KEYRING}", f"--include={packages}")
    install.run("unshare", "--mount", "mmdebstrap", *options, recipe.SUITE, tree, install.mirror())
    for name in ("bin", "lib", "lib64", "sbin"):
        if not (tree / name).exists():
            (tree / name).symlink_to(f"usr/{name}")
    (tree / "usr/bin/awk").symlink_to("mawk")

    def run(*argv):
        install.run("chroot", tree, *argv, env={"PATH": "/usr/sbin:/usr/bin", "LC_ALL": "C"})

    def make(name, modules, *settings):
        shutil.copytree(SOURCES, tree / "tmp" / name)
        headers = f"/usr/src/linux-headers-{kernel}"
        run("make", "-s", "-C", headers, f"M=/tmp/{name}", f"LAB_MODULES={' '.join(modules)}", *settings, "modules")
        (tree / "tmp" / name).rename(folder / name)

    shutil.copy(SOURCES / "client.c", tree / "tmp")
    run("gcc", "-O1", "-Wall", "-o", "/tmp/client", "/tmp/client.c")
    (tree / "tmp" / "client").rename(folder / "client")
    make("bus", ["lab_gpus"], "LAB_VERSION=1", "LAB_OPEN=1")
    for driver in recipe.DRIVERS:
        make("-".join(driver), MODULES, f"LAB_VERSION={driver.version}", f"LAB_OPEN={int(driver.flavour == OPEN)}")
    shutil.rmtree(tree)
