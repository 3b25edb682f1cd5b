# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NodeSpec files through the real playbooks, and the example program on real ansible-runner."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests import pki
from tests.manual import texts
from tests.output_schemas import NODE_STATUS
from tests.shown_output import assert_shown
from tests.sim import controller
from tests.sim.few_hosts import ISOLATED, SYSCTL, build, put_down, state_of
from tests.sim.profiles import machine
from tests.sim.tree import PROFILES

TOP = Path(controller.CHECKOUT)
FROM_FILES = ("-e", "bcd_node_spec_dir=specs")
SWAPPINESS = "/proc/sys/vm/swappiness"
ENV = ["T={{ 6 * 7 }}", "TEMPLATE={{ .Prompt }}", "TOKEN=5ecret"]
GPU = "GPU-00000000-0000-4000-8000-000000000000"
HOLD = {"allocation_id": "a4", "binding": "BINDING_HOLD", "devices": [{"id": GPU}], "env": ENV}
BRACES = "{{ 111111 * 7 }}"


def send(hosts, playbook, specs, *arguments):
    """Return the run, and the status of each case."""
    (hosts.scratch / "specs").mkdir(exist_ok=True)
    for case, spec in specs.items():
        (hosts.scratch / "specs" / f"{case}-01.json").write_text(json.dumps(spec))
    played = hosts.play(playbook, *FROM_FILES, *arguments)
    statuses = {path.stem[:-3]: json.loads(path.read_bytes()) for path in hosts.scratch.glob("bcd-status/*")}
    for status in statuses.values():
        NODE_STATUS.validate(status)
    return played, statuses


def test_the_manuals_spec_gets_the_status_that_it_shows(tmp_path):
    hosts = build(tmp_path, {"gpu": None}, {"gpu": PROFILES["h100"]})
    spec, _status = texts("control-planes: Send a spec", "json")

    _played, statuses = send(hosts, "converge", {"gpu": json.loads(spec)}, "-e", "bcd_node_spec_complete=true")

    status = statuses["gpu"]
    assert status["sections"]["devices"]["bound"] == ["job_7"]
    shown = {key: status[key] for key in ("state", "generation", "observed_generation", "conditions")}
    assert_shown("node-status", json.dumps(shown, indent=2))


@pytest.mark.matrix
def test_the_example_program_drives_the_installed_collection(tmp_path):
    large = machine("debian", cpus=128, memory_mb=262144, runtime_1g=40, boot_1g=80)
    hosts = build(tmp_path, {"sandbox": None, "gpu": None}, {"sandbox": large, "gpu": PROFILES["h100"]})
    installed = tmp_path / "installed"
    environment = controller.environment(str(tmp_path), ANSIBLE_COLLECTIONS_PATH=str(installed))
    install = [sys.executable, "-m", "ansible", "galaxy", "collection", "install", "--offline", TOP]
    subprocess.run(install, env=environment, check=True, capture_output=True, stdin=subprocess.DEVNULL)

    # ansible-runner starts this suite's ansible-core. The env file is copied, because the example releases the hold.
    env_file, copy = Path(hosts.host("gpu").tree, "run/bcd/allocations/alloc_1.env"), tmp_path / "copy.env"
    wrapper = tmp_path / "ansible-playbook"
    keep = shlex.join(["cp", str(env_file), str(copy)])
    wrapper.write_text(f'#!/bin/sh\n{keep} 2>/dev/null\nexec {shlex.quote(sys.executable)} -m ansible playbook "$@"\n')
    wrapper.chmod(0o755)
    environment["PATH"] = f"{tmp_path}{os.pathsep}{environment['PATH']}"
    example = installed / "ansible_collections/bettercompute/bcd/docs/examples/control_plane.py"
    command = [TOP / ".venv/bin/python", example, hosts.inventory]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=600)

    assert done.returncode == 0, done.stdout + done.stderr
    assert_shown("control-plane-example", done.stdout)
    assert copy.read_text().endswith("TEMPLATE={{ .Prompt }}\nANSWER={{ 6 * 7 }}\n")
    assert not env_file.exists()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("playbook", "program"),
    [pytest.param("converge", True, marks=pytest.mark.oldest_core), ("converge", False), ("plan", True)],
)
def test_every_host_gets_a_status_and_text_stays_data(tmp_path, playbook, program):
    specs = {
        "held": {"generation": "4", "devices": [HOLD, {**HOLD, "allocation_id": "odd", "binding": BRACES}]},
        "unit": {"generation": 4, "host": {**SYSCTL, "cpu": {BRACES: 1}}},
        "malformed": {"host": SYSCTL, "devices": [HOLD], BRACES: 1},
        "down": {"host": SYSCTL},
    }
    hosts = build(tmp_path, dict.fromkeys(specs, ISOLATED), {"held": PROFILES["h100"]})
    put_down(hosts.host("down"))
    before = state_of(hosts.host("malformed"))
    played, statuses = send(hosts, playbook, specs, "-vvv", "-e", f"bcd_program_pass={program}")

    assert played.rc == 4 or (playbook == "plan" and played.rc == 2)
    assert {status["source"] for status in statuses.values()} == {playbook}
    assert statuses["down"]["state"] == "UNREACHABLE"
    assert statuses["malformed"]["error"]["reason"] == "InvalidSpec"
    assert state_of(hosts.host("malformed")) == before
    assert list(statuses["held"]["sections"]) == ["devices"]
    for case in ("held", "unit", "malformed"):
        assert BRACES in statuses[case]["message"]
    written = [path.read_text() for path in tmp_path.glob("bcd-*/**/*.*")]
    for text in (played.out, played.err, *written):
        assert " 777777" not in text.replace("'", " ")
        assert "5ecret" not in text
    env_file = hosts.host("held").read("/run/bcd/allocations/a4.env")
    if playbook == "plan":
        assert env_file is None
        assert statuses["held"]["inventory"]["gpus"][0]["uuid"] == GPU
        assert statuses["held"]["sections"]["devices"]["bound"] == ["a4"]
        assert hosts.report()["hosts"]["held-01"]["state"] == "failed"
    else:
        assert env_file.splitlines()[-3:] == ENV
        assert {event["type"] for event in statuses["held"]["events"]} == {"AllocationBound", "AllocationFailed"}
        assert statuses["unit"]["state"] == "FAILED"
        assert statuses["unit"]["observed_generation"] == 4
        assert hosts.host("unit").read(SWAPPINESS) == "10\n"


