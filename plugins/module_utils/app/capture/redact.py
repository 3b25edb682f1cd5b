# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take the secrets out of a tape, and leave each file in its format.

A secret is recognized by its form or by the name before it, and then removed everywhere, also where it stands alone.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any
from urllib.parse import unquote

from ...engine.secret import MIN_MASKED_LENGTH
from ...formats.redaction import BOOT_LOGINS
from ...health.kernel_log import KMSG
from ...nvidia.containers import relevant_mounts
from .tape import Tape

MASK = "REDACTED"  # a plain word in every format
NAME = (
    r"(?:(?i:token|secret|passw(?:or)?d|passphrase|\bpass|\bauth|authorization|(?:access|api|auth|secret)[_-]?key"
    r"|(?:root|bind|\b|_)(?:pw|psk))|[A-Z]_(?:KEY|PASS|PWD)|[a-z]Pass)"
)
VALUE = r"""(?:"(?P<double>(?:[^"\\\n]|\\.)+)"|'(?P<single>[^'\n]+)'|(?P<bare>[^\s\0"'{\[][^\s\0"',&]*))"""
STRING = re.compile(
    r"""(?P<quotes>"{3}|'{3})(?P<long>(?s:.*?))(?P=quotes)|"(?P<double>(?:[^"\\\n]|\\.)*)"|'(?P<single>[^'\n]*)'"""
)
# In TOML or JSON. It needs no closing bracket, because a message may quote only its start.
LIST = re.compile(rf"""({NAME}["']?[ \t]*[:=][ \t]*\[)((?:[\s,]|#.*|{STRING.pattern})*)""")
# A key in YAML whose value is on the following lines, a line of that value, and one of a block scalar.
BLOCK_KEY = re.compile(
    rf"""{NAME}["']?(?:\s+value)?[ \t]*:(?:[ \t]+[!&]\S*){{0,2}}"""
    r"(?P<scalar>[ \t]*[|>][-+\d]*)?(?:[ \t]+#.*)?[ \t\r]*\Z"
)
BLOCK_LINE = re.compile(r"""[ \t]*(?:- +)?(?!#|[^\s"']+:(?:\s|$))(?P<bare>[^\s-][^\r]*|-\S[^\r]*)\r?""")
ANY_LINE = re.compile(r"[ \t]*(?P<bare>\S[^\r]*)\r?")
# YAML's values without quotes. They may have spaces, and continue on the following lines.
KEY = rf"""^[ -]*(?:name: +)?["']?(?:\w[\w.-]*?)?{NAME}["']?(?:\s+value)?[ \t]*:[ \t]+"""
PLAIN_KEY = re.compile(rf"""{KEY}(?=[^\s"'{{\[])""")
PLAIN_LIST = re.compile(rf"""({NAME}[ \t]*:[ \t]*\[)([^\]\[{{#]*)(?=\])""")
PLAIN_ITEM = re.compile(rf"{STRING.pattern}|(?P<bare>[^\s,][^,\r\n]*)")
NO_LIST = r"""(?!\[(?:[ \t]*["']|[ \t]+#|[ \t]*\]?\r?$))"""
SECRETS = BOOT_LOGINS + tuple(
    map(
        re.compile,
        (
            r"(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----(?P<bare>.+?)-----END ",
            r"://[^\s/:]*:(?P<bare>[^\s/]+)@",  # a URL's password
            r"""://[^\s/:]*:(?!\d+/)(?P<bare>[^\s\0"',@]+)@""",  # one with a slash that should have been encoded
            rf"""(?s){NAME}["']?[ \t]*=[ \t]*(?P<quotes>"{{3}}|'{{3}})\n?(?P<bare>.+?)(?P=quotes)""",  # TOML's
            r"://(?P<bare>[^\s/:@]{16,})@",  # a token in the place of its user
            r"://[^\s?]+\?(?P<bare>[\w-]{32,})(?![\w=-])",  # SUSE's repositories have a token as their query
            r"[?&][\w-]*(?i:sig|signature)=(?P<bare>[^\s&\"']+)",
            r"\b(?:Bearer|Basic) (?P<bare>[\w.~+/=-]{16,})",
            r"(?m)^[ \t]*password(?:_pbkdf2)? +[^\s=:]+ +(?P<bare>\S+)",  # GRUB's
            r"key-data:[ \t]*[|>]?-?\n[ \t]+(?P<bare>[\w+/=]+(?:\n[ \t]+[\w+/=]+(?=\n|$))*)",  # on lines of its own
            r"\b[a-z0-9]{6}\.(?P<bare>[a-z0-9]{16})\b",  # a bootstrap token
            rf"""(?m)(?:^|")\w*{NAME}[ \t]*=[ \t]*{NO_LIST}(?P<bare>[^\s"'][^\n\0"]*)""",  # to a line's or string's end
            rf"""{NAME}["']?[ \t]*[:=][ \t]*(?!(?:null|true|false)\b|(?:[!&]\S*[ \t]+)?[|>][-+\d]*\s|#\s){VALUE}""",
            rf"--(?!-)[\w-]*{NAME}(?:\0|[ \t]+)(?!-){VALUE}",  # an option
            rf"""{NAME}["']?,?\s+["']?value["']?:[ \t]*(?![|>][-+\d]*\s){VALUE}""",  # a variable in a kubeconfig
            r"\bsecret,[^\0]*?\bdata=(?P<bare>[^,\0]+)",  # QEMU's
            rf"(?m){KEY}(?P<bare>{MASK}(?!,\s*$)(?:[ \t]+[^\s#|>]|\S)[^\r\n]*)",  # the rest of a plain value
            rf"""(?m){KEY}(?:"(?P<double>(?:[^"\\]|\\[\s\S])+)"|'(?P<single>(?:[^']|'')+)')""",  # even over lines
        ),
    )
)
BASE64 = re.compile(r"[A-Za-z0-9+/]{40,}={0,2}")  # a kubeconfig's key, or the body of a signed spec
WORKLOAD_FIELDS = ("env", "args", "command", "annotations")  # of a pod


