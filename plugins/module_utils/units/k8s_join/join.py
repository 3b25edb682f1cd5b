# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Join a machine to a cluster with kubeadm, and record the membership once its Node appears.

The token is never in a plan, a command line or an environment. A wrapper script reads the configuration from
standard input and removes its file on exit, even if the pass that started it is killed.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, NamedTuple, Union

from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.predicted_host import is_known
from ...engine.secret import SLOT, Secret
from ...engine.step import Effect, Step, fail, remove, run, unknown_step
from ...engine.unit_names import K8S_JOIN as UNIT
from ...errors import NotReady, Refused
from ...formats.version import release_in
from ...system.kubernetes.labels import registered_again, taints_to_record, wanted_labels
from ...system.kubernetes.model import (
    BOOTSTRAP_CONF,
    CLEAN_JOIN,
    JOIN_FILE,
    KUBELET_CONF,
    KUBELET_CONFIG,
    RECORD,
    SERVICE,
    SOCKET,
    FormerNode,
    Membership,
    Node,
    Settings,
)
from ...system.kubernetes.probe import membership_step, record_former
from ...system.packages.index import failure_output
from ...system.systemd.model import Service
from ...system.systemd.steps import control
from . import join_errors
from .join_errors import fail_masked_kubelet, plan_cleanup
from .node_ip import require_local, wait_for_overrides
from .settings import TOKEN

JOIN_GROUP = "join"
CLEANUP_GROUP = "clean"
OUTCOME_GROUP = "member"  # the step group that reports or records the result
JOINED = "the machine has joined"
DUMMY_TOKEN = "abcdef.0123456789abcdef"  # a well-formed token, for validating the configuration
VERSION_COMMAND = ("kubeadm", "version", "-o", "short")
TIMEOUT = 540.0  # seconds: kubeadm before 1.31 can take this long, and only its discovery timeout is configurable
REGISTRATION_SECONDS = 60.0  # seconds for the Node to appear

# kubeadm's output may quote the token, and its pipe must outlive it, so it is held in memory and only errors are kept.
# The kubelet's bootstrap credentials also contain the token, and a failing kubeadm does not always remove them.
SCRIPT = r"""umask 077
[ -e "$2" ] || ours=$2
trap 'rm -f -- "$1" ${ours:+"$ours"}' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
cat >"$1" || exit 1
said=$(kubeadm join --config "$1" 2>&1)
status=$?
told=$(printf '%s\n' "$said" | grep -v -e '^[EIW][0-9]' -e stack -e likely -e Unfortunately -e ignore-preflight)
errors=$(printf '%s\n' "$told" | grep -e ERROR -e rror -e 'nvalid value' -e 'not healthy')
printf '%s\n' "${errors:-$told}" | tail -n 9 >&2
exit $status"""

OLDEST_MINOR = 22
V1BETA4_MINOR = 31
VALIDATE_MINOR = 28  # kubeadm's first minor that has `kubeadm config validate`
# kubeadm's defaults are minutes each, and an unknown token uses up the whole discovery timeout.
TIMEOUTS = {"discovery": "30s", "kubernetesAPICall": "30s", "kubeletHealthCheck": "2m0s", "tlsBootstrap": "2m0s"}

Tree = Union[str, Mapping[str, Any], list[Any]]


class Kubeadm(NamedTuple):
    """kubeadm's minor release (31 for 1.31), and whether an installed kubeadm reported it."""

    minor: int
    installed: bool


class NonMemberState(NamedTuple):
    """The state of a machine that is not a cluster member.

    `leftovers` are the files of a failed join, by bcd or anyone else. `record` means that bcd's record of an earlier
    membership exists. `running` means that the join of a killed pass is still running. `kubelet_error` is the end of
    the kubelet's log after a join failed in this run. `gpus` is a labels.Gpus, or None if the GPUs do not respond.
    """

    leftovers: tuple[str, ...] = ()
    kubelet: Service = Service()
    record: bool = False
    running: bool = False
    kubelet_error: str = ""
    gpus: Any = None
    former: FormerNode | None = None
    node_ip_overrides: tuple[str, ...] = ()


def plan(builder: PlanBuilder, settings: Settings, node: str, observed: NonMemberState, history: History) -> None:
    """Plan the join in its own step group, or report why the last attempt failed."""
    if observed.running:
        why = f"{UNIT}: kubeadm join is still running from an interrupted pass. Wait for it to exit, and run again."
        builder.wait("NotReady", why)
        return
    token = history.given.secrets.get(settings.reference)
    tries = attempt_key(token)
    last_cause = join_errors.explain_failure(history.tried[tries], settings, node) if history.tried.get(tries) else None
    # A token with the wrong secret is never retried.
    if tries in history.failed_attempts or (last_cause and last_cause.token):
        _plan_failed_join(builder, settings, node, observed, history)
        return
    with builder.group(JOIN_GROUP):
        _plan_join(builder, settings, node, observed, history)


