# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The patch of one server and its preview, over ssh and with real apt, beside a playbook of two ordinary tasks."""

from __future__ import annotations

import json
import re
import tempfile
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from tests.bench.measure import Figure, install_release, medians, progress, run_playbook
from tests.bench.outdated_server import CALLS, UPDATES, outdated_server, pending_updates
from tests.real import install
from tests.real.container import run_with_reboots
from tests.tools.paths import TOP

PATCH = "bettercompute.bcd.patch"
PLAIN = str(Path(__file__).with_name("plain_patch.yml"))
# Patterns for the calls of apt.
COUNTED = {
    "index refreshes": r"apt-get .*update$",
    "downloads": r"apt-get .*--download-only ",
    "resolver previews": r"apt-get .*-s ",
}


@contextmanager
def scratch_with_key():
    """Yield a temporary folder that has an ssh key, as `key` and `key.pub`."""
    install.system_packages("openssh-client")
    with tempfile.TemporaryDirectory(prefix="bcd-bench-") as folder:
        scratch = Path(folder)
        install.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", scratch / "key")
        yield scratch


def measure(rounds):
    """Yield the figures. Every run gets a new server."""
    progress("Setting up a Debian server and its updates")
    with scratch_with_key() as scratch:
        cases = {
            "bcd": (PATCH, TOP / ".build"),
            "release": (PATCH, install_release(scratch / "release")),
            "plain": (PLAIN, scratch),
        }
        cost = medians("Patches", cases, rounds, lambda case, _is_warm_up: preview_and_patch(scratch, *cases[case]))
    bcd, release, plain = cost.values()
    for mode, name in (("patch", "patch without its reboot"), ("check", "patch --check")):
        yield Figure(f"{name}, × the plain playbook", bcd[mode] / plain[mode], at_most=1.1)
        yield Figure(f"{name}, seconds", bcd[mode])
        yield Figure("the plain playbook, seconds", plain[mode])
        yield Figure(name, bcd[mode] / release[mode], of_release=True)
    for name in COUNTED:
        yield Figure(f"{name} in a patch (the release has {release[name]:g})", bcd[name])


def preview_and_patch(scratch, playbook, collections):
    """Run a playbook on a new server, first in check mode. Check the results, and return the times and the counts."""
    with outdated_server((scratch / "key.pub").read_text()) as server:
        write_inventory(scratch, server)
        check = run(scratch, collections, playbook, "--check")
        assert len(pending_updates(server)) >= UPDATES
        server.write(CALLS, "")
        wall = run_with_reboots(partial(run, scratch, collections, playbook), server)
        assert pending_updates(server) == []
        calls = server.read(CALLS)
    counts = {name: len(re.findall(rf"(?m)^\S+ {pattern}", calls)) for name, pattern in COUNTED.items()}
    shutdown, reconnected = reboot_times(calls)
    return {"check": check, "patch": wall - (reconnected - shutdown), **counts}


def write_inventory(scratch, server):
    """Each boot has a new network namespace, so ssh reaches the server's port through a relay."""
    relay = f"{server.enter} root busybox nc 127.0.0.1 22"
    host = {
        "ansible_user": "bench",
        "ansible_become": True,
        "ansible_ssh_private_key_file": str(scratch / "key"),
        "ansible_ssh_common_args": f"-o UserKnownHostsFile=/dev/null -o ProxyCommand='{relay}'",
        "ansible_python_interpreter": "/usr/bin/python3",
    }
    (scratch / "inventory.json").write_text(json.dumps({"all": {"hosts": {"host": host}}}))


def run(scratch, collections, *arguments):
    settings = {
        "ANSIBLE_COLLECTIONS_PATH": str(collections),
        "ANSIBLE_PIPELINING": "true",
        "ANSIBLE_HOST_KEY_CHECKING": "false",
        "ANSIBLE_SSH_CONTROL_PATH_DIR": tempfile.mkdtemp(dir=scratch),
    }
    return run_playbook(scratch, [*arguments, "--inventory", "inventory.json"], settings, may_change=True)


def reboot_times(calls):
    """Return when ansible.builtin.reboot ran shutdown, and when it ended because whoami worked."""
    [start, end] = re.findall(r"(?m)^(\S+) (?:shutdown|whoami) ", calls)
    return float(start), float(end)
