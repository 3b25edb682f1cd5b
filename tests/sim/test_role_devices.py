# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Holds through the real playbook and role on simulated hosts, and delivery of their events to an HTTPS endpoint."""

from __future__ import annotations

import base64
import contextlib
import datetime
import http.server
import json
import os
import socket
import ssl
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.events import post_events
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.sim import controller, fleet
from tests.sim.few_hosts import SYSCTL, build, of_task
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

CONVERGE = "bettercompute.bcd.converge"
SECRET = "Bearer 5ecret-of-the-endpoint"
TOKEN = "TOKEN=5ecret-of-the-workload"
# The GPUs of every simulated h100.
UUIDS = ["GPU-00000000-0000-4000-8000-000000000000", "GPU-00000001-0000-4000-8000-000000000001"]
FAILS = "{{ lookup('ansible.builtin.file', '/is/not/there') }}"
HOLDS = "Hold the host's devices"


class Endpoint:
    """An HTTPS server that keeps what was posted; it answers with `answer`, and takes the first `accepts` events."""

    def __init__(self, folder: Path) -> None:
        self.posted: list[list[dict[str, Any]]] = []
        self.headers: list[str | None] = []
        self.answer = 200
        self.accepts: int | None = None
        key = ec.generate_private_key(ec.SECP256R1())
        name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "localhost")])
        now = datetime.datetime.now(datetime.timezone.utc)
        day = datetime.timedelta(days=1)
        made = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
        made = made.add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        made = made.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        self.certificate = folder / "endpoint.pem"
        self.certificate.write_bytes(made.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM))
        own = folder / "endpoint.key"
        own.write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        self.server = http.server.ThreadingHTTPServer(("localhost", 0), self.handler())
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, own)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"https://localhost:{self.server.server_address[1]}/events"

    def handler(self) -> type[http.server.BaseHTTPRequestHandler]:
        endpoint = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                events = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                endpoint.posted.append(events)
                endpoint.headers.append(self.headers.get("Authorization"))
                ids = [event["id"] for event in events][: endpoint.accepts]
                body = b"" if endpoint.accepts is None else json.dumps({"accepted": [*ids, "another"]}).encode()
                self.send_response(endpoint.answer)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_given: object) -> None:
                pass

        return Handler

    def ids(self) -> list[str]:
        """The events of the last post, by the beginning of their ids."""
        return ["-".join(event["id"].split("-")[:2]) for event in self.posted[-1]]


@contextlib.contextmanager
def serving(folder: Path) -> Iterator[Endpoint]:
    found = Endpoint(folder)
    thread = threading.Thread(target=found.server.serve_forever, args=(0.05,))
    thread.start()
    try:
        yield found
    finally:
        found.server.shutdown()
        thread.join()
        found.server.server_close()


@pytest.fixture
def endpoint(tmp_path: Path) -> Iterator[Endpoint]:
    with serving(tmp_path) as found:
        yield found


def hold(number: int, gpu: int, **more: Any) -> dict[str, Any]:
    """Return an assignment of a whole GPU."""
    return {"allocation_id": f"alloc_{number}", "binding": "BINDING_HOLD", "devices": [{"id": UUIDS[gpu]}], **more}


