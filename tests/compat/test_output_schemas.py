# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The working tree's fleet reports and NodeStatus files, against the schemas that the newest release published."""

from __future__ import annotations

import json

import pytest
from jsonschema import Draft202012Validator

from tests.compat.hosts import GPU0
from tests.compat.versions import RELEASES, extract_release, simulated
from tests.output_schemas import ANY_CODE, FLEET_REPORT, NODE_STATUS, read_schema

STRICT = {"fleet-report": FLEET_REPORT, "node-status": NODE_STATUS}
HOLD = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": GPU0}]}
SPECS = {
    "gpu-01": {
        "generation": 1,
        "host": {"sysctl": {"vm.swappiness": 10}, "cpu": {"isolate": "2-3"}},
        "devices": [HOLD],
    },
    "invalid-01": {"generation": "soon"},
}


@pytest.fixture(scope="module")
def written(current, tmp_path_factory):
    """The documents of a plan, a converge and a status, by schema."""
    folder = tmp_path_factory.mktemp("written")
    trees = current.build_fleet(folder / "fleet", gpu="h100", invalid="debian")
    for host, spec in SPECS.items():
        (folder / f"{host}.json").write_text(json.dumps(spec))
    for playbook in ("plan", "converge", "status"):
        outputs = dict.fromkeys(("bcd_report_dir", "bcd_node_status_dir"), str(folder / playbook))
        variables = {"bcd_node_spec_dir": str(folder), **outputs}
        current.play(playbook, simulated(trees, dict.fromkeys(SPECS, variables)), check=False)
    reports = [folder / playbook / "fleet.json" for playbook in ("plan", "status")]
    statuses = [folder / playbook / f"{host}.json" for playbook in ("plan", "converge") for host in SPECS]
    files = {"fleet-report": reports, "node-status": statuses}
    return {name: [json.loads(path.read_text()) for path in paths] for name, paths in files.items()}


@pytest.mark.parametrize("name", STRICT)
def test_the_output_passes_the_schema_of_the_newest_release(written, tmp_path, name):
    path = f"docs/{name}.schema.json"
    schema = json.loads((extract_release(RELEASES[-1], tmp_path / "source", path) / path).read_text())
    validator = Draft202012Validator(schema)
    for document in written[name]:
        validator.validate(document)


@pytest.mark.parametrize("name", STRICT)
def test_a_schema_admits_new_keys_and_codes_but_our_tests_do_not(written, name):
    schema = read_schema(name)
    Draft202012Validator.check_schema(schema)
    text = json.dumps(schema)
    assert '"additionalProperties": false' not in text
    assert text.count('"enum": ') == text.count(f"]}}, {json.dumps(ANY_CODE)}]")

    for document in written[name]:
        STRICT[name].validate(document)
        for later in ({**document, "added": 1}, {**document, "source": "added"}):
            Draft202012Validator(schema).validate(later)
            assert not STRICT[name].is_valid(later)
