# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Steps that change this machine's Node and evict its pods, through the API server with the kubelet's credentials."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any
from urllib.parse import quote

from ...engine.host import Host
from ...engine.observations import Answer
from ...engine.polling import poll
from ...engine.step import Effect, Step, run
from ...errors import Denied, StepFailed, sentence
from ...formats.text import counted
from . import api, probe
from .kubelet import override_hint
from .model import Joined, Node
from .node import Pod, evictable, names, node_url, pods_address, render, uids

MAX_POLL_SECONDS = 5.0  # kubectl drain repeats a refused eviction at this interval
TOO_MANY_REQUESTS = 429  # a disruption budget refuses the eviction for now
GONE = (404, 409)  # the pod was deleted, or another one has its name


def cordon_step(joined: Joined, node: Node, cordoned: bool, action: str) -> Step:
    """Return the step that cordons or uncordons the Node."""
    patch = {"spec": {"unschedulable": cordoned or None}}
    return _patch_step(joined, node._replace(unschedulable=cordoned), patch, action)


def label_step(joined: Joined, node: Node, labels: Mapping[str, str | None], action: str) -> Step:
    """Return the step that sets labels, and removes those whose value is None."""
    updated = {key: value for key, value in {**node.labels, **labels}.items() if value is not None}
    return _patch_step(joined, node._replace(labels=updated), {"metadata": {"labels": dict(labels)}}, action)


def _patch_step(joined: Joined, result: Node, patch: Mapping[str, Any], action: str) -> Step:
    url = node_url(joined.server, result.name)

    def send(host: Host) -> None:
        answer = api.send(host, "PATCH", url, patch, api.read_access(host, joined.kubeconfig))
        if answer.rc != 200:
            raise StepFailed(f"Cannot {step.phrase}: {_describe_refusal(answer)}")

    effects = (Effect("answers", f"GET {url}", render(result)),)
    step = run(("PATCH", url, json.dumps(patch, sort_keys=True)), action, effects=effects)._replace(call=send)
    return step


def _describe_refusal(answer: Answer) -> str:
    fix = f" To use other credentials, set {override_hint('kubeconfig')}." if answer.rc in (401, 403) else ""
    return sentence(f"the API server returned {answer.rc} {api.describe_status(answer)}") + fix


def eviction_step(joined: Joined, pod: Pod) -> Step:
    """Return the step that asks the API server once to evict the pod, which a disruption budget may refuse."""

    def send(host: Host) -> None:
        refusal = _evict(host, joined, pod, api.read_access(host, joined.kubeconfig))
        if refusal:
            raise StepFailed(_eviction_error(pod, refusal))

    return run(("EVICT", pod.name, pod.uid), f"Evict pod {pod.name}")._replace(call=send)


def _evict(host: Host, joined: Joined, pod: Pod, access: Mapping[str, str], dry_run: bool = False) -> Answer | None:
    """Return the server's refusal, or None if the pod is gone or going."""
    namespace, _slash, name = pod.name.partition("/")
    body = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": namespace, "name": name},
        "deleteOptions": {"preconditions": {"uid": pod.uid}},
    }
    url = f"{joined.server}/api/v1/namespaces/{quote(namespace, safe='')}/pods/{quote(name, safe='')}/eviction"
    if dry_run:
        url += "?dryRun=All"
    answer = api.send(host, "POST", url, body, access)
    return None if answer.rc in (200, 201, *GONE) else answer


def drain_step(
    joined: Joined,
    pods: tuple[Pod, ...],
    timeout: int,
    tries: str,
    error: type[StepFailed] = Denied,
    is_spared: Callable[[Pod], bool] = lambda _pod: False,
    protected_first: bool = False,
) -> Step:
    """Return the step that evicts the pods of a cordoned Node and waits up to `timeout` seconds until they are gone.

    If a disruption budget or a slow pod outlasts the time-out, the read-back check finds that the try fell short. Any
    other obstacle raises `error`. A pod that `is_spared` is left to finish.

    With `protected_first`, the other pods stay while an eviction is refused. If that outlasts the time-out, the try's
    error is a clause that names the protected pods.
    """
    spared = sum(map(is_spared, pods))
    waits = f", waits for {counted(spared, 'job')}" if spared else ""
    return run(
        ("DRAIN", joined.node),
        f"Drain node {joined.node} (evicts {counted(len(pods) - spared, 'pod')}{waits})",
        timeout=float(timeout),
        disruption="service",
        tries=tries,
        barrier=True,
        effects=(Effect("answers", f"GET {pods_address(joined.server, joined.node)}", '{"items": []}'),),
    )._replace(call=partial(_drain, joined, timeout, error, is_spared, protected_first), targets=uids(pods))


