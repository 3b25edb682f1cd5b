# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`plan` and a NodeSpec's two sections take one request, and register what separate tasks did."""

from __future__ import annotations

import json
import re

import pytest

from tests.compat.versions import RELEASES, extract_release
from tests.sim import controller
from tests.sim.few_hosts import SYSCTL, build, put_down
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace
HOLD = {"allocation_id": "a4", "binding": "BINDING_HOLD", "devices": [{"id": "0"}]}
REGISTERED = {
    "plan": ("bcd_discovery", "bcd_plan", "bcd_devices_plan"),
    "converge": ("bcd_converge_status", "bcd_devices_status"),
}


def with_spec(tmp_path, **spec):
    (tmp_path / "spec.json").write_text(json.dumps(spec))
    variables = {"gpu": {"bcd_node_spec_file": str(tmp_path / "spec.json")}}
    return build(tmp_path, {"gpu": None}, {"gpu": PROFILES["h100"]}, variables)


def play(hosts, playbook, *arguments, **more):
    """Return the number of requests, and the variables that a later play sees."""
    seen = hosts.scratch / "seen.json"
    names = ", ".join(f"'{name}': {name} | default(none)" for name in REGISTERED[playbook])
    save = {"ansible.builtin.copy": {"dest": str(seen), "content": f"{{{{ {{ {names} }} | to_json }}}}", "mode": "600"}}
    later = {"hosts": "all", "gather_facts": False, "tasks": [{**save, "delegate_to": "localhost"}]}
    site = hosts.scratch / "site.yml"
    site.write_text(json.dumps([{"import_playbook": f"bettercompute.bcd.{playbook}"}, later]))
    played = controller.playbook(str(hosts.scratch), hosts.inventory, str(site), "-vvvv", *arguments, **more)
    assert played.rc == 0, played.out[-3000:]
    commands = [line for line in played.out.splitlines() if line.startswith("<gpu-01> EXEC")]
    return sum("bcd request" in line for line in commands), json.loads(seen.read_text())


@pytest.mark.matrix
def test_both_sections_take_one_request(tmp_path):
    hosts = with_spec(tmp_path, generation=1, host=SYSCTL, devices=[HOLD])
    requests, planned = play(hosts, "plan")
    assert requests == 1
    assert planned["bcd_plan"]["todo"] == ["sysctl"]
    assert planned["bcd_devices_plan"]["bound"] == ["a4"]
    assert len(planned["bcd_discovery"]["ansible_facts"]["bcd"]["gpus"]) == 2

    requests, applied = play(hosts, "converge")
    assert requests == 2  # the bind has outdated the facts that the unit's change returned
    assert applied["bcd_converge_status"]["changed"]
    status = json.loads((tmp_path / "bcd-status/gpu-01.json").read_text())
    assert status["inventory"]["gpus"][0]["allocations"] == ["a4"]

    (tmp_path / "spec.json").write_text(json.dumps({"generation": 2, "host": SYSCTL, "devices": []}))
    requests, applied = play(hosts, "converge")
    assert requests == 1
    assert applied["bcd_devices_status"]["released"] == ["a4"]
    assert json.loads((tmp_path / "bcd-status/gpu-01.json").read_text())["state"] == "CONVERGED"


@pytest.mark.matrix
@pytest.mark.parametrize("spec", [{"host": SYSCTL}, {"devices": [HOLD]}, {"host": SYSCTL, "acknowledge": ["e"]}])
@pytest.mark.parametrize("playbook", REGISTERED)
def test_one_section_takes_one_request_for_a_whole_status(tmp_path, playbook, spec):
    assert play(with_spec(tmp_path, **spec), playbook)[0] == 1
    assert json.loads((tmp_path / "bcd-status/gpu-01.json").read_text())["holds"] is not None


@pytest.mark.matrix
@pytest.mark.parametrize("playbook", REGISTERED)
def test_a_units_tag_leaves_the_holds_out(tmp_path, playbook):
    hosts = with_spec(tmp_path, host=SYSCTL, devices=[HOLD])
    played = hosts.play(playbook, "--tags", "bcd_sysctl")
    assert played.rc == 0
    assert hosts.host("gpu").read("/run/bcd/allocations/a4.env") is None
    assert json.loads((tmp_path / "bcd-status/gpu-01.json").read_text())["sections"]["devices"]["state"] == "UNKNOWN"


@pytest.mark.matrix
def test_plan_registers_what_the_last_release_did(tmp_path):
    variables = {"gpu": {"bcd_devices_assignments": [HOLD]}}
    hosts = build(tmp_path, {"gpu": SYSCTL}, {"gpu": PROFILES["h100"]}, variables)
    hosts.host("gpu").describe_gpus()
    namespace = tmp_path / "release/ansible_collections/bettercompute"
    namespace.mkdir(parents=True)
    extract_release(RELEASES[-1], namespace / "bcd", "meta", "playbooks", "plugins", "roles")
    released = play(hosts, "plan", variables={"ANSIBLE_COLLECTIONS_PATH": str(tmp_path / "release")})[1]
    now = play(hosts, "plan")[1]
    for name, result in released.items():
        assert result.keys() - {"invocation"} <= now[name].keys()
        assert now[name]["changed"] == result["changed"]
        assert now[name]["failed"] == result["failed"]
    assert now["bcd_plan"]["units"][0]["steps"] == released["bcd_plan"]["units"][0]["steps"]


@pytest.mark.matrix
def test_plan_shows_the_diff_of_the_holds_and_why_a_host_has_no_plan(tmp_path):
    """The ordinary modules must accept the options that only the roles set."""
    variables = {"gpu": {"bcd_devices_assignments": [HOLD], "bcd_program_pass": False}}
    hosts = build(tmp_path, {"gpu": SYSCTL, "gone": SYSCTL}, {"gpu": PROFILES["h100"]}, variables)
    hosts.host("gpu").describe_gpus()
    put_down(hosts.host("gone"))
    output = hosts.play("plan", "--diff").out
    assert "+++ after: /etc/sysctl.d/90-bcd.conf" in output
    assert "+++ after: /etc/cdi/bcd-a4.json" in output
    assert "gone-01: unreachable" in output
    assert "the simulated host is down" in " ".join(output.partition("fatal: [gone-01]")[2].split())
    assert dict(re.findall(r"(?m)^(\w+)-01 +: ok=.* failed=(\d)", output)) == {"gpu": "0", "gone": "1"}