class Fleet:
    """One host with two GPUs and one without, by their names, and what each is to be."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        kinds = [fleet.Hosts("gpu", PROFILES["h100"]), fleet.Hosts("plain", PROFILES["debian"])]
        self.inventory = Path(fleet.make(str(scratch), kinds))
        self.gpu = SimulatedHost(str(scratch / "trees" / "gpu-01"))
        self.gpu.describe_gpus()
        for name in ("gpu", "plain"):
            self.set(name, bcd_converge_units={})

    def set(self, name: str, **variables: Any) -> None:
        """Set variables of a host in the inventory."""
        inventory = json.loads(self.inventory.read_text(encoding="utf-8"))
        inventory["all"]["children"][name]["hosts"][f"{name}-01"].update(variables)
        self.inventory.write_text(json.dumps(inventory), encoding="utf-8")

    def play(self, *arguments: str, rc: int = 0) -> dict[str, Any]:
        """A run of a playbook: the tasks of the GPU host by name, and the statistics by host."""
        played = controller.playbook(str(self.scratch), str(self.inventory), CONVERGE, *arguments, "-vvv", as_json=True)
        assert played.rc == rc, played.out + played.err
        for secret in (SECRET, TOKEN, "PRIVATE " + "KEY"):
            assert secret not in played.out + played.err
        events = played.events()
        tasks = [task for task in events["tasks"] if task["host"] == "gpu-01"]
        return {"tasks": {task["task"]: task for task in tasks}, "stats": events["stats"]}


@pytest.fixture
def hosts(tmp_path: Path) -> Fleet:
    return Fleet(tmp_path / "fleet")


def counts(played: dict[str, Any], host: str) -> tuple[int, int]:
    stats = played["stats"][host]
    return stats["ok"], stats["changed"]


def held(played: dict[str, Any]) -> dict[str, Any]:
    """The result of the holds' module."""
    found: dict[str, Any] = played["tasks"]["bettercompute.bcd.bcd_devices : Hold the host's devices"]["result"]
    return found


def test_a_hold_is_bound_and_released_by_the_playbook(hosts: Fleet) -> None:
    hosts.set("gpu", bcd_devices_assignments=[hold(1, 0, env=[TOKEN])], bcd_devices_generation=4)
    checked = held(hosts.play("-l", "gpu", "--check", "--diff"))
    assert checked["bound"] == ["alloc_1"]
    assert hosts.gpu.read("/etc/cdi/bcd-alloc_1.json") is None
    played = hosts.play("--diff")  # beside a host that holds nothing
    assert counts(played, "gpu-01") == (2, 1)  # its configuration, its holds, and nothing to deliver
    first = held(played)
    assert first["bound"] == ["alloc_1"]
    assert first["section"]["observed_generation"] == 4
    assert [step["action"] for step in first["steps"]] == [step["action"] for step in checked["steps"]]
    spec = json.loads(hosts.gpu.read("/etc/cdi/bcd-alloc_1.json") or "")
    assert [device["name"] for device in spec["devices"]] == [UUIDS[0]]
    assert TOKEN + "\n" in (hosts.gpu.read("/run/bcd/allocations/alloc_1.env") or "")
    hosts.set("gpu", bcd_devices_assignments=[], bcd_devices_generation=3)
    assert "would release alloc_1" in json.dumps(hosts.play("-l", "gpu", rc=2))
    assert held(hosts.play("-l", "gpu", "-e", "bcd_devices_allow_older_generation=true"))["released"] == ["alloc_1"]
    assert hosts.gpu.read("/etc/cdi/bcd-alloc_1.json") is None


@pytest.mark.matrix
def test_signed_events_are_delivered_until_they_are_accepted(hosts: Fleet, endpoint: Endpoint) -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    hosts.gpu.write("/etc/bcd/node.key", pem, 0o600)
    hosts.set(
        "gpu",
        bcd_devices_assignments=[hold(1, 0), hold(2, 1)],
        bcd_devices_node_id="node_7",
        bcd_devices_signing_key="/etc/bcd/node.key",
        bcd_devices_events_url=endpoint.url,
        bcd_devices_events_ca_path=str(endpoint.certificate),
        bcd_devices_events_headers={"Authorization": SECRET},
    )
    endpoint.accepts = 1
    partly = hosts.play("-l", "gpu")
    assert endpoint.ids() == ["bound-alloc_1", "bound-alloc_2"]
    assert endpoint.headers == [SECRET]
    assert "1 of 2 events were not accepted" in json.dumps(partly["tasks"])
    for event in endpoint.posted[0]:
        assert json.loads(event["body"])["node_id"] == "node_7"
        key.public_key().verify(base64.b64decode(event["signature"]), b"attested-report\n" + event["body"].encode())

    hosts.play("--check", "-l", "gpu")
    assert len(endpoint.posted) == 1

    endpoint.answer, endpoint.accepts = 204, None
    assert counts(hosts.play("-l", "gpu"), "gpu-01") == (2, 1)
    assert held(hosts.play("--check", "-l", "gpu"))["events"] == []
    assert endpoint.posted[1:] == [endpoint.posted[0][1:]]


