# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The CUDA test process, run for real over a libcuda that is compiled against NVIDIA's cuda.h."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import process
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cuda import kernels
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cuda.run import (
    CAUSES,
    CudaResult,
    exercise_device,
)
from tests.gpu import cuda as stand_in
from tests.gpu.fake import gpu_host
from tests.gpu.model import Machine
from tests.real import install
from tests.real.nvidia import cuda_library
from tests.sim import gpu
from tests.sim.few_hosts import build, of_task
from tests.sim.tree import PROFILES

UUID = "GPU-00000000-0000-4000-8000-000000000000"
CALLS = (
    *("cuInit", "cuDeviceGetCount", "cuDeviceGet", "cuDevicePrimaryCtxRetain", "cuCtxSetCurrent", "cuMemAlloc_v2"),
    *("cuMemcpyHtoD_v2", "cuMemcpyDtoH_v2", "cuMemFree_v2", "cuDevicePrimaryCtxRelease_v2"),
    *("cuDeviceGetAttribute", "cuModuleLoadData", "cuModuleGetFunction", "cuLaunchKernel", "cuMemGetInfo_v2"),
    *("cuEventCreate", "cuEventRecord", "cuEventSynchronize", "cuEventElapsedTime"),
)


@pytest.fixture(scope="module")
def toolkit():
    return cuda_library.toolkit()


@pytest.fixture(scope="module")
def errors():
    return cuda_library.errors()


@pytest.fixture(scope="module")
def library():
    return cuda_library.build()


def exercise(folder, mock="", timeout=120, **more):
    class WithLibrary(Host):
        def ask(self, argv, timeout=60, stdin=""):
            return super().ask(("env", f"LD_LIBRARY_PATH={folder}", f"CUDA_MOCK={mock}", *argv), timeout, stdin)

    return exercise_device(WithLibrary(), UUID, timeout, **more)


def test_a_working_device_passes_without_this_process_s_environment(library, monkeypatch):
    monkeypatch.setenv("TEST_SECRET", "the library aborts if it sees this")
    result = exercise(library)
    assert (result.problem, result.done) == ("", "7.9 GiB of memory and 16 multiprocessors work.")


@pytest.mark.parametrize(
    ("mock", "depth"), [("", "shared"), ("attribute 17", "whole"), ("attribute 18", "whole")], ids=str
)
def test_a_shared_device_keeps_three_quarters_of_its_memory(library, mock, depth):
    assert exercise(library, mock, depth=depth).done.startswith("2.0 GiB of memory")


def test_a_start_creates_no_context(library):
    assert exercise(library, "cuDevicePrimaryCtxRetain crash", depth="start") == CudaResult(found=True)


@pytest.mark.parametrize("name", ["JIT_COMPILER_NOT_FOUND", "JIT_COMPILATION_DISABLED", "UNSUPPORTED_PTX_VERSION"])
def test_without_a_compiler_the_copy_is_the_test(library, errors, name):
    [number] = [number for number, known in errors.items() if known == f"CUDA_ERROR_{name}"]
    result = exercise(library, f"cuModuleLoadData {number}")
    assert not result.problem
    assert result.done.endswith(f"cannot compile the full test (CUDA_ERROR_{name}).")


@pytest.mark.parametrize("architecture", [50, 61, 75, 80, 90, 100, 120])
def test_ptxas_compiles_the_kernels(tmp_path, architecture):
    ptxas = install.conda("ptxas", "cuda-nvcc-tools=12.9") / "bin/ptxas"  # the last release with sm_50
    for text in (kernels.FROM_MAXWELL, *[kernels.FROM_AMPERE] * (architecture >= 80)):
        (tmp_path / "test.ptx").write_text(text)
        done = subprocess.run(
            [ptxas, f"-arch=sm_{architecture}", "test.ptx"], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("OUT_OF_MEMORY", "no free memory"),
        ("NOT_INITIALIZED", "failed to initialize"),
        ("DEVICE_UNAVAILABLE", "busy"),
        ("NO_DEVICE", "does not find the device"),
        ("INVALID_DEVICE", "does not find the device"),
        ("ECC_UNCORRECTABLE", "ECC"),
        ("SYSTEM_NOT_READY", "Fabric Manager"),
        ("SYSTEM_DRIVER_MISMATCH", "different versions"),
        ("COMPAT_NOT_SUPPORTED_ON_DEVICE", "cuda-compat"),
        ("MPS_CONNECTION_FAILED", "MPS"),
        ("MPS_RPC_FAILURE", "MPS"),
        ("MPS_SERVER_NOT_READY", "MPS"),
        ("UNKNOWN", "nvidia_uvm"),
    ],
)
def test_errors_are_translated(library, errors, name, cause):
    [number] = [number for number, known in errors.items() if known == f"CUDA_ERROR_{name}"]
    result = exercise(library, f"cuInit {number}")
    assert result == CudaResult(
        f"cuInit failed with error {number} (CUDA_ERROR_{name}). {CAUSES[number]}", error=number
    )
    assert cause in result.problem


