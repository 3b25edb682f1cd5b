# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remove secrets from results, messages and log entries.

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

# The placeholders of ansible-core 2.21 and older, for a whole value and for a part of one.
WHOLE = "VALUE_SPECIFIED_IN_NO_LOG_PARAMETER"
PART = "********"
# A message may quote a key with escaped or replaced line breaks, and cut it off before its last line.
PRIVATE_KEY = re.compile(
    r"-----BEGIN ([A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?)-----(?:.*?-----END \1-----|[\w+/=\s\\?]*)", re.DOTALL
)
URL_LOGIN = re.compile(r"((?:https?|socks5h?)://)[^/?#:\s'\"]*(?::[^/\s'\"]*)?@")
# Only after the word "token", because a host name can have the same form.
BOOTSTRAP_TOKEN = re.compile(r"(?:token|Token|TOKEN)\w*\W{1,12}([a-z0-9]{6}\.[a-z0-9]{16})\b")
# The arguments of dracut, installers and systemd. The first group stays, and the last is the secret.
BOOT_LOGINS = (
    re.compile(r"(=(?:iscsi:|cifs://)[^\s:@]*:)(?P<bare>\S{1,1024})(?=@)"),
    re.compile(
        r"((?:(?:iscsi_(?:in_)?|vnc|\.)password|\.authkey|\.token|cifspass|rootpw|set_credential(?:_binary)?)=)"
        r"""(?P<bare>\\?"[^"\n]+"|\S*[^\s"'])"""
    ),
)

URL = re.compile(
    r"""(?P<scheme>\b[a-z][a-z0-9+]*://)(?P<login>\S*@)?(?P<host>[\w.:\[\]-]*)(?P<path>(?:\S*[^\s'"\\\]),.:])?)"""
)
VENDOR_HOSTS = ("developer.download.nvidia.com", "nvidia.github.io", "pkgs.k8s.io")
PACKAGE_FILE = r"/((In)?Release|Packages|repomd\.xml|[^/]+\.(deb|rpm))$"
APT_INDEX = r"(/lists/(?:partial/)?[^\s_/]*_)\S+"  # apt names an index after its URL


def shorten_urls(output: str) -> str:
    """Reduce each URL in a program's output to its server and package file. The rest may be a repository's token."""

    def shorten(url: re.Match[str]) -> str:
        path = url["path"].partition("?")[0]
        if url["host"] not in (*VENDOR_HOSTS, "") and path.strip("/"):
            file = re.search(PACKAGE_FILE, path)
            path = f"/...{file[0]}" if file else "/..."
        login = "***@" if url["login"] else ""
        return f"{url['scheme']}{login}{url['host']}{path}"

    return re.sub(APT_INDEX, r"\1...", URL.sub(shorten, output))


def redact(value: Any, secrets: Iterable[str] = ()) -> Any:
    """Return a JSON-like value without the given secrets and without anything that has the form of a secret."""
    text = repr(value)
    hidden = {*secrets, *BOOTSTRAP_TOKEN.findall(text)} - {""}
    if not (hidden or "PRIVATE KEY" in text or any(it.search(text) for it in (URL_LOGIN, *BOOT_LOGINS))):
        return value
    return _redact(value, sorted(hidden, key=lambda secret: (-len(secret), secret)))


def _redact(value: Any, secrets: list[str]) -> Any:
    if isinstance(value, dict):
        return {key: _redact(item, secrets) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_redact(item, secrets) for item in value]
    if value is None or isinstance(value, bool):
        return value
    if not isinstance(value, str):
        return WHOLE if any(secret in str(value) for secret in secrets) else value
    if value in secrets:
        return WHOLE
    for secret in secrets:
        value = value.replace(secret, PART)
    if " " in value or "\n" in value:  # an argument by itself is a setting, which the controller may send back
        for login in BOOT_LOGINS:
            value = login.sub(rf"\1{PART}", value)
    return URL_LOGIN.sub(rf"\1{PART}@", PRIVATE_KEY.sub(PART, value))
