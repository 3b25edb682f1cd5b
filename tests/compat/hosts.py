# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Prepare and inspect the simulated hosts of the compatibility tests."""

from __future__ import annotations

import hashlib
import json
import os
import re
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

# The UUIDs of the first two GPUs of every simulated host.
GPU0, GPU1 = "GPU-00000000-0000-4000-8000-000000000000", "GPU-00000001-0000-4000-8000-000000000001"
# The simulator's files, volatile files and bcd's state files. A later version may rewrite its state files.
NOT_CONFIGURATION = re.compile(
    r"/(\.sim|proc|dev|tmp|root|home|var/log|var/tmp|(etc|run|var/lib)/sim|(run|var/cache|var/lib)/bcd-hostconfig"
    r"|run/systemd/systemd-units-load)$"
)
# These have bcd's own code or name its release, so a later release may replace them.
NAMES_RELEASE = {"/etc/systemd/system/bcd-holds.service", "/etc/nvidia-container-toolkit/bcd-cdi-watch.sh"}
# This interpreter has the simulator's hook even under `python -I`, which is how the installed program runs.
INSTALL_PROGRAM = {
    "ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_program"},
    "vars": {"bcd_program_python": "/.sim/venv/bin/python"},
}


def read_files(tree):
    """Return the mode and digest of each configuration file of a host, and the target of each link."""
    files = {}
    for folder, folders, names in os.walk(tree):
        inside = folder.removeprefix(str(tree))
        folders[:] = [name for name in folders if not NOT_CONFIGURATION.match(f"{inside}/{name}")]
        for name in (*names, *folders):
            if NOT_CONFIGURATION.match(f"{inside}/{name}"):
                continue
            path = Path(folder, name)
            if path.is_symlink():
                files[f"{inside}/{name}"] = f"-> {path.readlink()}"
            elif path.is_file():
                files[f"{inside}/{name}"] = f"{path.stat().st_mode:o} {hashlib.sha256(path.read_bytes()).hexdigest()}"
    return files


def copy_trees(trees, target):
    subprocess.run(["cp", "-a", trees, target], check=True)
    return target


def write_config(tree, text):
    path = tree / "etc/bcd/config.toml"
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    path.chmod(0o640)


@contextmanager
def cluster_for(version, folder, tree):
    """Serve a stand-in cluster that the host in `tree` may join, and yield the variables that make it join."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    version.python("-m", "tests.cluster", "export", folder, tree.name)
    with version.background("-m", "tests.cluster", "1.32.4", "serve", folder, port):
        url, pin, token = (
            json.loads(version.python("-m", "tests.cluster", "ask", folder, question))
            for question in ("url", "pin", "token")
        )
        write_config(tree, f'[kubernetes]\nallowed_clusters = "{url}#sha256:{pin}"\n')
        join = {
            "apiServer": url,
            "caCertSha256": pin,
            "joinTokenRef": "token",
            "labels": {"rack": "r1"},
            "kubernetesVersion": "1.32",
        }
        yield {"bcd_converge_units": {"k8s-join": join}, "bcd_converge_join_token": token}


def cdi_names(*allocations):
    """Return the files that the first pass of the working tree adds for a release's plain holds."""
    return {f"/etc/cdi/bcd.name.{allocation}.json" for allocation in allocations}
