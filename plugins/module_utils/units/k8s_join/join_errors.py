# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Explain a failed `kubeadm join` and clean up after it.

kubeadm's exit status does not identify the cause, so its output is classified. kubeadm cleans up nothing: a join
that fails after the preflight checks leaves files that block the next one.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.plan import PlanBuilder
from ...engine.step import Effect, Step, fail, run
from ...system.kubernetes.model import BOOTSTRAP_CONF, CLEAN_JOIN, JOIN_FILE, KUBELET_FLAGS, SERVICE, Settings
from ...system.systemd.model import Service
from ...system.systemd.steps import control

NOT_PUBLIC = re.compile(r'"cluster-info" (?:is forbidden|not found)|cluster-info ConfigMap: Unauthorized')
NAME_TAKEN = re.compile(r"a Node with name .* already exists")
PINS = re.compile(r"sha256:[0-9a-fA-F]{64}")
VERSIONS = re.compile(r'(?:control plane version >= *|version: *)"?v?([0-9]+\.[0-9]+(?:\.[0-9]+)?)', re.IGNORECASE)
CHECK = re.compile(r"\[ERROR ([\w.-]+)\]: *(.*?)(?= *\[(?:ERROR|WARNING|preflight)\b|$)")
REQUEST = re.compile(r'\b(?:Get|Post|Put|Patch) "?(https://[^/"\s]+)')
NOISE = re.compile(
    r"(?:error: )?error execution phase [\w-]+: |To see the stack trace of this error execute with --v=5 or higher"
    r"|preflight checks failed|\[preflight\] Some fatal errors occurred:|\[preflight\] If you know .*?`\S*`"
)
NEW_TOKEN_ADVICE = "Have a cluster admin create a new token (kubeadm token create), and run again with it."
MAX_OUTPUT_CHARACTERS = 500


# Advice for each of kubeadm's preflight checks.
ADVICE = {
    "CRI": (
        "containerd's CRI does not respond. Check journalctl -u containerd, and make sure that cri is not in "
        "disabled_plugins in /etc/containerd/config.toml."
    ),
    "ContainerRuntimeVersion": "containerd is too old for this kubelet. Install containerd 2.0 or later.",
    "SystemVerification": "Fix the kernel or cgroup configuration (kubeadm 1.35 and later require cgroup v2).",
    "KubeletVersion": "Install a kubelet with the same minor version as kubeadm.",  # not compared with the cluster's
    "Swap": "Disable swap (swapoff -a).",
    "NumCPU": "Add CPUs to the machine.",
    "Mem": "Add memory to the machine.",
    "IsPrivilegedUser": "Run as root.",
}
RETRYABLE_CHECKS = ("Swap", "CRI")  # preflight failures that another pass of this unit fixes

CA = "/etc/kubernetes/pki/ca.crt"
LEFTOVERS = (
    BOOTSTRAP_CONF,  # kubeadm refuses to join while this file or the next exists
    CA,
    "/var/lib/kubelet/config.yaml",
    KUBELET_FLAGS,
    "/var/lib/kubelet/instance-config.yaml",
)
KUBELET_PKI = "/var/lib/kubelet/pki"
CLIENT_PREFIX = "kubelet-client"  # the prefix of the kubelet's client certificates and keys in KUBELET_PKI


class Reason(NamedTuple):
    """The cause of a failed join and how to fix it.

    `retryable` means that it may clear by itself. `token` means that no join can succeed with this token.
    `needs_new_token` also covers a token that the cluster may come to accept, such as one that it does not know yet.
    """

    message: str
    retryable: bool = True
    token: bool = False
    needs_new_token: bool = False


def explain_failure(error: str, settings: Settings, node: str, kubelet: str = "", was_member: bool = False) -> Reason:
    """Explain a failed join from the step's recorded error and the end of the kubelet's log (`kubelet`).

    `was_member` means that this machine was the Node of that name before. Only then is a name conflict retryable:
    otherwise a retry could take over another machine's Node.
    """
    output = kubeadm_output(error)
    if was_member and NAME_TAKEN.search(output):
        return Reason(
            f"The Node {node} that this machine left is still Ready at {settings.api_server}. The cluster notices "
            f"within about a minute: run again then, or run kubectl delete node {node} first."
        )
    if not output:
        return Reason(
            "kubeadm join succeeded, but this machine is not a cluster member. Check journalctl -u kubelet.", False
        )
    for explain in (_explain_discovery, _explain_preflight, _explain_rejection, _explain_kubelet):
        cause = explain(output, settings, node, kubelet)
        if cause is not None:
            return cause
    return Reason(f"{output.rstrip('.')}. Fix this error and run again.")


