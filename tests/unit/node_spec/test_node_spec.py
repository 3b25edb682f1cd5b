# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reading a NodeSpec file, and the status file that answers it."""

from __future__ import annotations

import json

import pytest
from ansible.errors import AnsibleConnectionFailure

from ansible_collections.bettercompute.bcd.plugins.modules.cdi_holds import OPTIONS
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec import source
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec.reply import with_reply
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.devices import (
    read_acknowledgement,
    read_holds_options,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.units import read_section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables
from tests import pki
from tests.output_schemas import NODE_STATUS

WIRE = [{"unit": "sysctl", "settings": '{"vm.swappiness":10}'}]
HOLD = {"allocationId": "a4", "binding": "BINDING_HOLD", "devices": [{"id": "0"}], "env": ["T={{ .5ecret }} é"]}
ROLLED_BACK = {"state": "failed", "phase": "rolled_back", "message": "It was rolled back."}
BOTH = {"generation": 7, "host": WIRE, "devices": [HOLD]}


@pytest.fixture
def node(tmp_path):
    """Return a function that writes a spec, and returns the variables of a new task."""

    def write(spec, **more):
        source._load.cache_clear()
        (tmp_path / "one.json").write_bytes(spec if isinstance(spec, bytes) else json.dumps(spec).encode())
        paths = {"bcd_node_spec_dir": str(tmp_path), "bcd_node_status_dir": str(tmp_path / "status")}
        return Variables({"inventory_hostname": "one", **paths, **more}, None)

    return write


def read_status(tmp_path):
    status = json.loads((tmp_path / "status/one.json").read_bytes())
    NODE_STATUS.validate(status)
    return status


def result(state="CONVERGED", observed=7, **more):
    section = {"state": state, "message": "", "observed_generation": observed, "conditions": []}
    return lambda: {"section": section, "units": [], **more}


def task(host, part, run=pytest.fail):
    return with_reply(host, part, run, is_plan=False, is_first=part == "host")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_from_windows_in_protobuf_spelling_is_read(node, encoding):
    text = json.dumps({**BOTH, "nodeId": "one", "generation": "7"}, indent=2, ensure_ascii=False)
    host = node(text.replace("\n", "\r\n").encode(encoding))
    assert read_section(host) == {"wire_units": WIRE}
    assert read_holds_options(host, OPTIONS) == {
        "assignments": [HOLD],
        "generation": 7,
        "node_id": "one",
        "node_spec": "given",
    }


def test_variables_do_not_fill_in_a_missing_section(node):
    assert read_section(node({"devices": []}, bcd_converge_units={})) == {}
    assert read_holds_options(node({"host": []}, bcd_devices_assignments=[]), OPTIONS) is None


def test_an_acknowledgement_stays_outside_the_signed_envelope(node):
    envelope = pki.ControlPlane().desired_state(host={}, devices=[])
    host = node({**envelope, "acknowledge": ["bound-1"]})
    assert read_section(host) == {"signed_spec": envelope}
    assert read_acknowledgement(host) == {"acknowledge": ["bound-1"]}


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        (b"", "Invalid JSON"),
        (b'{"host": [], "host": []}', "duplicate key host"),
        (b"[]", "must be a JSON object"),
        ({}, "requests nothing"),
        ({"device": []}, "Unknown key 'device'"),
        ({"host": None}, "Omit it to leave the units alone"),
        ({"devices": None}, "Omit it to leave the holds alone"),
        ({"host": {"units": WIRE}}, "must be a mapping"),
        ({"host": WIRE * 2}, "host[0].unit: Duplicate unit"),
        ({"host": [{"unit": "cpu", "settings": "{} x"}]}, "host[0].settings"),
        ({**BOTH, "generation": True}, "Invalid generation"),
        ({**BOTH, "node_id": "two"}, "for node two, but this host is one"),
        ({**BOTH, "acknowledge": "all"}, "list of event ids"),
        ({**BOTH, "devices": [{"env": ["A=5ecret"]}]}, "devices[0] has no allocation_id"),
        ({"body": "e30="}, "missing field signature"),
    ],
)
def test_a_malformed_spec_runs_neither_section(node, tmp_path, spec, reason):
    for part in ("host", "devices"):
        with pytest.raises(source.InvalidSpec):
            task(node(spec), part)
    status = read_status(tmp_path)
    assert status["state"] == "FAILED"
    assert reason in status["message"]
    assert "5ecret" not in status["message"]


