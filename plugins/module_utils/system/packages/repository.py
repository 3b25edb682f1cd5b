# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The `repository` setting, which every unit that installs a vendor's packages spells the same way."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.settings import Field, coerce_items, match_choice, strict, without_nulls
from ...errors import Refused
from ...formats.coercion import _from_json, to_bool, to_text
from ...formats.openpgp import BEGIN, armour, read_keys

VENDOR = "vendor"
# No character that has a meaning in a source file: white space, quotes, brackets in a path, `#`, `,` or `$`.
PATH = r"(?:/[\w.~%+:=-]*)*"
SERVER = r"(?:[\w.-]+|\[[0-9A-Fa-f:.]+\])(?::[0-9]{1,5})?"
URL = re.compile(rf"https?://{SERVER}{PATH}|file://(?=/.){PATH}", re.ASCII)
KEY_URL = re.compile(rf"https://{SERVER}{PATH}", re.ASCII)
FINGERPRINT = re.compile(r"[0-9A-F]{40}|[0-9A-F]{64}")
NAME = re.compile(r"\w[\w.+-]*(?:/\w[\w.+-]*)*", re.ASCII)  # of an apt suite or component
KEYS = (
    *(Field(name, name, (str,)) for name in ("url", "key", "fingerprint", "suite")),
    Field("components", "components", (list,)),
)
# The vendors' guides write a flat apt repository's suite as /, and apt takes ./ for another repository. The vendors'
# servers resolve it, but a mirror in an object store may not, so a mirror gets it only on request.
OWN_SUITE = "./"


class Repository(NamedTuple):
    """A repository and the key that signs it. In a setting, an empty `url` selects the vendor's.

    `key` is a URL or an armoured key. Without `suite`, an apt repository is flat. `signs_metadata` marks a vendor's
    rpm repository that signs its metadata instead of every package.
    """

    url: str = ""
    key: str = ""
    fingerprint: str = ""
    suite: str = ""
    components: tuple[str, ...] = ()
    signs_metadata: bool = False

    def completed_by(self, vendor: Repository) -> Repository:
        """Return the repository with the vendor's values for those that the setting leaves out."""
        if self.url:
            return self
        key = self.key or vendor.key
        return vendor._replace(key=key, fingerprint=self.fingerprint or vendor.fingerprint, suite=OWN_SUITE)


def _coerce(value: Any) -> Any:
    """True is the vendor's repository. False and "none" are the same as no setting."""
    value = _from_json(value)
    if isinstance(value, Mapping):
        return {name: _coerce_entry(name, item) for name, item in without_nulls(value).items()}
    if match_choice(value, ("none",)) == "none":
        return None
    flag = to_bool(value)
    if flag is True:
        return VENDOR
    if flag is False:
        return None
    return match_choice(value, (VENDOR,))


def _coerce_entry(name: str, value: Any) -> Any:
    if name == "components":
        return coerce_items(to_text, value)
    return to_text(value)


FIELD = Field("repository", "repository", (str, dict), coerce=_coerce)


def check_repository(unit: str, wire: Mapping[str, Any]) -> Repository | None:
    """Return the repository in a unit's wire settings, or None if they have none. Raises Refused."""
    given = wire.get(FIELD.wire)
    if given is None:
        return None
    if given == VENDOR:
        return Repository()
    if not (isinstance(given, dict) and given):
        raise Refused(f"{unit}: Invalid repository: use {VENDOR}, or a mapping with url, key and fingerprint.")
    strict(unit, (FIELD._replace(fields=KEYS),), {FIELD.wire: given})
    repository = Repository(**given)._replace(
        fingerprint=plain_fingerprint(given.get("fingerprint", "")), components=tuple(given.get("components", ()))
    )
    problem = _url_or_key_problem(repository, given) or _suite_problem(repository)
    if problem:
        raise Refused(f"{unit}: {problem}")
    if repository.key.startswith(BEGIN):
        pinned_key(unit, repository.key, repository)
    return repository


def _url_or_key_problem(repository: Repository, given: Mapping[str, Any]) -> str:
    """Return the first error, or "". URLs are not quoted, because a wrong one may hold a secret."""
    url = repository.url
    key = repository.key
    if re.search(r"[@?]", url if key.startswith(BEGIN) else url + key):
        return (
            "The repository's url and key must not contain a login or a query, because every account can read source "
            "files. Give the key inline, and put the login in /etc/apt/auth.conf.d or in a .repo file of your own."
        )
    if "url" in given and not URL.fullmatch(url):
        return "Invalid repository.url: use an https://, http:// or file:/// URL without variables or white space."
    if ("key" in given or url) and not (key.startswith(BEGIN) or KEY_URL.fullmatch(key)):
        return "repository.key must be the https:// URL or the text of an ASCII-armoured OpenPGP public key."
    if not FINGERPRINT.fullmatch(repository.fingerprint):
        return "repository.fingerprint must be the key's full fingerprint, as gpg --show-keys prints it, not a key ID."
    return ""


def _suite_problem(repository: Repository) -> str:
    """Return the first error in an apt repository's suite and components, or ""."""
    if not (repository.suite or repository.components):
        return ""
    if repository.url and repository.suite == OWN_SUITE and not repository.components:
        return ""
    if not (repository.url and repository.suite and repository.components):
        return "repository.suite and repository.components must be set together, and with repository.url."
    names: tuple[Any, ...] = (repository.suite, *repository.components)
    for name in names:
        if not (isinstance(name, str) and NAME.fullmatch(name)):
            return f"Invalid repository suite or component {name!r}: use a name such as stable or main."
    return ""


def plain_fingerprint(text: str) -> str:
    """Return a fingerprint in upper case, without spaces or the prefix 0x."""
    return "".join(text.split()).upper().removeprefix("0X")


def keys_in(unit: str, text: str, origin: str) -> dict[str, bytes]:
    """Return the keys in a text by fingerprint. `origin` is the text itself or its URL. Raises Refused."""
    try:
        return read_keys(text)
    except ValueError as error:
        if origin.startswith(BEGIN):
            raise Refused(f"{unit}: repository.key {error}. Copy the whole public key.") from None
        raise Refused(
            f"{unit}: {origin} did not return an ASCII-armoured OpenPGP public key: the response {error}. Check "
            "whether a proxy or login page answered instead."
        ) from None


def pinned_key(unit: str, text: str, repository: Repository) -> str:
    """Return only the key that has the repository's fingerprint, armoured. Raises Refused if the text lacks it."""
    keys = keys_in(unit, text, repository.key)
    if repository.fingerprint not in keys:
        origin = "repository.key" if repository.key.startswith(BEGIN) else repository.key
        raise Refused(
            f"{unit}: {origin} has the fingerprint {' and '.join(list(keys)[:5])}, but {repository.fingerprint} is "
            "expected. Confirm the fingerprint with the repository's owner before you change repository.fingerprint."
        )
    return armour(keys[repository.fingerprint])
