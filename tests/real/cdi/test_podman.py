# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.file_steps import HEADER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.version import release_in
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.spec import supports_cdi_version
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.versions import VERSIONS
from tests.unit.fakes.hold_host import VENDOR, assign, converge_holds, generate, hold_host, part, spec, uuids

RENDER = "/dev/dri/renderD128"
CONTROL = "/run/nvidia-mps/control"


def host_beside(podman, restricted=RENDER):
    """Return a simulated host with this Podman, two MIG devices on GPU 1, and a node that only group 44 may open."""
    host = hold_host()
    version = podman.version()
    host.programs["podman"] = lambda *_call: Answer(0, version)
    host.mig = part(host, 1, "1g.10gb", "1g.10gb")
    host.put(RENDER, "")
    # The test container may open only major 195.
    host.put("/proc/devices", "Character devices:\n195 nvidia\n195 nvidia-uvm\n195 nvidia-caps\n")

    def edit(vendor):
        vendor["cdiVersion"] = "0.7.0"
        common = vendor["containerEdits"]
        common["additionalGids"] = [44]
        common["deviceNodes"].append({"path": RENDER, "minor": 128})
        for edits in (common, *(device["containerEdits"] for device in vendor["devices"])):
            for node in edits["deviceNodes"]:
                node.update(major=195, **({"fileMode": 0o660, "gid": 44} if node["path"] == restricted else {}))

    generate(host, edit)
    return host


def deploy(podman, hold):
    """Install a hold's spec, with the device nodes and files that it names."""
    lines = []
    for edits in (hold["containerEdits"], *(device["containerEdits"] for device in hold["devices"])):
        for node in edits.get("deviceNodes", ()):
            path = node["path"]
            lines.append(f"mkdir -p $(dirname {path}); rm -f {path}; mknod {path} c 195 {node.get('minor', 0)}")
        lines += [f"test -e {path} || touch {path}" for path in (one["hostPath"] for one in edits.get("mounts", ()))]
        lines += [f"ln -sf /bin/true {hook['path']}" for hook in edits.get("hooks", ())]
    podman.machine.run("\n".join([f"mkdir -p $(dirname {CONTROL}); touch {CONTROL}", *lines]))
    podman.machine.write("/etc/cdi/bcd-a.json", json.dumps(hold))
    return f"bcd.dev/gpu={hold['devices'][0]['name']}"


def test_the_support_table_says_which_versions_podman_reads(podman):
    release = release_in(podman.version())
    assert release[:2] == tuple(map(int, podman.release.split(".")))
    for version in VERSIONS:
        device = {"name": "probe", "containerEdits": {"env": ["PROBE=1"]}}
        probe = {"cdiVersion": version, "kind": "bcd.dev/gpu", "devices": [device]}
        podman.machine.write("/etc/cdi/probe.json", json.dumps(probe))
        done = podman.run("bcd.dev/gpu=probe", "echo $PROBE")
        assert (done.stdout == "1\n") == supports_cdi_version("podman", release, version), (version, done.stderr)


@pytest.mark.parametrize("kind", ["gpu", "mig", "slot"])
def test_a_default_hold_gives_a_container_its_device(podman, kind):
    host = host_beside(podman)
    host.put("/etc/systemd/system/bcd-mps.service", f"{HEADER}\n[Service]\n")
    host.put(CONTROL, "")
    gpu = uuids(host)[0]
    atom = {"gpu": gpu, "mig": host.mig[0], "slot": f"{gpu}/s0"}[kind]
    assert converge_holds(host, assign("a", atom)).state == "converged"

    script = "echo $BCD_ALLOCATION_ID; find /dev -name 'nvidia*' -type c; ls /usr/lib/*/libcuda.so.*"
    script += "; ls $CUDA_MPS_PIPE_DIRECTORY/control" if kind == "slot" else ""
    done = podman.run(deploy(podman, spec(host, "a")), script)
    assert done.returncode == 0, done.stderr
    seen = set(done.stdout.split())
    own, other = ("/dev/nvidia1", "/dev/nvidia0") if kind == "mig" else ("/dev/nvidia0", "/dev/nvidia1")
    assert {"a", own, "/dev/nvidiactl", "/dev/nvidia-uvm"} <= seen
    assert other not in seen
    assert sum("/nvidia-caps/" in path for path in seen) == (2 if kind == "mig" else 0)


@pytest.mark.parametrize("owner", ["", '"uid": 0, '], ids=["no owner", "owned by root"])
def test_a_hold_is_bound_only_if_the_containers_user_may_open_the_gpu(podman, owner):
    host = host_beside(podman, restricted="/dev/nvidia0")
    host.put(VENDOR, host.text(VENDOR).replace('"gid": 44', f'{owner}"gid": 44'))
    wanted = assign("a", uuids(host)[0])
    ceiling = {"4.3": "0.5.0", "5.4": "0.8.0"}[podman.release]
    is_bound = converge_holds(host, wanted, max_cdi_version=ceiling).state == "converged"
    assert is_bound == (podman.release == "5.4" or not owner)
    if not is_bound:  # get the spec that was refused
        host.put(VENDOR, host.text(VENDOR).replace('"additionalGids": [44]', '"additionalGids": []'))
        converge_holds(host, wanted, max_cdi_version=ceiling)
    done = podman.run(deploy(podman, spec(host, "a")), "cat /dev/nvidia0", user=1000)
    # No driver is behind the node, so an open that is permitted fails with ENXIO.
    assert ("No such device" if is_bound else "Permission denied") in done.stderr


def test_podman_takes_an_outdated_major_number_from_the_spec(podman):
    """This is why a hold checks the numbers: a runtime does not correct them."""
    host = host_beside(podman)
    converge_holds(host, assign("a", uuids(host)[0]))
    device = deploy(podman, spec(host, "a"))
    podman.machine.run("rm /dev/nvidia-uvm; mknod /dev/nvidia-uvm c 234 0")
    assert podman.run(device, "stat -c %t /dev/nvidia-uvm").stdout == f"{195:x}\n"
