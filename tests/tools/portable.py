# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run make targets under the hardest conditions that the README promises.

usage: python -m tests.tools.portable TARGET...

They run as an ordinary user with the system's Python, without namespaces, in a copy without git whose path has a space.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.sim import no_namespaces
from tests.tools.copy_tree import copy
from tests.tools.paths import TOP

NOBODY = 65534


def environment(home):
    """Return the environment of a new account that can reach this machine's package index."""
    kept = {name: value for name, value in os.environ.items() if name.startswith("PIP_") or "_proxy" in name.lower()}
    return {**kept, "HOME": str(home), "PATH": "/usr/local/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}


def main(targets):
    if not targets:
        print(__doc__, file=sys.stderr)
        return 64
    with tempfile.TemporaryDirectory(prefix="bcd-") as home:
        source = Path(home, "source archive")
        copy(TOP, source)
        command = ["make", *targets]
        if os.geteuid() == 0:
            subprocess.run(["chown", "-hR", f"{NOBODY}:{NOBODY}", home], check=True)
            command = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *command]
        # Ubuntu gives its users this umask.
        return subprocess.call([*no_namespaces.prefix(), *command], cwd=source, env=environment(home), umask=0o002)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
