# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The CDI spec keeps the names that containers use, and stays readable for the installed runtimes."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi.client import parse_list
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.device_names import (
    with_index_names,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests import captures
from tests.gpu.model import Machine
from tests.unit.entry.helper import helped
from tests.unit.fakes.container_host import REFRESH_ENV, SPEC, ContainerHost
from tests.unit.fakes.promises import converge_unit, second_pass_is_quiet

FLAG = "no-additional-gids-for-device-nodes"


def recorded(name):
    return json.loads(captures.session(f"ctk_cdi_mig_{name}")[0].text)


def by_name(spec):
    return {device["name"]: device for device in spec["devices"]}


def host_with_refresh(**runtimes):
    host = ContainerHost(Machine.from_products(["H100-80GB"]), runtimes)
    host.unpack(refresh=True)
    return host


def test_the_names_are_those_that_the_real_nvidia_ctk_gives():
    by_uuid, default = recorded("uuid_json"), recorded("json")
    migs = [name for name in by_name(by_uuid) if name.startswith("MIG-")]
    outputs = (command.text for command in captures.session("smi550_mig_instances_and_errors"))
    gpus = parse_list(next(text for text in outputs if all(uuid in text for uuid in migs)))
    spec = with_index_names(by_uuid, gpus, ("index", "uuid"))
    assert by_name(spec) == by_name(default)
    assert spec["cdiVersion"] == default["cdiVersion"]
    typed = with_index_names(by_uuid, gpus, ("type-index", "index", "uuid"))
    assert by_name(typed) == {**by_name(recorded("type_index_json")), **by_name(default)}


def test_a_site_keeps_its_names_by_type():
    host = host_with_refresh()
    device = {"name": "gpu0", "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}
    host.put(SPEC, json.dumps({"cdiVersion": "0.3.0", "kind": "nvidia.com/gpu", "devices": [device]}))
    assert converge_unit(UNIT, host, {"cdiOnly": False}).warnings == ()
    assert {"0", "gpu0"} < by_name(host.spec()).keys()
    assert "STRATEGIES=type-index,index,uuid\n" in host.text(REFRESH_ENV)
    second_pass_is_quiet(UNIT, host, {"cdiOnly": False})


@pytest.mark.parametrize(("podman", "version"), [("4.9.3", "0.5.0"), ("5.4.2", "0.7.0")])
def test_the_groups_are_left_out_for_a_runtime_that_cannot_read_them(podman, version):
    host = host_with_refresh(podman=podman)
    host.put(REFRESH_ENV, "NVIDIA_CTK_CDI_GENERATE_FEATURE_FLAGS=disable-nvsandboxutils\n")
    host.programs["podman"] = lambda _host, _argv: Answer(0, f"podman version {podman}\n")
    plain = host.programs["nvidia-ctk"]

    def with_groups(_host, argv):
        answer = plain(host, argv)
        if "generate" not in argv or FLAG in host.asked[-1][1]:
            return answer
        spec = json.loads(answer.out)
        spec["devices"][0]["containerEdits"]["additionalGids"] = [44]
        return Answer(0, json.dumps({**spec, "cdiVersion": "0.7.0"}))

    host.programs["nvidia-ctk"] = with_groups
    predicted = converge_unit(UNIT, host, {}, check=True)
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert [step.action for step in predicted.steps] == [step.action for step in done.steps]
    assert host.spec()["cdiVersion"] == version
    assert (f"=disable-nvsandboxutils,{FLAG}\n" in host.text(REFRESH_ENV)) == (podman == "4.9.3")
    assert second_pass_is_quiet(UNIT, host, {}).notes == ()


def test_a_task_that_changes_the_layout_regenerates_the_spec(monkeypatch):
    converge_unit(UNIT, host := helped.stand_in(monkeypatch, host_with_refresh()), {})
    result = helped.ask(helped.UNIT, unit="mig-layout", settings={"layout": "3g.40gb:2"})
    assert "warnings" not in result
    assert {"0:0", "0:1"} <= {device["name"] for device in host.spec()["devices"]}
