# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reduce JSON, TOML and YAML documents to the fields that bcd parses."""

from __future__ import annotations

import json
import re
from base64 import b64decode, b64encode
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ...engine.file_steps import HEADER
from ...errors import Refused
from ...formats import foreign, toml, yaml_subset
from ...formats.foreign import Fields, fields_of, select, whole
from ...formats.redaction import is_assignment_line, shorten_urls
from ...holds.assignment import RESERVED_VARIABLES
from ...holds.env_file import PLAIN
from ...nvidia.cdi.spec import VENDOR_KIND
from ...nvidia.claims import KIND
from ...nvidia.pod_resources import GIVES_GPU
from ...system.containerd.model import PARTS_HEADER
from ...system.kubernetes.kubeconfig import PEM_CERTIFICATE
from .placeholders import MASK, Placeholders

INVALID = (Refused, ValueError, TypeError, RecursionError)
CDI_VARIABLES = re.compile(r"BCD_DEVICE_ID|NVIDIA_CTK_(DEBUG|LIBCUDA_DIR)")


def certificates(text: str) -> str:
    """Return only the certificates of a PEM text."""
    return "".join(f"{match[0]}\n" for match in PEM_CERTIFICATE.finditer(text))


def _encoded_certificates(data: str) -> str:
    return b64encode(certificates(b64decode(data).decode()).encode()).decode()


def _presence(value: Any) -> Any:
    return value and MASK


def _allocation(data: str | None) -> str:
    """A device plugin's answer has the variables that it gives a container."""
    answer = b64decode(data or "")
    kind = f"{KIND}=".encode()
    signs = [match[0] for match in GIVES_GPU.finditer(answer)]
    if kind in answer:
        signs.append(kind)
    return b64encode(b" ".join(signs)).decode()


KUBECONFIG = {
    "current-context": True,
    "contexts": {"name": True, "context": whole("cluster user")},
    "clusters": {
        "name": True,
        "cluster": {
            **whole("server tls-server-name certificate-authority"),
            "certificate-authority-data": _encoded_certificates,
            "proxy-url": shorten_urls,
        },
    },
    "users": {
        "name": True,
        "user": {
            **whole("client-certificate client-key tokenFile"),
            "client-certificate-data": _encoded_certificates,
            "client-key-data": _presence,
            "token": _presence,
            "exec": whole("command apiVersion"),
        },
    },
}
EXEC_CREDENTIAL = {"apiVersion": True, "status": {"*": _presence}}
BOOTC_DEPLOYMENT = {"image": _presence, "incompatible": True}
BOOTC_STATUS = {"status": {"staged": BOOTC_DEPLOYMENT, "booted": BOOTC_DEPLOYMENT}}
POD_DEVICES = {**whole("PodUID DeviceIDs ResourceName"), "AllocResp": _allocation}
CHECKPOINT = {"Data": {"PodDeviceEntries": POD_DEVICES, "RegisteredDevices": True}}
MEMORY_MANAGER = whole("policyName machineState")
CONTAINER = whole("name resources")
CONTAINER_STATUS = {"name": True, "state": {"*": whole("startedAt")}}
API_OBJECT: Fields = {  # a Node, Pod, ResourceSlice or ResourceClaim
    "kind": True,
    "metadata": {
        **whole("name namespace uid labels ownerReferences deletionTimestamp continue"),
        "annotations": whole("kubernetes.io/config.mirror"),
        "managedFields": {"manager": True, "fieldsV1": {"f:spec": whole("f:unschedulable")}},
    },
    "spec": {
        **whole("taints unschedulable restartPolicy resourceClaims runtimeClassName"),
        "containers": CONTAINER,
        "initContainers": CONTAINER,
        "devices": whole("name"),
    },
    "status": {
        **whole("allocatable addresses phase reason resourceClaimStatuses extendedResourceClaimStatus reservedFor"),
        "nodeInfo": whole("bootID kubeletVersion"),
        "conditions": whole("type status"),
        "containerStatuses": CONTAINER_STATUS,
        "initContainerStatuses": CONTAINER_STATUS,
        "allocation": {"devices": {"results": whole("request driver pool device")}},
    },
}
API_RESPONSE = {
    **API_OBJECT,
    "items": {**API_OBJECT, "metadata": {**API_OBJECT["metadata"], "labels": {}}},
    "message": True,
    "details": whole("kind"),
}
TOOLKIT = {  # all of nvidia-ctk's inputs, because the CDI spec is stale when their digest changes
    **foreign.TOOLKIT,
    **whole("disable-require supported-driver-capabilities swarm-resource features"),
    "nvidia-container-cli": whole("debug ldcache ldconfig load-kmods no-cgroups no-pivot path root user"),
    "nvidia-container-runtime": whole("debug log-level mode runtimes modes"),
    "nvidia-container-runtime-hook": whole("path skip-mode-detection"),
    "nvidia-ctk": whole("path"),
}
TOML_FIELDS = {**foreign.CONTAINERD, **foreign.CRIO, **TOOLKIT}


