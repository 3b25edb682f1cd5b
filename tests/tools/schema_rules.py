# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the fleet's schema says about a unit or a setting beyond its `Field`: ranges, patterns and rules across keys.

An entry is optional. Without one, an editor checks less, and the unit's `check` still refuses an invalid value.
"""

from __future__ import annotations

from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.container_runtime import RUNTIMES
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.settings import PER_GPU_FIELDS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing.settings import REPLICAS

Schema = dict[str, Any]

TEMPLATE = r"\{[{%#]"
JSON_MAPPING = r"^\{"
SELECTOR = r"^\s*([0-9]+|[Aa][Ll][Ll]|[Gg][Pp][Uu]-|(PCI:|pci_)?[0-9A-Fa-f]+[:_]|[\[{])"


def ref(path: str) -> Schema:
    return {"$ref": f"#/$defs/{path}"}


def matching(pattern: str) -> Schema:
    """Return the rule that a string matches the pattern or is a template."""
    return {"pattern": f"{pattern}|{TEMPLATE}"}


def choice(values: list[Any], spellings: str = "") -> Schema:
    """Return the rule that a value is one of `values`, another spelling of one, or a template."""
    others = matching(spellings) if spellings else {"pattern": TEMPLATE}
    return {"anyOf": [{"enum": values}, {"type": "string", **others}]}


def any_key(*names: str) -> Schema:
    """Return the rule that a mapping has at least one of the keys."""
    return {"anyOf": [{"required": [name]} for name in dict.fromkeys(names)]}


# By unit.
UNITS: dict[str, Schema] = {
    "sysctl": {
        "description": "Kernel parameters by name. Parameters that run a program as root or give away control of the "
        "host are refused. Hardening parameters can be lowered only if the host allows it.",
        "patternProperties": {
            "^[A-Za-z0-9_][A-Za-z0-9_-]*([./][A-Za-z0-9_-]+)+$": {
                "type": ["string", "integer", "boolean", "null"],
                "maxLength": 4096,
            },
        },
    },
    "nvidia-driver": any_key("branch", "version"),
    "mig-layout": {
        "anyOf": [
            {"required": ["from"], "not": {"required": ["layout"]}},
            {"required": ["layout"], "not": {"required": ["from"]}},
            {"required": ["gpus"], "properties": {"gpus": {"minItems": 1}}, "not": any_key("from", "layout")},
        ],
    },
    "gpu-sharing": {"required": ["mode"]},
    "k8s-join": {
        "description": "Join a host to a Kubernetes cluster as a worker.",
        "allOf": [any_key("apiServer", "api_server"), any_key("caCertSha256", "ca_cert_sha256")],
    },
}

# For each entry of a unit's `gpus`.
GPU_ENTRIES: dict[str, Schema] = {
    "vfio": {"type": ["object", "string", "integer"], "minimum": 0, **matching(SELECTOR)},
    "gpu-settings": any_key(*(name for field in PER_GPU_FIELDS for name in (field.wire, field.option))),
    "mig-layout": {"required": ["layout"]},
}

# By unit and setting. A description replaces the module's, where that does not fit a fleet.
SETTINGS: dict[str, dict[str, Schema]] = {
    "kernel-modules": {
        "load": {"items": ref("moduleName")},
        "options": {
            "type": ["object", "string", "null"],
            "pattern": JSON_MAPPING,
            "propertyNames": ref("moduleName"),
            "additionalProperties": {"type": ["string", "array", "null"], "minLength": 1},
        },
        "blacklist": {"items": ref("moduleName")},
    },
    "hugepages": {
        "pages2m": ref("pages"),
        "pages1g": ref("pages"),
        "pages512m": ref("pages"),
        "pages16g": ref("pages"),
    },
    "cpu": {
        "governor": {**matching("^[a-z][a-z0-9_-]{0,14}$"), "examples": ["performance", "powersave"]},
        "isolate": {"type": ["string", "integer", "array", "null"], "examples": ["4-63,68-127"]},
    },
    "iommu": {"passthrough": {"default": True}},
    "kernel-arguments": {"arguments": {"type": ["array", "string", "null"], "items": {"type": "string"}}},
    "vfio": {"gpus": {"type": ["array", "object", "string", "integer", "null"]}},
    "nvidia-driver": {
        "branch": {
            "description": "The branch, such as 580. auto keeps a host's driver, and gives a bare host the newest for "
            "its GPUs.",
            "type": ["string", "integer", "null"],
            **matching("^([Rr]?[1-9][0-9]{0,3}|auto)$"),
        },
        "version": matching(r"^[1-9][0-9]{0,3}(\.[0-9]+){1,3}$"),
        "holdKernel": {
            "description": "Whether to lock the kernel. By default, only a locked driver with a prebuilt module does.",
        },
        "packager": {"description": "Whose packages provide the driver. By default, a host keeps its packager."},
        "repository": ref("repository"),
    },
    "fabric-manager": {
        "holdKernel": {
            "description": "Whether to lock the kernel. By default, only with Ubuntu's prebuilt module.",
        },
    },
    "gpu-settings": {
        "powerLimitWatts": {
            "type": ["integer", "string", "null"],
            "minimum": 1,
            **matching(r"^ *\+?[0-9]+(\.0+)? *W? *$"),
        },
    },
    "mig-layout": {
        "layout": ref("layout"),
        "from": {
            "description": "Set to pool to use the pool's migLayout. A host with busy GPUs keeps its current layout "
            "until they are free.",
            "const": "pool",
        },
        "ignoreNewPods": {
            "description": "Whether the layout changes even while NVIDIA's device plugin gives the GPUs to new pods.",
        },
    },
    "gpu-sharing": {
        "mode": choice([*REPLICAS], "^(MPS|[Tt]ime[-_]?[Ss]lic(e|ing))$"),
        "replicas": {
            "description": "The number of clients per GPU. Defaults to 10 for mps and 4 for timeslice.",
            "minimum": 1,
            "maximum": 48,
        },
    },
    "container-toolkit": {
        "cdi": {"default": True},
        "forceCdiOnly": {"default": False},
        "runtimes": {"type": ["array", "string", "null"], "items": choice([*RUNTIMES], "^(cri-o|CRI-O|Docker)$")},
        "defaultRuntime": {"default": False},
        "version": {"type": "string", **matching(r"^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.+~]+)?$")},
        "repository": ref("repository"),
    },
    "k8s-join": {
        "apiServer": {"type": "string", **matching("^[Hh][Tt][Tt][Pp][Ss]://[^/?#@]+$")},
        "caCertSha256": {"type": "string", **matching("^([Ss][Hh][Aa]256:)?[0-9A-Fa-f]{64}$")},
        "joinTokenRef": {
            "description": "The name of the bootstrap token in your secret store, not the token itself.",
            "type": ["string", "integer", "null"],
            "not": {"type": "string", "pattern": r"^[a-z0-9]{6}\.[a-z0-9]{16}$"},
        },
        "labels": {
            "type": ["object", "string", "null"],
            "pattern": JSON_MAPPING,
            "additionalProperties": {"type": ["string", "integer", "boolean"], "maxLength": 63},
        },
        "taints": {
            "items": {"type": "string", **matching(":(NoSchedule|PreferNoSchedule|NoExecute)$")},
            "examples": [["example.com/gpu=true:NoSchedule"]],
        },
        "kubernetesVersion": {
            "type": ["string", "number", "null"],
            **matching(r"^v?1\.[0-9]{1,3}(\.[0-9]{1,3})?$"),
            "minimum": 1.1,
            "not": {"enum": [1.1, 1.2, 1.3, 1.4, 1.5, 1.6, 1.7, 1.8, 1.9]},  # YAML reads an unquoted 1.30 as 1.3
        },
        "repository": ref("repository"),
        "nodeIp": {"type": ["string", "array", "null"], "items": {"type": "string"}},
    },
}
