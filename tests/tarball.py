# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the collection's tarball and install it, so that a test runs what a user gets."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.tools.paths import TOP


def install_tarball(folder: Path) -> dict[str, str]:
    """Install it below `folder`, and return the variables with which Ansible finds only that copy."""
    folder.mkdir(parents=True)
    (folder / "ansible.cfg").touch()
    variables = {"ANSIBLE_COLLECTIONS_PATH": str(folder), "ANSIBLE_CONFIG": str(folder / "ansible.cfg")}

    def galaxy(*words: str | Path) -> None:
        environment = {**variables, "ANSIBLE_HOME": str(folder / "home"), "LC_ALL": "C.UTF-8"}
        command = [sys.executable, "-m", "ansible", "galaxy", "collection", *words]
        subprocess.run(command, cwd=folder, env=environment, check=True, stdin=subprocess.DEVNULL, capture_output=True)

    galaxy("build", TOP)
    [tarball] = folder.glob("*.tar.gz")
    galaxy("install", "--offline", tarball)
    return variables
