# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The API client and the stand-in control plane against a real API server. kubectl is the oracle for kubeconfigs."""

from __future__ import annotations

import base64
import http.client
import json
import ssl
from contextlib import closing, contextmanager
from urllib.parse import urlsplit

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import https
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import api
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kube_join
from tests.cluster.control_plane import Cluster
from tests.cluster.proxy import Proxy
from tests.cluster.wire import kubelet_conf
from tests.real.container import wait_until
from tests.real.kubernetes.control_plane import DNS_NAME

NODE = "api-client"
NODE_PATH = f"/api/v1/nodes/{NODE}"
PODS_PATH = f"/api/v1/pods?fieldSelector=spec.nodeName%3D{NODE}"
PODS = [f"api-client-{number:02}" for number in range(36)]
PADDING = {"padding": "x" * 250_000}  # together the pods exceed 8 MiB


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Real:
    """The real API server with a Node, its pods and its kubelet's credentials."""

    def __init__(self, control_plane):
        self.plane, self.url = control_plane, control_plane.url
        self.ca = (control_plane.pki / "ca.crt").read_text()
        subject = (f"--client-name=system:node:{NODE}", "--org=system:nodes")
        config = f"--config={control_plane.folder}/kubeadm.yaml"
        user = yaml.safe_load(control_plane.run("kubeadm", "kubeconfig", "user", config, *subject))["users"][0]["user"]
        self.certificate, self.key = (
            base64.b64decode(user[f"client-{part}-data"]).decode() for part in ("certificate", "key")
        )
        self.pair = self.certificate + self.key
        spec = {"nodeName": NODE, "containers": [{"name": "main", "image": "localhost/none"}]}
        pods = [{"kind": "Pod", "metadata": {"name": name, "annotations": PADDING}, "spec": spec} for name in PODS]
        objects = [{"kind": "Node", "metadata": {"name": NODE}, "spec": {"unschedulable": True}}, *pods]
        text = "\n".join(json.dumps({"apiVersion": "v1", **one}) for one in objects)
        control_plane.kubectl("create", "--validate=false", "--filename=-", stdin=text)

    def compact(self):
        status = json.loads(self.plane.run("etcdctl", "endpoint", "status", "--write-out=json"))
        revision = status[0]["Status"]["header"]["revision"] + 1
        self.plane.run("etcdctl", "put", "compact_rev_key", revision)  # the API server's cache follows this key
        self.plane.run("etcdctl", "compact", revision)

    @contextmanager
    def throttled(self, pair):
        """Give the kubelet a priority level of one seat, and fill it with an unfinished request. Yields its release."""
        head = {"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "metadata": {"name": NODE}}
        limited = {"nominalConcurrencyShares": 0, "borrowingLimitPercent": 0, "limitResponse": {"type": "Reject"}}
        everything = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "clusterScope": True}
        rule = {"subjects": [{"kind": "User", "user": {"name": f"system:node:{NODE}"}}], "resourceRules": [everything]}
        schema = {"matchingPrecedence": 2, "priorityLevelConfiguration": {"name": NODE}, "rules": [rule]}
        self.plane.apply(
            {**head, "kind": "PriorityLevelConfiguration", "spec": {"type": "Limited", "limited": limited}},
            {**head, "kind": "FlowSchema", "spec": schema},
        )
        try:
            self.plane.kubectl("wait", "--timeout=120s", "--for=condition=Dangling=False", f"flowschema/{NODE}")
            with closing(connection(self, pair)) as unfinished:
                headers = {"Content-Length": "2", "Content-Type": "application/merge-patch+json"}
                unfinished.request("PATCH", NODE_PATH, b"{", headers)
                wait_until(lambda: plain_get(self, pair, NODE_PATH)[0] == 429, "the seat to be taken", 30)
                yield unfinished.close
        finally:
            self.plane.kubectl("delete", f"flowschema/{NODE}", f"prioritylevelconfiguration/{NODE}")


