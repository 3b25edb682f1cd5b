# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the private key with which this node signs."""

from __future__ import annotations

from ..engine.host import Host
from ..engine.root_config import only_root_can_write, unsafe_parent
from ..errors import Refused
from ..formats.redaction import redact

PEM_MARKER = "PRIVATE KEY-----"  # part of every private key in PEM


def read_signing_key(host: Host, path: str) -> str:
    """Return the key's PEM text. Raises Refused if another account could read, write or replace the file."""
    if not path.startswith("/") or "/../" in f"{path}/":
        raise Refused(f"Invalid signing_key {redact(path)!r}: use the key's absolute path on the host.")
    file = host.file(path)
    if file is None:
        raise Refused(f"signing_key {path} does not exist. Put the node's private key there.")
    if not file.regular or not only_root_can_write(file):
        raise Refused(f"{path} must be a regular file root owns that no one else can write")
    if file.mode & 0o044:
        raise Refused(f"{path} is a private key that other accounts can read. Set its mode to 0600.")
    if directory := unsafe_parent(host, path):
        raise Refused(
            f"{directory} is not a directory only root can write, and it contains the signing key {path}. Make root "
            "its owner, and remove write permission for group and others."
        )
    if PEM_MARKER not in file.text:
        raise Refused(f"{path} is not a PEM private key. Put the node's private key there.")
    return file.text
