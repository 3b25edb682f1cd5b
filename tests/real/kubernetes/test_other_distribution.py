# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A worker that bcd did not join. Each test continues from the one before it.

The upstream kubelet runs with RKE2's paths and flags, its own root directory, an `exec` user and no kubectl or kubeadm.
"""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.health_cordon import LABEL
from tests.real.container import run_playbook, wait_until
from tests.real.driver import host
from tests.real.kubernetes import gpus
from tests.real.kubernetes.control_plane import KUBELET_CONFIGURATION, TOKEN_NODE
from tests.real.kubernetes.worker import FILES, JSON_OUTPUT, Worker
from tests.real.packages.repositories import NEW, OLD

pytestmark = pytest.mark.matrix

AGENT = "/var/lib/rancher/rke2/agent"
KUBECONFIG = f"{AGENT}/kubelet.kubeconfig"
KUBELET = "/var/lib/rancher/rke2/bin/kubelet"
ROOT = "/srv/kubelet"
SOCKET = "/run/k3s/containerd/containerd.sock"
CREDENTIAL = "/root/.login/credential.json"
EXEC_API = "client.authentication.k8s.io/v1"
LOGIN = '#!/bin/sh\ncase $KUBERNETES_EXEC_INFO in *ExecCredential*) exec cat "$CREDENTIAL";; esac\nexit 1\n'
UNIT = f"""\
[Service]
ExecStart={KUBELET} --config-dir={AGENT}/etc/kubelet.conf.d --hostname-override={TOKEN_NODE} \\
    --kubeconfig={KUBECONFIG} --read-only-port=0 --root-dir={ROOT}
"""
KUBECONFIG_TEXT = f"""\
apiVersion: v1
kind: Config
clusters:
- cluster:
    server: {{server}}
    certificate-authority: {AGENT}/server-ca.crt
  name: local
contexts:
- context:
    cluster: local
    user: user
  name: Default
current-context: Default
users:
- name: user
  user:
    exec:
      apiVersion: {EXEC_API}
      command: /usr/local/bin/login-node
      interactiveMode: Never
      env:
      - name: CREDENTIAL
        value: {CREDENTIAL}
"""
UNITS = {"nvidia-driver": {"version": NEW}}


def give_credential(worker, **status):
    worker.write(CREDENTIAL, json.dumps({"apiVersion": EXEC_API, "kind": "ExecCredential", "status": status}), 0o600)


@pytest.fixture(scope="module")
def worker(control_plane):
    worker = Worker("rke2", control_plane)
    worker.binds[KUBELET] = worker.binds.pop("/usr/bin/kubelet")
    del worker.binds["/usr/bin/kubectl"], worker.binds["/usr/bin/kubeadm"]
    worker.binds.update(host.binds())
    with worker:
        worker.run("rm -r /usr/lib/systemd/system/kubelet.service* /etc/bcd/config.toml")
        cdi = FILES["/etc/containerd/config.toml"].replace("  restrict_", "  enable_cdi = true\n  restrict_")
        worker.write("/etc/containerd/config.toml", f'{cdi}[grpc]\n  address = "{SOCKET}"\n')
        defaults = {**KUBELET_CONFIGURATION, "containerRuntimeEndpoint": f"unix://{SOCKET}", "failSwapOn": False}
        defaults["authentication"] = {"x509": {"clientCAFile": f"{AGENT}/server-ca.crt"}}
        worker.write(f"{AGENT}/etc/kubelet.conf.d/00-rke2-defaults.conf", json.dumps(defaults))
        worker.write(f"{AGENT}/server-ca.crt", (control_plane.pki / "ca.crt").read_text())
        worker.write(KUBECONFIG, KUBECONFIG_TEXT.format(server=control_plane.url), 0o600)
        worker.write("/etc/fstab", "/dev/vdb /srv ext4 nofail\n")  # the disk of the kubelet's root
        worker.write("/usr/local/bin/login-node", LOGIN, 0o755)
        give_credential(worker, token=control_plane.node_token)
        worker.write("/etc/systemd/system/rke2-agent.service", UNIT)
        worker.write("/usr/local/sbin/shutdown", "#!/bin/sh\ntouch /run/reboot-requested\n", 0o755)
        worker.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")
        gpus.plug_in(worker)
        worker.run("systemctl daemon-reload; systemctl restart containerd; systemctl start rke2-agent")
        worker.deploy("DaemonSet", "agent", pod_spec(worker))
        worker.deploy("Deployment", "web", pod_spec(worker))
        yield worker
        print(worker.run("journalctl --unit=bcd-device-plugin --output=cat").stdout)
    control_plane.kubectl("delete", "--ignore-not-found", f"node/{TOKEN_NODE}")


def pod_spec(worker, container=None):
    return worker.pod_spec(container, nodeSelector={"kubernetes.io/hostname": TOKEN_NODE})


def is_cordoned(worker):
    return worker.cluster.get(f"node/{TOKEN_NODE}")["spec"].get("unschedulable", False)


def maintain(worker, playbook, **variables):
    """Return a playbook's exit status and its output."""
    variables = {"bcd_converge_units": UNITS, "bcd_reboot_timeout": 5, **variables}
    name = f"bettercompute.bcd.{playbook}"
    done = run_playbook(name, worker, variables=variables, environment=JSON_OUTPUT, check=False)
    assert worker.cluster.node_token not in done.stdout + done.stderr
    return done.returncode, done.stdout


