# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Capturing a host, and replaying the captures in tests/captures/hosts."""

from __future__ import annotations

import inspect
import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import read_source_files
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import JOIN_TOKEN
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import capture, replay
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.tape import TapeHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.main import main
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed, Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import redaction
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi
from tests import captures, pki
from tests.cluster.control_plane import Cluster
from tests.gpu.fake import GpuHost
from tests.gpu.model import Machine
from tests.unit.fakes import hold_host
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import passed
from tests.unit.fakes.whole_host import UNITS, WholeHost
from tests.unit.units.container_toolkit.test_container_toolkit import host_with

SECRET = "s3cr3t-Va1ue-0f-this-host"
CAPTURES = sorted((captures.FOLDER / "hosts").glob("*.json"))


def summary(results):
    """What a later version must still find. Messages and steps may change."""
    return (
        {(it["check"], it["level"]) for it in results["doctor"].get("findings", ()) if it["level"] != "ok"},
        {(it["code"], it["pci"], it["verdict"]) for it in results["health"].get("findings", ())},
        {it["unit"]: (it["state"], it["changed"]) for it in (results["host"] or {}).get("units", ())},
        (results["devices"] or {}).get("state"),
    )


@pytest.mark.parametrize("path", CAPTURES, ids=lambda path: path.name)
def test_a_stored_capture_gives_its_results(path):
    results, recorded, _missing = replay(path.read_text())
    if recorded["health"].get("healthy") is False:  # the doctor of that release missed it on an unmonitored host
        recorded["doctor"]["findings"].append({"check": "gpu-health", "level": "failure"})
    if path.name == "sick_gpus.capture.json":  # nor did it know that branch 550 had ended
        recorded["doctor"]["findings"].append({"check": "driver-branch", "level": "warning"})
    assert summary(results) == summary(recorded)


def test_a_stored_capture_replays_after_a_query_has_gained_a_field(monkeypatch):
    text = (captures.FOLDER / "hosts/sick_gpus.capture.json").read_text()
    before = replay(text).results
    monkeypatch.setattr(smi, "SHARED_FIELDS_WITH_FABRIC", ("fan.speed", *smi.SHARED_FIELDS_WITH_FABRIC))
    results, _recorded, missing = replay(text)
    assert results == before
    assert any("fan.speed" in query for query in missing)


def test_a_new_field_has_no_value_and_the_others_are_those_of_the_same_gpu():
    recorder = TapeHost({}, GpuHost(Machine.from_products(["H100-80GB", "T4"])))
    for gpu in ("0", "1"):
        smi.query_gpus(recorder, ("name",), gpu)
        smi.query_gpus(recorder, ("name", "power.limit"), gpu)
    rows = smi.query_gpus(TapeHost(recorder.tape), ("power.limit", "fan.speed", "name"), "1")
    assert rows == ({"power.limit": "70.00", "fan.speed": "[N/A]", "name": "Tesla T4"},)


def test_a_query_that_the_driver_rejected_is_still_rejected_with_a_new_field():
    recorder = TapeHost({}, GpuHost(Machine.from_products(["T4"], driver="470.256.02")))
    for fields in (("name", "fabric.state"), ("name",)):
        recorder.ask(smi.query(fields))
    host = TapeHost(recorder.tape)
    assert host.ask(smi.query(("name", "fan.speed", "fabric.state"))).rc == 2
    assert host.ask(smi.query(("name", "fan.speed"))).out == "Tesla T4, [N/A]\n"


def test_every_query_of_a_host_is_taped():
    changes = {"sleep", "write", "remove", "set", "send", "apply", "act"}
    untaped = {"clear", "forget", "predicts_output", "clock"}  # a predicted host answers the last two by itself
    methods = {name for name, it in vars(CachedHost).items() if inspect.isfunction(it) and name[0] != "_"}
    assert methods - changes - untaped <= set(vars(TapeHost))


@pytest.mark.slow
def test_a_bare_host_replays_to_the_plan_of_every_unit():
    host = WholeHost()
    text, warnings = capture(host, {"host": UNITS})
    results, recorded, missing = replay(text)
    assert warnings == []
    assert missing == []
    assert host.calls == []
    assert results == recorded
    assert {"sysctl", "nvidia-driver"} <= set(results["host"]["todo"])


def test_holds_are_planned_without_their_secrets():
    host = hold_host.hold_host()
    hold_host.generate(host)
    hold = {**hold_host.assign("a", hold_host.uuids(host)[0]), "env": [f"MODEL={SECRET}"]}
    text, warnings = capture(host, {"devices": [hold]})
    assert warnings == []
    assert SECRET not in text
    assert replay(text).results["devices"]["bound"] == ["a"]


