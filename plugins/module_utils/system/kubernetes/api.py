# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make requests to the Kubernetes API server with the kubelet's credentials.

The credentials are read here, for each request, so that no probed state or step holds them.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from ...engine.host import Host
from ...engine.observations import Answer
from ...engine.root_config import only_root_can_write
from ...errors import Hung, StepFailed, TooLarge
from . import kubeconfig
from .model import KUBELET_CONF
from .node import PAGE_SIZE, TIMEOUT, first_page, load_json, objects_in, require_object

MAX_REQUESTS = 100  # for one list
MAX_LIST_SIZE = 256 * 1024 * 1024
MAX_MESSAGE_LENGTH = 300  # characters quoted from a server's error
PLUGIN_TIMEOUT = 30.0  # seconds
CHANGE_TIMEOUT = 30.0  # seconds; admission webhooks may take a while
CONTENT_TYPES = {
    "PATCH": "application/merge-patch+json",
    **dict.fromkeys(("POST", "PUT", "DELETE"), "application/json"),
}


def get(host: Host, url: str, path: str = KUBELET_CONF) -> Answer:
    """GET a URL with the settings in the kubeconfig at `path`."""
    return host.get(url, TIMEOUT, **read_access(host, path))


def send(host: Host, method: str, url: str, body: Mapping[str, Any], access: Mapping[str, str]) -> Answer:
    """Change an object, with the result of `read_access`."""
    return host.send(method, url, CHANGE_TIMEOUT, body=json.dumps(body), content_type=CONTENT_TYPES[method], **access)


def describe_status(answer: Answer) -> str:
    """Return the message of a response's Status object, or else its reason phrase."""
    try:
        return " ".join(str(load_json(answer.out)["message"]).split())[:MAX_MESSAGE_LENGTH] or answer.err
    except (ValueError, KeyError, TypeError):
        return answer.err


def describe_cause(answer: Answer) -> str:
    """Return the first cause in a response's Status object, which names a disruption budget, or else its message."""
    try:
        return " ".join(str(load_json(answer.out)["details"]["causes"][0]["message"]).split())[:MAX_MESSAGE_LENGTH]
    except (ValueError, LookupError, TypeError):
        return describe_status(answer)


def read_access(host: Host, path: str) -> dict[str, str]:
    """Return the options of a request, which include secrets. Raises BcdError."""
    text = host.read(path)
    if text is None:
        raise StepFailed(f"Cannot query the API server: {path} is missing.")
    config = kubeconfig.read(text, path)
    ca = config.ca or _read_named(host, config.ca_file)
    if config.ca_file and not ca:  # the host's trust store must not take its place
        raise StepFailed(f"The CA file {config.ca_file} in {path} is missing or empty. Restore it.")
    options = {
        "ca": ca,
        "server_name": config.server_name,
        "proxy": config.proxy,
        "certificate": config.certificate_file,
        "certificate_data": config.certificate,
        "key_data": config.key,
        "key": config.key_file if config.key_file != config.certificate_file else "",
        "token": _read_named(host, config.token_file).strip() or config.token,
        **(_run_plugin(host, config.plugin, path) if config.plugin else {}),
    }
    return {key: value for key, value in options.items() if value}


def _run_plugin(host: Host, plugin: kubeconfig.CredentialPlugin, path: str) -> dict[str, str]:
    """Return the token or certificate of a credential plugin. No error quotes its arguments or its output."""
    name = f"The credential plugin {plugin.argv[0]} in {path}"
    file = host.file(path)
    if file is None or not only_root_can_write(file):
        raise StepFailed(f"{name} is run only from a regular file that only root can write. Correct its permissions.")
    fix = "Run it as root to see its error."
    try:
        answer = host.ask_privately(plugin.argv, plugin.variables, PLUGIN_TIMEOUT)
    except Hung:
        raise StepFailed(f"{name} did not end within {PLUGIN_TIMEOUT:g} seconds. {fix}") from None
    if answer.rc:
        problem = "was not found" if answer.rc == 127 else f"exited with {answer.rc}"
        raise StepFailed(f"{name} {problem}. {fix}")
    try:
        result = load_json(answer.out)
        status = result["status"] if result["apiVersion"] == plugin.api_version else {}
        token, certificate, key = (status.get(it) or "" for it in ("token", "clientCertificateData", "clientKeyData"))
    except (ValueError, LookupError, TypeError, AttributeError):
        token = certificate = key = ""
    if not all(isinstance(value, str) for value in (token, certificate, key)) or not (token or (certificate and key)):
        raise StepFailed(f"{name} printed no ExecCredential of {plugin.api_version} with a token or certificate. {fix}")
    return {"token": token, "certificate_data": certificate, "key_data": key}


def _read_named(host: Host, path: str) -> str:
    return (host.read(path) or "") if path else ""


def list_items(host: Host, url: str, path: str = KUBELET_CONF) -> list[dict[str, Any]]:
    """Return every object of a collection, reading it in pages. Raises StepFailed rather than return a part."""
    items: list[dict[str, Any]] = []
    limit = PAGE_SIZE
    token = ""
    size = 0
    for _request in range(MAX_REQUESTS):
        try:
            answer = get(host, first_page(url, limit) + (f"&continue={quote(token, safe='')}" if token else ""), path)
        except TooLarge:
            if limit == 1:
                raise
            limit = max(limit // 4, 1)
            continue
        if answer.rc == 410 and token:  # the snapshot behind the token has expired
            items = []
            token = ""
            size = 0
            limit += 1  # a pass caches answers by URL, and the cached first page has the expired token
            continue
        if answer.rc != 200:
            raise StepFailed(f"{url} returned {answer.rc} {answer.err}. Check the API server's log.")
        try:
            page, token = _parse_page(answer.out)
        except ValueError as error:
            raise StepFailed(f"{url} did not return a list ({error}). Check the address of the API server.") from None
        items += page
        size += len(answer.out)
        if not token:
            return items
        if size > MAX_LIST_SIZE:
            break
    raise StepFailed(f"The list at {url} did not end within {MAX_REQUESTS} requests and {MAX_LIST_SIZE >> 20} MiB.")


def _parse_page(text: str) -> tuple[list[dict[str, Any]], str]:
    page = require_object(load_json(text), "it is not an object")
    if "items" not in page or not isinstance(page["items"] or [], list):
        raise ValueError("it has no list of items")
    token = require_object(page.get("metadata") or {}, "its metadata is not an object").get("continue")
    return objects_in(page["items"]), str(token or "")
