# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reduce a tape to what may leave the host: bcd's settings and state, and the foreign fields that rules.py allows."""

from __future__ import annotations

import json
import re
from base64 import b64decode, b64encode
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from ...engine.state_files import ACCEPTED_INPUT, APPLIED
from ...engine.state_format import JOIN_TOKEN, STATE
from ...formats import redaction
from ...formats.foreign import SECRET_NAME, is_managed
from ...installation import CONFIG, PROXY_CONFIG
from ...nvidia.claims import ENV_FILES
from ...nvidia.signed_modules import DKMS_CERTIFICATE, UBUNTU_CERTIFICATE
from ...system.kubernetes.model import JOIN_FILE
from . import command_lines, documents, lines, rules
from .placeholders import MASK, WORD, Placeholders
from .tape import Tape

METADATA = ("names", "exists", "link", "links_in", "size", "modified", "which", "uid", "boot_id", "time")
ASSIGNMENT = re.compile(r"""(?<![\w.-])(?!Environment=)([\w.-]+)(=["']?| = )(?!=)([^\s"']+)""")
SETTINGS_FILES = (APPLIED.path, ACCEPTED_INPUT.path, "/etc/machine-id")


def redact(tape: Tape, spec: Any, credentials: Iterable[str]) -> tuple[Tape, Any]:
    """Return the tape with reduced answers, and the spec without secrets. The queries may still quote foreign files."""
    hidden = Placeholders()
    entries = {key: json.loads(key) for key in tape}
    spec = _own_value(spec, hidden)
    hidden.settings.update(WORD.findall(json.dumps(spec)))
    for key, query in entries.items():
        answer = tape[key]
        if query[0] == "read" and query[1] in SETTINGS_FILES and isinstance(answer, str):
            hidden.settings.update(WORD.findall(_file(query[1], answer, hidden)))
        elif query == ["names", "/lib/modules"] and not isinstance(answer, dict):
            hidden.releases = tuple(answer)
    reduced = {key: _answer(query, tape[key], hidden) for key, query in entries.items()}
    reduced, spec = redaction.redact([reduced, spec], redaction.maskable(credentials))
    return reduced, spec


def _answer(query: list[Any], answer: Any, hidden: Placeholders) -> Any:
    kind = query[0]
    if answer is None or isinstance(answer, dict) or kind in METADATA:  # a mapping is one of bcd's errors
        return answer
    if kind == "read":
        return _file(query[1], answer, hidden)
    if kind == "file":
        return [_file(query[1], answer[0], hidden), *answer[1:]]
    if kind in ("ask", "answer"):
        out, err = rules.reduce_output(query[1], answer[1], answer[2], hidden)
        return [answer[0], out, err if answer[0] else ""]
    if kind == "ask_privately":
        return [answer[0], documents.with_fields(documents.EXEC_CREDENTIAL)(answer[1], hidden), ""]
    if kind == "get":
        return [answer[0], rules.reduce_response(answer[1], hidden), answer[2]]
    is_call = kind == "unary" and query[2].startswith(rules.CALLS)
    is_pci = kind == "read_at" and query[1].startswith("/sys/bus/pci/")
    is_certificate = kind == "read_at" and query[1] in (DKMS_CERTIFICATE, UBUNTU_CERTIFICATE)
    is_public = is_certificate and b"PRIVATE KEY" not in bytes(answer)
    return answer if is_call or is_pci or is_public else type(answer)()


def _file(path: str, text: str, hidden: Placeholders) -> str:
    if path == PROXY_CONFIG:
        return redaction.shorten_urls(lines.matching(r"^https?_proxy=\w+://.*|^no_proxy=.*")(text, hidden))
    if path in (JOIN_TOKEN, JOIN_FILE) or (path.startswith("/etc/bcd/") and path != CONFIG):
        return text and MASK
    if path.startswith(f"{ENV_FILES}/"):
        return "".join(f"{documents.variable(line, hidden)}\n" for line in text.split("\n") if line)
    if path.startswith(("/proc/sys/", "/sys/module/")) and SECRET_NAME.search(path.replace("/", ".")):
        return f"{hidden.hide(text.strip())}\n"
    if not (is_managed(path, text) or path.startswith(f"{STATE}/")):
        return rules.reduce_file(path, text, hidden)
    if text.startswith("{") or ".json" in path:
        return _own_json(text, hidden)
    return text if path.endswith(".py") else _without_named_secrets(text, hidden)


def _without_named_secrets(text: str, hidden: Placeholders) -> str:
    """A replay needs bcd's own settings, so only their names can tell which are secret."""

    def hide(match: re.Match[str]) -> str:
        name, sign, value = match.groups()
        return f"{name}{sign}{hidden.hide(value)}" if SECRET_NAME.search(name) else match[0]

    return ASSIGNMENT.sub(hide, text)


def _own_json(text: str, hidden: Placeholders) -> str:
    try:
        value = json.loads(text)
    except (ValueError, RecursionError):
        return text and MASK
    reduced = _own_value(value, hidden)
    return text if reduced == value else documents.render_like(text, reduced)


def _own_value(value: Any, hidden: Placeholders, key: str = "") -> Any:
    """Reduce the parts of bcd's input and state that come from others: holds' variables, copies and quoted errors."""
    if isinstance(value, (list, tuple)):
        return [_own_value(item, hidden, key) for item in value]
    if key.lower() == "env" and value:
        return documents.variable(value, hidden) if isinstance(value, str) else MASK
    if key == "secrets":
        return None
    if isinstance(value, str):
        return _own_text(value, hidden, key)
    if not isinstance(value, dict):
        return value
    if key.startswith("/") and isinstance(value.get("text"), str):  # a backup
        return {**value, "text": _file(key, value["text"], hidden)}
    return {name: _own_value(item, hidden, name) for name, item in value.items()}


def _own_text(text: str, hidden: Placeholders, key: str) -> str:
    if key == "created":
        return command_lines.boot_text(text, hidden)
    if "." in key and SECRET_NAME.search(key):  # a sysctl
        return hidden.hide(text)
    if key == "fstab":
        return lines.fstab(text, hidden)
    if text.lstrip().startswith(("{", "[{")):
        return _own_json(text, hidden)
    if text.startswith(("ey", "ew")):  # JSON in base64, such as the body of a signed spec
        with suppress(ValueError):
            return b64encode(_own_json(b64decode(text, validate=True).decode(), hidden).encode()).decode()
    return redaction.shorten_urls(text) if " exited with " in text else _without_named_secrets(text, hidden)
