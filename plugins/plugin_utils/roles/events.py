# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Post a host's hold events from the controller. No message quotes the URL or a header, as both can hold a token."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError, URLError

from ansible.module_utils.common.validation import check_type_dict, check_type_list
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.module_utils.urls import open_url

from ..variables import UNSET, InvalidVariable, Variables, is_empty

HEADERS = "bcd_devices_events_headers"
CA_PATH = "bcd_devices_events_ca_path"
TIMEOUT = 30
# The module_defaults of ansible.builtin.uri that apply, with their types.
URI_OPTIONS: dict[str, Any] = {
    **dict.fromkeys(("ca_path", "client_cert", "client_key"), os.path.expanduser),
    **dict.fromkeys(("force_basic_auth", "use_netrc", "use_proxy", "validate_certs"), boolean),
    **dict.fromkeys(("http_agent", "url_password", "url_username"), str),
    "ciphers": check_type_list,
    "timeout": int,
}
ALIASES = {"user": "url_username", "password": "url_password"}


def post_events(
    events: Sequence[Mapping[str, Any]],
    url: str,
    host: Variables,
    defaults: Mapping[str, Any],
    environment: Mapping[str, Any],
) -> tuple[list[str], list[str]]:
    """Return the IDs of the events that the endpoint accepted, and a warning if there are others."""
    headers = host.get_parsed(HEADERS)
    ca_path = host.get(CA_PATH)
    try:
        headers = {} if headers is UNSET or is_empty(headers) else check_type_dict(headers)
    except TypeError:
        raise InvalidVariable(f"Invalid {HEADERS}: use a mapping of header names to values.") from None
    given = {"http_agent": "ansible-httpget", **{ALIASES.get(name, name): value for name, value in defaults.items()}}
    if ca_path is not UNSET:
        given["ca_path"] = ca_path
    options = {name: convert(given[name]) for name, convert in URI_OPTIONS.items() if not is_empty(given.get(name))}
    options["headers"] = {"Content-Type": "application/json", **{name: str(value) for name, value in headers.items()}}
    options = {"method": "POST", "follow_redirects": "none", "timeout": TIMEOUT, **options}
    sent = [event["id"] for event in events]
    try:
        with _environment(environment), open_url(str(url), json.dumps(events), **options) as response:
            accepted = _accepted(sent, response.read())
            cause = ""
    except (OSError, HTTPException, ValueError) as error:
        accepted = []
        cause = f" ({_describe(error)})"
    warning = (
        f"{host.values['inventory_hostname']}: {len(sent) - len(accepted)} of {len(sent)} events were not "
        f"accepted{cause}. The next pass sends them again."
    )
    return accepted, [warning] if accepted != sent else []


@contextmanager
def _environment(variables: Mapping[str, Any]) -> Iterator[None]:
    """urllib and OpenSSL take their proxies and CA files only from the environment of the process."""
    before = dict(os.environ)
    os.environ.update({name: str(value) for name, value in variables.items()})
    try:
        yield
    finally:
        os.environ.clear()
        os.environ.update(before)


def _accepted(sent: list[str], body: bytes) -> list[str]:
    """A response that has no list `accepted` accepts every event."""
    try:
        listed = json.loads(body)["accepted"]
    except (KeyError, TypeError, ValueError):
        return sent
    return [event for event in sent if isinstance(listed, list) and event in listed]


def _describe(error: Exception) -> str:
    if isinstance(error, HTTPError):
        return f"HTTP status {error.code}"
    cause = error.reason if isinstance(error, URLError) else error
    return str(cause) if isinstance(cause, OSError) else f"invalid URL, header or response: {type(cause).__name__}"
