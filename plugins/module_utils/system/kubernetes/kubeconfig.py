# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the cluster and the user of a kubeconfig's current context, and the certificates that it refers to."""

from __future__ import annotations

import json
import posixpath
import re
from base64 import b64decode
from datetime import datetime, timezone
from hashlib import sha256
from typing import Any, NamedTuple

from ...errors import Refused
from ...formats.text import is_utf8
from ...formats.yaml_subset import parse_json_or_yaml

FIX = "Correct the file or restore it from a backup."
CLUSTER_INFO = ("server", "tls-server-name", "certificate-authority-data", "proxy-url")  # for a credential plugin

PEM_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----(.*?)-----END CERTIFICATE-----", re.DOTALL)
COMMON_NAME = b"\x06\x03\x55\x04\x03"  # the object identifier 2.5.4.3
VERSION_TAG = 0xA0  # a certificate's optional first field
UTC_TIME = 0x17
SEQUENCE = 0x30
TIME_FIELDS = ((0, 4), (4, 6), (6, 8), (8, 10), (10, 12), (12, 14))  # of YYYYMMDDhhmmss


DerElement = tuple[int, bytes, bytes]  # tag, content, and the whole encoding


class CredentialPlugin(NamedTuple):
    """A user's `exec` entry. `variables` may hold secrets."""

    argv: tuple[str, ...]
    variables: dict[str, str]
    api_version: str


class Kubeconfig(NamedTuple):
    """How to reach an API server. Paths are absolute; `ca`, `certificate` and `key` are PEM.

    As in client-go, `plugin` counts only without a certificate or token. `insecure-skip-tls-verify` is ignored.
    """

    server: str
    server_name: str = ""
    proxy: str = ""
    ca: str = ""
    ca_file: str = ""
    certificate: str = ""
    certificate_file: str = ""
    key: str = ""
    key_file: str = ""
    token: str = ""
    token_file: str = ""
    plugin: CredentialPlugin | None = None

    def __repr__(self) -> str:
        """Leave out the credentials."""
        return f"Kubeconfig({self.server!r})"

    @property
    def uses_certificate(self) -> bool:
        """Whether the user has a client certificate of its own, or nothing to use in its place."""
        return bool(self.certificate or self.certificate_file) or not (self.token or self.token_file or self.plugin)


class Certificate(NamedTuple):
    """A certificate's common name (or ""), its expiry in Unix time, and kubeadm's pin: the public key's SHA-256."""

    common_name: str
    not_after: int
    pin: str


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
            plugin=_plugin(user, cluster, path),
        )
    except ValueError as error:
        raise Refused(f"{path} {error}. {FIX}") from None


def _plugin(user: dict[str, Any], cluster: dict[str, Any], path: str) -> CredentialPlugin | None:
    entry = user.get("exec")
    if entry is None or any(map(user.get, ("client-certificate", "client-certificate-data", "token", "tokenFile"))):
        return None
    if not isinstance(entry, dict):
        raise ValueError("has an exec that is not a mapping")
    command = _text(entry, "command", required=True)
    version = _text(entry, "apiVersion", required=True)
    arguments = entry.get("args") or []
    pairs = entry.get("env") or []
    if not (isinstance(arguments, list) and all(isinstance(word, str) for word in arguments)):
        raise ValueError("has exec args that are not a list of strings")
    if not (isinstance(pairs, list) and all(isinstance(pair, dict) for pair in pairs)):
        raise ValueError("has an exec env that is not a list of names and values")
    spec: dict[str, Any] = {"interactive": False}
    if entry.get("provideClusterInfo") is True:
        spec["cluster"] = {key: cluster[key] for key in CLUSTER_INFO if key in cluster}
    variables = {_text(pair, "name", required=True): _text(pair, "value") for pair in pairs}
    variables["KUBERNETES_EXEC_INFO"] = json.dumps({"kind": "ExecCredential", "apiVersion": version, "spec": spec})
    program = posixpath.join(posixpath.dirname(path), command) if "/" in command else command
    return CredentialPlugin((program, *arguments), variables, version)


def _load(text: str, path: str) -> dict[str, Any]:
    try:
        config = parse_json_or_yaml(text, path)
    except (ValueError, RecursionError):
        raise ValueError("is not valid JSON") from None
    except Refused as error:
        if not is_utf8(text):
            raise ValueError("is not valid UTF-8") from None
        line = error.message.removeprefix(f"{path} ").partition(": ")[0]
        raise ValueError(
            f"{line} is invalid or unsupported YAML (anchors, tags and multi-line values are not supported)"
        ) from None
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


# A minimal X.509 (RFC 5280) reader, because the standard library has no public one.


def parse_pem(pem: str) -> tuple[Certificate, ...]:
    """Return the certificates in a PEM text, in order. Raises ValueError if one is damaged."""

    return tuple(
        parse_certificate(b64decode("".join(block.split()), validate=True)) for block in PEM_CERTIFICATE.findall(pem)
    )


def parse_certificate(der: bytes) -> Certificate:
    """Parse one DER certificate. Raises ValueError if it is invalid."""

    try:
        signed = _elements(_elements(_single_element(der, SEQUENCE))[0][1])
        if signed[0][0] == VERSION_TAG:
            signed = signed[1:]
        _serial, _algorithm, _issuer, validity, subject, key = signed[:6]
        end = _elements(validity[1])[1]
        return Certificate(_common_name(subject[1]), _unix_time(*end[:2]), sha256(key[2]).hexdigest())
    except (IndexError, ValueError) as error:
        raise ValueError(f"invalid certificate: {error}") from None


def _single_element(data: bytes, tag: int) -> bytes:
    elements = _elements(data)
    if len(elements) != 1 or elements[0][0] != tag:
        raise ValueError("not a DER sequence")
    return elements[0][1]


def _elements(data: bytes) -> list[DerElement]:
    """Split DER into its consecutive elements."""
    elements: list[DerElement] = []
    offset = 0
    while offset < len(data):
        begin = offset + 2
        size = data[offset + 1]
        if size & 0x80:  # long form: the low bits give the size of the length
            begin += size & 0x7F
            size = int.from_bytes(data[offset + 2 : begin], "big")
        end = begin + size
        if end > len(data):
            raise ValueError("truncated data")
        elements.append((data[offset], data[begin:end], data[offset:end]))
        offset = end
    return elements


def _common_name(subject: bytes) -> str:
    """Return the last common name in a subject, which is a sequence of sets of (type, value) pairs."""
    name = ""
    for _tag, pairs, _whole in _elements(subject):
        for _inner, pair, _all in _elements(pairs):
            if pair.startswith(COMMON_NAME):
                name = _elements(pair)[1][1].decode("utf-8", "replace")
    return name


def _unix_time(tag: int, text: bytes) -> int:
    """Convert a GeneralizedTime, or a UTCTime with its years 1950 to 2049."""

    digits = text.decode("ascii").rstrip("Z")
    if tag == UTC_TIME:
        digits = ("19" if digits >= "5" else "20") + digits
    year, month, day, hour, minute, second = (int(digits[offset:end]) for offset, end in TIME_FIELDS)
    return int(datetime(year, month, day, hour, minute, second, tzinfo=timezone.utc).timestamp())
