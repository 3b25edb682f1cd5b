# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A container with everything that a Kubernetes worker has before it joins, and the Ansible runs against it."""

from __future__ import annotations

import json
import secrets
from contextlib import contextmanager

from tests.real import install
from tests.real.busybox import IMAGE, busybox_image
from tests.real.container import CHECKOUT, Container, run_playbook, wait_until
from tests.real.kubernetes.control_plane import VERSION, programs
from tests.real.patching import CODE

KUBELET_CONF = "/etc/kubernetes/kubelet.conf"
# The kubelet writes these unless they are already so, and a container may not write them.
KERNEL_PARAMETERS = {
    "/proc/sys/vm/overcommit_memory": "1\n",
    "/proc/sys/vm/panic_on_oom": "0\n",
    "/proc/sys/kernel/panic": "10\n",
    "/proc/sys/kernel/panic_on_oops": "1\n",
    "/proc/sys/kernel/keys/root_maxkeys": "1000000\n",
    "/proc/sys/kernel/keys/root_maxbytes": "25000000\n",
}
POD_NETWORK = {"type": "bridge", "bridge": "cni0", "ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}}
FILES = {
    # The two unit files do what those of the kubelet and kubeadm packages do.
    "/usr/lib/systemd/system/kubelet.service": """\
[Unit]
StartLimitIntervalSec=0
[Service]
ExecStart=/usr/bin/kubelet
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
""",
    "/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf": f"""\
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=
ExecStart=/usr/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig={KUBELET_CONF} \\
    --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
""",
    # Without CAP_SYS_RESOURCE, no container starts unless restrict_oom_score_adj is set.
    "/etc/containerd/config.toml": f"""\
version = 2

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{IMAGE}"
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "/etc/cni/net.d"
""",
    # On cgroup v1, systemd 257 moves a container out of its devices cgroup unless the scope has a policy from the
    # start. runc then finds no processes in it, and a restarted containerd abandons the container.
    "/etc/systemd/system/cri-containerd-.scope.d/10-devices.conf": "[Scope]\nDevicePolicy=closed\n",
    "/etc/cni/net.d/10-test.conflist": json.dumps({"cniVersion": "1.0.0", "name": "test", "plugins": [POD_NETWORK]}),
}
CONTAINERD_2_CONFIG = f"""\
version = 3

[plugins."io.containerd.cri.v1.images"]
  pinned_images.sandbox = "{IMAGE}"

[plugins."io.containerd.cri.v1.runtime"]
  restrict_oom_score_adj = true
  cni.bin_dirs = ["/usr/lib/cni"]
  cni.conf_dir = "/etc/cni/net.d"
"""
JSON_OUTPUT = {
    "ANSIBLE_STDOUT_CALLBACK": "sim_json",
    "ANSIBLE_CALLBACK_PLUGINS": str(CHECKOUT / "tests/sim/callback_plugins"),
}


def containerd_2_binds():
    """Return the mounts that replace a container's containerd 1.7 with that of Debian 14."""
    folder = install.debian_files("containerd", "forky", "containerd")
    return {f"/usr/bin/{name}": folder / "usr/bin" / name for name in ("containerd", "containerd-shim-runc-v2", "ctr")}


class Worker(Container):
    """A container on the network of a control plane, which root's configuration allows it to join."""

    def __init__(self, name, control_plane, containerd_2=False):
        binds = {f"/usr/bin/{program}": programs() / program for program in ("kubeadm", "kubelet", "kubectl")}
        self._files = dict(FILES)
        if containerd_2:
            binds.update(containerd_2_binds())
            self._files["/etc/containerd/config.toml"] = CONTAINERD_2_CONFIG
        super().__init__(name, {**binds, **CODE, "/opt/bcd/tests": CHECKOUT / "tests"}, KERNEL_PARAMETERS)
        self.cluster = control_plane
        self.environment = {}  # more variables for the Ansible of play()
        self.url = control_plane.url

    def start(self):
        super().start()
        self.cluster.connect(self)
        for path in ("/var/lib/kubelet", "/srv"):  # on a real worker these are on a disk, not on an overlay
            disk = f"/var/lib/containers{path}"
            self.run(f"mkdir -p {disk} {path}; mount --bind --make-private {disk} {path}; mount --make-shared {path}")
        for path, text in self._files.items():
            self.write(path, text)
        urls = (self.cluster.url, self.cluster.ipv6_url)
        allowed = ",".join(f"{url}#sha256:{self.cluster.pin}" for url in urls)
        self.write("/etc/bcd/config.toml", f'[kubernetes]\nallowed_clusters = "{allowed}"\n')
        self.write("/opt/busybox.tar", busybox_image())
        self.run("systemctl daemon-reload; systemctl restart containerd; ctr -n k8s.io images import /opt/busybox.tar")

    def play(self, playbook, *options, **variables):
        """Run a playbook and return the results of its tasks. No output may have the token."""
        environment = {**JSON_OUTPUT, **self.environment, "JOIN_TOKEN": self.cluster.token}
        done = run_playbook(playbook, self, variables=variables, options=options, environment=environment, check=False)
        assert self.cluster.token not in done.stdout + done.stderr
        assert '{"tasks": ' in done.stdout, done.stdout + done.stderr
        events = json.loads(done.stdout[done.stdout.index('{"tasks": ') :])
        results = [task["result"] for task in events["tasks"]]
        print(json.dumps(results, indent=1))  # pytest shows it when a test fails
        return results

    def task(self, module, *options, **arguments):
        """Run one module of the collection and return its result."""
        play = {"hosts": "all", "gather_facts": False, "tasks": [{f"bettercompute.bcd.{module}": arguments}]}
        return self.play([play], *options)[0]

    def join(self, *options, **arguments):
        cluster = {"api_server": self.url, "ca_cert_sha256": self.cluster.pin, "kubernetes_version": VERSION}
        return self.task("k8s_join", *options, **{**cluster, "token": "{{ lookup('env', 'JOIN_TOKEN') }}", **arguments})

    def join_by_hand(self):
        trust = (f"--token={self.cluster.token}", f"--discovery-token-ca-cert-hash=sha256:{self.cluster.pin}")
        self.run("kubeadm", "join", self.url.removeprefix("https://"), *trust, "--ignore-preflight-errors=all")

    def leave(self, *options, **arguments):
        return self.task("k8s_join", *options, state="absent", **arguments)

    def node(self):
        return self.cluster.get(f"node/{self.name}")

    def pod_spec(self, container=None, **more):
        """Return the spec of a pod that the scheduler can place only here."""
        main = {"name": "main", "image": IMAGE, "imagePullPolicy": "Never", **(container or {})}
        return {"nodeSelector": {"kubernetes.io/hostname": self.name}, "containers": [main], **more}

    def deploy(self, kind, name, pod_spec, **spec):
        """Create a Deployment, DaemonSet or Job in this worker's namespace."""
        template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec}
        if kind != "Job":
            spec["selector"] = {"matchLabels": {"app": name}}
        self.create("batch/v1" if kind == "Job" else "apps/v1", kind, name, spec={"template": template, **spec})

    def create(self, api_version, kind, name, **fields):
        """Create an object in the namespace that is named after this worker."""
        metadata = {"name": name, "namespace": self.name}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}}
        self.cluster.apply(namespace, {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields})

    def pods(self, app):
        return self.cluster.get("pods", f"--namespace={self.name}", f"--selector=app={app}")["items"]

    def live_pods(self, app):
        """The kubelet reports that an evicted pod has ended a moment before it deletes the object."""
        return [pod for pod in self.pods(app) if pod["status"]["phase"] not in ("Succeeded", "Failed")]

    def wait_for_pod(self, app, phase="Running"):
        def find():
            return next((pod for pod in self.pods(app) if pod["status"]["phase"] == phase), None)

        return wait_until(find, f"a pod of {app} to be {phase}", 300)

    def pod_processes(self):
        """Return the ids of the processes that run in pods, by the kernel's account."""
        return self.run("grep -ls kubepods /proc/[0-9]*/cgroup | cut -d/ -f3").stdout.split()

    def start_times(self):
        """Return something that differs after a restart of containerd or the kubelet."""
        return self.run("systemctl show --property=MainPID,InvocationID containerd kubelet").stdout

    def token_traces(self):
        """Return the files, command lines, environments and journals that have the secret part of the token."""
        secret = self.cluster.token.partition(".")[2]
        folders = "/etc /root /run /tmp /var/lib/bcd-hostconfig /var/lib/kubelet /var/log /var/tmp"
        search = f"grep -rlsF -D skip -f - {folders} /proc/[0-9]*/cmdline /proc/[0-9]*/environ"
        found = self.run(search, stdin=secret, check=False).stdout.splitlines()
        return found + ["journal"] * (secret in self.run("journalctl --all").stdout)


@contextmanager
def new_worker(control_plane, **options):
    with Worker(f"worker-{secrets.token_hex(3)}", control_plane, **options) as running:
        yield running
    control_plane.kubectl("delete", "--ignore-not-found", f"node/{running.name}")
