#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: gpu_verify
short_description: Verify that a host's NVIDIA GPUs work
version_added: 1.0.0
description:
  - Tests each free GPU and MIG device in a child process, all GPUs at once. It writes and checks all free memory, and
    has every multiprocessor do the same arithmetic. It needs the driver's C(libcuda.so.1), and no CUDA toolkit.
  - Beside a display or an idle container, it leaves most of the memory alone.
  - Adds the results to the record of M(bettercompute.bcd.gpu_health), so a GPU that fails gets no new hold until it
    passes. Fails for the other findings in that record too.
  - Compares the GPU counts of the PCI bus, C(nvidia-smi), CUDA and O(expected_gpus). Checks the NVLink fabric, its
    links and NVIDIA's CDI spec, and optionally runs C(dcgmi diag).
  - On a host with RDMA, checks its ports, the locked-memory limit of containerd, dockerd and slurmd, and ACS between
    GPUs and adapters. Checks IMEX where it runs. These only warn, unless the options below expect more.
  - A device that a hold, a pending release, a virtual machine or a compute process has is reported as not tested.
    A Kubernetes hold does not count while bcd has cordoned the Node.
  - Requires root, and does not use the helper. Changes no configuration, but holds the host's lock while it runs.
notes:
  - The kernels of the CUDA test have run on one physical GPU, an H200 without MIG. The rest of this module has been
    tested against stand-ins for C(libcuda) and DCGM.
  - Also not tested are the devices of pods and Slurm jobs, the other MIG devices of a used GPU instance, GPUs whose
    compute mode admits no further process, and all GPUs of bcd's MPS daemon while one of them is in use.
  - An inactive NVLink fails a host with NVSwitches, and is a warning elsewhere, where a link may have no bridge. GPUs
    before Hopper do not report their fabric, and fail with CUDA error 802 instead.
  - A CDI spec is required only if C(container-toolkit) is applied with C(cdi) on. ACS is checked only on bare metal,
    and not with C(pci=config_acs=) or on a PCIe switch that has a device on vfio-pci.
  - DCGM only warns if it objects to persistence mode, a graphics process or a CUDA variable. It is not tested on a MIG
    layout that it refuses.
  - A test that is stuck in the kernel is left behind, and no other device of that GPU is tested.
options:
  expected_gpus:
    description:
      - The number of physical NVIDIA GPUs on the PCI bus, including those of virtual machines.
      - Without it, a GPU that was already missing at boot goes unnoticed.
    type: int
  expected_rdma_ports:
    description:
      - The least number of active RDMA ports. With fewer, the check V(rdma) fails.
      - Without it, a port that is down counts as unused. Ports that manage NVLink switches never count.
    type: int
    version_added: 1.1.0
  expected_rdma_rate:
    description:
      - The least rate of those ports, in Gb/s. Without O(expected_rdma_ports), every active port must have it.
    type: int
    version_added: 1.1.0
  require:
    description: Checks that fail unless they pass, also if they cannot run or do not apply. O(skip) overrides this.
    type: list
    elements: str
    choices: [memlock, acs, imex]
    default: []
    version_added: 1.1.0
  timeout:
    description:
      - The seconds that the CUDA test of one device may take, from 1 to 3600, or a duration such as V(2m).
      - In the first ten minutes after a boot, also how long to wait for the expected RDMA ports and a required IMEX.
    type: int
    default: 60
  dcgm_level:
    description:
      - The level of C(dcgmi diag) to run, or V(0) for none. DCGM must be installed and running.
      - Levels from V(2) put all GPUs under load. They are refused, which fails the verification, while any GPU of the
        driver is in use.
    type: int
    choices: [0, 1, 2, 3, 4]
    default: 0
  dcgm_timeout:
    description:
      - The seconds that C(dcgmi diag) may take, from 1 to 86400. The defaults for levels 1 to 4 are 300, 1200, 5400
        and 14400. A duration such as V(10m) is accepted too.
    type: int
  skip:
    description: Checks to leave out.
    type: list
    elements: str
    choices: [fabric, nvlink, cdi, rdma, memlock, acs, imex, health]
    default: []
  fail_on:
    description:
      - The results that fail the task. See RV(state). V(partial) fails unless every device passed.
      - V(untested) fails if anything failed, or if the host has GPUs and none could be tested.
      - V(failed) fails only if a device or a check failed.
      - V(never) succeeds with any result. Invalid options and a missing root privilege still fail the task.
    type: str
    choices: [partial, untested, failed, never]
    default: untested
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes.read_only
attributes:
  check_mode:
    description: Runs the same tests without the host's lock, except C(dcgmi diag) from level 2. Records nothing.
    support: full
author:
  - bettercompute (@bettercompute)
seealso:
  - module: bettercompute.bcd.host_doctor