def attempt_key(token: Secret | None) -> str:
    """Return the key under which a join with this token is remembered. The key does not reveal the token."""
    return follow_up("join", token.digest if token else "unknown")


def _plan_failed_join(
    builder: PlanBuilder, settings: Settings, node: str, observed: NonMemberState, history: History
) -> None:
    """Clean up in the same pass, because the kubelet's files contain the token. Then report the cause."""
    tries = attempt_key(history.given.secrets.get(settings.reference))
    if CLEAN_JOIN in history.follow_ups:
        with builder.group(CLEANUP_GROUP):
            plan_cleanup(builder, observed.leftovers, observed.kubelet, same_pass=tries in history.failed_attempts)
    was_member = observed.former is not None and observed.former.name == node
    cause = join_errors.explain_failure(
        history.tried.get(tries, ""), settings, node, observed.kubelet_error, was_member
    )
    if cause.needs_new_token:
        builder.add_result("token_rejected", True)
    with builder.group(OUTCOME_GROUP):
        message = f"{UNIT}: {cause.message}"
        builder.add(fail(f"Verify membership of {settings.api_server}", message, retryable=cause.retryable))


def _plan_join(builder: PlanBuilder, settings: Settings, node: str, observed: NonMemberState, history: History) -> None:
    kubeadm = _find_kubeadm(settings, history)
    token = history.given.secrets.get(settings.reference)
    if token is not None and not TOKEN.fullmatch(token.reveal()):
        raise Refused(
            f"{UNIT}: Invalid bootstrap token: expected 6 and 16 lower-case letters or digits, separated by a "
            f"dot. Check the value of {settings.reference!r}."
        )
    require_local(settings.node_ips, history)
    if wait_for_overrides(builder, observed.node_ip_overrides):
        return
    # Labels that are not known yet are set later, on the member.
    labels = wanted_labels(settings, history.given, observed.gpus if is_known(observed.gpus) else None)
    _validate(render(settings, node, labels, kubeadm.minor, DUMMY_TOKEN), kubeadm, history)
    if observed.leftovers:
        plan_cleanup(builder, observed.leftovers, observed.kubelet)
    if observed.record:
        if observed.former is None:  # it was reset by hand
            builder.add(record_former(FormerNode(node)))
        builder.add(remove(RECORD, f"Remove {RECORD} (this machine is no longer a cluster member)"))
    if observed.kubelet.is_masked:
        builder.add(fail_masked_kubelet())
        return
    if observed.kubelet.enabled in ("disabled", "enabled-runtime"):
        builder.add(control("enable", SERVICE))
    builder.add(_join_step(settings, node, render(settings, node, labels, kubeadm.minor), attempt_key(token)))
    builder.add(unknown_step(f"the Node {node}", JOINED, group=JOIN_GROUP))


def _find_kubeadm(settings: Settings, history: History) -> Kubeadm:
    """Return the kubeadm that will join: the installed one, or the one that the packages will bring."""
    answer = history.ask(VERSION_COMMAND)
    if is_known(answer) and answer.rc != 127:
        version = release_in(answer.out)
        if answer.rc or not version:
            raise NotReady(
                f"{UNIT}: {' '.join(VERSION_COMMAND)} did not report a version ({failure_output(answer)}). "
                "Reinstall kubeadm."
            )
        if version < (1, OLDEST_MINOR):
            raise Refused(f"{UNIT}: kubeadm {answer.out.strip()} is too old. Install 1.{OLDEST_MINOR} or later.")
        return Kubeadm(version[1], installed=True)
    return Kubeadm(int(settings.minor.partition(".")[2] or OLDEST_MINOR), installed=False)


def _validate(text: str, kubeadm: Kubeadm, history: History) -> None:
    """Have kubeadm validate the configuration. The join itself only warns about an unknown key."""
    if not kubeadm.installed or kubeadm.minor < VALIDATE_MINOR:
        return
    answer = history.ask(("kubeadm", "config", "validate", "--config", "{join}"), (("join", text),))
    if answer.rc and not any(words in answer.err for words in ("unknown command", "unknown flag")):
        raise Refused(f"{UNIT}: kubeadm rejected the join configuration: {failure_output(answer).rstrip('.')}.")


