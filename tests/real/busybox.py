# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A container image that needs no registry, for `ctr images import` and `docker load`."""

from __future__ import annotations

import hashlib
import io
import json
import platform
import tarfile

from tests.real.container import base_root

IMAGE = "localhost/busybox:1"


def archive(files):
    """Return a tar archive of executable files, from {name: bytes}."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def busybox_image():
    """Return the image's archive. By default it sleeps, and ends at once when told to."""
    layer = archive({"bin/sh": (base_root() / "usr/bin/busybox").read_bytes()})  # its shell has the other commands
    configuration = {
        "os": "linux",
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "config": {"Cmd": ["/bin/sh", "-c", "trap exit TERM; sleep 999999 & wait"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [IMAGE], "Layers": ["layer.tar"]}]
    documents = {"config.json": configuration, "manifest.json": manifest}
    return archive({"layer.tar": layer, **{name: json.dumps(value).encode() for name, value in documents.items()}})
