# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run ansible-test sanity on a copy of the checkout, with this Python and the oldest that a host may have.

usage: python -m tests.tools.run_sanity [ARGUMENTS OF ansible-test sanity]

Run it in the environment that has ansible-core. It neither reads nor writes the user's home directory.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import ansible_test
from ansible_test._internal import python_requirements

from tests.tools import paths
from tests.tools.pythons import KNOWN

TOOLS = paths.TOP / "tests" / "tools"
BUILD = paths.TOP / ".build"
COPY = BUILD / "sanity" / "ansible_collections" / "bettercompute" / "bcd"
HOME = BUILD / "sanity" / "home"
LIBRARY = BUILD / "sanity" / "lib"


class AnyPython:
    """What ansible-test asks a Python for when it names the pip to install: its version."""

    version = f"{sys.version_info[0]}.{sys.version_info[1]}"


def own_pip_configuration() -> Path | None:
    """The user's pip configuration, which pip would no longer find below another HOME."""
    for name in (".config/pip/pip.conf", ".pip/pip.conf"):
        path = Path.home() / name
        if path.is_file():
            return path
    return None


def environment() -> dict[str, str]:
    """ansible-test's environment: a home of its own, this venv's tools and every Python first on PATH."""
    values = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")}
    values["HOME"] = str(HOME)
    values["PYTHONPATH"] = str(LIBRARY)
    values["LC_ALL"] = "C.UTF-8"
    values["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), str(BUILD / "pythons"), os.environ["PATH"]])
    return values


def link_pip_configuration() -> None:
    """Let the pip that ansible-test runs see the user's index settings."""
    own = own_pip_configuration()
    target = HOME / ".config" / "pip" / "pip.conf"
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    if own:
        target.symlink_to(own)


def copy_ansible_test() -> None:
    """Copy ansible-test so that it needs only a package index: 2.22 pins dill to a GitHub commit, for Python 3.15."""
    installed = Path(ansible_test.__file__).parent
    shutil.rmtree(LIBRARY, ignore_errors=True)
    shutil.copytree(installed, LIBRARY / "ansible_test", symlinks=True)
    (LIBRARY / "ansible").symlink_to(installed.parent / "ansible")
    requirements = LIBRARY / "ansible_test/_data/requirements/sanity.pylint.txt"
    requirements.write_text(re.sub(r"(?m)^dill @ .*$", "dill==0.4.1", requirements.read_text()))


def sanity(words: list[str]) -> int:
    """Run it, show its output without pip's chatter; returns its exit status."""
    argv = [str(Path(sys.executable).parent / "ansible-test"), "sanity", "--color", "no", "--venv", *words]
    pipe = subprocess.PIPE
    process = subprocess.Popen(
        argv, cwd=COPY, env=environment(), stdin=subprocess.DEVNULL, stdout=pipe, stderr=subprocess.STDOUT, text=True
    )
    lines = []
    for line in process.stdout or ():
        lines.append(line.rstrip())
        if line.startswith(("Running sanity", "ERROR", "FATAL", "See documentation", "WARNING: Skipping")):
            print(line, end="", flush=True)
    status = process.wait()
    if status and not any(line.startswith("ERROR") for line in lines):
        print("\n".join(lines[-40:]))
    return status


def main(argv: list[str]) -> int:
    pip = python_requirements.get_venv_packages(AnyPython())["pip"]
    for command in (
        [str(TOOLS / "pythons.py"), "link", str(BUILD / "pythons")],
        [str(TOOLS / "copy_tree.py"), str(COPY)],
        [str(TOOLS / "get_pip.py"), str(HOME), pip],
    ):
        done = subprocess.run([sys.executable, *command], check=False)
        if done.returncode:
            return done.returncode
    link_pip_configuration()
    copy_ansible_test()
    if argv:
        return sanity(argv)
    # The tests are not shipped, and ruff checks them. test_imports.py imports module_utils, on the oldest Python too.
    # pylint, pep8 and import take minutes and mostly repeat those checks and mypy, so `make test-matrix` runs them.
    shipped = ["--exclude", "tests/", "--exclude", "extensions/"]
    runs = (
        ["--python", AnyPython.version, "--skip-test", "import", "--skip-test", "pylint", "--skip-test", "pep8"],
        ["--python", KNOWN[0], "--test", "compile"],
    )
    return max(sanity([*words, *shipped]) for words in runs)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
