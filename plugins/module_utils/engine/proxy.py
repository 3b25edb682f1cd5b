# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The proxy variables that package managers and key downloads get. No other program or request does.

They come from the task's environment and from root's proxy file, which has one `name=value` a line. A proxy's URL may
hold a password, so no message quotes it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from urllib.parse import quote, unquote

from ..errors import StepFailed
from ..formats.redaction import MASK, mask
from ..installation import PROXY_CONFIG, TASK_SETS_PROXY
from .observations import Answer, File

URL_VARIABLES = ("http_proxy", "https_proxy")
VARIABLES = (*URL_VARIABLES, "no_proxy")
KEY_VARIABLES = ("https_proxy", "no_proxy")
DOWNLOADERS = frozenset(("apt-get", "dnf", "zypper"))
# Programs disagree on where a login with other characters ends, and would print part of it as a host name.
URL = re.compile(
    r"(?:https?|socks5h?)://(?:(?P<login>[\w.~%!$&()*+,;=:^{}|-]+)@)?(?:[\w.-]+|\[[0-9A-Fa-f:.]+\])(?::[0-9]{1,5})?/?",
    re.ASCII,
)
URL_FORMAT = "use http://host:port, with an optional user:password@ in which special characters are percent-encoded"


def proxy_variables(environment: Mapping[str, str], file: File | None, for_key: bool = False) -> dict[str, str]:
    """Return the variables under their lower-case names. Raises StepFailed.

    The environment overrides the file if the task sets a proxy variable. Otherwise it has only what the login set,
    which may not reach the host's mirrors: that serves only `for_key`, and only if the file has no proxy.
    """
    configured = _configured_variables(file)
    if TASK_SETS_PROXY not in environment and (not for_key or "https_proxy" in configured):
        environment = {}
    variables = {}
    for name in KEY_VARIABLES if for_key else VARIABLES:
        given = environment.get(name, environment.get(name.upper()))
        if given is None:
            variables[name] = _checked_value(name, configured.get(name, ""), PROXY_CONFIG)
            continue
        try:
            variables[name] = _checked_value(name, given, "the environment")
        except StepFailed:
            if for_key:
                raise
            variables[name] = proxy_variables({}, file).get(name, "")  # the value may be meant for another program
    return {name: value for name, value in variables.items() if value}


def _configured_variables(file: File | None) -> dict[str, str]:
    if file is None:
        return {}
    if not file.regular or file.uid != 0 or file.mode & 0o022:
        raise StepFailed(f"{PROXY_CONFIG} must be a regular file that only root can write. Run the enroll playbook.")
    return parse_proxy_file(file.text)


def _checked_value(name: str, value: str, source: str) -> str:
    """Return the value as programs need it. Raises StepFailed for an invalid URL."""
    value = value.strip()
    if not value or name not in URL_VARIABLES:
        return value
    url = _normalize_url(value)
    if not URL.fullmatch(url):
        raise StepFailed(f"Invalid {name} in {source}: {URL_FORMAT}.", retryable=False)
    return url


def with_scheme(url: str) -> str:
    """Return host:port as an http:// URL, as curl and urllib read it."""
    return url if re.match(r"\w+://", url) else f"http://{url}"


def _normalize_url(url: str) -> str:
    """Return the URL with a scheme, a percent-encoded login and no path. As in urllib, the last @ ends the login."""
    scheme, rest = with_scheme(url).split("://", 1)
    login, at, address = rest.rpartition("@")
    return f"{scheme.lower()}://{quote(login, safe='%:', errors='surrogateescape')}{at}{address.partition('/')[0]}"


def parse_proxy_file(text: str) -> dict[str, str]:
    """Return the variables in root's proxy file, ignoring all other lines."""
    return dict(re.findall(rf"^({'|'.join(VARIABLES)})=(.*)$", text, re.MULTILINE))


def without_logins(answer: Answer, variables: Mapping[str, str]) -> Answer:
    """Mask the proxies' logins in a program's output. A bare password is masked only where nothing is parsed."""
    out = answer.out
    err = answer.err
    for login in filter(None, (match["login"] for match in map(URL.fullmatch, variables.values()) if match)):
        for form in (login, unquote(login)):
            out, err = (text.replace(f"{form}@", f"{MASK}@") for text in (out, err))
            password = form.partition(":")[2]
            err = mask(err, [password])
            if answer.rc:
                out = mask(out, [password])
    return answer._replace(out=out, err=err)


def is_exempt(host: str, port: int, no_proxy: str) -> bool:
    """Return whether no_proxy lists the host, a domain above it, or `*`. An entry may name a port."""
    entries = {entry.lstrip(".").lower() for entry in re.findall(r"[^,\s]+", no_proxy)}
    return "*" in entries or any(
        f".{name}".endswith(f".{entry}") for entry in entries for name in (host, f"{host}:{port}")
    )