def test_the_password_in_the_name_of_a_dnf_source_is_not_captured(monkeypatch):
    host = WholeHost()
    name = f"{SECRET}el.example_9"
    host.put(f"/etc/yum.repos.d/{name}.repo", f"[{name}]\nbaseurl=https://me:{SECRET}@el.example/9\n")
    monkeypatch.setattr(run, "_examine", lambda tape, _spec: {"host": read_source_files(tape, "dnf")})
    text, _warnings = capture(host, {})
    assert "el.example_9.repo" in text
    assert SECRET not in text


def test_a_workers_capture_has_no_token_password_or_key():
    with Cluster() as cluster:
        token, signing_key = cluster.token(), pki.root().private_pem
        host = KubeHost(cluster)
        assert passed(host).state == "converged"
        host.put(JOIN_TOKEN, token)
        host.put("/etc/bcd/proxy.env", f"https_proxy=http://me:{SECRET}@proxy:3128\n")
        host.put("/etc/bcd/node.key", signing_key)
        host.put("/etc/bcd/config.toml", f'signing_key = "/etc/bcd/node.key"\n{host.text("/etc/bcd/config.toml")}')
        text, warnings = capture(host, {"host": {"k8s-join": host.settings()}})
    keys = [file.text.partition("PRIVATE KEY-----\n")[2][:60] for file in host.files.values() if "PRIVATE" in file.text]
    assert len(keys) >= 2
    assert [secret for secret in (token[7:], SECRET, *keys) if secret in text] == []
    assert warnings == []
    assert replay(text).results["host"]["section"]["state"] == "CONVERGED"


@pytest.mark.slow
def test_the_plan_of_a_join_replays():
    with Cluster() as cluster:
        host = KubeHost(cluster)
        host.put(JOIN_TOKEN, token := "zq81x7." + "dummy81x" * 2)
        text, warnings = capture(host, {"host": {"k8s-join": host.settings()}})
    results, recorded, missing = replay(text)
    assert warnings == []
    assert missing == []
    assert token[7:] not in text
    assert results == recorded
    assert [(unit["state"], unit.get("msg")) for unit in results["host"]["units"]] == [("progressing", None)]


def test_a_result_hides_the_password_of_a_user_with_a_mail_address():
    assert SECRET not in str(redaction.redact({"msg": f"https://me@corp.example:{SECRET}@mirror/debian"}))


def test_an_error_is_replayed():
    real = FakeHost({"/etc/a": ""})
    real.unreadable.add("/etc/a")
    recorder = TapeHost({}, real)
    for host in (recorder, None):
        with pytest.raises(Unreadable, match="/etc/a") as raised:
            (host or TapeHost(json.loads(json.dumps(recorder.tape)))).read("/etc/a")
        assert raised.value.denied


def test_only_root_captures():
    host = FakeHost()
    host.user = 1000
    with pytest.raises(StepFailed, match="sudo"):
        capture(host)


@pytest.mark.parametrize(
    ("change", "status", "message"),
    [
        (lambda text: text, 0, "health: sick (reboot)"),
        (lambda text: text[: len(text) // 2], 64, "truncated"),
        (lambda _text: "", 64, "truncated"),
        (lambda _text: "[]", 64, "no capture"),
        (lambda text: text.replace('"version": 1', '"version": 2', 1), 64, "cannot read this capture"),
    ],
)
@pytest.mark.real_machine  # it reads the capture
def test_the_command_replays_a_capture_or_says_what_is_wrong_with_it(tmp_path, capsys, change, status, message):
    path = tmp_path / "capture.json"
    path.write_text(change((captures.FOLDER / "hosts/sick_gpus.capture.json").read_text()))
    assert main(["capture", "--replay", str(path)]) == status
    assert message in "".join(capsys.readouterr())


@pytest.mark.slow
def test_a_query_that_an_older_capture_lacks_is_no_failure_of_the_host():
    fields = json.loads(capture(host_with(containerd="1.7.24"), {"host": {"container-toolkit": {}}})[0])
    fields["answers"] = {query: answer for query, answer in fields["answers"].items() if '"dump"' not in query}
    [unit] = replay(json.dumps(fields)).results["host"]["units"]
    assert "reason" not in unit
    assert "a new capture" in [step.get("known_after") for step in unit["steps"]]
