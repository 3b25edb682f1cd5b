# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probing the vendor specs that supply a hold's edits."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.probe import read_vendors
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import Vendor
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.probe import broken_spec_files, vendor_specs
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.jail import in_jail

OF_A = {"name": "GPU-a", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}
COMMON = {
    "deviceNodes": [{"path": "/dev/shown", "hostPath": "/dev/nvidiactl"}],
    "mounts": [{"hostPath": "/lib/libcuda.so.1", "containerPath": "/lib/other.so"}],
    "hooks": [{"hookName": "createContainer", "path": "/usr/bin/nvidia-cdi-hook"}],
}
YAML = """---
cdiVersion: 0.5.0
containerEdits: {}
devices:
- containerEdits:
    deviceNodes:
    - path: /dev/nvidia0
  name: GPU-a
kind: nvidia.com/gpu
"""


def spec(*devices: Any, **rest: Any) -> dict[str, Any]:
    return {"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "devices": list(devices), **rest}


def seen(files: dict[str, str]) -> tuple[Vendor, ...]:
    return read_vendors(FakeHost(files, links={"/var/run": "/run"}))


def test_the_transient_spec_wins_and_each_spec_lists_its_missing_paths() -> None:
    given = spec(OF_A, containerEdits=COMMON)
    found = seen(
        {
            "/run/cdi/nvidia.yaml": YAML,
            "/etc/cdi/nvidia.json": json.dumps(given),
            "/etc/cdi/bcd-alloc_1.json": json.dumps(given),
            "/dev/nvidiactl": "",
            "/usr/bin/nvidia-cdi-hook": "",
        }
    )
    assert [each.path for each in found] == ["/etc/cdi/nvidia.json", "/run/cdi/nvidia.yaml"]
    assert [each.gone for each in found] == [("/dev/nvidia0", "/lib/libcuda.so.1"), ("/dev/nvidia0",)]
    assert found[0].spec == given
    assert [each.error for each in found] == ["", ""]


def test_a_device_without_edits_does_not_affect_the_others() -> None:
    """To a runtime the whole file is none, which is what the file itself is looked at for."""
    files = {"/etc/cdi/nvidia.json": json.dumps(spec(OF_A, {"name": "GPU-b", "containerEdits": {}}))}
    (found,) = seen(files)
    assert found.spec == spec(OF_A)
    assert found.error == ""
    assert [each.error for each in vendor_specs(FakeHost(files))] == ["device GPU-b has empty containerEdits"]


def test_an_unreadable_file_carries_its_error() -> None:
    found = seen(
        {
            "/etc/cdi/a.json": json.dumps(spec(OF_A))[:-3],
            "/etc/cdi/b.json": json.dumps(spec(OF_A, extra=1)),
            "/etc/cdi/c.yaml": "kind: nvidia.com/gpu\ndevices: *alias\n",
        }
    )
    assert [(each.path, each.spec, each.gone) for each in found] == [
        ("/etc/cdi/a.json", None, ()),
        ("/etc/cdi/b.json", None, ()),
        ("/etc/cdi/c.yaml", None, ()),
    ]
    assert found[0].error.startswith("/etc/cdi/a.json: ")
    assert found[1].error == "the spec has the unknown key 'extra'"
    assert found[2].error.startswith("/etc/cdi/c.yaml line 2: ")


def folder_beside(tree: Path) -> tuple[list[str], tuple[tuple[str, str], ...]]:
    (tree / "etc/cdi/amd.json").mkdir()
    found = vendor_specs(Host())
    return [vendor.path for vendor in found], broken_spec_files(Host(), found)


def test_a_directory_with_a_spec_file_name_is_skipped(tmp_path: Path) -> None:
    (tmp_path / "etc/cdi").mkdir(parents=True)
    (tmp_path / "etc/cdi/nvidia.json").write_text(json.dumps(spec(OF_A)), encoding="utf-8")
    specs, others = in_jail(tmp_path, folder_beside, Path("/"))
    assert specs == ["/etc/cdi/nvidia.json"]
    assert others == (("/etc/cdi/amd.json", "it is a directory"),)


def test_a_host_without_vendor_specs_has_none() -> None:
    assert seen({"/etc/cdi/other.json": json.dumps({"kind": "amd.com/gpu"})}) == ()
