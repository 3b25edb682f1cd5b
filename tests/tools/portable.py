# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run make targets under the hardest conditions that the README promises.

usage: python -m tests.tools.portable TARGET...

They run as an ordinary user without namespaces, in a copy without git whose path has a space.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import zoneinfo
from pathlib import Path

from tests.sim import no_namespaces
from tests.tools.copy_tree import copy
from tests.tools.paths import TOP

NOBODY = 65534
# Root's Python may be in its home directory, so the other user gets it here, in a private mount namespace.
SHARED = "/mnt"
SHARE = ("unshare", "--mount", "sh", "-ec", f'mount --bind "$0" {SHARED}; exec "$@"', sys.base_prefix)


def environment(home, python):
    """Return the environment of a new account that can reach this machine's package index."""
    kept = {name: value for name, value in os.environ.items() if name.startswith("PIP_") or "_proxy" in name.lower()}
    # A Python with time zones of its own, such as conda's, would look for them in root's home directory.
    zones = os.pathsep.join(path.replace(sys.base_prefix, python, 1) for path in zoneinfo.TZPATH)
    return {**kept, "HOME": str(home), "PATH": f"/usr/bin:/bin:{python}/bin", "LANG": "C.UTF-8", "PYTHONTZPATH": zones}


def main(targets):
    if not targets:
        print(__doc__, file=sys.stderr)
        return 64
    with tempfile.TemporaryDirectory(prefix="bcd-") as home:
        source = Path(home, "source archive")
        copy(TOP, source)
        python, share, become = sys.base_prefix, (), ()
        if os.geteuid() == 0:
            subprocess.run(["chown", "-hR", f"{NOBODY}:{NOBODY}", home], check=True)
            python, share = SHARED, SHARE
            become = ("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups")
        command = [*share, *no_namespaces.prefix(), *become, "make", *targets]
        # Ubuntu gives its users this umask.
        return subprocess.call(command, cwd=source, env=environment(home, python), umask=0o002)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
