# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Download a source's signing key, and renew it once it has expired. A renewal never adds a fingerprint."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import PlanBuilder
from ...engine.step import Step, run, write
from ...errors import Refused, StepFailed
from ...formats.openpgp import BEGIN, armour, read_keys, signing_expiries
from . import dnf
from .backends import backend_for
from .repository import Repository, keys_in
from .source_files import ManagedSource

KEY_TIMEOUT = 20.0  # seconds

Keys = Mapping[str, bytes]  # the packets, by fingerprint


class Renewal(NamedTuple):
    """The steps that replace an expired key, or the `problem` that keeps it expired. A valid key has neither."""

    steps: tuple[Step, ...] = ()
    problem: str = ""

    def plan(self, builder: PlanBuilder) -> bool:
        """Add the steps or a warning, and return whether the key changes."""
        builder.add(*self.steps)
        if self.problem:
            builder.warn(self.problem)
        return bool(self.steps)


def download_key(host: Host, unit: str, url: str, fix: str) -> str:
    """Return the body of a key's URL. Raises StepFailed, ending with the sentence `fix`."""
    try:
        answer = host.download(url, KEY_TIMEOUT)
    except StepFailed as error:
        raise StepFailed(f"{unit}: Cannot download the repository key. {error.message} {fix}") from None
    if answer.rc != 200:
        raise StepFailed(f"{unit}: {url} returned {answer.rc} {answer.err}. {fix}")
    return answer.out


def installed_keys(text: str, fingerprint: str = "") -> Keys:
    """Return the text's keys, or only the one with this fingerprint. A damaged text has none."""
    try:
        return {name: packets for name, packets in read_keys(text).items() if fingerprint in ("", name)}
    except ValueError:
        return {}


def probe_renewal(
    host: Host, source: ManagedSource, manager: str, repository: Repository, installed: Keys, *, eager: bool = False
) -> Renewal:
    """Fetch the installed keys again if none of them can sign any more.

    With `eager`, one expired subkey is enough. It may be retired for good, so that is too costly for every pass.
    """
    expiries = _expiries(installed)
    if not (expiries and repository.key):
        return Renewal()
    now = host.time()
    valid = sum(expiry > now for expiry in expiries)
    if valid == len(expiries) or (valid and not eager):
        return Renewal()
    try:
        fetched = _fetch_same_keys(host, source.unit, repository.key, installed)
    except (Refused, StepFailed) as error:
        cause = error.message.removeprefix(f"{source.unit}: ")
    else:
        if sum(expiry > now for expiry in _expiries(fetched)) > valid:
            return Renewal(_replace_steps(source, manager, repository, fetched))
        origin = "repository.key" if repository.key.startswith(BEGIN) else repository.key
        cause = (
            f"{origin} has no renewed key with the fingerprint {' or '.join(installed)}. Set repository.key and "
            f"repository.fingerprint to the owner's current key{source.key_hint}, and run converge."
        )
    if valid:
        return Renewal()
    day = time.strftime("%Y-%m-%d", time.gmtime(max(expiries)))
    return Renewal(problem=f"{source.unit}: The key of the {source.title} repository expired on {day}. {cause}")


def _expiries(keys: Keys) -> list[float]:
    return [expiry for packets in keys.values() for expiry in signing_expiries(packets)]


def _fetch_same_keys(host: Host, unit: str, origin: str, installed: Keys) -> Keys:
    """Return the origin's copy of each installed key that it has, and the others as they are."""
    text = origin if origin.startswith(BEGIN) else download_key(host, unit, origin, "The next run tries again.")
    offered = keys_in(unit, text, origin)
    return {fingerprint: offered.get(fingerprint, packets) for fingerprint, packets in installed.items()}


def _replace_steps(source: ManagedSource, manager: str, repository: Repository, keys: Keys) -> tuple[Step, ...]:
    """Return the steps that replace the key file and the package manager's own copies."""
    path = source.key_path(manager)
    update = write(path, armour(b"".join(keys.values())), f"Update {path} (the key had expired)")
    if manager == "apt":
        return (update._replace(barrier=True),)
    # Before version 6, rpm does not update a key that it has.
    names = [f"gpg-pubkey-{fingerprint[-8:].lower()}" for fingerprint in keys]
    steps = [
        run(("rpm", "-e", "--allmatches", *names), "Remove the expired key from rpm", ok=(0, 1)),
        update._replace(schedules=(source.follow_up,)),
        run(("rpm", "--import", path), f"Import {path} into rpm"),
    ]
    if repository.signs_metadata and manager != "zypper":
        delete = ("find", *dnf.CACHES, "-path", f"*/{source.id}-*/*", "-delete")
        steps.insert(0, run(delete, "Remove the expired key and its index from dnf's cache", ok=(0, 1)))
        steps.append(run(backend_for(manager).refresh_one(source.id), f"Import {path} into dnf", ok=(0, 1)))
    return (*steps[:-1], steps[-1]._replace(barrier=True, completes=(source.follow_up,)))
