# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The shell commands that run the program on a host. Both read the request on standard input, where secrets are safe.

Each command reads its input to the end even if it runs nothing, because ssh reports a broken pipe as an unreachable
host. Variables are written with braces, which keeps `sudo -i` from expanding them.
"""

from __future__ import annotations

import hashlib
from shlex import quote

from ...module_utils.entry.program.protocol import CACHE, TEMPORARY_FOLDER, TEMPORARY_PREFIX
from ...module_utils.installation import REQUEST, SCRIPT, SCRIPT_MARKER

CAN_RECEIVE = "bcd-can-receive-program"  # printed if no program answered and the account is root

# Reads a line with a size, then the compressed zip, and runs it from a temporary file. A Python that is too old exits
# silently; the module runs next and explains the problem.
RECEIVE = "; ".join(
    (
        "import sys",
        "sys.version_info < (3, 9) and sys.exit(1)",
        "import fcntl, gc, tempfile, zlib",
        "gc.set_threshold(50000)",
        "archive = zlib.decompress(sys.stdin.buffer.read(int(sys.stdin.buffer.readline())))",
        f'file = tempfile.NamedTemporaryFile(dir="{TEMPORARY_FOLDER}", prefix="{TEMPORARY_PREFIX}")',
        "fcntl.flock(file, fcntl.LOCK_SH)",
        "file.write(archive)",
        "file.flush()",
        "sys.path.insert(0, file.name)",
        "import atexit",
        "atexit.register(file.close)",
        "from bcd.entry.program.importer import use_source_importer",
        "use_source_importer(file.name)",
        "from bcd.entry.program.cache import run_and_store",
        "sys.exit(run_and_store(archive, sys.argv[1]))",
    )
)


def cache_name(digest: str, interpreter_setting: str) -> str:
    """Return the name of the cache entry. An entry records its interpreter, so each setting has its own."""
    return f"{digest}-{hashlib.sha256(interpreter_setting.encode()).hexdigest()[:8]}"


def run_kept_program(name: str) -> str:
    """Return the command that runs the cache entry `name`, or else the installed program."""
    entry = f"{CACHE}/{name}"
    is_cached = f"[ -f {entry} ] && {_only_root_can_write(entry)} && read -r python < {entry}"
    # An unrelated program of the same name must never receive a request, which may contain secrets.
    is_installed = (
        f'[ -f {SCRIPT} ] && {{ read -r first && read -r made; }} < {SCRIPT} && [ "${{made}}" = "{SCRIPT_MARKER}" ]'
    )
    return (
        "[ -t 0 ] && exit 1; "  # a terminal would alter the input and never end it
        f'if {is_cached}; then "${{python}}" -I {entry}; elif {is_installed}; then {SCRIPT} {REQUEST}; else false; fi '
        f'&& exit; status=$?; cat > /dev/null; [ "$(id -u)" = 0 ] && echo {CAN_RECEIVE}; exit ${{status}}'
    )


def run_sent_program(python: str, name: str) -> str:
    """Return the command that runs the program on its input, and caches it as `name` unless that is empty."""
    return (
        f"{_only_root_can_write(TEMPORARY_FOLDER)} && {python} -I -c {quote(RECEIVE)} {quote(name)} "
        "&& exit; status=$?; cat > /dev/null; exit ${status}"
    )


def _only_root_can_write(path: str) -> str:
    """Return a shell test that only root can write the path and its parents, and that none of them is a link."""
    parts = path.split("/")
    paths = ["/".join(parts[:end]) for end in range(2, len(parts) + 1)]
    trusted = f"find {' '.join(paths)} -prune -user 0 ! -type l ! -perm -020 ! -perm -002"
    return f"set -- $({trusted}) && [ $# = {len(paths)} ]"
