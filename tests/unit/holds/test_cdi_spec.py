# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The CDI specification and the env file of a hold."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.cdi_edits import _missing_paths, require_paths
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.cdi_spec import (
    cgroup_parent,
    device_name,
    hold_from_spec,
    parse_visible_devices,
    render,
    render_env_file,
    spec_notes,
    spec_path,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.env_privacy import env_path, parse_assigned_env
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import Vendor
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.validation import spec_errors
from tests import captures
from tests.unit.holds.hold_samples import (
    HOLD,
    JSON,
    KUBERNETES,
    MIG_UUID,
    YAML,
    A,
    B,
    Limits,
    held,
    node,
    resolved,
    vendor,
    written,
)

# An example hold, and the vendor's file that its CDI spec is made from.
CUDA = "/usr/lib/x86_64-linux-gnu/libcuda.so.580.65.06"
MOUNT = {"hostPath": CUDA, "containerPath": CUDA, "options": ["ro", "nosuid", "nodev", "bind"]}
HOOK = {
    "hookName": "createContainer",
    "path": "/usr/bin/nvidia-cdi-hook",
    "args": ["nvidia-cdi-hook", "update-ldcache", "--folder", "/usr/lib/x86_64-linux-gnu"],
}
COMMON = {
    "env": ["NVIDIA_VISIBLE_DEVICES=void"],
    "deviceNodes": [{"path": "/dev/nvidiactl"}, {"path": "/dev/nvidia-uvm"}],
    "hooks": [HOOK],
    "mounts": [MOUNT],
    "additionalGids": [44],
}
VENDOR = vendor({A: node("/dev/nvidia0"), B: node("/dev/nvidia1")}, COMMON, version="0.7.0")
EXAMPLE = held(A, allocation="alloc_01jz8k2v", reservation="rsv_01jz8k1q", generation=42, limits=Limits(cpus="0-7"))
TEXT = """{
  "cdiVersion": "0.7.0",
  "kind": "bcd.dev/gpu",
  "annotations": {
    "bcd.dev/allocation-id": "alloc_01jz8k2v",
    "bcd.dev/reservation-id": "rsv_01jz8k1q",
    "bcd.dev/generation": "42",
    "bcd.dev/cgroup-parent": "bcd-alloc-alloc_01jz8k2v.slice"
  },
  "devices": [
    {
      "name": "GPU-5f1c2a90-0000-4000-8000-000000000001",
      "annotations": {
        "bcd.dev/device-id": "GPU-5f1c2a90-0000-4000-8000-000000000001"
      },
      "containerEdits": {
        "deviceNodes": [
          {
            "path": "/dev/nvidia0"
          }
        ]
      }
    }
  ],
  "containerEdits": {
    "env": [
      "BCD_ALLOCATION_ID=alloc_01jz8k2v",
      "BCD_CGROUP_PARENT=bcd-alloc-alloc_01jz8k2v.slice",
      "NVIDIA_VISIBLE_DEVICES=GPU-5f1c2a90-0000-4000-8000-000000000001"
    ],
    "deviceNodes": [
      {
        "path": "/dev/nvidiactl"
      },
      {
        "path": "/dev/nvidia-uvm"
      }
    ],
    "mounts": [
      {
        "hostPath": "/usr/lib/x86_64-linux-gnu/libcuda.so.580.65.06",
        "containerPath": "/usr/lib/x86_64-linux-gnu/libcuda.so.580.65.06",
        "options": [
          "ro",
          "nosuid",
          "nodev",
          "bind"
        ]
      }
    ],
    "hooks": [
      {
        "hookName": "createContainer",
        "path": "/usr/bin/nvidia-cdi-hook",
        "args": [
          "nvidia-cdi-hook",
          "update-ldcache",
          "--folder",
          "/usr/lib/x86_64-linux-gnu"
        ]
      }
    ],
    "additionalGids": [
      44
    ]
  }
}
"""
ENV_FILE = """\
BCD_ALLOCATION_ID=alloc_01jz8k2v
BCD_CGROUP_PARENT=bcd-alloc-alloc_01jz8k2v.slice
BCD_RESERVATION_ID=rsv_01jz8k1q
NVIDIA_VISIBLE_DEVICES=GPU-5f1c2a90-0000-4000-8000-000000000001
"""


def edits(spec: dict[str, Any]) -> dict[str, Any]:
    """The edits of each device by name."""
    return {device["name"]: device["containerEdits"] for device in spec["devices"]}


def env(spec: dict[str, Any]) -> list[str]:
    """The variables of all devices."""
    found: list[str] = spec["containerEdits"]["env"]
    return found


def refused(hold: Any, *vendors: Vendor, wsl: bool = False, ceiling: str | None = None) -> StepFailed:
    with pytest.raises(StepFailed) as raised:
        render(hold, resolved(hold), vendors, mps=False, wsl=wsl, ceiling=ceiling)
    return raised.value


# -- the example's exact bytes, because other programs read these files


def test_the_example_spec_matches_byte_for_byte() -> None:
    assert render(EXAMPLE, resolved(EXAMPLE), (VENDOR,), mps=False, wsl=False, ceiling=None) == TEXT


def test_the_example_env_file_matches_byte_for_byte() -> None:
    assert render_env_file(EXAMPLE, [A], mps=False) == ENV_FILE


def test_the_files_have_the_expected_paths() -> None:
    assert spec_path("alloc_01jz8k2v") == "/etc/cdi/bcd-alloc_01jz8k2v.json"
    assert env_path("alloc_01jz8k2v") == "/run/bcd/allocations/alloc_01jz8k2v.env"


# -- devices


@pytest.mark.parametrize(
    ("atom", "name"), [(A, A), (f"{A}/gi1/ci0", f"{A}_gi1_ci0"), (f"{A}/s3", f"{A}_s3")]
)  # fmt: skip
def test_a_device_is_named_without_slashes_and_annotated_with_its_id(atom: str, name: str) -> None:
    assert device_name(atom) == name
    (device,) = written(held(atom), vendor({A: node("/dev/nvidia0"), MIG_UUID: node("/dev/nvidia-caps/cap1")}))[
        "devices"
    ]
    assert device["name"] == name
    assert device["annotations"] == {"bcd.dev/device-id": atom}


def test_each_device_gets_its_vendor_edits() -> None:
    """A slot those of its GPU, also two of one GPU, and a MIG instance those of its MIG device."""
    hold = held(f"{A}/s0", f"{A}/s1", B, f"{B}/gi1/ci0")
    spec = written(
        hold, vendor({A: node("/dev/a"), B: node("/dev/b"), MIG_UUID: node("/dev/c"), "all": node("/dev/d")})
    )
    assert edits(spec) == {
        f"{A}_s0": node("/dev/a"),
        f"{A}_s1": node("/dev/a"),
        B: node("/dev/b"),
        f"{B}_gi1_ci0": node("/dev/c"),
    }
    assert env(spec)[-1] == f"NVIDIA_VISIBLE_DEVICES={A},{B},{MIG_UUID}"


def test_a_recorded_mig_spec_is_rendered() -> None:
    """What nvidia-ctk wrote for 8 GPUs, one of which is in MIG mode with four instances."""
    spec = json.loads(captures.session("ctk_cdi_mig_uuid_json")[0].text)
    hold = held("GPU-01000100-0000-0000-0000-000000000000/gi7/ci0")
    found = written(hold, Vendor(JSON, spec))
    assert found["cdiVersion"] == "0.6.0"  # its own annotations; the vendor's file says 0.3.0
    (one,) = found["devices"]
    nodes = ["/dev/nvidia0", "/dev/nvidia-caps/nvidia-cap21", "/dev/nvidia-caps/nvidia-cap22"]
    assert [each["path"] for each in one["containerEdits"]["deviceNodes"]] == nodes
    common = found["containerEdits"]
    assert env(found) == [
        "BCD_ALLOCATION_ID=alloc_1",
        f"NVIDIA_VISIBLE_DEVICES={MIG_UUID}",
        "NVIDIA_CTK_LIBCUDA_DIR=/usr/lib/x86_64-linux-gnu",
    ]
    for kind in ("deviceNodes", "mounts", "hooks"):
        assert common[kind] == spec["containerEdits"][kind]


def test_the_vendor_spec_cannot_set_bcd_variables() -> None:
    of_device = {**node("/dev/nvidia0"), "env": ["NVIDIA_VISIBLE_DEVICES=0", "BCD_ALLOCATION_ID=x", "CUDA_X=1"]}
    common = {"env": ["NVIDIA_VISIBLE_DEVICES=all", "BCD_ALLOCATION_ID=y", "CUDA_Y=2"]}
    spec = written(held(A), vendor({A: of_device}, common))
    assert edits(spec)[A]["env"] == ["CUDA_X=1"]
    assert env(spec) == ["BCD_ALLOCATION_ID=alloc_1", f"NVIDIA_VISIBLE_DEVICES={A}", "CUDA_Y=2"]


def test_a_device_whose_only_edit_is_dropped_gets_its_id_variable() -> None:
    spec = written(held(A), vendor({A: {"env": ["NVIDIA_VISIBLE_DEVICES=0"]}}))
    assert edits(spec) == {A: {"env": [f"BCD_DEVICE_ID={A}"]}}


@pytest.mark.parametrize("empty", [{"mounts": [], "hooks": []}, {"intelRdt": {}}])
def test_empty_values_are_omitted(empty: dict[str, Any]) -> None:
    spec = written(held(A), vendor({A: {**node("/dev/a"), **empty}}, empty))
    assert edits(spec)[A] == node("/dev/a")
    assert list(spec["containerEdits"]) == ["env"]


def test_an_empty_key_in_a_node_or_mount_is_left_out() -> None:
    """A library of before 0.5.0 knows no hostPath, and refuses it empty too."""
    given = {"deviceNodes": [{"path": "/dev/a", "hostPath": "", "minor": 0}]}
    mounts = {"mounts": [{"hostPath": "/m", "containerPath": "/m", "type": "", "options": []}]}
    spec = written(held(A), vendor({A: given}, mounts))
    assert edits(spec)[A] == {"deviceNodes": [{"path": "/dev/a", "minor": 0}]}
    assert spec["containerEdits"]["mounts"] == [{"hostPath": "/m", "containerPath": "/m"}]


def test_a_hold_without_limits_names_no_slice() -> None:
    spec = written(held(A, reservation="rsv_1", generation=7), VENDOR)
    assert spec["annotations"] == {
        "bcd.dev/allocation-id": "alloc_1",
        "bcd.dev/reservation-id": "rsv_1",
        "bcd.dev/generation": "7",
    }
    assert cgroup_parent(held(A)) == ""
    assert cgroup_parent(held(A, limits=Limits())) == "bcd-alloc-alloc_1.slice"
    assert cgroup_parent(held(A, binding=KUBERNETES, limits=Limits())) == ""


# -- whose edits


def test_the_file_with_the_highest_precedence_is_used() -> None:
    """NVIDIA's newer toolkits write YAML to /run/cdi, which runtimes prefer to /etc/cdi."""
    old = vendor({A: node("/dev/old")}, {"env": ["OLD=1"], "mounts": [MOUNT]}, JSON)
    new = vendor({A: node("/dev/new")}, {"env": ["NEW=1"]}, YAML)
    spec = written(held(A), old, new)
    assert edits(spec) == {A: node("/dev/new")}
    assert env(spec)[2:] == ["NEW=1"]
    assert "mounts" not in spec["containerEdits"]


def test_devices_of_two_files_have_the_common_edits_of_both_once() -> None:
    other = {**MOUNT, "hostPath": "/opt/libcuda.so"}
    old = vendor({A: node("/dev/a"), B: node("/dev/old")}, {"mounts": [MOUNT], "hooks": [HOOK], "env": ["X=1", "Y=1"]})
    new = vendor(
        {B: node("/dev/b")}, {"mounts": [other], "hooks": [HOOK], "env": ["X=2"], "additionalGids": [44]}, YAML
    )
    spec = written(held(A, B), old, new)
    assert edits(spec) == {A: node("/dev/a"), B: node("/dev/b")}
    assert env(spec)[2:] == ["X=2", "Y=1"]  # the outranking file's value
    common = spec["containerEdits"]
    assert common["mounts"] == [other]
    assert common["hooks"] == [HOOK]
    assert common["additionalGids"] == [44]


def test_a_device_that_no_file_names_is_waited_for() -> None:
    """Only device names by UUID are found: by index, and "all", stand for other devices on another day."""
    for_others = vendor({"0": node("/dev/nvidia0"), "all": node("/dev/nvidia0"), B: node("/dev/nvidia1")}, path=YAML)
    failed = refused(held(A), vendor({B: node("/dev/b")}), for_others)
    assert failed.retryable
    assert failed.message.startswith(f"No device {A} with edits was found in {JSON}, {YAML}. ")
    assert "MIG" not in failed.message


def test_a_whole_gpu_beside_mig_devices_gets_advice_on_mig():
    failed = refused(held(A), vendor({"MIG-00000001-0000-4000-8000-000000000001": node("/dev/nvidia0")}))
    assert "hold one of its MIG devices" in failed.message


def test_an_entry_without_edits_counts_as_missing() -> None:
    failed = refused(held(A), vendor({A: {"mounts": []}, B: node("/dev/b")}))
    assert failed.retryable
    assert f"No device {A} with edits" in failed.message
    assert edits(written(held(A), vendor({A: node("/dev/a")}), vendor({A: {}}, path=YAML))) == {A: node("/dev/a")}


def test_the_all_device_replaces_a_gpu_only_on_wsl() -> None:
    only = vendor({"all": node("/dev/dxg")})
    assert edits(written(held(A), only, wsl=True)) == {A: node("/dev/dxg")}
    assert edits(written(held(A), vendor({A: node("/dev/a"), "all": node("/dev/dxg")}), wsl=True)) == {
        A: node("/dev/a")
    }
    assert f"No device {A}" in refused(held(A), only).message


def test_an_unreadable_file_is_waited_for_if_it_could_take_precedence() -> None:
    good, bad = vendor({A: node("/dev/a")}), Vendor(YAML, None, "it has no kind")
    failed = refused(held(A), good, bad)
    assert failed.retryable
    assert failed.message.startswith(f"{YAML}: it has no kind. ")
    assert edits(written(held(A), Vendor(JSON, None, "it has no kind"), good._replace(path=YAML))) == {
        A: node("/dev/a")
    }


def test_an_error_names_its_file_once() -> None:
    assert refused(held(A), Vendor(YAML, None, f"{YAML} line 3: odd")).message.startswith(f"{YAML} line 3: odd. ")


def test_without_a_vendor_spec_a_hold_has_only_variables() -> None:
    hold = held(A, f"{B}/s1")
    spec = written(hold)
    assert edits(spec) == {A: {"env": [f"BCD_DEVICE_ID={A}"]}, f"{B}_s1": {"env": [f"BCD_DEVICE_ID={B}/s1"]}}
    assert spec["containerEdits"] == {"env": ["BCD_ALLOCATION_ID=alloc_1", f"NVIDIA_VISIBLE_DEVICES={A},{B}"]}
    (said,) = spec_notes(hold, resolved(hold), (), wsl=False, ceiling=None)
    assert said.startswith("This host has no CDI spec for nvidia.com/gpu: ")
    assert "Converge container-toolkit with cdi: true" in said
    assert len(said) <= 160  # the pass report shows no more of a note, and the fix is at its end
    assert (
        spec_notes(hold, resolved(hold), (vendor({A: node("/dev/a"), B: node("/dev/b")}),), wsl=False, ceiling=None)
        == ()
    )


def test_a_hold_keeps_its_edits_while_the_vendor_spec_is_missing() -> None:
    """What nvidia-cdi-refresh writes lies below /run, and is made again some time after a boot."""
    failed = refused(EXAMPLE._replace(spec_text=TEXT))
    assert failed.retryable
    assert "/etc/cdi/bcd-alloc_01jz8k2v.json was generated from one and is left unchanged" in failed.message
    bare = render(EXAMPLE, resolved(EXAMPLE), (), mps=False, wsl=False, ceiling=None)
    for text in (bare, "{", "[]", '{"devices": 1}', '{"devices": [1, {"containerEdits": 1}]}'):
        again = render(EXAMPLE._replace(spec_text=text), resolved(EXAMPLE), (), mps=False, wsl=False, ceiling=None)
        assert again == bare


def test_a_spec_that_no_runtime_accepts_is_not_written() -> None:
    twice = {"netDevices": [{"hostInterfaceName": "ib0", "name": "a"}, {"hostInterfaceName": "ib0", "name": "b"}]}
    failed = refused(held(A), vendor({A: twice}))
    assert failed.retryable
    assert "/etc/cdi/bcd-alloc_1.json" in failed.message
    assert f"(hostInterfaceName ib0 appears twice in device {A}). Correct {JSON}." in failed.message


def test_a_hold_without_devices_is_not_written() -> None:
    assert "the spec has no devices" in refused(held()).message


# -- what this host lacks


def test_missing_host_paths_are_listed() -> None:
    stale = vendor({A: node("/dev/nvidia0"), B: node("/dev/nvidia1")}, COMMON, gone=[CUDA, "/dev/nvidia1", "/x"])
    assert _missing_paths([stale], resolved(held(A))) == (f"{CUDA} (listed in {JSON})",)
    assert _missing_paths([stale], resolved(held(B))) == (
        f"/dev/nvidia1 (listed in {JSON})",
        f"{CUDA} (listed in {JSON})",
    )
    assert _missing_paths([VENDOR], resolved(held(A))) == ()
    assert _missing_paths([], resolved(held(A))) == ()
    outranked = vendor({A: node("/dev/a")}, path=YAML)
    assert _missing_paths([stale, outranked], resolved(held(A))) == ()


def test_a_new_hold_waits_for_missing_host_paths() -> None:
    stale = vendor({A: node("/dev/nvidia0")}, COMMON, gone=[CUDA, "/dev/nvidia0"])
    with pytest.raises(StepFailed) as raised:
        require_paths(held(A), resolved(held(A)), [stale], wsl=False)
    assert raised.value.retryable
    assert f"/dev/nvidia0 (listed in {JSON}) and 1 more" in raised.value.message
    for hold, vendors in ((held(A, binding=KUBERNETES), [stale]), (held(A), [VENDOR]), (held(A), [])):
        require_paths(hold, resolved(hold), vendors, wsl=False)


# -- MPS


def test_a_slot_hold_has_the_edits_of_an_mps_client() -> None:
    spec = written(held(f"{A}/s1", limits=Limits()), VENDOR, mps=True)
    assert env(spec) == [
        "BCD_ALLOCATION_ID=alloc_1",
        "BCD_CGROUP_PARENT=bcd-alloc-alloc_1.slice",
        "CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps",
        f"NVIDIA_VISIBLE_DEVICES={A}",
    ]
    options = ["rw", "nosuid", "nodev", "bind"]
    assert spec["containerEdits"]["mounts"] == [
        {"hostPath": "/run/nvidia-mps", "containerPath": "/run/nvidia-mps", "options": options},
        {"hostPath": "/dev/shm", "containerPath": "/dev/shm", "options": options},
        MOUNT,
    ]


@pytest.mark.parametrize(("atom", "mps"), [(A, True), (f"{A}/gi1/ci0", True), (f"{A}/s1", False)])
def test_other_holds_have_no_mps_edits(atom: str, mps: bool) -> None:
    spec = written(held(atom), vendor({A: node("/dev/a"), MIG_UUID: node("/dev/m")}), mps=mps)
    assert "mounts" not in spec["containerEdits"]
    assert "CUDA_MPS" not in json.dumps(spec)
    assert "CUDA_MPS" not in render_env_file(held(atom), [A], mps)


# -- Kubernetes


@pytest.mark.parametrize("vendors", [(), (VENDOR,), (Vendor(JSON, None, "it is no mapping"),)])
def test_a_kubernetes_hold_has_no_edits_of_the_vendor(vendors: tuple[Vendor, ...]) -> None:
    hold = held(A, f"{B}/s2", binding=KUBERNETES, reservation="rsv_1", generation=3, limits=Limits(memory_bytes=1))
    spec = written(hold, *vendors)
    assert spec["annotations"] == {
        "bcd.dev/allocation-id": "alloc_1",
        "bcd.dev/reservation-id": "rsv_1",
        "bcd.dev/generation": "3",
        "bcd.dev/binding": "kubernetes",
    }
    assert edits(spec) == {A: {"env": [f"BCD_DEVICE_ID={A}"]}, f"{B}_s2": {"env": [f"BCD_DEVICE_ID={B}/s2"]}}
    assert spec["containerEdits"] == {"env": ["BCD_ALLOCATION_ID=alloc_1"]}
    assert spec_errors(spec) == []
    assert spec_notes(hold, resolved(hold), vendors, wsl=False, ceiling="0.3.0") == ()


def test_the_env_file_of_a_kubernetes_hold_names_the_devices() -> None:
    text = render_env_file(held(A, binding=KUBERNETES, reservation="rsv_1", limits=Limits()), [A], mps=False)
    assert text == f"BCD_ALLOCATION_ID=alloc_1\nBCD_RESERVATION_ID=rsv_1\nNVIDIA_VISIBLE_DEVICES={A}\n"


# -- the env file


def test_env_file_lines_are_written_in_order() -> None:
    hold = held(f"{A}/s1", f"{A}/s2", f"{B}/gi1/ci0", reservation="r", limits=Limits(), env=("MODEL=a b", "X=1=2"))
    text = render_env_file(hold, [A, A, MIG_UUID], mps=True)
    assert text.split("\n") == [
        "BCD_ALLOCATION_ID=alloc_1",
        "BCD_CGROUP_PARENT=bcd-alloc-alloc_1.slice",
        "CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps",
        "BCD_RESERVATION_ID=r",
        f"NVIDIA_VISIBLE_DEVICES={A},{MIG_UUID}",
        "MODEL=a b",
        "X=1=2",
        "",
    ]
    assert parse_assigned_env(text) == ("MODEL=a b", "X=1=2")


def test_an_env_file_without_a_device_exposes_no_gpu() -> None:
    """Without the variable, an image's own counts, which is "all"."""
    assert render_env_file(held(A), [], mps=False) == "BCD_ALLOCATION_ID=alloc_1\nNVIDIA_VISIBLE_DEVICES=void\n"


# -- what a specification tells


@pytest.mark.parametrize("ceiling", [None, "0.5.0"])
@pytest.mark.parametrize("binding", [HOLD, KUBERNETES])
@pytest.mark.parametrize("limits", [None, Limits()])
def test_a_hold_is_recovered_from_its_spec(ceiling: str | None, binding: str, limits: Any) -> None:
    hold = held(A, f"{B}/gi1/ci0", f"{B}/s4", binding=binding, reservation="rsv_1", generation=9, limits=limits)
    vendors = (vendor({A: node("/dev/a"), B: node("/dev/b"), MIG_UUID: node("/dev/c")}),)
    text = render(hold, resolved(hold), vendors, mps=True, wsl=False, ceiling=ceiling)
    told = hold if ceiling is None else hold._replace(reservation="", generation=0)
    told = told._replace(limits=None) if binding == KUBERNETES else told
    assert hold_from_spec("/etc/cdi/bcd-alloc_1.json", text, "alloc_1") == told._replace(spec_text=text)
    assert parse_visible_devices(text) == (() if binding == KUBERNETES else (A, MIG_UUID, B))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "is not valid JSON"),
        ("{", "is not valid JSON"),
        ("[" * 100000, "is not valid JSON"),
        ("[]", "lists no recognized device"),
        ("{}", "lists no recognized device"),
        ('{"kind": "nvidia.com/gpu", "devices": [{"name": "GPU-1"}]}', "lists no recognized device"),
        ('{"kind": "bcd.dev/gpu", "devices": []}', "lists no recognized device"),
        ('{"kind": "bcd.dev/gpu", "devices": [{"name": "eth0"}]}', "lists no recognized device"),
        ('{"kind": "bcd.dev/gpu", "devices": [1]}', "lists no recognized device"),
    ],
    ids=range(9),
)
def test_unparsable_input_carries_an_error(text: str, said: str) -> None:
    found = hold_from_spec("/etc/cdi/bcd-a.json", text, "a")
    assert found.allocation == "a"
    assert found.devices == ()
    assert found.spec_text == text
    assert found.error.startswith(f"/etc/cdi/bcd-a.json {said}")
    assert parse_visible_devices(text) == ()


