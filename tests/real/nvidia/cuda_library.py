# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Compile the mock libcuda against NVIDIA's header."""

from __future__ import annotations

import re
from pathlib import Path

from tests.real import install

SOURCE = Path(__file__).with_name("libcuda.c")


def toolkit():
    packages = ("cuda-cudart-dev_linux-64=13.2", "cuda-driver-dev_linux-64=13.2")
    return install.conda("cuda-header", *packages) / "targets/x86_64-linux"


def errors():
    """Return the names of the header's errors, by number."""
    pairs = re.findall(r"^\s+(CUDA_ERROR_\w+)\s+= (\d+)", (toolkit() / "include/cuda.h").read_text(), re.MULTILINE)
    return {int(number): name for name, number in pairs}


def build():
    """Return the cached folder with libcuda.so.1."""

    def compile_into(folder):
        install.system_packages("gcc", "libc6-dev")
        cases = (f'case {name}: *name = "{name}"; return CUDA_SUCCESS;\n' for name in errors().values())
        (folder / "error_names.h").write_text("".join(cases))
        flags = ("-shared", "-fPIC", "-Wall", "-Werror", "-I", folder, "-isystem", toolkit() / "include")
        install.run("gcc", *flags, "-o", folder / "libcuda.so.1", SOURCE)

    return install.cached("cuda-mock", (str(toolkit()), SOURCE.read_text()), compile_into)