@pytest.mark.matrix
def test_signed_and_unsigned_specs_refuse_an_old_generation_and_acknowledge(tmp_path):
    plane, cases = pki.ControlPlane(), ("signed", "plain")
    hosts = build(tmp_path, dict.fromkeys(cases), dict.fromkeys(cases, PROFILES["h100"]))
    hosts.host("signed").write("/etc/bcd/config.toml", plane.config(), 0o640)

    def both(**spec):
        return {"signed": plane.desired_state(**spec), "plain": spec}

    specs = both(generation=5, host=SYSCTL, devices=[HOLD])
    played, bound = send(hosts, "converge", specs, "-vvv")
    assert played.rc == 0, played.out
    assert specs["signed"]["body"] not in played.out + played.err
    _played, old = send(hosts, "converge", both(generation=4, host={}, devices=[]))
    specs = {case: {"acknowledge": [bound[case]["events"][0]["id"]]} for case in cases}
    played, acknowledged = send(hosts, "converge", specs)
    assert played.rc == 0, played.out
    for case in cases:
        assert bound[case]["observed_generation"] == 5
        assert old[case]["state"] == "FAILED"
        assert old[case]["sections"]["host"]["observed_generation"] == 5
        assert acknowledged[case]["state"] == "CONVERGED"
        assert acknowledged[case]["events"] == []
        assert hosts.host(case).read("/run/bcd/allocations/a4.env")
        assert hosts.host(case).read("/etc/sysctl.d/90-bcd.conf")
    hosts.host("plain").write("/var/lib/bcd-hostconfig/events/damaged.json", "{", 0o600)
    _played, damaged = send(hosts, "converge", specs, "--limit", "plain-01")
    assert damaged["plain"]["state"] == "FAILED"


@pytest.mark.matrix
@pytest.mark.newest_core
def test_repeated_reordered_and_dropped_protobuf_specs_on_ansible_runner(tmp_path):
    import ansible_runner  # the environment of the oldest ansible-core has neither

    from tests.node_spec_proto import protojson

    hosts = build(tmp_path, {"gpu": None}, {"gpu": PROFILES["h100"]})
    wrapper = tmp_path / "ansible-playbook"
    wrapper.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m ansible playbook "$@"\n')
    wrapper.chmod(0o755)
    environment = controller.environment(str(tmp_path))
    environment["PATH"] = f"{tmp_path}{os.pathsep}{environment['PATH']}"
    odd = {**HOLD, "allocation_id": "odd", "env": ["NVIDIA_VISIBLE_DEVICES=5ecret"]}
    devices = {10: [HOLD, odd], 12: [HOLD], 13: []}  # 11 is dropped

    def run(generation):
        host = [{"unit": "sysctl", "settings": json.dumps({"vm.swappiness": generation})}]
        (tmp_path / "spec.json").write_bytes(protojson(generation=generation, host=host, devices=devices[generation]))
        paths = {"bcd_node_spec_file": str(tmp_path / "spec.json"), "bcd_node_status_dir": str(tmp_path / "status")}
        finished = ansible_runner.run(
            private_data_dir=tempfile.mkdtemp(dir=tmp_path),
            playbook="bettercompute.bcd.converge",
            inventory=str(hosts.inventory),
            extravars={"bcd_node_spec_complete": True, **paths},
            envvars=environment,
            quiet=True,
        )
        text = (tmp_path / "status/gpu-01.json").read_text()
        with finished.stdout as output:
            assert "5ecret" not in text + output.read()
        NODE_STATUS.validate(json.loads(text))
        return json.loads(text)

    first = run(10)
    assert [held["devices"] for held in first["holds"]] == [[GPU]]
    assert {event["type"] for event in first["events"]} == {"AllocationBound", "AllocationFailed"}
    for generation, reason in ((13, None), (12, "StaleGeneration"), (13, None), (10, "StaleGeneration")):
        status = run(generation)
        assert status["state"] == ("FAILED" if reason else "CONVERGED")
        assert status["reason"] == reason
        assert status["observed_generation"] == 13
        assert status["holds"] == []
        assert "AllocationReleased" in [event["type"] for event in status["events"]]
        assert hosts.host("gpu").read("/run/bcd/allocations/a4.env") is None
        assert hosts.host("gpu").read(SWAPPINESS) == "13\n"