"""

EXAMPLES = r"""
- name: Verify the free GPUs
  bettercompute.bcd.gpu_verify:

- name: Accept a new host only if all eight GPUs pass, also under load
  bettercompute.bcd.gpu_verify:
    expected_gpus: 8
    dcgm_level: 2
    fail_on: partial

- name: Accept a training host only with eight ports of 400 Gb/s that jobs can use
  bettercompute.bcd.gpu_verify:
    expected_rdma_ports: 8
    expected_rdma_rate: 400
    require: [memlock, acs]
"""

RETURN = r"""
state:
  description:
    - V(failed) if a device or a check failed.
    - Otherwise V(passed) if every device was tested, V(partial) if some were, V(untested) if none was, and V(no_gpus)
      if the host has no NVIDIA GPU.
  returned: unless the request is refused
  type: str
  sample: passed
summary:
  description: The result in words, with the cause of each failure and the reason for each untested device.
  returned: unless the request is refused
  type: str
  sample: 8 of 8 device(s) passed.
counts:
  description: The numbers of whole GPUs. Null if the host could not be read.
  returned: unless the request is refused
  type: dict
  contains:
    expected:
      description: The value of O(expected_gpus), or null.
      type: int
    pci:
      description: The GPUs on the PCI bus.
      type: int
    withheld:
      description: The GPUs that are bound to C(vfio-pci) or excluded by a module option or C(nvidia-smi drain).
      type: int
    nvidia_smi:
      description: The GPUs that C(nvidia-smi) lists, which must be all that are not withheld.
      type: int
    cuda:
      description: The GPUs that CUDA found, which must be all that were tested.
      type: int
    not_tested:
      description: The GPUs that C(nvidia-smi) lists and on which no device was tested.
      type: int
devices:
  description: Each whole GPU, or its MIG devices in MIG mode.
  returned: unless the request is refused
  type: list
  elements: dict
  contains:
    id:
      description: The ID that an assignment uses, or the PCI address of a GPU whose UUID is unknown.
      type: str
      sample: GPU-5f1c2a90-0000-4000-8000-000000000001/gi2/ci0
    uuid:
      description: The UUID of the GPU or MIG device. Null for a withheld GPU.
      type: str
    pci:
      description: The GPU's PCI address.
      type: str
    status:
      description: V(passed), V(failed) or V(not_tested).
      type: str
    message:
      description: The cause of a failure and how to fix it, or the reason why the device was not tested.
      type: str
    cuda_error:
      description: The error number that CUDA returned, or null.
      type: int
      sample: 802
    speeds:
      description: The speeds in the CUDA test, C(arithmetic) in GFLOPS and C(memory) in GB/s. Empty unless it passed.
      type: dict
      sample: {"arithmetic": 64000, "memory": 4400}
      version_added: 3.0.0
checks:
  description: The checks of the whole host.
  returned: unless the request is refused
  type: list
  elements: dict
  contains:
    check:
      description:
        - V(counts), V(fabric), V(nvlink), V(cdi) or V(dcgm). Of these, only V(counts) runs if the driver has no GPU.
        - V(rdma), V(memlock) and V(acs) on a host with RDMA, and V(imex) where it runs, or if the options name them.
        - V(health) appears only if the record has another finding, or cannot be written.
        - V(toolkit) appears only as a warning, for C(no-cgroups = true) in its C(config.toml) outside a user namespace.
        - V(driver) and V(host) appear only as failures, if the GPUs cannot be listed or the host cannot be read or
          locked.
      type: str
    status:
      description: V(passed), V(warning), V(failed) or V(not_tested). Only V(failed) affects RV(state).
      type: str
    message:
      description: The finding and, for a problem, how to fix it.
      type: str
    pci:
      description: The GPU that still has to pass a test.
      returned: for such a warning of V(health)
      type: str
report:
  description: A human-readable line for each device and check.
  returned: unless the request is refused
  type: list
  elements: str
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "expected_gpus": {"type": "int"},
    "expected_rdma_ports": {"type": "int"},
    "expected_rdma_rate": {"type": "int"},
    "timeout": {"type": "int", "default": 60},
    "dcgm_level": {"type": "int", "choices": [0, 1, 2, 3, 4], "default": 0},
    "dcgm_timeout": {"type": "int"},
    "skip": {
        "type": "list",
        "elements": "str",
        "choices": ["fabric", "nvlink", "cdi", "rdma", "memlock", "acs", "imex", "health"],
        "default": [],
    },
    "require": {"type": "list", "elements": "str", "choices": ["memlock", "acs", "imex"], "default": []},
    "fail_on": {"type": "str", "choices": ["partial", "untested", "failed", "never"], "default": "untested"},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.verify.run import (
        verify_result,
    )

    module = create_module(OPTIONS)
    exit_with(module, verify_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