def _drain(
    joined: Joined,
    timeout: int,
    error: type[StepFailed],
    is_spared: Callable[[Pod], bool],
    protected_first: bool,
    host: Host,
) -> None:
    """Pods that start during the drain ignore the cordon, so evicting them would never end."""
    deadline = host.clock() + timeout
    try:
        remaining = evictable(probe.pods(host, joined))
    except StepFailed as failure:
        raise error(failure.message) from None
    evictions = _Evictions(host, joined, deadline)
    evict = evictions.evict_protected_first if protected_first else evictions.evict
    if not remaining:
        return
    problems: Sequence[str] = ()
    for _waited in poll(host, deadline - host.clock(), 0.5, growth=2, max_pause=MAX_POLL_SECONDS):
        try:
            evict([pod for pod in remaining if not (is_spared(pod) or pod.is_terminating)])
            awaited = set(uids(remaining))
            remaining = tuple(
                pod for pod in evictable(probe.pods(host, joined)) if pod.uid in awaited or is_spared(pod)
            )
            problems = evictions.errors(remaining)
        except StepFailed as failure:  # the API server may be restarting
            problems = [failure.message]
        if not remaining:
            break
    if problems:
        raise error(problems[0])
    protected = evictions.refused(remaining)
    if protected_first and protected:
        cause = api.describe_cause(evictions.refusals[protected[0].uid]).rstrip(".")
        raise StepFailed(f"{describe_timeout(protected, joined.node, timeout)} ({cause})")


def describe_timeout(pods: tuple[Pod, ...], node: str, timeout: int) -> str:
    return f"{names(pods)} did not leave node {node} within {timeout} seconds"


class _Evictions:
    """The eviction requests of one drain. A slow server cannot prolong them much beyond the deadline."""

    def __init__(self, host: Host, joined: Joined, deadline: float) -> None:
        self._host = host
        self._joined = joined
        self._deadline = deadline + api.CHANGE_TIMEOUT
        self.refusals: dict[str, Answer] = {}  # of the latest requests, by pod UID

    def evict(self, pods: Sequence[Pod], dry_run: bool = False) -> None:
        """Request the eviction of each pod once."""
        access = api.read_access(self._host, self._joined.kubeconfig) if pods else {}
        due = (pod for pod in pods if self._host.clock() < self._deadline)
        answers = {pod.uid: _evict(self._host, self._joined, pod, access, dry_run) for pod in due}
        self.refusals = {uid: answer for uid, answer in answers.items() if answer}

    def evict_protected_first(self, pods: Sequence[Pod]) -> None:
        """Evict the pods in groups, from the likeliest to be refused, and stop after a group with a refusal."""
        waiting = [pod for pod in pods if not pod.serves_volumes]
        for select in (self.refused, self._refused_in_dry_run, _replicas):
            group = select(waiting)
            self.evict(group)  # a webhook may need a real request, as KubeVirt's does to start a migration
            if self.refusals:
                return
            waiting = [pod for pod in waiting if pod not in group]
        self.evict(waiting + [pod for pod in pods if pod.serves_volumes])

    def refused(self, pods: Sequence[Pod]) -> tuple[Pod, ...]:
        return tuple(pod for pod in pods if pod.uid in self.refusals)

    def errors(self, pods: Sequence[Pod]) -> list[str]:
        """Return a message for each refusal, except those that only ask to try again later."""
        answers = {pod: self.refusals[pod.uid] for pod in self.refused(pods)}
        return [_eviction_error(pod, answer) for pod, answer in answers.items() if answer.rc != TOO_MANY_REQUESTS]

    def _refused_in_dry_run(self, pods: Sequence[Pod]) -> tuple[Pod, ...]:
        self.evict(pods, dry_run=True)
        return self.refused(pods)


def _replicas(pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return the pods that share a controller. Each passes a dry run even if their budget allows only one eviction."""
    counts = Counter(pod.controller for pod in pods if pod.controller)
    return tuple(pod for pod in pods if counts[pod.controller] > 1)


def _eviction_error(pod: Pod, refusal: Answer) -> str:
    return f"Cannot evict pod {pod.name}: {_describe_refusal(refusal)}"