def kubeadm_output(error: str) -> str:
    """Extract kubeadm's output, on one line, from the message of the failed step."""
    if timeout := re.search(r"did not end within \S+ seconds", error):
        return timeout[0]
    if " exited with " in error:
        error = error.partition(" exited with ")[2].partition(": ")[2] or "kubeadm join failed with no output"
    output = " ".join(error.split())
    return " ".join(NOISE.sub("", output).split())[-MAX_OUTPUT_CHARACTERS:]


def _explain_discovery(output: str, settings: Settings, _node: str, _kubelet: str) -> Reason | None:
    """Explain a problem with the token, the CA pin or the route to the API server."""
    if "could not find a JWS signature" in output or "it has expired" in output:
        return Reason(
            f"The bootstrap token is unknown to {settings.api_server} or has expired. {NEW_TOKEN_ADVICE}",
            needs_new_token=True,
        )
    if "failed to verify JWS signature" in output:
        why = (
            f"The bootstrap token's ID is known to {settings.api_server}, but its secret does not match. "
            f"{NEW_TOKEN_ADVICE}"
        )
        return Reason(why, retryable=False, token=True, needs_new_token=True)
    if "are pinned" in output:
        other_pins = [pin.lower() for pin in PINS.findall(output) if pin.lower() != f"sha256:{settings.pin}"]
        has = f", which has {' and '.join(dict.fromkeys(other_pins))}" if other_pins else ""
        return Reason(
            f"caCertSha256 is sha256:{settings.pin}, which does not match the CA at {settings.api_server}{has}. "
            "Correct apiServer or caCertSha256, unless another server is impersonating the cluster.",
            retryable=False,
        )
    if NOT_PUBLIC.search(output):
        return Reason(
            f"{settings.api_server} does not serve cluster-info to machines that have only a token ({output}). "
            "Have a cluster admin make it public (kubeadm init phase bootstrap-token) and allow anonymous "
            "requests for it."
        )
    if "cluster-info" in output or "couldn't validate the identity of the API Server" in output:
        return Reason(
            f"Cannot reach {settings.api_server} from this machine ({output}). Check the address and the network."
        )
    if "did not end within" in output:
        return Reason(f"kubeadm join {output}. Check that {settings.api_server} responds, and run again.")
    return None


def _explain_preflight(output: str, _settings: Settings, _node: str, _kubelet: str) -> Reason | None:
    failures = CHECK.findall(output)
    if not failures:
        if "unknown service runtime.v1.RuntimeService" in output:
            return Reason(f"{ADVICE['CRI']} kubeadm reported: {output.rstrip('.')}.")
        return None
    sentences: dict[str, None] = {}
    for name, detail in failures:
        sentences[f"{name} ({detail.strip()}): {_advice(name)}"] = None
    retryable = all(name in RETRYABLE_CHECKS or name.startswith("FileContent") for name, _what in failures)
    return Reason(f"kubeadm's preflight checks failed. {' '.join(sentences)}", retryable)


def _advice(name: str) -> str:
    if name.startswith(("FileAvailable", "DirAvailable")):
        return (
            "This is left from a join that bcd did not perform. If nothing on this machine is needed, run "
            "kubeadm reset."
        )
    if name.startswith("Port-"):
        return f"Stop the process that listens on port {name[5:]}, which the kubelet needs."
    if name.startswith("FileContent"):
        return "Find the configuration that resets this kernel parameter (sysctl --system, /etc/sysctl.d)."
    if name.startswith("FileExisting-"):
        return f"Install {name[13:]}."
    if name.startswith("Service-"):
        return f"Check systemctl status {name[8:]}."
    return ADVICE.get(name, "Fix this and run again.")