def test_a_release_evicts_its_pod_from_the_plugins_sandbox_and_completes(worker):
    gpus.start_device_plugin(worker)
    assert worker.task("cdi_holds", assignments=[gpus.HOLD])["bound"] == ["training"]
    worker.deploy("Deployment", "train", pod_spec(worker, {"resources": {"limits": {gpus.RESOURCE: 1}}}))
    uid = worker.wait_for_pod("train")["metadata"]["uid"]
    assert worker.task("cdi_holds", assignments=[], exclusive=True)["releasing"] == ["training"]
    wait_until(lambda: "released-training" in worker.run("ls /var/lib/bcd-hostconfig/events").stdout, "the release")
    assert uid not in [pod["metadata"]["uid"] for pod in worker.live_pods("train")]
    facts = worker.task("host_info")["ansible_facts"]["bcd"]["kubelet"]
    expected = {"distribution": "rke2", "node": TOKEN_NODE, "root_dir": ROOT, "runtime_socket": SOCKET, "active": True}
    assert facts.items() >= {**expected, "certificate_expires": None}.items()


def test_a_pod_under_a_disruption_budget_is_never_interrupted(worker):
    pod = worker.wait_for_pod("web")["metadata"]
    worker.wait_for_pod("agent")
    processes = worker.pod_processes()
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}}
    worker.create("policy/v1", "PodDisruptionBudget", "web", spec=spec)
    worker.cluster.kubectl("delete", f"--namespace={worker.name}", "deployment/train")
    host.plug_in(worker)
    worker.run("rm -f /etc/cdi/nvidia.json")  # a rollout skips a host whose spec nothing regenerates
    refusal = f"{pod['name']} did not leave node {TOKEN_NODE}"
    _status, output = maintain(worker, "rollout", bcd_rollout_drain_timeout=2, bcd_rollout_verify_gpus=False)
    assert refusal in output
    boot = worker.read("/proc/sys/kernel/random/boot_id").strip()
    record = {"version": 1, "boot_id": boot, "units": {"cpu": "cpu: reboot the node"}}
    worker.write("/var/lib/bcd-hostconfig/reboot.json", json.dumps(record), 0o600)
    _status, output = maintain(worker, "reboot", bcd_reboot_drain_timeout=2)
    assert refusal in output

    worker.write("/etc/bcd/config.toml", '[kubelet]\nkubeconfig = "/etc/elsewhere.conf"\n')
    for playbook in ("rollout", "reboot"):
        status, output = maintain(worker, playbook)
        assert status == 2
        assert "Set bcd_config_kubelet_kubeconfig" in output
    assert worker.task("host_config", kubelet={"kubeconfig": ""})["changed"]
    assert not worker.exists("/run/reboot-requested")
    assert is_cordoned(worker) is False
    assert host.driver(worker) == OLD
    assert worker.pod_processes() == processes
    assert worker.wait_for_pod("web")["metadata"]["uid"] == pod["uid"]


