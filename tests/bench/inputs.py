# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print the CPU time and peak memory for each input at its usual size, and the ratios at 10 and 100 times that size.

usage: python -m tests.bench.inputs [WORD...]    (only the cases whose names contain a word)

A linear input has ratios of about 10 or less, and a quadratic one of up to 100.
"""

from __future__ import annotations

import json
import sys
import tempfile
import time
import tracemalloc
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    SectionOptions,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import cpulist, toml, yaml_subset
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import pod_resources
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig import probe as mig
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi_lists
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot import grub
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.swap import sources
from tests.fuzz import seeds
from tests.kubelet import pods
from tests.unit.fakes.fake_host import FakeHost

CASES = {}
FOLDER = tempfile.TemporaryDirectory(prefix="bcd-bench-")


def case(name, usual):
    """Register a function that builds an input of a given size and returns the call to measure."""
    return lambda prepare: CASES.setdefault(name, (usual, prepare))[1]


class IndexedHost(FakeHost):
    """FakeHost scans all its files to list a directory, which would make the host superlinear, not the product."""

    def names(self, path):
        return () if path.startswith("/sys/module/") else super().names(path)

    def exists(self, path):
        return path in self.files or (not path.startswith("/sys/module/") and super().exists(path))


def first_pass(files, units, programs=None, check=False):
    host = PredictedHost(IndexedHost(files)) if check else IndexedHost(files, programs)
    ended = section.converge_section(SectionOptions(units=units), host, StateFiles(host))
    assert all(outcome.steps and not outcome.failure for outcome in ended.outcomes), ended


@case("Spec file, assignments", 100)
def spec_file(count):
    entry = json.loads(seeds.ASSIGNMENTS[0])["assignments"][0]
    path = Path(FOLDER.name, "spec.json")
    path.write_text(json.dumps({"devices": [entry] * count}, indent=2), encoding="utf-8")
    return lambda: converge.from_spec(converge.read_json(str(path), "--spec"))


@case("File read, 64 KiB blocks", 1)
def file_read(count):
    path = Path(FOLDER.name, "large")
    path.write_bytes(b"x" * 65536 * count)
    return lambda: converge.machine.Host().read(str(path))


@case("First pass, sysctls", 30)
def sysctls(count, check=False):
    files = {f"/proc/sys/net/ipv4/conf/eth{number}/arp_announce": "0\n" for number in range(count)}
    values = {f"net.ipv4.conf.eth{number}.arp_announce": 2 for number in range(count)}
    return lambda: first_pass(files, {"sysctl": values}, check=check)


@case("Check mode, sysctls", 30)
def sysctls_checked(count):
    return sysctls(count, check=True)


@case("First pass, kernel modules with options", 10)
def modules(count):
    def modprobe(host, argv):
        if "--resolve-alias" not in argv:
            for name, text in (("initstate", "live"), ("refcnt", "0"), ("parameters/debug", "1")):
                host.put(f"/sys/module/{argv[-1]}/{name}", text)
        return Answer(0, f"{argv[-1]}\n")

    names = [f"module_{number}" for number in range(count)]
    files = {"/proc/sys/kernel/osrelease": "6.12.0\n"}
    units = {"kernel-modules": {"load": names, "options": dict.fromkeys(names, "debug=1")}}
    return lambda: first_pass(files, units, {"modprobe": modprobe})


@case("TOML, tables", 50)
def toml_tables(count):
    text = "".join(f'[plugins."io.cri".r{number}]\na = [\n  "b",\n]\nc = {{d = 1}}\n' for number in range(count))
    return lambda: toml.document.__wrapped__(text, "file")


@case("YAML, CDI devices", 50)
def yaml_devices(count):
    device = "- name: gpu\n  containerEdits:\n    deviceNodes:\n    - {path: /dev/nvidia0, major: 195}\n"
    return lambda: yaml_subset.parse("devices:\n" + device * count, "file")


@case("YAML, items on one line", 200)
def yaml_line(count):
    return lambda: yaml_subset.parse(f"args: [{', '.join(['/usr/lib/libcuda.so.1'] * count)}]", "file")


@case("`nvidia-smi -L`, GPUs of 7 MIG devices", 8)
def gpu_listing(count):
    devices = "".join(f"  MIG 1g.10gb     Device  {number}: (UUID: MIG-{number})\n" for number in range(7))
    text = "".join(f"GPU {number}: NVIDIA H100 (UUID: GPU-{number})\n{devices}" for number in range(count))
    return lambda: smi_lists.parse_list(text)


@case("`nvidia-smi mig -lgi`, instances", 56)
def mig_listing(count):
    lines = seeds.smi_output("-lgi")[0].splitlines()
    text = "\n".join(lines[:-2] + lines[-2:] * count)
    return lambda: mig.parse_lgi(text)


@case("CPU list, ranges of 8,192 CPUs", 20)
def cpu_ranges(count):
    return lambda: cpulist.parse(",".join(["0-8191", "0-8191:1/2"] * (count // 2)))


@case("The kubelet's pod list, pods", 110)
def pod_list(count):
    message = pods.listed([seeds.POD]) * count
    return lambda: pod_resources.parse_list_response(message)


@case("`/etc/default/grub`, lines", 30)
def grub_lines(count):
    text = 'GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX quiet"\nGRUB_TIMEOUT=5\n' * (count // 2)
    return lambda: grub.with_arguments(text, (), (("iommu=pt",),))


@case("`/etc/fstab`, lines", 20)
def fstab_lines(count):
    text = "".join(f"/dev/sd{number} none swap sw 0 0\n" for number in range(count))
    return lambda: sources.uncomment_swap(sources.comment_out_swap(text), sources.swap_lines(text))


def measure(call):
    """Return the least CPU time of a few calls, and the peak of Python's allocations."""
    times = []
    while sum(times) < 0.2 and len(times) < 50:
        start = time.process_time()
        call()
        times.append(time.process_time() - start)
    tracemalloc.start()
    call()
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    return min(times), peak


def main(words):
    print("| Input | Usual size | CPU, ms | Time, 10 : 1 | Time, 100 : 10 | Memory, 10 : 1 | Memory, 100 : 10 |")
    print("|---|---|---|---|---|---|---|")
    for name, (usual, prepare) in CASES.items():
        if not words or any(word in name for word in words):
            times, peaks = zip(*(measure(prepare(usual * factor)) for factor in (1, 10, 100)))
            ratios = " | ".join(f"{row[step + 1] / row[step]:.1f}" for row in (times, peaks) for step in (0, 1))
            print(f"| {name} | {usual} | {times[0] * 1000:.2f} | {ratios} |", flush=True)


if __name__ == "__main__":
    with FOLDER:
        main(sys.argv[1:])