@pytest.mark.matrix
def test_a_host_without_holds_delivers_its_changes_of_conditions_once(hosts: Fleet, endpoint: Endpoint) -> None:
    hosts.set(
        "plain",
        bcd_converge_units={"cpu": {"isolate": "1"}},
        bcd_config_condition_events=True,
        bcd_devices_events_url=endpoint.url,
        bcd_devices_events_ca_path=str(endpoint.certificate),
    )
    hosts.set("gpu", bcd_devices_events_url=endpoint.url)  # it has not asked
    plain = SimulatedHost(str(hosts.scratch / "trees" / "plain-01"))
    plain.write("/etc/bcd/config.toml", "[events]\nconditions = true\n", 0o640)
    assert hosts.play()["stats"]["gpu-01"]["skipped"] == 1
    assert counts(hosts.play("-l", "plain"), "plain-01") == (2, 0)
    ((event,),) = endpoint.posted
    condition = json.loads(event["body"])["condition"]
    assert event["type"] == "node.condition.changed"
    assert condition["type"] == "RebootRequired"
    assert condition["status"] == "true"
    assert condition["reason"] == "cpu"


# -- failures: each host of one run is a case


class Cases:
    """A run of the converge playbook and of a later play, with an endpoint that answers 503."""

    def __init__(self, scratch: Path, endpoint: Endpoint) -> None:
        endpoint.answer = 503
        one, twice = ({"bcd_devices_assignments": holds} for holds in ([hold(1, 0)], [hold(1, 0), hold(2, 0)]))
        url, trust = {"bcd_devices_events_url": endpoint.url}, {"bcd_devices_events_ca_path": str(endpoint.certificate)}
        variables = {
            "refused": {**one, "bcd_converge_units": {"sysctl": {"kernel.core_pattern": "|/bin/sh"}}},
            "overlap": {**twice, **url, **trust},
            "untrusted": {**twice, **url, "bcd_devices_fail_on": "never"},
            "http": {**one, "bcd_devices_events_url": "http://localhost/events"},
            "threshold": {**one, "bcd_devices_fail_on": "yes"},
            "units_lookup": {"bcd_converge_units": FAILS},
            "holds_lookup": {"bcd_devices_assignments": FAILS},
        }
        profiles = dict.fromkeys(("refused", "overlap", "untrusted"), PROFILES["h100"])
        self.hosts = build(scratch, {name: {} for name in variables}, profiles, variables)
        for name in profiles:
            self.hosts.host(name).describe_gpus()
        after = {"hosts": "all", "gather_facts": False, "tasks": [{"name": "After", "ansible.builtin.debug": {}}]}
        (scratch / "site.yml").write_text(json.dumps([{"import_playbook": CONVERGE}, after]), encoding="utf-8")
        forced = {"ANSIBLE_FORCE_HANDLERS": "true"}  # which must hide no failure
        self.played = controller.playbook(
            str(scratch), self.hosts.inventory, "site.yml", as_json=True, variables=forced
        )
        self.endpoint = endpoint

    def result(self, name: str, task: str) -> dict[str, Any]:
        return of_task(self.played, task, f"{name}-01")[-1]


@pytest.fixture(scope="module")
def cases(tmp_path_factory: pytest.TempPathFactory) -> Cases:
    with serving(tmp_path_factory.mktemp("endpoint")) as endpoint:
        return Cases(tmp_path_factory.mktemp("cases"), endpoint)


def test_an_error_fails_only_its_own_host(cases: Cases) -> None:
    events = cases.played.events()
    assert [host for host, stats in events["stats"].items() if not stats["failures"]] == ["untrusted-01"]
    assert [task["host"] for task in events["tasks"] if task["task"] == "After"] == ["untrusted-01"]


