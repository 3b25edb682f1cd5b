# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give an in-memory host the real `containerd config dump`. Releases use this too, so it imports nothing of bcd."""

from __future__ import annotations

import subprocess
import tempfile
from pathlib import Path

FOLDERS = ("/etc/containerd/", "/private/")


def use_real_dump(host, binary):
    """Replace the host's containerd with the binary, which reads a copy of the host's files."""
    answer = host.programs["containerd"](host, ("containerd", "--version"))
    known = {}

    def containerd(_host, argv):
        files = tuple((path, file.text) for path, file in host.files.items() if path.startswith(FOLDERS))
        if (argv, files) not in known:
            known[argv, files] = type(answer)(*run(binary, argv[1:], files))
        return known[argv, files]

    host.programs["containerd"] = containerd


def run(binary, arguments, files):
    if arguments[0] != "-c":
        arguments = ("-c", "/etc/containerd/config.toml", *arguments)
    with tempfile.TemporaryDirectory() as root:
        for path, text in files:
            copy = Path(root + path)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text.replace("/etc/containerd/", f"{root}/etc/containerd/"))
        argv = [binary, "-c", root + arguments[1], *arguments[2:]]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout.replace(root, ""), done.stderr.replace(root, "")
