# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remove secrets from results, messages and log entries.

`mask` and `shorten_urls` clean a program's output where it is read, and `redact` a result where it leaves bcd.

Ansible masks only the values of no_log options, and since ansible-core 2.22 only in what it displays: registered
results, cached facts and saved reports would keep them. Users also paste secrets into options that expect a path or a
name, so private keys, bootstrap tokens and URL credentials are recognized by their form. So are the logins on a kernel
command line, which a note about a conflicting argument would show.

This is the last defence. A foreign file's content is limited by the allow-lists in foreign.py.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

MASK = "***"
MIN_MASKED_LENGTH = 6
NOT_SHOWN = "(not shown)"
# The placeholders of ansible-core 2.21 and older, for a whole value and for a part of one.
WHOLE = "VALUE_SPECIFIED_IN_NO_LOG_PARAMETER"
PART = "********"

# The patterns are compiled on first use, which spares a converged pass.
# A message may quote a key with escaped or replaced line breaks, and cut it off before its last line.
PRIVATE_KEY = r"(?s)-----BEGIN ([A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?)-----(?:.*?-----END \1-----|[\w+/=\s\\?]*)"
URL_LOGIN = r"((?:https?|socks5h?)://)[^/?#:\s'\"]*(?::[^/\s'\"]*)?@"
# Only after the word "token", because a host name can have the same form.
BOOTSTRAP_TOKEN = r"(?:token|Token|TOKEN)\w*\W{1,12}([a-z0-9]{6}\.[a-z0-9]{16})\b"
# The arguments of dracut, installers and systemd. The first group stays, and the last is the secret.
BOOT_LOGINS = (
    r"(=(?:iscsi:|cifs://)[^\s:@]*:)(?P<bare>\S{1,1024})(?=@)",
    (
        r"((?:(?:iscsi_(?:in_)?|vnc|\.)password|\.authkey|\.token|cifspass|rootpw|set_credential(?:_binary)?)=)"
        r"""(?P<bare>\\?"[^"\n]+"|\S*[^\s"'])"""
    ),
)

URL = r"""(?P<scheme>\b[a-z][a-z0-9+]*://)(?P<login>\S*@)?(?P<host>[\w.:\[\]-]*)(?P<path>(?:\S*[^\s'"\\\]),.:])?)"""
VENDOR_HOSTS = ("developer.download.nvidia.com", "nvidia.github.io", "pkgs.k8s.io")
PACKAGE_FILE = r"/((In)?Release|Packages|repomd\.xml|[^/]+\.(deb|rpm))$"
DNF_SOURCE_NAME = r"(created by dnf config-manager) from \S*"  # dnf cuts it off, even within a password
APT_INDEX = r"(/lists/(?:partial/)?[^\s_/]*_)\S+"  # apt names an index after its URL


def shorten_urls(output: str) -> str:
    """Reduce each URL in a program's output to its server and package file. The rest may be a repository's token."""

    def shorten(url: re.Match[str]) -> str:
        path = url["path"].partition("?")[0]
        if url["host"] not in (*VENDOR_HOSTS, "") and path.strip("/"):
            file = re.search(PACKAGE_FILE, path)
            path = f"/...{file[0]}" if file else "/..."
        login = f"{MASK}@" if url["login"] else ""
        return f"{url['scheme']}{login}{url['host']}{path}"

    output = re.sub(DNF_SOURCE_NAME, r"\1", output)
    return re.sub(APT_INDEX, r"\1...", re.sub(URL, shorten, output))


def strip_logins(text: str) -> str:
    """Remove the login from each URL in a text, and keep the rest of the URL. The last @ ends a login."""
    return re.sub(r"//[^/\s]*@", "//", text)


def is_assignment_line(line: str) -> bool:
    """Return whether a name precedes the line's first "=". In "TOKEN: c2VjcmV0==", a secret does."""
    return re.match(r"\s*(?:export\s+)?[^\s:=]+\s*=", line) is not None


def hide_value(line: Any) -> str:
    """Hide the value of a NAME=value line. A malformed line is hidden entirely, because it may still be a secret."""
    if isinstance(line, str) and is_assignment_line(line):
        return f"{line.partition('=')[0]}={NOT_SHOWN}"
    return NOT_SHOWN


def mask(text: str, secrets: Iterable[str]) -> str:
    """Return a program's output or a message without these values."""
    return _replace(text, maskable(secrets), MASK)


def maskable(secrets: Iterable[str]) -> list[str]:
    """Return the secrets that are too long to be ordinary words."""
    return [secret for secret in secrets if len(secret) >= MIN_MASKED_LENGTH]


def redact(value: Any, secrets: Iterable[str] = ()) -> Any:
    """Return a JSON-like value without the given secrets and without anything that has the form of a secret."""
    text = repr(value)
    hidden = {*secrets, *re.findall(BOOTSTRAP_TOKEN, text)} - {""}
    if not (hidden or "PRIVATE KEY" in text or any(re.search(login, text) for login in (URL_LOGIN, *BOOT_LOGINS))):
        return value
    return _redact(value, hidden)


def _redact(value: Any, secrets: set[str]) -> Any:
    if isinstance(value, dict):
        return {key: _redact(item, secrets) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_redact(item, secrets) for item in value]
    if isinstance(value, str):
        return _redact_text(value, secrets)
    if value is None or isinstance(value, bool):
        return value
    return WHOLE if any(secret in str(value) for secret in secrets) else value


def _redact_text(text: str, secrets: set[str]) -> str:
    if text in secrets:
        return WHOLE
    text = _replace(text, secrets, PART)
    if " " in text or "\n" in text:  # an argument by itself is a setting, which the controller may send back
        for login in BOOT_LOGINS:
            text = re.sub(login, rf"\1{PART}", text)
    return re.sub(URL_LOGIN, rf"\1{PART}@", re.sub(PRIVATE_KEY, PART, text))


def _replace(text: str, secrets: Iterable[str], placeholder: str) -> str:
    """Replace the longest secret first, because it may contain another."""
    for secret in sorted(secrets, key=lambda secret: (-len(secret), secret)):
        text = text.replace(secret, placeholder)
    return text