def redact(tape: Tape, spec: Any, credentials: Iterable[str]) -> tuple[Tape, Any]:
    """Return the tape and the spec without secrets."""
    entries = [
        (query, _relevant(query, answer)) for query, answer in ((json.loads(key), it) for key, it in tape.items())
    ]
    secrets = set(credentials)
    for query, answer in entries:
        if query[0] in ("read", "file") and query[1].endswith("token") and isinstance(answer, (str, list, tuple)):
            secrets.add((answer if isinstance(answer, str) else answer[0]).strip())
    _map_strings([entries, json.dumps(spec)], lambda text: _mask_recognized(text, secrets))
    known = sorted((it for it in {*secrets, *map(unquote, secrets)} if len(it) >= MIN_MASKED_LENGTH), key=len)

    def mask(text: str) -> str:
        for secret in reversed(known):
            text = text.replace(secret, MASK)
        return _mask_recognized(text, set())

    masked = {json.dumps(query): answer for query, answer in _map_strings(entries, mask)}
    return masked, _map_strings(spec, mask)


def as_redacted(query: Any) -> Any:
    """Return a query as a redacted tape has it. One of bcd's own constants may look like a secret."""
    return _map_strings(query, lambda text: _mask_recognized(text, set()))


def _relevant(query: list[Any], answer: Any) -> Any:
    """Drop what bcd never looks at from the answers that hold other people's data."""
    if query[0] == "get" and not isinstance(answer, dict):
        with suppress(ValueError):
            return (answer[0], json.dumps(json.loads(answer[1], object_hook=_without_workload)), answer[2])
    if query[0] != "read" or not isinstance(answer, str):
        return answer
    if query[1] == KMSG:  # the first record tells whether earlier ones were overwritten
        start = re.match(r"[^;\n]*", answer)
        return f"{start[0] if start else ''};\n" + "".join(
            re.findall(r"(?m)^[^;\n]*;(?:NVRM|nvidia|S?Xid).*\n", answer)
        )
    if re.fullmatch(r"/proc/\d+/mountinfo", query[1]):
        return relevant_mounts(answer)
    if re.fullmatch(r"/proc/\d+/environ", query[1]):
        return "".join(f"{it}\0" for it in answer.split("\0") if it.startswith("SLURM_CONF"))
    return answer


def _without_workload(fields: dict[str, Any]) -> dict[str, Any]:
    kept = {key: value for key, value in fields.items() if key not in WORKLOAD_FIELDS}
    annotations = fields.get("annotations")
    return {**kept, "annotations": dict.fromkeys(annotations, "")} if isinstance(annotations, dict) else kept


def _mask_recognized(text: str, found: set[str]) -> str:
    """Mask the secrets that the text itself gives away, and add them to `found`."""

    def mask_value(match: re.Match[str]) -> str:
        group = match.lastgroup or 0
        found.add(match[group].strip())
        return f"{match.string[match.start() : match.start(group)]}{MASK}{match.string[match.end(group) : match.end()]}"

    def mask_encoded(match: re.Match[str]) -> str:
        with suppress(ValueError):
            decoded = base64.b64decode(match[0]).decode("latin-1")
            if (masked := _mask_recognized(decoded, found)) != decoded:
                return base64.b64encode(masked.encode("latin-1")).decode()
        return match[0]

    text = _mask_blocks(text, mask_value)
    text = LIST.sub(lambda match: match[1] + STRING.sub(mask_value, match[2]), text)
    text = PLAIN_LIST.sub(lambda match: match[1] + PLAIN_ITEM.sub(mask_value, match[2]), text)
    for pattern in SECRETS:
        text = pattern.sub(mask_value, text)
    return BASE64.sub(mask_encoded, text)


def _mask_blocks(text: str, mask: Callable[[re.Match[str]], str]) -> str:
    """Mask the items of a YAML list, or the lines of a scalar, below a secret's name."""
    lines, depth, pattern = text.split("\n"), -1, BLOCK_LINE
    for number, line in enumerate(lines):
        indent = len(line) - len(line.lstrip(" -"))
        if depth >= 0 and (indent > depth or not line.strip()) and (match := pattern.fullmatch(line)):
            lines[number], pattern = mask(match), ANY_LINE if match["bare"][0] in "|>" else pattern
        elif key := BLOCK_KEY.search("\n".join(lines[max(number - 1, 0) : number + 1])):  # `value:` has its name above
            depth, pattern = indent, ANY_LINE if key["scalar"] else BLOCK_LINE
        elif PLAIN_KEY.match(line):
            depth, pattern = indent, BLOCK_LINE
        elif line.strip() and not line.lstrip().startswith("#"):
            depth = -1
    return "\n".join(lines)


def _map_strings(value: Any, change: Callable[[str], str]) -> Any:
    if isinstance(value, dict):
        return {key: _map_strings(item, change) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_map_strings(item, change) for item in value]
    return change(value) if isinstance(value, str) else value