@pytest.mark.parametrize(
    "rest",
    [
        {"annotations": []},
        {"annotations": {"bcd.dev/generation": "9" * 5000, "bcd.dev/reservation-id": 1}},
        {"annotations": {"bcd.dev/generation": "²"}},
        {"containerEdits": None},
        {"containerEdits": {"env": 1}},
        {"containerEdits": {"env": [1, "NVIDIA_VISIBLE_DEVICES"]}},
    ],
)
def test_malformed_metadata_in_a_spec_is_ignored(rest: dict[str, Any]) -> None:
    found = hold_from_spec("p", json.dumps({"kind": "bcd.dev/gpu", "devices": [{"name": A}, {"name": A}], **rest}), "a")
    assert [device.id for device in found.devices] == [A]
    assert found.error == ""
    assert found.reservation == ""
    assert found.generation == 0
    assert found.limits is None


@pytest.mark.parametrize(
    ("annotations", "env", "binding"),
    [
        ({"bcd.dev/binding": "kubernetes"}, [f"NVIDIA_VISIBLE_DEVICES={A}"], KUBERNETES),
        ({"bcd.dev/allocation-id": "a"}, [], HOLD),
        ({}, [f"NVIDIA_VISIBLE_DEVICES={A}"], HOLD),
        ({}, [], KUBERNETES),  # a release that waits for pods is the careful one
    ],
)
def test_the_binding_comes_from_the_annotations_or_else_the_variables(
    annotations: dict[str, str], env: list[str], binding: str
) -> None:
    spec = {"kind": "bcd.dev/gpu", "annotations": annotations, "devices": [{"name": A}], "containerEdits": {"env": env}}
    assert hold_from_spec("p", json.dumps(spec), "a").binding == binding
