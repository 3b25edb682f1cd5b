# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""CDI specifications by the reference library's rules."""

from __future__ import annotations

import copy
import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.cdi_edits import drop_devices_without_edits
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi import validation
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.spec import (
    device_names,
    host_paths,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.validation import minimum_version
from tests import captures

TOP = "the top-level containerEdits"
OF_NODE, AT_NODE = "device node /dev/nvidia0 of device GPU-1 has", "devices.0.containerEdits.deviceNodes.0"
NODE = {"path": "/dev/nvidia0"}
VALID: dict[str, Any] = {
    "cdiVersion": "0.3.0",
    "kind": "nvidia.com/gpu",
    "devices": [{"name": "GPU-1", "containerEdits": {"deviceNodes": [NODE]}}],
}


def changed(path: str, value: Any) -> dict[str, Any]:
    """Return the valid spec with a value set at a path such as devices.0.name. None deletes the key."""
    spec = copy.deepcopy(VALID)
    at: Any = spec
    *above, last = path.split(".")
    for word in above:
        at = at[int(word)] if isinstance(at, list) else at.setdefault(word, {})
    key: Any = int(last) if isinstance(at, list) else last
    if value is None:
        del at[key]
    else:
        at[key] = value
    return spec


def net(host: str, name: str) -> dict[str, str]:
    return {"hostInterfaceName": host, "name": name}


RECORDED = [name for name in captures.names("ctk_cdi") if "json" in name or "no_all" in name]


@pytest.mark.parametrize("name", RECORDED)
def test_nvidia_ctk_output_is_valid_and_has_the_lowest_version(name: str) -> None:
    for command in captures.session(name):
        spec = json.loads(command.text)
        assert validation.spec_errors(spec) == []
        # plain is what is asked for: devices by UUID, not by index, as 0:0 and mig0:0
        assert minimum_version(spec) == spec["cdiVersion"]
        assert "/dev/nvidiactl" in host_paths(spec)
        assert "/usr/bin/nvidia-cdi-hook" in host_paths(spec)


def test_recordings_exist() -> None:
    assert len(RECORDED) == 6


def test_mig_devices_are_named_by_uuid() -> None:
    spec = json.loads(captures.session("ctk_cdi_mig_uuid_json")[0].text)
    names = device_names(spec)
    assert [name[:3] for name in names] == ["GPU"] * 7 + ["MIG"] * 4 + ["all"]
    assert "/dev/nvidia-caps/nvidia-cap21" in host_paths(spec)


@pytest.mark.parametrize(
    ("path", "value", "needs"),
    [
        ("devices.0.name", "a", "0.3.0"),
        ("containerEdits.mounts", [{"hostPath": "/a", "containerPath": "/a", "type": "bind"}], "0.4.0"),
        ("devices.0.name", "0:0", "0.5.0"),
        (f"{AT_NODE}.hostPath", "/dev/x", "0.5.0"),
        ("annotations", {"a": "b"}, "0.6.0"),
        ("devices.0.annotations", {"a": "b"}, "0.6.0"),
        ("kind", "nvidia.com/gpu.coherent", "0.6.0"),
        ("containerEdits.additionalGids", [44], "0.7.0"),
        ("containerEdits.intelRdt", {"closID": "x"}, "0.7.0"),
        ("containerEdits.netDevices", [{"hostInterfaceName": "eth0", "name": "eth1"}], "1.1.0"),
    ],
)
def test_the_version_follows_the_content(path: str, value: Any, needs: str) -> None:
    spec = changed(path, value)
    assert minimum_version(spec) == needs
    spec["cdiVersion"] = needs
    assert validation.spec_errors(spec) == []
    if needs != "0.3.0":
        spec["cdiVersion"] = "0.3.0"
        assert validation.spec_errors(spec) == [f"cdiVersion is 0.3.0, but the content requires {needs}"]


@pytest.mark.parametrize(
    ("path", "value", "expected"),
    [
        ("cdiVersion", None, "the spec has no cdiVersion"),
        ("cdiVersion", "9.9.9", "cdiVersion '9.9.9' is unknown"),
        ("kind", "nvidia.com", "kind 'nvidia.com' is not of the form vendor/class"),
        ("kind", "1a/b", "kind '1a/b' is not of the form vendor/class"),
        ("kind", "a/b-", "kind 'a/b-' is not of the form vendor/class"),
        ("extra", 1, "the spec has the unknown key 'extra'"),
        ("devices", None, "the spec has no devices"),
        ("devices", [], "the spec has no devices"),
        ("devices.0.name", "-a", "device 0 has the invalid name '-a'"),
        ("devices.0.name", "a/b", "device 0 has the invalid name 'a/b'"),
        ("devices.0.name", "", "name of device 0 is empty"),
        ("devices.0.containerEdits", {}, "device GPU-1 has empty containerEdits"),
        ("devices.0.containerEdits", {"env": []}, "device GPU-1 has empty containerEdits"),
        ("devices.0.containerEdits", None, "device 0 has no containerEdits"),
        ("devices.0.containerEdits.env", ["A"],
         "an entry in the environment of device GPU-1 is not of the form NAME=value"),
        ("devices.0.containerEdits.env", ["=A"],
         "an entry in the environment of device GPU-1 is not of the form NAME=value"),
        ("devices.0.containerEdits.env", "A=b", "env of device GPU-1 is not a list of strings"),
        (f"{AT_NODE}.path", None, "a device node of device GPU-1 has no path"),
        (f"{AT_NODE}.type", "x", f"{OF_NODE} the invalid type 'x'"),
        (f"{AT_NODE}.permissions", "rx", f"{OF_NODE} the invalid permissions 'rx'"),
        (f"{AT_NODE}.uid", -1, "uid of a device node of device GPU-1 is not an unsigned 32-bit integer"),
        ("containerEdits.hooks", [{"hookName": "x", "path": "/x"}], f"a hook of {TOP} has the invalid name 'x'"),
        ("containerEdits.mounts", [{"hostPath": "/x"}], f"a mount of {TOP} has no containerPath"),
        ("containerEdits.netDevices", [{"hostInterfaceName": "a"}], f"a network device of {TOP} has no name"),
        ("containerEdits.netDevices", [net("a", "x"), net("a", "y")],
         f"hostInterfaceName a appears twice in {TOP}"),
        ("containerEdits.netDevices", [net("a", "x"), net("b", "x")], f"name x appears twice in {TOP}"),
        ("containerEdits.intelRdt", {"closID": ".."}, f"{TOP} has the invalid closID '..'"),
    ],
)  # fmt: skip
def test_the_reference_librarys_rules_are_enforced(path: str, value: Any, expected: str) -> None:
    assert validation.spec_errors(changed(path, value)) == [expected]


def test_a_null_value_is_invalid() -> None:
    spec = copy.deepcopy(VALID)
    spec["devices"][0]["containerEdits"]["env"] = None
    assert validation.spec_errors(spec) == ["env of device GPU-1 is not a list of strings"]


def test_device_names_must_be_unique() -> None:
    assert validation.spec_errors({**VALID, "devices": VALID["devices"] * 2}) == ["device GPU-1 is defined twice"]


@pytest.mark.parametrize(
    "edits",
    [{}, {"containerEdits": {}}, {"containerEdits": {"env": [], "mounts": []}}, {"containerEdits": {"env": None}}],
)
def test_a_device_without_edits_is_set_aside(edits: dict[str, Any]) -> None:
    spec = drop_devices_without_edits({**VALID, "devices": [*VALID["devices"], {"name": "GPU-2", **edits}]})
    assert spec == VALID
    assert validation.spec_errors(spec) == []


@pytest.mark.parametrize("given", [None, 1, [], {}, {"devices": 1}, {"devices": [1, {"containerEdits": 1}]}])
def test_a_malformed_spec_is_left_for_validation(given: Any) -> None:
    assert drop_devices_without_edits(given) == given
    assert validation.spec_errors(given)


@pytest.mark.parametrize("text", ["[]", "null", "1", '{"devices": 1}', '{"cdiVersion": 1, "kind": [], "devices": [1]}'])
def test_arbitrary_json_fails_validation(text: str) -> None:
    assert validation.spec_errors(json.loads(text))
