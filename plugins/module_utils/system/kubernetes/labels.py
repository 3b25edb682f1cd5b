# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validate a Node's labels and taints, compute the wanted ones, and compare them with the Node's.

The NodeRestriction admission plugin rejects a whole request for one forbidden label, and a kubelet configured to
register with one never starts. All labels are therefore validated before anything is written.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from ...engine.plan import PlanBuilder
from ...engine.secret import RunContext
from ...engine.unit_names import K8S_JOIN
from ...errors import Refused
from .model import DOMAIN, EFFECTS, Membership, Node, Settings, Taint

MAX_PREFIX_LENGTH = 253

MAX_NAME_LENGTH = 63  # of a name and of a value
FORM = f"up to {MAX_NAME_LENGTH} letters, digits, '-', '_' and '.' with a letter or digit at both ends"
NAME = re.compile(r"[A-Za-z0-9](?:[-A-Za-z0-9_.]*[A-Za-z0-9])?")
PREFIX = re.compile(r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*")
RESTRICTED_DOMAINS = ("kubernetes.io", "k8s.io")  # a kubelet may set only the exceptions below
KUBELET_DOMAINS = ("node.kubernetes.io", "kubelet.kubernetes.io")  # including subdomains
ALLOWED = frozenset(
    (
        "kubernetes.io/os",
        "kubernetes.io/arch",
        "beta.kubernetes.io/os",
        "beta.kubernetes.io/arch",
        "beta.kubernetes.io/instance-type",
        "node.kubernetes.io/instance-type",
        "topology.kubernetes.io/zone",
        "topology.kubernetes.io/region",
        "failure-domain.beta.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region",
    )
)
HOSTNAME = "kubernetes.io/hostname"  # a kubelet may set it, but volumes are bound by it
NODE_ID = f"{DOMAIN}node-id"
SITE = f"{DOMAIN}site"
GPU_COUNT = f"{DOMAIN}gpu.count"
GPU_PRODUCT = f"{DOMAIN}gpu.product"
GPU_DRIVER = f"{DOMAIN}gpu.driver"
GPU_LABELS = (GPU_COUNT, GPU_PRODUCT, GPU_DRIVER)
MANAGED_LABELS = frozenset((NODE_ID, SITE, *GPU_LABELS))

Identity = tuple[str, str]  # key and effect
DRIFT: Final = "KubernetesTaintsDrift"

FLAG = r"""(?:^|[=\s"'])--{}=([^\s"']*)"""


class Gpus(NamedTuple):
    """The GPU facts that become labels: the count, the product names and the driver version."""

    count: int = 0  # type: ignore[assignment]  # named like the label; tuple.count is not used
    products: tuple[str, ...] = ()
    driver: str = ""


class Drift(NamedTuple):
    """The taints that the Node lacks or has with another value (`due`), and the managed ones to remove (`gone`)."""

    due: tuple[Taint, ...] = ()
    gone: tuple[Taint, ...] = ()


def check_labels(labels: Mapping[Any, Any]) -> None:
    """Raise Refused, listing every problem, unless a kubelet may set all of the labels on its Node."""
    errors = [error for key, value in labels.items() for error in _label_errors(key, value)]
    if errors:
        raise Refused(f"{K8S_JOIN}: Invalid labels: {'; '.join(errors)}.")


def _label_errors(key: Any, value: Any) -> list[str]:
    if not isinstance(key, str):
        return [f"key {key!r} is not a string"]
    errors = [error for error in (key_error(key), _forbidden_reason(key)) if error][:1]
    if not isinstance(value, str):
        errors.append(f"value {value!r} of {key!r} is not a string (put it in quotes)")
    elif not is_valid_value(value):
        errors.append(f"value {value!r} of {key!r} must be {FORM}")
    return errors


def key_error(key: str) -> str:
    """Return the syntax error in a label or taint key, or ""."""
    prefix, slash, name = key.rpartition("/")
    if slash and not (len(prefix) <= MAX_PREFIX_LENGTH and PREFIX.fullmatch(prefix)):
        return (
            f"the prefix of key {key!r} must be a domain of up to {MAX_PREFIX_LENGTH} lower-case letters, digits, "
            "'-' and '.'"
        )
    if not (len(name) <= MAX_NAME_LENGTH and NAME.fullmatch(name)):
        return f"the name in key {key!r} must be {FORM}"
    return ""


def is_valid_value(text: str) -> bool:
    """Whether the text is a valid label or taint value. The empty string is."""
    return not text or (len(text) <= MAX_NAME_LENGTH and NAME.fullmatch(text) is not None)


def _forbidden_reason(key: str) -> str:
    """Return the reason that a well-formed key may not be set, or ""."""
    domain = key.rpartition("/")[0]
    if key == HOSTNAME:
        return f"{key!r} is set by the kubelet, and volumes are bound by it"
    if key in MANAGED_LABELS:
        return f"{key!r} is set automatically by bcd"
    if _is_in(domain, RESTRICTED_DOMAINS) and key not in ALLOWED and not _is_in(domain, KUBELET_DOMAINS):
        return f"{key!r} cannot be set by a kubelet (a cluster admin can set it with kubectl label node)"
    return ""


def _is_in(domain: str, domains: tuple[str, ...]) -> bool:
    return any(domain == parent or domain.endswith(f".{parent}") for parent in domains)


def wanted_labels(
    settings: Settings, context: RunContext, gpus: Gpus | None, current: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return the labels that bcd keeps on the Node: those from the settings, and its own.

    If the GPUs do not answer (`gpus` is None), their `current` labels are kept. So are the node id and the site if
    this run was not given them.
    """
    observed = current or {}
    labels = dict(settings.labels)
    for key, text in ((NODE_ID, context.node_id), (SITE, context.site)):
        _set_if_present(labels, key, to_label_value(text) if text else observed.get(key, ""))
    if gpus is None:
        for key in GPU_LABELS:
            _set_if_present(labels, key, observed.get(key, ""))
    elif gpus.count:
        products = {to_label_value(product) for product in gpus.products}
        _set_if_present(labels, GPU_COUNT, str(gpus.count))
        # A pod that selects a product must not land beside another one.
        _set_if_present(labels, GPU_PRODUCT, products.pop() if len(products) == 1 else "")
        _set_if_present(labels, GPU_DRIVER, to_label_value(gpus.driver))
    return labels


def _set_if_present(labels: dict[str, str], key: str, value: str) -> None:
    if value:
        labels[key] = value


def to_label_value(text: str) -> str:
    """Convert a text to a label value, possibly empty: "NVIDIA H100 80GB HBM3" becomes "NVIDIA-H100-80GB-HBM3"."""
    return re.sub(r"[^A-Za-z0-9_.]+", "-", text).strip("-_.")[:MAX_NAME_LENGTH].strip("-_.")


# Taints. A kubelet may set them only when it registers its Node. Later changes need a cluster administrator, so bcd
# reports the command to run.


def parse_taints(texts: Iterable[Any]) -> tuple[Taint, ...]:
    """Parse taints of the form `key[=value]:Effect`. Raises Refused, listing every problem."""
    taints: list[Taint] = []
    errors: list[str] = []
    for text in texts:
        taint, error = _parse_taint(text)
        if taint is None:
            errors.append(error)
        elif identity(taint) in map(identity, taints):
            errors.append(f"{text!r} duplicates key {taint.key!r} with effect {taint.effect}")
        else:
            taints.append(taint)
    if errors:
        raise Refused(f"{K8S_JOIN}: Invalid taints: {'; '.join(errors)}.")
    return tuple(taints)


def _parse_taint(text: Any) -> tuple[Taint | None, str]:
    """Return the taint, or None and the error."""
    if not isinstance(text, str):
        return None, f"{text!r} is not a string"
    rest, colon, effect = text.rpartition(":")
    key, _equals, value = rest.partition("=")
    if not colon or effect not in EFFECTS:
        return None, f"{text!r} must end in :{', :'.join(EFFECTS[:-1])} or :{EFFECTS[-1]}"
    if key_error(key):
        return None, f"in {text!r}, {key_error(key)}"
    if not is_valid_value(value):
        return None, f"in {text!r}, the value must be {FORM}"
    return Taint(key, value, effect), ""


def identity(taint: Taint) -> Identity:
    """Return the key and effect, which identify a taint on a Node."""
    return taint.key, taint.effect


def drift(wanted: tuple[Taint, ...], registered: tuple[Taint, ...], current: tuple[Taint, ...]) -> Drift:
    """Compare the Node's taints with the wanted ones. Other taints count only if bcd registered them."""
    on_node = {identity(taint): taint.value for taint in current}
    named = set(map(identity, wanted))
    due = tuple(taint for taint in wanted if on_node.get(identity(taint)) != taint.value)
    gone = tuple(taint for taint in registered if identity(taint) in on_node and identity(taint) not in named)
    return Drift(due, gone)


def taints_to_record(
    wanted: tuple[Taint, ...], before: tuple[Taint, ...], current: tuple[Taint, ...]
) -> tuple[Taint, ...]:
    """Return the Node's taints that are wanted or were recorded before."""
    managed = {*map(identity, wanted), *map(identity, before)}
    return tuple(sorted(taint for taint in current if identity(taint) in managed))


def report_drift(builder: PlanBuilder, node: Node, want: tuple[Taint, ...], before: tuple[Taint, ...]) -> None:
    """Report taints that differ from the wanted ones, since a kubelet may not change them."""
    differing = drift(want, before, node.taints)
    if differing.due or differing.gone:
        builder.condition(
            DRIFT,
            "NodeRestriction",
            f"The taints of node {node.name} differ from the settings, and a node cannot change its own taints. "
            f"Have a cluster admin run: {taint_command(node.name, want, differing.gone)}",
        )


def taint_command(node: str, wanted: tuple[Taint, ...], gone: tuple[Taint, ...]) -> str:
    """Return the administrator's command that sets all wanted taints and removes the obsolete ones."""
    words = [taint.words for taint in wanted] + [f"{taint.key}:{taint.effect}-" for taint in gone]
    return f"kubectl taint node {node} {' '.join(words)} --overwrite"


# Each time a kubelet creates its Node, it uses the arguments that kubeadm wrote at the join. A deleted Node therefore
# returns with the labels and taints of that day. On every start, the kubelet also sets its permitted kubernetes.io
# labels, such as topology.kubernetes.io/zone, on an existing Node (see updateDefaultLabels in the kubelet).


def registered_again(record: Membership, flags: str, node: Node) -> Membership:
    """Return the record for a recreated Node: labels and taints from the kubelet's arguments are managed again."""
    labels = _flag_values(flags, "node-labels")
    taints = _flag_values(flags, "register-with-taints")
    restored_labels = {key: value for key, value in node.labels.items() if f"{key}={value}" in labels}
    restored_taints = {(taint.key, taint.effect): taint for taint in node.taints if taint.words in taints}
    managed = {**{(taint.key, taint.effect): taint for taint in record.taints}, **restored_taints}
    return record._replace(labels={**restored_labels, **record.labels}, taints=tuple(sorted(managed.values())))


def registers(flags: str, key: str, value: str) -> bool:
    """Whether the kubelet's arguments include the label."""
    return f"{key}={value}" in _flag_values(flags, "node-labels")


def registers_taint(flags: str, taint: Taint) -> bool:
    """Whether the kubelet's arguments include the taint."""
    return taint.words in _flag_values(flags, "register-with-taints")


def _flag_values(flags: str, name: str) -> set[str]:
    """Return the comma-separated values of a flag in KUBELET_KUBEADM_ARGS."""
    return {value for values in re.findall(FLAG.format(name), flags) for value in values.split(",") if value}