def _join_step(settings: Settings, node: str, text: str, tries: str) -> Step:
    return run(
        ("sh", "-c", SCRIPT, "kubeadm-join", JOIN_FILE, BOOTSTRAP_CONF),
        f"Join {settings.api_server} as {node}",
        timeout=TIMEOUT,
        stdin=text,
        secret=settings.reference,
        tries=tries,
        barrier=True,
        settle=REGISTRATION_SECONDS,
        schedules=(CLEAN_JOIN,),
        effects=(Effect("unknown", KUBELET_CONF, JOINED), Effect("unknown", KUBELET_CONFIG, JOINED)),
    )._replace(reloads=True)


def record_membership(builder: PlanBuilder, settings: Settings, observed: Any, history: History) -> bool:
    """Plan the record of a new membership, and return whether it was planned. `observed` is a member's state.

    The Node decides. kubeadm reports success even if the kubelet never registers, and an existing Node keeps its own
    labels and taints. Those that the kubelet registered count as managed by bcd even if the settings have changed
    since.
    """
    memberships: list[Membership] = []
    with builder.group(JOIN_GROUP):  # the join's group, whose settle time lets the Node appear
        if observed.node is None:
            raise NotReady(
                f"{UNIT}: This machine has joined {observed.joined.server}, but Node {observed.joined.node} is "
                "not registered yet (404). bcd will check again. If it does not appear, check journalctl -u "
                "kubelet."
            )
        labels = wanted_labels(settings, history.given, observed.gpus, observed.node.labels)
        memberships.append(
            registered_again(_observed_membership(settings, observed.node, labels), observed.flags, observed.node)
        )
    with builder.group(OUTCOME_GROUP):  # the join's group has ended if kubeadm gave up before the kubelet did
        builder.add(*(membership_step(membership, completes=(CLEAN_JOIN,)) for membership in memberships))
    return bool(memberships)


def _observed_membership(settings: Settings, node: Node, labels: dict[str, str]) -> Membership:
    """Return the membership with the requested labels and taints that the Node has."""
    labels = {key: value for key, value in labels.items() if node.labels.get(key) == value}
    taints = taints_to_record(settings.taints, (), node.taints)
    return Membership(settings.api_server, settings.pin, node.name, labels, taints, node.uid)


def render(settings: Settings, node: str, labels: Mapping[str, str], minor: int, token: str = SLOT) -> str:
    """Return the JoinConfiguration for kubeadm 1.`minor` as YAML, with the token or its placeholder.

    v1beta3 came with kubeadm 1.22 and v1beta4 with 1.31. Strings are quoted as JSON, which YAML reads the same way,
    so no value can end early.
    """
    is_new = minor >= V1BETA4_MINOR
    bootstrap = {"apiServerEndpoint": settings.endpoint, "caCertHashes": [f"sha256:{settings.pin}"], "token": token}
    discovery: dict[str, Tree] = {"bootstrapToken": bootstrap}
    registration: dict[str, Tree] = {"criSocket": SOCKET, "name": node}
    node_labels = ",".join(f"{key}={value}" for key, value in sorted(labels.items()))
    flags = {"node-ip": ",".join(settings.node_ips), "node-labels": node_labels}
    flags = {name: value for name, value in flags.items() if value}
    if flags:
        listed = [{"name": name, "value": value} for name, value in flags.items()]
        registration["kubeletExtraArgs"] = listed if is_new else flags
    if settings.taints:
        registration["taints"] = [
            {key: value for key, value in taint._asdict().items() if value} for taint in settings.taints
        ]
    document: dict[str, Tree] = {
        "apiVersion": f"kubeadm.k8s.io/{'v1beta4' if is_new else 'v1beta3'}",
        "kind": "JoinConfiguration",
        "discovery": discovery,
        "nodeRegistration": registration,
    }
    if is_new:
        document["timeouts"] = TIMEOUTS
    else:
        discovery["timeout"] = TIMEOUTS["discovery"]
    return "\n".join(_yaml_lines(document)) + "\n"


def _yaml_lines(tree: Mapping[str, Any]) -> list[str]:
    """Render block YAML: mappings by indentation, list items as JSON."""
    lines = []
    for key, value in tree.items():
        if isinstance(value, Mapping):
            lines += [f"{key}:", *(f"  {line}" for line in _yaml_lines(value))]
        elif isinstance(value, list):
            lines += [f"{key}:", *(f"- {json.dumps(item)}" for item in value)]
        else:
            lines.append(f"{key}: {json.dumps(value)}")
    return lines