@pytest.mark.parametrize("call", CALLS)
def test_every_call_is_checked(library, call):
    assert exercise(library, f"{call} 12345").problem.startswith(f"{call} failed with error 12345 (unknown error).")


@pytest.mark.parametrize(
    ("fault", "call"),
    [
        *((str(number), stand_in.FAILING_CALLS.get(number, "cuInit")) for number in stand_in.ERROR_NAMES),
        ("crash", "cuMemcpyHtoD_v2"),
        ("corrupt", "cuMemcpyDtoH_v2"),
        ("memory", "check"),
        ("scalar", "scalar"),
    ],
)
def test_the_stand_in_fails_like_the_real_process(library, fault, call):
    host = gpu_host(Machine.from_products(["H100-80GB"]))
    host.machine.cards[0].cuda = fault
    result = exercise(library, f"{call} {'corrupt' if fault in ('memory', 'scalar') else fault}")
    assert result.problem
    assert result == exercise_device(host, UUID, 60)


def test_a_hang_that_ignores_sigterm_times_out(library, monkeypatch):
    monkeypatch.setattr(process, "GRACE", 0.5)
    result = exercise(library, "cuDevicePrimaryCtxRetain hang", timeout=2)
    assert result.timed_out is True
    assert "within 2 seconds" in result.problem


def test_a_process_that_no_signal_ends_is_left_behind(library, monkeypatch):
    killpg, groups = os.killpg, set()
    monkeypatch.setattr(process, "GRACE", 0.1)
    monkeypatch.setattr(os, "killpg", lambda group, _signal: groups.add(group))
    monkeypatch.setattr(subprocess.Popen, "__del__", lambda _process: None)  # it warns of a running child
    assert exercise(library, "cuInit hang", timeout=1).timed_out
    [child] = groups
    killpg(child, signal.SIGKILL)
    assert os.waitpid(child, 0) == (child, signal.SIGKILL)


def test_a_library_that_cannot_be_loaded(tmp_path):
    (tmp_path / "libcuda.so.1").write_text("")
    assert exercise(tmp_path).problem.startswith("Cannot load the CUDA library")


def test_nvidia_s_stub_library_is_recognized_and_has_every_function(toolkit, tmp_path):
    stub = shutil.copy(toolkit / "lib/stubs/libcuda.so", tmp_path / "libcuda.so.1")
    assert "toolkit's stub" in exercise(tmp_path).problem
    assert all(f"\0{call}\0".encode() in Path(stub).read_bytes() for call in CALLS)


@pytest.mark.matrix
def test_the_process_runs_from_the_program_and_from_the_module(library, tmp_path):
    names = ("program", "module")
    variables = {"module": {"bcd_program_pass": False}}
    hosts = build(tmp_path, dict.fromkeys(names), dict.fromkeys(names, PROFILES["rtx"]), variables)
    for name in names:
        host = hosts.host(name)
        host.write(gpu.REAL_CUDA, "")
        shutil.copy(library / "libcuda.so.1", f"{host.tree}{gpu.LIBRARY}/libcuda.so.1")
    played = hosts.play("verify", as_json=True)
    assert played.rc == 0, played.out + played.err
    assert [of_task(played, "Test the GPUs", f"{name}-01")[0]["state"] for name in names] == ["passed"] * 2
