# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hold is bound only if a container could use it. tests/real/cdi runs the resulting specs through Podman."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.file_steps import HEADER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from tests.unit.fakes.hold_host import (
    HOLD,
    KUBERNETES,
    VENDOR,
    assign,
    converge_holds,
    events,
    generate,
    hold_host,
    part,
    spec,
    uuids,
)

SPEC = "/etc/cdi/bcd-a.json"
RECORD = "/var/lib/bcd-hostconfig/holds/a.json"
GPU = uuids(hold_host())[0]
WANTED = assign("a", GPU)


def install(host, **versions):
    for name, version in versions.items():
        host.programs[name] = lambda *_call, said=f"{name} version {version}\n": Answer(0, said)


def host_with_group(path="/dev/dri/renderD128", **versions):
    """A host on which only group 44 may open the path."""

    def restrict(vendor):
        vendor["cdiVersion"] = "0.7.0"
        edits = vendor["devices"][0]["containerEdits"]
        others = [node for node in edits["deviceNodes"] if node["path"] != path]
        edits.update(deviceNodes=[*others, {"path": path, "fileMode": 0o660, "gid": 44}], additionalGids=[44])

    host = hold_host()
    host.put(path, "")
    generate(host, restrict)
    install(host, **versions)
    return host


def refusal(host, wanted=WANTED, **more):
    outcome = converge_holds(host, wanted, **more)
    assert host.text(SPEC) is None
    assert events(host) == []
    return outcome.failure.message


@pytest.mark.parametrize(
    ("versions", "version"),
    [
        ({}, "0.7.0"),
        ({"podman": "5.4.2"}, "0.7.0"),
        ({"podman": "4.9.3"}, "0.6.0"),
        ({"podman": "4.3.1"}, "0.3.0"),
        ({"podman": "4.9.3", "containerd": "2.1.3"}, "0.6.0"),
        ({"podman": "5.4.2", "dockerd": "24.0.7"}, "0.7.0"),  # this Docker has no CDI at all
    ],
)
def test_a_new_hold_suits_the_installed_runtimes(versions, version):
    host = host_with_group(**versions)
    outcome = converge_holds(host, WANTED)
    assert outcome.state == "converged"
    assert spec(host, "a")["cdiVersion"] == version
    assert ["--group-add" in note for note in outcome.notes] == ([] if version == "0.7.0" else [True])
    assert not converge_holds(host, WANTED).changed


def test_an_existing_hold_is_lowered_only_if_no_runtime_reads_it():
    host = host_with_group()
    converge_holds(host, WANTED)
    install(host, podman="4.9.3", containerd="2.1.3")
    outcome = converge_holds(host, WANTED)
    assert not outcome.changed
    assert outcome.notes[0].startswith("podman 4.9.3 cannot use holds of CDI 0.7.0")
    del host.programs["containerd"]
    converge_holds(host, WANTED)
    assert spec(host, "a")["cdiVersion"] == "0.6.0"


def test_a_kubernetes_hold_keeps_its_annotations():
    host = host_with_group(podman="4.3.1", containerd="1.7.11")
    (note,) = converge_holds(host, assign("a", GPU, binding=KUBERNETES)).notes
    assert note.startswith("containerd 1.7.11 cannot use holds of CDI 0.6.0")
    assert spec(host, "a")["annotations"]["bcd.dev/binding"] == "kubernetes"


def test_a_group_that_the_gpu_needs_is_not_dropped_by_default():
    host = host_with_group("/dev/nvidia0", podman="4.9.3")
    assert "needs the additionalGids" in refusal(host)
    install(host, containerd="2.1.3")
    assert converge_holds(host, WANTED).notes[0].startswith("podman 4.9.3 cannot use")
    assert spec(host, "a")["devices"][0]["containerEdits"]["additionalGids"] == [44]