def test_a_drain_with_a_plugins_certificate_completes_once_the_budget_is_gone(worker):
    pki, subject = worker.cluster.pki, f"/O=system:nodes/CN=system:node:{TOKEN_NODE}"
    signer = ("-CA", pki / "ca.crt", "-CAkey", pki / "ca.key", "-addext", "basicConstraints=CA:FALSE")
    pair = worker.cluster.run(
        "openssl", "req", "-newkey", "rsa:2048", "-noenc", "-keyout", "-", "-subj", subject, *signer
    )
    give_credential(worker, clientCertificateData=pair, clientKeyData=pair)
    worker.cluster.kubectl("delete", f"--namespace={worker.name}", "poddisruptionbudget/web")
    result = worker.task("kube_node", state="drained")
    assert result["state"] == "converged"
    assert result["node"] == TOKEN_NODE
    assert is_cordoned(worker) is True
    assert [pod for pod in worker.live_pods("web") if pod["spec"].get("nodeName")] == []
    assert [pod["status"]["phase"] for pod in worker.pods("agent")] == ["Running"]
    assert worker.task("kube_node", state="schedulable")["state"] == "converged"
    assert is_cordoned(worker) is False
    search = "grep -rlsF -D skip -f - /etc /run /tmp /var/lib/bcd-hostconfig /var/log /proc/[0-9]*/cmdline"
    assert worker.run(search, stdin=worker.cluster.node_token, check=False).stdout == ""
    assert worker.cluster.node_token not in worker.run("journalctl --all").stdout


def test_a_drain_lets_a_job_and_a_bare_pod_finish(worker):
    worker.deploy("Job", "batch", {**pod_spec(worker), "restartPolicy": "Never"}, backoffLimit=0)
    worker.create("v1", "Pod", "bare", spec=pod_spec(worker))
    job = worker.wait_for_pod("batch")["metadata"]["name"]
    names = [f"{worker.name}/{name}" for name in ("bare", job)]
    wait_until(lambda: worker.cluster.get("pod", "bare", f"--namespace={worker.name}")["spec"].get("nodeName"), "bare")

    result = worker.task("kube_node", state="drained", timeout=2)
    assert result["jobs"] == names
    assert result["pending"][0]["reason"] == "Busy"
    assert is_cordoned(worker) is False
    assert not any("deletionTimestamp" in pod["metadata"] for pod in worker.pods("batch"))

    result = worker.task("kube_node", state="drained", wait_for_jobs=False)
    assert result["state"] == "converged"
    assert result["jobs"] == []
    assert result["pods"] == []
    worker.task("kube_node", state="schedulable")


def test_an_administrators_cordon_in_the_place_of_ours_stays(worker):
    assert worker.task("kube_node", state="cordoned")["cordoned_by"] == "us"
    worker.cluster.kubectl("uncordon", TOKEN_NODE)
    worker.cluster.kubectl("cordon", TOKEN_NODE)
    assert worker.task("kube_node", state="schedulable")["cordoned_by"] == "others"
    assert is_cordoned(worker) is True


def test_a_sick_worker_counts_the_health_cordons_once_a_role_lets_it_list_nodes(worker):
    kubectl = worker.cluster.kubectl

    def check(expected_gpus=64):
        result = worker.task("gpu_health", expected_gpus=expected_gpus)
        labels = worker.cluster.get(f"node/{TOKEN_NODE}")["metadata"]["labels"]
        return result["cordon_state"], is_cordoned(worker), LABEL in labels

    kubectl("uncordon", TOKEN_NODE)
    worker.task("host_config", health={"cordon": True, "max_cordons": "1"})
    metadata = {"name": "sick-peer", "labels": {LABEL: "true"}}
    worker.cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {"unschedulable": True}})
    assert check() == ("cordoned", True, False)
    kubectl("uncordon", TOKEN_NODE)
    kubectl("create", "clusterrole", "bcd-list-nodes", "--verb=list", "--resource=nodes")
    kubectl("create", "clusterrolebinding", "bcd-list-nodes", "--clusterrole=bcd-list-nodes", "--group=system:nodes")
    try:
        assert check() == ("capped", False, False)
        kubectl("uncordon", "sick-peer")
        assert check() == ("cordoned", True, True)
        assert check(expected_gpus=0) == ("none", False, False)
    finally:
        kubectl("delete", "clusterrolebinding/bcd-list-nodes", "node/sick-peer")