def _explain_rejection(output: str, settings: Settings, node: str, _kubelet: str) -> Reason | None:
    """Explain a rejection by the cluster."""
    if NAME_TAKEN.search(output):
        return Reason(
            f"{settings.api_server} already has a Ready Node {node}. Either another machine has this name, or "
            "this one had it until recently. Change the host name, or have a cluster admin run kubectl delete "
            f"node {node}.",
            retryable=False,
        )
    if "only supports deploying clusters with the control plane version" in output:
        versions = VERSIONS.findall(output)
        version_hint = f" (version {versions[-1]})" if versions else ""
        return Reason(
            f"kubeadm is too new for the cluster at {settings.api_server}{version_hint}. Remove kubeadm, kubelet "
            "and kubectl and set kubernetesVersion to the cluster's minor version, or upgrade the cluster first.",
            retryable=False,
        )
    if "Unauthorized" in output or "forbidden" in output:
        return Reason(
            f"{settings.api_server} rejected the bootstrap token ({output}). {NEW_TOKEN_ADVICE}", needs_new_token=True
        )
    request = REQUEST.search(output)
    if request:
        named = (
            ""
            if request.group(1) == settings.api_server
            else f", which comes from the cluster-info of {settings.api_server},"
        )
        return Reason(
            f"Cannot reach {request.group(1)} from this machine ({output}). Check that address{named} and the network."
        )
    if "Invalid value" in output or "Required value" in output or "strict decoding" in output or "unmarshal" in output:
        return Reason(f"kubeadm rejected the join configuration: {output.rstrip('.')}.", False)
    return None


def _explain_kubelet(output: str, settings: Settings, node: str, kubelet: str) -> Reason | None:
    """Explain why the kubelet did not start or got no certificate."""
    log = f" (last log entry: {kubelet})" if kubelet else ""
    if "not healthy" in output or "healthz" in output or "kubelet to start" in output:
        return Reason(f"The kubelet does not start{log or ' (see journalctl -u kubelet)'}. Fix this and run again.")
    if "TLS" in output or "timed out" in output or "deadline exceeded" in output or "kubelet-wait-bootstrap" in output:
        return Reason(
            f"The kubelet timed out waiting for a certificate from {settings.api_server} for Node {node}{log}. "
            "Have a cluster admin check its requests (kubectl get csr), and run again."
        )
    return None


def plan_cleanup(builder: PlanBuilder, leftovers: tuple[str, ...], kubelet: Service, same_pass: bool = False) -> None:
    """Plan the cleanup of a failed join by bcd: stop the kubelet and remove its files.

    `same_pass` means that the join ran in this pass, which then has changed nothing overall.

    `kubeadm reset` is not used because it removes everything in the container runtime, whoever started it. The host
    is probed again after the stop, so a kubelet that became a member in the meantime keeps its files. It is also
    probed after the removal, because the same files may appear and be removed once more.
    """
    if leftovers and (kubelet.runs or kubelet.active == "activating"):
        stop = control(
            "stop",
            SERVICE,
            f"Stop {SERVICE} after the failed join",
            disruption="none",  # without a cluster it has no pods
            barrier=True,
            schedules=(CLEAN_JOIN,),
        )
        builder.add(stop._replace(retry=same_pass))
    paths = (*leftovers, JOIN_FILE)
    builder.add(
        run(
            ("rm", "-f", "--", *paths),
            f"Remove the files of the failed join ({', '.join(paths)})",
            timeout=60.0,
            retry=same_pass,
            barrier=not same_pass,
            completes=(CLEAN_JOIN,),
            effects=tuple(Effect("gone", path) for path in paths),
        )
    )


def remove_token_file(path: str) -> Step:
    """Remove a token file left by a killed join. This runs rm, because a remove step shows the content in the diff."""
    return run(
        ("rm", "-f", "--", path),
        f"Remove {path}, which contains the token of an interrupted join",
        timeout=60.0,
        effects=(Effect("gone", path),),
    )


def fail_masked_kubelet() -> Step:
    """Return the failure for a masked kubelet, with which a join would take minutes to fail."""
    why = f"{SERVICE} is masked and cannot start. Run systemctl unmask {SERVICE}."
    return fail(f"Start {SERVICE}", why)
