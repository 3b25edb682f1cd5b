# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the cluster and the user of a kubeconfig's current context."""

from __future__ import annotations

import json
import posixpath
from base64 import b64decode
from dataclasses import dataclass, field
from typing import Any

from ..core.errors import Refused
from .block_yaml import parse
from .unit_names import K8S_JOIN as UNIT

FIX = "correct the file or restore it from a backup"


@dataclass(frozen=True)
class Kubeconfig:
    """How to reach an API server. Paths are absolute; `ca`, `certificate` and `key` are PEM.

    Credential plugins (`exec`) are never run, and `insecure-skip-tls-verify` does not turn verification off.
    """

    server: str
    server_name: str = ""
    proxy: str = field(default="", repr=False)
    ca: str = ""
    ca_file: str = ""
    certificate: str = field(default="", repr=False)
    certificate_file: str = ""
    key: str = field(default="", repr=False)
    key_file: str = ""
    token: str = field(default="", repr=False)
    token_file: str = ""


def read(text: str, path: str) -> Kubeconfig:
    """Parse a kubeconfig in YAML or JSON. Raises Refused, which quotes no value: it might be a key."""
    try:
        config = _load(text, path)
        context = _entry(config, "context", _text(config, "current-context", required=True))
        cluster = _entry(config, "cluster", _text(context, "cluster", required=True))
        user = _entry(config, "user", context["user"]) if _text(context, "user") else {}

        def file(entry: dict[str, Any], key: str) -> str:
            return posixpath.join(posixpath.dirname(path), entry[key]) if _text(entry, key) else ""

        return Kubeconfig(
            server=_text(cluster, "server", required=True),
            server_name=_text(cluster, "tls-server-name"),
            proxy=_text(cluster, "proxy-url"),
            ca=_decoded(cluster, "certificate-authority-data"),
            ca_file=file(cluster, "certificate-authority"),
            certificate=_decoded(user, "client-certificate-data"),
            certificate_file=file(user, "client-certificate"),
            key=_decoded(user, "client-key-data"),
            key_file=file(user, "client-key"),
            token=_text(user, "token"),
            token_file=file(user, "tokenFile"),
        )
    except ValueError as error:
        raise Refused(f"{UNIT}: {path} {error}: {FIX}") from None


def _load(text: str, path: str) -> dict[str, Any]:
    text = text.removeprefix("\ufeff")
    try:
        config = json.loads(text) if text.lstrip().startswith("{") else parse(text, path)
    except (ValueError, RecursionError):
        raise ValueError("is not valid JSON") from None
    except Refused as error:
        line = error.message.removeprefix(f"{path} ").partition(": ")[0]
        raise ValueError(f"{line} is not YAML that bcd reads (no anchors, tags or multi-line values)") from None
    if not isinstance(config, dict):
        raise ValueError("is not a mapping")
    return config


def _entry(config: dict[str, Any], kind: str, name: str) -> dict[str, Any]:
    entries = config.get(f"{kind}s")
    for entry in reversed(entries) if isinstance(entries, list) else ():
        if isinstance(entry, dict) and entry.get("name") == name:
            value = entry.get(kind) or {}
            if isinstance(value, dict):
                return value
    raise ValueError(f"has no {kind} named {name!r}")


def _text(entry: dict[str, Any], key: str, required: bool = False) -> str:
    value = entry.get(key)
    if value is not None and not isinstance(value, str):
        raise ValueError(f"has a {key} that is not a string")
    if required and not value:
        raise ValueError(f"has no {key}")
    return value or ""


def _decoded(entry: dict[str, Any], key: str) -> str:
    value = _text(entry, key).replace("\r", "").replace("\n", "")
    try:
        return b64decode(value, validate=True).decode("utf-8", "replace")
    except ValueError:
        raise ValueError(f"has a {key} that is not base64") from None