@pytest.mark.slow
def test_a_file_that_is_oversized_or_missing_fails_its_host(node, tmp_path):
    with pytest.raises(source.InvalidSpec, match="16 MiB"):
        task(node(b'{"host": []}' + b" " * 2**24), "host")
    for path, reason in ((tmp_path / "none", "No such file"), (tmp_path, "not a regular file"), ("", "use a path")):
        with pytest.raises(InvalidVariable):
            task(node(BOTH, bcd_node_spec_file=str(path)), "host")
        assert reason in read_status(tmp_path)["message"]


def test_the_inventory_can_give_a_host_another_node_id(node):
    assert read_section(node({**BOTH, "node_id": "two"}, bcd_converge_node_id="two"))


def test_nothing_runs_without_a_place_for_the_status(node, tmp_path):
    for folder in (tmp_path, tmp_path / "one.json"):
        with pytest.raises(InvalidVariable, match="Set bcd_node_status_dir"):
            task(node(BOTH, bcd_node_status_dir=str(folder)), "host")
        assert json.loads((tmp_path / "one.json").read_bytes()) == BOTH


def test_the_status_is_private_and_stays_in_its_directory(node, tmp_path):
    task(node(BOTH, inventory_hostname="../a b", bcd_node_spec_file=str(tmp_path / "one.json")), "host", result())
    [path] = (tmp_path / "status").iterdir()
    assert path.name == "..%2Fa%20b.json"
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("units", "holds", "state", "observed"),
    [
        (result(), result(), "CONVERGED", 7),
        (result(), result("FAILED"), "FAILED", 7),
        (result("PROGRESSING", 6), result("FAILED"), "PROGRESSING", 6),
        (result(rollout=ROLLED_BACK), result(), "FAILED", 7),
        (lambda: {"failed": True, "msg": "No Python."}, result(), "FAILED", None),
        (result(), lambda: {"skipped": True}, "UNKNOWN", None),
    ],
)
def test_a_host_is_converged_only_if_both_sections_are(node, tmp_path, units, holds, state, observed):
    task(node(BOTH), "host", units)
    task(node(BOTH), "devices", holds)
    assert read_status(tmp_path)["state"] == state
    assert read_status(tmp_path)["observed_generation"] == observed


@pytest.mark.parametrize(
    ("phase", "state", "is_advised"),
    [("applying", "failed", True), ("planned", "progressing", True), ("applying", "progressing", False)],
)
def test_an_advised_rollout_is_to_get_the_same_spec(node, tmp_path, phase, state, is_advised):
    task(node(BOTH), "host", result(rollout={**ROLLED_BACK, "phase": phase, "state": state}))
    message = read_status(tmp_path)["sections"]["host"]["message"]
    assert message.endswith("Give that playbook the same NodeSpec.") == is_advised


@pytest.mark.parametrize(("error", "state"), [(AnsibleConnectionFailure, "UNREACHABLE"), (SystemExit, "UNKNOWN")])
def test_an_earlier_success_does_not_survive_an_interrupted_run(node, tmp_path, error, state):
    def interrupted():
        raise error("lost")

    task(node({"host": WIRE}), "host", result())
    with pytest.raises(error):
        task(node({"host": WIRE}), "host", interrupted)
    assert read_status(tmp_path)["state"] == state


def test_the_holds_of_a_newer_spec_do_not_follow_the_units_of_an_older_one(node, tmp_path):
    task(node(BOTH), "host", result())
    with pytest.raises(source.InvalidSpec, match="replaced during the run"):
        task(node({**BOTH, "generation": 8}), "devices")
    assert read_status(tmp_path)["sections"]["host"]["state"] == "CONVERGED"


def test_maintenance_keeps_the_spec_that_it_assessed(node, tmp_path):
    source.pin_node_spec(node(BOTH), tmp_path / "ledger/copy")
    pinned = source.pin_node_spec(node({"host": []}), tmp_path / "ledger/copy")
    assert read_section(node({"host": []}, **pinned)) == {"wire_units": WIRE}