class StandIn:
    """The same on the stand-in."""

    def __init__(self, cluster):
        self.cluster, self.url, self.ca, self.pair = cluster, cluster.url, cluster.ca, cluster.issue(NODE)
        cluster.node(NODE)
        for name in PODS:
            cluster.pod(name, NODE)
            cluster.pods["default", name]["metadata"]["annotations"] = PADDING

    def compact(self):
        self.cluster.compactions += 1

    @contextmanager
    def throttled(self, _pair):
        self.cluster.faults.throttled = 100
        yield lambda: setattr(self.cluster.faults, "throttled", 0)


def connection(server, pair):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=server.ca)
    context.load_cert_chain(pair)
    return http.client.HTTPSConnection(urlsplit(server.url).netloc, context=context, timeout=60)


def plain_get(server, pair, path):
    """Return the status, headers and body of one request that does not go through our client."""
    with closing(connection(server, pair)) as client:
        client.request("GET", path)
        response = client.getresponse()
        return response.status, response.headers, response.read()


@pytest.fixture(scope="module")
def real(control_plane):
    yield Real(control_plane)
    control_plane.kubectl("delete", "--force", "--wait=false", *(f"pod/{name}" for name in PODS), f"node/{NODE}")


@pytest.fixture
def conf(control_plane, tmp_path, monkeypatch):
    """The path that stands for kubelet.conf. The test runs in the control plane's network."""
    path = tmp_path / "kubelet.conf"
    for function in (api.get, api.list_items, kube_join.read_joined):
        monkeypatch.setattr(function, "__defaults__", (str(path),))
    monkeypatch.setattr(api, "TIMEOUT", 120)
    with control_plane.network():
        yield path


@pytest.fixture
def pair(conf):
    return conf.with_name("pair.pem")


@pytest.fixture(params=["real", "stand-in"])
def server(request, real, conf, pair):
    with Cluster() as cluster:
        chosen = real if request.param == "real" else StandIn(cluster)
        pair.write_text(chosen.pair)
        conf.write_text(kubelet_conf(chosen.url, chosen.ca, pair))
        yield chosen


def test_pods_over_8_mib_are_listed(server, pair):
    assert len(plain_get(server, pair, PODS_PATH)[2]) > https.LIMIT
    assert len(kube_join.pods(Host(), kube_join.read_joined(Host()))) == len(PODS)


def test_a_continue_token_continues_and_expires(server, pair):
    first = json.loads(plain_get(server, pair, f"{PODS_PATH}&limit=2")[2])
    token = first["metadata"]["continue"]
    second = json.loads(plain_get(server, pair, f"{PODS_PATH}&limit=1&continue={token}")[2])
    assert [pod["metadata"]["name"] for pod in first["items"] + second["items"]] == PODS[:3]
    assert plain_get(server, pair, f"{PODS_PATH}&limit=1&continue=junk")[0] == 400

    server.compact()
    wait_until(lambda: plain_get(server, pair, f"{PODS_PATH}&limit=1&continue={token}")[0] == 410, "expiry", 60)
    statuses = []

    class ExpiresOnce(Host):
        def get(self, url, *args, **options):
            if "continue=" in url and 410 not in statuses:
                url = f"{url.partition('continue=')[0]}continue={token}"
            answer = super().get(url, *args, **options)
            statuses.append(answer.rc)
            return answer

    assert [pod["metadata"]["name"] for pod in api.list_items(ExpiresOnce(), server.url + PODS_PATH)] == PODS
    assert statuses.count(410) == 1


def test_a_throttled_request_is_repeated(server, pair, monkeypatch):
    with server.throttled(pair) as release, monkeypatch.context() as patch:
        status, headers, body = plain_get(server, pair, NODE_PATH)
        assert status == 429
        assert body == b"Too many requests, please try again later.\n"
        assert int(headers["Retry-After"]) >= 1
        sleep = https.time.sleep
        patch.setattr(https.time, "sleep", lambda seconds: (seconds >= 1 and release(), sleep(seconds)))
        assert kube_join.own_node(Host(), kube_join.read_joined(Host())).name == NODE