@pytest.mark.matrix
@pytest.mark.newest_core
def test_a_rollout_applies_a_complete_spec_and_refuses_a_stale_one(tmp_path):
    hosts, switch = build(tmp_path, {"new": None, "stale": None}), ("-e", "bcd_node_spec_complete=true")
    send(hosts, "converge", {case: {"generation": 5, "host": SYSCTL} for case in ("new", "stale")}, *switch)
    units = {**SYSCTL, **ISOLATED}
    specs = {"new": {"generation": 6, "host": units}, "stale": {"generation": 4, "host": units}}
    played, _statuses = send(hosts, "rollout", specs, *switch, "--limit", "stale-01")
    assert "older than generation 5" in " ".join(played.out.split())
    assert int(hosts.host("stale").read("/var/lib/sim/boots")) == 1
    played, _statuses = send(hosts, "rollout", specs, *switch, "--limit", "new-01")
    assert played.rc == 0, played.out
    assert hosts.host("new").read("/sys/devices/system/cpu/isolated") == "2-3\n"


@pytest.mark.matrix
@pytest.mark.newest_core
def test_reboot_and_rollout_work_from_the_same_files(tmp_path):
    hosts = build(tmp_path, {"whole": None, "holds": None})
    first = {"generation": 1, "host": ISOLATED}
    send(hosts, "converge", {"whole": first, "holds": first})
    played, _statuses = send(hosts, "reboot", {"holds": {"generation": 2, "devices": []}})
    assert played.rc == 0, played.out
    played, _statuses = send(hosts, "rollout", {"whole": {"generation": 2, "host": {"cpu": {"isolate": "2-5"}}}})
    assert played.rc == 0, played.out
    assert hosts.host("whole").read("/sys/devices/system/cpu/isolated") == "2-5\n"
    assert hosts.host("holds").read("/sys/devices/system/cpu/isolated") == "2-3\n"
    for playbook, observed in (("converge", 2), ("plan", None)):
        played, statuses = send(hosts, playbook, {})
        assert played.rc == 0, played.out
        assert [status["state"] for status in statuses.values()] == ["CONVERGED"] * 2
        assert [status["observed_generation"] for status in statuses.values()] == [observed] * 2


@pytest.mark.matrix
@pytest.mark.newest_core
def test_no_playbook_takes_an_acknowledgement_for_an_empty_node(tmp_path):
    hosts = build(tmp_path, {"node": None})
    send(hosts, "converge", {"node": {"generation": 1, "complete": True, "host": ISOLATED}})
    bare = {"node": {"generation": 2, "complete": True, "acknowledge": ["stored"]}}

    for playbook in ("reboot", "rollout", "plan"):
        played, statuses = send(hosts, playbook, bare, "-e", "bcd_rollout_remove_units=true")
        assert played.rc == 0, played.out

    assert hosts.host("node").read("/sys/devices/system/cpu/isolated") == "2-3\n"
    assert [status["reason"] for status in statuses.values()] == ["OnlyAcknowledged"]


@pytest.mark.matrix
@pytest.mark.newest_core
def test_a_host_is_not_rebooted_with_a_signed_spec_that_could_not_verify_it(tmp_path):
    plane, hosts = pki.ControlPlane(), build(tmp_path, {"signed": None})
    hosts.host("signed").write("/etc/bcd/config.toml", plane.config(), 0o640)
    whole = {"signed": plane.desired_state(generation=1, host=ISOLATED)}
    send(hosts, "converge", whole)

    played, _statuses = send(hosts, "reboot", {"signed": plane.desired_state(generation=2, devices=[])})
    assert int(hosts.host("signed").read("/var/lib/sim/boots")) == 1
    assert "Sign one that has it" in " ".join(played.out.split())
    assert played.rc == 2

    played, _statuses = send(hosts, "reboot", whole)
    assert "Rebooted and verified (1)" in played.out


@pytest.mark.matrix
def test_a_rollout_does_not_evaluate_the_text_of_a_malformed_spec(tmp_path):
    specs = {"key": {BRACES: 1}, "unit": {"host": {"cpu": {BRACES: 1}}}}
    played, statuses = send(build(tmp_path, dict.fromkeys(specs)), "rollout", specs)
    assert played.rc == 2
    assert "Invalid NodeSpec" in " ".join(played.out.split())
    assert "777777" not in played.out + played.err
    assert statuses == {}
