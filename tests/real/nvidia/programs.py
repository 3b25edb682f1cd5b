# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Install nvidia-smi and compile the mock NVML for it."""

from __future__ import annotations

import re
import shutil
from functools import cache
from pathlib import Path

from tests.real import install

SUITES = {535: "bookworm", 550: "trixie"}
SOURCES = Path(__file__).with_name("nvml")
LIBRARY = "libnvidia-ml.so.1"


@cache
def nvidia_smi(branch):
    """Return a folder with the nvidia-smi of a driver branch and the mock library."""
    package = install.debian_files(f"nvidia-smi-{branch}", SUITES[branch], "nvidia-smi")
    library = _mock_library()

    def build(folder):
        shutil.copy(package / "usr/lib/nvidia/current/nvidia-smi", folder)
        shutil.copy(library, folder)

    return install.cached(f"nvidia-smi-{branch}-mocked", (package.name, library.parent.name), build)


def _mock_library():
    def build(folder):
        install.system_packages("gcc", "libc6-dev")
        header = next(install.conda("nvml-header", "cuda-nvml-dev=12.9").glob("targets/*/include/nvml.h"))
        # Every function that the mock does not define returns NVML_ERROR_NOT_SUPPORTED.
        names = sorted(set(re.findall(r"DECLDIR (nvml\w+) *\(", header.read_text())))
        stubs = folder / "stubs.c"
        stubs.write_text("".join(f"__attribute__((weak)) int {name}(void) {{ return 3; }}\n" for name in names))
        # -Bsymbolic: nvidia-smi has functions of the same names, which must not replace the mock's.
        flags = ("-shared", "-fPIC", "-Wall", "-Wl,-Bsymbolic", "-isystem", header.parent)
        install.run("gcc", *flags, "-o", folder / LIBRARY, stubs, *SOURCES.glob("*.c"))

    sources = [path.read_text() for path in (Path(__file__), *sorted(SOURCES.iterdir()))]
    return install.cached("nvml-mock", sources, build) / LIBRARY