KUBECONFIG = """\
apiVersion: v1
kind: Config
current-context: worker
contexts:
- name: worker
  context:
    cluster: cluster
    user: kubelet
clusters:
- name: cluster
  cluster:
    server: {url}
    certificate-authority: {folder}/ca.crt
users:
- name: kubelet
  user:
    client-certificate: {folder}/pair.pem
    client-key: {folder}/pair.pem
"""
SERVER = "server: {url}"
CREDENTIALS = "client-certificate: {folder}/pair.pem\n    client-key: {folder}/pair.pem"
CONTEXT = "context:\n    cluster: cluster\n    user: kubelet"
# By name: a text of KUBECONFIG, its replacement, and whether the result gives access to the Node.
VARIANTS = {
    "comments": ("\n", "  # why: because\n#\tmore\n", True),
    "CRLF": ("\n", "\r\n", True),
    "byte order mark": ("apiVersion", "\ufeff---\napiVersion", True),
    "flow mapping": (CONTEXT, "context: {{cluster: cluster, user: 'kubelet'}}", True),
    "JSON": ("", "", True),
    "relative paths": ("{folder}/", "", True),
    "key file": (CREDENTIALS, "client-certificate: {folder}/client.crt\n    client-key: {folder}/client.key", True),
    "inline key": (CREDENTIALS, "client-certificate-data: {certificate}\n    client-key-data: {key}", True),
    "missing key": ("client-key: {folder}/pair.pem", "client-key: gone.key", False),
    "token": (CREDENTIALS, "token: {token}", True),
    "token file": (CREDENTIALS, "tokenFile: token", True),
    "no credentials": (CREDENTIALS, "", False),
    "no scheme": (SERVER, "server: 10.77.0.1:6443", False),
    "IPv6": (SERVER, "server: {ipv6_url}", True),
    "server name": (SERVER, f"server: https://127.0.0.1:6443\n    tls-server-name: {DNS_NAME}", True),
    "no server name": (SERVER, "server: https://127.0.0.1:6443", False),
    "wrong server name": (SERVER, f"{SERVER}\n    tls-server-name: other.test", False),
    # Only the proxy can reach this name.
    "HTTP proxy": (SERVER, f"server: https://{DNS_NAME}:6443\n    proxy-url: http://{{login}}@{{proxy}}", True),
    "SOCKS proxy": (SERVER, f"server: https://{DNS_NAME}:6443\n    proxy-url: socks5://{{login}}@{{proxy}}", True),
    "proxy without login": (SERVER, f"{SERVER}\n    proxy-url: http://{{proxy}}", False),
}


@pytest.mark.parametrize("variant", VARIANTS)
def test_a_kubeconfig_works_exactly_when_it_works_for_kubectl(real, conf, variant):
    old, new, works = VARIANTS[variant]
    assert old in KUBECONFIG
    plane = real.plane
    files = {"ca.crt": real.ca, "pair.pem": real.pair, "client.crt": real.certificate, "client.key": real.key}
    for name, text in {**files, "token": plane.token + "\n"}.items():
        conf.with_name(name).write_text(text)
    with Proxy(login="u:p") as proxy:
        values = {"url": plane.url, "ipv6_url": plane.ipv6_url, "token": plane.token, "proxy": proxy.address}
        values.update(login="u:p", folder=conf.parent, certificate=encoded(real.certificate), key=encoded(real.key))
        text = KUBECONFIG.replace(old, new).format(**values)
        conf.write_text(json.dumps(yaml.safe_load(text), indent="\t") if variant == "JSON" else text)
        try:
            theirs = json.loads(plane.kubectl(f"--kubeconfig={conf}", "get", f"--raw={NODE_PATH}"))["metadata"]["uid"]
        except RuntimeError:
            theirs = None
        try:
            answer = api.get(Host(), kube_join.read_joined(Host()).server + NODE_PATH)
            ours = json.loads(answer.out)["metadata"].get("uid")
        except BcdError:
            ours = None
    assert (theirs is not None) == works
    assert ours == theirs