def test_max_cdi_version_drops_the_group_only_if_the_containers_user_will_own_the_node():
    host = host_with_group("/dev/nvidia0", podman="4.9.3")
    ownerless = host.text(VENDOR)
    host.put(VENDOR, ownerless.replace('"gid": 44', '"uid": 0, "gid": 44'))
    assert "Raise max_cdi_version" in refusal(host, max_cdi_version="0.6.0")
    host.put(VENDOR, ownerless)
    assert "set max_cdi_version to 0.6.0" in refusal(host)
    assert converge_holds(host, WANTED, max_cdi_version="0.6.0").state == "converged"


def test_the_node_mode_on_the_host_is_used_if_the_spec_has_none():
    host = host_with_group("/dev/nvidia0", podman="4.9.3")
    host.put(VENDOR, host.text(VENDOR).replace('"fileMode": 432, ', ""))
    host.files["/dev/nvidia0"] = File("", 0o660)
    assert "to open /dev/nvidia0" in refusal(host)
    host.files["/dev/nvidia0"] = File("", 0o666)
    assert converge_holds(host, WANTED).state == "converged"


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('"/dev/nvidia-uvm"', '"/dev/nvidia-uvm-tools"', "without /dev/nvidia-uvm"),
        ('"/dev/nvidia0"', '"/dev/nvidiactl"', "without the GPU's own node"),
        ('"major": 510', '"major": 509', "major number 509 instead of 510"),
        ('"/dev/nvidia0"', '"/dev/nvidia1"', "/dev/nvidia1 instead of /dev/nvidia0"),
        ("/usr/bin/nvidia-cdi-hook", "/usr/bin/gone", "lacks /usr/bin/gone"),
    ],
)
def test_an_unusable_vendor_spec_binds_nothing_and_spoils_no_hold(old, new, message):
    host = hold_host()
    generate(host)
    right = host.text(VENDOR)
    host.put(VENDOR, right.replace(old, new))
    assert message in refusal(host)

    host.put(VENDOR, right)
    converge_holds(host, WANTED)
    working = host.text(SPEC)
    host.put(VENDOR, right.replace(old, new))
    host.files[RECORD] = File(host.text(RECORD).replace('"bound"', '"binding"'), 0o600)  # as after a killed pass
    (waiting,) = converge_holds(host, WANTED).pending
    assert message in waiting.message
    assert host.text(SPEC) == working
    assert '"binding"' in host.text(RECORD)
    assert '"bound"' not in host.text(RECORD)


def test_a_mig_device_needs_both_capability_nodes():
    host = hold_host()
    wanted = assign("a", *part(host, 0, "1g.10gb"))

    def drop_one(vendor):
        next(one for one in vendor["devices"] if one["name"].startswith("MIG-"))["containerEdits"]["deviceNodes"].pop()

    generate(host, drop_one)
    assert "/dev/nvidia-caps" in refusal(host, wanted)
    generate(host)
    assert converge_holds(host, wanted).state == "converged"


@pytest.mark.parametrize("binding", [HOLD, KUBERNETES])
def test_a_slot_needs_and_gets_the_mps_pipe(binding):
    host = hold_host()
    host.put("/etc/systemd/system/bcd-mps.service", f"{HEADER}\n[Service]\n")
    wanted = assign("a", f"{GPU}/s0", binding=binding)
    assert "/run/nvidia-mps/control is missing" in refusal(host, wanted)
    host.put("/run/nvidia-mps/control", "")
    converge_holds(host, wanted)
    assert "CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps" in spec(host, "a")["containerEdits"]["env"]


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/nvidia-container-runtime/config.toml", "accept-nvidia-visible-devices-envvar-when-unprivileged = false"),
        ("/etc/nvidia-container-runtime/config.toml", '[nvidia-container-runtime]\nmode = "cdi"'),
        ("/var/lib/bcd-hostconfig/applied.json", '{"version": 1, "units": {"container-toolkit": {}}}'),
    ],
)
def test_variables_alone_are_not_a_hold_on_a_cdi_only_host(path, text):
    host = hold_host()
    del host.files[VENDOR]
    host.put(path, text + "\n")
    assert "would get no GPU" in refusal(host)