def test_a_host_configuration_error_does_not_block_holds(cases: Cases) -> None:
    assert cases.result("refused", HOLDS)["bound"] == ["alloc_1"]


def test_a_failed_assignment_fails_the_role_after_the_others_are_done(cases: Cases) -> None:
    assert cases.result("overlap", HOLDS)["bound"] == ["alloc_1"]
    assert cases.endpoint.ids() == ["bound-alloc_1", "failed-alloc_2"]
    assert cases.result("overlap", HOLDS)["msg"] == f"alloc_2: {UUIDS[0]} is assigned to alloc_1"


@pytest.mark.parametrize("name", ["overlap", "untrusted"])
def test_events_that_are_not_delivered_are_reported(cases: Cases, name: str) -> None:
    assert f"{name}-01: 2 of 2 events were not accepted" in cases.played.out


def test_nothing_is_posted_to_an_untrusted_endpoint(cases: Cases) -> None:
    assert len(cases.endpoint.posted) == 1  # by the host that trusts it


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("http", "bcd_devices_events_url must be an https:// URL"),
        ("threshold", "Invalid bcd_devices_fail_on yes: use terminal, failed, progressing or"),
    ],
)
def test_an_invalid_variable_stops_the_role_before_its_module_runs(cases: Cases, name: str, message: str) -> None:
    result = cases.result(name, HOLDS)
    assert message in result["msg"], result
    assert "section" not in result, result


@pytest.mark.matrix
def test_each_host_runs_its_own_tasks_under_a_free_strategy(tmp_path: Path) -> None:
    """With fewer forks than hosts, so that one has not begun when the first has ended."""
    variables = {"broken": {"bcd_devices_signed_spec": FAILS}, "gpu": {"bcd_devices_assignments": [hold(1, 0)]}}
    hosts = build(tmp_path, {"broken": {}, "gpu": {}, "plain": SYSCTL}, {"gpu": PROFILES["h100"]}, variables)
    hosts.host("gpu").describe_gpus()
    played = hosts.play("converge", "--forks", "2", as_json=True, variables={"ANSIBLE_STRATEGY": "host_pinned"})
    counted = {host: (stats["ok"], stats["failures"]) for host, stats in played.events()["stats"].items()}
    assert counted == {"broken-01": (1, 1), "gpu-01": (2, 0), "plain-01": (1, 0)}
    # At most two tasks: a skipped one costs the controller almost as much as one that runs.
    assert [played.events()["stats"][host]["skipped"] for host in ("gpu-01", "plain-01")] == [0, 1]
    assert hosts.host("gpu").read("/etc/cdi/bcd-alloc_1.json")


def test_a_delivery_uses_the_task_s_proxy_and_never_quotes_its_url_or_headers(endpoint: Endpoint) -> None:
    values = {"inventory_hostname": "one", "bcd_devices_events_ca_path": str(endpoint.certificate)}

    def post(url, headers, defaults=(), **environment):
        host = Variables({**values, "bcd_devices_events_headers": headers}, None)
        return post_events([{"id": "bound-a-1"}], url, host, dict(defaults), environment)

    with socket.socket() as closed:
        closed.bind(("localhost", 0))
        proxy = f"http://localhost:{closed.getsockname()[1]}"
        failures = [post(f"{endpoint.url}?5ecret", {}, https_proxy=proxy, no_proxy="", NO_PROXY="")]
    assert proxy not in os.environ.values()
    failures += [post(f"{endpoint.url}?5ecret token", {}), post(endpoint.url, {"Authorization": f"{SECRET}\n"})]
    assert [accepted for accepted, _warnings in failures] == [[], [], []]
    assert endpoint.posted == []
    assert "Connection refused" in failures[0][1][0]
    assert "5ecret" not in str(failures)
    assert post(endpoint.url, "Authorization=x") == (["bound-a-1"], [])
    post(endpoint.url, {}, {"user": "u", "password": "p", "force_basic_auth": "yes"})
    assert endpoint.headers == ["x", "Basic dTpw"]