def with_fields(fields: Fields) -> Callable[[str, Placeholders], str]:
    """Return the function that reduces JSON or YAML to these fields, as JSON. Invalid text stays invalid."""

    def reduce(text: str, _hidden: Placeholders) -> str:
        try:
            return json.dumps(select(yaml_subset.parse_json_or_yaml(text, ""), fields))
        except INVALID:
            return MASK

    return reduce


def runtime_config(text: str, hidden: Placeholders) -> str:
    """Reduce the TOML of containerd, CRI-O or the toolkit. bcd copies and compares the values that it hides."""
    try:
        table = toml.parse(text, "")
    except Refused:
        return MASK
    head = "".join(line for line in text.splitlines(True) if line == HEADER or PARTS_HEADER.match(line))
    return head + toml.render(_with_placeholders(table, TOML_FIELDS, hidden)) or "#\n"


def _with_placeholders(value: Any, fields: Any, hidden: Placeholders) -> Any:
    if fields is True or isinstance(value, bool) or not value:
        return value
    if isinstance(value, list):
        return [_with_placeholders(item, fields, hidden) for item in value]
    if not isinstance(value, dict):
        return hidden.hide(value)
    return {key: _with_placeholders(item, fields_of(key, fields) or {}, hidden) for key, item in value.items()}


def variable(line: Any, hidden: Placeholders) -> str:
    """Hide the value of a container's NAME=value, unless bcd or nvidia-ctk sets it."""
    name, _equals, value = str(line).partition("=")
    if not is_assignment_line(str(line)):
        return hidden.hide(line)
    if not value or name in RESERVED_VARIABLES or CDI_VARIABLES.fullmatch(name):
        return str(line)
    special = "" if PLAIN.fullmatch(str(line)) else "!"  # a hold gets a note for such a value
    return f"{name}={hidden.hide(value)}{special}"


def cdi_spec(text: str, hidden: Placeholders) -> str:
    """Reduce a CDI spec. Of another vendor's, bcd reads only the version and the kind."""

    def variables(lines: Any) -> list[str]:
        return [variable(line, hidden) for line in lines or ()]

    edits = {**foreign.CDI_EDITS, **whole("netDevices intelRdt"), "env": variables}
    edits["hooks"] = {**whole("hookName path args timeout"), "env": variables}
    layer = {"containerEdits": edits, "annotations": {"*": hidden.hide}}
    with suppress(*INVALID, AttributeError):
        spec = yaml_subset.parse_json_or_yaml(text, "")
        if spec.get("kind") != VENDOR_KIND:
            return json.dumps(select(spec, whole("cdiVersion kind")))
        return render_like(text, select(spec, {**foreign.CDI, **layer, "devices": {"name": True, **layer}}))
    return " ".join((MASK, *(word for word in ("cdiVersion", "kind", VENDOR_KIND) if word in text)))


def render_like(text: str, value: Any) -> str:
    """Return JSON with the indentation and the end of the text, because bcd compares its own files as text."""
    indent = re.match(r"\{\n( +)", text)
    end = "\n" if text.endswith("\n") else ""
    return json.dumps(value, indent=indent[1] if indent else None) + end
