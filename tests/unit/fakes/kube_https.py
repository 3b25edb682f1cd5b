# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The HTTPS requests of an in-memory worker: in process if they are ordinary, and otherwise with the real client."""

from __future__ import annotations

import tempfile
from http import HTTPStatus

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import https
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.cluster import in_process

PATIENCE = 2.0  # the longest timeout, in seconds
ORDINARY_OPTIONS = {"method", "body", "content_type"}


def request(url: str, timeout: float, ca: str, pair: str | None, options: dict[str, str]) -> Answer:
    """Like `Host.get`. `pair` is the text of the client's certificate and key files, if it names any."""
    timeout = min(timeout, PATIENCE)
    if pair is None:
        return https.get(url, timeout, ca, **options)
    if pair and (answer := _in_process(url, ca, pair, options)):
        return answer
    with tempfile.NamedTemporaryFile("w", suffix=".pem") as file:
        file.write(pair)
        file.flush()
        return https.get(url, timeout, ca, file.name, **options)


def _in_process(url: str, ca: str, pair: str, options: dict[str, str]) -> Answer | None:
    if not url.startswith("https://") or any(options[name] for name in options.keys() - ORDINARY_OPTIONS):
        return None
    endpoint, _slash, path = url.removeprefix("https://").partition("/")
    headers = {"User-Agent": https.USER_AGENT, "Content-Type": options.get("content_type", "")}
    sent = in_process.Request(options.get("method", "GET"), f"/{path}", headers, options.get("body", "").encode())
    response = in_process.call(endpoint, ca, pair, sent)
    if response is None:
        return None
    return Answer(response.code, response.text, HTTPStatus(response.code).phrase)
